//! The parameters of a run, drawn from its seed.

use core::time::Duration;

use super::random::Random;
use crate::{
    cache::Limits,
    disk,
    id::StoreId,
    limits::{AUTHORS_MAX, FRONTIER_MAX},
    replica::Config,
    wire::BUNDLE_BYTES,
};

/// The behaviour of a hostile member. The module `hostile` describes each kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Hostility {
    /// Tells lies that the engine withstands.
    Liar,
    /// Sends anything.
    Forger,
    /// Makes several events under one dot.
    Equivocator,
    /// Claims to hold events that were never made.
    Claimant,
    /// Makes events of its own and tells this one lie, to show the effect of that lie.
    One(Lie),
}

/// A lie that a single member can tell and that the engine cannot detect, as long as events are not
/// signed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lie {
    /// An END that covers events that were not described and sets the flag *judged*. The receiver
    /// considers them removed.
    FalseEnd,
    /// An END with a frontier that is not maximal. Later writes lose a part of their past.
    FalseFrontier,
    /// A LEAVES frame without dots. The receiver considers its own entries removed.
    FalseLeaves,
    /// Two events under one dot.
    Equivocation,
    /// An event under the next dot of another author.
    ForeignAuthor,
    /// A put that removes an entry of another key. The key of an overwrite is omitted on the wire,
    /// so the receiver stores the put under that other key.
    ForeignKey,
}

impl Lie {
    /// All lies.
    pub const ALL: [Self; 6] = [
        Self::FalseEnd,
        Self::FalseFrontier,
        Self::FalseLeaves,
        Self::Equivocation,
        Self::ForeignAuthor,
        Self::ForeignKey,
    ];
}

/// Memory for values: unlimited, or so small that few values fit in, or none.
const VALUES: [Limits; 4] = [
    Limits::NONE,
    items(1),
    items(2),
    match Limits::new(None, Some(400)) {
        Ok(limits) => limits,
        Err(_) => Limits::NONE,
    },
];

const fn items(count: usize) -> Limits {
    match Limits::new(Some(count), None) {
        Ok(limits) => limits,
        Err(_) => Limits::NONE,
    }
}

/// The parameters of a run, drawn from its seed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Profile {
    /// The number of replicas.
    pub replicas: usize,
    /// The number of keys that the replicas write.
    pub keys: usize,
    /// The number of random steps before the network is repaired.
    pub steps: usize,
    /// The capacity of the record ring, in records of removed events.
    pub ring_records: usize,
    /// The number of dots in a block.
    pub block_dots: u64,
    /// The maximum size of a gossiped transaction, in bytes. Larger ones are announced, so a small
    /// limit forces announcements.
    pub gossip_bytes_max: usize,
    /// How many transactions are buffered until their past arrives.
    pub buffered_transactions_max: usize,
    /// The maximum size of the events in a frame, in bytes. A small limit makes long sessions,
    /// which can be cut at many places.
    pub event_bytes_max: usize,
    /// How many frames a peer's queue takes at a time.
    pub frames_per_turn: usize,
    /// The size of LEAVES, in bytes, above which a descent finds the differences instead.
    pub leaves_bytes_max: usize,
    /// The number of authors above which a HELLO omits the vector and a descent finds it.
    pub vector_authors_max: usize,
    /// The number of siblings of a key above which a merge event is written.
    pub siblings_max: usize,
    /// The most authors of a version vector. [`Self::causality_limits`] returns the limit in
    /// effect.
    pub authors_max: usize,
    /// The most tips of a frontier, in effect as [`Self::authors_max`].
    pub tips_max: usize,
    /// The limits of the values in memory.
    pub values: Limits,
    /// How many bytes of values a session takes. Further values are deferred.
    pub value_bytes_max: usize,
    /// A quarter of the bytes from one sync point to the next.
    pub bundle_bytes: usize,
    /// How many events of a session are applied in one turn.
    pub slice_events: usize,
    /// The sizes of pages, transactions and checkpoints on the disks.
    pub disk: disk::Sizes,
    /// The share of gossip messages that are lost, in percent.
    pub loss_percent: usize,
    /// The share of gossip messages that are delivered twice, in percent.
    pub duplicate_percent: usize,
    /// How often a frame or message is delivered late, per thousand steps.
    pub late_per_mille: usize,
    /// How often a fault occurs (crash, restored image, copied profile, cut link, closed direction,
    /// clock jump), per thousand steps.
    pub faults_per_mille: usize,
    /// The share of value reads that a disk fails, in percent. [`Self::read_failure_percent`]
    /// returns the rate in effect.
    pub read_failure_percent: usize,
    /// The share of values too large for an event, in percent.
    pub large_percent: usize,
    /// How often a tab changes its presence, in percent of steps.
    pub presence_percent: usize,
    /// The share of operations that write a row, in percent.
    pub rows_percent: usize,
    /// The share of puts and inserts that expire, in percent.
    pub expiry_percent: usize,
    /// The most writes of a command that is not executed in slices.
    pub immediate_writes_max: usize,
    /// The behaviour of the last replica, if it is hostile.
    pub hostility: Option<Hostility>,
}

impl Profile {
    pub(super) fn draw(random: &mut Random) -> Self {
        Self {
            replicas: 2 + random.below(7),
            keys: 2 + random.below(4),
            steps: random.pick(&[60, 200, 200, 500]),
            ring_records: random.pick(&[0, 4, 65_536]),
            block_dots: random.pick(&[4, 256]),
            gossip_bytes_max: random.pick(&[0, 150, 48 * 1024]),
            buffered_transactions_max: random.pick(&[0, 2, 4_096]),
            event_bytes_max: random.pick(&[1, 100, 65_536]),
            frames_per_turn: random.pick(&[1, 8]),
            leaves_bytes_max: random.pick(&[0, 0, 60, 16_384]),
            vector_authors_max: random.pick(&[0, 2, 1_024]),
            siblings_max: random.pick(&[2, 16, 16]),
            values: random.pick(&VALUES),
            slice_events: random.pick(&[1, 3, 1_000]),
            disk: disk::Sizes {
                page_entries: random.pick(&[1, 2, 256]),
                page_bytes: random.pick(&[1, 32 * 1024]),
                commit_bytes: random.pick(&[1, 100, 256 * 1024]),
                prepared_bytes: random.pick(&[1, 1_000, 1024 * 1024]),
                checkpoint_bytes: random.pick(&[1, 60, 128 * 1024]),
                checkpoint_bytes_max: random.pick(&[100, 4 * 1024 * 1024]),
                journal_bytes_soft_max: random.pick(&[0, 200, 512 * 1024]),
                journal_bytes_max: random.pick(&[100, 400, 4 * 1024 * 1024]),
            },
            loss_percent: random.pick(&[0, 20, 60, 100]),
            duplicate_percent: random.pick(&[0, 20]),
            late_per_mille: random.pick(&[0, 0, 30]),
            faults_per_mille: random.pick(&[0, 30, 120]),
            read_failure_percent: random.pick(&[0, 30, 100]),
            large_percent: random.pick(&[0, 0, 0, 0, 0, 0, 0, 5]),
            hostility: match random.below(12) {
                0 => Some(Hostility::Liar),
                1 => Some(Hostility::Forger),
                2 => Some(Hostility::Equivocator),
                3 => Some(Hostility::Claimant),
                _ => None,
            },
            presence_percent: random.pick(&[0, 0, 5]),
            value_bytes_max: random.pick(&[0, 100, 300, usize::MAX, usize::MAX, usize::MAX]),
            authors_max: random.pick(&[500, AUTHORS_MAX, AUTHORS_MAX]),
            tips_max: random.pick(&[100, FRONTIER_MAX, FRONTIER_MAX]),
            rows_percent: random.pick(&[0, 30, 60]),
            expiry_percent: random.pick(&[0, 30]),
            immediate_writes_max: random.pick(&[1, 1_000, 1_000]),
            bundle_bytes: random.pick(&[8, 32, BUNDLE_BYTES]),
        }
    }

    /// Returns the share of value reads that a disk fails, in percent, until some time after the
    /// network is repaired. The rate is 0 in runs with other faults or a hostile member, where a
    /// value that one replica loses may be lost everywhere.
    pub(super) fn read_failure_percent(&self) -> usize {
        let is_safe = self.faults_per_mille == 0 && self.hostility.is_none();
        if is_safe { self.read_failure_percent } else { 0 }
    }

    /// Returns the most authors of a version vector and the most tips of a frontier. Only a
    /// claimant tries to exceed them, so they are as usual in runs without one.
    pub(super) fn causality_limits(&self) -> (usize, usize) {
        match self.hostility {
            Some(Hostility::Claimant) => (self.authors_max, self.tips_max),
            _ => (AUTHORS_MAX, FRONTIER_MAX),
        }
    }

    /// Sets the kind of hostile member. At least two honest replicas run beside it.
    pub(super) fn with_hostility(self, hostility: Option<Hostility>) -> Self {
        let min = if hostility.is_some() { 3 } else { 2 };
        Self {
            hostility,
            replicas: self.replicas.max(min),
            ..self
        }
    }

    pub(super) fn config(&self, seed: [u8; 32]) -> Config {
        let (authors_max, tips_max) = self.causality_limits();
        Config {
            ring_records: self.ring_records,
            block_dots: self.block_dots,
            gossip_bytes_max: self.gossip_bytes_max,
            buffered_transactions_max: self.buffered_transactions_max,
            event_bytes_max: self.event_bytes_max,
            frames_per_turn: self.frames_per_turn,
            leaves_bytes_max: self.leaves_bytes_max,
            vector_authors_max: self.vector_authors_max,
            siblings_max: self.siblings_max,
            values_max: self.siblings_max,
            authors_max,
            tips_max,
            values: self.values,
            value_bytes_max: self.value_bytes_max,
            bundle_bytes: self.bundle_bytes,
            slice_events: self.slice_events,
            immediate_writes_max: self.immediate_writes_max,
            anti_entropy_interval: Duration::from_secs(20),
            ..Config::new(store(), seed)
        }
    }
}

/// The store that all replicas are members of.
pub(super) fn store() -> StoreId {
    StoreId::from_name("simulation")
}
