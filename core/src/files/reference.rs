//! References: the values that stand for files.
//!
//! ```text
//! reference = CBOR: tag 27 and ["File", bytes, name, type, time of the last change]
//! bytes     = key (32), hash (32), size (8, little-endian)
//! parts     = the chunks in order; then, if there are several, the index: the hash of each chunk
//! hash      = BLAKE3 of the last part
//! ```

use alloc::vec::Vec;
use core::{fmt, ops::Range};

use chacha20poly1305::{AeadInOut as _, ChaCha20Poly1305, KeyInit as _};

use super::FileId;
use crate::id::ContentHash;

/// The length of each chunk but the last, in bytes. Chunks are fetched whole, so reading a range of
/// bytes also fetches the rest of its first and its last chunk.
pub const CHUNK_BYTES: usize = 512 * 1024;

/// The largest file, 8 GiB. Its index is as long as a chunk.
pub const FILE_BYTES_MAX: u64 = (CHUNK_BYTES / HASH_BYTES) as u64 * CHUNK_BYTES as u64;

/// The longest reference, in bytes. References always stay in memory, like keys.
const REFERENCE_BYTES_MAX: usize = 2 * 1024;

/// The beginning of each reference, up to its key.
const PREFIX: &[u8] = b"\xd8\x1b\x85\x64File\x58\x48";

const HASH_BYTES: usize = 32;
const TAG_BYTES: u64 = 16;

/// The random key of one file. It encrypts the parts for mailboxes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct FileKey(pub [u8; 32]);

/// The fields of a reference that the engine needs. Name, type and time are the application's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reference {
    /// The key of the file.
    pub key: FileKey,
    /// The hash of the last part, which covers all others.
    pub hash: ContentHash,
    /// The length of the file in bytes, at most [`FILE_BYTES_MAX`].
    pub size: u64,
}

impl FileKey {
    /// Returns the name of the file on disks and in mailboxes. It does not reveal the key.
    pub fn id(&self) -> FileId {
        let hash = blake3::keyed_hash(&self.0, b"gossipstore 1 file id");
        FileId(core::array::from_fn(|at| hash.as_bytes()[at]))
    }

    /// Encrypts a part. The nonce is the number of the part, so the result is the same on every
    /// device, and each can continue an upload. This is safe only because a key belongs to one
    /// content: never encrypt different bytes with the same key and number.
    pub fn seal(&self, part: u32, mut bytes: Vec<u8>) -> Vec<u8> {
        let sealed = self.cipher().encrypt_in_place(&nonce(part).into(), b"", &mut bytes);
        sealed.expect("a part is much shorter than the cipher's limit of 256 GiB");
        bytes
    }

    /// Decrypts a part. Returns `None` if it was changed, or is another one.
    pub fn open(&self, part: u32, mut sealed: Vec<u8>) -> Option<Vec<u8>> {
        let opened = self.cipher().decrypt_in_place(&nonce(part).into(), b"", &mut sealed);
        opened.ok().map(|()| sealed)
    }

    fn cipher(&self) -> ChaCha20Poly1305 {
        ChaCha20Poly1305::new(blake3::keyed_hash(&self.0, b"gossipstore 1 file key").as_bytes().into())
    }
}

impl fmt::Debug for FileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FileKey(..)")
    }
}

impl Reference {
    /// The hash of a file whose last part is not known yet.
    pub const UNFINISHED: ContentHash = ContentHash([0; 32]);

    /// Reads the value of an entry. Returns `None` if it is no reference.
    pub fn parse(value: &[u8]) -> Option<Self> {
        Self::from_fields(
            value
                .strip_prefix(PREFIX)
                .filter(|_| value.len() <= REFERENCE_BYTES_MAX)?,
        )
    }

    /// Reads key, hash and size from the beginning of these bytes.
    pub fn from_fields(bytes: &[u8]) -> Option<Self> {
        let (key, rest) = bytes.split_first_chunk()?;
        let (hash, rest) = rest.split_first_chunk()?;
        let size = u64::from_le_bytes(*rest.first_chunk()?);
        (size <= FILE_BYTES_MAX).then_some(Self {
            key: FileKey(*key),
            hash: ContentHash(*hash),
            size,
        })
    }

    /// Returns the value for a file with these properties. `modified` is in milliseconds since
    /// 1970.
    pub fn encode(&self, name: &str, media_type: &str, modified: u64) -> Vec<u8> {
        let mut value = [PREFIX, &self.key.0, &self.hash.0, &self.size.to_le_bytes()].concat();
        for text in [name, media_type] {
            write_head(3, text.len() as u64, &mut value);
            value.extend(text.as_bytes());
        }
        write_head(0, modified, &mut value);
        value
    }

    /// Returns the name of the file on disks and in mailboxes.
    pub fn id(&self) -> FileId {
        self.key.id()
    }

    /// Returns the number of chunks. An empty file has one.
    pub fn chunks(&self) -> u32 {
        self.size.div_ceil(CHUNK_BYTES as u64).max(1) as u32
    }

    /// Returns the number of the index, if the file has one.
    pub fn index(&self) -> Option<u32> {
        Some(self.chunks()).filter(|chunks| *chunks > 1)
    }

    /// Returns the number of parts.
    pub fn parts(&self) -> u32 {
        self.index().map_or(1, |index| index + 1)
    }

    /// Returns the length of a part in bytes, or `None` if there is no such part.
    pub fn part_len(&self, part: u32) -> Option<usize> {
        if part < self.chunks() {
            Some((self.size - u64::from(part) * CHUNK_BYTES as u64).min(CHUNK_BYTES as u64) as usize)
        } else {
            (Some(part) == self.index()).then_some(part as usize * HASH_BYTES)
        }
    }

    /// Returns whether [`Self::verifies`] needs the index for this part.
    pub fn needs_index(&self, part: u32) -> bool {
        part + 1 < self.parts()
    }

    /// Returns whether these are the bytes of a part. `index` must have been verified before.
    pub fn verifies(&self, part: u32, bytes: &[u8], index: &[u8]) -> bool {
        let expected = match self.needs_index(part) {
            true => index.chunks(HASH_BYTES).nth(part as usize),
            false => Some(&self.hash.0[..]),
        };
        self.part_len(part) == Some(bytes.len()) && expected == Some(&ContentHash::of(bytes).0[..])
    }

    /// Returns where a mailbox has a part. The sealed parts follow each other without gaps.
    pub fn sealed_range(&self, part: u32) -> Range<u64> {
        let start = (u64::from(part) * CHUNK_BYTES as u64).min(self.size) + u64::from(part) * TAG_BYTES;
        start..start + self.part_len(part).map_or(0, |length| length as u64 + TAG_BYTES)
    }

    /// Returns the length of the whole file in a mailbox, in bytes.
    pub fn sealed_len(&self) -> u64 {
        self.sealed_range(self.parts() - 1).end
    }

    /// Returns the first part that a mailbox with so many bytes of the file does not have whole.
    pub fn first_part_after(&self, stored: u64) -> Option<u32> {
        let first = (stored / (CHUNK_BYTES as u64 + TAG_BYTES)).min(self.parts().into()) as u32;
        (first..self.parts()).find(|part| self.sealed_range(*part).end > stored)
    }
}

fn nonce(part: u32) -> [u8; 12] {
    let mut nonce = [0; 12];
    nonce[..4].copy_from_slice(&part.to_le_bytes());
    nonce
}

/// Appends the head of a CBOR item in its shortest form.
fn write_head(major: u8, argument: u64, out: &mut Vec<u8>) {
    let (first, width) = match argument {
        0..24 => (argument as u8, 0),
        24..0x100 => (24, 1),
        0x100..0x1_0000 => (25, 2),
        0x1_0000..0x1_0000_0000 => (26, 4),
        _ => (27, 8),
    };
    out.push(major << 5 | first);
    out.extend_from_slice(&argument.to_be_bytes()[8 - width..]);
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHUNK: u64 = CHUNK_BYTES as u64;

    fn reference(size: u64) -> Reference {
        let (key, hash) = (FileKey([1; 32]), ContentHash([2; 32]));
        Reference { key, hash, size }
    }

    #[test]
    fn sealed_parts_follow_each_other_at_every_size() {
        for size in [
            0,
            1,
            CHUNK - 1,
            CHUNK,
            CHUNK + 1,
            2 * CHUNK,
            3 * CHUNK - 5,
            FILE_BYTES_MAX,
        ] {
            let file = reference(size);
            assert_eq!(
                Reference::parse(&file.encode("a.png", "image/png", 1 << 40)),
                Some(file)
            );
            let mut end = 0;
            for part in 0..file.parts() {
                let range = file.sealed_range(part);
                assert_eq!(range.start, end, "{size}");
                assert!(file.part_len(part).unwrap() <= CHUNK_BYTES);
                assert_eq!(
                    [range.start, range.end - 1].map(|at| file.first_part_after(at)),
                    [Some(part); 2]
                );
                end = range.end;
            }
            assert_eq!((file.sealed_len(), file.first_part_after(end)), (end, None));
            assert_eq!(
                (file.part_len(file.parts()), file.first_part_after(u64::MAX)),
                (None, None)
            );
        }
        assert_eq!(Reference::parse(&reference(FILE_BYTES_MAX + 1).encode("", "", 0)), None);
    }

    #[test]
    fn a_sealed_part_opens_only_with_its_key_and_number() {
        let sealed = FileKey([1; 32]).seal(3, b"part".into());
        let open = |key, part| FileKey([key; 32]).open(part, sealed.clone());
        assert_eq!([open(1, 3), open(1, 4), open(2, 3)], [Some(b"part".into()), None, None]);
    }
}
