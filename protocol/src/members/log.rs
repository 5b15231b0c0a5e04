//! The stored operations of a store, and the rules by which others are let in.

use alloc::{sync::Arc, vec::Vec};
use core::{
    cell::{Cell, RefCell},
    fmt,
};

use super::{
    Body, Credential, Identity, Invitation, LogBug, Member, Operation, OperationId, PackHash, Role,
    bug::Bugs,
    groups::Groups,
    read_operations,
    roles::{Roles, mark_listed},
};
use crate::bytes::DecodeError;

/// The most bytes of a log. With the ids of its operations, it fits one request to a mailbox.
pub const LOG_BYTES_MAX: usize = 1536 * 1024;

/// Beyond this size, only the owner's operations are accepted. So the owner can always remove an
/// admin who has filled the log.
const OWNER_ONLY_BYTES: usize = 1024 * 1024;

/// The most operations of a log: each has at least 100 bytes.
pub const OPERATIONS_MAX: usize = LOG_BYTES_MAX / 100;

/// The number of members at which invitations stop working.
pub const MEMBERS_MAX: usize = 1_000;

/// How often one merge lets in newcomers that earlier ones have invited. Each round evaluates the
/// log. The next merge continues.
const ROUNDS_MAX: usize = 16;

/// By how many joins relays and writers may exceed the uses of an invitation. They let newcomers in
/// without knowing of each other.
const SURPLUS_JOINS_MAX: usize = 64;

/// Stands for a set of operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LogDigest(pub [u8; 16]);

/// Whether the operations that name members count as part of a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Names {
    /// Only the operations that decide on roles.
    Omitted,
    /// All operations.
    Included,
}

impl Names {
    /// Returns the choice for a receiver. Only members may see names.
    pub fn visible_to(is_member: bool) -> Self {
        if is_member { Self::Included } else { Self::Omitted }
    }
}

/// The source of offered operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sender {
    /// A relay, or this device. Its joins were checked.
    Trusted,
    /// A peer that has proved to have this key. It is trusted if it turns out to be a writer.
    Peer(Credential),
    /// Anybody else.
    Unknown,
}

/// Why offered operations were not merged. The log has not changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LogError {
    /// An operation that would be stored has a wrong signature.
    Signature,
    /// The log would be too long.
    Full,
}

/// Why an invitation lets nobody in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// Its time is over.
    Expired,
    /// As many have joined as it allows.
    UsedUp,
    /// An admin has ended it, or its admin was removed.
    Revoked,
    /// The store has [`MEMBERS_MAX`] members, or its log is full.
    TooManyMembers,
}

/// A membership log. It holds only valid operations and those that they list, so only admins and
/// open invitations can make it grow.
#[derive(Clone, Debug)]
pub struct Log {
    owner: Identity,
    /// In the order of their arrival. Each follows all that it lists.
    pub(super) operations: Vec<Arc<Operation>>,
    index: Groups,
    pub(super) roles: Roles,
    /// The digests without and with names.
    digests: [LogDigest; 2],
    pub(crate) bugs: Bugs,
}

impl Log {
    /// Returns the empty log of the store with this owner.
    pub fn new(owner: Identity) -> Self {
        Self::of(owner, Vec::new(), Bugs::default())
    }

    /// Returns the same operations in a log with a deliberate bug.
    #[cfg(feature = "mutations")]
    #[must_use]
    pub fn with_bug(&self, bug: LogBug) -> Self {
        Self::of(self.owner, self.operations.clone(), Bugs(Some(bug)))
    }

    /// Reads the result of [`Self::encode`] from the own disk. It verifies no signature.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode(owner: Identity, bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(Self::of(owner, read_operations(bytes)?, Bugs::default()))
    }

    /// Encodes all operations, except those in `known`. They stay in their order.
    pub fn encode(&self, known: &[OperationId], names: Names) -> Vec<u8> {
        let mut bytes = Vec::new();
        for operation in self
            .missing_in(known)
            .filter(|operation| names == Names::Included || !operation.is_name())
        {
            bytes.extend_from_slice(operation.bytes());
        }
        bytes
    }

    /// Iterates over the operations that a list lacks.
    pub fn missing_in(&self, known: &[OperationId]) -> impl Iterator<Item = &Arc<Operation>> {
        let mut is_known = alloc::vec![false; self.operations.len()];
        known
            .iter()
            .filter_map(|id| self.index.first(id))
            .for_each(|at| is_known[at] = true);
        self.operations
            .iter()
            .zip(is_known)
            .filter_map(|(operation, is_known)| (!is_known).then_some(operation))
    }

    /// Returns the identity of the owner, which is the id of the store.
    pub fn owner(&self) -> Identity {
        self.owner
    }

    /// Returns the stored operations, in the order of their arrival.
    pub fn operations(&self) -> &[Arc<Operation>] {
        &self.operations
    }

    /// Returns the ids of the stored operations.
    pub fn ids(&self, names: Names) -> Vec<OperationId> {
        let listed = self
            .operations
            .iter()
            .filter(|operation| names == Names::Included || !operation.is_name());
        listed.map(|operation| operation.id).collect()
    }

    /// Returns whether an operation is stored.
    pub fn contains(&self, id: &OperationId) -> bool {
        self.index.contains(id)
    }

    /// Returns the digest of the stored operations.
    pub fn digest(&self, names: Names) -> LogDigest {
        self.digests[names as usize]
    }

    /// Returns the length of all operations, in bytes.
    pub fn bytes(&self) -> usize {
        self.operations.iter().map(|operation| operation.bytes().len()).sum()
    }

    /// Returns the members and the removed ones, in the order of their identities.
    pub fn members(&self) -> &[Member] {
        &self.roles.members
    }

    /// Returns a member, or a removed one.
    pub fn member(&self, identity: &Identity) -> Option<&Member> {
        self.roles.member(identity)
    }

    /// Returns the members whose identities begin with these bytes. An attacker can make two of its
    /// own identities begin alike.
    pub fn find_members<'a>(&'a self, prefix: &'a [u8]) -> impl Iterator<Item = &'a Member> {
        let members = self.members();
        let from = &members[members.partition_point(|member| member.identity.0[..] < *prefix)..];
        from.iter()
            .take_while(move |member| member.identity.0.starts_with(prefix))
    }

    /// Returns the role of a member, or `None` if it is none.
    pub fn role(&self, identity: &Identity) -> Option<Role> {
        self.member(identity)?.role
    }

    /// Returns the role of a peer that has proved to have a key.
    pub fn role_of(&self, credential: &Credential) -> Option<Role> {
        role_in(&self.roles, credential)
    }

    /// Returns the valid invitations, also those that have ended.
    pub fn invitations(&self) -> &[Invitation] {
        &self.roles.invitations
    }

    /// Returns a valid invitation.
    pub fn invitation(&self, id: &OperationId) -> Option<&Invitation> {
        self.roles.invitation(id)
    }

    /// Returns why an invitation cannot be used at a time, in seconds since 1970.
    pub fn refusal(&self, invitation: &Invitation, now: u64) -> Option<Refusal> {
        // An admin also closes the invitations that have ended by themselves.
        if invitation.is_used_up() {
            Some(Refusal::UsedUp)
        } else if invitation.terms.expires <= now {
            Some(Refusal::Expired)
        } else if invitation.is_closed {
            Some(Refusal::Revoked)
        } else if !invitation.terms.is_public()
            && (room(&self.roles, MEMBERS_MAX) == 0 || self.bytes() >= OWNER_ONLY_BYTES)
        {
            Some(Refusal::TooManyMembers)
        } else {
            None
        }
    }

    /// Returns whether a valid change of a present writer lists a pack.
    pub fn vouches_for(&self, pack: &PackHash) -> bool {
        let mut valid = self.valid().filter(|operation| operation.draft.packs.contains(pack));
        let may_write = |member| self.role(member) >= Some(Role::Writer) || self.bugs.has(LogBug::AnybodyListsPacks);
        !self.bugs.has(LogBug::PacksIgnored) && valid.any(|operation| may_write(&operation.draft.member))
    }

    /// Iterates over the members that have lost the right to write since an earlier state of the
    /// log, even if they have it again.
    pub fn demoted_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = Identity> + 'a {
        let added = self.valid().filter(|operation| !before.contains(&operation.id));
        added.filter_map(|operation| {
            Some(
                operation
                    .target()
                    .filter(|target| target.role < Some(Role::Writer))?
                    .member,
            )
        })
    }

    /// Returns the log with the offered operations, or `None` if they change nothing. `now` is in
    /// seconds since 1970.
    ///
    /// # Errors
    /// If a signature is wrong, or the result is too long.
    pub fn merge(&self, offered: &[Arc<Operation>], sender: Sender, now: u64) -> Result<Option<Self>, LogError> {
        let (mut operations, mut index) = (self.operations.clone(), self.index.clone());
        for operation in offered {
            // An admin's operation is ignored until all that it lists is present. Names are never
            // listed, because they are not shown to everybody.
            let is_present = |id| index.first(id).is_some_and(|at| !operations[at].is_name());
            let is_complete = operation.act().is_none() || operation.draft.seen.iter().all(is_present);
            // Otherwise a member could stay out of sight until its inviter is removed.
            let is_key = |id| {
                index
                    .first(&id)
                    .is_some_and(|at| matches!(operations[at].draft.body, Body::Key(_)))
            };
            if !index.contains(&operation.id)
                && operation.subject().is_none_or(is_key)
                && (is_complete || self.bugs.has(LogBug::SeenNotRequired))
            {
                index.add(operation.id, operations.len());
                operations.push(Arc::clone(operation));
            }
        }
        if operations.len() == self.operations.len() {
            return Ok(None);
        }
        let verifier = Verifier {
            log: self,
            verified: RefCell::default(),
            has_forgery: Cell::new(false),
        };
        let mut merged = self.accept(&operations, &index, &verifier, sender, now);
        // A new device takes the log as it is.
        if self.operations.len() > 1 && merged.bytes() > OWNER_ONLY_BYTES.max(self.bytes()) {
            let is_allowed = |operation: &Arc<Operation>| {
                self.contains(&operation.id) || operation.draft.member == self.owner && operation.act().is_some()
            };
            let mut marks: Vec<bool> = operations.iter().map(is_allowed).collect();
            mark_listed(&operations, &index, &mut marks);
            let operations = marked(&operations, &marks);
            merged = self.accept(&operations, &index_of(&operations), &verifier, sender, now);
            if merged.digests == self.digests {
                return Err(LogError::Full);
            }
        }
        if merged.bytes() > LOG_BYTES_MAX {
            return Err(LogError::Full);
        }
        // Only now, so that operations which nobody would store cost no verification.
        if verifier.has_forgery.get() || !merged.operations.iter().all(|operation| verifier.is_signed(operation)) {
            return Err(LogError::Signature);
        }
        Ok((merged.digests != self.digests).then_some(merged))
    }

    /// Iterates over the valid operations.
    pub(super) fn valid(&self) -> impl Iterator<Item = &Arc<Operation>> + Clone {
        let all = self.operations.iter().zip(&self.roles.is_valid);
        all.filter_map(|(operation, is_valid)| is_valid.then_some(operation))
    }

    /// Lets in the new joins that are in order, and returns the log of all that is to be stored.
    fn accept(
        &self,
        operations: &[Arc<Operation>],
        index: &Groups,
        verifier: &Verifier<'_>,
        sender: Sender,
        now: u64,
    ) -> Self {
        let is_new_join =
            |operation: &Arc<Operation>| matches!(operation.draft.body, Body::Join(_)) && !self.contains(&operation.id);
        let mut waiting: Vec<bool> = operations.iter().map(is_new_join).collect();
        let is_signed = |at: usize| verifier.is_signed(&operations[at]);
        let evaluate = |waiting: &[bool]| Roles::new(self.owner, operations, index, waiting, &is_signed, self.bugs);
        let mut roles = evaluate(&waiting);
        for _ in 0..ROUNDS_MAX {
            let is_trusted = match sender {
                Sender::Peer(peer) => role_in(&roles, &peer) >= Some(Role::Writer),
                sender => sender == Sender::Trusted,
            } || self.bugs.has(LogBug::NewcomersUnchecked);
            // Two relays may each have filled the last places.
            let mut room = room(&roles, if is_trusted { 2 * MEMBERS_MAX } else { MEMBERS_MAX });
            let (mut entered, before) = (Groups::default(), waiting.clone());
            for (at, join) in operations.iter().enumerate().filter(|(at, _)| before[*at]) {
                let Body::Join(id) = &join.draft.body else { continue };
                let is_listed = roles.is_kept[at]
                    || self.bugs.has(LogBug::JoinListsItself) && operations.iter().any(|other| other.has_seen(join));
                let lets_in = |invitation: &Invitation| {
                    let (used, uses) = (
                        invitation.joins.len() + entered.get(id).len(),
                        invitation.terms.uses as usize,
                    );
                    join.signer == invitation.keys.signing
                        && match is_trusted {
                            true => !invitation.is_closed && used < uses.saturating_add(SURPLUS_JOINS_MAX),
                            false => invitation.is_open(now) && used < uses,
                        }
                };
                // A join may make its sender trusted, and be dropped afterwards. So verify it now.
                if (is_listed || room > 0 && roles.invitation(id).is_some_and(lets_in)) && is_signed(at) {
                    waiting[at] = false;
                    room = room.saturating_sub(usize::from(
                        !is_listed
                            && roles
                                .member(&join.draft.member)
                                .is_none_or(|member| member.role.is_none()),
                    ));
                    entered.add(*id, at);
                }
            }
            if waiting == before {
                break;
            }
            roles = evaluate(&waiting);
        }
        Self::of(self.owner, marked(operations, &roles.is_kept), self.bugs)
    }

    fn of(owner: Identity, operations: Vec<Arc<Operation>>, bugs: Bugs) -> Self {
        let index = index_of(&operations);
        let digests = [Names::Omitted, Names::Included].map(|names| {
            let mut hasher = blake3::Hasher::new_derive_key("gossipstore 1 log");
            for (id, _) in index
                .iter()
                .filter(|(_, at)| names == Names::Included || !operations[at[0]].is_name())
            {
                hasher.update(&id.0);
            }
            let hash = hasher.finalize();
            LogDigest(core::array::from_fn(|at| hash.as_bytes()[at]))
        });
        Self {
            owner,
            roles: Roles::new(owner, &operations, &index, &[], &|_| true, bugs),
            operations,
            index,
            digests,
            bugs,
        }
    }
}

/// Verifies each new operation of a merge once, and none after the first forgery.
struct Verifier<'a> {
    log: &'a Log,
    verified: RefCell<Groups>,
    has_forgery: Cell<bool>,
}

impl Verifier<'_> {
    fn is_signed(&self, operation: &Operation) -> bool {
        let mut verified = self.verified.borrow_mut();
        if self.log.contains(&operation.id)
            || verified.contains(&operation.id)
            || self.log.bugs.has(LogBug::SignatureUnchecked)
        {
            return true;
        }
        if self.has_forgery.get() || !operation.verify(self.log.owner) {
            self.has_forgery.set(true);
            return false;
        }
        verified.add(operation.id, 0);
        true
    }
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Signature => "an operation of the membership log has a wrong signature",
            Self::Full => "the membership log is full",
        })
    }
}

impl core::error::Error for LogError {}

fn role_in(roles: &Roles, credential: &Credential) -> Option<Role> {
    roles
        .member(&credential.identity)
        .filter(|member| member.keys.signing == credential.key)?
        .role
}

/// Returns how many more may join.
fn room(roles: &Roles, max: usize) -> usize {
    let members = roles.members.iter().filter(|member| member.role.is_some()).count();
    max.saturating_sub(members)
}

fn index_of(operations: &[Arc<Operation>]) -> Groups {
    let mut index = Groups::default();
    operations
        .iter()
        .enumerate()
        .for_each(|(at, operation)| index.add(operation.id, at));
    index
}

fn marked(operations: &[Arc<Operation>], marks: &[bool]) -> Vec<Arc<Operation>> {
    let all = operations.iter().zip(marks);
    all.filter(|(_, is_marked)| **is_marked)
        .map(|(operation, _)| Arc::clone(operation))
        .collect()
}
