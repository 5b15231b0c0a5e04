//! The end of a run: the network is repaired, the replicas synchronise, and the simulation checks
//! that they agree.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    vec::Vec,
};
use core::time::Duration;

use super::{
    Hostility,
    oracle::Failure,
    steps,
    world::{World, trace},
};
use crate::{
    causality::{StoredValue, ValueRef},
    replica::{Key, Replica, Scan},
    time::Timestamp,
};

/// How long the replicas may take to synchronise after the repair, in simulated milliseconds.
/// Covers the timeout of one session in which nothing arrives, and the same time again for the next
/// session.
const HEALING_MILLIS_MAX: u64 = 60_000;

/// The same while some replicas are frozen. A session with a frozen replica ends only by its
/// timeout, and each of them can block one.
pub(super) const HEALING_WITH_FROZEN_MILLIS_MAX: u64 = 5 * 60_000;

/// The same where only audits find the two events of one dot. A replica audits one random peer
/// every 20 s.
const HEALING_BY_AUDITS_MILLIS_MAX: u64 = 5 * 60_000;

/// The same where disks fail to read or values are lost. The retries end at one peer a minute, so
/// seven replicas in a row may each have to ask six peers.
const HEALING_OF_DISKS_MILLIS_MAX: u64 = 40 * 60_000;

/// How long disks still fail to read after the network is repaired.
const DISK_FAILURE_PERIOD: Duration = Duration::from_secs(20);

/// The number of turns after which a repaired network counts as stuck. Runs that converge take far
/// fewer.
const HEALING_TURNS_MAX: usize = 200_000;

/// How far the clock advances when all replicas are idle, in milliseconds.
const HEALING_STEP_MILLIS: u64 = 100;

impl World<'_> {
    /// Repairs the network, delivers messages until all replicas are idle, and checks that they
    /// agree.
    ///
    /// Sometimes a few replicas are frozen at first, as a browser freezes a background tab. The
    /// others must synchronise without them, and then with them.
    pub(super) fn heal(&mut self) -> Result<(), Failure> {
        self.is_healed = true;
        self.disks_recover_at = self.now + DISK_FAILURE_PERIOD;
        self.repair_network()?;
        if self.random.chance(20) {
            let frozen: BTreeSet<_> = (0..self.nodes.len()).filter(|_| self.random.chance(30)).collect();
            trace!(self, None, "the network is repaired; {frozen:?} are frozen");
            self.stats.frozen_replicas += frozen.len() as u64;
            self.network.freeze(frozen);
            self.converge(HEALING_WITH_FROZEN_MILLIS_MAX)?;
        }
        trace!(self, None, "the network is repaired; no replica is frozen");
        self.network.freeze(BTreeSet::new());
        let millis_max = match self.profile.read_failure_percent() {
            // Replicas retry missing values with growing pauses, and may have to pass them on one
            // after the other.
            0 if self.may_lose_values() => HEALING_OF_DISKS_MILLIS_MAX,
            0 if self.profile.hostility == Some(Hostility::Equivocator) => HEALING_BY_AUDITS_MILLIS_MAX,
            0 => HEALING_MILLIS_MAX,
            _ => HEALING_OF_DISKS_MILLIS_MAX,
        };
        self.converge(millis_max)?;
        self.compare_disks()
    }

    /// Delivers messages and advances the clock until all replicas that are not frozen agree.
    ///
    /// # Errors
    /// Returns the disagreement that is left after `millis_max` simulated milliseconds.
    pub(super) fn converge(&mut self, millis_max: u64) -> Result<(), Failure> {
        self.connect_partitions()?;
        let begin = self.now.0;
        for _ in 0..HEALING_TURNS_MAX {
            self.step += 1;
            let has_progressed = if self.network.deliverable().next().is_some() {
                self.deliver_frame()?;
                true
            } else if self.network.is_gossiping() {
                self.deliver_gossip()?;
                true
            } else {
                self.flush_all()? || self.tick()?
            };
            if has_progressed {
                continue;
            }
            // Nothing is in flight, nothing waits for a disk, and no timeout has passed.
            self.check_sync_claims()?;
            if self.check_agreement().is_ok() && self.check_values().is_ok() && self.check_presences().is_ok() {
                return Ok(());
            } else if self.now.0 > begin + millis_max {
                break;
            } else {
                self.now.0 += HEALING_STEP_MILLIS;
                self.send_noise();
            }
        }
        self.check_agreement()
            .and_then(|()| self.check_values())
            .and_then(|()| self.check_presences())
            .map_err(|failure| format!("the healed network does not come to rest: {}", failure.message).into())
    }

    /// Checks that every visible value can be read.
    ///
    /// Skips the check while a replica is frozen, which may have the only copy of a value. Where
    /// values may be lost, only values that some replica still has are required: a replaced disk
    /// may have had the only copy.
    fn check_values(&self) -> Result<(), Failure> {
        if self.network.has_frozen() {
            return Ok(());
        }
        // A hostile member that has disconnected for good supplies no values, and needs none.
        let participants = self.participants();
        for at in &participants {
            let mut unreadable = self.nodes[*at].unreadable().into_iter();
            let has = |evicted: &ValueRef| participants.iter().any(|at| self.nodes[*at].has_value(evicted));
            let is_required = |evicted: &ValueRef| !self.may_lose_values() || has(evicted);
            if let Some(evicted) = unreadable.find(is_required) {
                return Err(format!("replica {at} shows an entry whose value it cannot read: {evicted:?}").into());
            }
        }
        Ok(())
    }

    /// Returns whether a replica lacks a value whose last copy may be lost, or may be on a frozen
    /// replica.
    fn has_lost_values(&self) -> bool {
        (self.may_lose_values() || self.network.has_frozen())
            && self.nodes.iter().any(|node| node.replica.store().deferred_count() > 0)
    }

    /// Returns whether the only replica that has a value may lose it.
    fn may_lose_values(&self) -> bool {
        self.profile.value_bytes_max < usize::MAX && (self.profile.faults_per_mille > 0 || self.hostile.is_some())
    }

    /// Checks that no two replicas consider each other in sync while their live entries differ. One
    /// of them may not have heard of the other's latest change yet, but not both.
    fn check_sync_claims(&self) -> Result<(), Failure> {
        let participants = self.participants();
        let agrees = |at: usize, other: usize| {
            let replica = &self.nodes[at].replica;
            let mut links = replica
                .peers()
                .filter(|peer| self.network.other_end(at, *peer) == Some(other));
            links.any(|peer| replica.in_sync(peer) == Some(true))
        };
        let pairs = { participants.iter() }.flat_map(|at| participants.iter().map(move |other| (*at, *other)));
        for (at, other) in pairs.filter(|(at, other)| at < other) {
            let [one, two] = [at, other].map(|at| &self.nodes[at].replica);
            if agrees(at, other) && agrees(other, at) && !one.live_dots().eq(two.live_dots()) {
                return Err(format!(
                    "replicas {at} and {other} consider each other in sync but hold different entries"
                )
                .into());
            }
        }
        Ok(())
    }

    /// Checks that every replica knows the presences of all tabs. While some replicas are frozen,
    /// the others may not have dropped the presences of their tabs yet.
    fn check_presences(&self) -> Result<(), Failure> {
        // A hostile member may forge presences of others, and evict them.
        if self.hostile.is_some() {
            return Ok(());
        }
        let participants = self.participants();
        let tabs = |at: usize| {
            self.nodes[at]
                .presence
                .clone()
                .map(|value| (steps::presence_id(at), value))
        };
        let expected: BTreeMap<_, _> = participants.iter().filter_map(|at| tabs(*at)).collect();
        for at in &participants {
            let known: BTreeMap<_, _> = self.nodes[*at]
                .replica
                .presences()
                .diff_since(0)
                .changed
                .into_iter()
                .map(|(id, _, value)| (id, value))
                .collect();
            let missing = expected.iter().find(|(id, value)| known.get(id) != Some(value));
            if let Some((id, _)) = missing {
                return Err(format!("replica {at} does not know the presence of {id:?}").into());
            }
            if !self.network.has_frozen() && known.len() > expected.len() {
                return Err(format!("replica {at} knows the presence of a tab that is gone").into());
            }
        }
        Ok(())
    }

    /// Checks that each replica, opened from its disk, equals the running one. Everything is
    /// flushed by this time.
    fn compare_disks(&self) -> Result<(), Failure> {
        for (at, node) in self.nodes.iter().enumerate() {
            let (running, config) = (&node.replica, self.profile.config([0; 32]));
            let reopened = node.disk.clone().open(config, self.now, self.profile.disk);
            let reopened = reopened.map_err(|failure| failure.at_replica(at))?;
            if reopened.vector() != running.vector()
                || reopened.frontier() != running.frontier()
                || !reopened.live_dots().eq(running.live_dots())
                || visible_state(&reopened) != visible_state(running)
            {
                return Err(format!("replica {at} would not be the same after a restart").into());
            }
        }
        Ok(())
    }

    /// Links honest replicas that do not reach each other. Replicas that do reach each other get no
    /// new links.
    fn connect_partitions(&mut self) -> Result<(), Failure> {
        let participants = self.participants();
        for pair in participants.windows(2) {
            if !self.network.reaches(pair[0], pair[1], |at| participants.contains(&at)) {
                self.connect(pair[0], pair[1])?;
            }
        }
        Ok(())
    }

    fn flush_all(&mut self) -> Result<bool, Failure> {
        let mut flushed = false;
        for at in 0..self.nodes.len() {
            if !self.network.is_frozen(at) && self.nodes[at].is_waiting_for_disk() {
                self.read(at)?;
                self.flush(at)?;
                flushed = true;
            }
        }
        Ok(flushed)
    }

    /// The hostile member keeps sending while the others synchronise.
    fn send_noise(&mut self) {
        let at = self.nodes.len() - 1;
        let links = self.network.links_of(at);
        if let Some(hostile) = &mut self.hostile
            && !self.network.is_frozen(at)
            && self.random.chance(20)
        {
            let actions = hostile.noise(&links, &mut self.random);
            self.perform(at, actions);
        }
    }

    /// Returns the replicas that must agree: the honest ones that are not frozen.
    fn participants(&self) -> Vec<usize> {
        let all = 0..self.nodes.len();
        all.filter(|at| !self.network.is_frozen(*at) && !self.is_hostile(*at))
            .collect()
    }

    /// Checks that these replicas hold and show the same state, and that each knows it.
    fn check_agreement(&self) -> Result<(), Failure> {
        let participants = self.participants();
        let Some(first) = participants.first().map(|at| &self.nodes[*at].replica) else {
            return Ok(());
        };
        for at in &participants {
            let replica = &self.nodes[*at].replica;
            if replica.vector() != first.vector() || replica.digest() != first.digest() {
                return Err(format!("replica {at} has seen different events than the others").into());
            }
            let is_participant = |peer| {
                let other = self.network.other_end(*at, peer);
                other.is_some_and(|other| participants.contains(&other))
            };
            // If the last copy of a value is lost, no replica counts as in sync.
            let is_unaware = |peer| is_participant(peer) && replica.in_sync(peer) != Some(true);
            if !self.has_lost_values() && replica.peers().any(is_unaware) {
                return Err(format!("replica {at} does not know that it is in sync").into());
            }
            if replica.pending() > 0 {
                return Err(format!("replica {at} has writes pending").into());
            }
        }
        if matches!(
            self.profile.hostility,
            Some(Hostility::Equivocator | Hostility::Claimant)
        ) {
            for at in &participants {
                let replica = &self.nodes[*at].replica;
                let live = |replica: &Replica| replica.live_dots().collect::<BTreeSet<_>>();
                let differing = live(replica).symmetric_difference(&live(first)).next().copied();
                if let Some(dot) = differing {
                    return Err(format!("replica {at} disagrees with the others about {dot:?}").into());
                }
                if replica.frontier() != first.frontier() || visible_state(replica) != visible_state(first) {
                    return Err(format!("replica {at} holds a different state than the others").into());
                }
            }
        }
        if !self.is_predictable() {
            return Ok(());
        }
        let (frontier, expected) = (self.oracle.frontier(first.vector()), visible_state(first));
        for at in &participants {
            let replica = &self.nodes[*at].replica;
            if !replica
                .frontier()
                .iter()
                .map(|tip| tip.dot)
                .eq(frontier.iter().copied())
            {
                return Err(format!("the frontier of replica {at} is not {frontier:?}").into());
            }
            if replica.frontier() != first.frontier() {
                return Err(
                    format!("the frontier of replica {at} has different transaction hashes than the others").into(),
                );
            }
            if visible_state(replica) != expected {
                return Err(format!("replica {at} shows different values than the others").into());
            }
            self.oracle
                .check_sums(replica)
                .map_err(|failure| failure.at_replica(*at))?;
        }
        Ok(())
    }
}

/// The state of a replica that does not depend on its clock.
#[derive(PartialEq)]
struct VisibleState {
    /// For each key of which no entry expires, also of rows: the winner and the number of siblings.
    winners: Vec<(Key, StoredValue, usize)>,
    /// The entries of all other keys, by rank.
    expiring: Vec<(Key, StoredValue, Option<Timestamp>)>,
}

fn visible_state(replica: &Replica) -> VisibleState {
    let store = replica.store();
    let expires = |key: &str| store.live_siblings(key).any(|entry| entry.expires.is_some());
    let winners = store.scan(&Scan::default()).filter(|(key, ..)| !expires(key));
    let expiring = store.entries(&Scan::default()).filter(|entry| expires(entry.key));
    VisibleState {
        winners: winners
            .map(|(key, (_, value), siblings, _)| (key.into(), value.clone(), siblings))
            .collect(),
        expiring: expiring
            .map(|entry| (entry.key.into(), entry.value.clone(), entry.expires))
            .collect(),
    }
}
