//! Converts errors for the page: each has a stable code and a message.
//!
//! Every failure is thrown as an `Error` with a `code` property, from which the facade makes its
//! `GossipStoreError`. Applications rely on the codes; `docs/errors.md` lists them.

use std::fmt;

use gossipstore_core::{
    membership::InvitationError,
    replica::{CommandError, RefusalKind, StorageFailure},
};
use gossipstore_net::{
    AccountError, Ended, ImportError, MemberError, MembersError, OpenError, StoreError,
    mailbox::{EraseError, FillError, HttpError},
    storage::StorageError,
};
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::JsValue;

/// The code and message of a call that has failed, ready to be thrown.
#[derive(Debug, Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    #[tsify(type = "import('./basics/errors.js').ErrorCode")]
    pub(crate) code: &'static str,
    pub(crate) message: String,
    /// Whether a write was executed, and has then failed in the storage.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[tsify(optional)]
    is_visible: bool,
}

impl Failure {
    pub(crate) fn new(code: &'static str, message: &dyn fmt::Display) -> Self {
        Self {
            code,
            message: message.to_string(),
            is_visible: false,
        }
    }

    /// Makes the failure for a defect of this package, as opposed to an error of the application or
    /// the network.
    pub(crate) fn internal(detail: impl fmt::Display) -> Self {
        Self::new(
            "Internal",
            &format_args!("a defect in GossipStore, please report it: {detail}"),
        )
    }

    /// Makes the failure for a context that no store has returned.
    pub(crate) fn invalid_context() -> Self {
        Self::new(
            "InvalidOptions",
            &"the context was not returned by getSiblings; pass it on unchanged",
        )
    }
}

/// Returns the message of a value that JavaScript has thrown.
pub(crate) fn message_of(thrown: &JsValue) -> String {
    let message = text_of(thrown, "message").or_else(|| thrown.as_string());
    message.unwrap_or_else(|| "no reason was given".into())
}

/// Returns a property of a value, if that is an object and the property a string.
pub(crate) fn text_of(value: &JsValue, property: &str) -> Option<String> {
    js_sys::Reflect::get(value, &property.into()).ok()?.as_string()
}

/// Returns the code for writes that cannot be stored at present.
pub(crate) fn storage_code(failure: &StorageFailure) -> &'static str {
    if failure.is_full { "QuotaExceeded" } else { "NotDurable" }
}

impl From<CommandError> for Failure {
    fn from(error: CommandError) -> Self {
        let code = match (error.kind(), &error) {
            (_, CommandError::NotDurable(failure) | CommandError::StorageFails(failure)) => storage_code(failure),
            (RefusalKind::NotStored, _) => "NotDurable",
            (RefusalKind::ReadOnly, _) => "NotAllowed",
            (RefusalKind::Removed, _) => "Removed",
            (RefusalKind::InvalidKey, _) => "InvalidKey",
            (RefusalKind::Malformed, _) => "ValueCorrupt",
            (RefusalKind::NoSuchRow, _) => "NoSuchRow",
            (RefusalKind::RowExists, _) => "RowExists",
            (RefusalKind::WrongType, _) => "InvalidRow",
            (RefusalKind::NotStorable, _) => "ValueNotStorable",
            (RefusalKind::TooLarge, _) => "TooLarge",
            (RefusalKind::ValueLost, _) => "ValueLost",
            (RefusalKind::NotACounter, _) => "NotACounter",
            (RefusalKind::TooManyAuthors, _) => "LimitReached",
            (RefusalKind::Changed, _) => "TransactionConflict",
        };
        Self {
            is_visible: matches!(error, CommandError::NotDurable(_)),
            ..Self::new(code, &error)
        }
    }
}

impl From<HttpError> for Failure {
    fn from(error: HttpError) -> Self {
        Self::new(
            "MailboxUnreachable",
            &format_args!("a mailbox cannot be reached: {error}"),
        )
    }
}

impl From<EraseError> for Failure {
    fn from(error: EraseError) -> Self {
        match error {
            EraseError::Unreachable(error) => error.into(),
            EraseError::NotAnAdmin => MembersError::Refused(MemberError::NotAnAdmin).into(),
            EraseError::ValuesMissing => Self::new(
                "StorePartial",
                &"some values have not arrived on this device, so nothing was erased; wait for them, or pass `discard: true`",
            ),
            EraseError::FilesMissing { files } => Self::new(
                "FileUnavailable",
                &format_args!(
                    "the mailbox may have the only copies of {files} files, so nothing was erased; open the store with `files: 'all'` and wait for `synced()`, or pass `discard: true`"
                ),
            ),
        }
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        let code = match error {
            StoreError::Command(error) => return error.into(),
            StoreError::Ended(ended) => return ended.into(),
            StoreError::Unreadable { .. } => "StorageUnavailable",
            StoreError::ValueLost { .. } => "ValueLost",
            StoreError::ValueNotArrived { .. } => "StorePartial",
            StoreError::FileUnavailable => "FileUnavailable",
            StoreError::FileDamaged => "InvalidFile",
            StoreError::PresenceTooLarge { .. } | StoreError::FileTooLarge | StoreError::BackupTooLarge => "TooLarge",
            StoreError::MergeFailed => "SyncFailed",
            _ => return Self::internal(error),
        };
        Self::new(code, &error)
    }
}

impl From<Ended> for Failure {
    fn from(ended: Ended) -> Self {
        let code = match ended {
            Ended::Closed => "Closed",
            Ended::Superseded => "Superseded",
            Ended::StorageLost => "StorageLost",
        };
        Self::new(code, &ended)
    }
}

impl From<ImportError> for Failure {
    fn from(error: ImportError) -> Self {
        let code = match error {
            ImportError::File(_) | ImportError::OtherStore => "InvalidFile",
            ImportError::NeedsAdmin => "NotAllowed",
            ImportError::System { .. } => "EngineUnavailable",
            ImportError::Store(error) => return error.into(),
            _ => return Self::internal(error),
        };
        Self::new(code, &error)
    }
}

impl From<MembersError> for Failure {
    fn from(error: MembersError) -> Self {
        let code = match error {
            MembersError::Refused(
                MemberError::NotAnAdmin
                | MemberError::NotTheOwner
                | MemberError::IsTheOwner
                | MemberError::Overruled
                | MemberError::RemovalPending
                | MemberError::NeedsRoot
                | MemberError::NotAMember,
            )
            | MembersError::StrandedWrites => "NotAllowed",
            MembersError::Refused(
                MemberError::NoSuchMember | MemberError::NotPresent | MemberError::NoSuchInvitation,
            ) => "NoSuchMember",
            MembersError::Refused(MemberError::TooManyMembers | MemberError::TooManyAdmins | MemberError::LogFull) => {
                "LimitReached"
            }
            MembersError::Refused(MemberError::SignedOut | MemberError::LaterKeys) => "LockedOut",
            MembersError::Refused(MemberError::KeysFromFuture | MemberError::ClockAhead { .. }) => "WrongClock",
            MembersError::NotAccepted => "AwaitingApproval",
            MembersError::Refused(_) => "InvalidOptions",
            MembersError::MailboxUnreachable { .. } | MembersError::MembersLost | MembersError::NoWriterLinked => {
                "MailboxUnreachable"
            }
            MembersError::UnsavedWrites => "UnsavedWrites",
            MembersError::Setup(error) => return error.into(),
            MembersError::Invitation(error) => return error.into(),
            MembersError::Store(error) => return error.into(),
            _ => return Self::internal(error),
        };
        Self::new(code, &error)
    }
}

impl From<FillError> for Failure {
    fn from(error: FillError) -> Self {
        let code = match error {
            FillError::NotAWriter => "NotAllowed",
            FillError::SignedOut => "LockedOut",
            FillError::NoRelays | FillError::Incomplete { .. } => "MailboxUnreachable",
        };
        Self::new(code, &error)
    }
}

impl From<AccountError> for Failure {
    fn from(error: AccountError) -> Self {
        let code = match error {
            AccountError::NoSuchAccount | AccountError::WrongRoot => "NoSuchAccount",
            AccountError::Unreachable(_) => "MailboxUnreachable",
            AccountError::NoSuchEntry => "NoSuchStore",
            AccountError::ListFull => "LimitReached",
            AccountError::AlreadyAdopted => "NotAllowed",
            AccountError::Members(error) => return error.into(),
            _ => return Self::internal(error),
        };
        Self::new(code, &error)
    }
}

impl From<InvitationError> for Failure {
    fn from(error: InvitationError) -> Self {
        Self::new("InvalidInvitation", &error)
    }
}

impl From<OpenError> for Failure {
    fn from(error: OpenError) -> Self {
        let code = match error {
            OpenError::EmptyName
            | OpenError::MemberNameTooLong
            | OpenError::TooManyRelays { .. }
            | OpenError::InvalidRelayAddress { .. } => "InvalidOptions",
            OpenError::Damaged { .. } | OpenError::NewerFormat(_) => "StorageUnreadable",
            OpenError::NameTaken { .. } => "NameTaken",
            OpenError::Unreachable(ref cause) | OpenError::StorageUnavailable(ref cause) => match cause {
                StorageError::Full { .. } => "QuotaExceeded",
                StorageError::Gone => return Ended::StorageLost.into(),
                _ => "StorageUnavailable",
            },
            OpenError::System { .. } => "EngineUnavailable",
            _ => return Self::internal(error),
        };
        Self::new(code, &error)
    }
}

impl From<serde_wasm_bindgen::Error> for Failure {
    fn from(error: serde_wasm_bindgen::Error) -> Self {
        Self::internal(error)
    }
}

impl From<Failure> for JsValue {
    fn from(failure: Failure) -> Self {
        let error = js_sys::Error::new(&failure.message);
        // Setting a property of a new `Error` cannot fail.
        let _ = js_sys::Reflect::set(&error, &"code".into(), &failure.code.into());
        let _ = js_sys::Reflect::set(&error, &"isVisible".into(), &failure.is_visible.into());
        error.into()
    }
}
