//! Reading and writing primitive values: bytes, varints and text.

use alloc::vec::Vec;

use super::WireError;

/// Reads from a slice, never beyond its end.
#[derive(Clone, Debug)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn rest(self) -> &'a [u8] {
        self.rest
    }

    pub(crate) fn finish(self) -> Result<(), WireError> {
        if self.is_empty() {
            Ok(())
        } else {
            Err(WireError::Trailing { bytes: self.rest.len() })
        }
    }

    pub(crate) fn byte(&mut self) -> Result<u8, WireError> {
        let [byte] = self.array()?;
        Ok(byte)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], WireError> {
        let (array, rest) = self.rest.split_first_chunk().ok_or(WireError::Truncated)?;
        self.rest = rest;
        Ok(*array)
    }

    pub(crate) fn take(&mut self, length: usize) -> Result<&'a [u8], WireError> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(WireError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    pub(crate) fn varint(&mut self) -> Result<u64, WireError> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            if (bits << shift) >> shift != bits {
                return Err(WireError::OutOfRange("varint"));
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                // Each number has exactly one encoding, so that equal frames have equal bytes.
                return if byte == 0 && shift > 0 {
                    Err(WireError::OutOfRange("varint"))
                } else {
                    Ok(value)
                };
            }
        }
        Err(WireError::OutOfRange("varint"))
    }

    /// Reads text that is preceded by its length in bytes.
    pub(crate) fn text(&mut self, bytes_max: usize) -> Result<&'a str, WireError> {
        let length = self.length("text", bytes_max)?;
        core::str::from_utf8(self.take(length)?).map_err(|_| WireError::OutOfRange("text"))
    }

    /// Reads a length or count and checks it against its bound. `what` names it in the error.
    pub(crate) fn length(&mut self, what: &'static str, max: usize) -> Result<usize, WireError> {
        let length = self.varint()?;
        usize::try_from(length)
            .ok()
            .filter(|length| *length <= max)
            .ok_or(WireError::TooLong {
                what,
                length,
                max: max as u64,
            })
    }
}

/// Maps signed to unsigned numbers so that numbers near 0 stay small.
pub(crate) fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// Reverses [`zigzag`].
pub(crate) fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

/// Appends primitive values to a buffer.
pub(crate) trait Writer {
    fn byte(&mut self, byte: u8);
    fn put(&mut self, bytes: &[u8]);

    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.byte(value as u8 | 0x80);
            value >>= 7;
        }
        self.byte(value as u8);
    }

    fn text(&mut self, text: &str) {
        self.varint(text.len() as u64);
        self.put(text.as_bytes());
    }
}

impl Writer for Vec<u8> {
    fn byte(&mut self, byte: u8) {
        self.push(byte);
    }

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
            Err(WireError::TooLong {
                what: "keys",
                length: u64::MAX,
                max: 10
            })
        );
        assert_eq!(Reader::new(&[1]).take(2), Err(WireError::Truncated));
    }
}
