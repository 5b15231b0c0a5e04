//! Files: values of any size, whose bytes stay outside the entries (PROTOCOL.md, section 9).
//!
//! The value of an entry is only a short [`Reference`], so sessions and packs know nothing of
//! files. The bytes are split into *parts*, which a device fetches when they are read. Its
//! [`Catalog`] lists the parts on its disk, and decides which files may leave it.
//!
//! Architecture invariant: no part is used or stored before [`Reference::verifies`] has accepted
//! it.

mod catalog;
mod reference;

pub use catalog::{BUCKETS, CONFIRMATION_LIFETIME, Catalog, FileRecord, Update};
pub use gossipstore_relay_protocol::mailbox::FileId;
pub use reference::{CHUNK_BYTES, FILE_BYTES_MAX, FileKey, Reference};
