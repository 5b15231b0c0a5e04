//! The members and invitations of a store, as applications show them. The npm package declares its
//! types from these.

use gossipstore_core::{
    id::MemberId,
    membership::{LoggedInvitation, Member, OperationId, Role},
    roster::Roster,
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

/// The members and the open invitations.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct MemberList {
    /// The members, including those that have left.
    pub members: Vec<MemberInfo>,
    /// The newcomers that wait for an admin.
    pub waiting: Vec<WaitingInfo>,
    /// The invitations that are neither revoked nor used up.
    pub invitations: Vec<InvitationInfo>,
    /// Whether a relay or a peer has shown a membership log with another owner than this device's.
    pub has_owner_conflict: bool,
    /// Whether the log records a removal. A removed member is not in `members`, but may still be
    /// the writer of some data. So the package then loads the names of former members.
    pub has_removals: bool,
}

/// The rights of a member. Each role includes the lower ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum MemberRole {
    /// Reads the data.
    Reader,
    /// Also changes the data.
    Writer,
    /// Also invites members, changes their roles and removes them.
    Admin,
}

/// A member. It may have left.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct MemberInfo {
    /// Its id, as in `me`, `by` and `updatedBy`.
    pub id: String,
    /// The name that it has chosen. Nobody checks it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its role, or `left`.
    #[serde(serialize_with = "role_or_left")]
    #[cfg_attr(target_arch = "wasm32", tsify(type = "MemberRole | 'left'"))]
    pub role: Option<MemberRole>,
    /// Whether it owns the store.
    pub is_owner: bool,
    /// The id of the invitation that it has used. Absent for the first owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invitation: Option<String>,
    /// The admin that has made this invitation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invited_by: Option<String>,
    /// Whether the member of this device may change its role or remove it.
    pub can_change: bool,
    /// Whether it is back, or has its higher role back, although an admin had removed or demoted
    /// it. That decision became void when the admin lost its rights or replaced its keys.
    pub returned: bool,
}

/// A newcomer that waits. Its name is unknown until it is a member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
pub struct WaitingInfo {
    /// Its id, which its own device shows as `me`.
    pub id: String,
    /// The id of its invitation.
    pub invitation: String,
}

/// An open invitation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct InvitationInfo {
    /// Its id, by which it is revoked. The id is no secret: nobody can join with it.
    pub id: String,
    /// The role that it gives.
    pub role: MemberRole,
    /// The admin that has made it.
    pub by: String,
    /// How many may join by it. Absent for a public link.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uses: Option<u32>,
    /// How many have joined by it.
    pub used: usize,
    /// When it ends, in milliseconds since 1970. Absent if it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<u64>,
    /// Whether it has expired. It also ends early when a member who has joined by it replaces its
    /// keys, because a thief may have it then. Its holders can still ask an admin to accept them.
    pub expired: bool,
    /// Whether anybody can read with it, without joining.
    pub public: bool,
}

/// The effect of a change of members on the invitations.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
pub struct InvitationReport {
    /// The invitations that the change has ended, as they were before it.
    pub ended: Vec<InvitationInfo>,
    /// The invitations that still work, also for a removed member who has their links.
    pub kept: Vec<InvitationInfo>,
}

impl InvitationReport {
    /// Compares two states of [`MemberList::invitations`].
    pub(crate) fn between(mut before: Vec<InvitationInfo>, mut after: Vec<InvitationInfo>) -> Self {
        before.retain(|earlier| after.iter().all(|later| later.id != earlier.id));
        after.retain(|invitation| !invitation.expired);
        Self {
            ended: before,
            kept: after,
        }
    }
}

impl MemberList {
    pub(crate) fn of(roster: &Roster, now: Timestamp) -> Self {
        let log = roster.log();
        let member = |member: &Member| {
            // The first owner has joined without an invitation. Its join has the default id there.
            let join = member
                .joins
                .last()
                .and_then(|join| join.join())
                .filter(|join| join.invitation != OperationId::default());
            MemberInfo {
                id: MemberId::of(&member.identity).to_string(),
                name: roster.name_of(member),
                role: member.role.map(Into::into),
                is_owner: member.identity == log.owner(),
                invitation: join.map(|join| join.invitation.to_string()),
                invited_by: join.map(|join| MemberId::of(&join.inviter).to_string()),
                can_change: roster.check_above(&member.identity).is_ok(),
                returned: log.undone_policies(member).next().is_some(),
            }
        };
        let invitation = |invitation: &LoggedInvitation| InvitationInfo {
            id: invitation.id.to_string(),
            role: invitation.terms.role.into(),
            by: MemberId::of(&invitation.inviter).to_string(),
            // In the log, 0 uses stand for a public link, and the time `u64::MAX` for "never".
            uses: Some(invitation.terms.uses).filter(|uses| *uses > 0),
            used: invitation.used,
            expires: invitation
                .terms
                .expires
                .checked_mul(1_000)
                .filter(|ms| *ms <= DATE_MS_MAX),
            expired: !invitation.is_usable(roster.seconds(now)),
            public: invitation.terms.is_public(),
        };
        // A newcomer may have tried several invitations. It is listed once.
        let mut waiting: Vec<WaitingInfo> = Vec::new();
        for enrollment in log.waiting().map(|join| join.enrollment()) {
            let id = MemberId::of(&enrollment.member).to_string();
            if waiting.iter().all(|other| other.id != id) {
                waiting.push(WaitingInfo {
                    id,
                    invitation: enrollment.invitation.to_string(),
                });
            }
        }
        Self {
            members: log.members().iter().map(member).collect(),
            waiting,
            invitations: log
                .invitations()
                .iter()
                .filter(|invitation| !invitation.is_used_up())
                .map(invitation)
                .collect(),
            has_owner_conflict: roster.has_owner_conflict(),
            has_removals: log.removed_enrollments().next().is_some(),
        }
    }
}

/// The latest time that JavaScript's `Date` can hold.
const DATE_MS_MAX: u64 = 8_640_000_000_000_000;

impl From<Role> for MemberRole {
    fn from(role: Role) -> Self {
        match role {
            Role::Reader => Self::Reader,
            Role::Writer => Self::Writer,
            Role::Admin => Self::Admin,
        }
    }
}

impl From<MemberRole> for Role {
    fn from(role: MemberRole) -> Self {
        match role {
            MemberRole::Reader => Self::Reader,
            MemberRole::Writer => Self::Writer,
            MemberRole::Admin => Self::Admin,
        }
    }
}

fn role_or_left<S: serde::Serializer>(role: &Option<MemberRole>, serializer: S) -> Result<S::Ok, S::Error> {
    match role {
        Some(role) => role.serialize(serializer),
        None => serializer.serialize_str("left"),
    }
}
