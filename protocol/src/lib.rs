//! The messages between members and relays. Both sides use this crate, so the relay does not depend
//! on the replica.
//!
//! * [`mailbox`]: requests to mailboxes, and their responses.
//! * [`list`]: the part of them by which logs are merged.
//! * [`members`]: the membership log, which assigns the roles.
//! * [`admission`]: tokens, for relays that serve only the users of one application.
//! * [`relay_url`]: conversion between the URL of a relay and its multiaddress.
//! * `rendezvous`: libp2p's rendezvous messages, with the feature of that name.
//! * [`bytes`]: the primitive encodings, which the replica's formats use, too.
//! * [`ordered`]: sorted maps and sets, for the log and for the replica.

#![no_std]

extern crate alloc;

pub mod admission;
pub mod bytes;
pub mod list;
mod log_offer;
pub mod mailbox;
pub mod members;
pub mod ordered;
pub mod relay_url;
#[cfg(feature = "rendezvous")]
pub mod rendezvous;
