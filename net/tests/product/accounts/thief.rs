//! The thief. Each attack opens a new copy of a stolen disk and acts before it connects, so it
//! does not know that it is signed out.

use std::sync::Arc;

use futures::executor::block_on;
use gossipstore_core::{
    disk::Transaction,
    id::MemberId,
    mailbox::{Action, ListQuery, LogOffer, Request},
    membership::{Keys, Log, Membership, Names, OperationId},
    testing::put,
};
use gossipstore_net::{Invitation, LeaveOptions, MemberRole, Options, RemoveOptions, Secret, storage::Storage as _};

use super::{
    World,
    client::Flow,
    oracle::{Promise, records_of},
};
use crate::{
    device::address_of,
    disk::Disk,
    network::{Relay, SECOND},
};

/// The time for which the thief stays connected.
const ATTACK_DURATION: u64 = 4 * SECOND;

/// The stolen data of one store.
pub(super) struct Loot {
    pub(super) store: usize,
    options: Options,
    disk: Disk,
    /// The last generation whose keys the stolen device had.
    generation: u64,
    /// The invitations that the thief has found or made.
    invitations: Vec<Invitation>,
}

/// The acts of an attack after a lock-out. They must have no effect.
pub(super) struct LateAttack {
    pub(super) store: usize,
    pub(super) generation: u64,
    pub(super) key: String,
    pub(super) invitation: Option<OperationId>,
}

/// The help that the first relay gives to an attack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Help {
    None,
    /// It shows the thief its old log, and all packs.
    Reading,
    /// It also keeps that log and the thief's packs, and shows them to the members.
    Writing,
}

/// Sends requests to the relays, as modified software would.
pub(super) struct Signer {
    membership: Membership,
    pub(super) keys: Keys,
}

impl Signer {
    pub(super) fn offer(&self, relays: &[Relay], time: u64, operations: &[u8]) {
        let offer = LogOffer {
            ids: Vec::new(),
            operations,
        };
        self.request(relays, time, &Action::List(ListQuery::default(), Some(offer)));
    }

    pub(super) fn request(&self, relays: &[Relay], time: u64, action: &Action<'_>) {
        for relay in relays.iter().filter(|relay| relay.is_up) {
            let request = Request {
                access: self.membership.discovery.mailbox_access(&relay.peer.to_bytes()),
                store: self.membership.first_owner(),
                signer: self.keys.identity(),
                time,
                action: action.clone(),
            };
            let _ = relay
                .mailboxes
                .respond_to("thief", &request.encode(&self.keys.pair.signing), time);
        }
    }
}

impl World {
    /// Copies the disks of a device. If that is encrypted, it was unlocked.
    pub(super) fn steal(&mut self, client: usize) -> Flow {
        self.list(client)?;
        let generation = self.last_generation_of(client);
        let loot = (0..self.stores.len()).filter_map(|store| {
            let node = self.node_of(client, store)?;
            let found = self.network.app(node).node.read_roster(|roster| {
                let ticket = roster.membership().ticket.clone();
                ticket.map(|ticket| roster.invitation_for("stolen", ticket))
            });
            Some(Loot {
                store,
                options: self.network.devices[node].options.clone(),
                disk: copy_of(&self.network.devices[node].disk, &|_, _| {}),
                generation: generation?,
                invitations: Vec::from_iter(found),
            })
        });
        self.loot = loot.collect();
        Ok(())
    }

    pub(super) fn attack(&mut self, store: usize, help: Help) -> Flow {
        let at = self.loot.iter().position(|loot| loot.store == store);
        let at = at.ok_or("not stolen")?;
        let generation = self.loot[at].generation;
        let (is_at_nodes, is_at_relays) = self.spread_of_lock_out(store, generation);
        let thief = self.open_loot(store)?;
        self.offer_log(thief);
        // Checked at once, because the next honest visitor would repair the relay's log.
        let has_stayed = !is_at_relays || self.spread_of_lock_out(store, generation).1;
        self.check(has_stayed, Promise::LastLockOutWins, "old keys return at a relay");
        let key = format!("stolen {}", self.random.next_u64());
        let _ = self.call(thief, self.handle(thief).transact(vec![put(&key, "stolen")]));
        let invitation = self.invite(thief, MemberRole::Writer).ok();
        let has_links = self.network.has_links;
        if is_at_nodes || is_at_relays {
            self.oracle.late_attacks.push(LateAttack {
                store,
                generation,
                key,
                invitation: invitation.as_ref().map(|invitation| invitation.ticket.id()),
            });
            self.destroy(thief, store);
            self.network.has_links &= is_at_nodes;
        }
        self.loot[at].invitations.extend(invitation);
        if is_at_nodes && help != Help::None {
            self.connect_with_help(thief, help);
        } else {
            self.offer_log(thief);
            self.network.set_online(thief, true);
            self.network.wait(ATTACK_DURATION);
        }
        self.check_reads_nothing_new(thief, store, generation);
        if !is_at_nodes && !is_at_relays {
            self.damage(thief, store);
        }
        self.network.has_links = has_links;
        self.network.crash(thief);
        if is_at_nodes && self.spread_of_lock_out(store, generation).1 {
            let invitations = std::mem::take(&mut self.loot[at].invitations);
            invitations
                .into_iter()
                .for_each(|invitation| self.try_to_join(invitation));
        }
        Ok(())
    }

    /// Opens a new copy of a stolen disk, which is offline.
    pub(super) fn open_loot(&mut self, store: usize) -> Flow<usize> {
        let loot = self.loot.iter().find(|loot| loot.store == store).ok_or("not stolen")?;
        let (options, disk) = (loot.options.clone(), copy_of(&loot.disk, &|_, _| {}));
        let mut device = self.new_device(options);
        device.disk = disk;
        device.is_online = false;
        Ok(self.add_node(device))
    }

    /// Returns whether all honest nodes of a store, and whether all relays, have later keys.
    pub(super) fn spread_of_lock_out(&self, store: usize, generation: u64) -> (bool, bool) {
        let has_it = |log: &Arc<Log>| self.stores[store].generation_in(log) > Some(generation);
        let nodes = self.nodes_of(store);
        let is_at_nodes = !nodes.is_empty() && nodes.iter().all(|node| has_it(&self.log_of(*node)));
        (is_at_nodes, self.relay_logs(store).iter().all(has_it))
    }

    /// Returns the last generation whose keys a device has. A link or an entry may have given it
    /// keys that only the logs of others name.
    fn last_generation_of(&self, client: usize) -> Option<u64> {
        let of_store = |at: usize| {
            let own = self.network.app(self.node_of(client, at)?);
            let keys = own.node.read_roster(|roster| roster.keys().clone());
            let logs = self.nodes_of(at).into_iter().map(|node| self.log_of(node));
            let named = logs
                .chain(self.relay_logs(at))
                .filter_map(|log| self.stores[at].generation_in(&log));
            let held = named.filter(|generation| keys.at(*generation).is_some());
            held.chain([keys.generation()]).max()
        };
        (0..self.stores.len()).filter_map(of_store).max()
    }

    /// Deletes all keys, and removes the friend or leaves.
    fn destroy(&mut self, thief: usize, at: usize) {
        let store = self.handle(thief);
        let guest = self.guest_of(at).filter(|_| self.stores[at].is_owned);
        let _ = self.call(thief, async move {
            let _ = store.clear().await;
            let _ = store.transact(vec![put("stolen", "stolen")]).await;
            match guest {
                Some(guest) => store
                    .members()
                    .remove(
                        vec![MemberId::of(&guest)],
                        RemoveOptions {
                            purge: false,
                            force: true,
                        },
                    )
                    .await
                    .map(drop),
                None => store.members().leave(LeaveOptions { discard: true }).await,
            }
        });
    }

    /// Uses the time before the lock-out: erases the mailboxes, or the keys of the account's store.
    fn damage(&mut self, thief: usize, store: usize) {
        if self.random.chance(30) && self.may_lose_mailboxes() {
            let mailboxes = self.network.app(thief).mailboxes.clone();
            self.oracle.has_stale_relay = true;
            let _ = self.call(thief, async move { mailboxes.erase(true).await });
            self.reconnect();
        } else if store == 0 {
            let _ = self.call(thief, self.handle(thief).clear());
            let _ = self.upload(thief, |_| true);
        }
    }

    /// Offers the relays the whole log, even if they have it.
    fn offer_log(&self, thief: usize) {
        self.offer(thief, &self.log_of(thief).encode(&[], Names::Included));
    }

    /// Offers the relays operations, with the keys of a node.
    pub(super) fn offer(&self, thief: usize, operations: &[u8]) {
        self.signer_of(thief)
            .offer(&self.network.relays, self.network.now / SECOND, operations);
    }

    pub(super) fn signer_of(&self, node: usize) -> Signer {
        Signer {
            membership: self.handle(node).membership(),
            keys: self.network.app(node).node.read_roster(|roster| roster.keys().clone()),
        }
    }

    fn connect_with_help(&mut self, thief: usize, help: Help) {
        let honest = self.network.relays.clone();
        let was_online = Vec::from_iter(self.network.devices.iter().map(|device| device.is_online));
        self.network
            .devices
            .iter_mut()
            .for_each(|device| device.is_online = false);
        self.network.relays.iter_mut().for_each(|relay| relay.is_up = false);
        self.network.update_connections();
        let discovery = self.handle(thief).membership().discovery;
        let log = self.log_of(thief);
        let relay = &mut self.network.relays[0];
        let access = discovery.mailbox_access(&relay.peer.to_bytes());
        relay.mailboxes.set_log(&access, &log, self.network.now / SECOND);
        relay.is_up = true;
        self.network.set_online(thief, true);
        self.network.wait(ATTACK_DURATION);
        self.network.set_online(thief, false);
        let helper = std::mem::replace(&mut self.network.relays, honest).remove(0);
        if help == Help::Writing && self.may_lose_mailboxes() {
            self.network.relays[0].mailboxes = helper.mailboxes;
            self.oracle.has_stale_relay = true;
        }
        for (device, was_online) in self.network.devices.iter_mut().zip(was_online) {
            device.is_online = was_online;
        }
        self.network.update_connections();
    }

    fn try_to_join(&mut self, invitation: Invitation) {
        let options = Options::join(invitation).secret(Secret::new(self.random.bytes()));
        let device = self.new_device(options.relays([address_of(0)]));
        let newcomer = self.add_node(device);
        self.network.wait(ATTACK_DURATION);
        let is_member = self.handle(newcomer).status().access.is_reader();
        self.check(
            !is_member,
            Promise::StolenKeysEnd,
            "a stolen invitation lets somebody in",
        );
        self.network.crash(newcomer);
    }
}

/// Copies a disk. `change` sees each record.
pub(super) fn copy_of(disk: &Disk, change: &dyn Fn(&[u8], &mut [u8])) -> Disk {
    let mut transaction = Transaction::default();
    for (key, mut record) in records_of(disk) {
        change(&key, &mut record);
        transaction.changes.insert(key, Some(record));
    }
    let mut copy = Disk::default();
    block_on(copy.write(Arc::new(transaction))).unwrap();
    copy
}
