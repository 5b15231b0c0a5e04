//! The stream of events inside a session or a gossiped transaction.
//!
//! An event is *live* while its value is in the store. It is *dead* if it is a delete, or if a
//! later event has superseded its value. An event *removes* the dots that it supersedes.
//!
//! A stream describes events in *runs*. A run begins with its author and continues with rising
//! numbers. Skipped numbers belong to dead events that have no record in the record ring.
//!
//! To save bytes, most fields are differences to the previous event. The *form* of a timestamp is
//! the varint that encodes this difference. It often repeats, and then one bit replaces it.
//!
//! Each event begins with one varint, its header. *Marks* may precede it: they begin a run, or give
//! a property that few events have. The two lowest bits tell a mark (3) from a header (0 to 2).
//!
//! ```text
//! header = gap << 5 | steady << 4 | removes << 2 | kind
//!   kind     0 live, key spelled out   2 dead
//!            1 live, its key is that of the first removed dot, which the receiver holds
//!   removes  number of dots that the event removes; 3 = a varint with the count follows
//!   steady   1 = the timestamp has the form of the previous live event's and is omitted
//!   gap      numbers skipped since the previous event of the run
//! or a mark = code << 2 | 3
//!   code     0 a run begins: author, varint number before the run's first
//!            1 the value of the next event is given by its hash
//!            2 the value of the next event is a counter's
//!            3 no record is left of the dots that the next event, a dead one, removed
//!            4 the value of the next event is deferred: given by its hash, and does not follow
//!            5 the next event expires: varint zigzag(its expiry - the previous one), in ms.
//!              Another mark may follow
//! removes: per dot: varint zigzag(its number - base) << 1 | other
//!          other = 0: the author is that of the previous removed dot, whose number is the base
//!                     (before any: the event's author and number)
//!          other = 1: the author follows; the base is the event's number if the event has the same
//!                     author, else 0
//! live:    [timestamp], [key], varint length of the value, the value or (by hash) 32 bytes of hash
//! timestamp:
//!          in the millisecond of the previous live event:
//!            varint (counter - previous counter, modulo 65,536) << 1
//!          else: varint (zigzag(ms - previous ms) - 1) << 2 | c << 1 | 1
//!            the counter is 0 or, with c = 1, follows as a varint
//! key:     varint bytes shared with the previous spelled key, varint length of the rest, the rest
//! ```
//!
//! So a new key costs about five bytes beyond itself and its value, an overwrite four beyond its
//! value, and a delete three. "Previous" refers to the whole stream, across frames. Before the
//! first live event, the previous form is 0, which stands for an unchanged timestamp.

mod reader;
mod timestamp;
mod writer;

use alloc::string::String;

use self::timestamp::TimestampForm;
pub use self::{reader::EventReader, writer::EventWriter};
use crate::{
    causality::{Dots, Entry},
    id::Dot,
    time::Hlc,
};

/// An event as a stream describes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum EventRecord {
    /// An event whose entry is live. If the value is given by hash, it follows in BODY frames,
    /// unless it is deferred.
    Live(Entry),
    /// A delete, or a put whose value was superseded.
    Dead {
        /// The dot of the event.
        dot: Dot,
        /// The dots that the event superseded.
        removes: Dots,
    },
    /// A dead event without a record of the dots that it superseded. Sent only for events that the
    /// receiver has staged as live in an interrupted session: it must learn that they have died.
    Forgotten {
        /// The dot of the event.
        dot: Dot,
    },
}

impl EventRecord {
    /// Returns the dot of the event.
    pub fn dot(&self) -> Dot {
        match self {
            Self::Live(Entry { dot, .. }) | Self::Dead { dot, .. } | Self::Forgotten { dot } => *dot,
        }
    }
}

mod kind {
    pub(super) const SPELLED: u64 = 0;
    pub(super) const KNOWN: u64 = 1;
    pub(super) const DEAD: u64 = 2;
    pub(super) const MARK: u64 = 3;
}

mod mark {
    pub(super) const RUN: u64 = 0;
    pub(super) const BY_HASH: u64 = 1;
    pub(super) const COUNTER: u64 = 2;
    pub(super) const FORGOTTEN: u64 = 3;
    pub(super) const DEFERRED: u64 = 4;
    pub(super) const EXPIRES: u64 = 5;
}

/// The value of `removes` in a header that means "a count follows".
const REMOVES_COUNTED: u64 = 3;

/// The state that both ends of a stream share, to which the next event refers.
#[derive(Clone, Debug, Default)]
struct Previous {
    event: Option<Dot>,
    key: String,
    hlc: Hlc,
    /// The encoded form of the last live event's timestamp.
    form: TimestampForm,
    removed: Option<Dot>,
    expires: u64,
}

impl Previous {
    fn new(hlc: Hlc) -> Self {
        Self { hlc, ..Self::default() }
    }

    /// Resets the state as [`Self::new`] does, but keeps the allocation of the key.
    fn restart(&mut self, hlc: Hlc) {
        let mut key = core::mem::take(&mut self.key);
        key.clear();
        *self = Self { key, ..Self::new(hlc) };
    }
}
