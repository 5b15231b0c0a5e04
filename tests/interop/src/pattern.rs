//! The test data. Each byte depends on its position, so that the tests detect lost, duplicated and
//! swapped bytes. `pattern.ts` generates the same data.

/// Fills `buffer` with the pattern, from position `start` on.
pub(crate) fn fill(start: usize, buffer: &mut [u8]) {
    for (offset, byte) in buffer.iter_mut().enumerate() {
        *byte = byte_at(start + offset);
    }
}

/// Compares bytes with the pattern from position `start` on. Returns the position of the first
/// difference.
pub(crate) fn find_mismatch(start: usize, bytes: &[u8]) -> Option<usize> {
    let positions = start..;
    positions
        .zip(bytes)
        .find(|(position, byte)| byte_at(*position) != **byte)
        .map(|(position, _)| position)
}

fn byte_at(position: usize) -> u8 {
    // Fibonacci hashing: 2³² divided by the golden ratio. The upper bits of its multiples differ as
    // much as possible.
    ((position as u32).wrapping_mul(0x9e37_79b1) >> 24) as u8
}
