//! The invariants.
//!
//! 1. Each change of a role is one that people have asked for: see `intents`.
//! 2. An entry of the adversary reaches a device only if some device took it from a writer.
//! 3. The adversary reads a write only if the logs of its writer and its sender entitle it.
//! 4. A handover is never undone.
//! 5. A non-admin changes nobody else's role, and only the owner changes an admin.
//! 6. At rest, after the owner has answered the reports, all agree on the roles and the data.
//! 7. If each removal reaches the mailboxes at once, no acknowledged write is lost.
//! 8. Among honest members, no write arrives before the removals that its writer knew.
//! 9. The store has not arrived on a device that was never let in. At rest, it has for all members.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    rc::Rc,
    sync::Arc,
};

use gossipstore_core::{
    causality::VersionVector,
    id::Dot,
    mailbox::PackId,
    membership::{Identity, Log, Names, Operation, OperationId, Role, Terms},
    replica::{Replica, Scan},
};
use gossipstore_net::Access;

use super::{
    Checked, World,
    calls::Call,
    check,
    intents::check_complete,
    meaning::Meaning,
    member::Member,
    packs::{Contents, SentPack},
};

/// A set of operations, by their positions in [`Oracle::all`].
pub(super) type Operations = BTreeSet<usize>;

#[derive(Default)]
pub(super) struct Oracle {
    /// All operations but names, in the order in which they were made.
    operations: Vec<Arc<Operation>>,
    positions: HashMap<(OperationId, Option<[u8; 32]>), usize>,
    pub(super) terms: BTreeMap<OperationId, Terms>,
    /// The members that had an attestation and no enrollment in some log.
    pub(super) waited: BTreeSet<Identity>,
    meanings: HashMap<Operations, Rc<Meaning>>,
    pub(super) writes: Vec<Written>,
    /// The events that honest mailboxes have acknowledged.
    pub(super) saved: VersionVector,
    /// The keys of the adversary's entries that some device was right to take.
    licensed: BTreeSet<String>,
}

/// A write of an honest device.
pub(super) struct Written {
    pub(super) dot: Dot,
    /// The log that its device had.
    log: Operations,
    is_leaked: bool,
}

impl Oracle {
    pub(super) fn all(&self) -> Vec<Arc<Operation>> {
        self.operations.clone()
    }

    pub(super) fn has(&self, operation: &Operation) -> bool {
        self.positions
            .contains_key(&(operation.id, operation.witness().map(|witness| witness.0)))
    }

    pub(super) fn add(&mut self, operation: &Arc<Operation>) -> usize {
        *self
            .positions
            .entry((operation.id, operation.witness().map(|witness| witness.0)))
            .or_insert_with(|| {
                self.operations.push(Arc::clone(operation));
                self.operations.len() - 1
            })
    }

    pub(super) fn positions(&mut self, log: &Log) -> Operations {
        self.waited.extend(
            log.waiting()
                .filter(|join| join.witness().is_some())
                .map(|join| join.draft.member),
        );
        log.operations()
            .iter()
            .filter(|operation| !operation.is_name())
            .map(|operation| self.add(operation))
            .collect()
    }

    pub(super) fn on_write(&mut self, device: &Member) {
        self.writes.push(Written {
            dot: device.store().read(Replica::last_event).unwrap(),
            log: device.known.clone(),
            is_leaked: false,
        });
    }
}

impl World {
    pub(super) fn meaning(&mut self, set: &Operations) -> Rc<Meaning> {
        if !self.oracle.meanings.contains_key(set) {
            let all = Vec::from_iter(set.iter().map(|at| &*self.oracle.operations[*at]));
            let meaning = Meaning::of(self.store(), &all, &self.oracle.terms);
            self.oracle.meanings.insert(set.clone(), Rc::new(meaning));
        }
        Rc::clone(&self.oracle.meanings[set])
    }

    /// Invariant 1, for each change of a device's log since the last look.
    pub(super) fn observe_log(&mut self, at: usize) -> Checked {
        let me = self.devices[at].identity();
        for (log, is_call) in self.devices[at].node().take_log_changes() {
            let before = std::mem::replace(&mut self.devices[at].observed, Arc::clone(&log));
            let readmission = Call::readmission(&before, &log, self.devices[at].call.as_ref()).filter(|_| is_call);
            if readmission.is_some() {
                self.count("readmissions");
            }
            let call = readmission.or_else(|| self.devices[at].call.take_if(|_| is_call));
            self.trace(|| format!("      device {at}: {}", describe(&log)));
            if matches!(call, Some(Call::Rekey | Call::HandOver(_))) {
                // A relay may pass on all but the policy.
                let part = Vec::from_iter(log.operations().iter().filter(|one| !one.is_policy()).cloned());
                before
                    .merge(&part)
                    .unwrap()
                    .map_or(Ok(()), |merged| check_complete(&before, &merged))?;
            }
            if matches!(call, Some(Call::Rekey)) {
                let meaning = self.meaning(&self.devices[at].known.clone());
                self.history.end(me, me, &meaning);
            }
            self.check_step(&before, &log, Some(me), call.as_ref())
                .map_err(|fault| format!("device {at}: {fault}"))?;
            if is_call
                && !self.may_lose_writes
                && log.has_taken(Role::Writer, &before)
                && !matches!(call, Some(Call::Leave))
            {
                let held = (0..self.relays.len())
                    .flat_map(|relay| self.held_vectors(relay))
                    .count();
                let new = log
                    .operations()
                    .iter()
                    .filter(|operation| !before.contains(&operation.id));
                let listed = new.map(|operation| operation.packs().len()).max();
                // A surplus newcomer that rekeys gets no list from a relay at which it waits.
                self.may_lose_writes = log.role(&me) < Some(Role::Admin)
                    && self.relays.iter().any(|relay| relay.log().role(&me).is_none());
                check(
                    listed >= Some(held) || self.may_lose_writes || !self.oracle.waited.is_empty(),
                    "a change leaves out a valid pack",
                )?;
            }
            let device = &mut self.devices[at];
            device.known = self.oracle.positions(&log);
            device.ever.extend(&device.known);
        }
        let application = self.devices[at].roster(|roster| roster.application().to_vec());
        for join in application.iter().filter(|join| join.join().is_some()) {
            self.oracle.add(join);
        }
        Ok(())
    }

    /// The same for a relay.
    pub(super) fn check_relay(&mut self, relay: usize, before: &Log) -> Checked {
        let log = self.relays[relay].log();
        if log.digest(Names::Omitted) == before.digest(Names::Omitted) {
            return Ok(());
        }
        self.trace(|| format!("      relay {relay}: {}", describe(&log)));
        self.check_step(before, &log, None, None)
            .map_err(|fault| format!("relay {relay}: {fault}"))
    }

    /// Invariant 9.
    pub(super) fn check_arrival(&mut self, at: usize) -> Checked {
        let device = &mut self.devices[at];
        device.was_admitted |= device.roster(|roster| roster.role().is_some() || roster.is_visitor());
        check(
            device.was_admitted || !device.store().status().arrived,
            "the store has arrived for a stranger",
        )
    }

    /// Invariant 2.
    pub(super) fn check_entries(&mut self, at: usize) -> Checked {
        if self.adversary.identities().is_empty() {
            return self.check_removals_known(at);
        }
        let mut new = keys(&self.devices[at]);
        new.retain(|key| key.starts_with("hostile") && !self.oracle.licensed.contains(key));
        if !new.is_empty() {
            check(
                self.has_hostile_writer(at),
                &format!("device {at} has taken {new:?} from a non-writer"),
            )?;
            self.oracle.licensed.extend(new);
            self.count("entries of hostile writers");
        }
        Ok(())
    }

    /// Invariant 8. Otherwise the device would pass the write on to the removed member.
    fn check_removals_known(&mut self, at: usize) -> Checked {
        let device = &mut self.devices[at];
        let vector = device.vector();
        let before = std::mem::replace(&mut device.checked, vector.clone());
        let new = self
            .oracle
            .writes
            .iter()
            .filter(|write| vector.covers(&write.dot) && !before.covers(&write.dot));
        let known = device.known.clone();
        let missing = Operations::from_iter(new.flat_map(|write| &write.log - &known));
        if missing.is_empty() {
            return Ok(());
        }
        let [own, complete] = [&known, &(&known | &missing)].map(|set| self.meaning(set));
        check(
            own.roles.keys().all(|member| complete.roles.contains_key(member)),
            &format!("device {at} has a write that has overtaken a removal"),
        )
    }

    /// Notes that a device has found these packs valid, if it takes their signers for writers.
    pub(super) fn license_packs(&mut self, at: usize, listed: &[PackId]) {
        for pack in self.packs.clone().iter().filter(|pack| listed.contains(&pack.id)) {
            if let Contents::Hostile(Some(key)) = &pack.contents
                && self.has_hostile_writer(at)
            {
                self.oracle.licensed.insert(key.clone());
            }
        }
    }

    fn has_hostile_writer(&mut self, at: usize) -> bool {
        let meaning = self.meaning(&self.devices[at].known.clone());
        self.adversary
            .credentials()
            .iter()
            .any(|key| meaning.role_of(key) >= Some(Role::Writer))
    }

    /// Invariant 3, for writes that a device has sent to the adversary, or that its upload has made
    /// readable in a pack.
    pub(super) fn leak(&mut self, at: usize, is_sent: &dyn Fn(&Dot) -> bool, pack: Option<&SentPack>) -> Checked {
        for number in 0..self.oracle.writes.len() {
            let (write, device) = (&mut self.oracle.writes[number], &self.devices[at]);
            if !is_sent(&write.dot) || std::mem::replace(&mut write.is_leaked, true) {
                continue;
            }
            // A newcomer gets the old keys, too, from a writer who knows more than this device.
            let ever = &device.ever | &write.log;
            let is_for_newcomer = |keys: &Rc<SentPack>| {
                matches!(&keys.contents, Contents::Keys(log) if !log.is_subset(&ever))
                    && pack.is_some_and(|pack| keys.key_ids().contains(&pack.key_ids()[0]))
            };
            let known = &device.known | &write.log;
            let meaning = self.meaning(&known);
            let is_entitled = self
                .adversary
                .credentials()
                .iter()
                .any(|key| meaning.role_of(key).is_some())
                || self
                    .adversary
                    .tickets
                    .iter()
                    .any(|ticket| meaning.is_usable(&ticket.id(), self.seconds()))
                || self.adversary.opened.iter().any(is_for_newcomer);
            check(
                is_entitled,
                &format!("device {at} lets a non-member read write {number}"),
            )?;
            self.count("writes that hostile members read");
        }
        Ok(())
    }

    pub(super) fn leak_packs(&mut self, at: usize) -> Checked {
        for pack in self.readable_packs() {
            self.leak(at, &|dot| holds(&pack, dot), Some(&pack))?;
        }
        Ok(())
    }

    /// Notes the packs that a new holder of an invitation can read.
    pub(super) fn learn_old_packs(&mut self) {
        for pack in self.readable_packs() {
            self.oracle
                .writes
                .iter_mut()
                .for_each(|write| write.is_leaked |= holds(&pack, &write.dot));
        }
    }

    fn readable_packs(&self) -> Vec<Rc<SentPack>> {
        let keys = &self.adversary.keys;
        let is_readable = |pack: &&Rc<SentPack>| {
            !keys.is_empty() && matches!(pack.contents, Contents::Events(..)) && keys.contains(&pack.key_ids()[0])
        };
        self.packs.iter().filter(is_readable).cloned().collect()
    }

    /// Invariants 4 and 5: each honest member turns hostile, and signs anything that it can.
    pub(super) fn probe(&mut self) -> Checked {
        let log = self.devices[self.owner()].log();
        for at in 0..self.devices.len() {
            let keys = self.devices[at].keys();
            let me = keys.identity();
            let mut offered = vec![self.forge(&keys)];
            if let Some(successor) = log.member(&me).filter(|_| me == self.store() && offered[0].is_policy()) {
                offered.push(
                    keys.handover(successor.joins[0].enrollment(), offered[0].id, &Log::new(me))
                        .unwrap(),
                );
            }
            let Some(after) = log.merge(&offered).ok().flatten().filter(|_| me != log.owner()) else {
                continue;
            };
            check(after.owner() == log.owner(), "a former owner takes the store back")?;
            let is_admin = log.member(&me).is_some_and(|me| me.granted == Role::Admin);
            for other in log
                .members()
                .iter()
                .chain(after.members())
                .filter(|other| other.identity != me)
            {
                let [was, is] = [&*log, &after].map(|log| log.member(&other.identity).map(|member| member.granted));
                check(
                    was == is || is_admin && was.max(is) < Some(Role::Admin),
                    "a member changes one that it may not",
                )?;
            }
        }
        Ok(())
    }

    /// Returns a device of the owner.
    pub(super) fn owner(&self) -> usize {
        let owner = self.relays[0].log().owner();
        self.devices
            .iter()
            .position(|device| device.identity() == owner)
            .unwrap()
    }

    /// Invariants 6, 7 and 9.
    pub(super) fn check_agreement(&mut self) -> Checked {
        let log = self.relays[0].log();
        let has_hostile_writer = self.has_hostile_writer(self.owner());
        let owner = &self.devices[self.owner()];
        let digest = |member: &Member| member.store().read(|replica| replica.store().content_digest());
        for (at, device) in self.devices.iter().enumerate() {
            let role = device.role();
            check(
                role == log.role(&device.identity()),
                &format!("device {at} is wrong about its role"),
            )?;
            if role.is_none() {
                let is_shown = log.waiting().any(|join| join.draft.member == device.identity());
                let access = device.store().status().access;
                check(
                    access != Access::Waiting || is_shown,
                    &format!("device {at} waits unseen"),
                )?;
                continue;
            }
            check(
                device.log().rights_digest() == log.rights_digest(),
                &format!("device {at} has another log than the relay"),
            )?;
            check(
                device.vector().dominates(&owner.vector()),
                &format!("device {at} lacks events"),
            )?;
            check(
                device.store().status().arrived,
                &format!("device {at} waits for the store"),
            )?;
            let may_have_more = role == Some(Role::Reader)
                && (has_hostile_writer || self.profile.loses_devices || device.store().status().writes_rejected);
            let is_equal = device.vector() == owner.vector() && digest(device) == digest(owner);
            check(
                is_equal || may_have_more,
                &format!(
                    "device {at} ({role:?}) has {:?}, and the owner {:?}",
                    keys(device),
                    keys(owner)
                ),
            )?;
        }
        // A writer with an old log can upload under a key that a later admin lacks. If it is then
        // demoted, only readers have that write, and the admin's status says so.
        let is_reported = owner
            .store()
            .status()
            .mailboxes
            .iter()
            .any(|mailbox| mailbox.has_stranded_writes);
        let has_saved = |device: &Member| device.vector().dominates(&self.oracle.saved);
        check(
            self.may_lose_writes || has_saved(owner) || is_reported && self.devices.iter().any(has_saved),
            "an acknowledged write is lost",
        )
    }
}

pub(super) fn keys(device: &Member) -> Vec<String> {
    device.store().read(|replica| {
        replica
            .scan(&Scan::default())
            .map(|item| item.key.to_string())
            .collect()
    })
}

fn holds(pack: &SentPack, dot: &Dot) -> bool {
    matches!(&pack.contents, Contents::Events(_, [since, vector]) if vector.covers(dot) && !since.covers(dot))
}

fn describe(log: &Log) -> String {
    let members = log
        .members()
        .iter()
        .map(|member| format!("{:?} {:?}, ", member.identity, member.role));
    let waiting = log.waiting().map(|join| format!("{:?} waits, ", join.draft.member));
    let policies = log.operations().iter().filter(|policy| policy.is_policy());
    let policies =
        policies.map(|policy| format!("{:?}{} ", policy.id, if log.is_decision(policy) { "" } else { " void" }));
    members.chain(waiting).chain(policies).collect()
}
