//! Random schedules, and the rest after which the oracle checks all promises.

use gossipstore_core::time::Timestamp;
use gossipstore_net::{MailboxState, MemberRole};

use super::{
    CLIENTS, World,
    client::{Crash, Flow},
    oracle::Promise,
    thief::Help,
};
use crate::network::{MINUTE, Relay, SECOND};

const STEPS_PER_SCHEDULE: usize = 30;

/// With the account's own.
const STORES_MAX: usize = 4;

/// A rest has at least, and at most, so many rounds. In each, all nodes visit their mailboxes.
const REST_ROUNDS_MIN: usize = 2;
const REST_ROUNDS_MAX: usize = 10;

/// Takes a device and a store.
type Step = fn(&mut World, usize, usize) -> Flow;

/// The name of each step, its weight, and whether its device may crash during it.
const STEPS: [(&str, usize, bool, Step); 21] = [
    ("sign in", 10, true, |world, client, _| world.sign_in(client)),
    ("link", 2, true, |world, client, _| {
        world.link(client, (client + 1) % CLIENTS)
    }),
    ("add a store", 7, true, |world, client, _| world.add_any_store(client)),
    ("write", 8, true, |world, client, store| {
        world.write(Some(client), store)
    }),
    ("friend writes", 4, false, |world, _, store| world.write(None, store)),
    ("lock out", 7, true, |world, client, _| world.lock_out(client, false)),
    ("force a lock-out", 1, true, |world, client, _| {
        world.lock_out(client, true)
    }),
    ("lock out twice", 2, false, |world, client, _| {
        let clients = [client, (client + 1) % CLIENTS];
        let outcome = world.lock_out_lists(&clients, false);
        clients
            .into_iter()
            .for_each(|client| drop(world.secure_stores(client, false)));
        outcome
    }),
    ("secure stores", 2, true, |world, client, _| {
        world.secure_stores(client, false)
    }),
    ("sign out", 3, true, |world, client, _| world.sign_out(client)),
    ("change a role", 4, false, |world, client, store| {
        let roles = [
            None,
            Some(MemberRole::Reader),
            Some(MemberRole::Writer),
            Some(MemberRole::Admin),
        ];
        let role = world.random.pick(&roles);
        world.set_guest_role(client, store, role)
    }),
    ("steal", 3, false, |world, client, _| world.steal(client)),
    ("attack", 9, false, |world, _, store| {
        let help = world
            .random
            .pick(&[Help::None, Help::None, Help::Reading, Help::Writing]);
        let stolen = world.loot[store % world.loot.len()].store;
        world.attack(stolen, help)
    }),
    ("go offline or online", 5, false, |world, client, _| {
        world.set_offline(client, !world.clients[client].is_offline);
        Ok(())
    }),
    ("friend goes offline", 1, false, |world, _, _| {
        world.set_friend_online(false);
        Ok(())
    }),
    ("restart", 2, false, |world, client, _| world.restart(client)),
    ("fill or free a disk", 2, false, World::toggle_quota),
    ("set the clock", 1, false, |world, client, _| {
        let minutes = world.random.pick(&[-60, -2, 2, 60]);
        world.set_clock(client, minutes * MINUTE as i64);
        world.oracle.has_wrong_clock = true;
        Ok(())
    }),
    ("stop or start a relay", 2, false, |world, _, _| {
        let relay = world.random.below(world.network.relays.len());
        world.network.relays[relay].is_up ^= true;
        world.network.update_connections();
        Ok(())
    }),
    ("lose or restore a relay", 2, false, |world, _, _| world.disturb_relay()),
    ("rest", 3, false, |world, _, _| {
        world.rest();
        Ok(())
    }),
];

impl World {
    pub(super) fn run_schedule(&mut self) -> Flow {
        self.network.has_links = self.random.chance(50);
        self.add_any_store(0)?;
        self.wait(2 * SECOND);
        self.sign_in(1)?;
        self.steal(0)?;
        let weighted = Vec::from_iter(STEPS.iter().flat_map(|step| std::iter::repeat_n(step, step.1)));
        for _ in 0..STEPS_PER_SCHEDULE {
            let (name, _, may_crash, step) = self.random.pick(&weighted);
            let mut client = self.random.below(CLIENTS);
            if self.clients[client].list.is_none() && !["sign in", "link"].contains(name) {
                client = (0..CLIENTS).find(|other| self.is_signed_in(*other)).unwrap_or(client);
            }
            // The account's own store is drawn less often than the others.
            let store = self.random.below(2 * self.stores.len() - 1).div_ceil(2);
            if self.random.chance(40) {
                let writer = self.random.below(CLIENTS);
                let outcome = self.write(Some(writer), store);
                self.log
                    .push(format!("write first: device {writer}, store {store}: {outcome:?}"));
            }
            if *may_crash && self.random.chance(25) {
                let events_max = self.random.pick(&[4, 20, 100]);
                self.crash = Some(Crash {
                    client,
                    events_left: self.random.below(events_max),
                    stalled_events: self.random.pick(&[0, 2, 10]),
                });
            }
            let outcome = step(self, client, store);
            let crashes = self.crash.take().is_some();
            self.log.push(format!(
                "{name}: device {client}, store {store}, crash {crashes}: {outcome:?}"
            ));
            if crashes {
                let _ = self.restart(client);
            }
            let pause = self.random.pick(&[0, 100, 2 * SECOND, 5 * SECOND]);
            self.wait(pause);
        }
        if self.random.chance(30) {
            self.lose_all_devices()?;
        }
        self.finish()
    }

    /// Ends all faults, signs all devices in again, and checks the promises.
    pub(super) fn finish(&mut self) -> Flow {
        self.rest();
        self.check_signed_out();
        let mut clients = Vec::from_iter((0..CLIENTS).filter(|client| self.clients[*client].list.is_some()));
        clients.extend(clients.is_empty().then_some(0));
        // The second round secures the stores whose lost notes the first has repeated.
        for _ in 0..2 {
            for client in &clients {
                let outcome = self.sign_in(*client);
                self.log.push(format!("final sign-in: device {client}: {outcome:?}"));
            }
            self.rest();
        }
        for client in clients {
            self.check_stores(client);
            self.check_secured(client);
            self.check_disks(client);
        }
        self.check_friend();
        self.check_recovery()
    }

    /// Checks that the root brings everything back to a new device, with nobody else online.
    pub(super) fn check_recovery(&mut self) -> Flow {
        (0..CLIENTS).for_each(|client| self.set_offline(client, true));
        self.set_friend_online(false);
        let signed_in = self.sign_in_first(CLIENTS, false);
        self.check(signed_in.is_ok(), Promise::RootFindsStores, "the account is not found");
        signed_in?;
        self.open_all(CLIENTS);
        self.wait(5 * SECOND);
        self.log.push("recovery".into());
        self.check_stores(CLIENTS);
        Ok(())
    }

    pub(super) fn wait(&mut self, duration: u64) {
        self.network.wait(duration);
        (0..self.clients.len()).for_each(|client| drop(self.refresh(client)));
        self.check_step();
    }

    /// Ends all faults, and lets each device open and sync all stores.
    pub(super) fn rest(&mut self) {
        self.network.relays.iter_mut().for_each(|relay| relay.is_up = true);
        self.clients.iter_mut().for_each(|client| client.is_offline = false);
        for device in &mut self.network.devices {
            device.is_online = true;
            device.disk.set_room(None);
        }
        let mut quiet_rounds = 0;
        for _ in 0..REST_ROUNDS_MAX {
            self.reconnect();
            let count = self.network.open_devices().len();
            (0..CLIENTS).for_each(|client| self.open_all(client));
            self.wait(5 * SECOND);
            let nodes = self.network.open_devices();
            quiet_rounds += usize::from(nodes.len() == count && !nodes.iter().any(|node| self.is_busy(*node)));
            if quiet_rounds == REST_ROUNDS_MIN {
                break;
            }
        }
        self.stores.iter_mut().for_each(|store| store.is_demoting = false);
        if (0..CLIENTS).any(|client| self.has_all_keys(client)) {
            self.oracle.has_stale_relay = false;
            self.oracle.has_signed_out = false;
        }
    }

    /// Ends all connections, and makes them again.
    pub(super) fn reconnect(&mut self) {
        let were_up = Vec::from_iter(
            self.network
                .relays
                .iter_mut()
                .map(|relay| std::mem::take(&mut relay.is_up)),
        );
        self.network.update_connections();
        for (relay, was_up) in self.network.relays.iter_mut().zip(were_up) {
            relay.is_up = was_up;
        }
        self.network.update_connections();
    }

    /// Leaves the person only the root. It signs in on a new device, and locks the lost ones out.
    fn lose_all_devices(&mut self) -> Flow {
        self.rest();
        self.check_signed_out();
        if self.oracle.has_stale_relay {
            return Ok(());
        }
        self.log.push("all devices are lost".into());
        (0..CLIENTS).for_each(|client| self.on_lost(client));
        (0..CLIENTS).for_each(|client| self.erase(client));
        self.set_friend_online(false);
        self.clients[0].clock_error = 0;
        let outcome = self.sign_in(0).and_then(|()| self.lock_out(0, false));
        self.log.push(format!("    {outcome:?}"));
        self.list(0).map(drop)
    }

    /// Lets the operator of the first relay make a backup, restore it, or lose everything.
    fn disturb_relay(&mut self) -> Flow {
        if self.backup.is_none() && self.random.chance(60) {
            self.backup = Some(self.network.relays[0].clone());
            return Err("only a backup".into());
        }
        self.may_lose_mailboxes().then_some(()).ok_or("it has the only copy")?;
        self.network.relays[0] = self.backup.take().unwrap_or_else(|| Relay::new(0));
        self.oracle.has_stale_relay = true;
        self.excuse_uninformed_nodes();
        self.reconnect();
        Ok(())
    }

    fn open_all(&mut self, client: usize) {
        (0..self.stores.len()).for_each(|store| drop(self.open(client, store)));
    }

    fn is_busy(&self, node: usize) -> bool {
        let status = self.handle(node).status();
        let is_busy = |state| matches!(state, MailboxState::Reading | MailboxState::Saving);
        status.mailboxes.iter().any(|mailbox| is_busy(mailbox.state)) || status.access.is_writer() && status.pending > 0
    }

    fn add_any_store(&mut self, client: usize) -> Flow {
        (self.stores.len() < STORES_MAX).then_some(()).ok_or("enough stores")?;
        let kind = self.random.below(4);
        self.log.push(format!("    kind {kind}"));
        let added = match kind {
            0 => self.create(client),
            1 => {
                let rekeys = self.random.chance(50);
                self.create_and_adopt(client, rekeys)
            }
            2 => self.join(client, MemberRole::Reader),
            _ => self.join(client, MemberRole::Writer),
        };
        added.map(drop)
    }

    fn toggle_quota(&mut self, client: usize, store: usize) -> Flow {
        let node = self.node_of(client, store).ok_or("not opened")?;
        let room = self.random.pick(&[0, 300]);
        let disk = &self.network.devices[node].disk;
        disk.set_room((!disk.has_quota()).then_some(room));
        Ok(())
    }

    pub(super) fn set_clock(&mut self, client: usize, error: i64) {
        self.clients[client].clock_error = error;
        let time = Timestamp(self.network.now.saturating_add_signed(error));
        for node in self.clients[client].nodes() {
            self.network.devices[node].system.set_wall_time(time);
        }
    }
}
