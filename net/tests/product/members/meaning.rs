//! A model of the membership log: the rules of PROTOCOL.md, section 10, written down as they stand
//! there, with no care for speed. It shares no code with `Log`.

use std::collections::{BTreeMap, BTreeSet};

use gossipstore_core::membership::{Act, Body, Identity, Operation, OperationId, PackHash, PublicKey, Role, Terms};

/// For each step down from the owner: the number and the id of the act, and the id of the join.
/// Shorter ranks are higher.
pub(super) type Rank = (usize, Vec<(u64, OperationId, OperationId)>);

/// What a set of operations means.
#[derive(Default, Debug)]
pub(super) struct Meaning {
    pub(super) roles: BTreeMap<Identity, Role>,
    pub(super) admins: BTreeMap<Identity, Rank>,
    pub(super) invitations: BTreeMap<OperationId, Opening>,
    pub(super) valid: BTreeSet<OperationId>,
    /// The operations that a log stores.
    pub(super) kept: BTreeSet<OperationId>,
    /// The packs that present writers vouch for.
    pub(super) vouched: BTreeSet<PackHash>,
}

/// A valid invitation.
#[derive(Debug)]
pub(super) struct Opening {
    pub(super) terms: Terms,
    pub(super) is_closed: bool,
    /// The members of its valid joins, each with whether no later change overrides the join.
    pub(super) joins: Vec<(Identity, bool)>,
    key: PublicKey,
    rank: Rank,
}

impl Meaning {
    /// Evaluates operations without names, of which each follows those that it lists. The join
    /// `waiting` is present, but not let in.
    pub(super) fn of(owner: Identity, offered: &[&Operation], waiting: Option<OperationId>) -> Self {
        let mut all: BTreeMap<OperationId, &Operation> = BTreeMap::new();
        for operation in offered {
            let is_key = |id| all.get(&id).is_some_and(|key| matches!(key.draft.body, Body::Key(_)));
            let is_complete = act(operation).is_none() || operation.draft.seen.iter().all(|id| all.contains_key(id));
            if is_complete && subject(operation).is_none_or(is_key) {
                all.insert(operation.id, operation);
            }
        }
        let key_of = |member: &Identity| match all.get(member)?.draft.body {
            Body::Key(keys) => Some(keys.signing),
            _ => None,
        };
        let joins_by = |invitation: OperationId, key: PublicKey| {
            let is_by = move |join: &&Operation| join.draft.body == Body::Join(invitation) && join.signer == key;
            all.values()
                .copied()
                .filter(is_by)
                .filter(|join| Some(join.id) != waiting)
        };
        let mut meaning = Self::default();
        let mut changes: BTreeMap<Identity, Vec<(&Operation, Option<Role>)>> = BTreeMap::new();
        let mut closers: BTreeMap<OperationId, Vec<&Operation>> = BTreeMap::new();
        let survives = |join: &Operation, closers: &BTreeMap<OperationId, Vec<&Operation>>| match join.draft.body {
            Body::Join(invitation) => closers
                .get(&invitation)
                .into_iter()
                .flatten()
                .all(|end| lists(end, join)),
            _ => true,
        };
        let mut appointments = BTreeMap::from_iter(all.get(&owner).map(|key| (Rank::default(), (*key, owner))));
        while let Some((rank, (appointment, member))) = appointments.pop_first() {
            if !survives(appointment, &closers) {
                continue;
            }
            meaning.valid.insert(appointment.id);
            let about = changes.get(&member).into_iter().flatten();
            let ends =
                about.filter(|(end, role)| *role < Some(Role::Admin) && !lists(appointment, end) && member != owner);
            let ends = Vec::from_iter(ends.map(|(end, _)| *end));
            if ends.is_empty() && key_of(&member).is_some() {
                meaning.admins.entry(member).or_insert(rank.clone());
            }
            let acts = all.values().copied().filter(|operation| {
                act(operation).is_some_and(|act| act.appointment == appointment.id)
                    && operation.draft.member == member
                    && key_of(&member) == Some(operation.signer)
                    && ends.iter().all(|end| lists(end, operation))
            });
            for operation in acts {
                meaning.valid.insert(operation.id);
                let number = act(operation).unwrap().number;
                let below = |join| (rank.0 + 1, [&rank.1[..], &[(number, operation.id, join)]].concat());
                match &operation.draft.body {
                    Body::Invite(_, terms, keys) => {
                        closers.entry(operation.id).or_default().extend(&ends);
                        for join in joins_by(operation.id, keys.signing).filter(|_| terms.role == Role::Admin) {
                            appointments.insert(below(join.id), (join, join.draft.member));
                        }
                        let opening = Opening {
                            terms: *terms,
                            is_closed: false,
                            joins: Vec::new(),
                            key: keys.signing,
                            rank: below(OperationId::default()),
                        };
                        meaning.invitations.insert(operation.id, opening);
                    }
                    Body::Change(_, target, closes) => {
                        let is_above = |closed: &Opening| closed.terms.role == Role::Admin && closed.rank < rank;
                        for id in closes
                            .iter()
                            .filter(|id| !meaning.invitations.get(id).is_some_and(is_above))
                        {
                            closers.entry(*id).or_default().push(operation);
                        }
                        if let Some(target) = target {
                            changes.entry(target.member).or_default().push((operation, target.role));
                            if target.role == Some(Role::Admin) {
                                appointments.insert(below(OperationId::default()), (operation, target.member));
                            }
                        }
                    }
                    _ => unreachable!(),
                }
            }
        }

        for about in changes.values_mut() {
            let all = about.clone();
            about.retain(|(change, _)| !all.iter().any(|(other, _)| lists(other, change)));
        }
        let lowest = |about: &Vec<(_, Option<Role>)>| about.iter().map(|(_, role)| *role).min().flatten();
        let mut roles = BTreeMap::from_iter(changes.iter().map(|(member, about)| (*member, lowest(about))));
        for (id, opening) in &mut meaning.invitations {
            opening.is_closed = !closers[id].is_empty();
            for join in joins_by(*id, opening.key).filter(|_| opening.terms.uses > 0) {
                if opening.terms.role < Role::Admin && survives(join, &closers) {
                    meaning.valid.insert(join.id);
                }
                if meaning.valid.contains(&join.id) {
                    let member = join.draft.member;
                    let stands = changes
                        .get(&member)
                        .into_iter()
                        .flatten()
                        .all(|(change, _)| lists(join, change));
                    let role = roles.entry(member).or_default();
                    *role = (*role).max(stands.then_some(opening.terms.role));
                    opening.joins.push((member, stands));
                }
            }
        }
        for (member, role) in roles.into_iter().filter(|(member, _)| key_of(member).is_some()) {
            meaning.valid.insert(member);
            meaning.roles.extend(role.map(|role| (member, role.min(Role::Writer))));
        }
        meaning
            .roles
            .extend(meaning.admins.keys().map(|admin| (*admin, Role::Admin)));

        let mut needed = Vec::from_iter(meaning.valid.iter().map(|id| all[id]));
        for operation in &needed {
            if meaning.is_writer(&operation.draft.member) {
                meaning.vouched.extend(&operation.draft.packs);
            }
        }
        while let Some(operation) = needed.pop() {
            if meaning.kept.insert(operation.id) {
                let seen = operation
                    .draft
                    .seen
                    .iter()
                    .copied()
                    .filter(|_| act(operation).is_some());
                needed.extend(seen.chain(subject(operation)).map(|id| all[&id]));
            }
        }
        meaning
    }

    pub(super) fn is_writer(&self, member: &Identity) -> bool {
        self.roles.get(member) >= Some(&Role::Writer)
    }

    /// Returns whether an invitation lets somebody in at a time, in seconds since 1970.
    pub(super) fn is_open(&self, invitation: &OperationId, now: u64) -> bool {
        self.invitations.get(invitation).is_some_and(
            |Opening {
                 terms,
                 is_closed,
                 joins,
                 ..
             }| {
                !is_closed && now < terms.expires && (terms.uses == 0 || joins.len() < terms.uses as usize)
            },
        )
    }
}

fn act(operation: &Operation) -> Option<Act> {
    match operation.draft.body {
        Body::Invite(act, ..) | Body::Change(act, ..) => Some(act),
        _ => None,
    }
}

fn subject(operation: &Operation) -> Option<Identity> {
    match operation.draft.body {
        Body::Join(_) => Some(operation.draft.member),
        Body::Change(_, target, _) => Some(target?.member),
        _ => None,
    }
}

fn lists(operation: &Operation, other: &Operation) -> bool {
    operation.draft.seen.contains(&other.id)
}
