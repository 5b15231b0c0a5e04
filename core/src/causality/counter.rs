//! Counters: the encoding of an author's subtotal under a key, and the sum that a reader gets.
//!
//! Both are CBOR integers in their shortest form, the encoding that the package uses for any
//! integer. So a reader that treats the key as a plain value reads a number. See PROTOCOL.md,
//! section 1, Counters.

use alloc::vec::Vec;

use super::{Entry, Kind, StoredValue, Value};

/// The largest count, which is the largest integer that JavaScript represents exactly.
pub const COUNT_MAX: i64 = (1 << 53) - 1;

/// Clamps a sum to ±[`COUNT_MAX`]. Only concurrent increments can exceed that.
pub fn clamp(sum: i128) -> i64 {
    sum.clamp((-COUNT_MAX).into(), COUNT_MAX.into()) as i64
}

/// Returns whether an amount can be added to a count.
pub fn can_add(count: i64, amount: i64) -> bool {
    (i128::from(count) + i128::from(amount)).abs() <= COUNT_MAX.into()
}

/// Encodes a number as a CBOR integer in its shortest form.
pub fn encode(number: i64) -> Value {
    // CBOR stores a negative number n as -1 - n (RFC 8949, major type 1).
    let (major, argument) = if number < 0 { (1 << 5, !number) } else { (0, number) };
    let argument = argument as u64;
    let mut bytes = Vec::with_capacity(NUMBER_BYTES_MAX);
    let (size, width) = match argument {
        0..24 => (argument as u8, 0),
        24..0x100 => (24, 1),
        0x100..0x1_0000 => (25, 2),
        0x1_0000..0x1_0000_0000 => (26, 4),
        _ => (27, 8),
    };
    bytes.push(major | size);
    bytes.extend_from_slice(&argument.to_be_bytes()[8 - width..]);
    bytes.into()
}

/// Decodes a number. Returns `None` for any bytes that [`encode`] does not produce.
pub fn decode(bytes: &[u8]) -> Option<i64> {
    let (head, rest) = bytes.split_first()?;
    let (width, min) = match head & 0x1f {
        0..24 => (0, 0),
        24 => (1, 24),
        25 => (2, 0x100),
        26 => (4, 0x1_0000),
        27 => (8, 0x1_0000_0000),
        _ => return None,
    };
    if rest.len() != width {
        return None;
    }
    let argument = match width {
        0 => u64::from(head & 0x1f),
        _ => rest.iter().fold(0, |argument, byte| argument << 8 | u64::from(*byte)),
    };
    let argument = i64::try_from(argument).ok().filter(|_| argument >= min)?;
    match head >> 5 {
        0 => Some(argument),
        1 => Some(!argument),
        _ => None,
    }
}

/// Returns the sum of the counters among some siblings, if there are any.
pub(crate) fn sum(siblings: &[Entry]) -> Option<i64> {
    let mut sum = None;
    for entry in siblings.iter().filter(|entry| entry.kind == Kind::Counter) {
        sum.get_or_insert_with(Sum::default).add_stored(&entry.value);
    }
    sum.map(Sum::get)
}

/// The sum of the subtotals of a counter.
#[derive(Clone, Copy, Default, Debug)]
pub struct Sum(i128);

impl Sum {
    /// Adds a subtotal. Bytes that are not a number add nothing; replicas reject them on arrival.
    pub fn add(&mut self, subtotal: &[u8]) {
        // The sum is wider than a subtotal and clamped only at the end, so the order of additions
        // does not matter.
        self.0 += i128::from(decode(subtotal).unwrap_or_default());
    }

    /// Adds a subtotal, as [`Self::add`] does. Counters are never evicted.
    pub fn add_stored(&mut self, subtotal: &StoredValue) {
        if let Some(subtotal) = subtotal.loaded() {
            self.add(subtotal);
        }
    }

    /// Returns the sum, clamped to ±[`COUNT_MAX`].
    pub fn get(self) -> i64 {
        clamp(self.0)
    }
}

/// One head byte and up to eight bytes of number.
const NUMBER_BYTES_MAX: usize = 9;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_round_trip_in_their_shortest_form() {
        for (number, bytes) in [
            (0, &[0x00][..]),
            (23, &[0x17]),
            (24, &[0x18, 24]),
            (255, &[0x18, 255]),
            (256, &[0x19, 1, 0]),
            (65_536, &[0x1a, 0, 1, 0, 0]),
            (1 << 32, &[0x1b, 0, 0, 0, 1, 0, 0, 0, 0]),
            (i64::MAX, &[0x1b, 0x7f, 255, 255, 255, 255, 255, 255, 255]),
            (-1, &[0x20]),
            (-24, &[0x37]),
            (-25, &[0x38, 24]),
            (i64::MIN, &[0x3b, 0x7f, 255, 255, 255, 255, 255, 255, 255]),
        ] {
            assert_eq!(&*encode(number), bytes, "{number}");
            assert_eq!(decode(bytes), Some(number));
        }
    }

    #[test]
    fn rejects_bytes_that_are_not_a_shortest_form_integer() {
        for bytes in [
            &[][..],
            &[0x18, 23],
            &[0x19, 0, 255],
            &[0x1a, 0, 0, 255, 255],
            &[0x1b, 0, 0, 0, 0, 255, 255, 255, 255],
            &[0x1b, 0x80, 0, 0, 0, 0, 0, 0, 0],
            &[0x3b, 0x80, 0, 0, 0, 0, 0, 0, 0],
            &[0x00, 0x00],
            &[0x18],
            &[0x1c],
            &[0x40],
            &[0xf9, 0, 0],
        ] {
            assert_eq!(decode(bytes), None, "{bytes:x?}");
        }
    }

    #[test]
    fn a_sum_does_not_depend_on_the_order_of_additions() {
        let sum = |numbers: &[i64]| {
            let mut sum = Sum::default();
            numbers.iter().for_each(|number| sum.add(&encode(*number)));
            sum.get()
        };
        assert_eq!(sum(&[COUNT_MAX, 1, -2]), COUNT_MAX - 1);
        assert_eq!(sum(&[-2, 1, COUNT_MAX]), COUNT_MAX - 1);
        assert_eq!(sum(&[i64::MAX, i64::MAX]), COUNT_MAX);
        assert_eq!(sum(&[i64::MIN, -1]), -COUNT_MAX);
    }
}
