//! The own place in a store.

use gossipstore_core::{
    membership::{Refusal, Role},
    roster,
};
use serde::Serialize;

/// The access of this device to the store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum Access {
    /// It reads, as a member or by a public link.
    Reader,
    /// It also writes.
    Writer,
    /// It also invites members, and changes their roles.
    Admin,
    /// No relay and no member has accepted it yet.
    Joining,
    /// An admin has to accept it. It keeps the data that it has.
    Waiting,
    /// Its invitation lets nobody in.
    Refused,
    /// It has left. It keeps the data that it has.
    Left,
    /// Another device of its account has signed it out. It keeps the data that it has.
    #[serde(rename = "signed-out")]
    SignedOut,
    /// It was a member. It keeps the data that it has.
    Removed,
}

/// Why an invitation lets nobody in.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum InvitationRefusal {
    /// Its time is over.
    Expired,
    /// As many have joined as it allows.
    UsedUp,
    /// An admin has ended it, or its admin was removed.
    Revoked,
    /// The store has 1,000 members.
    TooManyMembers,
}

impl Access {
    /// Returns whether others send data to this device.
    pub fn is_reader(self) -> bool {
        self == Self::Reader || self.is_writer()
    }

    /// Returns whether others accept the writes of this device.
    pub fn is_writer(self) -> bool {
        matches!(self, Self::Writer | Self::Admin)
    }
}

impl From<roster::Access> for Access {
    fn from(access: roster::Access) -> Self {
        match access {
            roster::Access::Granted(Role::Reader) => Self::Reader,
            roster::Access::Granted(Role::Writer) => Self::Writer,
            roster::Access::Granted(Role::Admin) => Self::Admin,
            roster::Access::Joining => Self::Joining,
            roster::Access::Waiting => Self::Waiting,
            roster::Access::Left => Self::Left,
            roster::Access::Refused(_) => Self::Refused,
            roster::Access::SignedOut => Self::SignedOut,
            roster::Access::Removed => Self::Removed,
        }
    }
}

impl From<Refusal> for InvitationRefusal {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Expired => Self::Expired,
            Refusal::UsedUp => Self::UsedUp,
            Refusal::Revoked => Self::Revoked,
            Refusal::TooManyMembers => Self::TooManyMembers,
        }
    }
}
