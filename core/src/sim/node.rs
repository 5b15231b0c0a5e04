//! One replica with its disk, clock and client.

use alloc::{
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};

use super::{client::Client, command_oracle::CommandOracle, disk::Disk, oracle::Expected, random::Random};
use crate::{
    causality::{ContentId, StoredValue, ValueRef},
    id::{AuthorId, Peer},
    replica::{Context, Key, Replica, Scan, Value, VersionVector},
    testing::Subscriber,
    time::Timestamp,
};

/// A replica and the state that its driver holds for it.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) replica: Replica,
    pub(super) disk: Disk,
    pub(super) clock: WallClock,
    pub(super) client: Client,
    pub(super) commands: CommandOracle,
    /// All authors under which the replica has written.
    pub(super) authors: BTreeSet<AuthorId>,
    /// A context that was read earlier, for a write that has not seen the latest siblings.
    pub(super) stale_context: Option<(Key, Context)>,
    /// The version vector according to the batches that the replica has persisted.
    pub(super) persisted: VersionVector,
    /// The state that the oracle expects of the replica.
    pub(super) expected: Expected,
    pub(super) subscriber: Subscriber,
    /// The peers from which the replica is receiving a session.
    pub(super) receiving: BTreeSet<Peer>,
    /// The presence of the tab that has the replica open, if there is one. It outlives a crash of
    /// the replica.
    pub(super) presence: Option<Value>,
    /// The values to read from the disk, each with the peer whose session needs them.
    pub(super) loads: VecDeque<(Peer, Vec<ValueRef>)>,
}

impl Node {
    pub(super) fn new(replica: Replica, clock: WallClock, disk: Disk, client: Client) -> Self {
        Self {
            subscriber: Subscriber::new(&replica),
            replica,
            clock,
            disk,
            client,
            commands: CommandOracle::default(),
            authors: BTreeSet::new(),
            stale_context: None,
            persisted: VersionVector::new(),
            expected: Expected::default(),
            receiving: BTreeSet::new(),
            presence: None,
            loads: VecDeque::new(),
        }
    }

    /// Returns whether reads or writes are outstanding that the disk can bring further.
    pub(super) fn is_waiting_for_disk(&self) -> bool {
        self.disk.has_pending() && !self.disk.waits_for_step(self.replica.store()) || !self.loads.is_empty()
    }

    /// Iterates over the visible values of keys and rows that are not in memory.
    pub(super) fn evicted(&self) -> impl Iterator<Item = ValueRef> {
        let winners = self.replica.store().scan(&Scan::default());
        winners.filter_map(|(key, (dot, value), ..)| ValueRef::of(dot, key, value))
    }

    /// Returns the visible values that are neither in memory nor on the disk.
    pub(super) fn unreadable(&self) -> Vec<ValueRef> {
        self.evicted()
            .filter(|evicted| self.disk.read(evicted).is_none())
            .collect()
    }

    /// Returns whether the replica has the value of an entry, in memory or on the disk.
    pub(super) fn has_value(&self, evicted: &ValueRef) -> bool {
        let mut siblings = self.replica.store().live_siblings(&evicted.key);
        let entry = siblings.find(|entry| entry.dot == evicted.dot);
        entry.is_some_and(|entry| match entry.value {
            StoredValue::Loaded(value) => ContentId::of(value) == evicted.content_id,
            StoredValue::Evicted(_) => self.disk.read(evicted).is_some(),
        })
    }

    /// Replaces the replica by one that was opened from the disk.
    pub(super) fn reopen(&mut self, replica: Replica) {
        self.persisted = replica.vector().clone();
        self.subscriber = Subscriber::new(&replica);
        self.replica = replica;
        self.stale_context = None;
        self.receiving.clear();
        self.loads.clear();
    }
}

/// A wrong clock as a driver reads it. While the replica is open, the clock never goes backwards,
/// even if the machine's clock does. Each opening starts from the machine's clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct WallClock {
    /// The error of the machine's clock, in milliseconds.
    machine: i64,
    /// The error of the driver's clock, in milliseconds.
    driver: i64,
}

/// The maximum error of a clock, in milliseconds.
const SKEW_MAX: i64 = 6 * 3_600_000;

impl WallClock {
    /// Returns a new clock. One in three is wrong.
    pub(super) fn draw(random: &mut Random) -> Self {
        let millis = if random.chance(33) { random_skew(random) } else { 0 };
        Self {
            machine: millis,
            driver: millis,
        }
    }

    pub(super) fn read(&self, now: Timestamp) -> Timestamp {
        Timestamp(now.0.saturating_add_signed(self.driver))
    }

    /// Sets the machine's clock to a random error. Returns that error in milliseconds.
    pub(super) fn set(&mut self, random: &mut Random) -> i64 {
        self.machine = random_skew(random);
        self.driver = self.driver.max(self.machine);
        self.machine
    }

    /// Resets the driver's clock to the machine's, as an opening does.
    pub(super) fn reopen(&mut self) {
        self.driver = self.machine;
    }
}

fn random_skew(random: &mut Random) -> i64 {
    random.below(2 * SKEW_MAX as usize) as i64 - SKEW_MAX
}
