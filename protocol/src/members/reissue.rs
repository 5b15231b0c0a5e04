//! Keeps the decisions of an admin whose key ends, by a removal, a demotion or a rekey.
//!
//! Only the policies of present keys count. Suppose that the admin Ben has let Cy in and removed
//! Dan, and the owner Ada then removes Ben. Without Ben's policy, Cy would be out and Dan could
//! come back. So Ada *reissues* Ben's statements: she copies them into her own policy.
//!
//! Ben may be hostile, and his policy full of made-up statements. So long copies are *trimmed* to
//! the statements that still matter. A *purge* also leaves out the rights that he has given.

use alloc::vec::Vec;

use super::{
    Column, Credential, Edit, Enrollment, Member, Statement, Table, UNTRIMMED_BYTES_MAX, Value, groups::Groups,
};

/// A purge trims statements above this length, because they are probably made up.
const PURGED_BYTES_MAX: usize = 4 * 1024;

/// Two trimmed tables fit one policy, so a removal always fits after a rekey.
const TRIMMED_BYTES_MAX: usize = 100 * 1024;

/// How many former keys a trimmed table names, and how many former admins.
const TRIMMED_KEYS_MAX: usize = 128;
const TRIMMED_TENURES_MAX: usize = 256;

/// No clock shows a later time. A hostile admin chooses one so that nobody can replace its
/// statement.
const PLAUSIBLE_TIME_MAX: u64 = 1 << 40;

impl Edit<'_> {
    /// Makes this the first policy of an admin's new key.
    pub fn rekey(&mut self, admin: &Member, next: Credential) {
        self.signed = Table::default();
        // A thief may have listed packs that it has yet to upload.
        self.packs.clear();
        self.reissue(&[admin], false);
        self.set(Enrollment::uninvited(next.id()), Value::Key);
    }

    /// Ends the keys of admins, and copies their statements into this policy. The owner also ends
    /// the policy of the last handover.
    pub(super) fn reissue(&mut self, ended: &[&Member], purges: bool) {
        let log = self.log;
        let is_ended = |identity| ended.iter().any(|admin| admin.identity == identity);
        // Trimming must keep each removal that outranks a grant in a policy that remains.
        let remaining = log.policies.iter().filter(|policy| !is_ended(policy.draft.member));
        let mut others: Vec<&Table> = remaining.map(|policy| policy.table()).collect();
        let handed = self.reissue_handover_statements(&others);
        others.push(&handed);
        let mut statements = Table::default();
        for admin in ended {
            self.ended_admins.push(admin.identity);
            statements.merge(&log.statements_of(admin.identity));
            // A policy by one of these keys that arrives later is then void, and is reported.
            for key in [admin.credential(), admin.root_credential()] {
                self.set_key(key, if purges { Value::MutedKey } else { Value::Key });
            }
            // If the admin is appointed again, its key counts again. The end of its tenure keeps
            // its former policies void then. An admin that replaces its own key stays in office.
            if admin.identity != self.admin {
                self.set_dated(Enrollment::uninvited(admin.identity), Value::Tenure);
            }
        }
        // The holder of an ended key knows the links of its invitations, so none stays open.
        let used = log.used_invitations(&is_ended);
        used.iter().for_each(|(invitation, _)| self.close(*invitation));
        let statements = self
            .repeatable(&statements)
            .filter_map(&mut |statement| match statement.value {
                // `Edit::remove` has banned the used invitations, and spared the admins among their
                // members. An unused one is banned here, because a join by it may still arrive.
                Value::Open if purges && !used.contains(&statement.enrollment.invitation) => {
                    Some(Statement::new(statement.enrollment, Value::Banned))
                }
                Value::Open => Some(Statement::new(statement.enrollment, Value::Closed)),
                // A statement that has counted only from the owner must not gain that power here.
                value => (is_ended(log.owner()) || !value.needs_owner()).then(|| statement.clone()),
            });
        self.add_reissued(&statements, purges, &others);
    }

    /// Ends the policy that the former owner has handed over, which may hide enrollments. Only the
    /// owner can.
    pub(super) fn end_handover_policy(&mut self) {
        let policies = Vec::from_iter(self.log.policies.iter().map(|policy| policy.table()));
        self.reissue_handover_statements(&policies);
    }

    /// Does the work of [`Self::end_handover_policy`]. Returns the statements of the handover that
    /// still count.
    fn reissue_handover_statements(&mut self, others: &[&Table]) -> Table {
        let log = self.log;
        let Some(handover) = log.handovers.last().filter(|_| self.admin == log.owner()) else {
            return log.handover_statements();
        };
        let handed = self.repeatable(&log.handover_statements());
        self.add_within(&handed, UNTRIMMED_BYTES_MAX, others);
        self.set(Enrollment::uninvited(handover.id), Value::Tenure);
        handed
    }

    fn add_reissued(&mut self, statements: &Table, purges: bool, others: &[&Table]) {
        if purges {
            self.add_within(&self.without_grants(statements, others), PURGED_BYTES_MAX, others);
        } else {
            self.add_within(statements, UNTRIMMED_BYTES_MAX, others);
        }
    }

    /// Returns the statements that another key may repeat, with plausible times.
    fn repeatable(&self, statements: &Table) -> Table {
        let log = self.log;
        let is_seen = |enrollment: Enrollment| log.enrollments_of(&enrollment.member).contains(&enrollment);
        statements.filter_map(&mut |statement| match statement.value {
            // Closed invitations need no witness, and a revision orders only its signer's policies.
            Value::Witness | Value::Revision => None,
            // A thief may have written it. If it is true, a newer device writes it again.
            _ if statement.needs_newer_version() => None,
            value if !value.applies_to(log.is_account()) => None,
            // Otherwise an admin could leave an enrollment behind, and join by it after its
            // removal.
            value if value.role().is_some() && !is_seen(statement.enrollment) => None,
            _ if statement.time > PLAUSIBLE_TIME_MAX => Some(Statement {
                time: self.now,
                ..statement.clone()
            }),
            _ => Some(statement.clone()),
        })
    }

    /// Adds statements to the policy. Unless they are few, it trims them if the policy would be
    /// longer.
    fn add_within(&mut self, statements: &Table, bytes_max: usize, others: &[&Table]) {
        let bytes = statements.encode().len();
        let is_long = bytes > PURGED_BYTES_MAX && bytes + self.signed.encode().len() > bytes_max;
        if !is_long {
            return self.signed.merge(statements);
        }
        let mut others = others.to_vec();
        let mut trimmed = self.trimmed(statements, &others);
        // An accomplice may grant all made-up enrollments. So the longest policies are left out.
        while trimmed.encode().len() > TRIMMED_BYTES_MAX && !others.is_empty() {
            let longest = others.iter().map(|other| other.statements().len()).max().unwrap_or(0);
            others.retain(|other| other.statements().len() < longest / 2);
            trimmed = self.trimmed(statements, &others);
        }
        self.signed.merge(&trimmed);
    }

    /// Returns the statements without those that give more than the other admins have given.
    fn without_grants(&self, statements: &Table, others: &[&Table]) -> Table {
        let mut table = Table::default();
        others.iter().for_each(|other| table.merge(other));
        statements.filter_map(&mut |statement| {
            let Some(role) = statement.value.role() else {
                // The states of invitations and the removals stay, because they only take rights.
                return (statement.value.column() < Column::Admin).then(|| statement.clone());
            };
            let join = self
                .log
                .member(&statement.enrollment.member)?
                .joins
                .iter()
                .find(|join| join.enrollment() == statement.enrollment)?;
            // The member keeps at most the role that it would have without the purged admin.
            let given = table.role(statement.enrollment).or_else(|| table.attested_role(join))?;
            Some(if role <= given {
                statement.clone()
            } else {
                Statement::new(statement.enrollment, given.into())
            })
        })
    }

    /// Returns the statements about present enrollments, and those that outweigh a grant of another
    /// admin.
    fn trimmed(&mut self, statements: &Table, others: &[&Table]) -> Table {
        let log = self.log;
        let mut members = Groups::default();
        let mut invitations = Groups::default();
        let grants = others.iter().flat_map(|table| table.statements());
        let granted = grants.filter(|statement| statement.value == Value::Open || statement.value.role().is_some());
        let mut enrollments: Vec<Enrollment> = log.members.iter().flat_map(Member::enrollments).collect();
        enrollments.extend(granted.map(|statement| statement.enrollment));
        for (at, enrollment) in enrollments.iter().enumerate() {
            members.add(enrollment.member, at);
            invitations.add(enrollment.invitation, at);
        }
        let mut key_count = 0;
        let mut tenure_count = 0;
        statements.filter_map(&mut |statement| {
            let is_needed = match statement.value.column() {
                Column::Invitation => invitations.contains(&statement.enrollment.invitation),
                Column::Role | Column::Admin => members
                    .get(&statement.enrollment.member)
                    .iter()
                    .any(|at| enrollments[*at] == statement.enrollment),
                Column::Key => {
                    key_count += 1;
                    key_count <= TRIMMED_KEYS_MAX
                }
                Column::Tenure => {
                    tenure_count += 1;
                    tenure_count <= TRIMMED_TENURES_MAX || members.contains(&statement.enrollment.member)
                }
                // A log takes no more notes than fit one policy.
                Column::Note | Column::Witness | Column::Revision | Column::Version => true,
            };
            if !is_needed && statement.value == Value::Removed && invitations.contains(&statement.enrollment.invitation)
            {
                // Otherwise its attestation would enroll the forgotten member again.
                self.close(statement.enrollment.invitation);
            }
            is_needed.then(|| statement.clone())
        })
    }
}
