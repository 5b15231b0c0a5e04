//! Sort keys: an encoding of values whose bytes sort in the order of queries (PROTOCOL.md,
//! "Queries"). `wasm/ts/queries/sort-key.ts` makes the same bytes.

use alloc::vec::Vec;

use super::KeyRange;
use crate::rows::cbor;

/// How many bytes of a value count for its order. It bounds the memory of an index.
const SIGNIFICANT_BYTES_MAX: usize = 1024;

const NULL: u8 = 1;
const FALSE: u8 = 2;
const TRUE: u8 = 3;
const NUMBER: u8 = 4;
const NEGATIVE_BIGINT: u8 = 5;
const BIGINT: u8 = 6;
const DATE: u8 = 7;
const TEXT: u8 = 8;
const OTHER: u8 = 9;

const TAG_DATE: u64 = 1;
const TAG_BIGINT: u64 = 2;
const TAG_NEGATIVE_BIGINT: u64 = 3;
/// Text with half a surrogate pair.
const TAG_WTF8: u64 = 273;

/// Appends the sort key of a CBOR value; `None` is a missing one. No sort key begins with another
/// one, so several can be joined.
pub fn write_sort_key(value: Option<&[u8]>, out: &mut Vec<u8>) {
    let value = value.unwrap_or(cbor::UNDEFINED);
    // The most frequent values, without a look at their heads.
    match *value {
        [0x60..0x78, ..] => write_escaped(TEXT, &value[1..], out),
        [small @ 0..24] => write_number(NUMBER, small.into(), out),
        [0xfb, a, b, c, d, e, f, g, h] => write_number(NUMBER, f64::from_be_bytes([a, b, c, d, e, f, g, h]), out),
        _ => write_other(value, out),
    }
}

fn write_other(value: &[u8], out: &mut Vec<u8>) {
    if let Some(number) = cbor::number(value) {
        return write_number(NUMBER, number, out);
    }
    let (major, argument, rest) = cbor::head(value).unwrap_or_default();
    let tagged_bytes = cbor::head(rest).filter(|(major, ..)| *major == cbor::BYTES);
    match (major, argument, tagged_bytes, cbor::number(rest)) {
        (cbor::SIMPLE, 20, ..) => out.push(FALSE),
        (cbor::SIMPLE, 21, ..) => out.push(TRUE),
        (cbor::SIMPLE, 22 | 23, ..) => out.push(NULL),
        (cbor::TEXT, ..) => write_escaped(TEXT, rest, out),
        (cbor::TAG, TAG_WTF8, Some((.., text)), _) => write_escaped(TEXT, text, out),
        (cbor::TAG, TAG_DATE, _, Some(seconds)) => write_number(DATE, seconds, out),
        (cbor::TAG, TAG_BIGINT, Some((.., digits)), _) => write_bigint(BIGINT, digits, 0, out),
        (cbor::TAG, TAG_NEGATIVE_BIGINT, Some((.., digits)), _) => write_bigint(NEGATIVE_BIGINT, digits, 0xff, out),
        _ => write_escaped(OTHER, value, out),
    }
}

/// Returns the range of the sort keys that can be compared with one, if its type has an order. NaN
/// and invalid dates are in no range.
pub fn range_of_type(key: &[u8]) -> Option<KeyRange> {
    let before_nan = |rank| [[rank].as_slice(), &[u8::MAX; 8]].concat();
    let (first, until) = match *key.first()? {
        FALSE | TRUE => (FALSE, [NUMBER].into()),
        rank @ (NUMBER | DATE) => (rank, before_nan(rank)),
        NEGATIVE_BIGINT | BIGINT => (NEGATIVE_BIGINT, [DATE].into()),
        TEXT => (TEXT, [OTHER].into()),
        _ => return None,
    };
    (*key < until[..]).then(|| ([first].into(), until))
}

/// Writes a float so that its bytes sort like the number. -0 equals 0, and NaN comes last.
fn write_number(rank: u8, number: f64, out: &mut Vec<u8>) {
    let bits = match number {
        number if number.is_nan() => u64::MAX,
        number if number < 0.0 => !number.to_bits(),
        number => number.to_bits() | 1 << 63,
    };
    let mut key = [rank; 9];
    key[1..].copy_from_slice(&bits.to_be_bytes());
    out.extend_from_slice(&key);
}

/// Writes length and digits. `mask` inverts both for a negative number.
fn write_bigint(rank: u8, digits: &[u8], mask: u8, out: &mut Vec<u8>) {
    let length = (digits.len() as u32).to_be_bytes();
    let digits = digits.iter().take(SIGNIFICANT_BYTES_MAX);
    out.push(rank);
    out.extend(length.iter().chain(digits).map(|byte| byte ^ mask));
}

/// Writes bytes that end with 0. The bytes 0 and 1 become 1, 1 and 1, 2.
fn write_escaped(rank: u8, bytes: &[u8], out: &mut Vec<u8>) {
    // A value that is truncated gets another byte, so that it does not equal its beginning.
    let mark = (bytes.len() > SIGNIFICANT_BYTES_MAX).then_some(&0);
    out.push(rank);
    // In wasm, a copy is a call of the host, which takes longer than a few bytes do.
    if mark.is_none() && bytes.len() > 16 && bytes.iter().all(|byte| *byte > 1) {
        out.extend_from_slice(bytes);
    } else {
        for byte in bytes.iter().take(SIGNIFICANT_BYTES_MAX).chain(mark) {
            match byte {
                0 | 1 => out.extend([1, byte + 1]),
                _ => out.push(*byte),
            }
        }
    }
    out.push(0);
}
