//! HELLO: the first frame of a session, in which the receiver announces its version vector.
//!
//! ```text
//! HELLO = 1, version, tag (2), varint flags, [epoch], [store (16)], [base], contents (8), counts
//!   flags  1 = more HELLO frames of this tag follow   2 = spell out every key
//!          4 = HAVE frames follow
//!          8 = the base is a vector known by its digest: base = digest (16)
//!         16 = this replies to a HELLO, whose vector is the base: base = its tag (2)
//!              With a base, the store is omitted: a peer that knows the base knows the store,
//!              and a peer that does not know the base names the store in ASK.
//!         32 = this replica holds nothing that the HELLO replied to lacks: this reply also ends
//!              the session of that HELLO
//!         64 = audit: if no events are missing, compare the live dots anyway
//!        128 = of a long answer, send only its BACKLOG
//!        256 = the epoch follows; without this flag it is 0
//!   contents = digest of all visible state: see `Store::content_digest`
//!   counts   = to the end: author reference, varint number, for each author whose count differs
//!              from the base; 0 = unknown here. The table of references begins with the authors
//!              of the base. Without a base, the base is empty.
//! ```

use alloc::vec::Vec;

use super::{
    AuthorTable, FRAME_BYTES_MAX, Tag, VERSION, WireError,
    bytes::{Reader, Writer},
    frame::{ITEM_BYTES_MAX, flag, with_more_flag},
    kind::HELLO,
};
use crate::{
    id::{AuthorId, Digest, StoreId},
    limits::DOT_NUMBER_MAX,
};

/// The epoch of this version. Reserved: a later version may retire the authors of an ended epoch.
/// Replicas of other epochs must then reject its messages.
pub const EPOCH: u64 = 0;

/// The lowest bit of the contents digest. It is 0 in every comparison. A replica sets it in HELLO
/// and DIGEST while it lacks values of live entries, or has changes that are not durable.
pub const INCOMPLETE: u64 = 1;

/// The vector from which another one is described by its differences.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Base {
    /// The empty vector: all counts are named.
    #[default]
    Empty,
    /// A vector that both peers have held, identified by its digest.
    Digest(Digest),
    /// The vector that the peer's HELLO with this tag announced. This HELLO replies to that one.
    Hello(Tag),
}

/// Options of a HELLO.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct HelloFlags {
    /// Every key must be spelled out, because this replica did not know one that was omitted.
    pub full_keys: bool,
    /// HAVE frames follow.
    pub have: bool,
    /// This HELLO also answers the one that it replies to: this replica holds nothing that the peer
    /// lacks.
    pub nothing: bool,
    /// If no events are missing, the live dots are compared anyway (an audit).
    pub audit: bool,
    /// A long answer ends with its BACKLOG, because another source may be bringing the same events.
    pub declines_backlog: bool,
}

/// One HELLO frame. A vector that does not fit one frame is split over several.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hello<'a> {
    /// Identifies the session in all frames that follow.
    pub tag: Tag,
    /// Whether further frames with more of the vector follow.
    pub more: bool,
    /// The options of the session.
    pub flags: HelloFlags,
    /// The id of the store. Omitted if there is a base.
    pub store: Option<StoreId>,
    /// The vector that the counts are relative to.
    pub base: Base,
    /// The digest of all visible state. Two peers with equal vectors compare it.
    pub content_digest: u64,
    /// The encoded counts, read by [`Hello::counts`].
    pub counts: &'a [u8],
}

const MORE: u8 = 1;
const FULL_KEYS: u8 = 2;
const HAVE: u8 = 4;
const BY_DIGEST: u8 = 8;
const REPLY: u8 = 16;
const NOTHING: u8 = 32;
const AUDIT: u8 = 64;
const DECLINES_BACKLOG: u8 = 128;
const EPOCH_FOLLOWS: usize = 256;

/// The most bytes before the counts: kind, version, tag, flags, store, base and contents. The epoch
/// is never written.
const HEAD_BYTES_MAX: usize = 2 + size_of::<Tag>() + 2 + size_of::<StoreId>() + size_of::<Digest>() + size_of::<u64>();

impl<'a> Hello<'a> {
    /// Encodes the frames that announce a vector by its differences from `base`. `authors` begins
    /// with the authors of `base`.
    pub fn frames(
        store: StoreId,
        tag: Tag,
        flags: HelloFlags,
        (base, content_digest): (Base, u64),
        mut authors: AuthorTable,
        counts: impl IntoIterator<Item = (AuthorId, u64)>,
    ) -> Vec<Vec<u8>> {
        let mut payloads = Vec::new();
        let mut payload = Vec::new();
        for (author, n) in counts {
            if payload.len() + ITEM_BYTES_MAX > FRAME_BYTES_MAX - HEAD_BYTES_MAX {
                payloads.push(core::mem::take(&mut payload));
            }
            authors.write(author, &mut payload);
            payload.varint(n);
        }
        payloads.push(payload);
        let frame = |(more, counts)| {
            Hello {
                tag,
                more,
                flags,
                store: (base == Base::Empty).then_some(store),
                base,
                content_digest,
                counts,
            }
            .encode()
        };
        with_more_flag(&payloads).map(frame).collect()
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEAD_BYTES_MAX + self.counts.len());
        out.put(&[HELLO, VERSION]);
        self.tag.write(&mut out);
        out.varint(u64::from(
            flag(self.more, MORE)
                | flag(self.flags.full_keys, FULL_KEYS)
                | flag(self.flags.have, HAVE)
                | flag(matches!(self.base, Base::Digest(_)), BY_DIGEST)
                | flag(matches!(self.base, Base::Hello(_)), REPLY)
                | flag(self.flags.nothing, NOTHING)
                | flag(self.flags.audit, AUDIT)
                | flag(self.flags.declines_backlog, DECLINES_BACKLOG),
        ));
        if let Some(store) = self.store {
            out.put(&store.0);
        }
        match self.base {
            Base::Empty => {}
            Base::Digest(digest) => out.put(&digest.0),
            Base::Hello(tag) => tag.write(&mut out),
        }
        out.put(&self.content_digest.to_le_bytes());
        out.put(self.counts);
        out
    }

    pub(super) fn decode(mut reader: Reader<'a>) -> Result<Self, WireError> {
        match reader.byte()? {
            VERSION => {}
            other => return Err(WireError::Version(other)),
        }
        let tag = Tag::read(&mut reader)?;
        let flags = reader.length("flags of HELLO", 2 * EPOCH_FOLLOWS - 1)?;
        let has = |flag: u8| flags & usize::from(flag) != 0;
        if flags & EPOCH_FOLLOWS != 0 {
            return Err(WireError::Epoch(reader.varint()?));
        }
        let (by_digest, reply) = (has(BY_DIGEST), has(REPLY));
        if by_digest && reply || has(NOTHING) && !reply {
            return Err(WireError::OutOfRange("flags of HELLO"));
        }
        let store = if by_digest || reply {
            None
        } else {
            Some(StoreId(reader.array()?))
        };
        let base = if by_digest {
            Base::Digest(Digest(reader.array()?))
        } else if reply {
            Base::Hello(Tag::read(&mut reader)?)
        } else {
            Base::Empty
        };
        Ok(Self {
            tag,
            more: has(MORE),
            flags: HelloFlags {
                full_keys: has(FULL_KEYS),
                have: has(HAVE),
                nothing: has(NOTHING),
                audit: has(AUDIT),
                declines_backlog: has(DECLINES_BACKLOG),
            },
            store,
            base,
            content_digest: reader.array().map(u64::from_le_bytes)?,
            counts: reader.rest(),
        })
    }

    /// Reads the counts. `authors` must begin with the authors of the base.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn counts(&self, authors: &mut AuthorTable) -> Result<Vec<(AuthorId, u64)>, WireError> {
        let mut reader = Reader::new(self.counts);
        let mut counts = Vec::new();
        while !reader.is_empty() {
            let author = authors.read(&mut reader)?;
            let n = reader.varint()?;
            if n > DOT_NUMBER_MAX {
                return Err(WireError::OutOfRange("count in a vector"));
            }
            counts.push((author, n));
        }
        Ok(counts)
    }
}
