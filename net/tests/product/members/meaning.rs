//! A model of the log: the members that follow from the intents of the admins. It shares no code
//! with `Log`, and takes a set of operations in any order. So it leaves open which newcomer gets a
//! last enrollment.

use std::collections::{BTreeMap, BTreeSet};

use gossipstore_core::membership::{
    Body, Column, Credential, Enrollment, Identity, Operation, OperationId, PublicKey, Role, Terms, Value,
};

use super::calls::{Intent, Intents, removes, standing, stated_in};

#[derive(Default, Debug)]
pub(super) struct Meaning {
    pub(super) owner: Enrollment,
    /// With the owner.
    pub(super) admins: BTreeSet<Identity>,
    pub(super) keys: BTreeMap<Identity, PublicKey>,
    /// The intents of the last handover, and all that stand.
    pub(super) handed: Intents,
    pub(super) intents: Intents,
    /// The invitations of the admins, and those that nobody has ended.
    pub(super) terms: BTreeMap<OperationId, Terms>,
    pub(super) open: BTreeMap<OperationId, Terms>,
    pub(super) witnesses: BTreeSet<Enrollment>,
    /// The enrollments that an admin has given, and those that only a witness has.
    pub(super) given: BTreeMap<Enrollment, Role>,
    pub(super) attested: BTreeMap<Enrollment, Role>,
    pub(super) left: BTreeSet<Enrollment>,
    /// The roles if no attestation is beyond the uses, and nobody has left.
    pub(super) roles: BTreeMap<Identity, Role>,
    by_admin: BTreeMap<Identity, Intents>,
    pub(super) generations: BTreeMap<Identity, u64>,
}

impl Meaning {
    pub(super) fn of(store: Identity, all: &[&Operation], terms: &BTreeMap<OperationId, Terms>) -> Self {
        let mut meaning = Self {
            owner: Enrollment::uninvited(store),
            ..Self::default()
        };
        let joins = Vec::from_iter(all.iter().filter(|join| join.join().is_some()));
        meaning
            .keys
            .extend(joins.iter().map(|join| (join.draft.member, join.signer)));
        let mut handed_id = None;
        let mut handover_id = None;
        for operation in all {
            let member = operation.draft.member;
            match &operation.draft.body {
                Body::Rekey(rekey) if Some(&rekey.generation) > meaning.generations.get(&member) => {
                    meaning.generations.insert(member, rekey.generation);
                    meaning.keys.insert(member, rekey.keys.signing);
                }
                // A schedule has one chain of handovers, and they are in the order of their making.
                Body::Handover(handover) => {
                    meaning.owner = handover.to;
                    handed_id = Some(handover.policy);
                    handover_id = Some(operation.id);
                    let policy = all.iter().filter(|policy| policy.id == handover.policy);
                    meaning.handed = policy
                        .flat_map(|policy| stated_in(policy))
                        .filter(|intent| !matches!(intent, Intent::Invite(_)))
                        .collect();
                }
                _ => {}
            }
        }
        let mut signed = Vec::from_iter(
            all.iter()
                .filter(|one| meaning.keys.get(&one.draft.member) == Some(&one.signer)),
        );
        let owner = meaning.owner.member;
        let mut owners = Vec::from_iter(all.iter().filter(|policy| Some(policy.id) == handed_id));
        signed.retain(|one| one.draft.member != owner || !is_of_former_tenure(one, &owners));
        let own = Vec::from_iter(signed.iter().copied().filter(|one| one.draft.member == owner));
        if own
            .iter()
            .any(|policy| handover_id.and_then(|id| tenure_in(policy, id)).is_some())
        {
            owners.clear();
            meaning.handed.clear();
        }
        owners.extend(own);
        signed.retain(|one| one.draft.member == owner || !is_of_former_tenure(one, &owners));
        for policy in &signed {
            meaning
                .by_admin
                .entry(policy.draft.member)
                .or_default()
                .extend(stated_in(policy));
        }
        let mut intents = standing(&(&meaning.intents_of(meaning.owner.member) | &meaning.handed));
        for enrollment in joins.iter().map(|join| join.enrollment()) {
            if enrollment == meaning.owner
                || intents
                    .iter()
                    .any(|intent| matches!(*intent, Intent::Appoint(at, _, true) if at == enrollment))
            {
                meaning.admins.insert(enrollment.member);
                meaning.given.insert(enrollment, Role::Admin);
            }
        }
        for policy in signed
            .iter()
            .filter(|policy| meaning.admins.contains(&policy.draft.member))
        {
            // The policy of a handover stays stored after its signer has replaced it.
            let own = stated_in(policy);
            let later = signed.iter().filter(|other| other.signer == policy.signer);
            if handed_id == Some(policy.id)
                && later
                    .map(|other| stated_in(other))
                    .any(|other| other != own && standing(&(&other | &own)) == other)
            {
                continue;
            }
            intents.extend(
                stated_in(policy)
                    .into_iter()
                    .filter(|intent| !matches!(intent, Intent::Appoint(..) | Intent::NeverAppoint(_))),
            );
            meaning.witnesses.extend(
                policy
                    .table()
                    .statements()
                    .iter()
                    .filter(|statement| statement.value == Value::Witness)
                    .map(|statement| statement.enrollment),
            );
        }
        let invited = |intents: &Intents| {
            terms
                .iter()
                .filter(|(id, _)| intents.contains(&Intent::Invite(**id)))
                .map(|(id, terms)| (*id, *terms))
                .collect()
        };
        meaning.terms = invited(&intents);
        meaning.intents = standing(&intents);
        meaning.open = invited(&meaning.intents);
        joins.iter().for_each(|join| meaning.enrollment(join));
        let leaves = signed.iter().filter(|leave| matches!(leave.draft.body, Body::Leave(_)));
        meaning.left = leaves
            .map(|leave| leave.enrollment())
            .filter(|enrollment| enrollment.member != meaning.owner.member)
            .collect();
        for (enrollment, role) in meaning.given.iter().chain(&meaning.attested) {
            meaning
                .roles
                .entry(enrollment.member)
                .and_modify(|own| *own = *role.max(own))
                .or_insert(*role);
        }
        meaning
    }

    pub(super) fn intents_of(&self, admin: Identity) -> Intents {
        self.by_admin.get(&admin).cloned().unwrap_or_default()
    }

    pub(super) fn role_by_attestation(&self, join: &Operation) -> Option<Role> {
        let invitation = join.enrollment().invitation;
        self.witnesses.get(&Enrollment::new(invitation, join.witness()?.id()))?;
        self.terms
            .get(&invitation)
            .filter(|terms| terms.uses > 0)
            .map(|terms| terms.role)
    }

    pub(super) fn role_of(&self, credential: &Credential) -> Option<Role> {
        let is_present_key = self.keys.get(&credential.identity) == Some(&credential.key);
        self.roles.get(&credential.identity).copied().filter(|_| is_present_key)
    }

    /// Returns whether an invitation lets somebody in at a time, in seconds since 1970.
    pub(super) fn is_usable(&self, invitation: &OperationId, now: u64) -> bool {
        let enrollments = Vec::from_iter(
            self.given
                .keys()
                .chain(self.attested.keys())
                .filter(|enrollment| enrollment.invitation == *invitation),
        );
        self.open.get(invitation).is_some_and(|terms| {
            now < terms.expires
                && (terms.uses == 0 || enrollments.len() < terms.uses as usize)
                && enrollments
                    .iter()
                    .all(|enrollment| !self.generations.contains_key(&enrollment.member))
        })
    }

    fn enrollment(&mut self, join: &Operation) {
        let enrollment = join.enrollment();
        let role = self
            .intents
            .range(Intent::Role(enrollment, 0, Role::Reader)..=Intent::Role(enrollment, u64::MAX, Role::Admin))
            .next();
        match role {
            _ if self.given.contains_key(&enrollment) || removes(&self.intents, enrollment) => {}
            Some(Intent::Role(_, _, role)) => drop(self.given.insert(enrollment, *role)),
            _ if self.open.contains_key(&enrollment.invitation) => self
                .attested
                .extend(self.role_by_attestation(join).map(|role| (enrollment, role))),
            _ => {}
        }
    }
}

fn is_of_former_tenure(policy: &Operation, owners: &[&&Operation]) -> bool {
    let admin = policy.draft.member;
    policy.is_policy()
        && owners
            .iter()
            .any(|other| tenure_in(other, admin) > tenure_in(policy, admin))
}

fn tenure_in(policy: &Operation, subject: Identity) -> Option<u64> {
    Some(policy.table().get(Enrollment::uninvited(subject), Column::Tenure)?.time)
}
