//! Mailboxes: encrypted copies of a store at relays, which bring members up to date while no other
//! member is online (PROTOCOL.md, section 7).

mod cipher;
mod header;
mod key_pack;
mod keyring;
mod packs;
mod recorder;

pub use cipher::PackReader;
pub use gossipstore_relay_protocol::{list::*, mailbox::*};
pub use header::PackBytes;
pub use key_pack::KeyId;
pub use keyring::Keyring;
pub use packs::{Defect, Pack, Packs, Rotation, Sealed, Spooled, Upload};
pub use recorder::Recorder;
