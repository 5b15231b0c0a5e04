//! The invariants.
//!
//! 1. Each log means what the model says, and holds no more than the model keeps.
//! 2. An entry of the adversary reaches a device only if some device took it from a writer.
//! 3. The adversary reads a write only if the logs of its writer and its sender entitle it.
//! 4. Only an open invitation, a writer or an admin's operation lets a newcomer in.
//! 5. A non-admin changes no role and does not make the log grow. No admin changes one above it.
//! 6. At rest, all agree on the roles, members on the data, and no invitation has too many members.
//! 7. If each removal reaches the mailboxes at once, no acknowledged write is lost.
//! 8. Among honest members, no write arrives before the removals that its writer knew.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    rc::Rc,
    sync::Arc,
};

use gossipstore_core::{
    causality::VersionVector,
    id::Dot,
    mailbox::PackId,
    membership::{Body, Identity, Log, Names, Operation, OperationId, Role, Sender},
    replica::{Replica, Scan},
};

use super::{
    Checked, World, check,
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
    positions: HashMap<OperationId, usize>,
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

    pub(super) fn add(&mut self, operation: &Arc<Operation>) -> usize {
        *self.positions.entry(operation.id).or_insert_with(|| {
            self.operations.push(Arc::clone(operation));
            self.operations.len() - 1
        })
    }

    pub(super) fn positions(&mut self, log: &Log) -> Operations {
        log.operations()
            .iter()
            .filter(|operation| !operation.is_name())
            .map(|operation| self.add(operation))
            .collect()
    }

    pub(super) fn on_write(&mut self, device: &Member) {
        self.writes.push(Written {
            dot: device.store().read(Replica::last_event).unwrap(),
            log: &device.known | &device.owed,
            is_leaked: false,
        });
    }

    fn evaluate(&self, owner: Identity, set: &Operations, waiting: Option<OperationId>) -> Meaning {
        Meaning::of(
            owner,
            &Vec::from_iter(set.iter().map(|at| &*self.operations[*at])),
            waiting,
        )
    }
}

impl World {
    pub(super) fn meaning(&mut self, set: &Operations) -> Rc<Meaning> {
        if !self.oracle.meanings.contains_key(set) {
            let meaning = self.oracle.evaluate(self.store(), set, None);
            self.oracle.meanings.insert(set.clone(), Rc::new(meaning));
        }
        Rc::clone(&self.oracle.meanings[set])
    }

    /// Notes the log of a device, and compares it with the model if it has changed.
    pub(super) fn observe_log(&mut self, at: usize) -> Checked {
        let device = &mut self.devices[at];
        let log = device.log();
        for operation in device
            .roster(|roster| roster.application().to_vec())
            .iter()
            .filter(|operation| !operation.is_name())
        {
            self.oracle.add(operation);
        }
        if device.observed.replace(log.digest(Names::Omitted)) == Some(log.digest(Names::Omitted)) {
            return Ok(());
        }
        device.known = self.oracle.positions(&log);
        device.ever.extend(&device.known);
        self.check_log(&log)
    }

    /// Invariant 1.
    fn check_log(&mut self, log: &Log) -> Checked {
        let known = self.oracle.positions(log);
        let meaning = self.meaning(&known);
        let roles = BTreeMap::from_iter(
            log.members()
                .iter()
                .filter_map(|member| Some((member.identity, member.role?))),
        );
        check(roles == meaning.roles, "the roles are not those of the model")?;
        check(
            BTreeSet::from_iter(log.ids(Names::Omitted)) == meaning.kept,
            "a log holds other operations than the model",
        )?;
        let invitations = log
            .invitations()
            .iter()
            .map(|invitation| (invitation.id, (invitation.is_closed, invitation.joins.len())));
        let expected = meaning
            .invitations
            .iter()
            .map(|(id, opening)| (*id, (opening.is_closed, opening.joins.len())));
        check(
            BTreeMap::from_iter(invitations).into_iter().eq(expected),
            "the invitations are not those of the model",
        )?;
        let mut packs = log.operations().iter().flat_map(|operation| &operation.draft.packs);
        check(
            packs.all(|pack| log.vouches_for(pack) == meaning.vouched.contains(pack)),
            "the valid packs are not those of the model",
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
        let known = &device.known | &device.owed;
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
        let meaning = self.meaning(&(&self.devices[at].known | &self.devices[at].owed));
        self.adversary
            .identities()
            .iter()
            .any(|intruder| meaning.is_writer(intruder))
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
            let known = &(&device.known | &device.owed) | &write.log;
            let meaning = self.meaning(&known);
            let is_entitled = self
                .adversary
                .identities()
                .iter()
                .any(|intruder| meaning.roles.contains_key(intruder))
                || self
                    .adversary
                    .tickets
                    .iter()
                    .any(|(id, _)| meaning.is_open(id, self.seconds()))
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

    /// Notes what a new holder of an invitation can read.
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

    /// Invariant 4, for a log before and after an offer of the adversary.
    pub(super) fn check_newcomers(&mut self, before: &Log, after: &Log) -> Checked {
        self.check_log(after)?;
        let (known, now) = (self.oracle.positions(after), self.seconds());
        let was_open = |id: &OperationId, role: Role| {
            // A newcomer may remove the admin who has invited it.
            let honest = || {
                self.invitations
                    .iter()
                    .find(|invited| invited.id == *id)
                    .map(|invited| invited.terms)
            };
            let terms = after.invitation(id).map(|invitation| invitation.terms).or_else(honest);
            before.invitation(id).is_none_or(|invitation| invitation.is_open(now))
                && terms.is_some_and(|terms| now < terms.expires && terms.role >= role)
        };
        // A hostile writer may let in anybody, and close its own invitation afterwards.
        let intruders = self.adversary.identities();
        let makes_writer = |join: &Arc<Operation>| {
            intruders.contains(&join.draft.member)
                && matches!(&join.draft.body, Body::Join(id) if was_open(id, Role::Writer))
        };
        let was_writer = intruders
            .iter()
            .any(|intruder| before.role(intruder) >= Some(Role::Writer))
            || self.oracle.operations.iter().any(makes_writer);
        let mut newcomers = 0;
        for join in after
            .operations()
            .iter()
            .filter(|operation| !before.contains(&operation.id))
        {
            let Body::Join(invitation) = &join.draft.body else {
                continue;
            };
            let without = self.oracle.evaluate(self.store(), &known, Some(join.id));
            let is_allowed = was_writer
                || was_open(invitation, Role::Reader)
                || intruders.iter().any(|intruder| without.is_writer(intruder))
                || without.kept.contains(&join.id);
            check(is_allowed, "an invitation that has ended lets somebody in")?;
            newcomers += 1;
        }
        (0..newcomers).for_each(|_| self.count("hostile joins"));
        Ok(())
    }

    /// Invariant 5: each honest member turns hostile, and signs whatever it can.
    pub(super) fn probe(&mut self) -> Checked {
        let log = self.relays[0].log();
        let known = self.oracle.positions(&log);
        let before = self.meaning(&known);
        for at in 1..self.devices.len() {
            let keys = self.devices[at].keys.clone();
            let offered = [self.forge(&keys)];
            let Ok(Some(after)) = log.merge(&offered, Sender::Peer(keys.credential()), self.seconds()) else {
                continue;
            };
            let rank = before
                .admins
                .get(&keys.identity())
                .ok_or("a non-admin changes the log")?;
            let mut above = before.admins.iter().filter(|(_, other)| *other < rank);
            check(
                above.all(|(admin, _)| after.role(admin) == Some(Role::Admin)),
                "an admin changes one above it",
            )?;
            self.check_log(&after)?;
        }
        Ok(())
    }

    /// Invariants 6 and 7.
    pub(super) fn check_agreement(&mut self) -> Checked {
        let log = self.relays[0].log();
        self.check_log(&log)?;
        let known = self.oracle.positions(&log);
        let meaning = self.meaning(&known);
        let has_hostile_writer = self
            .adversary
            .identities()
            .iter()
            .any(|intruder| meaning.is_writer(intruder));
        let owner = &self.devices[0];
        let digest = |member: &Member| member.store().read(|replica| replica.store().content_digest());
        for (at, device) in self.devices.iter().enumerate() {
            let role = device.role();
            check(
                role == meaning.roles.get(&device.identity()).copied(),
                &format!("device {at} is wrong about its role"),
            )?;
            if role.is_none() {
                continue;
            }
            check(
                device.known == known,
                &format!("device {at} has another log than the relay"),
            )?;
            check(
                device.vector().dominates(&owner.vector()),
                &format!("device {at} lacks events"),
            )?;
            let may_have_more = role == Some(Role::Reader)
                && (has_hostile_writer || self.profile.loses_devices || device.store().status().writes_rejected);
            let is_equal = device.vector() == owner.vector() && digest(device) == digest(owner);
            check(
                is_equal || may_have_more,
                &format!(
                    "device {at} ({role:?}) has {:?}, and the owner {:?}",
                    keys(device),
                    keys(&self.devices[0])
                ),
            )?;
        }
        // A hostile admin may let in anybody.
        let is_by_intruder = |operation: &Arc<Operation>| {
            matches!(operation.draft.body, Body::Change(..))
                && self.adversary.identities().contains(&operation.draft.member)
        };
        for opening in self
            .invitations
            .iter()
            .filter_map(|invited| meaning.invitations.get(&invited.id))
        {
            check(opening.is_closed, "an invitation that has ended is not closed")?;
            let members = opening.joins.iter().filter(|(_, stands)| *stands).count();
            check(
                members <= opening.terms.uses as usize || log.operations().iter().any(is_by_intruder),
                "an invitation has more members than uses",
            )?;
        }
        check(
            self.may_lose_writes || owner.vector().dominates(&self.oracle.saved),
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
