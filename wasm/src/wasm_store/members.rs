//! Methods for members and invitations. Their promises resolve when the change is durable.

use std::time::Duration;

use gossipstore_core::id::MemberId;
use gossipstore_net::{
    ChangeOptions, Invitation, InviteOptions, LeaveOptions, MemberError, MemberRole, MembersError, RemoveOptions,
    RevokeOptions,
};
use js_sys::Promise;
use serde::Deserialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{convert, error::Failure, promise::promise};

/// A change of the membership log. The facade has checked the types.
#[derive(Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
enum MemberChange {
    /// The role, the number of uses, the expiry in seconds since 1970, whether it is public, and
    /// the name of the store.
    Invite(Option<MemberRole>, Option<u32>, Option<f64>, bool, String),
    /// The last flag of each change says whether to force it.
    SetRole(String, MemberRole, bool),
    /// The members, and whether to purge them.
    Remove(Vec<String>, bool, bool),
    /// The invitation, and whether to remove its members.
    Revoke(String, bool, bool),
    HandOver(String, bool),
    Compact(bool),
    /// Whether to discard unsent writes.
    Leave(bool),
    KeepReturned,
    SetName(String),
    AcceptStrandedWrites,
}

#[wasm_bindgen]
impl WasmStore {
    /// Returns the members and the open invitations.
    #[wasm_bindgen(unchecked_return_type = "MemberList")]
    pub fn members(&self) -> Result<JsValue, Failure> {
        convert::to_js(&match self.partial() {
            Some(partial) => partial.members(),
            None => self.handle()?.members().list(),
        })
    }

    /// Changes the membership log. Resolves with the text of an invitation if it has made one, and
    /// with a report if it has changed a role, removed a member or revoked an invitation.
    #[wasm_bindgen(js_name = changeMembers, unchecked_return_type = "Promise<string | InvitationReport>")]
    pub fn change_members(
        &self,
        #[wasm_bindgen(unchecked_param_type = "MemberChange")] change: JsValue,
    ) -> Result<Promise, Failure> {
        let (members, change) = (self.handle()?.members(), convert::from_js(change)?);
        Ok(promise(async move {
            match change {
                MemberChange::Invite(role, uses, seconds, is_public, name) => {
                    let ttl = seconds.map(|seconds| Duration::from_secs(seconds as u64));
                    return Ok(members
                        .named(&name)
                        .invite(InviteOptions {
                            role,
                            uses,
                            ttl,
                            is_public,
                        })
                        .await?
                        .into());
                }
                MemberChange::SetRole(member, role, force) => {
                    return convert::to_js(&members.set_role(id_of(&member)?, role, ChangeOptions { force }).await?);
                }
                MemberChange::Remove(ids, purge, force) => {
                    let ids = ids.iter().map(|id| id_of(id)).collect::<Result<_, _>>()?;
                    return convert::to_js(&members.remove(ids, RemoveOptions { purge, force }).await?);
                }
                MemberChange::Revoke(id, remove_members, force) => {
                    return convert::to_js(&members.revoke(&id, RevokeOptions { remove_members, force }).await?);
                }
                MemberChange::Leave(discard) => members.leave(LeaveOptions { discard }).await?,
                MemberChange::HandOver(member, force) => {
                    members.hand_over(id_of(&member)?, ChangeOptions { force }).await?
                }
                MemberChange::Compact(force) => members.compact(ChangeOptions { force }).await?,
                MemberChange::KeepReturned => members.keep_returned().await?,
                MemberChange::SetName(name) => members.set_name(&name).await?,
                MemberChange::AcceptStrandedWrites => members.accept_stranded_writes().await?,
            }
            Ok("".into())
        }))
    }

    /// Takes the invitation and the member's name of another call that opens this store.
    pub fn introduce(&self, invitation: Option<String>, name: Option<String>) -> Result<(), Failure> {
        let invitation = invitation.as_deref().map(Invitation::decode).transpose()?;
        Ok(self
            .handle()?
            .members()
            .introduce(invitation.as_ref(), name.as_deref())?)
    }

    /// Returns the secrets of this member, for the option `recoveryCopy`.
    #[wasm_bindgen(js_name = recoveryCopy)]
    pub fn recovery_copy(&self) -> Result<String, Failure> {
        Ok(self.handle()?.membership().to_text())
    }

    /// Merges the membership logs of two stores of this page, for tests.
    #[wasm_bindgen(js_name = exchangeLogs)]
    pub fn exchange_logs(&self, other: &WasmStore) -> Result<(), Failure> {
        Ok(self.handle()?.members().exchange_logs(&other.handle()?.members())?)
    }
}

pub(super) fn id_of(text: &str) -> Result<MemberId, MembersError> {
    MemberId::parse(text).ok_or(MemberError::NoSuchMember.into())
}
