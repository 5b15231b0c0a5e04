//! Finds the wanted fields in the maps of many heads, which mostly have the same names.

use alloc::{borrow::Cow, vec::Vec};

use super::row_walk::are_equal;
use crate::rows::{cbor, is_name};

/// The most names that are kept beyond the number that a head has, and in all. A head may have to
/// pass each of them.
const SPARE_NAMES_MAX: usize = 64;
const NAMES_MAX: usize = 1_024;

/// The names of earlier heads. They are valid and sorted, so a head that has some of them in this
/// order needs no further check.
#[derive(Default)]
pub(super) struct HeadReader<'a> {
    names: Vec<Name<'a>>,
}

struct Name<'a> {
    encoded: &'a [u8],
    /// Its first 16 bytes, and the masks of those that it has.
    words: [u64; 2],
    masks: [u64; 2],
    /// Its index among the wanted fields.
    wanted: Option<usize>,
}

impl<'a> HeadReader<'a> {
    /// Puts the wanted values into `values`. Returns `None` if the map is malformed, or if one of
    /// them is pruned. `index_of` returns the place of a wanted field.
    pub(super) fn read(
        &mut self,
        map: &'a [u8],
        values: &mut [Cow<'a, [u8]>],
        index_of: &dyn Fn(&[u8]) -> Option<usize>,
    ) -> Option<()> {
        let (cbor::MAP, count, mut rest) = cbor::head(map)? else {
            return None;
        };
        let mut next = 0;
        let count = usize::try_from(count).ok()?;
        if self.names.len() > count.saturating_add(SPARE_NAMES_MAX) {
            self.names.clear();
        }
        // Most heads have the names of the one before. This loop has no search, and so few
        // branches.
        for name in &self.names[..count.min(self.names.len())] {
            let Some(after) = name.strip_from(rest) else { break };
            next += 1;
            rest = name.take_value(after, values)?;
        }
        let remaining = count - next;
        for _ in 0..remaining {
            let mut at = next;
            let name = loop {
                match self.names.get(at) {
                    Some(name) if name.strip_from(rest).is_some() => break name,
                    Some(_) => at += 1,
                    None => at = self.learn(next, rest, index_of)?,
                }
            };
            next = at + 1;
            rest = name.take_value(rest.get(name.encoded.len()..)?, values)?;
        }
        rest.is_empty().then_some(())
    }

    /// Checks the name at the start of some bytes, which must follow the first `passed` known ones.
    /// Adds it, and returns its index.
    #[cold]
    #[inline(never)]
    fn learn(&mut self, passed: usize, bytes: &'a [u8], index_of: &dyn Fn(&[u8]) -> Option<usize>) -> Option<usize> {
        let (encoded, _) = cbor::split_item(bytes)?;
        let name = cbor::text(encoded).filter(|name| is_name(name))?;
        if self.names.len() >= NAMES_MAX {
            // The names of this head so far have ascended, and only the last one matters.
            self.names.truncate(passed);
            self.names.drain(..passed.saturating_sub(1));
            return self.learn(passed.min(1), bytes, index_of);
        }
        let at = self.names.partition_point(|known| known.encoded < encoded);
        (at >= passed).then_some(())?;
        let length = encoded.len().min(16);
        let mut start = [0; 16];
        start[..length].copy_from_slice(&encoded[..length]);
        let split = |both: u128| [both as u64, (both >> 64) as u64];
        let name = Name {
            encoded,
            words: split(u128::from_le_bytes(start)),
            masks: split(u128::MAX >> (128 - 8 * length)),
            wanted: index_of(name.as_bytes()),
        };
        self.names.insert(at, name);
        Some(at)
    }
}

impl Name<'_> {
    /// Returns the bytes after this name, if they begin with it.
    #[inline(always)]
    fn strip_from<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let (Some(start), ..=16) = (bytes.first_chunk(), self.encoded.len()) else {
            return self.strip_slowly(bytes);
        };
        let start = u128::from_le_bytes(*start);
        let differing =
            (start as u64 & self.masks[0] ^ self.words[0]) | ((start >> 64) as u64 & self.masks[1] ^ self.words[1]);
        (differing == 0).then(|| &bytes[self.encoded.len()..])
    }

    #[inline(never)]
    fn strip_slowly<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let (start, rest) = bytes.split_at_checked(self.encoded.len())?;
        are_equal(start, self.encoded).then_some(rest)
    }

    /// Splits off its value, and keeps that if it is wanted. Returns the remaining bytes.
    #[inline(always)]
    fn take_value<'a>(&self, bytes: &'a [u8], values: &mut [Cow<'a, [u8]>]) -> Option<&'a [u8]> {
        let (value, rest) = cbor::split_item(bytes)?;
        if let Some(wanted) = self.wanted.filter(|_| !matches!(value, cbor::UNDEFINED)) {
            values[wanted] = Some(value).filter(|value| !is_special(value))?.into();
        }
        Some(rest)
    }
}

/// Returns whether a value has one of the tags from 128 to 135, as markers and pruned values do.
pub(super) fn is_special(value: &[u8]) -> bool {
    matches!(value, [0xd8, 128..=135, ..])
}
