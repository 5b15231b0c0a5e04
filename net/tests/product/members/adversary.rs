//! The adversary: members, former members, thieves and finders of links with modified software. It
//! sees all operations and all packs, and signs anything that its keys can sign.

use std::{collections::BTreeSet, rc::Rc, sync::Arc, time::Duration};

use futures::FutureExt as _;
use gossipstore_core::{
    budget::Budget,
    causality::{Event, Kind, Op, Txn},
    id::{AuthorId, MemberId, Peer},
    mailbox::{Action, KeyId, Keyring, ListQuery, Listing, LogOffer, NewSummary, PackId, Packs, Part, Request, Upload},
    membership::{
        Body, Credential, DecryptionKeys, Draft, Enrollment, Identity, Keys, Log, Operation, Role, Secret, SigningKey,
        Statement, Table, Ticket, Value, read_operations,
    },
    replica::{Config, Input, Replica},
    roster::{Envelope, Roster},
    testing::Driver,
    time::Hlc,
    wire::{AuthorTable, Base, Gossip, Hello, HelloFlags, LogFrame, Message, PartKind, Tag},
};

use super::{
    Checked, World,
    calls::stated_in,
    check,
    links::Wire,
    meaning::Meaning,
    oracle,
    packs::{Contents, SentPack},
};

const INTRUDERS_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Adversary {
    intruders: Vec<Intruder>,
    /// The invitations that it holds.
    pub(super) tickets: Vec<Ticket>,
    /// The pack keys that it has.
    pub(super) keys: BTreeSet<KeyId>,
    /// The key packs that it has opened.
    pub(super) opened: Vec<Rc<SentPack>>,
    entries: usize,
}

/// A hostile member. Its replica takes every peer and itself for a writer.
struct Intruder {
    peer: Peer,
    keys: Keys,
    driver: Driver,
}

impl Adversary {
    pub(super) fn is_present(&self) -> bool {
        !self.tickets.is_empty()
    }

    pub(super) fn identities(&self) -> Vec<Identity> {
        self.intruders.iter().map(|intruder| intruder.keys.identity()).collect()
    }

    pub(super) fn credentials(&self) -> Vec<Credential> {
        self.intruders
            .iter()
            .map(|intruder| intruder.keys.credential())
            .collect()
    }

    pub(super) fn wait(&mut self, time: Duration) {
        self.intruders
            .iter_mut()
            .for_each(|intruder| intruder.driver.advance_time(time));
    }

    /// Tries all its keys on a key pack.
    pub(super) fn open_key_pack(&mut self, pack: &Rc<SentPack>) {
        // A thief has the keys of one generation, and cannot derive others.
        let is_addressed = |keys: &Keys| {
            let recipient = [&keys.identity().0[..8], &keys.generation().to_be_bytes()].concat();
            pack.bytes.windows(16).any(|bytes| bytes == recipient)
        };
        let own = || DecryptionKeys {
            member: self
                .intruders
                .iter()
                .map(|intruder| intruder.keys.clone())
                .find(is_addressed),
            tickets: self.tickets.clone(),
        };
        if matches!(pack.contents, Contents::Keys(_))
            && !Keyring::default().read(&pack.listed(), &pack.bytes, &own()).is_empty()
        {
            self.keys.extend(pack.key_ids());
            self.opened.push(Rc::clone(pack));
        }
    }

    pub(super) fn disconnect(&mut self, intruder: Peer, peer: Peer) {
        self.driver(intruder).feed(Input::PeerDown { peer });
    }

    /// Returns its answers to a frame. It agrees to every claim of the device about logs and roles.
    pub(super) fn receive(&mut self, intruder: Peer, peer: Peer, mut frame: Vec<u8>) -> Vec<Vec<u8>> {
        let (driver, mut answers) = (self.driver(intruder), Vec::new());
        match Message::parse(&frame).unwrap() {
            Message::Log(LogFrame::Log(_)) => {
                frame[34..].reverse();
                driver.feed(Input::PeerDown { peer });
                driver.feed(Input::writer_up(peer));
                answers.push(frame);
            }
            Message::Log(LogFrame::Part(PartKind::Ids, ..)) => answers = PartKind::Answer.frames(&[]),
            Message::Log(_) | Message::Identity(..) => {}
            _ => driver.feed(Input::Received { peer, frame }),
        }
        driver.feed(Input::Drained { peer });
        answers.extend(
            driver
                .sent
                .iter()
                .filter(|(to, _)| *to == peer)
                .map(|(_, frame)| frame.clone()),
        );
        driver.sent.retain(|(to, _)| *to != peer);
        answers
    }

    fn driver(&mut self, peer: Peer) -> &mut Driver {
        &mut self
            .intruders
            .iter_mut()
            .find(|intruder| intruder.peer == peer)
            .unwrap()
            .driver
    }

    fn next_key(&mut self) -> String {
        self.entries += 1;
        format!("hostile {}", self.entries)
    }
}

impl World {
    /// Steals the present keys and the invitation of a device, but not its identity key.
    pub(super) fn steal(&mut self, at: usize) -> Checked {
        let keys = self.devices[at].keys();
        let ticket = self.devices[at]
            .store()
            .membership()
            .ticket
            .or(self.invitations.first().map(|first| first.ticket.clone()));
        let Some(ticket) =
            ticket.filter(|_| self.adversary.intruders.len() < INTRUDERS_MAX && self.devices[at].role().is_some())
        else {
            return Ok(());
        };
        self.trace(|| format!("    the keys of {:?} are stolen", keys.identity()));
        self.count("thefts");
        self.add_intruder(keys);
        self.give_to_adversary(&ticket)
    }

    pub(super) fn give_to_adversary(&mut self, ticket: &Ticket) -> Checked {
        self.adversary.tickets.push(ticket.clone());
        self.packs.iter().for_each(|pack| self.adversary.open_key_pack(pack));
        self.learn_old_packs();
        match self.random.chance(self.profile.joins_early) {
            true => self.hostile_join(self.adversary.tickets.len() - 1, None),
            false => Ok(()),
        }
    }

    pub(super) fn attack(&mut self) -> Checked {
        let (count, roll) = (self.adversary.intruders.len(), self.random.below(100));
        let by = self.random.below(count);
        if roll < 12 || count == 0 {
            let ticket = self.random.below(self.adversary.tickets.len());
            let is_again = count > 0 && self.random.chance(50);
            return self.hostile_join(ticket, is_again.then_some(by));
        }
        match roll {
            ..30 => {
                self.publish_forgery(by);
                self.spread(by, None)
            }
            30..33 => self.impersonate_admin(by),
            33..80 if self.profile.has_links => self.attack_device(by),
            _ => self.upload_hostile_pack(by),
        }
    }

    /// Returns the list of a hostile relay: some of all packs, of which it may have rewritten one.
    pub(super) fn hostile_list(&mut self) -> Vec<Rc<SentPack>> {
        let mut list = self.packs[self.packs.len().saturating_sub(12)..].to_vec();
        list.retain(|_| self.random.chance(90));
        let can_rewrite = |pack: &&mut Rc<SentPack>| {
            matches!(pack.contents, Contents::Events(..)) && self.adversary.keys.contains(&pack.key_ids()[0])
        };
        if let Some(pack) = list.iter_mut().rfind(can_rewrite).filter(|_| self.random.chance(70))
            && let Contents::Events(Some(upload), [since, vector]) = pack.contents.clone()
            && let Some((author, n)) = vector.beyond(&since).next()
        {
            // Other entries under the same dots, encrypted with the key that every reader has.
            let keys = Vec::from_iter((0..n).map(|_| self.adversary.next_key()));
            let mut rewrite = |padding: usize| {
                let mut driver = self.hostile_driver(author.member());
                driver.replica.set_author(author);
                driver.feed(Input::Mailbox { is_reachable: true });
                for (left, key) in keys.iter().enumerate().rev() {
                    driver.set(key, &"v".repeat(if left == 0 { padding } else { 0 }));
                }
                record_pack(&upload, &driver, &self.devices[0].keys(), self.store()).0
            };
            // The header names the length.
            let length = pack.bytes.len();
            let mut padding = length;
            let mut bytes = Vec::new();
            for _ in 0..3 {
                bytes = rewrite(padding);
                padding = (padding + length).saturating_sub(bytes.len());
            }
            bytes.resize(length, 0);
            self.count("rewritten packs");
            *pack = Rc::new(SentPack {
                bytes,
                ..SentPack::clone(pack)
            });
        }
        list
    }

    fn hostile_driver(&mut self, member: MemberId) -> Driver {
        let config = Config {
            member,
            ..Config::new(self.devices[0].store().store(), self.random.bytes())
        };
        Driver::open(config, self.now, Vec::new()).unwrap()
    }

    fn add_intruder(&mut self, keys: Keys) {
        let peer = Peer(self.random.next_u64() >> 1);
        let driver = self.hostile_driver(MemberId::of(&keys.identity()));
        self.adversary.intruders.push(Intruder { peer, keys, driver });
    }

    fn publish_forgery(&mut self, by: usize) {
        let operation = self.forge(&self.adversary.intruders[by].keys.clone());
        self.trace(|| {
            format!(
                "    {:?} forges {:?}: {:.300}",
                operation.draft.member,
                operation.id,
                format!("{:?}", stated_in(&operation))
            )
        });
        self.oracle.add(&operation);
        // A thief of the owner's key can dismiss admins, and need not reissue their statements.
        if self
            .devices
            .iter()
            .any(|device| device.identity() == operation.draft.member)
        {
            let dismissals = operation
                .table()
                .statements()
                .iter()
                .filter(|statement| matches!(statement.value, Value::NoAdmin | Value::NeverAdmin));
            dismissals.for_each(|statement| {
                self.history
                    .end(statement.enrollment.member, operation.draft.member, &Meaning::default())
            });
        }
    }

    fn hostile_join(&mut self, ticket: usize, again: Option<usize>) -> Checked {
        let count = self.adversary.intruders.len();
        let by = again.unwrap_or(count.min(INTRUDERS_MAX - 1));
        if by == count {
            let keys = Keys::of_member(&Secret::new(self.random.bytes()), self.devices[0].store().store());
            self.add_intruder(keys);
        }
        let join = self.adversary.intruders[by]
            .keys
            .join(Some(&self.adversary.tickets[ticket]), self.store());
        self.trace(|| format!("    an intruder asks for {:?}", join.enrollment()));
        self.oracle.add(&join);
        // It attests with the key of a hostile relay or member, whether that is a witness or not.
        let relays = (0..self.profile.hostile_relays).map(|number| SigningKey::new(&[number as u8; 32]));
        let witnesses = Vec::from_iter(
            self.adversary
                .intruders
                .iter()
                .map(|intruder| intruder.keys.pair.signing.clone())
                .chain(relays),
        );
        if let Some(witness) = self.any(&witnesses).filter(|_| self.random.chance(60)) {
            self.oracle.add(&join.cosign(&witness, self.store()));
        }
        if self.random.chance(30) {
            self.publish_forgery(by);
        }
        self.spread(by, None)?;
        self.spread(by, None)
    }

    /// Offers a policy in the name of the owner.
    fn impersonate_admin(&mut self, by: usize) -> Checked {
        let mut table = Table::default();
        table.insert(Statement::new(
            Enrollment::uninvited(self.adversary.identities()[by]),
            Value::Admin,
        ));
        let policy = Draft::new(self.store(), Body::Policy(table, Vec::new()));
        let mut bytes = policy.sign(&SigningKey::new(&[9; 32]), self.store()).bytes().to_vec();
        bytes[17..49].copy_from_slice(&self.devices[0].node().credential().key.0);
        self.spread(by, read_operations(&bytes).unwrap().pop())
    }

    /// Offers some operations to a relay or a device.
    fn spread(&mut self, by: usize, forged: Option<Arc<Operation>>) -> Checked {
        let share = self.random.pick(&[60, 85, 100, 100]);
        let offered = self
            .oracle
            .all()
            .into_iter()
            .filter(|_| self.random.chance(share))
            .chain(forged.clone());
        let bytes = Vec::from_iter(offered.flat_map(|operation| operation.bytes().to_vec()));
        let (peer, keys) = (
            self.adversary.intruders[by].peer,
            self.adversary.intruders[by].keys.clone(),
        );
        let target = self
            .random
            .below(self.relays.len() + self.devices.len() * usize::from(self.profile.has_links) / 2);
        let check_refused = |log: &Log| {
            check(
                forged.as_ref().is_none_or(|forged| !log.contains(&forged.id)),
                "a forged signature is accepted",
            )
        };
        if target < self.relays.len() {
            let before = self.relays[target].log();
            let offer = LogOffer {
                ids: Vec::new(),
                operations: &bytes,
            };
            self.request(target, &keys, Action::List(ListQuery::default(), Some(offer)));
            check_refused(&self.relays[target].log())?;
            return self.check_relay(target, &before);
        }
        let at = self.random.below(self.devices.len());
        self.connect_intruder(by, at)?;
        for frame in PartKind::Push.frames(&bytes) {
            self.devices[at].node().receive(peer, frame);
        }
        check_refused(&self.devices[at].log())?;
        self.pump(at)
    }

    fn connect_intruder(&mut self, by: usize, at: usize) -> Checked {
        let (intruder, device) = (&self.adversary.intruders[by], &mut self.devices[at]);
        if device.roster(Roster::is_visitor) || self.wires.contains_key(&(device.peer, intruder.peer)) {
            return Ok(());
        }
        self.wires
            .extend([(device.peer, intruder.peer), (intruder.peer, device.peer)].map(|ends| (ends, Wire::default())));
        device.node().link(intruder.peer, intruder.keys.credential()).unwrap();
        self.pump(at)?;
        self.deliver_all()
    }

    fn attack_device(&mut self, by: usize) -> Checked {
        let (at, key) = (self.random.below(self.devices.len()), self.adversary.next_key());
        self.connect_intruder(by, at)?;
        let (peer, keys) = (
            self.adversary.intruders[by].peer,
            self.adversary.intruders[by].keys.clone(),
        );
        let (me, honest) = (
            MemberId::of(&keys.identity()),
            self.any(&Vec::from_iter(self.devices.iter().map(|device| device.store().me())))
                .unwrap(),
        );
        let (signer, author) = match self.random.below(10) {
            0 => (honest, honest),
            1 => (me, honest),
            2..6 => (me, me),
            6 => return self.claim_events(at, peer),
            roll => return self.change_own_replica(by, at, (roll == 7).then_some(&key)),
        };
        // It may depend on a write that the device lacks, and so wait there until after a removal.
        let lacking = self
            .devices
            .iter()
            .flat_map(|other| other.store().read(|replica| replica.frontier().to_vec()))
            .find(|tip| !self.devices[at].vector().covers(&tip.dot));
        let txn = Txn {
            author: AuthorId(
                *[self.random.next_u64().to_le_bytes(), author.0]
                    .as_flattened()
                    .first_chunk()
                    .unwrap(),
            ),
            first: 1,
            hlc: Hlc(1),
            deps: lacking.filter(|_| self.random.chance(60)).into_iter().collect(),
            events: vec![Event {
                op: Op::Put {
                    key: key.as_str().into(),
                    value: b"value"[..].into(),
                    kind: Kind::Value,
                    expires: None,
                    hlc: Hlc(1),
                },
                removes: [].into(),
            }],
        };
        let mut envelope = Envelope::sign(
            [&Gossip::encode(&txn, 48 * 1024)[..]],
            signer,
            &keys.pair.signing,
            self.store(),
        );
        // Its own LOG is an echo of the device's.
        self.devices[at].roster(|roster| roster.set_log_version(&mut envelope));
        self.devices[at].node().receive(peer, envelope);
        self.pump(at)?;
        check(
            author == me || !oracle::keys(&self.devices[at]).contains(&key),
            "gossip in the name of another member is applied",
        )
    }

    /// Writes an entry. Or else it poses as a copy of a reader, without one of its entries.
    fn change_own_replica(&mut self, by: usize, mut at: usize, key: Option<&str>) -> Checked {
        if let Some(key) = key {
            self.adversary.intruders[by].driver.set(key, "value");
        } else if let Some(reader) = self
            .devices
            .iter()
            .position(|device| device.role() == Some(Role::Reader))
            && let Some(Ok(file)) = self.devices[reader].store().export().now_or_never()
        {
            at = reader;
            let mut driver = self.hostile_driver(MemberId::of(&self.adversary.identities()[by]));
            let mut importer = Driver::open(driver.config.clone(), self.now, Vec::new()).unwrap();
            importer.import(&file).unwrap();
            let mut copy = importer.replica;
            let first = copy.live_dots().next();
            first.iter().for_each(|dot| copy.drop_entry(dot));
            driver.replace(copy);
            self.adversary.intruders[by].driver = driver;
        }
        self.cut(at)?;
        self.connect_intruder(by, at)
    }

    /// Claims to have events of the device's author that do not exist.
    fn claim_events(&mut self, at: usize, peer: Peer) -> Checked {
        let device = &mut self.devices[at];
        let (Some(author), Some(Role::Reader)) = (
            device.store().read(Replica::author),
            device.roster(|roster| roster.peer_role(peer)),
        ) else {
            return Ok(());
        };
        let (store, base) = (device.store().store(), (Base::Empty, 7));
        for frame in Hello::frames(
            store,
            Tag(7),
            HelloFlags::default(),
            base,
            AuthorTable::default(),
            [(author, 1_000)],
        ) {
            device.node().receive(peer, frame);
        }
        self.pump(at)?;
        check(
            self.devices[at].store().read(Replica::author) == Some(author),
            "a reader makes a writer give up its author id",
        )
    }

    /// Uploads a key pack for some log, and an entry under that key.
    fn upload_hostile_pack(&mut self, by: usize) -> Checked {
        let (keys, key) = (self.adversary.intruders[by].keys.clone(), self.adversary.next_key());
        let log = self.devices[self.random.below(self.devices.len())].log();
        let mut packs = Packs::new(&[], &Keyring::default(), &log);
        let mut rotation = packs.rotate(self.pack_id(), &self.random.bytes(), &log, self.seconds());
        let (bytes, header) = std::iter::repeat_with(|| rotation.step(&keys, &log))
            .flatten()
            .next()
            .unwrap();
        let mut key_pack = SentPack::new(rotation.id(), bytes, header, Contents::Hostile(None));
        packs.on_rotated(rotation, &mut key_pack.keyring);
        packs.choose_key(&log, self.seconds());
        let mut driver = self.hostile_driver(MemberId::of(&keys.identity()));
        driver.set(&key, "value");
        let upload = packs
            .plan(self.pack_id(), driver.replica.vector(), true, keys.identity())
            .unwrap();
        let (bytes, header) = record_pack(&upload, &driver, &keys, self.store());
        let pack = SentPack::new(upload.id, bytes, header, Contents::Hostile(Some(key)));
        self.adversary.keys.extend(key_pack.key_ids());

        let relay = self.random.below(self.relays.len());
        let known = self.oracle.positions(&self.relays[relay].log());
        let mut replaces = self.some(&self.relays[relay].packs());
        for pack in [key_pack, pack] {
            let part = Part {
                id: pack.id,
                offset: 0,
                listing: Some(Listing {
                    parent: None,
                    key_pack: None,
                    replaces: std::mem::take(&mut replaces),
                    summary: NewSummary::of(&pack.header),
                }),
                bytes: &pack.bytes,
            };
            if self.request(relay, &keys, Action::Put(part)) {
                check(
                    self.meaning(&known).role_of(&keys.credential()) >= Some(Role::Writer),
                    "a non-writer changes an honest mailbox",
                )?;
                self.count("packs of hostile writers");
            }
            self.packs.push(Rc::new(pack));
        }
        Ok(())
    }

    /// Sends a request to the real mailboxes of a relay. Returns whether they have carried it out.
    pub(super) fn request(&self, relay: usize, keys: &Keys, action: Action<'_>) -> bool {
        let request = Request {
            access: self.relays[relay].access.clone(),
            store: self.store(),
            signer: keys.identity(),
            time: self.seconds(),
            action,
        };
        let mailboxes = &self.relays[relay].server.mailboxes;
        mailboxes
            .respond(&request.encode(&keys.pair.signing), self.seconds())
            .is_ok()
    }

    pub(super) fn pack_id(&mut self) -> PackId {
        PackId(*self.random.bytes().first_chunk().unwrap())
    }
}

/// Returns the bytes and the signed header of a pack.
pub fn record_pack(upload: &Upload, driver: &Driver, keys: &Keys, owner: Identity) -> (Vec<u8>, Vec<u8>) {
    let store = driver.replica.store();
    let mut recorder = upload.record(&driver.replica);
    let recorded = std::iter::repeat_with(|| recorder.step(store, &mut Budget::unlimited()))
        .flatten()
        .next();
    let sealed = upload.seal(recorded.unwrap(), keys, owner);
    (recorder.take(), sealed.header)
}
