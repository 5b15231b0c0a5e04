//! Reading and writing primitive values: bytes, varints and text.

use alloc::vec::Vec;

/// Reads from a slice, never beyond its end.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Starts at the first byte.
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    /// Returns whether all bytes have been read.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the unread bytes.
    #[inline]
    pub fn rest(self) -> &'a [u8] {
        self.rest
    }

    /// Checks that all bytes have been read.
    #[inline]
    pub fn finish(self) -> Result<(), DecodeError> {
        if self.is_empty() {
            Ok(())
        } else {
            Err(DecodeError::Trailing { bytes: self.rest.len() })
        }
    }

    /// Reads one byte.
    #[inline]
    pub fn byte(&mut self) -> Result<u8, DecodeError> {
        let [byte] = self.array()?;
        Ok(byte)
    }

    /// Reads `N` bytes.
    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (array, rest) = self.rest.split_first_chunk().ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(*array)
    }

    /// Reads `length` bytes without copying them.
    #[inline]
    pub fn take(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(DecodeError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads an unsigned LEB128 number in its shortest form.
    pub fn varint(&mut self) -> Result<u64, DecodeError> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            if (bits << shift) >> shift != bits {
                return Err(DecodeError::OutOfRange("varint"));
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                // Each number has exactly one encoding, so that equal frames have equal bytes.
                return if byte == 0 && shift > 0 {
                    Err(DecodeError::OutOfRange("varint"))
                } else {
                    Ok(value)
                };
            }
        }
        Err(DecodeError::OutOfRange("varint"))
    }

    /// Reads text that is preceded by its length in bytes.
    pub fn text(&mut self, bytes_max: usize) -> Result<&'a str, DecodeError> {
        let length = self.length("text", bytes_max)?;
        core::str::from_utf8(self.take(length)?).map_err(|_| DecodeError::OutOfRange("text"))
    }

    /// Reads a length or count and checks it against its bound. `field` names it in the error.
    pub fn length(&mut self, field: &'static str, max: usize) -> Result<usize, DecodeError> {
        let length = self.varint()?;
        usize::try_from(length)
            .ok()
            .filter(|length| *length <= max)
            .ok_or(DecodeError::TooLong {
                field,
                length,
                max: max as u64,
            })
    }
}

/// Why a [`Reader`] cannot read a value.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    /// The message ends too early.
    #[error("the message ends too early")]
    Truncated,
    /// Surplus bytes follow the end of the message.
    #[error("{bytes} surplus bytes follow the end of the message")]
    Trailing {
        /// The number of surplus bytes.
        bytes: usize,
    },
    /// A length or count exceeds its bound.
    #[error("{field}: {length} exceeds the bound of {max}")]
    TooLong {
        /// The part of the message that is too long.
        field: &'static str,
        /// The length that the message announces.
        length: u64,
        /// The greatest length allowed.
        max: u64,
    },
    /// A number is not valid at its position. The text names the field.
    #[error("{0} is out of range")]
    OutOfRange(&'static str),
}

/// Maps signed to unsigned numbers so that numbers near 0 stay small.
#[inline]
pub fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// Reverses [`zigzag`].
#[inline]
pub fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

/// Appends primitive values to a buffer.
pub trait Writer {
    /// Appends one byte.
    fn byte(&mut self, byte: u8);

    /// Appends bytes without their length.
    fn put(&mut self, bytes: &[u8]);

    /// Appends an unsigned LEB128 number in its shortest form.
    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.byte(value as u8 | 0x80);
            value >>= 7;
        }
        self.byte(value as u8);
    }

    /// Appends text, preceded by its length in bytes.
    fn text(&mut self, text: &str) {
        self.varint(text.len() as u64);
        self.put(text.as_bytes());
    }
}

impl Writer for Vec<u8> {
    #[inline]
    fn byte(&mut self, byte: u8) {
        self.push(byte);
    }

    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_and_signed_numbers_round_trip() {
        for value in [
            0,
            1,
            127,
            128,
            16_383,
            16_384,
            u64::from(u32::MAX),
            u64::MAX - 1,
            u64::MAX,
        ] {
            let mut bytes = Vec::new();
            bytes.varint(value);
            bytes.varint(zigzag(value as i64));
            let mut reader = Reader::new(&bytes);
            assert_eq!(reader.varint(), Ok(value));
            assert_eq!(reader.varint().map(unzigzag), Ok(value as i64));
            assert_eq!(reader.finish(), Ok(()));
        }
    }

    #[test]
    fn rejects_malformed_varints() {
        for bytes in [
            &[0x80][..],
            &[0x80, 0x00],
            &[0xff; 10],
            &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02],
        ] {
            assert!(Reader::new(bytes).varint().is_err(), "{bytes:?}");
        }
    }

    #[test]
    fn rejects_a_length_above_its_bound() {
        let mut bytes = Vec::new();
        bytes.varint(u64::MAX);
        let length = Reader::new(&bytes).length("keys", 10);
        assert_eq!(
            length,
            Err(DecodeError::TooLong {
                field: "keys",
                length: u64::MAX,
                max: 10
            })
        );
        assert_eq!(Reader::new(&[1]).take(2), Err(DecodeError::Truncated));
    }
}
