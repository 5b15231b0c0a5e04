//! Collects the parts of unfinished files in memory, so that many become one object.
//!
//! A bucket charges for each request. Losing a buffer loses no data: members count a file as saved
//! only when the mailbox has its last byte, and that byte is never buffered. After a buffer is
//! lost, the next write begins beyond the stored bytes and is refused. Its member then asks for the
//! stored length, and resumes there.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use gossipstore_relay_protocol::mailbox::FileId;

use super::mailbox::PIECE_BYTES_MIN;
use crate::{source::Source, storage::Name};

/// The most bytes of one buffer. A member repeats at most these after a restart of the relay.
const BUFFER_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The most bytes and the greatest number of all buffers. Further parts are stored one by one.
const TOTAL_BYTES_MAX: usize = 128 * 1024 * 1024;
const BUFFERS_MAX: usize = 256;

/// The most buffers of one address or subject, so that it cannot take the room of all.
const BUFFERS_PER_SOURCE: usize = 4;

/// Seconds without a write after which a buffer is evicted, if another one needs its room.
const IDLE_TIMEOUT: u64 = 10 * 60;

/// The buffers of all mailboxes. A caller holds the lock of the mailbox that it names.
#[derive(Debug, Default)]
pub(super) struct WriteBuffers(Mutex<HashMap<(Name, FileId), WriteBuffer>>);

/// The bytes of a file that follow its stored ones.
#[derive(Debug)]
pub(super) struct WriteBuffer {
    pub(super) offset: u64,
    pub(super) bytes: Vec<u8>,
    /// The positions in `bytes` at which later writes begin. Each gets a checksum of its own, so
    /// that a member can repair one chunk without having the others.
    pub(super) boundaries: Vec<usize>,
    /// The sender of the last write.
    source: Source,
    /// The time of the last write, in seconds since 1970.
    modified: u64,
}

impl WriteBuffers {
    /// Removes and returns the buffer of a file that has `stored` bytes in the storage. Returns an
    /// empty buffer if there is none, or if the file's buffer begins at another offset: the file
    /// has then been written or deleted since.
    pub(super) fn take(&self, name: Name, id: FileId, stored: u64, source: Source, now: u64) -> WriteBuffer {
        let known = self.lock().remove(&(name, id)).filter(|known| known.offset == stored);
        let (bytes, boundaries) = known.map(|known| (known.bytes, known.boundaries)).unwrap_or_default();
        WriteBuffer {
            offset: stored,
            bytes,
            boundaries,
            source,
            modified: now,
        }
    }

    /// Keeps a buffer, or returns it if there is no room.
    pub(super) fn try_insert(&self, name: Name, id: FileId, buffer: WriteBuffer) -> Result<(), WriteBuffer> {
        if buffer.bytes.is_empty() {
            return Ok(());
        }
        let mut buffers = self.lock();
        let has_room = |buffers: &HashMap<_, WriteBuffer>| {
            let total: usize = buffers.values().map(|other| other.bytes.len()).sum();
            let own = buffers
                .values()
                .filter(|other| other.source.site() == buffer.source.site());
            own.count() < BUFFERS_PER_SOURCE
                && buffers.len() < BUFFERS_MAX
                && total + buffer.bytes.len() <= TOTAL_BYTES_MAX
        };
        if !has_room(&buffers) {
            buffers.retain(|_, other| other.modified + IDLE_TIMEOUT > buffer.modified);
        }
        if buffer.bytes.len() > BUFFER_BYTES_MAX || !has_room(&buffers) {
            return Err(buffer);
        }
        buffers.insert((name, id), buffer);
        Ok(())
    }

    /// Returns the length of a file of `stored` bytes together with its buffer.
    pub(super) fn received_length(&self, name: Name, id: FileId, stored: u64) -> u64 {
        let buffers = self.lock();
        let buffer = buffers.get(&(name, id)).filter(|buffer| buffer.offset == stored);
        buffer.map_or(stored, WriteBuffer::end)
    }

    /// Drops the buffers of a mailbox.
    pub(super) fn erase(&self, name: Name) {
        self.lock().retain(|(other, _), _| *other != name);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<(Name, FileId), WriteBuffer>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl WriteBuffer {
    /// Returns the position in the file after the last byte.
    pub(super) fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }

    /// Appends the new bytes of a write. Returns false if it begins before the buffer or after it.
    pub(super) fn append(&mut self, offset: u64, bytes: &[u8]) -> bool {
        if !(self.offset..=self.end()).contains(&offset) {
            return false;
        }
        let new = bytes.get((self.end() - offset) as usize..).unwrap_or_default();
        let last_piece = self.bytes.len() - self.boundaries.last().unwrap_or(&0);
        if !new.is_empty() && last_piece as u64 >= PIECE_BYTES_MIN {
            self.boundaries.push(self.bytes.len());
        }
        self.bytes.reserve_exact(new.len());
        self.bytes.extend_from_slice(new);
        true
    }

    pub(super) fn truncate(&mut self, length: usize) {
        self.bytes.truncate(length);
        self.bytes.shrink_to_fit();
        self.boundaries.retain(|boundary| *boundary < length);
    }
}

#[cfg(test)]
mod tests {
    use gossipstore_relay_protocol::{mailbox::AccessKey, members::OperationId};

    use super::*;

    fn name() -> Name {
        Name::of(&AccessKey([1; 32]), OperationId(Default::default()))
    }

    #[test]
    fn each_long_write_becomes_a_piece_also_after_a_retry() {
        let mut buffer = WriteBuffers::default().take(name(), FileId([0; 16]), 7, Source::subject(""), 0);
        for (offset, length) in [(7, 10), (17, 69_990), (17, 69_990), (70_007, 70_000), (140_007, 5)] {
            assert!(buffer.append(offset, &vec![0; length]));
        }
        assert_eq!(buffer.boundaries, [70_000, 140_000]);
        buffer.truncate(140_000);
        assert_eq!(buffer.boundaries, [70_000]);
        assert!(!buffer.append(6, &[0]) && !buffer.append(140_008, &[0]));
    }

    #[test]
    fn buffers_are_bounded_and_only_idle_ones_are_evicted() {
        for (length, sources, capacity) in [
            (1, 1, 4),
            (1, 300, 256),
            (BUFFER_BYTES_MAX, 300, 16),
            (BUFFER_BYTES_MAX + 1, 300, 0),
        ] {
            let buffers = WriteBuffers::default();
            let insert = |file: u128, now| {
                let id = FileId(file.to_le_bytes());
                let mut buffer = buffers.take(name(), id, 0, Source::subject(&(file % sources).to_string()), now);
                buffer.bytes = vec![0; length];
                buffers.try_insert(name(), id, buffer).is_ok()
            };
            assert_eq!((0..300).take_while(|file| insert(*file, 0)).count(), capacity);
            assert!(!insert(300, IDLE_TIMEOUT - 1));
            assert_eq!(insert(300, IDLE_TIMEOUT), capacity > 0);
        }
    }
}
