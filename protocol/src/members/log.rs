//! The stored operations of a store, and their meaning.

use alloc::{sync::Arc, vec::Vec};

use super::{
    Column, Credential, Enrollment, Identity, Invitation, Member, Operation, OperationId, PackHash, Role, Statement,
    Table, Value, evaluation::evaluate, groups::Groups, read_operations, statement::note_id,
};
use crate::bytes::{DecodeError, Writer as _};

/// Stands for a set of operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LogDigest(pub [u8; 16]);

/// The result of [`Log::revocation_digest`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RevocationDigest(pub [u8; 32]);

/// Whether the operations that name members count as part of a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Names {
    /// All operations but those.
    Omitted,
    /// All operations.
    Included,
}

/// Why offered operations were not merged. The log has not changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LogError {
    /// An operation that would be stored has a wrong signature.
    #[error("an operation of the membership log has a wrong signature")]
    Signature,
    /// The bytes of an offer are no operations.
    #[error("an operation of the membership log is malformed")]
    Malformed,
    /// An owner has handed the store over twice, and the offer has the other handover.
    #[error(
        "a former owner has handed the store over twice, and this relay follows the other owner; move to another relay"
    )]
    OwnerConflict,
}

/// A membership log. It has no history: an operation that stops counting is dropped.
#[derive(Clone, Debug, Default)]
pub struct Log {
    store: Identity,
    /// The joins are in the order of their arrival. If an invitation has more attested joins than
    /// uses, the earlier ones are enrolled.
    operations: Vec<Arc<Operation>>,
    /// Their positions, by the ids that are announced to others.
    index: Groups,
    /// The digest of each [`Tier`], with the tiers before it.
    digests: [LogDigest; 4],
    pub(super) owner: Enrollment,
    pub(super) handovers: Vec<Arc<Operation>>,
    /// The policy of the last handover.
    pub(super) handover_policy: Option<Arc<Operation>>,
    /// The policies that count, and their union.
    pub(super) policies: Vec<Arc<Operation>>,
    pub(super) table: Table,
    /// The void policies, and the rekeys that are stored only to prove their keys.
    pub(super) void: Vec<Arc<Operation>>,
    /// Both in the order of their ids.
    pub(super) members: Vec<Member>,
    pub(super) invitations: Vec<Invitation>,
    waiting: Vec<Arc<Operation>>,
    needs_newer_version: bool,
}

/// How much an operation matters.
#[derive(Clone, Copy)]
enum Tier {
    /// A policy, a rekey, a handover or a leave.
    Decision,
    /// A join that has an enrollment.
    Enrollment,
    /// A waiting join or a void operation.
    Report,
    Name,
}

impl Names {
    /// Returns the choice for a receiver. Only members may see names.
    pub fn visible_to(is_member: bool) -> Self {
        if is_member { Self::Included } else { Self::Omitted }
    }

    fn shows(self, operation: &Operation) -> bool {
        self == Self::Included || !operation.is_name()
    }
}

// The operations.
impl Log {
    /// Returns the empty log of a store.
    pub fn new(store: Identity) -> Self {
        let log = Self {
            store,
            owner: Enrollment::uninvited(store),
            ..Self::default()
        };
        log.with_digests()
    }

    /// Reads the result of [`Self::encode`] from the own disk. It verifies no signature.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode(store: Identity, bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut stored = Self::new(store);
        read_operations(bytes)?
            .iter()
            .for_each(|operation| stored.keep(operation));
        evaluate(&stored, &[]).map_err(|_| DecodeError::OutOfRange("handovers"))
    }

    /// Returns the log with the offered operations, or `None` if they change nothing.
    ///
    /// # Errors
    /// If a signature is wrong, a policy is malformed, or the offer names another owner.
    pub fn merge(&self, offered: &[Arc<Operation>]) -> Result<Option<Self>, LogError> {
        if offered.iter().all(|operation| self.contains(&operation.id)) {
            return Ok(None);
        }
        let merged = evaluate(self, offered)?;
        if merged.digests == self.digests {
            return Ok(None);
        }
        // `evaluate` has checked the policies. The others follow only now, so that operations which
        // nobody would store cost no verification.
        let mut others = merged.operations.iter().filter(|operation| !operation.is_policy());
        others.try_for_each(|operation| self.check_signature(operation))?;
        Ok(Some(merged))
    }

    /// Fails unless an operation is stored here, or has the right signatures. An id does not cover
    /// the signatures, so an offered copy with the id of a stored operation may be forged. Only the
    /// stored object itself skips the verification.
    pub(super) fn check_signature(&self, operation: &Arc<Operation>) -> Result<(), LogError> {
        let stored = self.index.first(&operation.id);
        let stored = stored.or_else(|| self.index.first(&waiting_id(operation)));
        let is_signed =
            stored.is_some_and(|at| Arc::ptr_eq(&self.operations[at], operation)) || operation.verify(self.store);
        is_signed.then_some(()).ok_or(LogError::Signature)
    }

    /// Checks the signature of a policy, and then decodes its statements. The caller has checked
    /// its signer.
    pub(super) fn open_policy(&self, policy: &Arc<Operation>) -> Result<Arc<Operation>, LogError> {
        self.check_signature(policy)?;
        policy.with_statements().map_err(|_| LogError::Malformed)
    }

    /// Encodes all operations, except those in `known`. They stay in their order.
    pub fn encode(&self, known: &[OperationId], names: Names) -> Vec<u8> {
        let mut bytes = Vec::new();
        for operation in self.missing_in(known).filter(|operation| names.shows(operation)) {
            bytes.extend_from_slice(operation.bytes());
        }
        bytes
    }

    /// Iterates over the operations that a list of [`Self::ids`] lacks.
    pub fn missing_in(&self, known: &[OperationId]) -> impl Iterator<Item = &Arc<Operation>> + use<'_> {
        let mut is_known = alloc::vec![false; self.operations.len()];
        known
            .iter()
            .filter_map(|id| self.index.first(id))
            .for_each(|at| is_known[at] = true);
        let all = self.operations.iter().zip(is_known);
        all.filter_map(|(operation, is_known)| (!is_known).then_some(operation))
    }

    /// Returns the stored operations.
    pub fn operations(&self) -> &[Arc<Operation>] {
        &self.operations
    }

    /// Returns the ids of the stored operations. A waiting join has another id than an enrolled
    /// one, so that a peer with a better attestation sends it.
    pub fn ids(&self, names: Names) -> Vec<OperationId> {
        let shown = self.index.iter().filter(|(_, at)| names.shows(&self.operations[at[0]]));
        shown.map(|(id, _)| *id).collect()
    }

    /// Returns whether an id is among [`Self::ids`].
    pub fn contains(&self, id: &OperationId) -> bool {
        self.index.contains(id)
    }

    /// Returns the digest of the stored operations.
    pub fn digest(&self, names: Names) -> LogDigest {
        self.digests[Tier::Report as usize + names as usize]
    }

    /// Returns the digest of the operations that decide the roles.
    pub fn rights_digest(&self) -> LogDigest {
        self.digests[Tier::Enrollment as usize]
    }

    /// The same without the joins. Two logs that have merged each other agree on this digest, even
    /// if they have given the last use of an invitation to different joins.
    pub fn decisions_digest(&self) -> LogDigest {
        self.digests[Tier::Decision as usize]
    }

    /// Returns whether a stored operation is part of [`Self::decisions_digest`].
    pub fn is_decision(&self, operation: &Operation) -> bool {
        matches!(self.tier(operation), Tier::Decision)
    }

    /// Returns whether a stored operation is part of [`Self::rights_digest`].
    pub fn gives_rights(&self, operation: &Operation) -> bool {
        matches!(self.tier(operation), Tier::Decision | Tier::Enrollment)
    }

    /// Returns the length of all operations, in bytes.
    pub fn bytes(&self) -> usize {
        self.operations.iter().map(|operation| operation.bytes().len()).sum()
    }

    pub(super) fn keep(&mut self, operation: &Arc<Operation>) {
        if !self.contains(&operation.id) {
            self.index.add(operation.id, self.operations.len());
            self.operations.push(Arc::clone(operation));
        }
    }

    pub(super) fn keep_waiting(&mut self, join: &Arc<Operation>) {
        self.index.add(waiting_id(join), self.operations.len());
        self.operations.push(Arc::clone(join));
        self.waiting.push(Arc::clone(join));
    }

    pub(super) fn with_digests(mut self) -> Self {
        let mut ids = [const { Vec::new() }; 4];
        for (id, at) in self.index.iter() {
            let tiers = &mut ids[self.tier(&self.operations[at[0]]) as usize..];
            tiers.iter_mut().for_each(|ids| ids.extend_from_slice(&id.0));
        }
        self.needs_newer_version = self.table.statements().iter().any(Statement::needs_newer_version);
        self.digests = ids.map(|ids| LogDigest(OperationId::hash("gossipstore 1 log", &[&ids]).0));
        self
    }

    fn tier(&self, operation: &Operation) -> Tier {
        if operation.is_name() {
            Tier::Name
        } else if !self.contains(&operation.id) || self.void.iter().any(|void| void.id == operation.id) {
            Tier::Report
        } else if operation.join().is_some() {
            Tier::Enrollment
        } else {
            Tier::Decision
        }
    }
}

// Their meaning.
impl Log {
    /// Returns the id of the store, which is the identity of its first owner.
    pub fn store(&self) -> Identity {
        self.store
    }

    /// Returns the identity of the present owner.
    pub fn owner(&self) -> Identity {
        self.owner.member
    }

    /// Returns whether this is the store of an account, which has no other member than its owner.
    pub fn is_account(&self) -> bool {
        self.member(&self.store).is_some_and(|owner| owner.root.is_account)
    }

    /// Returns whether anybody but the owner is a member, or has been one.
    pub fn has_had_others(&self) -> bool {
        let names_enrollment =
            |statement: &Statement| statement.value == Value::Banned || statement.value.column() == Column::Role;
        self.members.len() > 1 || self.table.statements().iter().any(names_enrollment)
    }

    /// Returns the handovers that lead to the present owner.
    pub fn handovers(&self) -> &[Arc<Operation>] {
        &self.handovers
    }

    /// Returns the union of the statements that count.
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// Returns the members, including those that have left, in the order of their identities.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns one of [`Self::members`].
    pub fn member(&self, identity: &Identity) -> Option<&Member> {
        self.find_member(&identity.0)
    }

    /// Returns the member whose identity begins with these bytes. Eight of them are unique.
    pub fn find_member(&self, prefix: &[u8]) -> Option<&Member> {
        let at = self.members.partition_point(|member| member.identity.0[..] < *prefix);
        self.members
            .get(at)
            .filter(|member| member.identity.0.starts_with(prefix))
    }

    /// Returns the role of a member, or `None` if it is none.
    pub fn role(&self, identity: &Identity) -> Option<Role> {
        self.member(identity)?.role
    }

    /// Returns the role of a peer that has proved to have a key.
    pub fn role_of(&self, credential: &Credential) -> Option<Role> {
        self.member(&credential.identity)
            .filter(|member| member.keys.signing == credential.key)?
            .role
    }

    /// Iterates over the joins that wait for an admin: those without an enrollment, and the new
    /// ones of members who have left.
    pub fn waiting(&self) -> impl Iterator<Item = &Arc<Operation>> {
        let leavers = self.members.iter().filter(|member| member.role.is_none());
        let returns = leavers.flat_map(|member| {
            member
                .joins
                .iter()
                .filter(|join| !member.left.contains(&join.enrollment()))
        });
        self.waiting.iter().chain(returns)
    }

    /// Returns the enrollments that a member has or waits for.
    pub fn enrollments_of(&self, identity: &Identity) -> Vec<Enrollment> {
        let waiting = self
            .waiting
            .iter()
            .map(|join| join.enrollment())
            .filter(|enrollment| enrollment.member == *identity);
        let joins = self.member(identity).map_or(&[][..], |member| &member.joins);
        joins.iter().map(|join| join.enrollment()).chain(waiting).collect()
    }

    /// Returns the open invitations, also those that are expired or used up.
    pub fn invitations(&self) -> &[Invitation] {
        &self.invitations
    }

    /// Returns one of [`Self::invitations`].
    pub fn invitation(&self, id: &OperationId) -> Option<&Invitation> {
        self.invitations.get(self.invitation_position(id)?)
    }

    /// Iterates over the owner's notes.
    pub fn notes(&self) -> impl Iterator<Item = &[u8]> {
        self.table.notes()
    }

    /// Returns an offered policy with its statements, if the owner's present key has signed it. The
    /// log may have had no room for it.
    pub fn open_owners_policy(&self, policy: &Arc<Operation>) -> Option<Arc<Operation>> {
        let is_owners = policy.is_policy() && self.member(&self.owner())?.credential() == policy.credential();
        is_owners.then(|| self.open_policy(policy).ok())?
    }

    /// Returns whether an admin has stated that the store needs a newer version than this one.
    pub fn needs_newer_version(&self) -> bool {
        self.needs_newer_version
    }

    /// Returns whether this is an account whose keys were replaced since an earlier state.
    pub fn has_locked_out(&self, before: &Self) -> bool {
        let generation = |log: &Self| log.member(&log.store).map(Member::generation);
        before.is_account() && generation(self) != generation(before)
    }

    /// Returns whether the notes take over half of their room.
    pub fn is_half_full_of_notes(&self) -> bool {
        self.is_account()
            && self.notes().map(super::edit::note_bytes).sum::<usize>() > super::limits::NOTES_BYTES_MAX / 2
    }

    /// Returns whether [`Self::notes`] has a note.
    pub fn has_note(&self, note: &[u8]) -> bool {
        self.table
            .get(Enrollment::uninvited(note_id(note)), Column::Note)
            .is_some()
    }

    /// Returns whether an admin's policy or a writer's rekey lists a pack.
    pub fn endorses(&self, pack: &PackHash) -> bool {
        let writers = self.members.iter().filter(|member| member.granted >= Role::Writer);
        let mut lists = self
            .policies
            .iter()
            .chain(writers.filter_map(|member| member.rekey.as_ref()));
        lists.any(|operation| operation.packs().contains(pack))
    }

    /// Returns whether a key has lost at least this role since an earlier state of the log.
    pub fn has_taken(&self, role: Role, before: &Self) -> bool {
        before.members.iter().any(|member| {
            let now = self.member(&member.identity).filter(|now| now.keys == member.keys);
            member.granted >= role
                && now.is_none_or(|now| now.granted < role || now.role.is_none() && member.role.is_some())
        })
    }

    /// Returns whether a key or an invitation has lost the right to read or to write since then.
    pub fn has_revoked(&self, before: &Self) -> bool {
        self.has_taken(Role::Reader, before)
            || self.has_taken(Role::Writer, before)
            || before
                .invitations
                .iter()
                .any(|invitation| self.invitation(&invitation.id).is_none())
    }

    /// Returns a digest that changes whenever a key or an invitation loses the right to read. It
    /// serves callers that cannot keep an earlier log for [`Self::has_revoked`]. `now` is in
    /// seconds since 1970.
    ///
    /// It also changes with a new admin and with a join that has to wait. It does not change with
    /// a new invitation, or with a join that leaves its invitation usable.
    pub fn revocation_digest(&self, now: u64) -> RevocationDigest {
        let mut text = Vec::new();
        for statement in self.table.statements() {
            // An admin's invitations end with its office.
            let is_of_office = matches!(statement.value.column(), Column::Admin | Column::Tenure);
            if is_of_office
                || matches!(statement.value, Value::Closed | Value::Banned)
                || self.table.removes(statement.enrollment)
            {
                text.put([statement.enrollment.invitation.0, statement.enrollment.member.0].as_flattened());
                text.byte(statement.value as u8);
                text.varint(statement.time);
            }
        }
        for member in self.members() {
            if member.role.is_none() || member.generation() > 0 {
                text.put(&member.keys.encryption.0);
                text.byte(member.role.is_none().into());
            }
        }
        let spent = self.invitations.iter().filter(|invitation| !invitation.is_usable(now));
        spent.for_each(|invitation| text.put(&invitation.id.0));
        // A member whose enrollment rests only on an attestation can lose it to another join that
        // takes the invitation's last use. No statement records that, but its join then waits.
        self.waiting().for_each(|join| text.put(&join.id.0));
        RevocationDigest(blake3::hash(&text).into())
    }

    /// Returns whether an admin has decided on a member since an earlier state of the log, even if
    /// its role is the same again.
    pub fn has_decided_on(&self, member: &Identity, before: &Self) -> bool {
        let time = |log: &Self, enrollment| {
            log.table
                .get(enrollment, Column::Role)
                .map_or(0, |statement| statement.time)
        };
        let enrollments = before.enrollments_of(member);
        enrollments
            .into_iter()
            .any(|enrollment| self.table.removes(enrollment) || time(self, enrollment) != time(before, enrollment))
    }

    pub(super) fn invitation_mut(&mut self, id: &OperationId) -> Option<&mut Invitation> {
        self.invitation_position(id).map(|at| &mut self.invitations[at])
    }

    pub(super) fn policies_of(&self, admin: Identity) -> impl Iterator<Item = &Arc<Operation>> {
        self.policies.iter().filter(move |policy| policy.draft.member == admin)
    }

    /// Returns the union of an admin's policies.
    pub(super) fn statements_of(&self, admin: Identity) -> Table {
        let mut statements = Table::default();
        self.policies_of(admin)
            .for_each(|policy| statements.merge(policy.table()));
        statements
    }

    /// Returns the statements that the last handover has made the owner's. Invitations stay their
    /// maker's.
    pub(super) fn handover_statements(&self) -> Table {
        let statements = |policy: &Arc<Operation>| {
            policy
                .table()
                .filter(&|statement| !matches!(statement.value, Value::Open | Value::Witness | Value::Note))
        };
        let counting = self.handover_policy.as_ref().filter(|_| !self.has_reissued_handover());
        counting.map(statements).unwrap_or_default()
    }

    /// Returns whether the owner has taken the statements of the last handover into its own policy.
    pub(super) fn has_reissued_handover(&self) -> bool {
        let mut policies = self.policies_of(self.owner());
        self.handovers
            .last()
            .is_some_and(|last| policies.any(|policy| policy.table().tenure(last.id).is_some()))
    }

    /// Returns whether a policy was signed in its admin's present tenure. The owner writes a tenure
    /// statement when an admin's rights end, and the admin repeats it in each later policy. So the
    /// earlier policies, which lack it, stay void if the admin is appointed again.
    pub(super) fn is_of_present_tenure(&self, policy: &Operation) -> bool {
        let admin = policy.draft.member;
        policy.table().tenure(admin) >= self.table.tenure(admin)
    }

    fn invitation_position(&self, id: &OperationId) -> Option<usize> {
        self.invitations
            .binary_search_by_key(id, |invitation| invitation.id)
            .ok()
    }
}

fn waiting_id(join: &Operation) -> OperationId {
    let mut id = join.id;
    id.0[15] ^= if join.witness().is_some() { 1 } else { 2 };
    id
}
