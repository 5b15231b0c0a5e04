//! The calls of honest people about members.

use std::time::Duration;

use gossipstore_core::{
    id::MemberId,
    membership::{Identity, Invitation, Role, Secret},
    roster::Roster,
};
use gossipstore_net::{ChangeOptions, InviteOptions, LeaveOptions, Options, RemoveOptions, RevokeOptions};

use super::{Checked, DEVICES_MAX, World, calls::Call, check};

impl World {
    pub(super) fn invite(&mut self, at: usize) -> Checked {
        if self.devices.len() + self.adversary.identities().len() > DEVICES_MAX + 1 {
            return Ok(());
        }
        let (role, uses) = self.random.pick(&[
            (Role::Reader, 0),
            (Role::Reader, 1),
            (Role::Reader, 2),
            (Role::Writer, 1),
            (Role::Writer, 1),
            (Role::Writer, 2),
            (Role::Writer, 3),
        ]);
        let ttl = 2 + self.random.below(40) as u64;
        let earliest = self.seconds() + ttl;
        let options = InviteOptions {
            role: Some(role.into()),
            uses: Some(uses),
            ttl: Some(std::time::Duration::from_secs(ttl)),
            is_public: uses == 0,
        };
        let members = self.devices[at].store().members();
        self.devices[at].call = Some(Call::Invite);
        let Ok(text) = self.call(at, async move { members.invite(options).await })? else {
            return Ok(());
        };
        let invitation = Invitation::decode(&text).unwrap();
        let terms = self.oracle.terms[&invitation.ticket.id()];
        check(
            (terms.role, terms.uses) == (role, uses)
                && (earliest + 1..=self.seconds() + ttl + 1).contains(&terms.expires),
            "an invitation has other terms",
        )?;
        self.invitations.push(invitation.clone());
        self.count("invitations");
        self.announce(at)?;
        self.pass_on(invitation)
    }

    pub(super) fn reuse_invitation(&mut self) -> Checked {
        let recent = self.invitations[self.invitations.len().saturating_sub(3)..].to_vec();
        self.any(&recent).map_or(Ok(()), |invitation| self.pass_on(invitation))
    }

    /// Lets a member leave, and open the newest link after an admin has been asked for one.
    pub(super) fn leave_and_return(&mut self, at: usize, admin: usize) -> Checked {
        self.ask(at, Call::Leave)?;
        self.invite(admin)?;
        let is_for_members = |invitation: &&Invitation| !invitation.ticket.is_public;
        let newest = self.invitations.iter().rfind(is_for_members);
        if self.devices[at].roster(Roster::is_visitor) {
            return Ok(());
        }
        self.devices[at].store().members().introduce(newest, None).unwrap();
        self.announce(at)
    }

    pub(super) fn change_any(&mut self, at: usize) -> Checked {
        let log = self.devices[at].log();
        let members = log.members().iter().map(|member| member.identity);
        let waiting = log.waiting().map(|join| join.draft.member);
        let mut members = Vec::from_iter(members.chain(waiting).chain(self.adversary.identities()));
        members.retain(|member| *member != self.devices[at].identity());
        let (Some(member), Some(other), Some(invitation)) = (
            self.any(&members),
            self.any(&members),
            self.any(&self.invitations.clone()),
        ) else {
            return Ok(());
        };
        let call = match self.random.below(100) {
            ..30 => Call::Remove(vec![member]),
            30..35 => Call::Remove(vec![member, other]),
            35..42 => Call::Purge(vec![member]),
            42..58 => Call::SetRole(member, Role::Reader),
            58..74 => Call::SetRole(member, Role::Writer),
            74..81 => Call::Revoke(invitation.ticket.id()),
            81..87 => Call::Ban(invitation.ticket.id()),
            87..93 => Call::Rekey,
            93 => Call::KeepReturned,
            // Two handovers by one owner split a store, which is a stated limit.
            _ if log.handovers().len() == self.handovers
                && self.devices.iter().any(|device| device.identity() == member) =>
            {
                Call::HandOver(member)
            }
            _ => Call::SetRole(member, Role::Admin),
        };
        self.ask(at, call)
    }

    /// Lets an admin decide offline, while somebody ends its key or decides on the same member.
    pub(super) fn race(&mut self, at: usize) -> Checked {
        let log = self.devices[at].log();
        let me = self.devices[at].identity();
        let below = Vec::from_iter(log.members().iter().filter(|member| member.granted < Role::Admin));
        let rivals = Vec::from_iter(
            (0..self.devices.len())
                .filter(|other| *other != at && [me, log.owner()].contains(&self.devices[*other].identity())),
        );
        let (Some(member), Some(rival), true) = (self.any(&below), self.any(&rivals), self.profile.reachable < 100)
        else {
            return Ok(());
        };
        let first = self.any(&[
            Call::Remove(vec![member.identity]),
            Call::Ban(member.joins[0].enrollment().invitation),
        ]);
        let seconds = match self.devices[rival].identity() == me {
            true => [Call::Rekey, Call::Rekey, Call::SetRole(member.identity, Role::Writer)],
            false => [
                Call::Remove(vec![me]),
                Call::SetRole(me, Role::Writer),
                Call::SetRole(member.identity, Role::Admin),
            ],
        };
        self.cut(at)?;
        let reachable = std::mem::take(&mut self.profile.reachable);
        self.ask(at, first.unwrap())?;
        self.profile.reachable = reachable;
        let second = self.any(&seconds).unwrap();
        self.ask(rival, second)
    }

    /// Makes a call with the relays that happen to answer.
    pub(super) fn ask(&mut self, at: usize, call: Call) -> Checked {
        // People do not make two calls in one second.
        self.wait(Duration::from_secs(1))?;
        self.reach_some_relays(at)?;
        let members = self.devices[at].store().members();
        let ids = |all: Vec<Identity>| all.iter().map(MemberId::of).collect();
        self.trace(|| format!("    device {at} ({:?}) asks {call:?}", self.devices[at].identity()));
        self.devices[at].call = Some(call.clone());
        let asked = call.clone();
        let result = self.call(at, async move {
            match asked {
                Call::SetRole(member, role) => members
                    .set_role(MemberId::of(&member), role.into(), ChangeOptions { force: true })
                    .await
                    .map(drop),
                Call::Remove(all) => members
                    .remove(
                        ids(all),
                        RemoveOptions {
                            purge: false,
                            force: true,
                        },
                    )
                    .await
                    .map(drop),
                Call::Purge(all) => members
                    .remove(
                        ids(all),
                        RemoveOptions {
                            purge: true,
                            force: true,
                        },
                    )
                    .await
                    .map(drop),
                Call::Revoke(id) => members
                    .revoke(
                        &id.to_string(),
                        RevokeOptions {
                            remove_members: false,
                            force: true,
                        },
                    )
                    .await
                    .map(drop),
                Call::Ban(id) => members
                    .revoke(
                        &id.to_string(),
                        RevokeOptions {
                            remove_members: true,
                            force: true,
                        },
                    )
                    .await
                    .map(drop),
                Call::Leave => members.leave(LeaveOptions { discard: true }).await,
                Call::Rekey => members.compact(ChangeOptions { force: true }).await,
                Call::HandOver(member) => {
                    members
                        .hand_over(MemberId::of(&member), ChangeOptions { force: true })
                        .await
                }
                Call::KeepReturned => members.keep_returned().await,
                Call::Invite | Call::Readmit(_) => unreachable!(),
            }
        })?;
        self.trace(|| format!("    {result:?}"));
        if result.is_ok() {
            self.check_effect(at, &call)?;
            // The admin goes on with its work, while the change is on its way.
            if self.random.chance(50) {
                self.write(at)?;
            }
        }
        self.announce(at)
    }

    /// Lets the owner answer all that its device reports.
    pub(super) fn decide_open_cases(&mut self, owner: usize) -> Checked {
        let log = self.devices[owner].log();
        let returned = log
            .members()
            .iter()
            .filter(|member| log.undone_policies(member).next().is_some());
        let returned = Vec::from_iter(returned.map(|member| member.identity));
        if !returned.is_empty() {
            self.ask(owner, Call::Remove(returned.clone()))?;
            let log = self.devices[owner].log();
            check(
                returned.iter().all(|member| log.member(member).is_none()),
                "one call does not remove the returned",
            )?;
        }
        self.accept_waiting(owner)
    }

    pub(super) fn accept_waiting(&mut self, at: usize) -> Checked {
        let is_admin = self.devices[at].role() == Some(Role::Admin);
        for join in self.devices[at].log().waiting().filter(|_| is_admin) {
            self.ask(at, Call::SetRole(join.draft.member, Role::Reader))?;
        }
        Ok(())
    }

    fn check_effect(&mut self, at: usize, call: &Call) -> Checked {
        let log = self.devices[at].log();
        let (event, has_effect) = match call {
            Call::SetRole(member, role) => ("changes of a role", log.role(member) == Some(*role)),
            Call::Remove(all) | Call::Purge(all) => (
                "removals",
                all.iter().all(|member| log.enrollments_of(member).is_empty()),
            ),
            Call::Revoke(id) | Call::Ban(id) => ("revocations", log.invitation(id).is_none()),
            Call::Leave => ("leaves", self.devices[at].role().is_none()),
            Call::Rekey => (
                "rekeys",
                self.devices[at].keys().generation() >> 32 >= self.seconds() - 1,
            ),
            Call::HandOver(member) => (
                "handovers",
                log.owner() == *member && self.devices[at].role() == Some(Role::Admin),
            ),
            Call::KeepReturned | Call::Invite | Call::Readmit(_) => (
                "kept returns",
                log.members()
                    .iter()
                    .all(|member| log.undone_policies(member).next().is_none()),
            ),
        };
        self.handovers = self.handovers.max(log.handovers().len());
        self.count(event);
        check(has_effect, "a call has no effect where it was made")
    }

    /// Gives an invitation to a newcomer, to another device, or to the adversary.
    fn pass_on(&mut self, invitation: Invitation) -> Checked {
        // A hostile writer may do so much that it hides the faults of others.
        let is_for_reader = invitation.ticket.role == Role::Reader;
        if self
            .random
            .chance(self.profile.hostile_members << usize::from(is_for_reader))
        {
            self.give_to_adversary(&invitation.ticket)?;
            return self
                .adversary
                .identities()
                .pop()
                .map_or(Ok(()), |member| self.perhaps_appoint(member));
        }
        let known = (0..self.devices.len()).filter(|at| {
            let device = &self.devices[*at];
            !device.roster(Roster::is_visitor) && (device.role().is_none() || self.random.chance(10))
        });
        let known = Vec::from_iter(known);
        let at = match self
            .any(&known)
            .filter(|_| !invitation.ticket.is_public && self.random.chance(40))
        {
            Some(at) => {
                self.devices[at]
                    .store()
                    .members()
                    .introduce(Some(&invitation), None)
                    .unwrap();
                at
            }
            None if self.devices.len() >= DEVICES_MAX => return Ok(()),
            None => {
                let options = Options::join(invitation.clone()).secret(Secret::new(self.random.bytes()));
                let device = self.new_member(options);
                self.devices.push(device);
                self.devices.len() - 1
            }
        };
        self.trace(|| {
            format!(
                "    device {at} ({:?}) takes {:?}",
                self.devices[at].identity(),
                invitation.ticket.id()
            )
        });
        self.leave_relays(at)?;
        let relay = self.random.below(self.relays.len());
        self.visit(at, relay)?;
        self.perhaps_appoint(self.devices[at].identity())?;
        // A new admin may act before any writer has given it the keys of the packs.
        match self.random.chance(self.profile.admins / 2) {
            true => self.change_any(at),
            false => Ok(()),
        }
    }

    fn perhaps_appoint(&mut self, member: Identity) -> Checked {
        let owners = Vec::from_iter(
            (0..self.devices.len()).filter(|at| self.devices[*at].log().owner() == self.devices[*at].identity()),
        );
        match self.any(&owners).filter(|_| self.random.chance(self.profile.admins)) {
            Some(owner) => self.ask(owner, Call::SetRole(member, Role::Admin)),
            None => Ok(()),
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
