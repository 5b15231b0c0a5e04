//! The fuzz targets, one module each. Each `run` takes arbitrary bytes and must return.
//!
//! * [`frame`] decodes the bytes as messages of peers and callers.
//! * [`session`] plays them as a hostile network around a replica.
//! * [`batch`] plays them as a disk that has lost or altered data.
//! * [`cache`] plays them as calls of the LRU cache.
//! * [`membership`] decodes them as an invitation, and plays them as operations of the [`log`].
//! * [`pack`] reads them as a compressed pack.
//! * [`rows`] plays them as forged entries and writes of rows.
//!
//! All but `frame` and `pack` read their input as a script from a [`tape`]. Reading a tape
//! never fails, so any bytes are a valid script. [`checks`] examines a
//! replica after it.
//!
//! The binaries in `fuzz_targets` pass libFuzzer's inputs to `run`, and `tests/replay.rs` passes
//! the stored ones.

#![forbid(unsafe_code)]

pub mod batch;
pub mod cache;
pub mod checks;
pub mod frame;
pub mod log;
pub mod membership;
pub mod pack;
pub mod rows;
pub mod session;
pub mod tape;

/// A target: its name and its function.
pub type Target = (&'static str, fn(&[u8]));

/// All targets.
pub const TARGETS: [Target; 7] = [
    ("batch", batch::run),
    ("cache", cache::run),
    ("frame", frame::run),
    ("membership", membership::run),
    ("pack", pack::run),
    ("rows", rows::run),
    ("session", session::run),
];
