//! The stage of an interrupted session, from which the next session resumes.

use alloc::{sync::Arc, vec::Vec};

use crate::{
    causality::{Value, VersionVector},
    id::{AuthorId, ContentHash, Dot},
    ordered::{OrderedMap, OrderedSet},
    wire::{AuthorTable, Bits, EventRecord, Frame, LeafWriter, LiveBlock, Tag, bit_of, with_more_flag},
};

/// The staged events of an interrupted session. The description of an event is a fact, regardless
/// of the peer that sent it. So the next session, with any peer, need not bring the live events
/// again. It only says which of them are dead by then.
#[derive(Clone, Debug, Default)]
pub struct Staged {
    /// The events, grouped by frame. Each frame is shared with the sessions that resume from it.
    pub(super) events: Vec<Arc<Vec<EventRecord>>>,
    pub(super) live: Blocks,
    /// Per author, the highest number of any event that was received or removed.
    pub(super) mentioned: VersionVector,
    /// Partial large values.
    pub(super) bodies: OrderedMap<ContentHash, Value>,
    pub(super) bytes: usize,
    /// How many of these bytes belong to values that could have been deferred.
    pub(super) value_bytes: usize,
}

/// A growing set of dots, as bitmaps of blocks.
pub(super) type Blocks = OrderedMap<(AuthorId, u64), Bits>;

pub(super) fn insert_dot(blocks: &mut Blocks, dot: Dot) {
    if let Some((block, word, bit)) = bit_of(dot.n) {
        blocks.entry((dot.author, block)).or_default()[word] |= bit;
    }
}

impl Staged {
    /// Whether there is nothing that a later session could use.
    pub fn is_empty(&self) -> bool {
        self.live.is_empty() && self.bodies.is_empty()
    }

    /// Frees the events of one frame. Returns how many there were, or `None` if no frame is left.
    /// Allows freeing a large stage in steps.
    pub fn free_frame(&mut self) -> Option<usize> {
        // Other sessions may still share the frame.
        self.events.pop().map(|frame| frame.len())
    }

    /// Returns the number of blocks of 256 dots that contain staged live events.
    pub fn blocks(&self) -> usize {
        self.live.len()
    }

    /// Returns the approximate number of bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Encodes HAVE frames that name the staged live events, and the live entries `lost` whose
    /// values are missing.
    pub fn have_frames(&self, tag: Tag, lost: &OrderedSet<Dot>) -> Vec<Vec<u8>> {
        let mut authors = AuthorTable::default();
        let mut payloads = |blocks: &Blocks| {
            let mut writer = LeafWriter::default();
            for ((author, block), live) in blocks {
                let (author, block, live) = (*author, *block, *live);
                writer.push(&LiveBlock { author, block, live }, &mut authors);
            }
            writer.finish(&mut authors)
        };
        let mut blocks = Blocks::new();
        lost.iter().for_each(|dot| insert_dot(&mut blocks, *dot));
        let mut all = payloads(&self.live);
        let staged = all.len();
        if !blocks.is_empty() {
            all.extend(payloads(&blocks));
        }
        let frame = |(at, (more, leaves))| {
            let lost = at >= staged;
            Frame::Have {
                tag,
                more,
                lost,
                leaves,
            }
            .encode()
        };
        with_more_flag(&all).enumerate().map(frame).collect()
    }

    pub(super) fn contains(&self, dot: &Dot) -> bool {
        bit_of(dot.n).is_some_and(|(block, word, bit)| {
            let bits = self.live.get(&(dot.author, block));
            bits.is_some_and(|bits| bits[word] & bit != 0)
        })
    }

    /// Whether `vector` covers all staged events, and no partial value is left, so that the stage
    /// is useless.
    pub fn is_covered_by(&self, vector: &VersionVector) -> bool {
        self.bodies.is_empty()
            && self.live.iter().all(|((author, block), bits)| {
                let last = bits.iter().rposition(|word| *word != 0);
                let top = last.map_or(0, |at| 64 * at as u64 + u64::from(bits[at].ilog2()) + 1);
                block * 256 + top <= vector.get(author)
            })
    }
}
