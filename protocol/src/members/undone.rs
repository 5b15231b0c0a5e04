//! Reports the decisions that were lost with an admin's key (`core/PROTOCOL.md`, "Void policies").
//!
//! A policy that arrives after the end of its key may have been signed before that end, or after
//! it. Nobody can tell, so it never counts. But it is passed on, so that the admins can decide.

use alloc::{sync::Arc, vec::Vec};

use super::{
    Column, Edit, Enrollment, Log, LogError, Member, Operation, Role, Statement, Table, Value,
    evaluation::{add_to_quota, insert_sorted},
    groups::Groups,
    limits::CANDIDATES_MAX,
};

impl Log {
    /// Iterates over the policies that would lower the role of a member, if they counted in full.
    pub fn undone_policies<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a Arc<Operation>> {
        // A former owner's policy counts, but its dismissals of admins do not.
        let partly_void = self.policies.iter().filter(|_| member.granted == Role::Admin);
        self.void
            .iter()
            .chain(partly_void)
            .chain(&self.handover_policy)
            .filter(move |policy| {
                self.would_lower(policy.table(), member) && key_state(&self.table, policy) != Some(Value::MutedKey)
            })
    }

    /// Stores the void policies that may have a lost decision.
    pub(super) fn keep_void_policies(&mut self, pool: &[Arc<Operation>], before: &Log) -> Result<(), LogError> {
        let mut rekeys = Groups::default();
        for (at, rekey) in pool.iter().enumerate() {
            rekey
                .next_credential()
                .into_iter()
                .for_each(|key| rekeys.add(key.id(), at));
        }
        let rekey_of = |policy: &Operation| rekeys.first(&policy.credential().id()).map(|at| &pool[at]);
        // An admin may have rekeyed without the signer of a table knowing, so the table lacks the
        // new key. The state of the key that has signed that rekey applies then.
        let state_in = |table: &Table, policy: &Operation| {
            key_state(table, policy).or_else(|| key_state(table, rekey_of(policy)?))
        };
        let mut quota: Vec<Arc<Operation>> = Vec::new();
        // The first round takes the policies by keys that the table names and has not muted. These
        // void policies may name further keys, of admins that they appoint. The second round takes
        // the policies by those keys.
        for is_second in [false, true] {
            let is_named = |policy: &Operation| match state_in(&self.table, policy) {
                Some(state) => !is_second && state == Value::Key,
                None => quota.iter().any(|other| state_in(other.table(), policy).is_some()),
            };
            let mut void = Vec::new();
            for policy in pool {
                if void.len() < CANDIDATES_MAX && policy.is_policy() && !self.contains(&policy.id) && is_named(policy) {
                    rekey_of(policy).map_or(Ok(()), |rekey| before.check_signature(rekey))?;
                    void.extend(Some(before.open_policy(policy)?).filter(|policy| !self.counts(policy)));
                }
            }
            let mut candidates = Vec::new();
            for (at, policy) in void.iter().enumerate() {
                if policy
                    .table()
                    .statements()
                    .iter()
                    .any(|statement| self.is_lost(statement))
                {
                    // Policies that would lower a present member get room first. Only those are
                    // reported, and admins can mute only reported keys. Otherwise unreported
                    // policies could fill the quota, and no admin could free it.
                    let is_silent = !self
                        .members
                        .iter()
                        .any(|member| self.would_lower(policy.table(), member));
                    insert_sorted(
                        &mut candidates,
                        (is_silent, policy.bytes().len(), policy.id, at),
                        CANDIDATES_MAX,
                    );
                }
            }
            candidates
                .iter()
                .for_each(|(.., at)| add_to_quota(&mut quota, &void[*at]));
        }
        for policy in &quota {
            let proof =
                rekey_of(policy).filter(|rekey| key_state(&self.table, policy).is_none() && !self.contains(&rekey.id));
            for operation in proof.into_iter().chain([policy]) {
                self.keep(operation);
                self.void.push(Arc::clone(operation));
            }
        }
        Ok(())
    }

    /// Returns whether a policy is by the present key and the present tenure of an admin.
    fn counts(&self, policy: &Operation) -> bool {
        let signer = self.member(&policy.draft.member);
        signer.is_some_and(|signer| signer.granted == Role::Admin && signer.keys.signing == policy.signer)
            && self.is_of_present_tenure(policy)
    }

    /// Returns whether a void statement would lower a right that the table grants, or names a new
    /// key. It looks only at the table, not at the members: a log that had applied a removal while
    /// its policy counted has dropped the member's join, and may not have got it back yet.
    fn is_lost(&self, statement: &Statement) -> bool {
        let table = &self.table;
        let is_open = || table.state(statement.enrollment.invitation) == Some(Value::Open);
        !table.implies(statement)
            && match statement.value {
                Value::Removed | Value::Reader => {
                    is_open() || table.role(statement.enrollment) > statement.value.role()
                }
                Value::Banned => {
                    is_open()
                        || table
                            .under(statement.enrollment.invitation)
                            .iter()
                            .any(|statement| statement.value.role().is_some())
                }
                Value::NoAdmin | Value::NeverAdmin => {
                    table.value(statement.enrollment, Column::Admin) == Some(Value::Admin)
                }
                value => value == Value::Key && table.get(statement.enrollment, Column::Key).is_none(),
            }
    }

    /// Returns whether these statements would lower or remove one of a member's enrollments.
    fn would_lower(&self, statements: &Table, member: &Member) -> bool {
        let column = if member.granted == Role::Admin {
            Column::Admin
        } else {
            Column::Role
        };
        let lowers = |statement: &Statement| statement.value.role() < member.role && !self.table.implies(statement);
        let is_lowered = |enrollment| {
            statements.get(enrollment, column).is_some_and(lowers)
                || column == Column::Role && statements.removes(enrollment)
        };
        member.role.is_some() && member.identity != self.owner() && member.enrollments().any(is_lowered)
    }
}

impl Edit<'_> {
    /// Ends the present reports, and all further ones from the same keys.
    pub fn mute_undone(&mut self) {
        let log = self.log;
        for policy in log.members.iter().flat_map(|member| log.undone_policies(member)) {
            self.set_key(policy.credential(), Value::MutedKey);
            // A former admin can sign further rekeys, and cause a new report with each new key.
            // Muting the key that has signed the rekey covers all keys that the table lacks.
            let is_former = log.role(&policy.draft.member) != Some(Role::Admin);
            let mut all = log.operations().iter();
            if is_former && let Some(rekey) = all.find(|rekey| rekey.next_credential() == Some(policy.credential())) {
                self.set_key(rekey.credential(), Value::MutedKey);
            }
        }
    }
}

fn key_state(table: &Table, signed: &Operation) -> Option<Value> {
    table.value(Enrollment::uninvited(signed.credential().id()), Column::Key)
}
