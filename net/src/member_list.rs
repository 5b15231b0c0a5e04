//! The members and invitations of a store, as applications show them. The npm package declares its
//! types from these.

use gossipstore_core::{
    id::MemberId,
    membership::{LoggedInvitation, Member, Role},
    roster::Roster,
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

/// The members and the open invitations.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
pub struct MemberList {
    /// All members, and the former ones.
    pub members: Vec<MemberInfo>,
    /// The invitations that let somebody in, as far as this device knows.
    pub invitations: Vec<InvitationInfo>,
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

/// A member, or a former one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct MemberInfo {
    /// Its id, as in `me`, `by` and `updatedBy`.
    pub id: String,
    /// The name that it has chosen. Nobody checks it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Its role, or `removed`.
    #[serde(serialize_with = "role_or_removed")]
    #[cfg_attr(target_arch = "wasm32", tsify(type = "MemberRole | 'removed'"))]
    pub role: Option<MemberRole>,
    /// The admin whose invitation it has used. Absent for the owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invited_by: Option<String>,
    /// Whether the member of this device may change its role or remove it.
    pub can_change: bool,
}

/// An open invitation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct InvitationInfo {
    /// Its id, by which it is revoked. It lets nobody in.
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
    /// Whether anybody can read with it, without joining.
    pub public: bool,
}

impl MemberList {
    pub(crate) fn of(roster: &Roster, now: Timestamp) -> Self {
        let log = roster.log();
        let member = |member: &Member| MemberInfo {
            id: MemberId::of(&member.identity).to_string(),
            name: roster.name_of(member),
            role: member.role.map(Into::into),
            invited_by: member.invited_by.map(|admin| MemberId::of(&admin).to_string()),
            can_change: member.role.is_some() && log.may_change(&roster.keys().identity(), &member.identity),
        };
        let invitation = |LoggedInvitation {
                              id,
                              terms,
                              inviter,
                              joins,
                              ..
                          }: &LoggedInvitation| InvitationInfo {
            id: id.to_string(),
            role: terms.role.into(),
            by: MemberId::of(inviter).to_string(),
            uses: Some(terms.uses).filter(|_| !terms.is_public()),
            used: joins.len(),
            expires: terms.expires.checked_mul(1_000).filter(|ms| *ms <= DATE_MS_MAX),
            public: terms.is_public(),
        };
        let open = log
            .invitations()
            .iter()
            .filter(|invitation| invitation.is_open(roster.seconds(now)));
        Self {
            members: log.members().iter().map(member).collect(),
            invitations: open.map(invitation).collect(),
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

fn role_or_removed<S: serde::Serializer>(role: &Option<MemberRole>, serializer: S) -> Result<S::Ok, S::Error> {
    match role {
        Some(role) => role.serialize(serializer),
        None => serializer.serialize_str("removed"),
    }
}
