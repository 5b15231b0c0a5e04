//! Presence: the data that each open tab publishes about itself while it is open. It is never
//! stored and is not part of the replicated state. See PROTOCOL.md, section 2, Presence.
//!
//! Each tab has a *host*: the replica of its browser, which publishes the tab's presence and renews
//! it every 10 seconds. A presence expires:
//!
//! * 30 seconds after the last renewal.
//! * 5 seconds after the link to its host is lost, unless that or another host renews it. When the
//!   tab that runs the replica crashes, the remaining tabs continue under another host.
//! * At once if its host closed the link and had only this one tab: then no tab is left.
//!
//! A presence belongs to the member that has published it first. No other can change it.
//!
//! Architecture invariant: `presence` uses `wire`, `id`, `time`, and `causality` for its bytes, and
//! no other module.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    causality::Value,
    id::{MemberId, PresenceHost, PresenceId},
    ordered::{OrderedMap, OrderedSet},
    time::Timestamp,
    wire::Presence,
};

/// The most presences held at a time, including those of tabs that have just left. Each takes up to
/// 4 KiB.
pub const PRESENCES_MAX: usize = 256;

/// How often a host renews the presences of its tabs. Browsers throttle timers in background tabs,
/// but messages from peers wake them. So a tab can keep this interval while it has a link.
pub const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

/// How long a presence lasts without renewal. Two renewals may be lost.
pub const TIME_TO_LIVE: Duration = Duration::from_secs(30);

/// How long a presence lasts after the link to its host is lost. Long enough for another tab to
/// take over the replica and connect to the other members.
pub const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The shortest interval between two messages about changes. At this rate, a pointer on a screen
/// appears to move smoothly.
pub const THROTTLE_INTERVAL: Duration = Duration::from_millis(50);

/// How far the clock of a presence may be ahead of the local clock. No honest and useful clock is
/// further ahead. Without this bound, an attacker could publish another tab's presence with the
/// greatest possible clock, and later messages of that tab would be ignored.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_hours(24);

/// Stands for the host of a presence that a tab knew before the replica was opened here. A real
/// host has this id only by an unlikely coincidence.
const RESTORED_HOST: PresenceHost = PresenceHost(0);

/// A known presence.
#[derive(Debug)]
struct Entry {
    by: MemberId,
    host: PresenceHost,
    clock: u64,
    /// `None` if the tab has left. The entry remains so that older messages do not restore the
    /// presence.
    value: Option<Value>,
    /// When the host published it, approximately.
    published_at: Timestamp,
    /// When it expires. Ignored for this replica's own tabs.
    expires_at: Timestamp,
    /// The value of [`Presences::version`] when its value last changed.
    version: u64,
}

/// The changes since an earlier call of [`Presences::diff_since`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PresenceDiff {
    /// The counter to pass to the next call.
    pub version: u64,
    /// The ids of all present tabs.
    pub present: Vec<PresenceId>,
    /// The present tabs whose value has changed, with their members and new values.
    pub changed: Vec<(PresenceId, MemberId, Value)>,
}

/// All known presences.
#[derive(Debug)]
pub struct Presences {
    member: MemberId,
    host: PresenceHost,
    /// The id of the host that this one has replaced.
    former_host: Option<PresenceHost>,
    entries: OrderedMap<PresenceId, Entry>,
    /// This replica's own tabs whose changes have not been published yet.
    unpublished: OrderedSet<PresenceId>,
    /// No change is published before this time.
    throttled_until: Timestamp,
    renewed_at: Timestamp,
    renews_at: Timestamp,
    /// When the first host was heard of that no renewal has answered yet.
    unanswered_since: Option<Timestamp>,
    /// Counts the changes that callers can see.
    version: u64,
    /// The version at the last [`Self::take_changed`].
    reported_version: u64,
    rejected: u64,
}

impl Presences {
    /// Returns an empty set for a replica with this host id.
    pub fn new(member: MemberId, host: PresenceHost) -> Self {
        Self {
            member,
            host,
            former_host: None,
            entries: OrderedMap::new(),
            unpublished: OrderedSet::new(),
            throttled_until: Timestamp::default(),
            renewed_at: Timestamp::default(),
            renews_at: Timestamp::default(),
            unanswered_since: None,
            version: 0,
            reported_version: 0,
            rejected: 0,
        }
    }

    /// Returns the host id of this replica.
    pub fn host(&self) -> PresenceHost {
        self.host
    }

    /// Counts the changes that callers can see.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns whether callers can see a change since the last call.
    pub fn take_changed(&mut self) -> bool {
        core::mem::replace(&mut self.reported_version, self.version) != self.version
    }

    /// Counts the presences that were rejected because [`PRESENCES_MAX`] were known.
    pub fn rejected(&self) -> u64 {
        self.rejected
    }

    /// Returns the number of known presences, including those of tabs that have just left.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether no presence is known.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Sets the presence of one of this replica's own tabs. `None` means that the tab leaves.
    pub fn set_local(&mut self, id: PresenceId, value: Option<Value>, now: Timestamp) {
        let before = self.entries.get(&id);
        let is_ours = before.is_some_and(|entry| entry.host == self.host);
        if before.is_none() && value.is_none() || is_ours && before.is_some_and(|entry| entry.value == value) {
            return;
        }
        let clock = before.map_or(0, |entry| entry.clock.saturating_add(1)).max(now.0);
        let presence = Presence {
            id,
            by: self.member,
            host: self.host,
            clock,
            age: 0,
            value,
        };
        if self.upsert(presence, now, now + TIME_TO_LIVE) {
            self.unpublished.insert(id);
        }
    }

    /// Records that this host has replaced another one. The remaining tabs of the former host
    /// belong to this one and publish their presence here.
    pub fn set_former_host(&mut self, former: PresenceHost) {
        self.former_host = Some(former);
    }

    /// Adds a presence that one of this replica's tabs knew before the replica was opened here. It
    /// lasts 5 seconds ([`GRACE_PERIOD`]) unless its host renews it.
    pub fn restore(&mut self, id: PresenceId, by: MemberId, value: Value, now: Timestamp) {
        let presence = Presence {
            id,
            by,
            host: RESTORED_HOST,
            clock: 0,
            age: 0,
            value: Some(value),
        };
        if !self.entries.contains_key(&id) {
            self.upsert(presence, now, now + GRACE_PERIOD);
        }
    }

    /// Applies a presence that a member has sent.
    pub fn apply_remote(&mut self, presence: Presence, now: Timestamp) {
        let Presence {
            id,
            by,
            host,
            clock,
            age,
            ..
        } = presence;
        let age = Duration::from_millis(age);
        let Some(time_left) = TIME_TO_LIVE.checked_sub(age).filter(|left| !left.is_zero()) else {
            return;
        };
        if clock > (now + CLOCK_SKEW_MAX).0 {
            return;
        }
        let ours = self.host;
        if let Some(entry) = self.entries.get_mut(&id) {
            if by != entry.by || clock <= entry.clock && entry.host != RESTORED_HOST {
                return;
            }
            if entry.is_present_on(ours) {
                // The tab had another host before. The value published
                // here is the newer one, so it is published again with a greater clock.
                entry.clock = clock.saturating_add(1);
                self.unpublished.insert(id);
                return;
            }
        }
        // This replica knows the state of its own tabs better than any other.
        if host == ours || self.former_host == Some(host) {
            return;
        }
        let published_at = Timestamp(now.0.saturating_sub(age.as_millis() as u64));
        let is_new_host = self.entries.values().all(|entry| entry.host != host);
        if self.upsert(presence, published_at, now + time_left) && is_new_host {
            // Nobody else can tell it about the tabs here.
            self.unanswered_since.get_or_insert(now);
        }
    }

    /// Handles the loss of the link to a host. `has_left` says whether the host closed it. The
    /// host's presences expire soon unless they are renewed.
    pub fn on_link_lost(&mut self, host: PresenceHost, has_left: bool, now: Timestamp) {
        if host == self.host {
            return;
        }
        let mut hosted = self.entries.values_mut().filter(|entry| entry.is_present_on(host));
        if let (true, Some(only), None) = (has_left, hosted.next(), hosted.next()) {
            // Keep the entry without its value, so that a peer which has not noticed the departure
            // does not restore it.
            only.value = None;
            self.version += 1;
            only.version = self.version;
            return;
        }
        for entry in self.entries.values_mut().filter(|entry| entry.host == host) {
            entry.expires_at = entry.expires_at.min(now + GRACE_PERIOD);
        }
    }

    /// Schedules a renewal of this replica's own presences: there may be a member that has not
    /// received them.
    pub fn schedule_renewal(&mut self, now: Timestamp) {
        self.renews_at = self.renews_at.min(now);
    }

    /// Returns the presences to send to all members: changes of this replica's own tabs, and
    /// renewals when they are due. Empty if nothing is due.
    pub fn take_due(&mut self, now: Timestamp) -> Vec<Presence> {
        let renewal = self.next_renewal() <= now;
        // The last tab may be closing, so this may be the last chance to publish. Do not delay it.
        let has_left = |id: &PresenceId| self.entries.get(id).is_some_and(|entry| entry.value.is_none());
        let is_throttled = now < self.throttled_until && !self.unpublished.iter().any(has_left);
        if !renewal && (self.unpublished.is_empty() || is_throttled) {
            return Vec::new();
        }
        let mut due = core::mem::take(&mut self.unpublished);
        if renewal {
            self.renewed_at = now;
            self.renews_at = now + RENEWAL_INTERVAL;
            self.unanswered_since = None;
            let host = self.host;
            let ours = self.entries.iter_mut().filter(|(_, entry)| entry.is_present_on(host));
            for (id, entry) in ours {
                if due.insert(*id) {
                    entry.clock = entry.clock.saturating_add(1).max(now.0);
                }
                entry.published_at = now;
            }
        }
        if !due.is_empty() {
            self.throttled_until = now + THROTTLE_INTERVAL;
        }
        due.iter().filter_map(|id| self.to_wire(id, now)).collect()
    }

    /// Returns the presences of this replica's own tabs, for a new peer.
    pub fn own(&self, now: Timestamp) -> Vec<Presence> {
        let all = self.entries.iter().filter(|(_, entry)| entry.is_present_on(self.host));
        all.filter_map(|(id, _)| self.to_wire(id, now)).collect()
    }

    /// Removes expired presences.
    pub fn expire(&mut self, now: Timestamp) {
        let (host, before) = (self.host, self.ids().count());
        self.entries
            .retain(|_, entry| now < entry.expires_at || entry.is_present_on(host));
        if self.ids().count() != before {
            self.version += 1;
        }
    }

    /// Returns when [`Self::expire`] has work to do or, if there are links, [`Self::take_due`].
    pub fn poll_timeout(&self, is_linked: bool) -> Option<Timestamp> {
        let others = self.entries.values().filter(|entry| !entry.is_present_on(self.host));
        let expires = others.map(|entry| entry.expires_at).min();
        let has_any = self.entries.values().any(|entry| entry.is_present_on(self.host));
        let renewal = has_any.then(|| self.next_renewal());
        let change = (!self.unpublished.is_empty()).then_some(self.throttled_until);
        let due = [renewal, change].into_iter().flatten().filter(|_| is_linked);
        expires.into_iter().chain(due).min()
    }

    /// Returns the changes since `since`, which is 0 or the `version` of an earlier answer.
    pub fn diff_since(&self, since: u64) -> PresenceDiff {
        let changed = self.entries.iter().filter(|(_, entry)| entry.version > since);
        let changed = changed.filter_map(|(id, entry)| Some((*id, entry.by, entry.value.clone()?)));
        PresenceDiff {
            version: self.version,
            present: self.ids().collect(),
            changed: changed.collect(),
        }
    }

    /// Returns when the next renewal is due. Every host answers every new one, and each answer
    /// reaches all. So the pause before an answer grows with the group, or a crowd that arrives
    /// together would flood itself.
    fn next_renewal(&self) -> Timestamp {
        let Some(since) = self.unanswered_since else {
            return self.renews_at;
        };
        let pause = THROTTLE_INTERVAL * self.entries.len() as u32;
        let answers_at = (since + THROTTLE_INTERVAL).max(self.renewed_at + pause);
        answers_at.min(self.renews_at)
    }

    fn ids(&self) -> impl Iterator<Item = PresenceId> + '_ {
        let present = self.entries.iter().filter(|(_, entry)| entry.value.is_some());
        present.map(|(id, _)| *id)
    }

    /// Returns a presence to evict for a new one of this host, if there is any. Tabs that have left
    /// are evicted first. For one of this replica's own tabs, those of other hosts may be evicted
    /// too.
    fn eviction_candidate(&self, host: PresenceHost) -> Option<PresenceId> {
        let is_evictable = |entry: &Entry| entry.value.is_none() || host == self.host && !entry.is_present_on(host);
        let candidates = self.entries.iter().filter(|(_, entry)| is_evictable(entry));
        let (id, _) = candidates.min_by_key(|(_, entry)| (entry.value.is_some(), entry.expires_at))?;
        Some(*id)
    }

    /// Returns a presence of another member that has more than half of all. So no member can keep
    /// the others out.
    fn surplus_of_another(&self, by: MemberId) -> Option<PresenceId> {
        let count = |member| self.entries.values().filter(|entry| entry.by == member).count();
        let mut others = self
            .entries
            .iter()
            .filter(|(_, entry)| entry.by != by && !entry.is_present_on(self.host));
        others
            .find(|(_, entry)| count(entry.by) > PRESENCES_MAX / 2)
            .map(|(id, _)| *id)
    }

    fn to_wire(&self, id: &PresenceId, now: Timestamp) -> Option<Presence> {
        let entry = self.entries.get(id)?;
        Some(Presence {
            id: *id,
            by: entry.by,
            host: entry.host,
            clock: entry.clock,
            age: if entry.is_present_on(self.host) {
                0
            } else {
                now.0.saturating_sub(entry.published_at.0)
            },
            value: entry.value.clone(),
        })
    }

    /// Stores the newest state of a presence. Returns `false` if there is no room.
    fn upsert(&mut self, presence: Presence, published_at: Timestamp, expires_at: Timestamp) -> bool {
        let Presence {
            id,
            by,
            host,
            clock,
            value,
            ..
        } = presence;
        let before = self.entries.get(&id);
        if before.is_none() && self.entries.len() >= PRESENCES_MAX {
            let Some(other) = self.eviction_candidate(host).or_else(|| self.surplus_of_another(by)) else {
                self.rejected += 1;
                return false;
            };
            self.entries.remove(&other);
        }
        let before = self.entries.get(&id);
        let is_changed = before.and_then(|entry| entry.value.as_ref()) != value.as_ref();
        self.version += u64::from(is_changed);
        let version = match before {
            Some(entry) if !is_changed => entry.version,
            _ => self.version,
        };
        let entry = Entry {
            by,
            host,
            clock,
            value,
            published_at,
            expires_at,
            version,
        };
        self.entries.insert(id, entry);
        true
    }
}

impl Entry {
    /// Whether the tab is present and belongs to this host.
    fn is_present_on(&self, host: PresenceHost) -> bool {
        self.host == host && self.value.is_some()
    }
}
