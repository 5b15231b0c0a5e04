//! Takes the case and the accents out of texts.

use alloc::{string::String, vec::Vec};

/// Returns a character beyond ASCII without its case and accents. That may be several, or none.
#[derive(Clone, Copy, Debug)]
pub struct Fold(pub fn(char) -> String);

/// Folds texts, and asks for each character once.
#[derive(Default, Debug)]
pub(super) struct Folder {
    /// For each code point: 0, or the offset of its result in `results`, plus 1.
    offsets: Vec<u32>,
    /// Each result, after its length.
    results: Vec<u8>,
}

impl Folder {
    /// Appends the folded form of UTF-8. It leaves out malformed bytes.
    pub(super) fn fold(&mut self, mut text: &[u8], fold: Fold, out: &mut Vec<u8>) {
        const ONES: u64 = u64::from_ne_bytes([1; 8]);
        out.reserve(text.len());
        while let Some(first) = text.first() {
            if let Some((word, rest)) = text.split_first_chunk()
                && let word = u64::from_le_bytes(*word)
                && word & (0x80 * ONES) == 0
            {
                // The highest bit of a byte is set from `A` on in one sum, and after `Z` in the
                // other.
                let capitals = (word + 0x3f * ONES) & !(word + 0x25 * ONES) & (0x80 * ONES);
                out.extend_from_slice(&(word | capitals >> 2).to_le_bytes());
                text = rest;
                continue;
            }
            let width = first.leading_ones().max(1) as usize;
            let (bytes, rest) = text.split_at(width.min(text.len()));
            text = rest;
            if first.is_ascii() {
                out.push(first.to_ascii_lowercase());
            } else if (2..=4).contains(&width) {
                let append = |point: u32, byte: &u8| point << 6 | u32::from(byte & 0x3f);
                let point = bytes[1..].iter().fold(u32::from(first & (0x7f >> width)), append);
                for byte in char::from_u32(point).map_or(&[][..], |one| self.result_of(one, fold)) {
                    out.push(*byte);
                }
            }
        }
    }

    fn result_of(&mut self, character: char, fold: Fold) -> &[u8] {
        let point = character as usize;
        if self.offsets.len() <= point {
            self.offsets.resize(point + 1, 0);
        }
        if self.offsets[point] == 0 {
            let result = fold.0(character);
            let length = result.floor_char_boundary(u8::MAX.into());
            self.results.push(length as u8);
            self.offsets[point] = self.results.len() as u32;
            self.results.extend_from_slice(&result.as_bytes()[..length]);
        }
        let start = self.offsets[point] as usize;
        &self.results[start..][..self.results[start - 1].into()]
    }
}

/// A replica has only one.
impl PartialEq for Fold {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Fold {}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn folds_like_the_characters_one_by_one() {
        let fold = Fold(|one| one.to_uppercase().to_string());
        let ascii = String::from_iter((0..128).map(char::from));
        let text = [&ascii, "aÄß日本😀 Z", &ascii[3..]].concat();
        let each = |one: char| match one.is_ascii() {
            true => one.to_ascii_lowercase().to_string(),
            false => fold.0(one),
        };
        let (mut folder, mut out) = (Folder::default(), Vec::new());
        folder.fold(text.as_bytes(), fold, &mut out);
        assert_eq!(String::from_utf8(out), Ok(text.chars().map(each).collect()));
    }
}
