//! The statements that each call of an admin writes (`core/PROTOCOL.md`, "Calls").

use alloc::{sync::Arc, vec::Vec};

use super::{
    Body, Column, Credential, Draft, Enrollment, Identity, Invitation, Log, Member, Operation, OperationId,
    POLICY_BYTES_MAX, PackHash, PublicKey, Role, Statement, Table, Value,
    groups::Groups,
    limits::{FOREIGN_LINKS_CLOSED_MAX, GRANT_BYTES_MAX, NOTES_BYTES_MAX, POLICY_PACKS_MAX},
    statement::{DATA_BYTES_MAX, note_id},
};

/// The next policy of an admin. The caller checks that the admin has the right for each change.
#[derive(Debug)]
pub struct Edit<'a> {
    pub(super) log: &'a Log,
    pub(super) admin: Identity,
    /// In seconds since 1970.
    pub(super) now: u64,
    /// The statements and the packs that the admin has signed before, and the new statements.
    pub(super) signed: Table,
    pub(super) packs: Vec<PackHash>,
    pub(super) added: Table,
    /// The admins whose keys this policy ends.
    pub(super) ended_admins: Vec<Identity>,
    bytes_max: usize,
}

impl Log {
    /// Begins the next policy of an admin, at a time in seconds since 1970.
    pub fn edit(&self, admin: Identity, now: u64) -> Edit<'_> {
        Edit {
            log: self,
            admin,
            now,
            signed: self.statements_of(admin),
            packs: self
                .policies_of(admin)
                .flat_map(|policy| policy.packs())
                .copied()
                .collect(),
            added: Table::default(),
            ended_admins: Vec::new(),
            bytes_max: POLICY_BYTES_MAX,
        }
    }

    /// Iterates over the enrollments that were removed one by one, and that no trimming has
    /// forgotten.
    pub fn removed_enrollments(&self) -> impl Iterator<Item = Enrollment> {
        self.table
            .statements()
            .iter()
            .filter(|statement| statement.value == Value::Removed)
            .map(|statement| statement.enrollment)
    }

    /// Iterates over the stored joins by an invitation, enrolled or waiting.
    pub fn joins_by(&self, invitation: OperationId) -> impl Iterator<Item = &Arc<Operation>> {
        let is_by = move |join: &&Arc<Operation>| join.join().is_some_and(|join| join.invitation == invitation);
        self.operations().iter().filter(is_by)
    }

    /// Returns the invitations of some admins by which the log has joins.
    pub(super) fn used_invitations(&self, is_inviter: &dyn Fn(Identity) -> bool) -> Groups {
        let mut used = Groups::default();
        let joins = self.operations().iter().filter_map(|join| join.join());
        joins
            .filter(|join| is_inviter(join.inviter))
            .for_each(|join| used.add(join.invitation, 0));
        used
    }
}

impl Edit<'_> {
    /// Opens an invitation.
    pub fn invite(&mut self, invitation: &Invitation) {
        self.grant(Statement::open(invitation));
    }

    /// Lets a key attest the joins by an invitation.
    pub fn add_witness(&mut self, invitation: OperationId, key: PublicKey) {
        self.grant(Statement::new(Enrollment::new(invitation, key.id()), Value::Witness));
    }

    /// Closes an open invitation. Its known members stay, and the others will wait.
    pub fn close(&mut self, invitation: OperationId) {
        // This looks at each policy, not at the merged table. If another admin has closed the
        // invitation, it is closed here again, because that admin's policy may become void.
        let is_open = self
            .log
            .policies
            .iter()
            .any(|policy| policy.table().state(invitation) == Some(Value::Open));
        if is_open && self.added.state(invitation).is_none() {
            self.set(Enrollment::of_invitation(invitation), Value::Closed);
            self.confirm_enrollments(invitation);
        }
    }

    /// Closes the usable shared links of all admins that give more than the role `kept`. Such a
    /// link is posted where a group sees it, so a member that loses a right may have any of them.
    pub fn close_shared_links(&mut self, kept: Option<Role>) {
        let log = self.log;
        let is_way_back = |link: &&Invitation| {
            link.terms.is_shared()
                && link.is_usable(self.now)
                && Some(link.terms.role) > kept
                // The links of an admin whose key ends are left to `reissue`, which may ban or trim
                // them.
                && !self.ended_admins.contains(&link.inviter)
        };
        let (own, foreign): (Vec<_>, Vec<_>) = log
            .invitations
            .iter()
            .filter(is_way_back)
            .partition(|link| link.inviter == self.admin);
        for link in own.iter().chain(foreign.iter().take(FOREIGN_LINKS_CLOSED_MAX)) {
            self.close(link.id);
        }
    }

    /// Ends an invitation, removes all its enrollments except those of admins, and closes the
    /// shared links.
    pub fn ban(&mut self, invitation: OperationId) {
        self.ban_only(invitation);
        self.close_shared_links(None);
    }

    fn ban_only(&mut self, invitation: OperationId) {
        let log = self.log;
        let enrollments = || log.joins_by(invitation).map(|join| join.enrollment());
        let stays =
            |enrollment: &Enrollment| is_admin(log.member(&enrollment.member)) && !self.added.removes(*enrollment);
        let admins: Vec<Enrollment> = enrollments().filter(stays).collect();
        if admins.is_empty() {
            return self.set(Enrollment::of_invitation(invitation), Value::Banned);
        }
        // A ban removes all enrollments by the invitation for good. An appointment overrides it, so
        // these admins would stay at first, but a demotion would remove them. So the invitation is
        // only closed, and the other enrollments are removed one by one.
        self.close(invitation);
        enrollments()
            .filter(|enrollment| !admins.contains(enrollment))
            .for_each(|enrollment| self.set(enrollment, Value::Removed));
    }

    /// Removes members, or newcomers that wait. With `purges`, admins among them go with all
    /// members that they have let in. Unless all of them only wait, it closes the shared links.
    pub fn remove(&mut self, members: &[Identity], purges: bool) {
        for member in members {
            let mut enrollments = self.log.enrollments_of(member);
            if enrollments.is_empty() {
                // Another admin was faster, but its policy may become void.
                enrollments.extend(
                    self.log
                        .removed_enrollments()
                        .filter(|enrollment| enrollment.member == *member),
                );
                enrollments
                    .iter()
                    .for_each(|enrollment| self.close(enrollment.invitation));
            }
            enrollments
                .into_iter()
                .for_each(|enrollment| self.remove_enrollment(enrollment));
            self.close_known_to(member);
        }
        let admins = members.iter().filter_map(|member| self.log.member(member));
        let admins: Vec<_> = admins.filter(|member| member.granted == Role::Admin).collect();
        if purges {
            // Also those of a former admin, whose other statements have become the owner's.
            let used = self.log.used_invitations(&|inviter| members.contains(&inviter));
            used.iter().for_each(|(invitation, _)| self.ban_only(*invitation));
        }
        self.reissue(&admins, purges);
        // Any holder of an old link can ask to join, and must not end the present ones that way.
        let log = self.log;
        let only_waits = |member: &Identity| log.member(member).is_none() && !log.enrollments_of(member).is_empty();
        if !members.iter().all(only_waits) {
            self.close_shared_links(None);
        }
    }

    /// Lets a member that [is returning](Member::is_returning) in, with the role of its new
    /// enrollment.
    pub fn readmit(&mut self, member: &Member) {
        self.remove_left_enrollments(member);
        if member.granted == Role::Admin {
            self.reissue(&[member], false);
        }
    }

    /// Gives a member or a waiting newcomer a role.
    pub fn set_role(&mut self, identity: &Identity, role: Role) {
        let log = self.log;
        let member = log.member(identity);
        let before = member.map(|member| member.granted);
        if Some(role) < before {
            self.close_known_to(identity);
        } else {
            self.bytes_max = GRANT_BYTES_MAX;
        }
        let mut enrollments = log.enrollments_of(identity);
        if let Some(member) = member {
            enrollments.retain(|enrollment| !member.left.contains(enrollment));
            self.remove_left_enrollments(member);
        }
        for &enrollment in &enrollments {
            let has_enrollment = member.is_some_and(|member| member.enrollments().any(|own| own == enrollment));
            if !has_enrollment {
                // Each log gives the uses of an invitation to the joins in the order of their
                // arrival. In another log, this newcomer may take the last use from a member that
                // is enrolled here. A statement with its role keeps that member in every log.
                self.confirm_enrollments(enrollment.invitation);
            }
            self.set_dated(enrollment, role.min(Role::Writer).into());
            if is_admin(member) && role < Role::Admin {
                self.set_dated(enrollment, Value::NoAdmin);
            }
        }
        match (member, enrollments.first()) {
            (Some(member), Some(enrollment)) if role == Role::Admin => self.appoint(*enrollment, member),
            (Some(member), _) if member.granted == Role::Admin => self.reissue(&[member], false),
            _ if Some(role) < before => self.end_handover_policy(),
            _ => {}
        }
        if Some(role) < before {
            self.close_shared_links(Some(role));
        }
    }

    /// Makes this the policy of a handover: it has all statements of the owner, who becomes an
    /// admin.
    pub fn hand_over(&mut self, owner: &Member, successor: &Member) {
        // The successor may be a former owner, whose policies have appointments that its handover
        // did not include. They have no effect from an admin, but would count once it is the owner
        // again. So its tenure is ended, and its statements are copied without the appointments.
        let was_owner = self
            .log
            .handovers
            .iter()
            .any(|past| past.draft.member == successor.identity);
        self.reissue(
            (was_owner && is_admin(Some(successor))).then_some(successor).as_slice(),
            false,
        );
        // A thief with the owner's key may have written `NeverAdmin` for the owner. That has no
        // effect on an owner, but it would outrank the appointment below.
        self.signed = self
            .signed
            .filter(&|statement| *statement != Statement::new(self.log.owner, Value::NeverAdmin));
        self.appoint(self.log.owner, owner);
        self.name_keys(successor);
    }

    /// Adds a note.
    pub fn add_note(&mut self, note: &[u8]) {
        self.grant(Statement {
            data: note.into(),
            ..Statement::new(Enrollment::uninvited(note_id(note)), Value::Note)
        });
        let all_bytes: usize = self.log.notes().chain([note]).map(note_bytes).sum();
        if note.len() > DATA_BYTES_MAX || all_bytes > NOTES_BYTES_MAX {
            // This makes `finish` fail.
            self.bytes_max = 0;
        }
    }

    /// Writes a role for each enrollment that a witness has given. Its time is 0, so that it loses
    /// against any decision.
    pub fn confirm_enrollments(&mut self, invitation: OperationId) {
        let log = self.log;
        for join in log.joins_by(invitation).filter(|join| log.contains(&join.id)) {
            if let Some(role) = log
                .policies
                .iter()
                .find_map(|policy| policy.table().attested_role(join))
            {
                self.set(join.enrollment(), role.into());
            }
        }
    }

    /// Returns whether it has a statement that the admin has not signed before.
    pub fn has_effect(&self) -> bool {
        !self.signed.covers(&self.added)
    }

    /// Returns the policy, or `None` if it is too long. `packs` are to stay valid. So do those of
    /// the earlier policies, while there is room: a mailbox may not have answered this time.
    pub fn finish(mut self, packs: &[PackHash]) -> Option<Draft> {
        if !packs.is_empty() {
            self.set_dated(Enrollment::default(), Value::Revision);
        }
        let mut listed = Vec::new();
        for pack in packs.iter().chain(&self.packs) {
            if listed.len() < POLICY_PACKS_MAX && !listed.contains(pack) {
                listed.push(*pack);
            }
        }
        if let Some(tenure) = self.log.table.get(Enrollment::uninvited(self.admin), Column::Tenure) {
            self.added.insert(tenure.clone());
        }
        self.signed.merge(&self.added);
        (self.signed.encode().len() <= self.bytes_max)
            .then(|| Draft::new(self.admin, Body::Policy(self.signed, listed)))
    }

    pub(super) fn set(&mut self, enrollment: Enrollment, value: Value) {
        self.added.insert(Statement::new(enrollment, value));
    }

    pub(super) fn set_key(&mut self, key: Credential, value: Value) {
        self.set_dated(Enrollment::uninvited(key.id()), value);
    }

    fn appoint(&mut self, enrollment: Enrollment, admin: &Member) {
        self.set_dated(enrollment, Value::Admin);
        self.name_keys(admin);
    }

    /// Writes the signing key and the identity key of a new admin into the policy. If its policies
    /// become void later, logs keep and report them only because a table names these keys.
    fn name_keys(&mut self, admin: &Member) {
        let key = Enrollment::uninvited(admin.credential().id());
        let table = &self.log.table;
        let is_muted = table.value(key, Column::Key) == Some(Value::MutedKey);
        if is_muted && admin.granted < Role::Admin && table.tenure(admin.identity).is_none() {
            // Its last appointment became void without a tenure statement, and an admin has
            // dismissed the reports of its policies. The new appointment would make those policies
            // count again. Ending the former tenure keeps them void.
            self.set_dated(Enrollment::uninvited(admin.identity), Value::Tenure);
        }
        // With the time 0, this loses against an existing `MutedKey`. So the dismissed policies of
        // an earlier tenure are not reported again.
        self.set(key, Value::Key);
        self.set_key(admin.root_credential(), Value::Key);
    }

    fn remove_enrollment(&mut self, enrollment: Enrollment) {
        self.set(enrollment, Value::Removed);
        // An appointment overrides `Removed`, and another device of the owner may concurrently
        // appoint this member. So the owner also writes `NeverAdmin`, even if it is no admin here.
        if self.admin == self.log.owner() {
            self.set(enrollment, Value::NeverAdmin);
        }
    }

    /// Voids the leaves of a member. A removed enrollment frees a use, so its invitation is closed.
    fn remove_left_enrollments(&mut self, member: &Member) {
        for left in &member.left {
            self.remove_enrollment(*left);
            self.close(left.invitation);
        }
    }

    /// Closes the invitations that a removed or demoted member could misuse. It has the tickets of
    /// those by which it has joined, and it can attest late joins for those that name it a witness.
    fn close_known_to(&mut self, identity: &Identity) {
        let log = self.log;
        log.enrollments_of(identity)
            .iter()
            .for_each(|enrollment| self.close(enrollment.invitation));
        for keys in log
            .member(identity)
            .iter()
            .flat_map(|member| [member.root.first, member.keys])
        {
            let witness = keys.signing.id();
            let has_witness =
                |id: &OperationId| log.table.get(Enrollment::new(*id, witness), Column::Witness).is_some();
            // The member's own invitations are left to `reissue`, which closes or bans them.
            let others = log
                .invitations
                .iter()
                .filter(|invitation| invitation.inviter != *identity);
            others
                .map(|invitation| invitation.id)
                .filter(has_witness)
                .for_each(|id| self.close(id));
        }
    }

    fn grant(&mut self, statement: Statement) {
        self.bytes_max = self.bytes_max.min(GRANT_BYTES_MAX);
        self.added.insert(statement);
    }

    pub(super) fn set_dated(&mut self, enrollment: Enrollment, value: Value) {
        self.added.insert(self.dated(enrollment, value));
    }

    /// Returns a statement with the present time, or with one above that of the statement that it
    /// replaces.
    fn dated(&self, enrollment: Enrollment, value: Value) -> Statement {
        let base = if value == Value::Revision {
            &self.signed
        } else {
            &self.log.table
        };
        let replaced = base
            .get(enrollment, value.column())
            .map_or(0, |statement| statement.time);
        Statement {
            time: self.now.max(replaced.saturating_add(1)),
            ..Statement::new(enrollment, value)
        }
    }
}

/// Returns the length of a note's statement.
pub(super) fn note_bytes(note: &[u8]) -> usize {
    note.len() + 20
}

fn is_admin(member: Option<&Member>) -> bool {
    member.is_some_and(|member| member.granted == Role::Admin)
}
