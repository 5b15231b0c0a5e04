//! The options of the calls that change members.

/// The options of a call that takes a right away.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ChangeOptions {
    /// Whether to go on even if no mailbox answers, or without mailboxes no other writer. Writes
    /// and changes of members that only they know may be lost.
    pub force: bool,
}

/// The options of [`Members::remove`](super::Members::remove).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RemoveOptions {
    /// Whether an admin goes with all members that it has let in.
    pub purge: bool,
    /// See [`ChangeOptions::force`].
    pub force: bool,
}

/// The options of [`Members::revoke`](super::Members::revoke).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RevokeOptions {
    /// Whether the members that have joined by the invitation are removed, except admins.
    pub remove_members: bool,
    /// See [`ChangeOptions::force`].
    pub force: bool,
}

/// The options of [`Members::leave`](super::Members::leave).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LeaveOptions {
    /// Whether to give up the writes that exist only on this device.
    pub discard: bool,
}

/// The options of a lock-out.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LockOutOptions {
    /// Whether one mailbox is enough, because the other relays are gone or have lost the store.
    /// Writes and changes of members that only those had are lost.
    pub skip_silent_relays: bool,
    /// Whether only the relays of the account have to answer. Others get a few seconds.
    pub is_first_pass: bool,
}
