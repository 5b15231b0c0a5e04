//! Mailboxes: encrypted copies of a store at relays, which bring members up to date while no other
//! member is online (PROTOCOL.md, section 7).

mod header;
mod key_pack;
mod keyring;
mod known_list;
mod packs;
mod summary;

pub use gossipstore_relay_protocol::{list::*, mailbox::*};
pub use key_pack::KeyId;
pub use keyring::Keyring;
pub use known_list::KnownList;
pub use packs::{Defect, Pack, Packs, Rotation, Sealed, Spooled, Upload};
