//! The limits of a membership log. Each signer has its own quota, so nobody can fill that of
//! another. The parent module has an example with joins, policies and witnesses.
//!
//! Some limits come in pairs. A device checks the lower one before it acts. The log accepts up to
//! the higher one, because several devices may act concurrently, each within the lower limit.

const KIB: usize = 1024;

/// The longest name of a member, in bytes of UTF-8.
pub const NAME_BYTES_MAX: usize = 128;

/// With this many members, witnesses attest no more joins.
pub const MEMBERS_MAX: usize = 1_000;

/// With this many enrollments, only admins get another one. It is above [`MEMBERS_MAX`], because
/// two witnesses may concurrently give away the last places, and a member may have joined twice.
pub(super) const ENROLLMENTS_MAX: usize = MEMBERS_MAX + MEMBERS_MAX / 4;

/// The most joins that are stored while they wait for an admin to accept them. Anybody who has ever
/// held an invitation can sign any number of them.
pub const WAITING_MAX: usize = 64;

/// How many admins the owner can appoint.
pub const ADMINS_MAX: usize = 8;

/// The most appointments that count. It is above [`ADMINS_MAX`], because two devices of the owner
/// may concurrently appoint different admins to the last places.
pub(super) const APPOINTMENTS_MAX: usize = ADMINS_MAX + 2;

/// The most handovers of ownership. The log keeps all of them, because each one proves that the
/// signer of the next one was the owner.
pub const HANDOVERS_MAX: usize = 256;

/// The most bytes of statements in one policy. Such a policy fits one request to a mailbox.
pub const POLICY_BYTES_MAX: usize = 256 * KIB;

/// A call that gives a right fails if the admin's policy would be longer than this. The room up to
/// [`POLICY_BYTES_MAX`] is reserved, so that the admin can still remove all members.
pub(super) const GRANT_BYTES_MAX: usize = 208 * KIB;

/// When an admin's key ends, its statements are copied into another policy (see `reissue`). If that
/// policy would be longer than this, the copy is trimmed to the statements that still matter.
pub const UNTRIMMED_BYTES_MAX: usize = 128 * KIB;

/// The most shared links of other admins that one call closes. Each makes the caller's policy
/// longer, so a hostile admin could otherwise open so many that no removal fits.
pub(super) const FOREIGN_LINKS_CLOSED_MAX: usize = 256;

/// The most bytes of notes in the policy of an account: enough for about 400 stores.
pub(super) const NOTES_BYTES_MAX: usize = 192 * KIB;

/// The most that a log takes, in all policies together. A rekey can repeat so many in one policy,
/// so a thief cannot make it drop any.
pub(super) const STORED_NOTES_BYTES_MAX: usize = 224 * KIB;

/// The size of a quota, in bytes and in policies. Each admin has one, because its devices may sign
/// policies concurrently. All void policies share another one. A quota has room for two policies of
/// the greatest length, with their lists of packs.
pub(super) const QUOTA_BYTES: usize = 560 * KIB;
pub(super) const QUOTA_POLICIES: usize = 16;

/// The most policies that a merge of logs considers for one quota. Each is compared with those in
/// the quota, so this limits the work that a hostile admin can cause.
pub(super) const CANDIDATES_MAX: usize = 4 * QUOTA_POLICIES;

/// The most packs that a policy lists: those of four full mailboxes. A listed pack stays valid
/// after its signer has lost the right to write.
pub(super) const POLICY_PACKS_MAX: usize = 1_024;

/// The most packs that a rekey lists, to keep them valid although the old key has signed them. The
/// log may hold a rekey of every member, so each has to be short.
pub const REKEY_PACKS_MAX: usize = 64;

/// The most bytes of operations in one request to a mailbox.
pub const OFFER_BYTES_MAX: usize = 900 * KIB;

/// No log is longer: 10 MB. It takes a hostile owner to come near this.
///
/// Each appointed admin has a quota. Of the three further ones, the first is the owner's, the
/// second is for void policies, and the third covers the handovers with their policy and the joins
/// that wait. An enrollment takes up to 2 KiB: a join, a rekey, a name and a leave.
pub const LOG_BYTES_MAX: usize = (APPOINTMENTS_MAX + 3) * QUOTA_BYTES + ENROLLMENTS_MAX * 2 * KIB;

/// A relay announces operations above this length before it sends them, so that a device on a slow
/// connection can wait longer for them. Shorter ones must arrive within the timeout of a short
/// request, even if that connection is shared.
pub const UNANNOUNCED_BYTES_MAX: usize = 32 * KIB;

/// No log has more operations: four for each enrollment, and those of admins.
pub const OPERATIONS_MAX: usize = 5 * ENROLLMENTS_MAX;
