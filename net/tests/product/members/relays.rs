//! Carries the requests of devices to the relay's real mailboxes, or to the adversary.

use std::{collections::BTreeMap, rc::Rc, sync::Arc, time::Duration};

use gossipstore_core::{
    causality::VersionVector,
    mailbox::{AccessKey, Action, AnswerHash, ListHead, LogOffer, PackId},
    membership::{Identity, Log, LogDigest, OperationId, SigningKey},
};

use super::{
    Checked, World, check,
    packs::{Contents, SentPack},
};
use crate::{device::address_of, network};

/// The most requests that a device may send while no time passes.
const REQUESTS_MAX: usize = 200;

pub(super) struct Relay {
    pub(super) is_hostile: bool,
    pub(super) server: network::Relay,
    pub(super) access: AccessKey,
    store: Identity,
    backup: Option<network::Relay>,
    /// The lies of a hostile relay, for each device that is connected.
    lies: BTreeMap<usize, Lies>,
}

struct Lies {
    hidden: Vec<OperationId>,
    packs: Vec<Rc<SentPack>>,
}

impl Relay {
    pub(super) fn log(&self) -> Arc<Log> {
        self.server.mailboxes.inspect(&self.access, self.store).0
    }

    pub(super) fn packs(&self) -> Vec<PackId> {
        self.server.mailboxes.inspect(&self.access, self.store).1
    }
}

impl World {
    pub(super) fn new_relay(&self, number: usize) -> Relay {
        let server = network::Relay::new(number);
        let owner = &self.devices[0];
        let access = owner
            .store()
            .membership()
            .discovery
            .mailbox_access(&server.peer.to_bytes());
        Relay {
            is_hostile: number < self.profile.hostile_relays,
            server,
            access,
            store: self.store(),
            backup: None,
            lies: BTreeMap::new(),
        }
    }

    /// Lets an operator lose the mailbox, make a backup, or restore one.
    pub(super) fn disturb_relay(&mut self, number: usize) -> Checked {
        (0..self.devices.len()).try_for_each(|at| self.leave_relay(at, number))?;
        let relay = &mut self.relays[number];
        match relay.backup.take() {
            Some(backup) => relay.server = backup,
            None if self.random.chance(50) => relay.server = network::Relay::new(number),
            None => relay.backup = Some(relay.server.clone()),
        }
        self.count("faults of relays");
        Ok(())
    }

    /// Lets so much time pass without a visit that the relays delete the mailboxes.
    pub(super) fn stay_away(&mut self) -> Checked {
        for at in 0..self.devices.len() {
            self.leave_relays(at)?;
            self.cut(at)?;
        }
        self.wait(Duration::from_hours(91 * 24))?;
        self.relays
            .iter()
            .for_each(|relay| relay.server.mailboxes.sweep(self.seconds()));
        self.count("absences of 91 days");
        Ok(())
    }

    /// Connects a device anew, and answers all its requests. It may stay connected.
    pub(super) fn visit(&mut self, at: usize, relay: usize) -> Checked {
        self.leave_relay(at, relay)?;
        self.reach_relay(at, relay)?;
        self.answer_all(at)?;
        match self.random.chance(self.profile.stays) {
            true => Ok(()),
            false => self.leave_relay(at, relay),
        }
    }

    pub(super) fn reach_relay(&mut self, at: usize, relay: usize) -> Checked {
        let app = self.devices[at].app();
        app.relays.insert(relay, Some(self.now.0));
        app.node.connect_relay(&address_of(relay), self.now);
        self.pump(at)
    }

    pub(super) fn leave_relay(&mut self, at: usize, relay: usize) -> Checked {
        let device = &mut self.devices[at];
        device.requests.retain(|request| request.relay != relay);
        device.app().relays.insert(relay, None);
        device.node().disconnect_relay(&address_of(relay));
        self.relays[relay].lies.remove(&at);
        self.pump(at)
    }

    pub(super) fn leave_relays(&mut self, at: usize) -> Checked {
        (0..self.relays.len()).try_for_each(|relay| self.leave_relay(at, relay))
    }

    /// Puts the requests of a device on their way.
    pub(super) fn take_requests(&mut self, at: usize) -> Checked {
        while let Ok(request) = self.devices[at].app().requests.try_recv() {
            if let Some(Action::Put(part)) = request.action() {
                self.on_part_sent(at, &part)?;
            }
            if self.devices[at].app().relays[&request.relay].is_some() {
                self.devices[at].requests.push_back(request);
            }
        }
        Ok(())
    }

    pub(super) fn is_listing(&self, at: usize) -> bool {
        let mut requests = self.devices[at].requests.iter();
        requests.any(|request| matches!(request.action(), None | Some(Action::List(..))))
    }

    pub(super) fn answer_all(&mut self, at: usize) -> Checked {
        for _ in 0..REQUESTS_MAX {
            if !self.answer_next(at)? {
                return Ok(());
            }
        }
        Err(format!("the requests of device {at} never end"))
    }

    /// Answers the oldest request of a device. Returns whether there was one.
    pub(super) fn answer_next(&mut self, at: usize) -> Result<bool, String> {
        let Some(request) = self.devices[at].requests.pop_front() else {
            return Ok(false);
        };
        let relay = request.relay;
        let Some((action, body)) = request.action().zip(request.body.as_ref()) else {
            let descriptor = self.relays[relay].server.respond(&request, self.seconds());
            // The node may have given up.
            let _ = request.reply.send(descriptor);
            return self.pump(at).map(|()| true);
        };
        let before = self.held_events(relay);
        let log_before = self.relays[relay].log();
        let answer = match self.relays[relay].is_hostile {
            true => Ok(self.lie(at, relay, &action, AnswerHash::new(body))),
            false => self.relays[relay].server.respond(&request, self.seconds()),
        };
        self.trace(|| {
            format!(
                "      {at} to relay {relay}: {:.40} {:?}",
                format!("{action:?}"),
                answer.as_ref().err()
            )
        });
        if matches!(action, Action::List(..)) {
            check(answer.is_ok(), "a relay refuses an honest log")?;
            self.check_relay(relay, &log_before)?;
        } else if !self.may_lose_writes {
            let after = self.held_events(relay);
            // The writes of a newcomer that has to wait stay on its device.
            let waits = |id: &[u8]| self.oracle.waited.iter().any(|member| member.0.starts_with(id));
            check(
                before.beyond(&after).all(|(author, _)| waits(&author.member().0)),
                "an upload takes events out of a mailbox",
            )?;
            self.may_lose_writes = !after.dominates(&before);
            self.oracle.saved.merge(&after);
        }
        // The node may have given up.
        let _ = request.reply.send(answer);
        self.pump(at)?;
        if self.adversary.is_present() {
            let listed = match self.relays[relay].lies.get(&at) {
                Some(lies) => lies.packs.iter().map(|pack| pack.id).collect(),
                None => self.relays[relay].packs(),
            };
            self.license_packs(at, &listed);
        }
        Ok(true)
    }

    /// Returns the vectors of the packs of events in a mailbox.
    pub(super) fn held_vectors(&self, relay: usize) -> impl Iterator<Item = &VersionVector> {
        self.relays[relay]
            .packs()
            .into_iter()
            .filter_map(|id| match &self.pack(id)?.contents {
                Contents::Events(_, [_, vector]) => Some(vector),
                _ => None,
            })
    }

    fn held_events(&self, relay: usize) -> VersionVector {
        let mut held = VersionVector::new();
        if !self.may_lose_writes {
            self.held_vectors(relay).for_each(|vector| held.merge(vector));
        }
        held
    }

    /// Returns the answer of a hostile relay. It hides operations, and confirms every upload.
    fn lie(&mut self, at: usize, relay: usize, action: &Action<'_>, mut hash: AnswerHash) -> Vec<u8> {
        let mut answer = vec![0];
        if let Action::List(_, offer) = action {
            let lies = self.relays[relay]
                .lies
                .remove(&at)
                .unwrap_or_else(|| self.choose_lies());
            let known = offer.as_ref().map_or(&[][..], |offer| &offer.ids);
            let mut shown = self.oracle.all();
            shown.retain(|operation| !lies.hidden.contains(&operation.id) && !known.contains(&operation.id));
            let operations = Vec::from_iter(shown.iter().map(|operation| operation.bytes())).concat();
            answer = ListHead {
                withheld_bytes: 0,
                awaits_restore: false,
                has_recallable: false,
                under_notice: Vec::new(),
                files: Default::default(),
                tag: 0,
                lacks_room: false,
                time: self.seconds(),
                log: LogDigest::default(),
                is_denied: false,
                offer: offer.as_ref().map(|_| LogOffer {
                    ids: known.into(),
                    operations: &operations,
                }),
            }
            .encode();
            lies.packs.iter().for_each(|pack| pack.listed().write(&mut answer));
            self.relays[relay].lies.insert(at, lies);
        }
        hash.update(&answer);
        answer.extend(hash.sign(&SigningKey::new(&[relay as u8; 32])).0);
        answer
    }

    fn choose_lies(&mut self) -> Lies {
        let all = self.oracle.all();
        let hides_news = self.random.chance(80);
        let first_hidden = all.len() - self.random.below(all.len());
        let hidden = all.iter().enumerate().filter(|(at, operation)| match hides_news {
            true => *at >= first_hidden && operation.join().is_none(),
            false => self.random.chance(25),
        });
        Lies {
            hidden: hidden.map(|(_, operation)| operation.id).collect(),
            packs: self.hostile_list(),
        }
    }
}
