//! The result of a session.

use alloc::{sync::Arc, vec::Vec};

use crate::{
    causality::{Equivocation, Frontier, VersionVector},
    id::{AuthorId, Dot},
    ordered::OrderedMap,
    wire::{DotSet, EventRecord, LiveDots},
};

/// The complete and checked result of one session. The replica makes it visible in one step.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Delta {
    /// The sender's vector.
    pub vector: VersionVector,
    /// The sender's frontier.
    pub frontier: Frontier,
    /// The digest of all visible state of the sender.
    pub content_digest: u64,
    /// The events that the receiver's vector did not cover, grouped by the frame that brought them.
    /// They contain all large values except deferred ones.
    pub events: Vec<Vec<EventRecord>>,
    /// Events from interrupted sessions. The sender may not have all of them.
    pub resumed: Vec<Arc<Vec<EventRecord>>>,
    /// The staged live events that HAVE has named, and that the sender therefore did not send
    /// again. Such an event counts as live at the sender if `vector` covers it, and no event in
    /// `events` describes it as dead or removes it.
    pub resumed_dots: DotSet,
    /// The numbers of events of each kind in `events`.
    pub counts: EventCounts,
    /// The dots that were found deleted at the sender. Present if some dead events could not be
    /// described, or if an audit found differences.
    pub deletions: Option<Deletions>,
    /// The forks that the sender knows, and those found by an audit.
    pub forks: Vec<Equivocation>,
    /// The dots under which the two replicas hold different live events. They count as removed
    /// once the delta is applied. So a replica that has only one of the two events learns of the
    /// removal from those that have compared both.
    pub conflicts: Vec<Dot>,
    /// Whether the live entries were compared while both replicas had the same events (an audit).
    pub is_audited: bool,
}

/// Decides which dots are deleted at the sender. See PROTOCOL.md, section 3, Deletions without a
/// record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Deletions {
    /// All live dots of the sender. Every other dot that its vector covers is deleted.
    Named(LiveDots),
    /// `leaves` decides for the dots that HELLO announced. Any later dot that was not described as
    /// live is deleted.
    Announced {
        /// The vector of the HELLO.
        announced: Arc<VersionVector>,
        /// For authors with fewer events at the sender than HELLO announced: the number that it
        /// had. Dots beyond it are not judged. If they were deleted at the sender since, the event
        /// that removed them was described.
        limits: OrderedMap<AuthorId, u64>,
        /// Live dots of the sender among the announced ones, by block.
        leaves: LiveDots,
        /// Whether a block that is missing in `leaves` has no live dot. Otherwise nothing is known
        /// about such a block.
        is_complete: bool,
    },
}

/// The numbers of events of each kind and of the dots that they remove, for allocating memory in
/// advance.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EventCounts {
    /// The number of live events.
    pub live: usize,
    /// The number of dead events with a record of the dots that they removed.
    pub dead: usize,
    /// The number of removed dots.
    pub removes: usize,
}

impl EventCounts {
    /// Counts an event.
    pub fn add(&mut self, event: &EventRecord) {
        let removes = match event {
            EventRecord::Live(entry) => {
                self.live += 1;
                entry.removes.len()
            }
            EventRecord::Dead { removes, .. } => {
                self.dead += 1;
                removes.len()
            }
            EventRecord::Forgotten { .. } => 1,
        };
        self.removes += removes;
    }
}
