//! Reads the input as a pack that a hostile writer has signed, and as a backup.

use gossipstore_core::{
    pack::Chunk,
    testing::{Driver, read_plain_pack},
};

use crate::checks::{check, check_works, crash};

/// By how much PROTOCOL.md lets a pack expand.
const RATIO_MAX: usize = 16;

/// Replays the pack, and checks the replica after it.
pub fn run(input: &[u8]) {
    let mut driver = Driver::new(1);
    let _ = driver.import(input);
    let Ok(chunks) = read_plain_pack(input) else { return };
    let length = |chunk: &Chunk| match chunk {
        Chunk::Bundle { text, .. } => text.len(),
        Chunk::Session(recording) => recording.frames.len(),
    };
    assert!(chunks.iter().map(length).sum::<usize>() <= RATIO_MAX * input.len());
    for chunk in chunks {
        let before = driver.replica.digest();
        let is_visible = driver.replay(chunk.into()) == Ok(true);
        assert!(is_visible || driver.replica.digest() == before);
    }
    check(&driver);
    crash(&mut driver, 2);
    check_works(&mut driver);
}
