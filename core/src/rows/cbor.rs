//! Splits and joins CBOR (RFC 8949) without decoding it.
//!
//! The engine looks at one level of a value only: the fields of a row, the properties of an object
//! and the elements of a set. It must keep the bytes below that level as they are, so it cannot use
//! a library that decodes and encodes again. Nothing here recurses.

use alloc::vec::Vec;

pub(crate) const UNSIGNED: u8 = 0;
pub(crate) const NEGATIVE: u8 = 1;
pub(crate) const BYTES: u8 = 2;
pub(crate) const TEXT: u8 = 3;
pub(crate) const ARRAY: u8 = 4;
pub(crate) const MAP: u8 = 5;
pub(crate) const TAG: u8 = 6;
pub(crate) const SIMPLE: u8 = 7;

/// The marker of a removed field or item.
pub(crate) const UNDEFINED: &[u8] = &[0xf7];
pub(crate) const NULL: &[u8] = &[0xf6];
pub(crate) const TRUE: &[u8] = &[0xf5];
pub(crate) const EMPTY_MAP: &[u8] = &[0xa0];
/// Tag 258 and an empty array.
pub(crate) const EMPTY_SET: &[u8] = &[0xd9, 1, 2, 0x80];
const SET_TAG: &[u8] = &[0xd9, 1, 2];

/// The length of an item by its first byte, or 0 if that does not tell it.
static ITEM_LENGTHS: [u8; 256] = {
    let mut lengths = [0; 256];
    let mut first = 0;
    while first < lengths.len() {
        lengths[first] = match (first as u8 >> 5, first as u8 & 0x1f) {
            (BYTES | TEXT, length @ 0..24) => 1 + length,
            (UNSIGNED | NEGATIVE | SIMPLE, 0..24) => 1,
            (UNSIGNED | NEGATIVE | SIMPLE, width @ 24..28) => 1 + (1 << (width - 24)),
            _ => 0,
        };
        first += 1;
    }
    lengths
};

/// An encoded key and its encoded value.
pub(crate) type Pair<'a> = (&'a [u8], &'a [u8]);

/// Returns the major type and the argument of the first item, and the bytes after them.
pub(crate) fn head(bytes: &[u8]) -> Option<(u8, u64, &[u8])> {
    let (first, rest) = bytes.split_first()?;
    let (argument, rest) = match first & 0x1f {
        small @ 0..24 => (small.into(), rest),
        width @ 24..28 => {
            let (digits, rest) = rest.split_at_checked(1 << (width - 24))?;
            let argument = digits.iter().fold(0, |sum, digit| sum << 8 | u64::from(*digit));
            (argument, rest)
        }
        // Reserved, or of indefinite length.
        _ => return None,
    };
    Some((first >> 5, argument, rest))
}

/// Splits off the first item.
#[inline]
pub(crate) fn split_item(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    match ITEM_LENGTHS[usize::from(*bytes.first()?)] {
        0 => split_long_item(bytes),
        length => bytes.split_at_checked(length.into()),
    }
}

fn split_long_item(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut rest = bytes;
    // Each item takes at least one byte, so the loop ends with the input.
    let mut open_items = 1_u64;
    while open_items > 0 {
        if let length @ 1.. = ITEM_LENGTHS[usize::from(*rest.first()?)] {
            rest = rest.get(length.into()..)?;
            open_items -= 1;
            continue;
        }
        let (major, argument, after) = head(rest)?;
        rest = match major {
            BYTES | TEXT => after.get(usize::try_from(argument).ok()?..)?,
            _ => after,
        };
        let children = match major {
            ARRAY => argument,
            MAP => argument.checked_mul(2)?,
            TAG => 1,
            _ => 0,
        };
        open_items = (open_items - 1).checked_add(children)?;
    }
    bytes.split_at_checked(bytes.len() - rest.len())
}

/// Returns whether the bytes are exactly one item.
pub(crate) fn is_item(bytes: &[u8]) -> bool {
    split_item(bytes).is_some_and(|(_, rest)| rest.is_empty())
}

/// Returns the pairs of a map. Its keys must be in ascending order, as in the canonical encoding.
pub(crate) fn pairs(bytes: &[u8]) -> Option<Vec<Pair<'_>>> {
    let (MAP, count, mut rest) = head(bytes)? else {
        return None;
    };
    let mut pairs: Vec<Pair<'_>> = Vec::with_capacity(count.min(16) as usize);
    for _ in 0..count {
        let (key, after) = split_item(rest)?;
        let (value, after) = split_item(after)?;
        if pairs.last().is_some_and(|(last, _)| *last >= key) {
            return None;
        }
        pairs.push((key, value));
        rest = after;
    }
    rest.is_empty().then_some(pairs)
}

/// Returns the items of an array.
pub(crate) fn array(bytes: &[u8]) -> Option<Vec<&[u8]>> {
    let (ARRAY, count, mut rest) = head(bytes)? else {
        return None;
    };
    let mut items = Vec::new();
    for _ in 0..count {
        let (item, after) = split_item(rest)?;
        items.push(item);
        rest = after;
    }
    rest.is_empty().then_some(items)
}

pub(crate) fn is_set(bytes: &[u8]) -> bool {
    bytes.starts_with(SET_TAG)
}

/// Returns the elements of a set.
pub(crate) fn elements(bytes: &[u8]) -> Option<Vec<&[u8]>> {
    array(bytes.strip_prefix(SET_TAG)?)
}

/// Iterates over the elements of a set or the items of an array, given a well-formed item.
pub(crate) fn members(bytes: &[u8]) -> Option<impl Iterator<Item = &[u8]>> {
    let (ARRAY, _, mut rest) = head(bytes.strip_prefix(SET_TAG).unwrap_or(bytes))? else {
        return None;
    };
    Some(core::iter::from_fn(move || {
        let member;
        (member, rest) = split_item(rest)?;
        Some(member)
    }))
}

pub(crate) fn text(bytes: &[u8]) -> Option<&str> {
    let (TEXT, length, rest) = head(bytes)? else {
        return None;
    };
    str::from_utf8(rest).ok().filter(|text| text.len() as u64 == length)
}

/// Returns the bytes of a well-formed text, also of one with half a surrogate pair (tag 273).
pub(crate) fn text_bytes(bytes: &[u8]) -> Option<&[u8]> {
    match head(bytes)? {
        (TEXT, _, text) => Some(text),
        (TAG, 273, tagged) => Some(head(tagged)?.2),
        _ => None,
    }
}

/// Returns the value of an integer or a float.
pub(crate) fn number(bytes: &[u8]) -> Option<f64> {
    let (major, argument, []) = head(bytes)? else {
        return None;
    };
    match (major, bytes.len()) {
        (UNSIGNED, _) => Some(argument as f64),
        (NEGATIVE, _) => Some(-1.0 - argument as f64),
        (SIMPLE, 3) => Some(from_half(argument as u16)),
        (SIMPLE, 5) => Some(f32::from_bits(argument as u32).into()),
        (SIMPLE, 9) => Some(f64::from_bits(argument)),
        _ => None,
    }
}

/// Converts a float of 16 bits (RFC 8949, appendix D).
fn from_half(bits: u16) -> f64 {
    let (exponent, fraction) = (bits >> 10 & 0x1f, bits & 0x3ff);
    let magnitude = match exponent {
        0x1f if fraction == 0 => f64::INFINITY,
        0x1f => f64::NAN,
        0 => f64::from(fraction) / f64::from(1 << 24),
        _ => f64::from(fraction + 0x400) * f64::from(1 << exponent) / f64::from(1 << 25),
    };
    if bits >> 15 == 1 { -magnitude } else { magnitude }
}

/// Appends a head in its shortest form.
pub(crate) fn write_head(major: u8, argument: usize, out: &mut Vec<u8>) {
    let (first, width) = match argument {
        0..24 => (argument as u8, 0),
        24..0x100 => (24, 1),
        0x100..0x1_0000 => (25, 2),
        // No length exceeds 32 bits, because no value does.
        _ => (26, 4),
    };
    out.push(major << 5 | first);
    out.extend_from_slice(&(argument as u32).to_be_bytes()[4 - width..]);
}

pub(crate) fn encode_text(text: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() + 3);
    write_head(TEXT, text.len(), &mut out);
    out.extend_from_slice(text.as_bytes());
    out
}

/// Encodes a map of pairs that are sorted by their keys.
pub(crate) fn encode_map(pairs: &[Pair<'_>]) -> Vec<u8> {
    let mut out = Vec::new();
    write_head(MAP, pairs.len(), &mut out);
    for (key, value) in pairs {
        out.extend_from_slice(key);
        out.extend_from_slice(value);
    }
    out
}

/// Encodes the set of the keys of these pairs.
pub(crate) fn encode_set(pairs: &[Pair<'_>]) -> Vec<u8> {
    let mut out = SET_TAG.to_vec();
    write_head(ARRAY, pairs.len(), &mut out);
    pairs.iter().for_each(|(element, _)| out.extend_from_slice(element));
    out
}
