//! The reasons for which a call of an account fails.

use gossipstore_core::roster::MemberError;

use crate::{administration::MembersError, error::StoreError};

/// Why a call of an [`Account`](super::Account) has failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AccountError {
    /// All relays have answered, and none has an account with this root. Nothing was created.
    #[error("these relays have no account with this phrase, passkey or secret; check it, and the relays")]
    NoSuchAccount,
    /// A first sign-in cannot use a mailbox, for this reason.
    #[error("a relay cannot be used ({0}); mend that, and try again")]
    Unreachable(String),
    /// The root is that of another account. Nothing was changed.
    #[error("the phrase, passkey or secret is not that of this account; check it")]
    WrongRoot,
    /// The account has no such store, or its entry is forged. Nothing was changed.
    #[error("the account has no such store, or a thief has forged its entry; hide it")]
    NoSuchEntry,
    /// The member belongs to an account already. Nothing was changed.
    #[error("the store belongs to an account already; open it with that account")]
    AlreadyAdopted,
    /// The list of stores has no room for another one. Nothing was changed.
    #[error("the account lists as many stores as it may; open further ones without it")]
    ListFull,
    /// The account's own store has refused a change, or its mailboxes do not answer.
    #[error(transparent)]
    Members(#[from] MembersError),
}

impl From<MemberError> for AccountError {
    fn from(error: MemberError) -> Self {
        Self::Members(error.into())
    }
}

impl From<StoreError> for AccountError {
    fn from(error: StoreError) -> Self {
        Self::Members(error.into())
    }
}
