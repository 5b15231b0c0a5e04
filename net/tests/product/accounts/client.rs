//! A device of the person. Each of its stores is a node: one `Device` of the network.

use std::{collections::BTreeMap, fmt::Debug};

use futures::{FutureExt as _, future::RemoteHandle, task::LocalSpawnExt as _};
use gossipstore_core::time::Timestamp;
use gossipstore_net::{Access, AccountStore, Handle, MailboxState, Options, Secret, Sighting, Slot, Status};

use super::World;
use crate::{
    device::{Device, number_of},
    network::{MINUTE, SECOND},
};

/// After this time, a call counts as endless.
const CALL_TIMEOUT: u64 = 10 * MINUTE;

/// After this time, an upload is given up.
const UPLOAD_TIMEOUT: u64 = 15 * SECOND;

#[derive(Default)]
pub(super) struct Client {
    /// The node of the account's own store, while the device has the account.
    pub(super) list: Option<usize>,
    /// The nodes of the stores that it has opened.
    pub(super) parts: BTreeMap<Slot, usize>,
    pub(super) entries: Vec<AccountStore>,
    pub(super) storage_key: Option<Secret>,
    pub(super) is_offline: bool,
    pub(super) clock_error: i64,
    /// The speed of its downloads, if they take time.
    pub(super) bytes_per_ms: Option<usize>,
    /// The number of lock-outs before it was last given keys.
    pub(super) signed_in_after: usize,
}

/// A crash that is about to happen.
pub(super) struct Crash {
    pub(super) client: usize,
    /// The number of calls, messages and timers before it.
    pub(super) events_left: usize,
    /// During so many of the last events, nothing reaches the disk.
    pub(super) stalled_events: usize,
}

/// The result of a flow. The error is the reason for a refusal, or a crash.
pub(super) type Flow<T = ()> = Result<T, String>;

impl Client {
    pub(super) fn nodes(&self) -> Vec<usize> {
        self.list.into_iter().chain(self.parts.values().copied()).collect()
    }
}

impl World {
    pub(super) fn handle(&self, node: usize) -> Handle {
        self.network.app(node).store.clone()
    }

    pub(super) fn list(&self, client: usize) -> Flow<usize> {
        self.clients[client].list.ok_or_else(|| "no account".into())
    }

    pub(super) fn is_signed_in(&self, client: usize) -> bool {
        self.clients[client].list.is_some_and(|list| !self.is_signed_out(list))
    }

    pub(super) fn has_all_keys(&self, client: usize) -> bool {
        let nodes = self.clients[client].nodes();
        !nodes.is_empty() && !nodes.into_iter().any(|node| self.is_signed_out(node))
    }

    /// Returns a device that is not in the network yet.
    pub(super) fn new_device(&mut self, options: Options) -> Device {
        Device::new(options, self.random.bytes(), self.network.now)
    }

    /// Opens a node, in the place of one that has ended if there is any.
    pub(super) fn add_node(&mut self, device: Device) -> usize {
        let devices = &mut self.network.devices;
        let node = devices
            .iter()
            .position(|old| old.app.is_none())
            .unwrap_or(devices.len());
        devices.splice(node..devices.len().min(node + 1), [device]);
        self.reopen(node);
        node
    }

    pub(super) fn add_node_of(&mut self, client: usize, options: Options) -> usize {
        let storage_key = self.clients[client].storage_key.clone();
        let mut device = self.new_device(Options { storage_key, ..options });
        device.is_online = !self.clients[client].is_offline;
        device.line.bytes_per_ms = self.clients[client].bytes_per_ms;
        let time = self.network.now.saturating_add_signed(self.clients[client].clock_error);
        device.system.set_wall_time(Timestamp(time));
        self.add_node(device)
    }

    pub(super) fn reopen(&mut self, node: usize) {
        let device = &mut self.network.devices[node];
        // Only a listed store has relays in its options. All others get those of the application.
        let relays = match &device.options.relays {
            Some(addresses) => addresses.iter().map(|address| number_of(address)).collect(),
            None => Vec::from_iter(self.retired_relays..self.network.relays.len()),
        };
        device.open(&relays);
        self.oracle.generations.remove(&node);
        self.network.update_connections();
    }

    /// Opens a listed store, as `Session.openEntry` does.
    pub(super) fn open_entry(&mut self, client: usize, slot: Slot, is_new_store: bool) -> Flow<usize> {
        let Client { entries, parts, .. } = &self.clients[client];
        let entry = entries.iter().find(|entry| entry.slot == slot).ok_or("not listed")?;
        if let Some(node) = parts.get(&slot) {
            return Ok(*node);
        }
        let options = Options {
            membership: Some(entry.membership.clone()),
            relays: Some(entry.relays.clone()),
            is_new_store,
            ..Options::new(slot.to_string())
        };
        let node = self.add_node_of(client, options);
        self.clients[client].parts.insert(slot, node);
        self.excuse_uninformed_nodes();
        Ok(node)
    }

    /// Reads the list, and gives the open stores their keys, as `Session.refresh` does.
    pub(super) fn refresh(&mut self, client: usize) -> Flow {
        let list = self.list(client)?;
        let account = self.handle(list).account();
        let entries = self.call(list, async move { Ok::<_, ()>(account.list().await.stores) })?;
        for entry in &entries {
            let Some(node) = self.clients[client].parts.get(&entry.slot).copied() else {
                continue;
            };
            let Device { options, app, .. } = &mut self.network.devices[node];
            options.membership = Some(entry.membership.clone());
            options.relays = Some(entry.relays.clone());
            let Some(store) = app.as_ref().map(|app| app.store.clone()) else {
                continue;
            };
            store.members().use_keys(&entry.membership).unwrap();
            let sighting = Sighting::of(&store, entry);
            let (account, slot) = (self.network.app(list).store.account(), entry.slot);
            self.start(list, async move { drop(account.record(slot, sighting).await) })
                .forget();
        }
        self.clients[client].entries = entries;
        Ok(())
    }

    /// Ends all nodes of a device at once, and opens them from their disks.
    pub(super) fn restart(&mut self, client: usize) -> Flow {
        let list = self.list(client)?;
        let nodes = self.clients[client].nodes();
        for node in &nodes {
            self.network.devices[*node].app = None;
            self.network.devices[*node].disk.set_stalled(false);
        }
        self.network.update_connections();
        self.reopen(list);
        let refreshed = self.refresh(client);
        nodes[1..].iter().for_each(|node| self.reopen(*node));
        if !self.handle(list).account().is_complete() && nodes.len() == 1 {
            self.erase(client);
        }
        refreshed
    }

    pub(super) fn erase(&mut self, client: usize) {
        let nodes = self.clients[client].nodes();
        nodes.into_iter().for_each(|node| self.network.crash(node));
        let client = &mut self.clients[client];
        client.list = None;
        client.parts.clear();
        client.entries.clear();
    }

    pub(super) fn set_offline(&mut self, client: usize, is_offline: bool) {
        self.clients[client].is_offline = is_offline;
        for node in self.clients[client].nodes() {
            self.network.devices[node].is_online = !is_offline;
        }
        self.network.update_connections();
    }

    pub(super) fn call<T: 'static, E: Debug + 'static>(
        &mut self,
        node: usize,
        call: impl Future<Output = Result<T, E>> + 'static,
    ) -> Flow<T> {
        self.count_event()?;
        let started = self.start(node, call);
        self.complete(started)
    }

    pub(super) fn start<T: 'static>(&self, node: usize, call: impl Future<Output = T> + 'static) -> RemoteHandle<T> {
        let spawner = self.network.app(node).tasks.spawner();
        spawner.spawn_local_with_handle(call).unwrap()
    }

    pub(super) fn complete<T: 'static, E: Debug + 'static>(&mut self, mut call: RemoteHandle<Result<T, E>>) -> Flow<T> {
        let end = self.network.now + CALL_TIMEOUT;
        self.network.run_tasks();
        loop {
            if let Some(result) = (&mut call).now_or_never() {
                return result.map_err(|error| format!("{error:?}"));
            }
            self.count_event()?;
            if !self.network.step(end) {
                assert!(self.crash.is_some(), "a call does not end");
                return Err("crashed".into());
            }
        }
    }

    /// Waits until a mailbox has all of a store, as `whyNotInMailbox` does.
    pub(super) fn upload(&mut self, node: usize, accepts: fn(&Status) -> bool) -> Flow {
        let end = self.network.now + UPLOAD_TIMEOUT;
        self.network.run_tasks();
        loop {
            let status = self.handle(node).status();
            if is_in_mailbox(&status) && accepts(&status) {
                return Ok(());
            }
            self.count_event()?;
            if !self.network.devices[node].is_online || !self.network.step(end) {
                return Err(format!("unsaved: {:?} {:?}", status.access, status.mailboxes));
            }
        }
    }

    fn is_signed_out(&self, node: usize) -> bool {
        self.network.app(node).node.read_roster(|roster| roster.is_signed_out())
    }

    /// Fails when the time of the crash has come.
    fn count_event(&mut self) -> Flow {
        let Some(crash) = &mut self.crash else { return Ok(()) };
        crash.events_left = crash.events_left.checked_sub(1).ok_or("crashed")?;
        if crash.events_left < crash.stalled_events {
            for node in self.clients[crash.client].nodes() {
                self.network.devices[node].disk.set_stalled(true);
            }
        }
        Ok(())
    }
}

fn is_in_mailbox(status: &Status) -> bool {
    let states = || status.mailboxes.iter().map(|mailbox| mailbox.state);
    let is_saved = states().all(|state| matches!(state, MailboxState::Saved | MailboxState::Waiting))
        && states().any(|state| state == MailboxState::Saved);
    let may_upload = status.access.is_writer() || status.access == Access::Joining;
    status.pending == 0 && (is_saved || !may_upload)
}
