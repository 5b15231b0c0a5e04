//! Mailboxes: encrypted copies of a store at relays, which bring members up to date while no other
//! member is online (PROTOCOL.md, section 7).

mod cipher;
mod packs;
mod recorder;

pub use cipher::PackReader;
pub use gossipstore_relay_protocol::mailbox::{
    AccessKey, Action, AnswerChecksum, CHECKSUM_BYTES, ListDigest, ListFlags, Listed, Listing, Locator,
    NAMED_FILES_MAX, PACKS_MAX, PART_BYTES_MAX, PackId, Part, REQUEST_BYTES_MAX, Request, STATUS_OUTDATED,
    SUMMARY_BYTES_MAX, read_list,
};
pub use packs::{Defect, Pack, Packs, Spooled, Upload};
pub use recorder::Recorder;
