//! Mailboxes: encrypted copies of a store at relays, which bring members up to date while no other
//! member is online (PROTOCOL.md, section 7).
//!
//! # Example
//!
//! A mailbox is a list of immutable, encrypted *packs*. Ada and Ben are never online together.
//!
//! ```text
//! pack  signer  parent  events        version vector
//! 1     Ada     none    A1 to A50     {A: 50}
//! 2     Ben     1       B1 to B3      {A: 50, B: 3}
//! ```
//!
//! 1. Ada finds an empty list. She uploads a *key pack*, which has a new key encrypted to each
//!    member and invitation. Then she uploads pack 1, encrypted with that key.
//! 2. Ben lists the mailbox, opens the key pack, and decrypts each header. That has the counts
//!    beyond the parent's version vector. He lacks the events of pack 1, so he downloads it and
//!    replays it like a session. Then he uploads only his own events.
//! 3. Ada comes back. She has pack 1 already, and downloads only pack 2.
//! 4. When the list has grown, any writer uploads one pack that replaces several. The relay cannot
//!    merge them, because it has no key.
//! 5. Ada removes Ben. Her removal lists pack 2, which therefore stays valid. Later packs by Ben
//!    are ignored, and her next pack uses the key of a new key pack, which leaves him out.
//!
//! [`Packs`] makes these decisions, and does no I/O. `gossipstore_net::mailbox` sends the requests.

mod header;
mod key_pack;
mod keyring;
mod known_list;
mod packs;
mod released;
mod summary;

pub use gossipstore_relay_protocol::{list::*, mailbox::*};
pub use key_pack::KeyId;
pub use keyring::Keyring;
pub use known_list::KnownList;
pub use packs::{Defect, Pack, Packs, Retirement, Rotation, Sealed, Spooled, Upload};
pub use summary::VERSION as PACK_VERSION;
