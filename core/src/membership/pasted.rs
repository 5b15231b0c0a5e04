//! Finds the invitations in text as people paste it: a link or its fragment, wrapped over lines,
//! quoted in a mail, percent-encoded by a messenger, or in the middle of a sentence.

use alloc::{string::String, vec::Vec};

/// The field of a link that has the invitation.
const FIELD: &str = "join=";

/// Pasted text without its percent-encoding, and without the characters that wrapping adds.
pub(super) struct Pasted(String);

impl Pasted {
    pub(super) fn new(text: &str) -> Self {
        let mut kept = String::new();
        let mut rest = text.as_bytes();
        while let Some((byte, after)) = next_byte(rest) {
            // This also drops soft hyphens and spaces of no width. A mail quotes a line with `>`,
            // and a form encodes a space as `+`.
            if byte.is_ascii_graphic() && !matches!(byte, b'>' | b'+') {
                kept.push(byte.into());
            }
            rest = after;
        }
        Self(kept)
    }

    /// Returns the base64url digits after each field `join`, or else those at the start. The next
    /// words of a sentence may be among them.
    pub(super) fn candidates(&self) -> Vec<&str> {
        let lowercase = self.0.to_ascii_lowercase();
        let fields = lowercase.match_indices(FIELD).map(|(at, _)| at + FIELD.len());
        let mut starts = Vec::from_iter(fields);
        if starts.is_empty() {
            starts.push(0);
        }
        starts.into_iter().map(|at| first_digits(&self.0[at..])).collect()
    }
}

/// Returns the first byte of percent-encoded text, and the rest.
fn next_byte(text: &[u8]) -> Option<(u8, &[u8])> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    match text {
        [b'%', high, low, rest @ ..] if let Some((high, low)) = digit(high).zip(digit(low)) => {
            Some(((16 * high + low) as u8, rest))
        }
        [byte, rest @ ..] => Some((*byte, rest)),
        [] => None,
    }
}

fn first_digits(text: &str) -> &str {
    let is_other = |char: char| !(char.is_ascii_alphanumeric() || matches!(char, '-' | '_'));
    text.trim_start_matches(is_other)
        .split(is_other)
        .next()
        .unwrap_or_default()
}
