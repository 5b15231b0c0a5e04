//! Compresses the chunks of packs with DEFLATE (RFC 1951).
//!
//! ```text
//! chunk = 0, text | length of the text, compressed text, padding
//! ```

use alloc::{vec, vec::Vec};

use miniz_oxide::{deflate::compress_to_vec, inflate::decompress_slice_iter_to_slice};

use crate::wire::{
    WireError,
    bytes::{Reader, Writer as _},
};

/// A text is at most this many times as long as its chunk. So memory and time are proportional to
/// the bytes that were received. DEFLATE alone allows 1,032.
const RATIO_MAX: usize = 16;

/// A shorter text stays as it is. It would gain little, and its length tells nothing of its bytes.
const TEXT_BYTES_MIN: usize = 2 * 1024;

/// So many bytes from the middle show whether a text is compressed already, as a photo is.
const SAMPLE_BYTES: usize = 4 * 1024;

/// Of 10. A tab compresses on its main thread, and this level shrinks rows to about a quarter.
const LEVEL: u8 = 4;

pub(super) fn compress(text: &[u8]) -> Vec<u8> {
    let sample = text[text.len() / 2..].get(..SAMPLE_BYTES);
    let mut chunk = Vec::new();
    if text.len() >= TEXT_BYTES_MIN && sample.is_none_or(|sample| compress_to_vec(sample, LEVEL).len() < sample.len()) {
        chunk.varint(text.len() as u64);
        chunk.put(&compress_to_vec(text, LEVEL));
        chunk.resize(chunk.len().max(text.len().div_ceil(RATIO_MAX)), 0);
    }
    match (1..text.len()).contains(&chunk.len()) {
        true => chunk,
        false => [&[0], text].concat(),
    }
}

pub(super) fn decompress(chunk: &[u8], bytes_max: usize) -> Result<Vec<u8>, WireError> {
    let mut reader = Reader::new(chunk);
    let length = reader.length("text of a chunk", bytes_max.min(chunk.len().saturating_mul(RATIO_MAX)))?;
    let rest = reader.rest();
    if length == 0 && rest.len() <= bytes_max {
        return Ok(rest.into());
    }
    let mut text = vec![0; length];
    match decompress_slice_iter_to_slice(&mut text, [rest].into_iter(), false, true) {
        Ok(written) if written == length => Ok(text),
        _ => Err(WireError::OutOfRange("compressed text")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pads_a_text_that_compresses_too_well() {
        let text = vec![7; 160_000];
        let chunk = compress(&text);
        assert_eq!(chunk.len(), 10_000);
        assert_eq!(decompress(&chunk, text.len()), Ok(text));
        assert!(decompress(&chunk[..9_999], usize::MAX).is_err(), "a higher ratio");
        assert!(decompress(&chunk, 159_999).is_err(), "a longer text");
    }

    #[test]
    fn adds_one_byte_to_short_and_to_random_texts() {
        let mut random = vec![0; 50_000];
        blake3::Hasher::new().finalize_xof().fill(&mut random);
        for text in [&[][..], &[7; 2_047], &random[..3_000], &random] {
            assert_eq!(compress(text).len(), text.len() + 1);
            assert_eq!(decompress(&compress(text), text.len()).as_deref(), Ok(text));
        }
    }

    #[test]
    fn rejects_a_text_of_another_length_than_announced() {
        for length in [99, 101, 10_000_000] {
            let chunk = [&[100][..], &compress_to_vec(&vec![7; length], LEVEL), &[0; 8]].concat();
            assert!(decompress(&chunk, usize::MAX).is_err(), "{length}");
        }
    }
}
