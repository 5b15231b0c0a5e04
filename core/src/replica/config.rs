//! The configuration of a replica.

use core::time::Duration;

use crate::{
    cache::Limits,
    id::{MemberId, StoreId},
    limits::{AUTHORS_MAX, FRONTIER_MAX},
    membership::MEMBERS_MAX,
    store::BLOCK_DOTS_MAX,
    wire::{BUNDLE_BYTES, Frame},
};

/// The settings of one replica. [`Config::new`] returns defaults that suit a browser tab. The
/// fields are public so that a simulation can vary them.
#[derive(Clone, Debug)]
pub struct Config {
    /// The id of the store that this replica belongs to.
    pub store: StoreId,
    /// The member that this device acts for.
    pub member: MemberId,
    /// The seed of all randomness in the replica: author ids, salts and jitter. It must come from
    /// the system's random source and must not be used for two openings.
    pub seed: [u8; 32],
    /// How many records of removals the ring keeps for sessions. A record takes about 40 bytes.
    pub ring_records: usize,
    /// How many consecutive dots of one author form a block, from 1 to 256. This is part of the
    /// protocol: all members must use the same number. Only simulations use less than 256, to get
    /// many blocks from few events.
    pub block_dots: u64,
    /// The largest transaction that is gossiped whole, in bytes of its message. A larger one is
    /// only announced, and peers fetch it in a session.
    pub gossip_bytes_max: usize,
    /// How many pending transactions (those that arrived before their dependencies) are buffered.
    pub buffered_transactions_max: usize,
    /// How long a pending transaction waits before a session is opened to fetch its missing
    /// dependencies.
    pub gap_timeout: Duration,
    /// How long this replica and a peer may differ without any change on either side before a
    /// session repairs the difference.
    pub repair_delay: Duration,
    /// How long after a change the peers are sent a digest, by which they see whether they are in
    /// sync.
    pub digest_delay: Duration,
    /// The average time between two sessions with a random peer that are opened although no
    /// difference is known.
    pub anti_entropy_interval: Duration,
    /// The most bytes of events in one frame of a session.
    pub event_bytes_max: usize,
    /// If the ring no longer holds the record of a removal, the sender lists its live dots instead,
    /// up to this many bytes. Above that, a descent finds the differences, which costs some round
    /// trips and some hundred bytes.
    pub leaves_bytes_max: usize,
    /// Up to this many authors (about 19 bytes each), a HELLO lists the counts in which the version
    /// vector differs from one that the peer knows. Above that, the peer finds the differences by a
    /// descent.
    pub vector_authors_max: usize,
    /// How many frames are queued for a peer at a time. The default of 512 KiB keeps a fast link
    /// busy during one turn of the driver, and still keeps the turn short.
    pub frames_per_turn: usize,
    /// How many events of a session, or writes of a long command, are processed in one turn. More
    /// events mean less overhead, fewer events free a tab's thread sooner. 1,000 take two or three
    /// milliseconds.
    pub slice_events: usize,
    /// The most writes of a command that is executed before the call returns. A longer command is
    /// executed in slices.
    pub immediate_writes_max: usize,
    /// How many bytes of values a session transfers before its END. Further values are deferred:
    /// their keys become visible without them, and they are fetched afterwards, up to a quarter of
    /// this limit at a time. The values of a session are held in memory in addition to the visible
    /// ones.
    pub value_bytes_max: usize,
    /// Like [`Self::value_bytes_max`], for the bundles of packs.
    pub bundled_value_bytes_max: usize,
    /// The length of a bundle in a pack, up to the default of 128 KiB. The steps of long transfers
    /// are multiples of it. Only simulations use less, to get long transfers from few events.
    pub bundle_bytes: usize,
    /// Whether the driver keeps the stage on a disk: see
    /// [`Event::SaveBundle`](super::Event::SaveBundle).
    pub saves_stage: bool,
    /// If a key has more siblings for some seconds, a merge event removes the duplicates.
    pub siblings_max: usize,
    /// How many different values of a key are kept. The merge event removes the lowest of the rest.
    pub values_max: usize,
    /// The most authors in the version vector ([`AUTHORS_MAX`]). All members must use the same
    /// number, also for [`Self::tips_max`]. Only simulations use less, to reach the limits with few
    /// events.
    pub authors_max: usize,
    /// The most bytes of entries that the store takes from others, and that a session may stage.
    /// `None` for the usual bounds.
    pub capacity: Option<usize>,
    /// The most tips in the frontier ([`FRONTIER_MAX`]).
    pub tips_max: usize,
    /// The limits of the values held in memory. Values that are not on the disk yet count towards
    /// them, but are never evicted.
    pub values: Limits,
    /// A session fails when nothing has arrived for this long.
    pub session_timeout: Duration,
}

impl Config {
    /// Returns the defaults for `store`, with `seed` as the source of randomness, also for the
    /// member's id.
    pub fn new(store: StoreId, seed: [u8; 32]) -> Self {
        let random = blake3::keyed_hash(&seed, b"replica id");
        let [a, b, c, d, e, f, g, h, ..] = *random.as_bytes();
        Self {
            store,
            member: MemberId([a, b, c, d, e, f, g, h]),
            seed,
            ring_records: 65_536,
            block_dots: BLOCK_DOTS_MAX,
            gossip_bytes_max: 48 * 1024,
            buffered_transactions_max: 4_096,
            gap_timeout: Duration::from_millis(300),
            repair_delay: Duration::from_millis(1_500),
            digest_delay: Duration::from_millis(150),
            anti_entropy_interval: Duration::from_mins(3),
            event_bytes_max: Frame::PAYLOAD_BYTES_MAX,
            leaves_bytes_max: 16 * 1024,
            vector_authors_max: 1_024,
            frames_per_turn: 8,
            slice_events: 1_000,
            immediate_writes_max: 1_000,
            value_bytes_max: 64 * 1024 * 1024,
            bundled_value_bytes_max: usize::MAX,
            bundle_bytes: BUNDLE_BYTES,
            saves_stage: false,
            siblings_max: 16,
            values_max: MEMBERS_MAX,
            authors_max: AUTHORS_MAX,
            capacity: None,
            tips_max: FRONTIER_MAX,
            values: Limits::default(),
            session_timeout: Duration::from_secs(30),
        }
    }

    /// Returns the bytes from one sync point to the next, and from which on a transfer is long: 512
    /// KiB.
    pub fn step_bytes(&self) -> usize {
        4 * self.bundle_bytes
    }
}
