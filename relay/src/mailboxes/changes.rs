//! The recent changes of mailboxes, and the requests that wait for one (PROTOCOL.md, "Hints").
//!
//! It is all in memory, so waiting costs the storage nothing. The processes of a cluster send each
//! other their changes.

use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use gossipstore_relay_protocol::{
    mailbox::{Hints, Wait, Watch},
    members::{Identity, Purpose, SigningKey},
};
use tokio::sync::Notify;

use super::{blob::checksum, index::Index, seconds_now};
use crate::storage::Name;

/// Seconds for which a change is remembered. A device asks again much sooner.
const RETENTION: u64 = 2 * 60;

/// The most changes that are remembered: about 80 MB.
const CHANGES_MAX: usize = 1 << 20;

pub(crate) struct Changes {
    /// The key of the tags, which is the same in all processes of a relay.
    key: [u8; 32],
    state: Mutex<State>,
}

/// The new state of a tag.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Change {
    pub(crate) tag: u64,
    pub(crate) state: u64,
    /// That of the index. Changes from several processes arrive in any order.
    pub(crate) revision: u64,
}

#[derive(Default)]
struct State {
    /// The last change of each tag that has changed recently, and its time.
    latest: HashMap<u64, (Change, u64)>,
    /// The time and the tag of each change, oldest first.
    history: VecDeque<(u64, u64)>,
    /// No change since this time is missing. `None` before the first request.
    complete_since: Option<u64>,
    /// Each tag that a request waits for, with the number of that request.
    watchers: BTreeSet<(u64, u64)>,
    requests: HashMap<u64, Arc<Notify>>,
    next_request: u64,
    /// How often changes of other processes were missed.
    gaps: u64,
    /// `None` for a single process.
    sharing: Option<Sharing>,
}

struct Sharing {
    /// The usual time in which a change reaches the other processes.
    lag: Duration,
    /// The changes that they have yet to get.
    unsent: VecDeque<Change>,
}

/// Ends the registration of a request when it is dropped.
struct Waiting<'a> {
    changes: &'a Changes,
    wait: &'a Wait,
    number: u64,
}

impl Changes {
    pub(crate) fn new(key: &SigningKey) -> Self {
        // Ed25519 signs the same bytes alike each time, and this signature is never sent.
        let secret = key.sign(Purpose::Answer, Identity::default(), b"tags of mailboxes");
        Self {
            key: blake3::hash(&secret.0).into(),
            state: Mutex::default(),
        }
    }

    /// Returns the tag of a mailbox, for a member or for a device that is denied. `now` is the time
    /// in seconds since 1970, as below.
    pub(super) fn tag(&self, name: Name, index: &Index, is_member: bool, now: u64) -> u64 {
        self.lock().complete_since.get_or_insert(now);
        self.tag_of(name, index, is_member)
    }

    /// Announces a commit, if it has changed the log, the list of packs, or their damage.
    pub(super) fn on_commit(&self, name: Name, before: &Index, after: &Index, now: u64) {
        let mut changes = Vec::new();
        let is_new_log = before.log_hash != after.log_hash;
        if is_new_log {
            let ended = after.revision;
            changes.extend([true, false].map(|is_member| (self.tag_of(name, before, is_member), ended)));
            // The mailbox may have had this log before it was lost.
            changes.push((self.tag_of(name, after, false), 0));
        }
        if is_new_log || before.state() != after.state() {
            changes.push((self.tag_of(name, after, true), after.state()));
        }
        let revision = after.revision;
        let changes = changes.into_iter().map(|(tag, state)| Change { tag, state, revision });
        let state = &mut *self.lock();
        for change in changes {
            state.add(change, now);
            if let Some(Sharing { unsent, .. }) = &mut state.sharing {
                unsent.push_back(change);
                unsent.drain(..unsent.len().saturating_sub(CHANGES_MAX));
            }
        }
    }

    /// Returns the answer to a request that has just arrived. `None` if it has to wait.
    pub(super) fn check(&self, wait: &Wait, now: u64) -> Option<Hints> {
        let state = &mut *self.lock();
        // The clock may have been set back.
        let since = state.complete_since.unwrap_or(now).min(now);
        state.complete_since = Some(since);
        let latest = |watch: &Watch| {
            let latest = state.latest.get(&watch.tag)?.0.state;
            (latest != watch.state).then_some(Watch {
                state: latest,
                ..*watch
            })
        };
        let hints = Hints {
            is_unknown: wait.age > now - since,
            changed: wait.watches.iter().filter_map(latest).collect(),
        };
        (hints != Hints::default()).then_some(hints)
    }

    /// Waits for a change. After `time`, it returns no hints.
    pub(crate) async fn wait(&self, mut wait: Wait, time: Duration) -> Hints {
        let gaps = self.lock().gaps;
        // The device may just have written at another process. An older state would make it list.
        let lag = self.lock().sharing.as_ref().map(|sharing| sharing.lag);
        if let Some(lag) = lag {
            tokio::time::sleep(lag).await;
        }
        let check = |wait: &Wait| {
            let mut hints = self.check(wait, seconds_now());
            if self.lock().gaps != gaps {
                hints.get_or_insert_default().is_unknown = true;
            }
            hints
        };
        let age = std::mem::take(&mut wait.age);
        let (_waiting, changed) = Waiting::begin(self, &wait);
        let mut hints = check(&Wait { age, ..wait.clone() });
        let next = async {
            while hints.is_none() {
                changed.notified().await;
                hints = check(&wait);
            }
        };
        let _ = tokio::time::timeout(time, next).await;
        hints.unwrap_or_default()
    }

    fn tag_of(&self, name: Name, index: &Index, is_member: bool) -> u64 {
        let mut hasher = blake3::Hasher::new_keyed(&self.key);
        hasher
            .update(name.as_bytes())
            .update(&[is_member.into()])
            .update(&index.log_hash);
        checksum(hasher.finalize().as_bytes())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(feature = "cluster")]
impl Changes {
    /// Begins to collect the changes for other processes, which get them within about `lag`.
    pub(crate) fn share(&self, lag: Duration) {
        let unsent = VecDeque::new();
        self.lock().sharing = Some(Sharing { lag, unsent });
    }

    /// Removes and returns the oldest changes that other processes have yet to get.
    pub(crate) fn take_unsent(&self, count_max: usize) -> Vec<Change> {
        let sharing = &mut self.lock().sharing;
        let take = |Sharing { unsent, .. }: &mut Sharing| unsent.drain(..count_max.min(unsent.len())).collect();
        sharing.as_mut().map(take).unwrap_or_default()
    }

    pub(crate) fn on_received(&self, changes: impl Iterator<Item = Change>, now: u64) {
        let state = &mut *self.lock();
        changes.for_each(|change| state.add(change, now));
    }

    /// Tells all devices that any mailbox may have changed until now.
    pub(crate) fn on_gap(&self, now: u64) {
        let state = &mut *self.lock();
        state.gaps += 1;
        state.complete_since = Some(now);
        state.latest.clear();
        state.requests.values().for_each(|request| request.notify_one());
    }
}

impl State {
    fn add(&mut self, change: Change, now: u64) {
        let tag = change.tag;
        if self
            .latest
            .get(&tag)
            .is_some_and(|(latest, _)| latest.revision > change.revision)
        {
            return;
        }
        self.latest.insert(tag, (change, now));
        self.history.push_back((now, tag));
        for (_, request) in self.watchers.range((tag, 0)..=(tag, u64::MAX)) {
            self.requests[request].notify_one();
        }
        while let Some(&(time, tag)) = self.history.front()
            && (time.abs_diff(now) > RETENTION || self.history.len() > CHANGES_MAX)
        {
            self.history.pop_front();
            if self.latest.get(&tag).is_some_and(|(_, latest)| *latest == time) {
                self.latest.remove(&tag);
                self.complete_since = self.complete_since.max(Some(time + 1));
            }
        }
    }
}

impl<'a> Waiting<'a> {
    fn begin(changes: &'a Changes, wait: &'a Wait) -> (Self, Arc<Notify>) {
        let state = &mut *changes.lock();
        let number = state.next_request;
        let changed = Arc::<Notify>::default();
        state.next_request += 1;
        state.requests.insert(number, Arc::clone(&changed));
        state
            .watchers
            .extend(wait.watches.iter().map(|watch| (watch.tag, number)));
        (Self { changes, wait, number }, changed)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let state = &mut *self.changes.lock();
        state.requests.remove(&self.number);
        for watch in &self.wait.watches {
            state.watchers.remove(&(watch.tag, self.number));
        }
    }
}

impl fmt::Debug for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Changes").finish_non_exhaustive()
    }
}
