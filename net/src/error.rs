//! Errors of opening, writing to and importing into a store.

use gossipstore_core::{
    disk::{DiskError, FORMAT},
    membership::relay_url,
    pack::BackupError,
    replica::{CommandError, Key, OpeningError},
    roster::MemberError,
    rows::RowKey,
    wire::PRESENCE_BYTES_MAX,
};

/// Why a store could not be opened. Nothing was started.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// The name is empty.
    #[error("the store's name is empty; use a non-empty name")]
    EmptyName,
    /// The member's name is too long.
    #[error("{}", MemberError::NameTooLong)]
    MemberNameTooLong,
    /// More relays were given than a node connects to.
    #[error("{count} relays were given; at most {max} are allowed, and two or three are enough")]
    TooManyRelays {
        /// The number of relays given.
        count: usize,
        /// The number of relays allowed.
        max: usize,
    },
    /// A relay's address cannot be used.
    #[error("the relay address `{}` cannot be used: {reason}", relay_url::quotable(address))]
    InvalidRelayAddress {
        /// The address as it was given.
        address: String,
        /// The problem with the address, and an example of a valid one.
        reason: String,
    },
    /// The stored data is damaged. It was left unchanged.
    #[error(
        "the stored data of this store cannot be read: {reason}; save the readable part with `rescue`, then delete the store and start over with the data of other members"
    )]
    Damaged {
        /// The problem that was found.
        reason: String,
    },
    /// A newer version has written the stored data, in the format that the error names. It was left
    /// unchanged.
    #[error(
        "the stored data of this store cannot be read: {0}; update GossipStore, and the store opens with all its data"
    )]
    NewerFormat(DiskError),
    /// The storage cannot be read at present. Its contents were left unchanged.
    #[error(
        "the stored data of this store cannot be read at present and was left unchanged: {0}; try to open the store again"
    )]
    Unreachable(StorageError),
    /// A different store is already stored under this name, or the same for another member. It was
    /// left unchanged.
    #[error(
        "the name `{name}` is taken on this device, by a different store or by another member's copy; choose another name for this one"
    )]
    NameTaken {
        /// The name that is taken.
        name: String,
    },
    /// The storage could not save the membership record (the secrets and the relays).
    #[error("the store cannot be saved on this device: {0}")]
    StorageUnavailable(StorageError),
    /// The system did not provide random bytes or a socket.
    #[error("the system did not provide a resource that the node needs: {reason}")]
    System {
        /// The system's error message.
        reason: String,
    },
}

impl From<OpeningError> for OpenError {
    fn from(error: OpeningError) -> Self {
        match error {
            OpeningError::Disk(error @ DiskError::Format(format)) if format > FORMAT => Self::NewerFormat(error),
            OpeningError::Disk(error @ DiskError::RowVersion(_)) => Self::NewerFormat(error),
            error => damaged(&error),
        }
    }
}

impl From<DiskError> for OpenError {
    fn from(error: DiskError) -> Self {
        OpeningError::Disk(error).into()
    }
}

/// Why a store has ended. All its waiting and later calls fail with the same reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Ended {
    /// A caller has closed the store, or has dropped its node.
    #[error("the store is closed; open it again")]
    Closed,
    /// Another process has taken over the storage. A caller of
    /// [`Handle::call`](crate::Handle::call) repeats its request there. Peers may already have
    /// received a write made with [`Handle::command`](crate::Handle::command).
    #[error("another process has taken over the store; open it again")]
    Superseded,
    /// The stored data was deleted while the store was open.
    #[error(
        "the stored data was deleted while the store was open; open it again, and it fetches the data of other members"
    )]
    StorageLost,
}

/// Why a write did not succeed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The replica refused the command. The inner error says whether anything was changed.
    #[error("{0}")]
    Command(#[from] CommandError),
    /// The store has ended, before the call or before its write was durable.
    #[error(transparent)]
    Ended(#[from] Ended),
    /// Another replica could not be merged: it sent invalid data or stopped responding. Part of its
    /// data may have been merged.
    #[error("the other replica could not be merged; try again")]
    MergeFailed,
    /// The storage cannot be read at present.
    #[error("the stored data cannot be read at present: {reason}")]
    Unreadable {
        /// The system's error message.
        reason: String,
    },
    /// The value is missing or damaged in the storage. It is fetched from the next peer that has
    /// it.
    #[error(
        "the value of \"{key}\" is damaged on this device; it will be fetched from the next peer that has it, or write a new value"
    )]
    ValueLost {
        /// The key of the value.
        key: Key,
    },
    /// The first sync has not brought a value yet, and no source of it can be reached.
    #[error(
        "{} has not arrived yet; try again when a member or a mailbox that has it is in reach",
        value_name(key)
    )]
    ValueNotArrived {
        /// The key of the value.
        key: Key,
    },
    /// No member or mailbox that can be reached has the bytes of a file.
    #[error(
        "the bytes of the file are not on this device, and no mailbox or connected member has them; try again when the device that added it is online"
    )]
    FileUnavailable,
    /// A file is larger than [`FILE_BYTES_MAX`](gossipstore_core::files::FILE_BYTES_MAX).
    #[error("a file may have up to 8 GiB; split it")]
    FileTooLarge,
    /// The keys and values of the store exceed 960 MiB, so no import could read its backup.
    #[error("a backup may have up to 960 MiB beside files; store large values as files")]
    BackupTooLarge,
    /// The bytes that were added do not make the file that they were given for.
    #[error("the bytes of the file are incomplete or have changed; add it again")]
    FileDamaged,
    /// The presence value of a tab is longer than [`PRESENCE_BYTES_MAX`]. Nothing was changed.
    #[error(
        "the presence value takes {bytes} bytes; at most {PRESENCE_BYTES_MAX} are allowed: store large data under a key and share the key"
    )]
    PresenceTooLarge {
        /// The length of the value in bytes.
        bytes: usize,
    },
}

impl From<StorageError> for StoreError {
    fn from(error: StorageError) -> Self {
        match error.ended() {
            Some(ended) => ended.into(),
            None => Self::Unreadable {
                reason: error.to_string(),
            },
        }
    }
}

/// Why a file could not be imported.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ImportError {
    /// The file is damaged or is not an export. Nothing was changed.
    #[error("{0}")]
    File(#[source] BackupError),
    /// The system did not provide random bytes. Nothing was changed.
    #[error("the system did not provide random bytes: {reason}")]
    System {
        /// The system's error message.
        reason: String,
    },
    /// The file is the backup of another store, and this one has data. Nothing was changed.
    #[error(
        "this is the backup of another store, and nothing was changed; to replace the data for all members nevertheless, pass `fromOtherStore: true` (command line: --from-other-store)"
    )]
    OtherStore,
    /// The file has pruned rows, which no admin of this store has allowed. Nothing was changed.
    #[error(
        "the backup has rows in a format that this store does not use yet, and nothing was changed; let an admin import it"
    )]
    NeedsAdmin,
    /// The file was read, but merging it into the store failed.
    #[error("{0}")]
    Store(#[from] StoreError),
}

/// Makes the error for stored data that is damaged.
pub(crate) fn damaged(reason: &impl ToString) -> OpenError {
    let reason = reason.to_string();
    OpenError::Damaged { reason }
}

/// Makes the error for a resource that the system did not provide.
pub(crate) fn system_error(error: &impl ToString) -> OpenError {
    let reason = error.to_string();
    OpenError::System { reason }
}

/// Why a storage operation failed. A failed transaction may have been applied, but only as a whole.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// No space is left.
    #[error(
        "the storage is full{}; free disk space, or delete unneeded entries",
        used.zip(*quota).map_or_default(|(used, quota)| format!(" (the system reports {used} of {quota} bytes in use)"))
    )]
    Full {
        /// Bytes in use by everything that shares the quota, if known.
        used: Option<u64>,
        /// The quota in bytes, if known.
        quota: Option<u64>,
    },
    /// The stored data was deleted.
    #[error("the stored data was deleted")]
    Gone,
    /// The connection to the stored data is lost, but not the data. The next read connects again.
    #[error("the connection to the stored data was lost: {reason}")]
    Disconnected {
        /// The system's error message, and a remedy.
        reason: String,
    },
    /// Another process has taken over the replica's storage.
    #[error("another process has taken over the store")]
    Superseded,
    /// Any other failure.
    #[error("{reason}")]
    Failed {
        /// The system's error message.
        reason: String,
    },
}

impl StorageError {
    /// Returns the end that this error means for the store, if no retry can succeed.
    pub(crate) fn ended(&self) -> Option<Ended> {
        match self {
            Self::Gone => Some(Ended::StorageLost),
            Self::Superseded => Some(Ended::Superseded),
            Self::Full { .. } | Self::Disconnected { .. } | Self::Failed { .. } => None,
        }
    }
}

fn value_name(key: &Key) -> String {
    match RowKey::of(key) {
        Some(row) => format!("the row {} of {}", row.id(), row.collection()),
        None => format!("the value of \"{key}\""),
    }
}
