//! The rate limits for each member, as token buckets: number, bytes and processor time. Frames
//! above the limit stay in their stream, so that flow control slows the sender down. Gossip
//! messages above the limit are dropped, because gossip has no backpressure.
//!
//! Bytes are counted as they are in memory, not as they were sent.

use std::time::Duration;

use gossipstore_core::time::Timestamp;

/// The cost of a frame or message to this node.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Cost {
    /// Its length in memory, in bytes.
    pub(crate) bytes: usize,
    /// How long the replica worked on it.
    pub(crate) work: Duration,
}

/// The rate limits for one kind of data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rates {
    count_per_ms: i64,
    bytes_per_ms: i64,
    /// Microseconds of work allowed per millisecond, which is the share of processor time in
    /// thousandths.
    work_per_ms: i64,
    /// How many milliseconds of uninterrupted work a member may cause after a quiet period.
    work_burst_ms: i64,
}

impl Rates {
    /// The limits for frames. A session on a fast network needs a thousand frames a second. The
    /// replica processes twice as many in a tenth of its time. 64 MB a second is more than a
    /// browser can process. A first synchronisation of a hundred thousand entries takes one or two
    /// seconds of work, and is not slowed down below ten seconds. Above that, half of the time is
    /// left for the page and for other members.
    pub(crate) const FRAMES: Self = Self {
        count_per_ms: 2,
        bytes_per_ms: 64 * 1024,
        work_per_ms: 500,
        work_burst_ms: 10_000,
    };

    /// The limits for gossip messages. A tab that writes as fast as it can gossips ten thousand
    /// transactions a second, which take a quarter of the processor time. Sessions deliver the
    /// transactions of dropped messages.
    pub(crate) const MESSAGES: Self = Self {
        count_per_ms: 20,
        bytes_per_ms: 16 * 1024,
        work_per_ms: 400,
        work_burst_ms: 1_000,
    };

    /// The limits for presence messages. They suffice for fifty tabs with moving pointers, each at
    /// its highest rate. Presences in dropped messages are updated by the next one that is
    /// accepted.
    pub(crate) const PRESENCES: Self = Self {
        count_per_ms: 1,
        bytes_per_ms: 4 * 1024,
        work_per_ms: 100,
        work_burst_ms: 200,
    };
}

/// How many milliseconds' worth of tokens a member can save up while it is quiet, and then spend at
/// once.
const BURST_MS: i64 = 2_000;

/// The greatest debt of work, in milliseconds. A member whose data is not read for longer would
/// consider this node dead.
const WORK_DEBT_MS_MAX: i64 = 5_000;

/// The token buckets of one member for one kind of data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenBucket {
    rates: Rates,
    count: i64,
    bytes: i64,
    /// In microseconds.
    work: i64,
    refilled_at: Timestamp,
}

impl TokenBucket {
    pub(crate) fn new(rates: Rates, now: Timestamp) -> Self {
        Self {
            rates,
            count: rates.count_per_ms * BURST_MS,
            bytes: rates.bytes_per_ms * BURST_MS,
            work: rates.work_burst_ms * 1_000,
            refilled_at: now,
        }
    }

    /// Charges a received frame. If the limit is exceeded, returns until when no more frames should
    /// be read.
    pub(crate) fn charge_frame(&mut self, cost: Cost, now: Timestamp) -> Option<Timestamp> {
        self.refill(now);
        self.count -= 1;
        self.charge(cost, now)
    }

    /// Charges further cost of an earlier frame. Returns the same as [`Self::charge_frame`].
    pub(crate) fn charge(&mut self, cost: Cost, now: Timestamp) -> Option<Timestamp> {
        self.refill(now);
        self.bytes = self.bytes.saturating_sub(i64::try_from(cost.bytes).unwrap_or(i64::MAX));
        let work = i64::try_from(cost.work.as_micros()).unwrap_or(i64::MAX);
        self.work = self.work.saturating_sub(work).max(-WORK_DEBT_MS_MAX * 1_000);
        let Rates {
            count_per_ms,
            bytes_per_ms,
            work_per_ms,
            ..
        } = self.rates;
        let wait = |tokens: i64, per_ms: i64| (-tokens).max(0).unsigned_abs().div_ceil(per_ms.unsigned_abs());
        let wait = wait(self.count, count_per_ms)
            .max(wait(self.bytes, bytes_per_ms))
            .max(wait(self.work, work_per_ms));
        (wait > 0).then(|| now + Duration::from_millis(wait))
    }

    /// Charges a message that may be dropped. Returns whether it is accepted; a dropped message
    /// costs nothing.
    pub(crate) fn try_charge(&mut self, bytes: usize, now: Timestamp) -> bool {
        self.refill(now);
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        let is_allowed = self.count > 0 && self.bytes >= bytes && self.work > 0;
        if is_allowed {
            self.count -= 1;
            self.bytes -= bytes;
        }
        is_allowed
    }

    /// Returns whether more than half of the allowed burst of work is used up.
    pub(crate) fn is_busy(&mut self, now: Timestamp) -> bool {
        self.refill(now);
        self.work < self.rates.work_burst_ms * 1_000 / 2
    }

    fn refill(&mut self, now: Timestamp) {
        let elapsed = i64::try_from(now.0.saturating_sub(self.refilled_at.0)).unwrap_or(i64::MAX);
        self.refilled_at = self.refilled_at.max(now);
        let refilled =
            |tokens: i64, per_ms: i64, max: i64| tokens.saturating_add(elapsed.saturating_mul(per_ms)).min(max);
        let Rates {
            count_per_ms,
            bytes_per_ms,
            work_per_ms,
            work_burst_ms,
        } = self.rates;
        self.count = refilled(self.count, count_per_ms, BURST_MS * count_per_ms);
        self.bytes = refilled(self.bytes, bytes_per_ms, BURST_MS * bytes_per_ms);
        self.work = refilled(self.work, work_per_ms, work_burst_ms * 1_000);
    }
}

#[cfg(test)]
mod tests {
    use gossipstore_core::{
        causality::{Dots, Event, Kind, Op, Tips, Txn},
        id::{AuthorId, Dot},
        time::Hlc,
        wire::Gossip,
    };

    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn cost(bytes: usize) -> Cost {
        let work = Duration::ZERO;
        Cost { bytes, work }
    }

    /// Returns how many frames of this length are read in this time, if reading pauses as
    /// requested.
    fn read(bytes: usize, time: Duration) -> usize {
        let (mut bucket, mut now, mut frames) = (TokenBucket::new(Rates::FRAMES, NOW), NOW, 0);
        while now < NOW + time {
            frames += 1;
            if let Some(until) = bucket.charge_frame(cost(bytes), now) {
                assert!(until > now);
                now = until;
            }
        }
        frames
    }

    #[test]
    fn limits_the_rate_of_frames_and_bytes() {
        let per_ms = |ms: i64| usize::try_from(Rates::FRAMES.count_per_ms * (BURST_MS + ms)).unwrap();
        assert!(read(1, Duration::from_secs(10)).abs_diff(per_ms(10_000)) <= 2);
        let frame = 65_536;
        let bytes = usize::try_from(Rates::FRAMES.bytes_per_ms * (BURST_MS + 10_000)).unwrap();
        assert!((read(frame, Duration::from_secs(10)) * frame).abs_diff(bytes) <= 2 * frame);
    }

    #[test]
    fn allows_one_burst_after_a_quiet_period() {
        let mut bucket = TokenBucket::new(Rates::FRAMES, NOW);
        let later = NOW + Duration::from_hours(1);
        let burst = usize::try_from(Rates::FRAMES.count_per_ms * BURST_MS).unwrap();
        assert!((0..burst).all(|_| bucket.charge_frame(cost(100), later).is_none()));
        assert_eq!(
            bucket.charge_frame(cost(100), later),
            Some(later + Duration::from_millis(1))
        );
        // A clock that is set back adds no tokens, and a cost of any size can be charged.
        assert!(bucket.charge_frame(cost(100), NOW).is_some());
        assert!(bucket.charge_frame(cost(usize::MAX), later).is_some());
    }

    #[test]
    fn dropped_messages_do_not_use_up_tokens() {
        let mut bucket = TokenBucket::new(Rates::PRESENCES, NOW);
        let burst = usize::try_from(Rates::PRESENCES.count_per_ms * BURST_MS).unwrap();
        assert_eq!((0..10 * burst).filter(|_| bucket.try_charge(100, NOW)).count(), burst);
        let later = NOW + Duration::from_secs(1);
        assert_eq!((0..10 * burst).filter(|_| bucket.try_charge(100, later)).count(), 1_000);
        let mut bucket = TokenBucket::new(Rates::PRESENCES, NOW);
        assert!(!bucket.try_charge(usize::MAX, NOW) && bucket.try_charge(64 * 1024, NOW));
    }

    #[test]
    fn limits_a_members_share_of_processor_time() {
        let work = Duration::from_millis(5);
        let (mut bucket, mut now, mut worked) = (TokenBucket::new(Rates::FRAMES, NOW), NOW, Duration::ZERO);
        let end = NOW + Duration::from_secs(100);
        while now < end {
            worked += work;
            now = now + work;
            now = now.max(bucket.charge_frame(Cost { bytes: 10, work }, now).unwrap_or(now));
        }
        let max = Duration::from_millis(10_000 + 100_000 / 2);
        assert!(worked <= max + work && worked + 4 * work >= max, "{worked:?}");
        // A very long operation does not pause reading for so long that the peer gives up.
        let long = Duration::from_hours(1);
        let until = bucket.charge_frame(Cost { bytes: 10, work: long }, now);
        assert_eq!(until, Some(now + Duration::from_secs(10)));

        // Gossip messages above the limit are dropped.
        let (mut bucket, mut worked) = (TokenBucket::new(Rates::MESSAGES, NOW), Duration::ZERO);
        for ms in 0..10_000 {
            let now = NOW + Duration::from_millis(ms);
            if bucket.try_charge(100, now) {
                worked += work;
                bucket.charge(Cost { bytes: 0, work }, now);
            }
        }
        let max = Duration::from_millis(1_000 + 10_000 * 4 / 10);
        assert!(worked <= max + work && worked + work >= max, "{worked:?}");
    }

    #[test]
    fn charges_the_length_of_keys_in_memory() {
        let long = |n: usize| format!("{}{n:04}", "x".repeat(1_000));
        let events = (0..50).map(|n| Event {
            op: Op::Put {
                key: long(n).into(),
                value: [0; 4].into(),
                kind: Kind::Value,
                expires: None,
                hlc: Hlc::default(),
            },
            removes: Dots::default(),
        });
        let txn = Txn {
            author: AuthorId([1; 16]),
            first: 1,
            hlc: Hlc::default(),
            deps: Tips::default(),
            events: events.collect(),
        };
        let sent = Gossip::encode(&txn, 64 * 1024);
        assert!(sent.len() < 3_000, "{}", sent.len());
        assert!(Gossip::decode(&sent).unwrap().memory_bytes() > 50 * 1_000);
    }

    #[test]
    fn charges_the_removed_dots_in_memory() {
        let author = AuthorId([1; 16]);
        let delete = Event {
            op: Op::Delete,
            removes: (1..=1_000).map(|n| Dot::new(author, n)).collect(),
        };
        let txn = Txn {
            author,
            first: 1_001,
            hlc: Hlc::default(),
            deps: Tips::default(),
            events: [delete].into(),
        };
        let sent = Gossip::encode(&txn, 64 * 1024);
        assert!(sent.len() < 1_100, "{}", sent.len());
        assert!(Gossip::decode(&sent).unwrap().memory_bytes() > 1_000 * size_of::<Dot>());
    }
}
