//! The meaning of a set of operations, as a pure function (`core/PROTOCOL.md`, section 10).
//!
//! An *appointment* makes an admin. Appointments are examined from the owner's downwards, breadth
//! first. So everything that can end one is known when its turn comes, and two admins who remove
//! each other need no further rule.

use alloc::{sync::Arc, vec, vec::Vec};

use super::{Body, Identity, LogBug, Operation, OperationId, PublicKeys, Role, Terms, bug::Bugs, groups::Groups};

/// A member, or a former one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// Names it.
    pub identity: Identity,
    /// Its keys.
    pub keys: PublicKeys,
    /// `None` if it was removed.
    pub role: Option<Role>,
    /// The admin whose invitation it has used last. `None` for the owner.
    pub invited_by: Option<Identity>,
    /// Its `name` operation.
    pub name: Option<Arc<Operation>>,
    /// For an admin: its rank, of which 0 is the highest, and its appointment.
    pub(super) appointment: Option<(usize, OperationId)>,
}

/// A valid invitation. It may have ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Invitation {
    /// The id of its operation.
    pub id: OperationId,
    /// The admin that has made it.
    pub inviter: Identity,
    /// The number of its [`Act`](super::Act).
    pub number: u64,
    /// Its conditions.
    pub terms: Terms,
    /// Its keys.
    pub keys: PublicKeys,
    /// Whether an admin has ended it for good.
    pub is_closed: bool,
    /// The valid joins by it, in the order of their arrival.
    pub joins: Vec<Arc<Operation>>,
    /// The rank of the first admin that it would appoint.
    pub(super) rank: usize,
}

/// The result of evaluating a list of operations. The flags are by position in that list.
#[derive(Clone, Debug, Default)]
pub(super) struct Roles {
    /// In the order of their identities.
    pub(super) members: Vec<Member>,
    /// In the order of their admins' ranks and their numbers.
    pub(super) invitations: Vec<Invitation>,
    /// The positions in `invitations`, by id.
    invitation_index: Groups,
    pub(super) is_valid: Vec<bool>,
    /// Whether an operation is valid, or needed by a valid one.
    pub(super) is_kept: Vec<bool>,
}

impl Invitation {
    /// Returns whether a newcomer or a visitor may use it at a time, in seconds since 1970.
    pub fn is_open(&self, now: u64) -> bool {
        !self.is_closed && now < self.terms.expires && !self.is_used_up()
    }

    /// Returns whether as many have joined as it allows.
    pub fn is_used_up(&self) -> bool {
        !self.terms.is_public() && self.joins.len() >= self.terms.uses as usize
    }
}

impl Roles {
    /// Evaluates operations, of which each follows all that it lists. `index` has their positions.
    /// Joins that are `waiting` are present, but not let in. `is_signed` is asked for each
    /// appointment and each act before it counts, so forged ones cause no further work.
    pub(super) fn new(
        owner: Identity,
        operations: &[Arc<Operation>],
        index: &Groups,
        waiting: &[bool],
        is_signed: &dyn Fn(usize) -> bool,
        bugs: Bugs,
    ) -> Self {
        let mut evaluation = Evaluation {
            operations,
            index,
            is_signed,
            bugs,
            acts: Groups::default(),
            joins: Groups::default(),
            changes: Groups::default(),
            closers: Groups::default(),
            admins: Groups::default(),
            appointments: Vec::from_iter(index.first(&owner)),
            roles: Self {
                is_valid: vec![false; operations.len()],
                ..Self::default()
            },
        };
        for (at, operation) in operations.iter().enumerate() {
            match (&operation.draft.body, operation.act()) {
                (_, Some(act)) => evaluation.acts.add(act.appointment, at),
                (Body::Join(invitation), _) if waiting.get(at) != Some(&true) => evaluation.joins.add(*invitation, at),
                _ => {}
            }
        }
        let mut rank = 0;
        while let Some(&appointment) = evaluation.appointments.get(rank) {
            evaluation.examine(rank, appointment, owner);
            rank += 1;
        }
        evaluation.find_members();
        evaluation.find_names();
        evaluation.mark_kept();
        evaluation.roles
    }

    pub(super) fn member(&self, identity: &Identity) -> Option<&Member> {
        let at = self.members.binary_search_by_key(identity, |member| member.identity);
        self.members.get(at.ok()?)
    }

    pub(super) fn invitation(&self, id: &OperationId) -> Option<&Invitation> {
        self.invitations.get(self.invitation_index.first(id)?)
    }
}

struct Evaluation<'a> {
    operations: &'a [Arc<Operation>],
    index: &'a Groups,
    is_signed: &'a dyn Fn(usize) -> bool,
    bugs: Bugs,
    /// All invitations and changes by their appointment, and all joins by their invitation.
    acts: Groups,
    joins: Groups,
    /// The valid changes so far: by the member that they are about, and by the invitations that
    /// they end.
    changes: Groups,
    closers: Groups,
    /// The ranks of the appointments without an end, by member.
    admins: Groups,
    /// The appointments so far. The position of each is its rank.
    appointments: Vec<usize>,
    roles: Roles,
}

impl<'a> Evaluation<'a> {
    /// Finds the ends of an appointment, and the valid operations under it.
    fn examine(&mut self, rank: usize, at: usize, owner: Identity) {
        let operations = self.operations;
        let appointment = &operations[at];
        if matches!(&appointment.draft.body, Body::Join(invitation) if !self.survives(appointment, invitation))
            || !(self.is_signed)(at)
        {
            return;
        }
        self.roles.is_valid[at] = true;
        let member = appointment
            .target()
            .map_or(appointment.draft.member, |target| target.member);
        let is_end = |end: &usize| {
            let change = &operations[*end];
            let lowers = |target: super::Target| target.member == member && target.role < Some(Role::Admin);
            member != owner && change.target().is_some_and(lowers) && !appointment.has_seen(change)
        };
        let ends: Vec<usize> = match self.bugs.has(LogBug::LowerEndsHigher) {
            true => (0..operations.len()).filter(is_end).collect(),
            false => self.changes.get(&member).iter().copied().filter(is_end).collect(),
        };
        if ends.is_empty() {
            self.admins.add(member, rank);
        }
        let key = self.keys_of(&member).map(|keys| keys.signing);
        let mut acts: Vec<usize> = Vec::new();
        for &at in self.acts.get(&appointment.id) {
            let act = &operations[at];
            let is_seen = ends.iter().all(|end| operations[*end].has_seen(act));
            if act.draft.member == member
                && Some(act.signer) == key
                && (is_seen || self.bugs.has(LogBug::UnseenActCounts))
                && (self.is_signed)(at)
            {
                let order = |act: &Operation| (act.act().map(|act| act.number), act.id);
                acts.insert(
                    acts.partition_point(|other| order(&operations[*other]) < order(act)),
                    at,
                );
            }
        }
        for at in acts {
            self.apply(at, rank, &ends);
        }
    }

    /// Takes a valid invitation or change of the admin with this rank and these ends.
    fn apply(&mut self, at: usize, rank: usize, ends: &[usize]) {
        self.roles.is_valid[at] = true;
        let operation = &self.operations[at];
        match &operation.draft.body {
            Body::Invite(act, terms, keys) => {
                self.roles
                    .invitation_index
                    .add(operation.id, self.roles.invitations.len());
                self.roles.invitations.push(Invitation {
                    id: operation.id,
                    inviter: operation.draft.member,
                    number: act.number,
                    terms: *terms,
                    keys: *keys,
                    is_closed: false,
                    joins: Vec::new(),
                    rank: self.appointments.len(),
                });
                for end in ends.iter().filter(|_| !self.bugs.has(LogBug::InvitationOutlivesAdmin)) {
                    self.closers.add(operation.id, *end);
                }
                let first = self.appointments.len();
                for &join in self.joins.get(&operation.id) {
                    if terms.role == Role::Admin && self.operations[join].signer == keys.signing {
                        let is_before = |other: &usize| self.operations[*other].id < self.operations[join].id;
                        let position = first + self.appointments[first..].partition_point(is_before);
                        self.appointments.insert(position, join);
                    }
                }
            }
            Body::Change(_, target, closes) => {
                for id in closes {
                    // Otherwise an admin could end the appointment of one above it.
                    let is_above =
                        |invitation: &Invitation| invitation.terms.role == Role::Admin && invitation.rank <= rank;
                    if !self.roles.invitation(id).is_some_and(is_above)
                        || self.bugs.has(LogBug::LowerClosesAdminInvitation)
                    {
                        self.closers.add(*id, at);
                    }
                }
                if let Some(target) = target {
                    self.changes.add(target.member, at);
                    self.appointments
                        .extend((target.role == Some(Role::Admin)).then_some(at));
                }
            }
            Body::Key(_) | Body::Join(_) | Body::Name(..) => {}
        }
    }

    /// Returns whether everything that closes an invitation lists this join.
    fn survives(&self, join: &Operation, invitation: &OperationId) -> bool {
        let closers = self.closers.get(invitation);
        self.bugs.has(LogBug::CloseIgnored) || closers.iter().all(|closer| self.operations[*closer].has_seen(join))
    }

    fn find_members(&mut self) {
        // The valid joins by their member.
        let mut used = Groups::default();
        let mut invitations = core::mem::take(&mut self.roles.invitations);
        for invitation in &mut invitations {
            invitation.is_closed = self.closers.contains(&invitation.id);
            for &at in self.joins.get(&invitation.id) {
                let join = &self.operations[at];
                if invitation.terms.role < Role::Admin && !invitation.terms.is_public() {
                    self.roles.is_valid[at] =
                        join.signer == invitation.keys.signing && self.survives(join, &invitation.id);
                }
                if self.roles.is_valid[at] {
                    invitation.joins.push(Arc::clone(join));
                    used.add(join.draft.member, at);
                }
            }
        }
        for (identity, positions) in self.index.iter() {
            let Some(keys) = self.keys_of(identity) else { continue };
            let latest = latest(self.operations, self.changes.get(identity));
            let roles = latest
                .iter()
                .filter_map(|change| change.target())
                .map(|target| target.role);
            let changed = if self.bugs.has(LogBug::HigherRoleWins) {
                roles.max()
            } else {
                roles.min()
            };
            let mut role = changed.flatten();
            let mut came_by = None;
            for join in used.get(identity).iter().map(|at| &self.operations[*at]) {
                let Body::Join(id) = &join.draft.body else { continue };
                let invitation = self.roles.invitation_index.first(id).map(|number| &invitations[number]);
                let stands = latest.iter().all(|change| join.has_seen(change));
                role = role.max(invitation.filter(|_| stands).map(|invitation| invitation.terms.role));
                came_by = if stands { invitation } else { came_by.or(invitation) };
            }
            let appointment = self
                .admins
                .first(identity)
                .map(|rank| (rank, self.operations[self.appointments[rank]].id));
            if appointment.is_none() && latest.is_empty() && !used.contains(identity) {
                continue;
            }
            self.roles.is_valid[positions[0]] = true;

            self.roles.members.push(Member {
                identity: *identity,
                keys,
                role: appointment.map_or(role.min(Some(Role::Writer)), |_| Some(Role::Admin)),
                invited_by: came_by.map(|invitation| invitation.inviter),
                name: None,
                appointment,
            });
        }
        self.roles.invitations = invitations;
    }

    /// Finds each member's last name. That of a former member is the one that its removal names.
    fn find_names(&mut self) {
        let mut names = Groups::default();
        for (at, operation) in self
            .operations
            .iter()
            .enumerate()
            .filter(|(_, operation)| operation.is_name())
        {
            names.add(operation.draft.member, at);
        }
        for member in &mut self.roles.members {
            let changes = self.changes.get(&member.identity).iter();
            let targets = changes.filter_map(|at| self.operations[*at].target());
            let is_valid = |at: &&usize| {
                let name = &self.operations[**at];
                name.signer == member.keys.signing
                    && (member.role.is_some() || targets.clone().any(|target| target.name == name.id))
            };
            let order = |at: &&usize| match &self.operations[**at].draft.body {
                Body::Name(counter, _) => Some((*counter, self.operations[**at].id)),
                _ => None,
            };
            if let Some(&at) = names.get(&member.identity).iter().filter(is_valid).max_by_key(order) {
                self.roles.is_valid[at] = true;
                member.name = Some(Arc::clone(&self.operations[at]));
            }
        }
    }

    fn mark_kept(&mut self) {
        let keeps_all = self.bugs.has(LogBug::InvalidStored);
        let mut is_kept: Vec<bool> = self
            .roles
            .is_valid
            .iter()
            .map(|is_valid| *is_valid || keeps_all)
            .collect();
        mark_listed(self.operations, self.index, &mut is_kept);
        self.roles.is_kept = is_kept;
    }

    fn keys_of(&self, member: &Identity) -> Option<PublicKeys> {
        match self.operations[self.index.first(member)?].draft.body {
            Body::Key(keys) => Some(keys),
            _ => None,
        }
    }
}

/// Returns the changes that none of the others lists.
pub(super) fn latest<'a>(operations: &'a [Arc<Operation>], changes: &[usize]) -> Vec<&'a Operation> {
    let changes = changes.iter().map(|at| &*operations[*at]);
    // A change is mostly listed by the last one.
    changes
        .clone()
        .filter(|change| !changes.clone().rev().any(|other| other.has_seen(change)))
        .collect()
}

/// Also marks all that marked invitations and changes list, directly or through others, and
/// the keys of the members that marked operations are about.
pub(super) fn mark_listed(operations: &[Arc<Operation>], index: &Groups, marks: &mut [bool]) {
    for (at, operation) in operations.iter().enumerate().rev() {
        if marks[at] {
            let seen = operation
                .draft
                .seen
                .iter()
                .copied()
                .filter(|_| operation.act().is_some());
            for listed in seen.chain(operation.subject()).filter_map(|id| index.first(&id)) {
                marks[listed] = true;
            }
        }
    }
}
