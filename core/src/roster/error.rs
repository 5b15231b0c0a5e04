//! The reasons for which a change of members is refused.

/// Why an operation was not made. Nothing has changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MemberError {
    /// This member is no admin.
    #[error("only an admin can do this; ask one to do it, or for the role `admin`")]
    NotAnAdmin,
    /// Only the owner may do this.
    #[error("only the owner can appoint or change admins, and hand the store over; ask the owner")]
    NotTheOwner,
    /// The owner cannot leave or lose its role.
    #[error("this member owns the store; hand it over to another member first")]
    IsTheOwner,
    /// This device is no member.
    #[error("this device is no member of the store; ask an admin for an invitation")]
    NotAMember,
    /// The log has no such member.
    #[error("the store has no member with this id; take one from the list of members")]
    NoSuchMember,
    /// The member waits, has left or was removed, and so cannot get this role.
    #[error("this member has no role; accept it as a writer first if it waits, or else invite it again")]
    NotPresent,
    /// The log has no such invitation.
    #[error("the store has no invitation with this id; take one from the list of invitations")]
    NoSuchInvitation,
    /// The role and the number of uses do not fit together, or the expiry has passed.
    #[error(
        "an invitation is for up to 1,000 readers or writers, a public link is for readers, and both must expire \
         in the future; check the options and this device's clock, and appoint admins after they have joined"
    )]
    InvalidTerms,
    /// By the clock of this device, the invitation would have expired already.
    #[error(
        "the clock of this device is {minutes} minutes ahead of the relay's, so the invitation would have expired already; correct the clock and the time zone"
    )]
    ClockAhead {
        /// By how much that clock is ahead of the relay's.
        minutes: u64,
    },
    /// The name is longer than [`MEMBER_NAME_BYTES_MAX`](crate::membership::MEMBER_NAME_BYTES_MAX).
    #[error("a member's name may have up to 128 bytes of UTF-8; shorten it")]
    NameTooLong,
    /// The store has [`MEMBERS_MAX`](crate::membership::MEMBERS_MAX) members.
    #[error("the store has 1,000 members; remove some, or let readers use a public link")]
    TooManyMembers,
    /// The store has [`ADMINS_MAX`](crate::membership::ADMINS_MAX) admins beside its owner.
    #[error("the store has 8 admins beside its owner; make one of them a writer")]
    TooManyAdmins,
    /// This admin's room in the log is full.
    #[error("this admin's part of the membership log is full; compact it, and try again")]
    LogFull,
    /// The change cannot take effect. For example, the statement with the greatest time wins, and
    /// modified software has written one with the maximum time.
    #[error("an admin with modified software has blocked this change; the owner has to remove that admin")]
    Overruled,
    /// The member is an admin whose enrollment another admin has removed. Only its appointment
    /// keeps it in the store, so a lower role would remove it.
    #[error(
        "another admin has removed this member, so it stays only while it is an admin; remove it, and invite it again"
    )]
    RemovalPending,
    /// The member belongs to an account, whose root has to sign this.
    #[error("this needs the phrase of the account; call its `handOver`, or its `signOutOthers`, which also compacts")]
    NeedsRoot,
    /// The member has the keys of a later lock-out.
    #[error("the store has newer keys than this call would give it; sign others out once more")]
    LaterKeys,
    /// The member's keys were made by a device whose clock was ahead, and that time has not come.
    #[error(
        "a thief who has the secret of this adopted store, or a device whose clock was ahead, has dated the keys of the store in the future; sign others out again after that time, or copy the data into a new store"
    )]
    KeysFromFuture,
    /// Another device has signed this one out.
    #[error("another device has signed this one out; sign in again")]
    SignedOut,
}
