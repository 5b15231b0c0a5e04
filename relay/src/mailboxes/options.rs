//! The options for the mailboxes of a relay.

use std::time::Duration;

use crate::storage::Storage;

const MIB: u64 = 1024 * 1024;
const GIB: u64 = 1024 * MIB;

/// The options for the mailboxes of a relay.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MailboxOptions {
    /// Where they are kept.
    pub storage: Storage,
    /// Maximum size of one mailbox without its files, in bytes.
    pub mailbox_bytes: u64,
    /// Maximum size of the files of one mailbox, in bytes.
    pub files_bytes: u64,
    /// Maximum size of all that the subject of a token has stored, in bytes.
    pub subject_bytes: u64,
    /// Maximum size of all mailboxes, in bytes.
    pub total_bytes: u64,
    /// Time after which a mailbox that nobody has read is deleted. Without it, a mailbox goes only
    /// if the relay is full and nobody has read it for 90 days.
    pub deadline: Option<Duration>,
}

impl MailboxOptions {
    /// Returns the default limits for mailboxes in a folder.
    pub fn new(data: std::path::PathBuf) -> Self {
        Self {
            storage: Storage::Folder(data),
            // Enough for a store of half this size whose entries are all overwritten.
            mailbox_bytes: 512 * MIB,
            files_bytes: 2 * GIB,
            subject_bytes: GIB,
            total_bytes: 16 * GIB,
            deadline: None,
        }
    }
}
