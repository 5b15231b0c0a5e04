//! The messages between members and the mailboxes of a relay.
//!
//! A member sends each request as the body of an HTTP POST, without headers of its own. So browsers
//! send no preflight request, and can send one more request while a tab closes.
//! The member signs each request, and the relay each answer. So neither a flipped bit, nor the page
//! of a proxy, nor the answer of another relay passes for one. `core/PROTOCOL.md`, section 7,
//! defines the bytes.

mod answer;
mod descriptor;
mod list_query;
mod listing;
mod wait;

use alloc::vec::Vec;
use core::fmt;

use zeroize::{Zeroize, ZeroizeOnDrop};

pub use self::answer::{AnswerHash, ListItem, Listed, read_list};
pub use self::descriptor::Descriptor;
pub use self::list_query::{ABRIDGED_BYTES, ListQuery, PackName};
pub use self::listing::{Listing, NewSummary};
pub use self::wait::{Hints, SOCKET_WAIT_TIME, WAIT_PROTOCOL, WAIT_TIME, WATCHES_MAX, Wait, Watch};
use crate::{
    bytes::{DecodeError, Reader, Writer as _},
    log_offer::LogOffer,
    members::{Identity, OperationId, PublicKey, Purpose, Role, Signature, SigningKey, read_ids},
};

const VERSION: u8 = 8;

const LIST: u8 = 1;
const GET: u8 = 2;
const PUT: u8 = 3;
const ERASE: u8 = 4;
const FILES: u8 = 6;
const READ: u8 = 7;
const WRITE: u8 = 8;
const VERIFY: u8 = 9;
const NOTICE: u8 = 10;
const PREPARE: u8 = 11;
const RECALL: u8 = 12;

/// The HTTP status of a request that relies on an outdated list: "Reset Content". That is usual
/// when several members write, and browsers would log each "409 Conflict" as an error.
pub const STATUS_OUTDATED: u16 = 205;

/// The reason for the status 507 begins so if the limit is that of the mailbox's packs.
pub const MAILBOX_FULL: &str = "the mailbox is full";

/// The length of the checksum at the end of a request, in bytes.
const CHECKSUM_BYTES: usize = 16;

/// The most packs that a mailbox lists. Members merge packs as they add new ones, so an honest
/// mailbox has about as many as its size has digits in base 2.
pub const PACKS_MAX: usize = 256;

/// How many of the oldest packs a writer under notice cannot replace.
pub const PACKS_KEPT_UNDER_NOTICE: usize = PACKS_MAX / 2;

/// The most bytes of a pack in one request or response.
pub const PART_BYTES_MAX: usize = 1024 * 1024;

/// Parts may overtake each other. A part must then leave a gap of at least so many bytes before it.
pub const GAP_BYTES_MIN: u64 = 64 * 1024;

/// The most files in one [`Action::Files`]. The request then stays below 1 MiB.
pub const NAMED_FILES_MAX: usize = 60_000;

/// The most authors of a store. At 19 bytes each, a session transfers them in a few seconds.
pub const AUTHORS_MAX: usize = 1_000_000;

/// The most bytes of a summary: the id and the longest count of each author, and its other fields.
pub const SUMMARY_BYTES_MAX: usize = AUTHORS_MAX * (16 + 8) + 64 * 1024;

/// A long summary is listed only while all together have at most so many bytes, so that a member
/// can read the list. A snapshot fits beside the packs that it is going to replace.
pub const SUMMARIES_BYTES_MAX: usize = 2 * SUMMARY_BYTES_MAX;

/// The most bytes of a request: a part, an included summary and their headers.
pub const REQUEST_BYTES_MAX: usize = 2 * PART_BYTES_MAX + 16 * 1024;

/// The key that names the mailbox of one store at one relay. Everybody with an invitation can
/// derive it, and it is different at each relay.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop)]
pub struct AccessKey(pub [u8; 32]);

impl AccessKey {
    /// Returns the name of a store's mailbox in the relay's storage and log. With the name alone,
    /// nobody can open the mailbox, so a copy of the storage does not reveal the keys.
    pub fn mailbox_name(&self, store: Identity) -> blake3::Hash {
        blake3::keyed_hash(&self.0, &store.0)
    }
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccessKey(..)")
    }
}

/// The identifier of a pack: 16 random bytes, not all of them 0.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct PackId(pub [u8; 16]);

crate::order_by_bytes!(PackId);

impl PackId {
    /// Stands for the missing parent of a snapshot.
    const NONE: Self = Self([0; 16]);

    fn read(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        Ok(Some(Self(reader.array()?)).filter(|id| *id != Self::NONE))
    }

    fn read_required(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::read(reader)?.ok_or(DecodeError::OutOfRange("pack id"))
    }
}

impl fmt::Display for PackId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for PackId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The name of a file in a mailbox and on a disk.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct FileId(pub [u8; 16]);

crate::order_by_bytes!(FileId);

/// Stands for a list of packs: their ids, combined by XOR.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ListDigest(pub [u8; 16]);

impl FromIterator<PackId> for ListDigest {
    fn from_iter<I: IntoIterator<Item = PackId>>(ids: I) -> Self {
        let combined = ids.into_iter().fold(0, |all, id| all ^ u128::from_le_bytes(id.0));
        Self(combined.to_le_bytes())
    }
}

impl ListDigest {
    /// Returns the [`Watch::state`] of a mailbox with this list, of which some packs are damaged.
    pub fn state(self, damaged: Self) -> u64 {
        u128::from_le_bytes(self.0) as u64 ^ (u128::from_le_bytes(damaged.0) >> 64) as u64
    }
}

/// Stands for files and the number of intact bytes of each: their hashes, combined by XOR. A file
/// without bytes counts as absent, and no files give 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct FilesDigest(pub u64);

impl FilesDigest {
    /// Adds a file, or removes it if it is included.
    pub fn toggle(&mut self, id: &[u8], length: u64) {
        if length > 0 {
            let hash = blake3::Hasher::new()
                .update(id)
                .update(&length.to_le_bytes())
                .finalize();
            self.0 ^= u128::from_le_bytes(truncated(hash)) as u64;
        }
    }
}

/// A request to a mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request<'a> {
    /// Selects the mailbox, together with the store.
    pub access: AccessKey,
    /// The identity of the store's owner, from which the log is verified.
    pub store: Identity,
    /// The member or public link that signs the request.
    pub signer: Identity,
    /// The relay's time as the signer knows it, in seconds since 1970.
    pub time: u64,
    /// The requested action.
    pub action: Action<'a>,
}

/// The signature of a decoded request.
#[derive(Clone, Copy, Debug)]
pub struct RequestSignature {
    store: Identity,
    hash: blake3::Hash,
    signature: Signature,
}

/// An action on a mailbox.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action<'a> {
    /// Merges logs, and returns a [`ListHead`](crate::list::ListHead). Members also get the packs,
    /// oldest first.
    List(ListQuery, Option<LogOffer<'a>>),
    /// Returns bytes of a pack: as many as asked for, or its rest.
    Get {
        /// The pack.
        id: PackId,
        /// The first byte to return.
        offset: u64,
        /// The number of bytes, up to [`PART_BYTES_MAX`].
        length: usize,
    },
    /// Stores a part of a new pack. Returns the number of its bytes before the first gap.
    Put(Part<'a>),
    /// Deletes the packs and the files, if the mailbox has this list. So a replay of the request
    /// deletes no later pack. The membership log stays.
    Erase(ListDigest),
    /// Returns the [`FilesDigest`] of the mailbox, and then how many bytes it has of each of these
    /// files, all as varints. It keeps them.
    Files {
        /// Up to [`NAMED_FILES_MAX`] files.
        ids: Vec<FileId>,
        /// Set if the packs of this list refer to no other files. Those are deleted later.
        all_of: Option<ListDigest>,
    },
    /// Returns how many bytes of a new pack are stored, and stores nothing. It is refused if the
    /// last part would be, so a pack that cannot fit costs no traffic.
    Prepare {
        /// The new pack.
        id: PackId,
        /// Its whole length in bytes.
        length: u64,
        /// The listing of its last part.
        listing: Listing<'a>,
    },
    /// Returns bytes of a file: as many as asked for, or none.
    Read {
        /// The file.
        id: FileId,
        /// The first byte to return.
        offset: u64,
        /// The number of bytes, up to [`PART_BYTES_MAX`].
        length: usize,
    },
    /// Lists the packs again that a device of ddb4f455 has replaced only because one was damaged.
    /// It is sent only to a relay that offers it in a list.
    Recall,
    /// Announces that writers are about to lose their right. Each list names them until then.
    Notice(Vec<Identity>),
    /// Compares bytes of a file with the relay's checksums. Damaged bytes then count as missing.
    /// For a pack, its summary is compared too. A damaged pack is then listed with the length 0.
    Verify {
        /// The file or the pack.
        id: FileId,
        /// The first byte to compare.
        offset: u64,
        /// The number of bytes, up to [`PART_BYTES_MAX`].
        length: usize,
    },
    /// Stores bytes of a file. Returns the number of its bytes before the first gap or damage.
    Write {
        /// The file.
        id: FileId,
        /// The position of the first byte; see [`GAP_BYTES_MIN`].
        offset: u64,
        /// The length of the whole file. A file that cannot fit is refused at its first byte.
        total: u64,
        /// Up to [`PART_BYTES_MAX`] bytes.
        bytes: &'a [u8],
    },
}

/// A part of a new pack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Part<'a> {
    /// The new pack.
    pub id: PackId,
    /// The position of the first byte in the pack.
    pub offset: u64,
    /// Set with the last part: adds the pack to the list.
    pub listing: Option<Listing<'a>>,
    /// Bytes of the pack, which may be none.
    pub bytes: &'a [u8],
}

/// Why bytes are not a valid request.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RequestError {
    /// The member uses another version of the mailbox protocol.
    #[error("the member uses protocol version {0}, this relay uses version {VERSION}")]
    Version(u8),
    /// The request was damaged on its way.
    #[error("its checksum is wrong, so it was damaged on its way")]
    Checksum,
    /// This version has no action with this number.
    #[error("action {0} is unknown")]
    UnknownAction(u8),
    /// A field is malformed.
    #[error(transparent)]
    Decode(#[from] DecodeError),
}

impl Action<'_> {
    /// Returns the lowest role that may ask for this action. `None` if the access key is enough.
    pub fn required_role(&self) -> Option<Role> {
        match self {
            Self::List(..) => None,
            Self::Get { .. }
            | Self::Read { .. }
            | Self::Verify { .. }
            | Self::Files { all_of: None, .. }
            | Self::Recall => Some(Role::Reader),
            Self::Put(_) | Self::Prepare { .. } | Self::Write { .. } | Self::Files { .. } => Some(Role::Writer),
            Self::Erase(_) | Self::Notice(_) => Some(Role::Admin),
        }
    }
}

impl RequestSignature {
    /// Returns whether this key has signed the request.
    pub fn is_by(&self, key: &PublicKey) -> bool {
        key.verify(Purpose::Request, self.store, self.hash.as_bytes(), &self.signature)
    }

    fn checksum(&self) -> [u8; CHECKSUM_BYTES] {
        truncated(blake3::keyed_hash(self.hash.as_bytes(), &self.signature.0))
    }
}

impl<'a> Request<'a> {
    /// Encodes and signs the request.
    pub fn encode(&self, key: &SigningKey) -> Vec<u8> {
        let mut out = Vec::new();
        out.byte(VERSION);
        out.put(&self.access.0);
        out.put(&self.store.0);
        out.put(&self.signer.0);
        out.varint(self.time);
        match &self.action {
            Action::List(query, offer) => {
                out.byte(LIST);
                query.write(&mut out);
                offer.iter().for_each(|offer| offer.write(&mut out));
            }
            Action::Files { ids, all_of } => {
                out.byte(FILES);
                out.varint(ids.len() as u64);
                ids.iter().for_each(|id| out.put(&id.0));
                all_of.iter().for_each(|digest| out.put(&digest.0));
            }
            action @ (Action::Read { id, offset, length } | Action::Verify { id, offset, length }) => {
                out.byte(if matches!(action, Action::Read { .. }) {
                    READ
                } else {
                    VERIFY
                });
                out.put(&id.0);
                out.varint(*offset);
                out.varint(*length as u64);
            }
            Action::Write {
                id,
                offset,
                total,
                bytes,
            } => {
                out.byte(WRITE);
                out.put(&id.0);
                out.varint(*offset);
                out.varint(bytes.len() as u64);
                out.varint(*total);
                out.put(bytes);
            }
            Action::Get { id, offset, length } => {
                out.byte(GET);
                out.put(&id.0);
                out.varint(*offset);
                out.varint(*length as u64);
            }
            Action::Put(part) => {
                out.byte(PUT);
                out.put(&part.id.0);
                out.varint(part.offset);
                out.byte(part.listing.is_some().into());
                if let Some(listing) = &part.listing {
                    listing.write(&mut out);
                }
                out.put(part.bytes);
            }
            Action::Notice(writers) => {
                out.byte(NOTICE);
                OperationId::write_all(writers, &mut out);
            }
            Action::Prepare { id, length, listing } => {
                out.byte(PREPARE);
                out.put(&id.0);
                out.varint(*length);
                listing.write(&mut out);
            }
            Action::Recall => out.byte(RECALL),
            Action::Erase(digest) => {
                out.byte(ERASE);
                out.put(&digest.0);
            }
        }
        let (store, hash) = (self.store, blake3::hash(&out));
        let signature = key.sign(Purpose::Request, store, hash.as_bytes());
        out.put(&signature.0);
        out.put(&RequestSignature { store, hash, signature }.checksum());
        out
    }

    /// Decodes a request. The caller has to check its signature.
    ///
    /// # Errors
    /// If the bytes are not a valid request.
    pub fn decode(bytes: &'a [u8]) -> Result<(Self, RequestSignature), RequestError> {
        if let Some(&version) = bytes.first().filter(|version| **version != VERSION) {
            return Err(RequestError::Version(version));
        }
        let (rest, checksum) = bytes.split_last_chunk().ok_or(DecodeError::Truncated)?;
        let (content, signature) = rest.split_last_chunk().ok_or(DecodeError::Truncated)?;
        let mut reader = Reader::new(content);
        reader.byte()?;
        let (access, store) = (AccessKey(reader.array()?), OperationId(reader.array()?));
        let signature = RequestSignature {
            store,
            hash: blake3::hash(content),
            signature: Signature(*signature),
        };
        if signature.checksum() != *checksum {
            return Err(RequestError::Checksum);
        }
        let request = Self {
            access,
            store,
            signer: OperationId(reader.array()?),
            time: reader.varint()?,
            action: Action::read(reader)?,
        };
        Ok((request, signature))
    }
}

impl<'a> Action<'a> {
    fn read(mut reader: Reader<'a>) -> Result<Self, RequestError> {
        let action = match reader.byte()? {
            LIST => Action::List(
                ListQuery::read(&mut reader)?,
                (!reader.is_empty()).then(|| LogOffer::read(&mut reader)).transpose()?,
            ),
            FILES => {
                let count = reader.length("files", NAMED_FILES_MAX)?;
                let ids = (0..count).map(|_| reader.array().map(FileId));
                Action::Files {
                    ids: ids.collect::<Result<_, _>>()?,
                    all_of: read_digest(&mut reader)?,
                }
            }
            kind @ (READ | VERIFY | WRITE) => {
                let (id, offset) = (FileId(reader.array()?), reader.varint()?);
                let length = reader.length("part of a file", PART_BYTES_MAX)?;
                match kind {
                    READ => Action::Read { id, offset, length },
                    VERIFY => Action::Verify { id, offset, length },
                    _ => Action::Write {
                        id,
                        offset,
                        total: reader.varint()?,
                        bytes: reader.take(length)?,
                    },
                }
            }
            GET => Action::Get {
                id: PackId::read_required(&mut reader)?,
                offset: reader.varint()?,
                length: reader.length("part of a pack", PART_BYTES_MAX)?,
            },
            PUT => {
                let id = PackId::read_required(&mut reader)?;
                let offset = reader.varint()?;
                let listing = match reader.byte()? {
                    0 => None,
                    1 => Some(Listing::read(&mut reader)?),
                    _ => return Err(DecodeError::OutOfRange("last part").into()),
                };
                let bytes = reader.rest();
                if bytes.len() > PART_BYTES_MAX {
                    return Err(DecodeError::TooLong {
                        field: "part of a pack",
                        length: bytes.len() as u64,
                        max: PART_BYTES_MAX as u64,
                    }
                    .into());
                }
                return Ok(Action::Put(Part {
                    id,
                    offset,
                    listing,
                    bytes,
                }));
            }
            NOTICE => Action::Notice(read_ids(&mut reader)?),
            PREPARE => Action::Prepare {
                id: PackId::read_required(&mut reader)?,
                length: reader.varint()?,
                listing: Listing::read(&mut reader)?,
            },
            RECALL => Action::Recall,
            ERASE => Action::Erase(ListDigest(reader.array()?)),
            other => return Err(RequestError::UnknownAction(other)),
        };
        reader.finish()?;
        Ok(action)
    }
}

/// Reads the digest that may end a request.
fn read_digest(reader: &mut Reader<'_>) -> Result<Option<ListDigest>, DecodeError> {
    (!reader.is_empty()).then(|| reader.array().map(ListDigest)).transpose()
}

fn truncated(hash: blake3::Hash) -> [u8; CHECKSUM_BYTES] {
    core::array::from_fn(|at| hash.as_bytes()[at])
}

#[cfg(test)]
mod tests;
