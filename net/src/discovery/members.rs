//! The known members, and which of them to connect to.
//!
//! Members are dialled through the relays that reported them. Those that a linked member has
//! introduced are dialled through it if there is no relay, or if the relay does not lead to them.
//!
//! A node does not connect to all members. It seeks [`MEMBERS_TARGET`] links, chosen at random,
//! because gossip over a random mesh reaches all members in a few hops, while a full mesh costs
//! each node one link for every member. Incoming connections are always accepted, because a new
//! node that meets only refusals would be isolated. A node with more than [`MEMBERS_MAX`] links
//! then closes one of them at random, but never the newest. If the other member has too few links
//! after that, it finds another.
//!
//! Two groups that were apart may each have enough links among themselves. So when a relay returns,
//! and now and then, a node *explores* for a minute: it asks the relay again, and exchanges one of
//! its links for one to a member that none of its neighbours knows.
//!
//! Failed dials are retried with exponential backoff. After [`FAILURES_MAX`] failures the member is
//! forgotten until it registers again, which a running node does every few minutes.

use std::{collections::HashMap, time::Duration};

use gossipstore_core::{
    ordered::{OrderedMap, OrderedSet},
    time::Timestamp,
};
use libp2p::PeerId;
use rand::{
    rngs::SmallRng,
    seq::{IteratorRandom as _, SliceRandom as _},
};

use crate::{
    discovery::registrations::REGISTRATION_TTL_SECONDS,
    runtime::backoff::{Backoff, jitter},
};

/// How many links a node seeks. Gossip needs about six for a mesh that stays connected when a few
/// links are lost.
pub(crate) const MEMBERS_TARGET: usize = 6;

/// The most links a node keeps. Twice as many as it seeks, because on average as many members dial
/// it.
pub(crate) const MEMBERS_MAX: usize = 12;

/// How long a node does not dial a member after closing a surplus link to it.
const PRUNE_BACKOFF: Duration = Duration::from_mins(1);

/// How often a node explores, and for how long.
const EXPLORATION_INTERVAL: Duration = Duration::from_mins(10);
const EXPLORATION_TIME: Duration = Duration::from_mins(1);

/// How many members are remembered. More than enough to choose from.
const MEMBERS_KNOWN_MAX: usize = 512;

/// Through how many introducing members a member is dialled at once. The first circuit wins.
/// Several are tried because one of the introducers may just have left.
const INTRODUCERS_PER_DIAL: usize = 3;

/// The backoff for dialling a member again.
const BACKOFF: Backoff = Backoff {
    base: Duration::from_millis(500),
    cap: Duration::from_secs(30),
};

/// The number of consecutive failures after which a member is forgotten.
const FAILURES_MAX: u32 = 6;

/// A request to the node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum MemberAction {
    /// Dial a member through these relays or members.
    Dial { member: PeerId, through: Vec<PeerId> },
    /// Close the channel to a member, because there are too many.
    Disconnect { member: PeerId },
}

/// The known members.
#[derive(Debug)]
pub(crate) struct Members {
    local: PeerId,
    /// The connected relays, through which members can be dialled.
    relays: OrderedSet<PeerId>,
    members: HashMap<PeerId, Member>,
    link_count: u64,
    /// The number of members that were forgotten because they could not be reached.
    unreachable_count: u64,
    /// When the next exploration begins, or the present one has. `None` without a relay.
    explores_at: Option<Timestamp>,
    /// When a relay has last sent its members.
    discovered_at: Timestamp,
    /// Whether an exploration has found its link, for which an older one has to go.
    is_rotating: bool,
}

#[derive(Debug)]
struct Member {
    /// The relays that reported this member.
    relays: OrderedSet<PeerId>,
    /// The members that can relay a connection to this member.
    introducers: OrderedSet<PeerId>,
    /// Until when the information from relays is valid.
    expires_at: Timestamp,
    state: State,
    failures: u32,
    not_before: Timestamp,
    /// The number of connections made before this one. The member with the highest number is the
    /// newest.
    link_number: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Idle,
    /// Dialled, or asked for a channel: it will be connected, or fail.
    Connecting,
    Connected,
}

impl Members {
    /// Makes an instance without members.
    pub(crate) fn new(local: PeerId) -> Self {
        Self {
            local,
            relays: OrderedSet::new(),
            members: HashMap::new(),
            link_count: 0,
            unreachable_count: 0,
            explores_at: None,
            discovered_at: Timestamp::default(),
            is_rotating: false,
        }
    }

    /// Returns the number of members that were forgotten because they could not be reached.
    pub(crate) fn unreachable_count(&self) -> u64 {
        self.unreachable_count
    }

    pub(crate) fn on_relay_connected(&mut self, relay: PeerId, now: Timestamp) {
        self.relays.insert(relay);
        self.explores_at = Some(now);
        self.on_relay_ready(&relay, now);
    }

    /// Dials the members of this relay again without waiting. Those that were lost with the relay
    /// are likely to return to it at the same time as this node.
    pub(crate) fn on_relay_ready(&mut self, relay: &PeerId, now: Timestamp) {
        for member in self.members.values_mut().filter(|member| member.state == State::Idle) {
            if member.relays.contains(relay) {
                member.failures = 0;
                member.not_before = now;
            }
        }
    }

    pub(crate) fn on_relay_lost(&mut self, relay: &PeerId) {
        self.relays.remove(relay);
        self.explores_at.take_if(|_| self.relays.is_empty());
    }

    /// Returns the id of this device.
    pub(crate) fn local(&self) -> PeerId {
        self.local
    }

    /// Handles a relay's list of members, each with the number of seconds for which it has
    /// registered.
    pub(crate) fn on_discovered(
        &mut self,
        relay: &PeerId,
        members: impl Iterator<Item = (PeerId, u64)>,
        now: Timestamp,
    ) {
        if !self.relays.contains(relay) {
            return;
        }
        self.discovered_at = now;
        // Each relay may fill only its share of the remembered members, so that one relay cannot
        // displace the members of others.
        let share = MEMBERS_KNOWN_MAX / self.relays.len();
        // A relay that was alone may have taken more.
        let mut others = 0;
        self.members.retain(|_, member| {
            let is_spare =
                member.state == State::Idle && member.introducers.is_empty() && !member.relays.contains(relay);
            others += usize::from(is_spare);
            !is_spare || others + share <= MEMBERS_KNOWN_MAX
        });
        let reported = self.members.values().filter(|member| member.relays.contains(relay));
        let mut reported = reported.count();
        for (member, seconds) in members {
            if reported >= share && !self.members.contains_key(&member) {
                continue;
            }
            let until = now + Duration::from_secs(seconds.min(24 * 60 * 60));
            reported += usize::from(self.record_registration(member, *relay, until, now));
        }
    }

    /// Handles a new link to a member, through `relay` or else directly. The member may be unknown
    /// until then.
    pub(crate) fn on_connected(&mut self, member: PeerId, relay: Option<PeerId>, now: Timestamp) {
        let is_explored = self.is_exploring(now) && self.connected_count() >= MEMBERS_TARGET;
        let entry = self.members.entry(member).or_insert_with(|| Member::new(now));
        if entry.state != State::Connected {
            self.link_count += 1;
            entry.link_number = self.link_count;
            if is_explored && entry.state == State::Connecting {
                self.explores_at = Some(now + EXPLORATION_INTERVAL);
                self.is_rotating = true;
            }
        }
        entry.state = State::Connected;
        entry.failures = 0;
        if let Some(relay) = relay {
            // A member that connected through a relay presumably has a reservation there.
            entry.relays.insert(relay);
            entry.expires_at = entry
                .expires_at
                .max(now + Duration::from_secs(REGISTRATION_TTL_SECONDS));
        }
    }

    /// Returns whether a member is being dialled.
    pub(crate) fn is_connecting(&self, member: &PeerId) -> bool {
        self.members
            .get(member)
            .is_some_and(|member| member.state == State::Connecting)
    }

    /// Forgets a device that does not have the store open. It dials by itself when it opens it.
    pub(crate) fn on_refused(&mut self, member: &PeerId) {
        self.members.remove(member);
    }

    /// Retries all members that could not be reached, because the network may be back. Members
    /// whose surplus link was closed are not retried.
    pub(crate) fn retry_now(&mut self, now: Timestamp) {
        for member in self.members.values_mut().filter(|member| member.failures > 0) {
            (member.failures, member.not_before) = (0, now);
        }
    }

    /// Handles the loss of the last connection to a member, or a failed dial.
    pub(crate) fn on_disconnected(&mut self, member: &PeerId, now: Timestamp, rng: &mut SmallRng) {
        self.remove_introducer(member);
        if let Some(entry) = self.members.get_mut(member)
            && entry.state != State::Idle
        {
            entry.state = State::Idle;
            self.record_failure(member, now, rng);
        }
    }

    /// Handles the list of members that a linked member can relay to. It replaces the previous
    /// list.
    pub(crate) fn on_introduced(&mut self, by: &PeerId, members: Vec<PeerId>, now: Timestamp) {
        if !self.members.get(by).is_some_and(|by| by.state == State::Connected) {
            return;
        }
        self.remove_introducer(by);
        for id in members {
            if let Some(member) = self.get_or_insert(id, now) {
                member.introducers.insert(*by);
            }
        }
    }

    fn remove_introducer(&mut self, introducer: &PeerId) {
        for member in self.members.values_mut() {
            member.introducers.remove(introducer);
        }
    }

    /// Returns how many links the node seeks at present.
    pub(crate) fn target(&self, now: Timestamp) -> usize {
        match self.is_exploring(now) {
            true => MEMBERS_TARGET.max(self.connected_count() + 1),
            false => MEMBERS_TARGET,
        }
    }

    fn is_exploring(&self, now: Timestamp) -> bool {
        self.explores_at.is_some_and(|at| at <= now)
    }

    fn connected_count(&self) -> usize {
        let links = self.members.values().filter(|member| member.state == State::Connected);
        links.count()
    }

    /// Iterates over the members that may be dialled after their pause.
    fn candidates(&self, now: Timestamp) -> impl Iterator<Item = (&PeerId, &Member)> {
        let active = Self::active_count(&self.members);
        let has_new_list = self.explores_at.is_some_and(|at| at <= self.discovered_at);
        let explores = has_new_list && active < self.target(now);
        self.members.iter().filter(move |(_, member)| {
            member.is_reachable(&self.relays) && (active < MEMBERS_TARGET || explores && member.introducers.is_empty())
        })
    }

    /// Returns the members to dial, and those to disconnect from.
    pub(crate) fn tick(&mut self, now: Timestamp, rng: &mut SmallRng) -> Vec<MemberAction> {
        self.members.retain(|_, member| {
            member.state != State::Idle || now < member.expires_at || !member.introducers.is_empty()
        });
        if let Some(at) = self.explores_at.as_mut().filter(|at| **at + EXPLORATION_TIME <= now) {
            *at = now + jitter(EXPLORATION_INTERVAL, 0.2, rng);
        }
        let missing = self.target(now).saturating_sub(Self::active_count(&self.members));
        let relays = &self.relays;
        // Take one member from each source in turn. Otherwise a source that invents members could
        // keep those of the others from being dialled.
        let mut by_source = OrderedMap::<_, Vec<_>>::new();
        for (id, member) in self.candidates(now).filter(|(_, member)| member.not_before <= now) {
            by_source.entry(member.source(relays, rng)).or_default().push(*id);
        }
        let mut by_source: Vec<_> = by_source.into_values().collect();
        by_source.shuffle(rng);
        by_source.iter_mut().for_each(|members| members.shuffle(rng));
        let longest = by_source.iter().map(Vec::len).max().unwrap_or_default();
        let round_robin = (0..longest).flat_map(|turn| by_source.iter().filter_map(move |members| members.get(turn)));
        let mut actions = Vec::new();
        for id in round_robin.take(missing) {
            let Some(member) = self.members.get_mut(id) else {
                continue;
            };
            member.state = State::Connecting;
            let through = member.routes(relays, rng);
            actions.push(MemberAction::Dial { member: *id, through });
        }
        actions.extend(self.close_surplus(now, rng));
        actions
    }

    /// Chooses the surplus links to close, if there are any.
    fn close_surplus(&mut self, now: Timestamp, rng: &mut SmallRng) -> Vec<MemberAction> {
        let newest = self.link_count;
        let connected = self
            .members
            .iter_mut()
            .filter(|(_, member)| member.state == State::Connected);
        let (mut count, mut older) = (0, Vec::new());
        for (id, member) in connected {
            count += 1;
            if member.link_number < newest {
                older.push((*id, member));
            }
        }
        let rotated = usize::from(std::mem::take(&mut self.is_rotating) && count > MEMBERS_TARGET);
        let surplus = usize::saturating_sub(count, MEMBERS_MAX).max(rotated);
        let surplus = older.into_iter().sample(rng, surplus);
        surplus
            .into_iter()
            .map(|(id, member)| {
                member.state = State::Idle;
                member.not_before = now + PRUNE_BACKOFF;
                MemberAction::Disconnect { member: id }
            })
            .collect()
    }

    /// Returns when [`Self::tick`] has to be called next, if no event comes before.
    pub(crate) fn poll_timeout(&self, now: Timestamp) -> Option<Timestamp> {
        let active = Self::active_count(&self.members);
        // A node with fewer links seeks more anyway.
        let exploration = self.explores_at.filter(|_| active >= MEMBERS_TARGET);
        let exploration = exploration.map(|at| if at <= now { at + EXPLORATION_TIME } else { at });
        let dials = self.candidates(now).map(|(_, member)| member.not_before);
        dials.chain(exploration).min()
    }

    fn active_count(members: &HashMap<PeerId, Member>) -> usize {
        members.values().filter(|member| member.state != State::Idle).count()
    }

    /// Records that a relay reported a member. Returns whether this relay had not reported it
    /// before.
    fn record_registration(&mut self, id: PeerId, relay: PeerId, until: Timestamp, now: Timestamp) -> bool {
        let Some(member) = self.get_or_insert(id, now) else {
            return false;
        };
        member.expires_at = member.expires_at.max(until);
        // A member that has just registered is running, even if earlier dials have failed.
        member.failures = 0;
        member.relays.insert(relay)
    }

    /// Returns the entry of a reported member. `None` if it is this node itself, or if too many
    /// members are known.
    fn get_or_insert(&mut self, id: PeerId, now: Timestamp) -> Option<&mut Member> {
        if id == self.local || (self.members.len() >= MEMBERS_KNOWN_MAX && !self.members.contains_key(&id)) {
            return None;
        }
        Some(self.members.entry(id).or_insert_with(|| Member::new(now)))
    }

    fn record_failure(&mut self, id: &PeerId, now: Timestamp, rng: &mut SmallRng) {
        let Some(member) = self.members.get_mut(id) else { return };
        member.failures += 1;
        member.not_before = now + BACKOFF.delay(member.failures, rng);
        if member.failures >= FAILURES_MAX && member.introducers.is_empty() {
            self.members.remove(id);
            self.unreachable_count += 1;
        }
    }
}

impl Member {
    fn new(now: Timestamp) -> Self {
        Self {
            relays: OrderedSet::new(),
            introducers: OrderedSet::new(),
            expires_at: now,
            state: State::Idle,
            failures: 0,
            not_before: now,
            link_number: 0,
        }
    }

    fn is_reachable(&self, relays: &OrderedSet<PeerId>) -> bool {
        self.state == State::Idle && (!self.introducers.is_empty() || self.relays.intersection(relays).next().is_some())
    }

    /// Returns one of the relays that reported this member, at random, or `None` if only members
    /// did.
    fn source(&self, relays: &OrderedSet<PeerId>, rng: &mut SmallRng) -> Option<PeerId> {
        self.relays.intersection(relays).copied().choose(rng)
    }

    /// Returns the relays and members through which to dial this member: its relays, and if these
    /// have failed or there are none, also some of its introducers.
    fn routes(&self, relays: &OrderedSet<PeerId>, rng: &mut SmallRng) -> Vec<PeerId> {
        let mut routes: Vec<_> = self.relays.intersection(relays).copied().collect();
        if routes.is_empty() || self.failures > 0 {
            routes.extend(self.introducers.iter().copied().sample(rng, INTRODUCERS_PER_DIAL));
        }
        routes
    }
}

#[cfg(test)]
mod tests;
