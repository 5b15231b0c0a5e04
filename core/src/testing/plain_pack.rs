//! Packs without encryption whose hashes always fit, as if a writer had signed any bytes.

use alloc::{sync::Arc, vec::Vec};
use core::iter;

use crate::{
    budget::Budget,
    causality::VersionVector,
    pack::{Chunk, PackReader, PackRoot, Recorder},
    replica::Replica,
    wire::WireError,
};

/// Returns the length of the index (2 bytes), and the pack of a replica whose values are in memory.
pub fn record_plain_pack(replica: &Replica) -> Vec<u8> {
    let mut recorder = Recorder::new(None, Arc::default(), replica.store(), replica.config().bundle_bytes);
    loop {
        if let Some(recorded) = recorder.step(replica.store(), &mut Budget::unlimited()) {
            return [&recorded.root.index_length.to_le_bytes()[..2], &recorder.take()].concat();
        }
    }
}

/// Decodes the result of [`record_plain_pack`].
///
/// # Errors
/// If it is malformed.
pub fn read_plain_pack(bytes: &[u8]) -> Result<Vec<Chunk>, WireError> {
    let (index_length, pack) = bytes.split_first_chunk().ok_or(WireError::Truncated)?;
    let index_length = usize::from(u16::from_le_bytes(*index_length));
    let index = &pack[pack.len().saturating_sub(index_length)..];
    let root = PackRoot {
        length: pack.len() as u64,
        index_length: index_length as u64,
        hash: blake3::hash(index).into(),
    };
    let mut reader = PackReader::new(None, root, Arc::default(), &VersionVector::new())?;
    reader.read_index(index)?;
    reader.rehash(pack);
    let next = || {
        let span = reader.next_span(None, 0)?;
        Some(reader.read_chunk(&span, &pack[span.bytes.start as usize..], span.chunks.start))
    };
    iter::from_fn(next).collect()
}
