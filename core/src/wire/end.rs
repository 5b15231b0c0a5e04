//! END: the last frame of an answer, with the sender's vector and frontier.
//!
//! ```text
//! END = 5, tag (2), varint sequence, flags, contents (8), [hash (16)],
//!       [varint count, count x fork],
//!       [varint count, count x (author reference, varint number), then to the end: tips]
//!   flags  1 = more END frames follow   2 = judged   4 = named
//!          8 = the frontier is the last event described, with this hash
//!         16 = known forks follow
//!   fork = author reference, varint number,
//!          0, 2 hashes of transactions (16) | 1, 2 prints of events (8) | 2
//!   tip  = see the `gossip` module
//!   The last count is omitted if nothing follows it.
//! ```

use alloc::vec::Vec;

use super::{
    AuthorTable, FRAME_BYTES_MAX, Tag, WireError,
    bytes::{Reader, Writer},
    frame::{HEAD_BYTES_MAX, ITEM_BYTES_MAX, VARINT_BYTES_MAX, flag, head},
    kind::END,
};
use crate::{
    causality::{Equivocation, Evidence, Tip},
    id::{AuthorId, Dot, TxnHash},
    limits::{DOT_NUMBER_MAX, FORKS_MAX},
};

/// An END frame: the sender's state, relative to the receiver's vector. A large state is split over
/// several frames.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct End {
    /// Whether further END frames follow.
    pub more: bool,
    /// Whether some dead events up to the start of the answer were not described. Then the receiver
    /// removes the entries that LEAVES or a descent has shown to be dead, and those beyond its
    /// HELLO that were not described as live. See PROTOCOL.md, section 3, Deletions without a
    /// record.
    pub judged: bool,
    /// Whether LEAVES named every live dot of the sender, not only those that HELLO announced. Then
    /// the receiver removes all other dots that the sender's vector covers.
    pub named: bool,
    /// The digest of all visible state of the sender: see
    /// [`Store::content_digest`](crate::store::Store::content_digest).
    pub content_digest: u64,
    /// The hash of the only tip of the frontier, if that is the last event described. The frontier
    /// itself is then omitted.
    pub last: Option<TxnHash>,
    /// The forks that the sender knows.
    pub forks: Vec<Equivocation>,
    /// The counts in which the sender's vector differs from the receiver's, after that is raised by
    /// the events described. 0 for authors that the sender does not know.
    pub vector: Vec<(AuthorId, u64)>,
    /// The tips of the sender's frontier.
    pub frontier: Vec<Tip>,
}

const MORE: u8 = 1;
const JUDGED: u8 = 2;
const NAMED: u8 = 4;
const LAST: u8 = 8;
const FORKS: u8 = 16;

const HASH_BYTES: usize = size_of::<TxnHash>();
const CONTENT_DIGEST_BYTES: usize = size_of::<u64>();

/// The most counts and tips in one END frame.
const ITEMS_MAX: usize = (FRAME_BYTES_MAX - HEAD_BYTES_MAX - 1 - CONTENT_DIGEST_BYTES - HASH_BYTES - VARINT_BYTES_MAX)
    / (ITEM_BYTES_MAX + HASH_BYTES);

/// All forks fit one frame.
const _: () = assert!(FORKS_MAX * (ITEM_BYTES_MAX + 1 + 2 * HASH_BYTES) < FRAME_BYTES_MAX - HEAD_BYTES_MAX - 64);

impl End {
    /// Encodes the frames that end an answer. `sequence` is the number of the first.
    pub fn frames(self, tag: Tag, sequence: u64, authors: &mut AuthorTable) -> Vec<Vec<u8>> {
        let (mut vector, mut frontier, mut forks) = (&self.vector[..], &self.frontier[..], &self.forks[..]);
        let mut frames = Vec::new();
        loop {
            // The forks get a frame of their own, the first one.
            let items_max = if forks.is_empty() { ITEMS_MAX } else { 0 };
            let (counts, more_counts) = vector.split_at(vector.len().min(items_max));
            let (tips, more_tips) = frontier.split_at(frontier.len().min(items_max - counts.len()));
            (vector, frontier) = (more_counts, more_tips);
            let more = !vector.is_empty() || !frontier.is_empty();
            let mut out = head(END, tag, sequence + frames.len() as u64, 0);
            out.byte(
                flag(more, MORE)
                    | flag(self.judged, JUDGED)
                    | flag(self.named, NAMED)
                    | flag(self.last.is_some(), LAST)
                    | flag(!forks.is_empty(), FORKS),
            );
            out.put(&self.content_digest.to_le_bytes());
            if let Some(hash) = self.last {
                out.put(&hash.0);
            }
            if !forks.is_empty() {
                out.varint(forks.len() as u64);
                for fork in forks {
                    write_fork(authors, fork, &mut out);
                }
                forks = &[];
            }
            // Usually the vector and the frontier are already known, and both lists are empty.
            if !counts.is_empty() || !tips.is_empty() {
                out.varint(counts.len() as u64);
            }
            for (author, n) in counts {
                authors.write(*author, &mut out);
                out.varint(*n);
            }
            for tip in tips {
                authors.write_tip(*tip, &mut out);
            }
            frames.push(out);
            if !more {
                return frames;
            }
        }
    }

    /// Decodes the payload of an END frame.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode(bytes: &[u8], authors: &mut AuthorTable) -> Result<Self, WireError> {
        let mut reader = Reader::new(bytes);
        let flags = reader.byte()?;
        if flags & !(MORE | JUDGED | NAMED | LAST | FORKS) != 0 {
            return Err(WireError::OutOfRange("flags of END"));
        }
        let mut end = Self {
            more: flags & MORE != 0,
            judged: flags & JUDGED != 0,
            named: flags & NAMED != 0,
            content_digest: reader.array().map(u64::from_le_bytes)?,
            ..Self::default()
        };
        if flags & LAST != 0 {
            end.last = Some(TxnHash(reader.array()?));
        }
        if flags & FORKS != 0 {
            for _ in 0..reader.length("forks", FORKS_MAX)? {
                end.forks.push(read_fork(authors, &mut reader)?);
            }
        }
        let count = if reader.is_empty() {
            0
        } else {
            reader.length("counts", ITEMS_MAX)?
        };
        for _ in 0..count {
            let author = authors.read(&mut reader)?;
            let n = reader.varint()?;
            if n > DOT_NUMBER_MAX {
                return Err(WireError::OutOfRange("count in a vector"));
            }
            end.vector.push((author, n));
        }
        while !reader.is_empty() {
            end.frontier.push(authors.read_tip(&mut reader)?);
        }
        Ok(end)
    }
}

fn write_fork(authors: &mut AuthorTable, fork: &Equivocation, out: &mut Vec<u8>) {
    authors.write_dot(fork.dot, out);
    write_evidence(fork.evidence, out);
}

fn read_fork(authors: &mut AuthorTable, reader: &mut Reader<'_>) -> Result<Equivocation, WireError> {
    let dot = authors.read_dot(reader)?;
    read_evidence(dot, reader)
}

/// Appends the evidence of a fork. The caller writes the dot before it.
pub(crate) fn write_evidence(evidence: Evidence, out: &mut Vec<u8>) {
    match evidence {
        Evidence::Transactions(one, other) => {
            out.byte(0);
            out.put(&one.0);
            out.put(&other.0);
        }
        Evidence::Events(one, other) => {
            out.byte(1);
            out.put(&one.to_le_bytes());
            out.put(&other.to_le_bytes());
        }
        Evidence::Removal => out.byte(2),
    }
}

/// Reads the evidence that [`write_evidence`] wrote.
pub(crate) fn read_evidence(dot: Dot, reader: &mut Reader<'_>) -> Result<Equivocation, WireError> {
    let fork = match reader.byte()? {
        0 => Equivocation::of_transactions(dot, TxnHash(reader.array()?), TxnHash(reader.array()?)),
        1 => {
            let mut fingerprint = || reader.array().map(u64::from_le_bytes);
            Equivocation::of_events(dot, fingerprint()?, fingerprint()?)
        }
        2 => Some(Equivocation::of_removal(dot)),
        _ => None,
    };
    fork.ok_or(WireError::OutOfRange("fork"))
}
