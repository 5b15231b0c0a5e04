//! Encrypts packs with ChaCha20-Poly1305 (PROTOCOL.md, section 7).
//!
//! Each pack has its own key, so no nonce repeats. The nonces make sure that chunks are read in
//! order, and that none is missing at the end (Hoang et al. 2015, "Online Authenticated-Encryption
//! and its Nonce-Reuse Misuse-Resistance", the construction STREAM).

use alloc::vec::Vec;
use core::fmt;

use chacha20poly1305::{AeadInPlace as _, ChaCha20Poly1305, KeyInit as _};

use super::{PackBytes, PackId};
use crate::wire::{
    FRAME_BYTES_MAX, Frame, WireError,
    bytes::{DecodeError, Reader, Writer as _},
};

/// A chunk is sealed when its text has this many bytes. The last frame may exceed them.
const CHUNK_BYTES: usize = 64 * 1024;

/// The length of an authentication tag in bytes.
const TAG_BYTES: usize = 16;

/// The most bytes of a sealed chunk.
const SEALED_BYTES_MAX: usize = CHUNK_BYTES + FRAME_BYTES_MAX + 8 + TAG_BYTES;

/// The most bytes from the first END of a pack on: those of a vector with a million authors.
const HELD_BYTES_MAX: usize = 32 * 1024 * 1024;

const CHUNK: u8 = 0;
const LAST: u8 = 1;
const SUMMARY: u8 = 2;

/// The key of a pack.
#[derive(Clone)]
pub(super) struct PackCipher(ChaCha20Poly1305);

impl PackCipher {
    pub(super) fn new(pack_key: &[u8; 32], id: PackId, parent: Option<PackId>) -> Self {
        let mut hasher = blake3::Hasher::new_keyed(pack_key);
        hasher.update(&id.0);
        hasher.update(&parent.map_or([0; 16], |parent| parent.0));
        Self(ChaCha20Poly1305::new(hasher.finalize().as_bytes().into()))
    }

    pub(super) fn seal_summary(&self, plaintext: &[u8]) -> Vec<u8> {
        self.seal(SUMMARY, 0, plaintext.into())
    }

    pub(super) fn open_summary(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        self.open(SUMMARY, 0, sealed)
    }

    fn seal(&self, kind: u8, number: u64, mut plaintext: Vec<u8>) -> Vec<u8> {
        let sealed = self
            .0
            .encrypt_in_place(&nonce(kind, number).into(), b"", &mut plaintext);
        sealed.expect("a chunk is much shorter than the cipher's limit of 256 GiB");
        plaintext
    }

    fn open(&self, kind: u8, number: u64, sealed: &[u8]) -> Option<Vec<u8>> {
        let mut plaintext = Vec::from(sealed);
        let opened = self
            .0
            .decrypt_in_place(&nonce(kind, number).into(), b"", &mut plaintext);
        opened.ok().map(|()| plaintext)
    }
}

impl fmt::Debug for PackCipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PackCipher(..)")
    }
}

fn nonce(kind: u8, number: u64) -> [u8; 12] {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&number.to_le_bytes());
    nonce[8] = kind;
    nonce
}

/// Writes the frames of a session into a pack.
#[derive(Debug)]
pub(super) struct PackWriter {
    cipher: PackCipher,
    number: u64,
    plaintext: Vec<u8>,
    sealed: Vec<u8>,
    hasher: blake3::Hasher,
}

impl PackWriter {
    pub(super) fn new(cipher: PackCipher) -> Self {
        Self {
            cipher,
            number: 0,
            plaintext: Vec::new(),
            sealed: Vec::new(),
            hasher: blake3::Hasher::new(),
        }
    }

    pub(super) fn push_frame(&mut self, frame: &[u8]) {
        self.plaintext.varint(frame.len() as u64);
        self.plaintext.put(frame);
        if self.plaintext.len() >= CHUNK_BYTES {
            self.seal_chunk(CHUNK);
        }
    }

    /// Seals the last chunk.
    pub(super) fn finish(&mut self) {
        self.seal_chunk(LAST);
    }

    /// Takes the bytes that are sealed so far.
    pub(super) fn take(&mut self) -> Vec<u8> {
        core::mem::take(&mut self.sealed)
    }

    /// Returns the number of bytes that [`Self::take`] would return.
    pub(super) fn len(&self) -> usize {
        self.sealed.len()
    }

    /// Returns the length and the hash of all sealed chunks.
    pub(super) fn bytes(&self) -> PackBytes {
        PackBytes::of(&self.hasher)
    }

    fn seal_chunk(&mut self, kind: u8) {
        let plaintext = core::mem::take(&mut self.plaintext);
        let sealed = self.cipher.seal(kind, self.number, plaintext);
        self.number += 1;
        let start = self.sealed.len();
        self.sealed.varint(sealed.len() as u64);
        self.sealed.put(&sealed);
        self.hasher.update(&self.sealed[start..]);
    }
}

/// Reads the frames from a pack whose bytes arrive in pieces of any size.
///
/// Readers have the key too, so only the signed hash shows that a writer has made the bytes. END
/// makes a session visible, and is held back until that hash is right.
#[derive(Debug)]
pub struct PackReader {
    cipher: PackCipher,
    number: u64,
    /// Bytes of the next chunk.
    buffer: Vec<u8>,
    is_complete: bool,
    hasher: blake3::Hasher,
    expected: Option<PackBytes>,
    /// The frames from the first END on, and their length.
    held: (Vec<Vec<u8>>, usize),
}

impl PackReader {
    pub(super) fn new(cipher: PackCipher, expected: Option<PackBytes>) -> Self {
        Self {
            hasher: blake3::Hasher::new(),
            expected,
            held: (Vec::new(), 0),
            cipher,
            number: 0,
            buffer: Vec::new(),
            is_complete: false,
        }
    }

    /// Takes the next bytes of the pack, and appends the frames in them to `frames`.
    ///
    /// # Errors
    /// If the pack is damaged.
    pub fn push(&mut self, bytes: &[u8], frames: &mut Vec<Vec<u8>>) -> Result<(), WireError> {
        self.hasher.update(bytes);
        self.buffer.put(bytes);
        let rest = core::mem::take(&mut self.buffer);
        let mut reader = Reader::new(&rest);
        loop {
            let before = reader.clone();
            let sealed = match reader.length("chunk of a pack", SEALED_BYTES_MAX) {
                Ok(length) => reader.take(length),
                Err(DecodeError::Truncated) => Err(DecodeError::Truncated),
                Err(error) => return Err(error.into()),
            };
            let Ok(sealed) = sealed else {
                self.buffer = before.rest().into();
                return Ok(());
            };
            if self.is_complete {
                return Err(WireError::Trailing { bytes: sealed.len() });
            }
            let opened = self.cipher.open(CHUNK, self.number, sealed);
            let plaintext = match opened {
                Some(plaintext) => plaintext,
                None => {
                    self.is_complete = true;
                    let last = self.cipher.open(LAST, self.number, sealed);
                    last.ok_or(WireError::OutOfRange("sealed chunk"))?
                }
            };
            self.number += 1;
            let mut plaintext = Reader::new(&plaintext);
            while !plaintext.is_empty() {
                let length = plaintext.length("frame", FRAME_BYTES_MAX)?;
                let frame = plaintext.take(length)?;
                let (held, held_bytes) = &mut self.held;
                if held.is_empty() && !Frame::is_end(frame) {
                    frames.push(frame.into());
                    continue;
                }
                *held_bytes += size_of::<Vec<u8>>() + length;
                if *held_bytes > HELD_BYTES_MAX {
                    return Err(WireError::OutOfRange("end of a pack"));
                }
                held.push(frame.into());
            }
            if self.is_complete {
                if self
                    .expected
                    .is_some_and(|expected| expected != PackBytes::of(&self.hasher))
                {
                    return Err(WireError::OutOfRange("hash of a pack"));
                }
                frames.append(&mut self.held.0);
            }
        }
    }

    /// Returns whether the last chunk was read.
    pub fn is_complete(&self) -> bool {
        self.is_complete && self.buffer.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    const ID: PackId = PackId([1; 16]);

    fn cipher() -> PackCipher {
        PackCipher::new(&[7; 32], ID, None)
    }

    fn pack(frames: &[Vec<u8>]) -> Vec<u8> {
        let mut writer = PackWriter::new(cipher());
        frames.iter().for_each(|frame| writer.push_frame(frame));
        writer.finish();
        writer.take()
    }

    #[test]
    fn reads_frames_from_pieces_of_any_size() {
        let frames = [
            vec![1; 3],
            vec![],
            vec![2; FRAME_BYTES_MAX],
            vec![3; 50_000],
            vec![4; 9],
        ];
        let pack = pack(&frames);
        for size in [1, 1_000, 70_000, pack.len()] {
            let (mut reader, mut read) = (PackReader::new(cipher(), None), Vec::new());
            for piece in pack.chunks(size) {
                assert!(!reader.is_complete());
                reader.push(piece, &mut read).unwrap();
            }
            assert!(reader.is_complete());
            assert_eq!(read, frames);
        }
    }

    #[test]
    fn detects_changed_missing_and_additional_bytes() {
        let frames = vec![vec![5; 40_000]; 4];
        let pack = pack(&frames);
        let read = |bytes: &[u8]| {
            let mut reader = PackReader::new(cipher(), None);
            let outcome = reader.push(bytes, &mut Vec::new());
            outcome.is_ok() && reader.is_complete()
        };
        assert!(read(&pack));
        for at in [0, 5, 70_000, pack.len() - 1] {
            let mut changed = pack.clone();
            changed[at] ^= 1;
            assert!(!read(&changed), "{at}");
        }
        let first = Reader::new(&pack).length("", usize::MAX).unwrap() + 3;
        assert!(!read(&pack[..first]), "the last chunk is missing");
        assert!(!read(&pack[first..]), "the first chunk is missing");
        assert!(!read(&[&pack[..], &pack[first..]].concat()));
        let mut other = PackReader::new(PackCipher::new(&[7; 32], ID, Some(ID)), None);
        assert!(other.push(&pack, &mut Vec::new()).is_err(), "another parent");
    }

    #[test]
    fn holds_back_the_end_of_a_pack_with_another_hash() {
        let (events, end) = (vec![2; 70_000], vec![5; 70_000]);
        let expected = PackBytes::of(blake3::Hasher::new().update(&pack(core::slice::from_ref(&events))));
        let (mut reader, mut read) = (PackReader::new(cipher(), Some(expected)), Vec::new());
        assert!(
            reader
                .push(
                    &pack(&[events[..9].into(), end[..60_000].into(), end[..60_000].into()]),
                    &mut read
                )
                .is_err()
        );
        assert_eq!(read, [&events[..9]]);
    }
}
