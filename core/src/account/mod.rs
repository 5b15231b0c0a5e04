//! Accounts: one person with many devices and many stores (PROTOCOL.md, section 13).
//!
//! An account is an ordinary store whose membership log has a sealed *note* for each store of the
//! person. Devices share keys that can be replaced. Only the [`Root`] replaces them, and no device
//! keeps it.
//!
//! Architecture invariant: `account` has values and computations only, like `membership`.

mod entry;
mod note;
mod released;
mod root;

pub use entry::{Entry, EntryHead, Slot};
pub use note::Note;
pub use released::text_of_cbor_hint;
pub use root::Root;
