//! An honest member: its device with the real node, and the oracle's notes about it.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use futures::{FutureExt as _, task::LocalSpawnExt as _};
use gossipstore_core::{
    causality::VersionVector,
    id::Peer,
    membership::{Identity, Keys, Log, Names, Role},
    replica::Rights,
    roster::Roster,
    testing::put,
};
use gossipstore_net::{Handle, Options, SimulatedNode};

use super::{Checked, DEVICES_MAX, World, calls::Call, check, oracle::Operations};
use crate::device::{App, Device, Request};

/// The length of a value that makes a pack longer than one encrypted chunk.
const LONG_VALUE_BYTES: usize = 100_000;

pub(super) struct Member {
    /// The number by which others know its device.
    pub(super) peer: Peer,
    pub(super) device: Device,
    /// The requests that are on their way to a relay.
    pub(super) requests: VecDeque<Request>,
    /// The last call of its person.
    pub(super) call: Option<Call>,
    pub(super) observed: Arc<Log>,
    /// Whether it lies in a drawer, and takes no step.
    pub(super) is_unused: bool,
    /// Whether it has ever had a role or a public link.
    pub(super) was_admitted: bool,
    /// Its log, and all that its log has ever had.
    pub(super) known: Operations,
    pub(super) ever: Operations,
    /// Its events at the last check.
    pub(super) checked: VersionVector,
}

impl Member {
    pub(super) fn identity(&self) -> Identity {
        self.roster(|roster| roster.keys().identity())
    }

    pub(super) fn keys(&self) -> Keys {
        self.roster(|roster| roster.keys().clone())
    }

    pub(super) fn app(&mut self) -> &mut App {
        self.device.app.as_mut().unwrap()
    }

    pub(super) fn store(&self) -> &Handle {
        &self.device.app.as_ref().unwrap().store
    }

    pub(super) fn node(&self) -> &SimulatedNode {
        &self.device.app.as_ref().unwrap().node
    }

    pub(super) fn roster<T>(&self, read: impl FnOnce(&Roster) -> T) -> T {
        self.node().read_roster(read)
    }

    pub(super) fn log(&self) -> Arc<Log> {
        self.roster(|roster| Arc::clone(roster.log()))
    }

    pub(super) fn role(&self) -> Option<Role> {
        self.roster(Roster::role)
    }

    pub(super) fn vector(&self) -> VersionVector {
        self.store().read(|replica| replica.vector().clone())
    }
}

impl World {
    pub(super) fn new_member(&mut self, mut options: Options) -> Member {
        // Every other device makes long transfers of a few writes.
        options.bundle_bytes = [None, Some(40)][self.devices.len() % 2];
        let mut device = Device::new(options, self.random.bytes(), self.now.0);
        device.open(&[0, 1]);
        device.options.invitation = None;
        let node = &device.app.as_ref().unwrap().node;
        node.take_log_changes();
        let observed = node.read_roster(|roster| Arc::clone(roster.log()));
        Member {
            peer: Peer(self.random.next_u64() >> 1),
            device,
            requests: VecDeque::new(),
            call: None,
            known: self.oracle.positions(&observed),
            observed,
            is_unused: false,
            was_admitted: false,
            ever: Operations::new(),
            checked: VersionVector::new(),
        }
    }

    pub(super) fn store(&self) -> Identity {
        self.devices[0].identity()
    }

    /// Lets a node work until it waits. Takes its messages, and checks the result.
    pub(super) fn pump(&mut self, at: usize) -> Checked {
        loop {
            self.devices[at].app().tasks.run_until_stalled();
            self.observe_log(at)?;
            self.take_requests(at)?;
            if !self.take_messages(at)? {
                self.check_arrival(at)?;
                return self.check_entries(at);
            }
        }
    }

    /// Answers the requests of a device until a call has ended, and no further ones.
    pub(super) fn call<T: 'static>(&mut self, at: usize, call: impl Future<Output = T> + 'static) -> Result<T, String> {
        let spawner = self.devices[at].app().tasks.spawner();
        let mut result = spawner.spawn_local_with_handle(call).unwrap();
        self.pump(at)?;
        for _ in 0..200 {
            if let Some(result) = (&mut result).now_or_never() {
                return Ok(result);
            } else if !self.answer_next(at)? {
                self.wait(Duration::from_secs(1))?;
            }
        }
        Err("a call does not end".into())
    }

    pub(super) fn write(&mut self, at: usize) -> Checked {
        let device = &self.devices[at];
        if device.roster(Roster::rights) == Rights::Write {
            let is_long = self.profile.hostile_relays > 0 && self.random.chance(10);
            let value = "v".repeat(if is_long { LONG_VALUE_BYTES } else { 20 });
            let key = format!("honest {}", self.oracle.writes.len());
            drop(device.store().transact(vec![put(&key, &value)]));
            self.oracle.on_write(device);
            self.count("writes");
        }
        self.pump(at)
    }

    pub(super) fn rename(&mut self, at: usize) -> Checked {
        let members = self.devices[at].store().members();
        let name = self.random.next_u64().to_string();
        self.call(at, async move { members.set_name(&name).await }).map(drop)
    }

    /// Lets a device crash, and opens it again from its disk.
    pub(super) fn restart(&mut self, at: usize) -> Checked {
        self.cut(at)?;
        let state = |member: &Member| {
            let data = member.store().read(|replica| replica.store().content_digest());
            (
                member.log().digest(Names::Included),
                data,
                member.store().status().arrived,
            )
        };
        let member = &mut self.devices[at];
        let before = state(member);
        member.device.app = None;
        member.device.open(&[0, 1]);
        member.node().take_log_changes();
        check(state(member) == before, "a restart changes the log or the data")?;
        self.leave_relays(at)
    }

    /// Gives a member another device, which knows only its secrets.
    pub(super) fn add_device(&mut self, at: usize) -> Checked {
        if self.devices.len() > DEVICES_MAX {
            return Ok(());
        }
        let options = Options {
            recovery: Some(self.devices[at].store().membership()),
            ..self.devices[at].device.options.clone()
        };
        let device = self.new_member(options);
        self.devices.push(device);
        self.count("further devices");
        self.leave_relays(self.devices.len() - 1)
    }

    /// Puts a device into a drawer, or takes it out.
    pub(super) fn put_away(&mut self, at: usize) -> Checked {
        self.devices[at].is_unused ^= true;
        self.cut(at)?;
        self.leave_relays(at)
    }

    /// Lets the browser delete everything but the member's secrets.
    pub(super) fn lose(&mut self, at: usize) -> Checked {
        let member = &self.devices[at];
        let copy = self.relays[1].log();
        if member.role().is_none() || !member.log().ids(Names::Omitted).iter().all(|id| copy.contains(id)) {
            return Ok(());
        }
        let options = Options {
            recovery: Some(member.store().membership()),
            ..member.device.options.clone()
        };
        self.devices[at] = self.new_member(options);
        self.count("lost devices");
        self.leave_relays(at)?;
        self.visit(at, 1)
    }
}
