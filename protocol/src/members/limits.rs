//! The bounds of a log. Each signer has its own quota, so nobody can fill that of another.

const KIB: usize = 1024;

/// The longest name of a member, in bytes of UTF-8.
pub const NAME_BYTES_MAX: usize = 128;

/// The number of members at which witnesses let nobody in.
pub const MEMBERS_MAX: usize = 1_000;

/// The most joins of others than admins. Two witnesses may each have filled the last places, and a
/// member may have joined twice.
pub(super) const ENROLLMENTS_MAX: usize = MEMBERS_MAX + MEMBERS_MAX / 4;

/// The most waiting joins that are stored. Any former holder of an invitation can make some.
pub const WAITING_MAX: usize = 64;

/// How many admins the owner can appoint.
pub const ADMINS_MAX: usize = 8;

/// The most appointments that count. Two devices of the owner may each have made the last ones.
pub(super) const APPOINTMENTS_MAX: usize = ADMINS_MAX + 2;

/// The most handovers. All stay, because each proves the next.
pub const HANDOVERS_MAX: usize = 256;

/// The longest table of a policy, in bytes. It fits one request to a mailbox.
pub const POLICY_BYTES_MAX: usize = 256 * KIB;

/// Calls that give a right fail above this length, so that the removal of all members still fits.
pub(super) const GRANT_BYTES_MAX: usize = 208 * KIB;

/// Above this length, a policy forgets former members when it takes the statements of an ended key.
pub const UNTRIMMED_BYTES_MAX: usize = 128 * KIB;

/// The most bytes of notes in the policy of an account: about 400 entries.
pub(super) const NOTES_BYTES_MAX: usize = 192 * KIB;

/// The quota for the concurrent policies of one admin's devices, and that for all void policies. It
/// takes two of the longest, with their lists of packs.
pub(super) const QUOTA_BYTES: usize = 560 * KIB;
pub(super) const QUOTA_POLICIES: usize = 16;

/// The most policies that compete for one quota in a merge. That bounds the comparisons.
pub(super) const CANDIDATES_MAX: usize = 4 * QUOTA_POLICIES;

/// The most packs that a policy lists: those of four full mailboxes.
pub(super) const POLICY_PACKS_MAX: usize = 1_024;

/// The most packs that a rekey lists. Every member may store one, so it has to be short.
pub const REKEY_PACKS_MAX: usize = 64;

/// The most bytes of operations in one request to a mailbox.
pub const OFFER_BYTES_MAX: usize = 900 * KIB;

/// No log is longer: 10 MB. It takes a hostile owner to come near this.
///
/// The admins, the owner and the void policies have a quota each. One more covers the handovers
/// with their policy, and the joins that wait. An enrollment has at most a join, a rekey, a name
/// and a leave.
pub const LOG_BYTES_MAX: usize = (APPOINTMENTS_MAX + 3) * QUOTA_BYTES + ENROLLMENTS_MAX * 2 * KIB;

/// A relay announces operations above this length before it sends them, so that a device on a slow
/// connection can wait longer for them. Shorter ones must arrive within the timeout of a short
/// request, even if that connection is shared.
pub const UNANNOUNCED_BYTES_MAX: usize = 32 * KIB;

/// No log has more operations: four for each enrollment, and those of admins.
pub const OPERATIONS_MAX: usize = 5 * ENROLLMENTS_MAX;
