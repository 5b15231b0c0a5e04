//! Packs: the events between two states of a store, as bytes (PROTOCOL.md, "Packs"). Mailboxes keep
//! them encrypted, and a backup is one without encryption.
//!
//! ```text
//! pack    = session | segments, index          each of them a chunk: compressed, then sealed
//! segment = bundles, session
//! ```
//!
//! A segment leads to a sync point, and the last one to the present state. Its bundles have most of
//! its live events, and its recorded session makes them visible. The index has the dots and the
//! hash of each chunk. So a reader downloads only the chunks that it lacks, and can trust each at
//! once.

mod backup;
mod bundler;
mod cipher;
mod compression;
mod index;
mod reader;
mod recorder;
mod rescue;

pub use backup::{Backup, BackupError, Export, Import};
pub(crate) use cipher::PackCipher;
pub use reader::{Chunk, PackReader, PackRoot, Span};
pub use recorder::{Recorded, Recorder};
pub use rescue::{Rescue, Rescued, SkippedPart};
