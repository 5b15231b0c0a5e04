//! A script read from arbitrary bytes.

/// A reader of bytes that returns zeros past the end. Any input is therefore a complete script, and
/// a change at one position does not alter the meaning of the bytes before it.
#[derive(Clone, Debug)]
pub struct Tape<'a> {
    rest: &'a [u8],
}

impl<'a> Tape<'a> {
    /// Starts at the first byte.
    pub fn new(script: &'a [u8]) -> Self {
        Self { rest: script }
    }

    /// Returns whether all bytes were read.
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads one byte.
    pub fn byte(&mut self) -> u8 {
        let Some((byte, rest)) = self.rest.split_first() else {
            return 0;
        };
        self.rest = rest;
        *byte
    }

    /// Reads a number below `end` from one byte.
    pub fn below(&mut self, end: usize) -> usize {
        usize::from(self.byte()) % end
    }

    /// Reads two bytes as a little-endian number.
    pub fn short(&mut self) -> u16 {
        u16::from_le_bytes([self.byte(), self.byte()])
    }

    /// Reads a number of any size: first the number of its significant bits, then 8 bytes for them.
    /// Small numbers and the edges of the range are therefore frequent.
    pub fn number(&mut self) -> u64 {
        let bits = self.below(65) as u32;
        let number = u64::from_le_bytes([(); 8].map(|()| self.byte()));
        number & u64::MAX.checked_shr(64 - bits).unwrap_or(0)
    }

    /// Reads a length of two bytes, then as many bytes, or all that are left.
    pub fn bytes(&mut self) -> &'a [u8] {
        let length = usize::from(self.short()).min(self.rest.len());
        let (bytes, rest) = self.rest.split_at(length);
        self.rest = rest;
        bytes
    }
}

/// Writes bytes in the form that [`Tape::bytes`] reads.
pub fn write_bytes(bytes: &[u8], script: &mut Vec<u8>) {
    let length = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
    script.extend_from_slice(&length.to_le_bytes());
    script.extend_from_slice(&bytes[..usize::from(length)]);
}
