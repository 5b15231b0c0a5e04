//! The reasons for which a call of an account fails.

use std::{error::Error, fmt};

use gossipstore_core::roster::MemberError;

use crate::{administration::MembersError, error::StoreError};

/// Why a call of an [`Account`](super::Account) has failed.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum AccountError {
    /// All relays have answered, and none has an account with this root. Nothing was created.
    NoSuchAccount,
    /// A first sign-in cannot use a mailbox, for this reason.
    Unreachable(String),
    /// The root is that of another account. Nothing was changed.
    WrongRoot,
    /// The account has no such store, or its entry is forged. Nothing was changed.
    NoSuchEntry,
    /// The member belongs to an account already. Nothing was changed.
    AlreadyAdopted,
    /// The list of stores has no room for another one. Nothing was changed.
    ListFull,
    /// The account's own store has refused a change, or its mailboxes do not answer.
    Members(MembersError),
}

impl fmt::Display for AccountError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoSuchAccount => {
                "these relays have no account with this phrase, passkey or secret; check it, and the relays"
            }
            Self::WrongRoot => "the phrase, passkey or secret is not that of this account; check it",
            Self::NoSuchEntry => "the account has no such store, or a thief has forged its entry; hide it",
            Self::AlreadyAdopted => "the store belongs to an account already; open it with that account",
            Self::ListFull => "the account lists as many stores as it may; open further ones without it",
            Self::Unreachable(reason) => {
                return write!(f, "a relay cannot be used ({reason}); mend that, and try again");
            }
            Self::Members(error) => return error.fmt(f),
        })
    }
}

impl Error for AccountError {}

impl From<MembersError> for AccountError {
    fn from(error: MembersError) -> Self {
        Self::Members(error)
    }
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
