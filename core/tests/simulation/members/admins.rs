//! The acts of honest admins. They take the steps of `net/src/members`.

use gossipstore_core::{
    id::MemberId,
    membership::{Identity, Invitation, Membership, OperationId, PackHash, Role, Secret, Terms},
};

use super::{Checked, DEVICES_MAX, World, check, mailboxes::Contents, oracle::Operations};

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
        let device = &mut self.devices[at];
        let terms = Terms { role, uses, expires };
        let Ok(ticket) = device.roster.invite(terms, self.now) else {
            return Ok(());
        };
        let invited = Invited {
            id: device.roster.log().operations().last().unwrap().id,
            terms,
            invitation: device.roster.invitation_for("store", ticket),
            inviters_log: device.known.clone(),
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
        let members = self.devices[at]
            .roster
            .log()
            .members()
            .iter()
            .map(|member| member.identity);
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
        let (packs, have_all_answered) = self.valid_packs(at)?;
        self.may_lose_writes |= !have_all_answered;
        let roster = &mut self.devices[at].roster;
        let before = roster.log().role(&member);
        if before == role || roster.set_role(MemberId::of(&member), role, &packs, self.now).is_err() {
            return Ok(());
        }
        self.trace(|| format!("    {member:?} becomes {role:?}"));
        self.count(if role.is_none() {
            "removals"
        } else {
            "changes of a role"
        });
        self.pump(at)?;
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
        let (packs, _) = self.valid_packs(at)?;
        let _ = self.devices[at].roster.revoke(&invited.id, &packs, self.now);
        self.announce(at)
    }

    pub(super) fn close_finished(&mut self, at: usize) -> Checked {
        if self.devices[at].roster.finished_invitations(self.now).is_empty() {
            return Ok(());
        }
        if let (packs, true) = self.valid_packs(at)? {
            self.devices[at].roster.close_finished(&packs, self.now);
            self.pump(at)?;
            (0..self.relays.len()).try_for_each(|relay| self.exchange_logs(at, relay).map(drop))?;
        }
        Ok(())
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
            .position(|device| device.roster.role().is_none() && !device.roster.is_visitor());
        let at = match former.filter(|_| !invited.invitation.ticket.is_public && self.random.chance(40)) {
            Some(at) => {
                let device = &mut self.devices[at];
                device.roster.use_ticket(&invited.invitation.ticket, self.now);
                if device.roster.membership().ticket.as_ref() == Some(&invited.invitation.ticket) {
                    device.owed = invited.inviters_log;
                }
                device.visits.clear();
                at
            }
            None if self.devices.len() >= DEVICES_MAX => return Ok(()),
            None => {
                let membership = Membership::by_invitation(Secret::new(self.random.bytes()), invited.invitation);
                let device = self.new_device(membership, invited.inviters_log);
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
        self.pump(at)?;
        let relay = self.random.below(self.relays.len());
        self.visit(at, relay)
    }

    /// Returns the valid packs of the mailboxes that answer, and whether all have.
    fn valid_packs(&mut self, at: usize) -> Result<(Vec<PackHash>, bool), String> {
        let (mut hashes, mut answers) = (Vec::new(), 0);
        for relay in 0..self.relays.len() {
            if self.random.chance(self.profile.reachable)
                && let Some((packs, stored)) = self.list(at, relay)?
            {
                let count = stored
                    .iter()
                    .filter(|pack| matches!(pack.contents, Contents::Events(..)))
                    .count();
                check(
                    self.may_lose_writes || packs.hashes().count() == count,
                    "a change would leave out a valid pack",
                )?;

                hashes.extend(packs.hashes());
                answers += 1;
            }
        }
        Ok((hashes, answers == self.relays.len()))
    }

    /// Brings the relays the log. The tab may be closed before it has made a new key.
    fn announce(&mut self, at: usize) -> Checked {
        self.pump(at)?;
        for relay in 0..self.relays.len() {
            match (self.random.chance(self.profile.reachable), self.random.chance(50)) {
                (true, true) => self.visit(at, relay)?,
                (true, false) => drop(self.exchange_logs(at, relay)?),
                (false, _) => {}
            }
        }
        Ok(())
    }
}
