//! The index of a mailbox, and the tables of its files: their fields and their bytes.
//!
//! ```text
//! copy = the message in protobuf, its BLAKE3 hash keyed by `FORMAT_KEY`
//! ```
//!
//! Everything in a mailbox depends on these bytes, so a flipped bit must not lose them. A file has
//! two copies. A database has one, because it has checksums and a standby of its own. All times are
//! seconds since 1970.

use std::{collections::BTreeMap, io, sync::Arc};

use gossipstore_relay_protocol::mailbox::{FilesDigest, ListDigest, PackId};
use prost::Message;

use crate::storage::{Name, Objects, Share, Version};

/// The format of the indexes that this relay writes. An index without one has format 2.
pub(super) const FORMAT: u32 = 5;

/// The longest pack whose bytes may come with the list.
pub(super) const INCLUDED_BYTES_MAX: u64 = 64 * 1024;

/// Stays the same in all formats. With another key, a relay would take an index for damaged.
const FORMAT_KEY: &[u8; 32] = b"GossipStore mailbox, version two";

/// The place of an index in the storage.
#[derive(Clone, Debug)]
pub(super) enum StoredIndex {
    Missing,
    Damaged(Version),
    Intact(Arc<Index>, Version),
}

/// Stored bytes are missing or wrong, so nobody knows what they have said.
#[derive(Debug)]
pub(super) struct Damaged;

/// A newer relay has written an index, in this format.
#[derive(Debug, thiserror::Error)]
#[error("the mailbox has format {0}, and this relay reads formats 2 to {FORMAT}; the relay needs an update")]
pub(super) struct NewerFormat(u32);

/// The state of a mailbox.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Index {
    /// The time of the last LIST by a member or a visitor, updated at most once a day. At first,
    /// the time of the mailbox's creation. The sweep deletes the mailbox when this is too old.
    #[prost(uint64, tag = "2")]
    pub(super) visited: u64,
    /// The id of the store, which is needed to evaluate the log. Format 2 may have other bytes.
    #[prost(bytes = "vec", tag = "3")]
    pub(super) store: Vec<u8>,
    /// The membership log, and its hash.
    #[prost(message, repeated, tag = "4")]
    pub(super) log: Blob,
    #[prost(bytes = "vec", tag = "5")]
    pub(super) log_hash: Vec<u8>,
    /// The listed packs, oldest first.
    #[prost(message, repeated, tag = "6")]
    pub(super) packs: Vec<Pack>,
    /// The replaced packs that can still be read, oldest first.
    #[prost(message, repeated, tag = "7")]
    pub(super) replaced: Vec<Pack>,
    /// The unfinished uploads, the one with the latest part last.
    #[prost(message, repeated, tag = "8")]
    pub(super) uploads: Vec<Pack>,
    /// The tables of the files, by their number. Empty if there never was a file.
    #[prost(message, repeated, tag = "9")]
    pub(super) shards: Vec<Shard>,
    /// Random bytes that are hashed with the id of a file to select its table. Writers do not know
    /// them, so they cannot choose ids that all fall into one table.
    #[prost(bytes = "vec", tag = "10")]
    pub(super) salt: Vec<u8>,
    /// The subject that has stored the first byte, or nothing.
    #[prost(string, tag = "11")]
    pub(super) creator: String,
    /// The bytes that count towards the quota of each subject.
    #[prost(message, repeated, tag = "12")]
    pub(super) charges: Vec<Charge>,
    /// The announced removals that the log lacks, oldest first.
    #[prost(message, repeated, tag = "13")]
    pub(super) notices: Vec<Notice>,
    /// The members that have sent requests. Empty with `has_unknown_members`.
    #[prost(message, repeated, tag = "14")]
    pub(super) members: Vec<Member>,
    /// Whether a member has come without a token, too many have come, or an index was lost.
    #[prost(bool, tag = "15")]
    pub(super) has_unknown_members: bool,
    /// The ids of the objects that were unused at a time.
    #[prost(message, repeated, tag = "16")]
    pub(super) unused: Blob,
    #[prost(uint64, tag = "17")]
    pub(super) unused_since: u64,
    /// Whether the operator has deleted the mailbox for good.
    #[prost(bool, tag = "18")]
    pub(super) is_taken_down: bool,
    /// When a member first offered another log in place of the damaged one.
    #[prost(uint64, optional, tag = "19")]
    pub(super) log_damaged_since: Option<u64>,
    /// Higher with each commit. It orders the hints that reach a process from several others.
    #[prost(fixed64, tag = "20")]
    pub(super) revision: u64,
    /// See [`FORMAT`]. A relay neither reads nor replaces an index with a greater one.
    #[prost(uint32, tag = "21")]
    pub(super) format: u32,
    /// The protected packs that members have replaced; see `mailbox::damage`.
    #[prost(message, repeated, tag = "22")]
    pub(super) set_aside: Vec<Pack>,
    /// Hashes of the signing keys of the log's admins, and of its other writers; see
    /// `mailbox::lost_log`.
    #[prost(fixed64, repeated, tag = "23")]
    pub(super) admin_keys: Vec<u64>,
    #[prost(fixed64, repeated, tag = "24")]
    pub(super) writer_keys: Vec<u64>,
}

/// The field of an [`Index`] that all formats share.
#[derive(Message)]
struct Format {
    #[prost(uint32, tag = "21")]
    format: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Member {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) id: Vec<u8>,
    /// Empty after the operator has deleted it.
    #[prost(string, tag = "2")]
    pub(super) subject: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Notice {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) writer: Vec<u8>,
    #[prost(uint64, tag = "2")]
    pub(super) given: u64,
}

/// Bytes in pieces.
pub(super) type Blob = Vec<Piece>;

/// An object, or a few bytes that lie in the index itself.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Piece {
    /// The id of the object, or the bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub(super) bytes: Vec<u8>,
    /// Its length in the object, or 0 for bytes in the index.
    #[prost(uint64, tag = "2")]
    pub(super) object_length: u64,
    /// The first bytes of its BLAKE3 hash.
    #[prost(fixed64, tag = "3")]
    pub(super) checksum: u64,
    /// Whether the object was missing or had another checksum when it was last verified. With this
    /// flag and no object, the piece is a *gap*: its bytes have yet to be written.
    #[prost(bool, tag = "4")]
    pub(super) is_damaged: bool,
    /// Where the piece begins in its object. Only pieces of a file of format 2 share an object.
    #[prost(uint64, tag = "5")]
    pub(super) object_offset: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Pack {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) id: Vec<u8>,
    /// Empty for a snapshot.
    #[prost(bytes = "vec", tag = "2")]
    pub(super) parent: Vec<u8>,
    #[prost(message, repeated, tag = "3")]
    pub(super) data: Blob,
    #[prost(message, repeated, tag = "4")]
    pub(super) summary: Blob,
    /// The time of its last part, or at which it was replaced.
    #[prost(uint64, tag = "5")]
    pub(super) modified: u64,
    /// Its position among the packs that were listed when damage was found, from 1. Otherwise 0.
    #[prost(uint64, tag = "6")]
    pub(super) protection: u64,
    /// When its damage was found, for as long as the relay awaits its restore.
    #[prost(uint64, optional, tag = "7")]
    pub(super) awaited_since: Option<u64>,
    /// Whether a device has replaced it that took it for junk, although its summary is intact.
    #[prost(bool, tag = "8")]
    pub(super) is_recallable: bool,
}

/// A [`FileTable`], and the facts that are needed without reading it.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Shard {
    #[prost(message, repeated, tag = "1")]
    pub(super) table: Blob,
    /// The room that its files take, in bytes.
    #[prost(uint64, tag = "2")]
    pub(super) size: u64,
    #[prost(uint64, tag = "3")]
    pub(super) count: u64,
    /// The earliest [`File::garbage_since`].
    #[prost(uint64, optional, tag = "4")]
    pub(super) garbage_since: Option<u64>,
    /// The earlier tables that were found damaged, newest first. Their files come back if the
    /// operator restores them.
    #[prost(message, repeated, tag = "5")]
    pub(super) damaged: Vec<DamagedTable>,
    /// The [`FilesDigest`] of its files that are not garbage.
    #[prost(fixed64, tag = "6")]
    pub(super) digest: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct DamagedTable {
    #[prost(message, repeated, tag = "1")]
    pub(super) table: Blob,
    /// When the damage was found.
    #[prost(uint64, tag = "2")]
    pub(super) since: u64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct FileTable {
    /// Sorted by id.
    #[prost(message, repeated, tag = "1")]
    pub(super) files: Vec<File>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct File {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) id: Vec<u8>,
    #[prost(message, repeated, tag = "2")]
    pub(super) data: Blob,
    /// The time from which on members no longer name it.
    #[prost(uint64, optional, tag = "3")]
    pub(super) garbage_since: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Charge {
    /// Empty for requests without a token.
    #[prost(string, tag = "1")]
    pub(super) subject: String,
    #[prost(uint64, tag = "2")]
    pub(super) bytes: u64,
}

impl StoredIndex {
    /// Blocks. Fails for an index of a later format.
    pub(super) fn read(storage: &dyn Objects, name: Name) -> io::Result<Self> {
        let Some((bytes, version)) = storage.read_index(name)? else {
            return Ok(Self::Missing);
        };
        let index = decode::<Index>(&bytes);
        let format = match &index {
            Some(index) => index.format,
            // A later format may have given its fields other types.
            None => decode::<Format>(&bytes).unwrap_or_default().format,
        };
        if format > FORMAT {
            return Err(io::Error::other(NewerFormat(format)));
        }
        Ok(match index {
            Some(index) => Self::Intact(Arc::new(index), version),
            None => Self::Damaged(version),
        })
    }

    pub(super) fn intact(&self) -> Option<&Index> {
        match self {
            Self::Intact(index, _) => Some(index),
            Self::Missing | Self::Damaged(_) => None,
        }
    }

    pub(super) fn version(&self) -> Option<&Version> {
        match self {
            Self::Missing => None,
            Self::Damaged(version) | Self::Intact(_, version) => Some(version),
        }
    }
}

impl NewerFormat {
    /// Returns the cause of an error of [`StoredIndex::read`], if it is this one.
    pub(super) fn of(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }
}

impl Index {
    pub(super) fn digest(&self) -> ListDigest {
        self.packs.iter().map(Pack::pack_id).collect()
    }

    /// Returns the state of the mailbox in hints.
    pub(super) fn state(&self) -> u64 {
        let damaged = self.packs.iter().filter(|pack| pack.is_damaged());
        self.digest().state(damaged.map(Pack::pack_id).collect())
    }

    pub(super) fn files_digest(&self) -> FilesDigest {
        FilesDigest(self.shards.iter().fold(0, |all, shard| all ^ shard.digest))
    }

    /// Returns the share of each subject that the index names, as its creator, a payer or a member.
    pub(super) fn shares(&self) -> Vec<Share> {
        let members = self.members.iter().map(|member| &member.subject);
        let mut shares = BTreeMap::from_iter(members.chain([&self.creator]).map(|subject| (subject, 0)));
        shares.extend(self.charges.iter().map(|charge| (&charge.subject, charge.bytes)));
        let shares = shares.into_iter().filter(|(subject, _)| !subject.is_empty());
        let share = |(subject, bytes): (&String, u64)| Share {
            subject: subject.clone(),
            bytes,
            is_creator: *subject == self.creator,
        };
        shares.map(share).collect()
    }

    /// Iterates over the listed packs and those that were set aside.
    pub(super) fn kept_packs(&self) -> impl Iterator<Item = &Pack> {
        self.packs.iter().chain(&self.set_aside)
    }

    /// Iterates over all pieces except those of files, which the tables have.
    pub(super) fn pieces(&self) -> impl Iterator<Item = &Piece> {
        let packs = self.kept_packs().chain(&self.replaced).chain(&self.uploads);
        let packs = packs.flat_map(Pack::pieces);
        let tables = self.shards.iter().flat_map(Shard::tables).flatten();
        packs.chain(&self.log).chain(tables).chain(&self.unused)
    }
}

impl Pack {
    pub(super) fn pack_id(&self) -> PackId {
        PackId(self.id[..].try_into().unwrap_or_default())
    }

    pub(super) fn pieces(&self) -> impl Iterator<Item = &Piece> {
        self.summary.iter().chain(&self.data)
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.pieces().any(|piece| piece.is_damaged)
    }
}

impl Shard {
    /// Iterates over the present table and the damaged ones.
    pub(super) fn tables(&self) -> impl Iterator<Item = &Blob> {
        let damaged = self.damaged.iter().map(|damaged| &damaged.table);
        [&self.table]
            .into_iter()
            .chain(damaged)
            .filter(|table| !table.is_empty())
    }
}

pub(super) fn encode_once(message: &impl Message) -> Vec<u8> {
    let mut copy = message.encode_to_vec();
    copy.extend(blake3::keyed_hash(FORMAT_KEY, &copy).as_bytes());
    copy
}

/// Returns two copies.
pub(super) fn encode(message: &impl Message) -> Vec<u8> {
    encode_once(message).repeat(2)
}

/// Decodes one copy or two. Returns `None` if all are damaged.
pub(super) fn decode<M: Message + Default>(stored: &[u8]) -> Option<M> {
    let (first, second) = stored.split_at(stored.len() / 2);
    [first, second, stored].into_iter().find_map(|copy| {
        let (message, hash) = copy.split_last_chunk()?;
        (blake3::keyed_hash(FORMAT_KEY, message) == *hash).then(|| M::decode(message).ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn survives_any_flipped_bit_and_detects_worse() {
        let index = Index {
            creator: "ann".into(),
            visited: 7,
            ..Index::default()
        };
        let stored = encode(&index);
        for bit in 0..8 * stored.len() {
            let mut damaged = stored.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged).as_ref(), Some(&index));
            damaged[(bit / 8 + stored.len() / 2) % stored.len()] ^= 1;
            assert_eq!(decode::<Index>(&damaged), None);
        }
        assert_eq!(decode::<Index>(&[]), None);
    }

    #[test]
    fn an_empty_index_is_short() {
        let index = Index {
            revision: u64::MAX,
            is_taken_down: true,
            format: FORMAT,
            ..Index::default()
        };
        assert!(encode(&index).len() as u64 <= crate::storage::EMPTY_INDEX_BYTES_MAX);
    }
}
