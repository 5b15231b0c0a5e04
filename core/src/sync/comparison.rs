//! Compares the live dots of both ends in a descent (PROTOCOL.md, section 3, Descents).

use alloc::vec::Vec;
use core::slice;

use super::{
    SessionError, Source,
    descent::{Next, Requester},
    trie::{Trie, block_of},
};
use crate::{
    causality::{Equivocation, VersionVector},
    id::{AuthorId, Dot},
    ordered::OrderedMap,
    wire::{AuthorTable, Bits, Frame, LiveDots, LiveItem, NodeReader, SampleRate, WireError, read_limits},
};

/// The receiver's end of the descent, and its results.
#[derive(Clone, Debug)]
pub(super) struct Comparison {
    /// The greatest share of blocks whose event fingerprints are compared.
    sample_rate_max: SampleRate,
    /// The salt and the share of the fingerprints, once JUDGE has begun the descent.
    salt: Option<(u64, SampleRate)>,
    requester: Option<Requester<LiveItem>>,
    /// For each author with fewer events at the sender than HELLO announced: the number that it
    /// has.
    pub(super) limits: OrderedMap<AuthorId, u64>,
    /// The sender's bitmaps of blocks whose live dots differ. `None` until the descent is complete.
    pub(super) differences: Option<LiveDots>,
    /// Dots with different live events at the two ends.
    pub(super) conflicts: Vec<Equivocation>,
    /// For each author, the first dot that is live at one end and removed at the other.
    pub(super) removals: Vec<Dot>,
}

impl Comparison {
    /// Creates a comparison that has not begun.
    pub(super) fn new(sample_rate_max: SampleRate) -> Self {
        Self {
            sample_rate_max,
            salt: None,
            requester: None,
            limits: OrderedMap::new(),
            differences: None,
            conflicts: Vec::new(),
            removals: Vec::new(),
        }
    }

    /// Begins the descent, as a JUDGE frame demands.
    pub(super) fn begin(
        &mut self,
        salt: u64,
        sample_rate: SampleRate,
        limits: &[u8],
        authors: &AuthorTable,
    ) -> Result<(), SessionError> {
        if self.requester.is_some() || self.differences.is_some() {
            return Err(SessionError::Protocol("second descent in one session"));
        }
        // Use the smaller of the two shares, so that the sender cannot make this end hash more than
        // it intends. A higher `SampleRate` is a smaller share, hence `max`. The exception is the
        // default, 0, which means that no fingerprints are compared.
        let sample_rate = if sample_rate == SampleRate::default() {
            sample_rate
        } else {
            sample_rate.max(self.sample_rate_max)
        };
        self.salt = Some((salt, sample_rate));
        for (number, n) in read_limits(limits)? {
            let author = authors.author(number).ok_or(WireError::OutOfRange("author number"))?;
            self.limits.insert(author, n);
        }
        Ok(())
    }

    /// Returns whether the descent has begun, and has not ended.
    pub(super) fn is_running(&self) -> bool {
        self.requester.is_some()
    }

    /// Processes nodes of the sender's live dots. Returns the payloads of the EXPAND frames that
    /// answer them.
    pub(super) fn on_nodes(
        &mut self,
        nodes: &[u8],
        more: bool,
        source: &impl Source,
        authors: &AuthorTable,
        announced: &VersionVector,
    ) -> Result<Vec<Vec<u8>>, SessionError> {
        if self.differences.is_some() {
            return Err(SessionError::Protocol("node after a descent"));
        }
        let requester = match &mut self.requester {
            Some(requester) => requester,
            None => {
                let salt = self.salt.ok_or(SessionError::Protocol("node outside a descent"))?;
                let trie = Trie::of_leaves(salt, source, authors, announced, &self.limits);
                // No limit on the nodes is needed. Only subtrees in which this end has keys are
                // requested, so a hostile sender cannot lead the descent beyond the local trie.
                self.requester.insert(Requester::new(trie, false, usize::MAX))
            }
        };
        match requester.on_nodes(&mut NodeReader::new(nodes), more, Frame::PAYLOAD_BYTES_MAX)? {
            Next::Await => Ok(Vec::new()),
            Next::Choose(payloads) => Ok(payloads),
            Next::Done => {
                self.finish(source.block_dots(), authors);
                // An empty choice ends the descent.
                Ok(Vec::from([Vec::new()]))
            }
        }
    }

    /// Collects the differences that the descent has found.
    fn finish(&mut self, block_dots: u64, authors: &AuthorTable) {
        let differences = self.differences.insert(LiveDots::default());
        let Some(mut requester) = self.requester.take() else {
            return;
        };
        // A block of dots has two keys in the trie. The even one has the bitmap of its live dots,
        // and the next one has the fingerprints of their events. So the bitmap comes first here.
        for (key, item) in requester.take_differences() {
            let Some((author, block)) = block_of(key, authors) else {
                continue;
            };
            let first = Dot::new(author, block * block_dots + 1);
            let theirs = match &item {
                Some(LiveItem::Dots(live)) => Some(*live),
                // The sender has no bitmap for this block, so all its dots are dead there.
                None if key & 1 == 0 => Some(Bits::default()),
                _ => None,
            };
            if let Some(theirs) = theirs {
                differences.insert(author, block, theirs, 0);
                let ours = match requester.own(key) {
                    Some(LiveItem::Dots(live)) => *live,
                    _ => Bits::default(),
                };
                // In an audit, a dot that is live at only one end shows a fork. A replica keeps one
                // fork for each author, so the first such dot is enough.
                let is_recorded = self.removals.last().is_some_and(|dot| dot.author == author);
                if let Some(bit) = first_difference(&ours, &theirs).filter(|_| !is_recorded) {
                    self.removals.push(Dot::new(author, first.n + bit));
                }
            } else if let Some(LiveItem::Fingerprints(theirs)) = item
                && let Some(LiveItem::Dots(ours)) = requester.own(key ^ 1)
                && let Some(LiveItem::Fingerprints(fingerprints)) = requester.own(key)
            {
                // The fingerprints differ. Only a bitmap tells to which dots they belong. If the
                // descent has found no difference in the bitmap, the sender's equals ours.
                let their_dots = differences.get(&author, block).unwrap_or(*ours);
                self.conflicts
                    .extend(conflicts(first, (ours, fingerprints), (&their_dots, &theirs)));
            }
        }
    }
}

/// Returns the index of the lowest bit in which two bitmaps differ.
fn first_difference(ours: &Bits, theirs: &Bits) -> Option<u64> {
    let words = (0..).zip(ours.iter().zip(theirs));
    let mut differences = words.map(|(word, (ours, theirs))| (word, ours ^ theirs));
    let (word, difference) = differences.find(|(_, difference)| *difference != 0)?;
    Some(64 * word + u64::from(difference.trailing_zeros()))
}

/// Finds the dots of a block under which the two ends hold different live events. `first` is the
/// block's first dot. Each end is given by its bitmap of live dots and their fingerprints in order.
fn conflicts(first: Dot, ours: (&Bits, &[u64]), theirs: (&Bits, &[u64])) -> Vec<Equivocation> {
    let count = |live: &Bits| live.iter().map(|bits| bits.count_ones() as usize).sum::<usize>();
    // The n-th fingerprint belongs to the n-th live dot. If there are not equally many of both,
    // they cannot be paired, and the block yields no conflict.
    if count(ours.0) != ours.1.len() || count(theirs.0) != theirs.1.len() {
        return Vec::new();
    }
    let mut ends = [ours, theirs].map(|(live, fingerprints)| (live, fingerprints.iter()));
    let mut conflicts = Vec::new();
    for n in 0..64 * ours.0.len() {
        let next = |(live, fingerprints): &mut (&Bits, slice::Iter<'_, u64>)| match live[n / 64] >> (n % 64) & 1 {
            1 => fingerprints.next().copied(),
            _ => None,
        };
        if let [Some(own @ 1..), Some(other @ 1..)] = ends.each_mut().map(next) {
            conflicts.extend(Equivocation::of_events(
                Dot::new(first.author, first.n + n as u64),
                own,
                other,
            ));
        }
    }
    conflicts
}
