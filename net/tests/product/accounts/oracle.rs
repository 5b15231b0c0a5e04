//! The promises of accounts, and the limits outside which they hold.

use std::collections::BTreeMap;

use futures::executor::block_on;
use gossipstore_core::{
    id::StoreId,
    membership::{Body, Log},
};
use gossipstore_net::storage::{Record, Storage as _};

use super::{World, thief::LateAttack};
use crate::{disk::Disk, network::SECOND};

/// Lock-outs that are closer than this count as simultaneous.
const SIMULTANEOUS: u64 = 10 * SECOND;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Promise {
    /// After a lock-out, no stolen key or ticket reads, writes or changes members.
    StolenKeysEnd,
    /// No key that a thief has taken or made works in a store that the report does not name.
    ReportIsTrue,
    /// The greatest generation wins in all stores, and signs all other devices out.
    LastLockOutWins,
    /// At rest, roles and keys are equal everywhere, and every device can sign in again.
    Agreement,
    /// No write is lost if its device signs in again, or has signed out.
    WritesStay,
    /// The root alone finds every store.
    RootFindsStores,
    /// A lock-out changes no role.
    RolesStay,
    /// Repeated lock-outs do not grow the log.
    OneRekeyStored,
    /// No disk has the root or a member's seed, and an encrypted one shows no data.
    NoSecretOnDisk,
}

#[derive(Default)]
pub(super) struct Oracle {
    pub(super) violations: BTreeMap<Promise, String>,
    pub(super) writes: Vec<Write>,
    pub(super) lock_outs: Vec<LockOut>,
    pub(super) late_attacks: Vec<LateAttack>,
    /// The bytes that no disk of the account may have.
    pub(super) secrets: Vec<Vec<u8>>,
    /// For each node, the generation in its log after the last step.
    pub(super) generations: BTreeMap<usize, u64>,
    /// Whether, since the last rest, a relay has lost data, and whether a device has signed out.
    pub(super) has_stale_relay: bool,
    pub(super) has_signed_out: bool,
    pub(super) has_wrong_clock: bool,
}

pub(super) struct Write {
    pub(super) store: usize,
    pub(super) key: String,
    /// The person's device that has made it, until that signs out.
    pub(super) client: Option<usize>,
    pub(super) by_friend: bool,
    /// The person's generation in the log of its writer.
    pub(super) generation: u64,
    pub(super) is_promised: bool,
}

pub(super) struct LockOut {
    client: usize,
    generation: u64,
    time: u64,
}

// The limits.
impl World {
    /// Returns whether the present devices have all that the mailboxes have.
    pub(super) fn may_lose_mailboxes(&self) -> bool {
        !self.oracle.has_signed_out
    }

    /// A lock-out undoes the acts, notes and uploads that no mailbox shows it.
    pub(super) fn before_rekey(&mut self, id: StoreId, force: bool) {
        let at = self.stores.iter().position(|store| store.id() == id);
        if let Some(at) = at.filter(|_| force || self.oracle.has_stale_relay) {
            self.excuse_signed_out_devices(at);
            let store = &mut self.stores[at];
            store.keeps_contents &= !store.is_owned || store.friend.is_none();
        }
    }

    pub(super) fn on_signing_out(&mut self, client: usize) {
        self.oracle.has_signed_out = true;
        for write in &mut self.oracle.writes {
            write.client.take_if(|writer| *writer == client);
        }
        for store in &mut self.stores {
            store.added_by.take_if(|adder| *adder == client);
        }
        for at in 0..self.stores.len() {
            let Some(own) = self.node_of(client, at) else { continue };
            let generation = |node| self.stores[at].generation_in(&self.log_of(node));
            // A lock-out that this device has not heard of cannot list its uploads.
            if self
                .nodes_of(at)
                .into_iter()
                .any(|node| generation(node) > generation(own))
            {
                self.excuse_signed_out_devices(at);
            }
        }
    }

    /// A device that is lost while it is signed out may have the only copy of its work.
    pub(super) fn on_lost(&mut self, client: usize) {
        if !self.has_all_keys(client) {
            for write in &mut self.oracle.writes {
                write.is_promised &= write.client != Some(client);
            }
            for store in &mut self.stores {
                store.keeps_entry &= store.added_by != Some(client);
            }
        }
        self.on_signing_out(client);
    }

    /// A demotion gives up the guest's writes that the owner lacks.
    pub(super) fn on_demoted(&mut self, at: usize, owner: usize) {
        self.stores[at].is_demoting = true;
        let owner = self.handle(owner);
        for write in self.oracle.writes.iter_mut().filter(|write| write.store == at) {
            write.is_promised &= owner.read(|replica| replica.winner(&write.key).is_some());
        }
    }

    /// A node that lacks a lock-out believes a relay that lacks it, too.
    pub(super) fn excuse_uninformed_nodes(&mut self) {
        for attack in std::mem::take(&mut self.oracle.late_attacks) {
            match self.spread_of_lock_out(attack.store, attack.generation) {
                (false, false) => self.stores[attack.store].keeps_contents = false,
                _ => self.oracle.late_attacks.push(attack),
            }
        }
    }

    fn excuse_signed_out_devices(&mut self, at: usize) {
        for write in self.oracle.writes.iter_mut().filter(|write| write.store == at) {
            write.is_promised &= write.client.is_some() || write.by_friend;
        }
        for store in self.stores.iter_mut().skip(1).filter(|_| at == 0) {
            store.keeps_entry &= store.added_by.is_some();
        }
    }
}

// The checks.
impl World {
    pub(super) fn check(&mut self, holds: bool, promise: Promise, violation: &str) {
        if !holds {
            self.log.push(format!("    {promise:?}: {violation}"));
            self.oracle.violations.entry(promise).or_insert(violation.into());
        }
    }

    pub(super) fn on_locked_out(&mut self, client: usize, generation: u64) {
        let time = self.network.now;
        let is_beaten = |other: &LockOut| other.time + SIMULTANEOUS < time && other.generation >= generation;
        let wins = self.oracle.has_wrong_clock || !self.oracle.lock_outs.iter().any(is_beaten);
        self.check(wins, Promise::LastLockOutWins, "an earlier lock-out wins");
        self.oracle.lock_outs.push(LockOut {
            client,
            generation,
            time,
        });
    }

    pub(super) fn check_step(&mut self) {
        for at in 0..self.stores.len() {
            for node in self.nodes_of(at) {
                let before = self.oracle.generations.remove(&node);
                let Some(generation) = self.stores[at].generation_in(&self.log_of(node)) else {
                    continue;
                };
                self.oracle.generations.insert(node, generation);
                self.check(before <= Some(generation), Promise::LastLockOutWins, "old keys return");
            }
        }
        self.excuse_uninformed_nodes();
        let has_effect = |attack: &LateAttack| {
            self.nodes_of(attack.store).into_iter().any(|node| {
                let is_open = |id| self.log_of(node).invitation(&id).is_some();
                self.has_key(node, &attack.key) || attack.invitation.is_some_and(is_open)
            })
        };
        let has_effect = self.oracle.late_attacks.iter().any(has_effect);
        self.check(!has_effect, Promise::StolenKeysEnd, "a stolen key writes or invites");
    }

    pub(super) fn check_reads_nothing_new(&mut self, thief: usize, store: usize, generation: u64) {
        let is_new = |write: &&Write| write.store == store && write.generation > generation;
        let mut new = self.oracle.writes.iter().filter(is_new);
        let reads = new.any(|write| self.has_key(thief, &write.key));
        self.check(!reads, Promise::StolenKeysEnd, "a stolen key reads new data");
    }

    /// At rest, only the device of the winning lock-out and those that came later are signed in.
    pub(super) fn check_signed_out(&mut self) {
        let lock_outs = self.oracle.lock_outs.iter().enumerate();
        let Some((at, winner)) = lock_outs.max_by_key(|(_, lock_out)| lock_out.generation) else {
            return;
        };
        let is_spared = |client: usize| {
            self.is_signed_in(client) && client != winner.client && self.clients[client].signed_in_after <= at
        };
        let is_spared = (0..self.clients.len()).any(is_spared);
        self.check(!is_spared, Promise::LastLockOutWins, "a device stays signed in");
    }

    /// Each store that a device does not show as exposed has the account's keys at the relays.
    pub(super) fn check_secured(&mut self, client: usize) {
        let generation = self.handle(self.list(client).unwrap()).generation();
        let is_last = self.oracle.lock_outs.iter().all(|other| other.generation <= generation);
        self.check(is_last, Promise::LastLockOutWins, "a lock-out is lost");
        for at in self.promised_stores() {
            let store = &self.stores[at];
            let mut entries = self.clients[client].entries.iter();
            let is_exposed = entries.any(|entry| Some(entry.slot) == store.slot && entry.is_exposed);
            let has_keys = |log: &Log| store.generation_in(log) == Some(generation);
            let is_exempt = store.my_role().is_none() || store.added_in >= generation;
            let is_secured = is_exempt || !is_exposed && self.relay_logs(at).iter().all(|log| has_keys(log));
            self.check(
                is_secured,
                Promise::LastLockOutWins,
                &format!("store {at} has old keys"),
            );
        }
    }

    /// Checks a device that has signed in and opened all stores, at rest.
    pub(super) fn check_stores(&mut self, client: usize) {
        self.check(self.is_signed_in(client), Promise::Agreement, "a device cannot sign in");
        for at in 0..self.stores.len() {
            let is_found = self.node_of(client, at).is_some() || !self.stores[at].keeps_entry;
            self.check(is_found, Promise::RootFindsStores, &format!("store {at} is not listed"));
        }
        for at in self.promised_stores() {
            let node = self.node_of(client, at);
            if let Some(node) = node.filter(|_| self.stores[at].my_role().is_some()) {
                self.check_node(at, node);
            }
        }
    }

    pub(super) fn check_friend(&mut self) {
        for at in self.promised_stores() {
            let store = &self.stores[at];
            if let Some(node) = store.friend.filter(|_| !store.is_owned || store.guest_role.is_some()) {
                self.check_node(at, node);
            }
        }
    }

    pub(super) fn check_disks(&mut self, client: usize) {
        let Ok(list) = self.list(client) else { return };
        let mut secrets = self.oracle.secrets.clone();
        let mut authorities = vec![self.root.own_authority(0)];
        for entry in &self.clients[client].entries {
            let account = self.handle(list).account();
            authorities.extend(block_on(account.member(&self.root, entry.slot)).map(|member| member.authority));
        }
        // The text of an authority begins with the member's seed.
        secrets.extend(
            authorities
                .iter()
                .map(|authority| base64url(&authority.to_text())[..32].to_vec()),
        );
        secrets.extend(self.clients[client].storage_key.as_ref().map(|_| b"canary".to_vec()));
        let shows = self.disks_show(client, &secrets);
        self.check(!shows, Promise::NoSecretOnDisk, "a disk shows a secret");
    }

    pub(super) fn disks_show(&self, client: usize, secrets: &[Vec<u8>]) -> bool {
        let nodes = self.clients[client].nodes().into_iter();
        let mut records = nodes.flat_map(|node| records_of(&self.network.devices[node].disk));
        records.any(|(key, record)| {
            let bytes = [key, record].concat();
            let is_at = |at: usize, secret: &Vec<u8>| bytes[at] == secret[0] && bytes[at..].starts_with(secret);
            (0..bytes.len()).any(|at| secrets.iter().any(|secret| is_at(at, secret)))
        })
    }

    fn check_node(&mut self, at: usize, node: usize) {
        let log = self.log_of(node);
        let is_level = |other: &Log| other.rights_digest() == log.rights_digest();
        let agrees = self.relay_logs(at).iter().all(|other| is_level(other));
        let access = self.handle(node).status().access;
        let violation = format!("node {node} of store {at} is {access:?}, or differs from a relay");
        self.check(agrees && access.is_reader(), Promise::Agreement, &violation);
        let store = &self.stores[at];
        let has_role =
            |guest| log.role(&guest) == store.guest_role && log.waiting().all(|join| join.draft.member != guest);
        let has_roles = log.role(&store.me) == store.my_role() && self.guest_of(at).is_none_or(has_role);
        self.check(
            has_roles,
            Promise::RolesStay,
            &format!("a role in store {at} has changed"),
        );
        let rekeys = log.operations().iter().filter(|operation| log.is_decision(operation));
        let rekeys = rekeys.filter(|operation| matches!(operation.draft.body, Body::Rekey(_)));
        self.check(rekeys.count() <= 1, Promise::OneRekeyStored, "a log keeps an old rekey");
        let mut promised = self
            .oracle
            .writes
            .iter()
            .filter(|write| write.store == at && write.is_promised);
        let has_all = promised.all(|write| self.has_key(node, &write.key));
        self.check(
            has_all,
            Promise::WritesStay,
            &format!("node {node} lacks a write of store {at}"),
        );
    }

    pub(super) fn promised_writes(&self) -> usize {
        let stores = self.promised_stores();
        let is_promised = |write: &&Write| write.is_promised && stores.contains(&write.store);
        self.oracle.writes.iter().filter(is_promised).count()
    }

    fn promised_stores(&self) -> Vec<usize> {
        let is_promised = |at: &usize| self.stores[*at].keeps_entry && self.stores[*at].keeps_contents;
        (0..self.stores.len()).filter(is_promised).collect()
    }

    pub(super) fn has_key(&self, node: usize, key: &str) -> bool {
        self.handle(node).read(|replica| replica.winner(key).is_some())
    }
}

pub(super) fn records_of(disk: &Disk) -> Vec<Record> {
    let mut disk = disk.clone();
    let mut records: Vec<Record> = Vec::new();
    loop {
        let next = block_on(disk.read(records.last().map(|(key, _)| &key[..]), &[u8::MAX])).unwrap();
        if next.is_empty() {
            return records;
        }
        records.extend(next);
    }
}

fn base64url(text: &str) -> Vec<u8> {
    const DIGITS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let digits = Vec::from_iter(text.chars().map(|digit| DIGITS.find(digit).unwrap() as u32));
    let (groups, _) = digits.as_chunks::<4>();
    let groups = groups
        .iter()
        .map(|group| group.iter().fold(0, |bits, digit| bits << 6 | digit));
    groups.flat_map(|bits| bits.to_be_bytes().into_iter().skip(1)).collect()
}
