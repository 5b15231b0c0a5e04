//! Decides which operations count (`core/PROTOCOL.md`, "The rules"). It is a pure function of a log
//! and the offered operations: it needs no clock, and does not depend on their sender.
//!
//! Each step depends only on the earlier ones: the owner, the admins, the table, the enrollments.
//!
//! Anybody may offer policies, and their statements are costly. So a policy is decoded only after
//! its signature has been checked, and those of the handovers and the rekey that make its key
//! count.

use alloc::{sync::Arc, vec::Vec};

use super::{
    Body, Column, Enrollment, HANDOVERS_MAX, Handover, Identity, Log, LogError, Member, Operation, OperationId, Role,
    RootKeys, Statement, Table, Value, WAITING_MAX,
    groups::Groups,
    limits::{APPOINTMENTS_MAX, CANDIDATES_MAX, ENROLLMENTS_MAX, QUOTA_BYTES, QUOTA_POLICIES, STORED_NOTES_BYTES_MAX},
};

/// Returns the log of the stored and the offered operations. The caller checks the signatures of
/// all but the policies.
pub(super) fn evaluate(before: &Log, offered: &[Arc<Operation>]) -> Result<Log, LogError> {
    // The stored operations come first, so that they keep their places.
    let pool = [before.operations(), offered].concat();
    let mut by_member = Groups::default();
    let mut by_id = Groups::default();
    for (at, operation) in pool.iter().enumerate() {
        by_id.add(operation.id, at);
        if by_id.first(&operation.id) == Some(at) {
            by_member.add(operation.draft.member, at);
        }
    }
    let mut evaluation = Evaluation {
        before,
        pool: &pool,
        by_member: &by_member,
        by_id: &by_id,
        admins: Vec::new(),
        admin_enrollments: Vec::new(),
        log: Log::new(before.store()),
    };
    evaluation.find_owner()?;
    if evaluation.find_admins()? {
        let enrolled = evaluation.find_enrollments();
        evaluation.find_members(&enrolled);
        if !evaluation.log.is_account() {
            evaluation.find_waiting();
            evaluation.log.keep_void_policies(&pool, before)?;
        }
    }
    Ok(evaluation.log.with_digests())
}

struct Evaluation<'a> {
    before: &'a Log,
    pool: &'a [Arc<Operation>],
    /// Positions in the pool. An id has several if a join has different attestations.
    by_member: &'a Groups,
    by_id: &'a Groups,
    /// The owner and the admins, with their keys.
    admins: Vec<Member>,
    admin_enrollments: Vec<Enrollment>,
    log: Log,
}

impl<'a> Evaluation<'a> {
    /// Follows the handovers up to the last that has come with its policy and its member.
    fn find_owner(&mut self) -> Result<(), LogError> {
        let mut chain: Vec<Arc<Operation>> = Vec::new();
        let mut owner = self.log.store();
        let mut handover_policy = None;
        while chain.len() < HANDOVERS_MAX {
            let previous = chain.last().map(|last| last.id).unwrap_or_default();
            let Some((operation, handover)) = self.next_handover(owner, previous)? else {
                break;
            };
            self.before.check_signature(operation)?;
            chain.push(Arc::clone(operation));
            owner = handover.to.member;
            let policy = self.by_id.first(&handover.policy).map(|at| &self.pool[at]);
            let policy = policy.filter(|policy| policy.is_policy());
            if policy.is_some() && self.root_at(handover.to).is_some() {
                self.log.handovers.clone_from(&chain);
                handover_policy = policy;
                self.log.owner = handover.to;
            }
        }
        self.log.handover_policy = handover_policy
            .map(|policy| self.before.open_policy(policy))
            .transpose()?;
        for operation in chain
            .iter()
            .take(self.log.handovers.len())
            .chain(&self.log.handover_policy.clone())
        {
            self.log.keep(operation);
        }
        Ok(())
    }

    /// Returns the handover by an owner that follows the previous one. Fails if there are two.
    fn next_handover(
        &self,
        owner: Identity,
        previous: OperationId,
    ) -> Result<Option<(&'a Arc<Operation>, Handover)>, LogError> {
        let mut all = Vec::from_iter(self.by(&owner).filter_map(|operation| match operation.draft.body {
            Body::Handover(handover) if handover.previous == previous => Some((operation, handover)),
            _ => None,
        }));
        // Two handovers by one owner have no order that all logs would agree on. So the offer is
        // refused, and the log keeps the one that it has. A forged one must not look like that
        // case.
        if let [(one, _), (rival, _), ..] = all[..] {
            let is_signed = [one, rival].iter().all(|one| one.verify(self.log.store()));
            return Err(if is_signed {
                LogError::OwnerConflict
            } else {
                LogError::Signature
            });
        }
        Ok(all.pop())
    }

    /// Finds the admins, and the table of their policies. Returns `false` if the owner is unknown.
    fn find_admins(&mut self) -> Result<bool, LogError> {
        self.log.table = self.log.handover_statements();
        self.appoint(self.log.owner)?;
        if self.admins.is_empty() {
            return Ok(false);
        }
        // The owner's own policy has replaced that of the handover, so the table starts again.
        if self.log.has_reissued_handover() {
            self.log.table = self
                .log
                .statements_of(self.log.owner())
                .filter(&|statement| statement.value.applies_to(false));
        }
        // Oldest first, so that a surplus appointment displaces nobody.
        let mut appointments: Vec<(u64, Enrollment)> = Vec::new();
        for join in self.joins() {
            let statement = self.log.table.get(join.enrollment(), Column::Admin);
            if let Some(statement) = statement.filter(|statement| statement.value == Value::Admin) {
                insert_sorted(
                    &mut appointments,
                    (statement.time, statement.enrollment),
                    APPOINTMENTS_MAX,
                );
            }
        }
        appointments
            .into_iter()
            .try_for_each(|(_, enrollment)| self.appoint(enrollment))?;
        self.log.invitations = self
            .log
            .table
            .statements()
            .iter()
            .filter_map(Statement::invitation)
            .collect();
        Ok(true)
    }

    /// Makes the member of an enrollment an admin, and adds its policies to the table.
    fn appoint(&mut self, enrollment: Enrollment) -> Result<(), LogError> {
        let is_owner = self.admins.is_empty();
        let Some(root) = self.root_at(enrollment) else {
            return Ok(());
        };
        self.admin_enrollments.push(enrollment);
        if self.admins.iter().any(|admin| admin.identity == enrollment.member) {
            return Ok(());
        }
        let admin = self.new_member(root, Role::Admin);
        if let Some(rekey) = &admin.rekey {
            self.before.check_signature(rekey)?;
            self.log.keep(rekey);
        }
        let is_account = root.is_account && enrollment.member == self.log.store();
        let counts = |statement: &Statement| {
            statement.value.applies_to(is_account) && (is_owner || !statement.value.needs_owner())
        };
        for policy in self.quota_of(&admin)? {
            self.log.table.merge(&policy.table().filter(&counts));
            self.log.keep(&policy);
            self.log.policies.push(policy);
        }
        self.admins.push(admin);
        Ok(())
    }

    /// Returns the policies by the present key and the present tenure of an admin that fit its
    /// quota.
    fn quota_of(&self, admin: &Member) -> Result<Vec<Arc<Operation>>, LogError> {
        let is_present_key = |policy: &Operation| policy.signer == admin.keys.signing;
        let mut quota = Vec::new();
        let mut candidates = 0;
        for policy in self
            .by(&admin.identity)
            .filter(|policy| policy.is_policy() && is_present_key(policy))
        {
            let policy = self.before.open_policy(policy)?;
            if self.log.is_of_present_tenure(&policy) {
                add_to_quota(&mut quota, &policy);
                candidates += 1;
            }
            if candidates == CANDIDATES_MAX {
                break;
            }
        }
        Ok(quota)
    }

    /// Returns the joins that get an enrollment, with its role.
    fn find_enrollments(&mut self) -> Vec<(&'a Arc<Operation>, Role)> {
        let mut enrolled: Vec<(&Arc<Operation>, Role)> = Vec::new();
        // The API names a member by half its identity. So that half is unique, and admins own
        // theirs.
        let mut holders: Vec<Identity> = self.admins.iter().map(|admin| admin.identity).collect();
        let mut by_half = Groups::default();
        holders
            .iter()
            .enumerate()
            .for_each(|(at, admin)| by_half.add(half(admin), at));
        for first in self.joins() {
            let enrollment = first.enrollment();
            let is_removed = self.log.table.removes(enrollment);
            let is_admin = self.admin_enrollments.contains(&enrollment);
            let has_twin = by_half
                .first(&half(&enrollment.member))
                .is_some_and(|at| holders[at] != enrollment.member);
            if !is_admin && (has_twin || is_removed) {
                continue;
            }
            let join = self.best_attested(first);
            let role = match is_admin {
                true => Some(Role::Admin),
                false => self.role_of(join).filter(|_| enrolled.len() < ENROLLMENTS_MAX),
            };
            if let Some(role) = role {
                self.log
                    .invitation_mut(&enrollment.invitation)
                    .into_iter()
                    .for_each(|invitation| invitation.used += 1);
                by_half.add(half(&enrollment.member), holders.len());
                holders.push(enrollment.member);
                self.log.keep(join);
                enrolled.push((join, role));
            }
        }
        enrolled
    }

    /// Stores the joins without an enrollment that have an attestation, or whose invitation is
    /// still open.
    fn find_waiting(&mut self) {
        let log = &self.log;
        let mut waiting: Vec<(u64, Enrollment)> = Vec::new();
        for join in self
            .joins()
            .filter(|join| !log.contains(&join.id) && !log.table.removes(join.enrollment()))
        {
            let enrollment = join.enrollment();
            let is_attested = self.best_attested(join).witness().is_some();
            let invitation = log.invitation(&enrollment.invitation);
            let waits = match log.role(&enrollment.member) {
                // A newcomer waits if its invitation is open and no public link. If the invitation
                // is not open, the join needs an attestation.
                None => invitation.map_or(is_attested, |invitation| !invitation.terms.is_public()),
                // A member waits only for a higher role than it has.
                Some(role) => is_attested && role < invitation.map_or(Role::Writer, |invitation| invitation.terms.role),
            };
            if waits {
                // Made-up invitations cost nothing, so they must not displace the others.
                let doubt = if log.table.state(enrollment.invitation).is_none() {
                    2
                } else {
                    u64::from(!is_attested)
                };
                insert_sorted(&mut waiting, (doubt, enrollment), WAITING_MAX);
            }
        }
        for join in Vec::from_iter(waiting.iter().filter_map(|(_, enrollment)| self.join_at(*enrollment))) {
            self.log.keep_waiting(self.best_attested(join));
        }
    }

    /// Returns the role of a join by its statement, or else by its attestation while a use is left.
    fn role_of(&self, join: &Operation) -> Option<Role> {
        let table = &self.log.table;
        table.role(join.enrollment()).or_else(|| {
            let invitation = self.log.invitation(&join.enrollment().invitation)?;
            let has_use = !invitation.is_used_up();
            table.attested_role(join).filter(|_| has_use)
        })
    }

    fn find_members(&mut self, enrolled: &[(&Arc<Operation>, Role)]) {
        let mut enrollments = Groups::default();
        enrolled
            .iter()
            .enumerate()
            .for_each(|(at, (join, _))| enrollments.add(join.draft.member, at));
        for (identity, positions) in enrollments.iter() {
            let Some(first) = enrolled[positions[0]].0.join() else {
                continue;
            };
            let admin = self.admins.iter().find(|admin| admin.identity == *identity).cloned();
            let mut member = admin.unwrap_or_else(|| self.new_member(first.root, Role::Reader));
            for (join, role) in positions.iter().map(|at| enrolled[*at]) {
                member.granted = member.granted.max(role);
                member.joins.push(Arc::clone(join));
                let has_lapsed = member.rekey.is_some();
                if let Some(invitation) = self.log.invitation_mut(&join.enrollment().invitation) {
                    invitation.has_lapsed |= has_lapsed;
                }
            }
            member.rekey.iter().for_each(|rekey| self.log.keep(rekey));
            self.find_leaves_and_name(&mut member);
            member.role = member.left.is_empty().then_some(member.granted);
            self.log.members.push(member);
        }
    }

    fn find_leaves_and_name(&mut self, member: &mut Member) {
        let mut greatest = None;
        for operation in self.by(&member.identity) {
            let is_present_key = operation.signer == member.keys.signing;
            match operation.draft.body {
                Body::Leave(_)
                    if is_present_key
                        && member.identity != self.log.owner()
                        && member
                            .enrollments()
                            .any(|enrollment| enrollment == operation.enrollment()) =>
                {
                    member.left.push(operation.enrollment());
                    self.log.keep(operation);
                }
                Body::Name(counter, _) if is_present_key && greatest < Some((counter, operation.id)) => {
                    greatest = Some((counter, operation.id));
                    member.name = Some(Arc::clone(operation));
                }
                _ => {}
            }
        }
        member.name.iter().for_each(|name| self.log.keep(name));
    }

    /// Returns a member with its present keys, and without enrollments.
    fn new_member(&self, root: RootKeys, granted: Role) -> Member {
        let identity = root.id();
        let mut member = Member {
            identity,
            root,
            keys: root.first,
            granted,
            role: None,
            joins: Vec::new(),
            left: Vec::new(),
            rekey: None,
            name: None,
        };
        // A relay must not be able to void an admin's statements by withholding their new policy.
        let has_statements = granted == Role::Admin && self.before.policies_of(identity).next().is_some();
        let mut signers = Groups::default();
        self.by(&identity)
            .filter(|policy| has_statements && policy.is_policy())
            .for_each(|policy| signers.add(policy.credential().id(), 0));
        let mut greatest = (1, OperationId::default());
        for operation in self.by(&identity).filter(|operation| operation.signer == root.identity) {
            let (Body::Rekey(rekey), Some(next)) = (&operation.draft.body, operation.next_credential()) else {
                continue;
            };
            let key = next.id();
            // The rekey waits until the new key's policy is here, or another admin has seen it.
            let is_complete = !(has_statements && rekey.has_policy) || signers.contains(&key) || self.names_key(key);
            if is_complete && greatest < (rekey.generation, operation.id) {
                greatest = (rekey.generation, operation.id);
                member.keys = rekey.keys;
                member.rekey = Some(Arc::clone(operation));
            }
        }
        member
    }

    /// Returns whether the table names a key, whose policy was therefore seen by another admin.
    fn names_key(&self, key: OperationId) -> bool {
        self.log.table.get(Enrollment::uninvited(key), Column::Key).is_some()
    }

    /// Returns the first copy of a join with the attestation of a witness, or else with any
    /// attestation.
    fn best_attested(&self, join: &'a Arc<Operation>) -> &'a Arc<Operation> {
        let mut copies = self.by_id.get(&join.id).iter().map(|at| &self.pool[*at]);
        let by_witness = copies.clone().find(|copy| self.log.table.attested_role(copy).is_some());
        by_witness
            .or_else(|| copies.find(|copy| copy.witness().is_some()))
            .unwrap_or(join)
    }

    fn by(&self, member: &Identity) -> impl Iterator<Item = &'a Arc<Operation>> + use<'a> {
        let pool = self.pool;
        self.by_member.get(member).iter().map(move |at| &pool[*at])
    }

    /// Iterates over the joins in the order of their arrival, each once.
    fn joins(&self) -> impl Iterator<Item = &'a Arc<Operation>> + use<'a> {
        let by_id = self.by_id;
        let all = self.pool.iter().enumerate();
        all.filter_map(move |(at, join)| (join.join().is_some() && by_id.first(&join.id) == Some(at)).then_some(join))
    }

    fn join_at(&self, enrollment: Enrollment) -> Option<&'a Arc<Operation>> {
        self.by(&enrollment.member)
            .find(|join| join.join().is_some() && join.enrollment() == enrollment)
    }

    fn root_at(&self, enrollment: Enrollment) -> Option<RootKeys> {
        Some(self.join_at(enrollment)?.join()?.root)
    }
}

/// Adds a policy in place of those of its signer that it covers, unless it is covered or too long.
pub(super) fn add_to_quota(quota: &mut Vec<Arc<Operation>>, policy: &Arc<Operation>) {
    // Of two policies with the same statements, the lower id stays, so that all logs agree.
    let replaces = |one: &Operation, other: &Operation| {
        one.signer == other.signer
            && one.table().covers(other.table())
            && (one.id <= other.id || !other.table().covers(one.table()))
    };
    if quota.iter().any(|other| replaces(other, policy)) {
        return;
    }
    let mut next = quota.clone();
    next.retain(|other| !replaces(policy, other));
    next.push(Arc::clone(policy));
    let bytes: usize = next.iter().map(|policy| policy.bytes().len()).sum();
    if next.len() <= QUOTA_POLICIES
        && bytes <= QUOTA_BYTES
        && (bytes <= STORED_NOTES_BYTES_MAX || have_few_notes(&next))
    {
        *quota = next;
    }
}

fn have_few_notes(policies: &[Arc<Operation>]) -> bool {
    let mut all = Table::default();
    for policy in policies {
        all.merge(&policy.table().filter(&|statement| statement.value == Value::Note));
    }
    all.encode().len() <= STORED_NOTES_BYTES_MAX
}

/// Adds an item to a sorted list that keeps the least `max`.
pub(super) fn insert_sorted<T: Ord>(list: &mut Vec<T>, item: T, max: usize) {
    list.insert(list.partition_point(|other| *other < item), item);
    list.truncate(max);
}

/// Returns the member id, which is the first half of an identity, twice: as a key for [`Groups`].
fn half(identity: &Identity) -> OperationId {
    OperationId(core::array::from_fn(|at| identity.0[at % 8]))
}
