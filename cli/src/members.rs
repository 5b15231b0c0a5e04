//! The commands for members and invitations.

use gossipstore_core::id::MemberId;
use gossipstore_net::{
    ChangeOptions, InviteOptions, LeaveOptions, MemberError, MemberRole, RemoveOptions, RevokeOptions,
};

use crate::{
    Result,
    arguments::{MembersCommand, Role},
    member::Member,
    terminal,
};

pub(crate) async fn execute(command: MembersCommand, member: &Member) -> Result<()> {
    let members = member.store.members();
    let id_of = |text: &str| MemberId::parse(text).ok_or(MemberError::NoSuchMember);
    member.sync().await?;
    let mut output = None;
    match command {
        MembersCommand::Members => {
            return Ok(terminal::print(serde_json::to_string_pretty(&members.list())?)?);
        }
        MembersCommand::Invite {
            role,
            uses,
            expires,
            public,
        } => {
            let options = InviteOptions {
                role: role.map(Into::into),
                uses,
                ttl: expires,
                is_public: public,
            };
            output = Some(members.invite(options).await?);
        }
        MembersCommand::SetRole { member, role, force } => {
            let options = ChangeOptions { force: force.force };
            let report = members.set_role(id_of(&member)?, role.into(), options).await?;
            output = Some(serde_json::to_string(&report)?);
        }
        MembersCommand::Remove {
            members: ids,
            purge,
            force,
        } => {
            let ids = ids.split(',').map(id_of).collect::<std::result::Result<_, _>>()?;
            let options = RemoveOptions {
                purge,
                force: force.force,
            };
            output = Some(serde_json::to_string(&members.remove(ids, options).await?)?);
        }
        MembersCommand::Revoke {
            id,
            remove_members,
            force,
        } => {
            let options = RevokeOptions {
                remove_members,
                force: force.force,
            };
            output = Some(serde_json::to_string(&members.revoke(&id, options).await?)?);
        }
        MembersCommand::Leave => {
            members.leave(LeaveOptions::default()).await?;
            return member.sync_leave().await;
        }
        MembersCommand::HandOver { member, force } => {
            members
                .hand_over(id_of(&member)?, ChangeOptions { force: force.force })
                .await?
        }
        MembersCommand::Compact { force } => members.compact(ChangeOptions { force: force.force }).await?,
        MembersCommand::KeepReturned => members.keep_returned().await?,
        MembersCommand::AcceptStrandedWrites => members.accept_stranded_writes().await?,
    }
    member.sync_log().await?;
    Ok(output.map_or(Ok(()), terminal::print)?)
}

impl From<Role> for MemberRole {
    fn from(role: Role) -> Self {
        match role {
            Role::Reader => Self::Reader,
            Role::Writer => Self::Writer,
            Role::Admin => Self::Admin,
        }
    }
}
