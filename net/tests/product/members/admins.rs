//! The acts of honest admins.

use gossipstore_core::{
    id::MemberId,
    membership::{Body, Identity, Invitation, OperationId, Role, Secret, Terms},
    roster::Roster,
};
use gossipstore_net::{InviteOptions, Options};

use super::{Checked, DEVICES_MAX, World, check, oracle::Operations};

/// An invitation of an honest admin.
#[derive(Clone)]
pub(super) struct Invited {
    pub(super) id: OperationId,
    pub(super) terms: Terms,
    pub(super) invitation: Invitation,
    pub(super) inviters_log: Operations,
}

impl World {
    pub(super) fn invite(&mut self, at: usize) -> Checked {
        if self.devices.len() + self.adversary.identities().len() > DEVICES_MAX + 1 {
            return Ok(());
        }
        let (role, uses) = match self.random.chance(self.profile.admins) {
            true => (Role::Admin, 1),
            false => self.random.pick(&[
                (Role::Reader, 0),
                (Role::Reader, 1),
                (Role::Reader, 2),
                (Role::Writer, 1),
                (Role::Writer, 1),
                (Role::Writer, 2),
                (Role::Writer, 3),
            ]),
        };
        let expires = self.seconds() + 3 + self.random.below(25) as u64;
        let options = InviteOptions {
            role: Some(role.into()),
            uses: Some(uses),
            expires: Some(expires),
            is_public: uses == 0,
        };
        let members = self.devices[at].store().members();
        let inviters_log = self.devices[at].known.clone();
        let Ok(text) = self.call(at, async move { members.invite(options).await })? else {
            return Ok(());
        };
        let invitation = Invitation::decode(&text).unwrap();
        let keys = invitation.ticket.keys().public;
        let log = self.devices[at].log();
        let invited = Invited {
            id: log
                .invitations()
                .iter()
                .find(|logged| logged.keys == keys)
                .ok_or("an invitation is not in the log")?
                .id,
            terms: Terms { role, uses, expires },
            invitation,
            inviters_log,
        };
        self.invitations.push(invited.clone());
        self.count("invitations");
        self.announce(at)?;
        self.hand_over(invited)
    }

    pub(super) fn reuse_invitation(&mut self) -> Checked {
        let recent = self.invitations[self.invitations.len().saturating_sub(3)..].to_vec();
        self.any(&recent).map_or(Ok(()), |invited| self.hand_over(invited))
    }

    pub(super) fn change_any(&mut self, at: usize) -> Checked {
        let log = self.devices[at].log();
        let members = log.members().iter().map(|member| member.identity);
        let members = Vec::from_iter(members.chain(self.adversary.identities().repeat(2)));
        let role = self.random.pick(&[
            None,
            None,
            None,
            Some(Role::Reader),
            Some(Role::Writer),
            Some(Role::Admin),
        ]);
        self.any(&members)
            .map_or(Ok(()), |member| self.change(at, member, role))
    }

    pub(super) fn change(&mut self, at: usize, member: Identity, role: Option<Role>) -> Checked {
        self.reach_some_relays(at)?;
        let before = self.devices[at].log();
        let members = self.devices[at].store().members();
        let change = async move {
            members
                .set_role(MemberId::of(&member), role.map(Into::into), true)
                .await
        };
        let is_done = self.call(at, change)?.is_ok();
        let log = self.devices[at].log();
        let Some(change) = log.operations().iter().find(|operation| {
            is_done
                && !before.contains(&operation.id)
                && matches!(operation.draft.body, Body::Change(_, Some(_), _))
                && operation.draft.member == self.devices[at].identity()
        }) else {
            check(
                !is_done || log.role(&member) == role,
                "a change has resolved without an effect",
            )?;
            return self.announce(at);
        };
        let before = before.role(&member);
        // A relay that has not let this admin in gives it no list, and so misses the removal.
        let admin = change.draft.member;
        self.may_lose_writes |= self.relays.iter().any(|relay| relay.log().role(&admin).is_none());
        let pack_count = (0..self.relays.len())
            .flat_map(|relay| self.held_vectors(relay))
            .count();
        check(
            self.may_lose_writes || role > before || change.draft.packs.len() == pack_count,
            "a change leaves out a valid pack",
        )?;
        self.trace(|| format!("    {member:?} becomes {role:?}"));
        self.count(if role.is_none() {
            "removals"
        } else {
            "changes of a role"
        });
        let meaning = self.meaning(&self.devices[at].known.clone());
        check(
            meaning.roles.get(&member).copied() == role,
            "a change has no effect where it was made",
        )?;
        let mut came_by = meaning
            .invitations
            .values()
            .filter(|opening| opening.joins.iter().any(|(other, _)| *other == member));
        check(
            role > before || came_by.all(|opening| opening.is_closed || opening.terms.role == Role::Admin),
            "a member can come back by its old invitation",
        )?;
        // The admin goes on with its work, while the change is on its way.
        if self.random.chance(50) {
            self.write(at)?;
        }
        self.announce(at)
    }

    pub(super) fn revoke(&mut self, at: usize) -> Checked {
        let Some(invited) = self.any(&self.invitations.clone()) else {
            return Ok(());
        };
        self.reach_some_relays(at)?;
        let members = self.devices[at].store().members();
        let _ = self.call(at, async move { members.revoke(&invited.id.to_string(), true).await })?;
        self.announce(at)
    }

    /// Gives an invitation to a newcomer, to a former member, or to the adversary.
    fn hand_over(&mut self, invited: Invited) -> Checked {
        // A hostile writer may do so much that it hides the faults of others.
        let is_for_reader = invited.invitation.ticket.role == Role::Reader;
        if self
            .random
            .chance(self.profile.hostile_members << usize::from(is_for_reader))
        {
            return self.give_to_adversary(&invited);
        }
        let former = self
            .devices
            .iter()
            .position(|device| device.role().is_none() && !device.roster(Roster::is_visitor));
        let at = match former.filter(|_| !invited.invitation.ticket.is_public && self.random.chance(40)) {
            Some(at) => {
                let device = &mut self.devices[at];
                device
                    .store()
                    .members()
                    .introduce(Some(&invited.invitation), None)
                    .unwrap();
                if device.store().membership().ticket.as_ref() == Some(&invited.invitation.ticket) {
                    device.owed = invited.inviters_log;
                }
                at
            }
            None if self.devices.len() >= DEVICES_MAX => return Ok(()),
            None => {
                let options = Options::join(invited.invitation).secret(Secret::new(self.random.bytes()));
                let device = self.new_member(options, invited.inviters_log);
                self.devices.push(device);
                self.devices.len() - 1
            }
        };
        self.trace(|| {
            format!(
                "    device {at} ({:?}) takes {:?}",
                self.devices[at].identity(),
                invited.id
            )
        });
        self.leave_relays(at)?;
        let relay = self.random.below(self.relays.len());
        self.visit(at, relay)?;
        // A new admin may act before any writer has given it the keys of the packs.
        match !self.may_lose_writes && self.devices[at].role() == Some(Role::Admin) && self.random.chance(50) {
            true => self.change_any(at),
            false => Ok(()),
        }
    }

    fn reach_some_relays(&mut self, at: usize) -> Checked {
        self.leave_relays(at)?;
        for relay in 0..self.relays.len() {
            if self.random.chance(self.profile.reachable) {
                self.reach_relay(at, relay)?;
            }
        }
        self.answer_all(at)
    }

    /// Brings the relays the log. The tab may be closed before it has made a new key.
    fn announce(&mut self, at: usize) -> Checked {
        self.leave_relays(at)?;
        for relay in 0..self.relays.len() {
            match (self.random.chance(self.profile.reachable), self.random.chance(50)) {
                (true, true) => self.visit(at, relay)?,
                (true, false) => {
                    self.reach_relay(at, relay)?;
                    while self.is_listing(at) && self.answer_next(at)? {}
                    self.leave_relay(at, relay)?;
                }
                (false, _) => {}
            }
        }
        Ok(())
    }
}
