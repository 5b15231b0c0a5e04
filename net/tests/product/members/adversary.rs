//! The adversary: members, former members and finders of links with modified software. It sees all
//! operations and all packs, and signs whatever its keys can sign.

use std::{collections::BTreeSet, rc::Rc, sync::Arc, time::Duration};

use futures::FutureExt as _;
use gossipstore_core::{
    budget::Budget,
    causality::{Event, Kind, Op, Txn},
    disk::{DiskReader, Import, Sizes},
    id::{AuthorId, MemberId, Peer},
    mailbox::{Action, KeyId, Keyring, Listing, LogOffer, PackId, Packs, Part, Request, Upload},
    membership::{
        Act, Body, Draft, Identity, KeyPair, Keys, Operation, OperationId, Role, Secret, Target, Terms, read_operations,
    },
    mutation::Mutated,
    replica::{Config, Input, Opener, Replica},
    roster::{Envelope, Roster},
    testing::Driver,
    time::Hlc,
    wire::{AuthorTable, Base, Gossip, Hello, HelloFlags, LogFrame, Message, PartKind, Tag},
};

use super::{
    Checked, World,
    admins::Invited,
    check,
    links::Wire,
    oracle,
    packs::{Contents, SentPack},
};

const INTRUDERS_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Adversary {
    intruders: Vec<Intruder>,
    /// The invitations that it holds.
    pub(super) tickets: Vec<(OperationId, KeyPair)>,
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

    pub(super) fn wait(&mut self, time: Duration) {
        self.intruders
            .iter_mut()
            .for_each(|intruder| intruder.driver.advance_time(time));
    }

    /// Tries all its keys on a key pack.
    pub(super) fn open_key_pack(&mut self, pack: &Rc<SentPack>) {
        let members = self.intruders.iter().map(|intruder| &intruder.keys.pair);
        let own = Vec::from_iter(members.chain(self.tickets.iter().map(|(_, keys)| keys)).cloned());
        if matches!(pack.contents, Contents::Keys(_))
            && !Keyring::default().read(&pack.listed(), &pack.bytes, &own).is_empty()
        {
            self.keys.extend(pack.key_ids());
            self.opened.push(Rc::clone(pack));
        }
    }

    pub(super) fn disconnect(&mut self, intruder: Peer, peer: Peer) {
        self.driver(intruder).feed(Input::PeerDown { peer });
    }

    /// Returns its answers to a frame. It agrees to whatever the device says about logs and roles.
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
            Message::Log(_) => {}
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
    pub(super) fn give_to_adversary(&mut self, invited: &Invited) -> Checked {
        self.adversary
            .tickets
            .push((invited.id, invited.invitation.ticket.keys()));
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
                let operation = self.forge(&self.adversary.intruders[by].keys.clone());
                self.oracle.add(&operation);
                self.spread(by, None)
            }
            30..33 => self.impersonate_admin(by),
            33..80 if self.profile.has_links => self.attack_device(by),
            _ => self.upload_hostile_pack(by),
        }
    }

    /// Signs any invitation or change, with any claim about what the signer has seen.
    pub(super) fn forge(&mut self, keys: &Keys) -> Arc<Operation> {
        let (me, all) = (keys.identity(), self.oracle.all());
        let ids = |is_chosen: &dyn Fn(&Draft) -> bool| {
            Vec::from_iter(
                all.iter()
                    .filter(|operation| is_chosen(&operation.draft))
                    .map(|operation| operation.id),
            )
        };
        let appointments = ids(&|draft| match draft.body {
            Body::Join(_) => draft.member == me,
            Body::Change(_, Some(target), _) => target.member == me,
            _ => false,
        });
        let act = Act {
            appointment: self.any(&appointments).unwrap_or(me),
            number: 0,
        };
        let mut draft = if self.random.chance(30) {
            let role = self.random.pick(&[Role::Writer, Role::Admin]);
            let terms = Terms {
                role,
                uses: if role == Role::Admin { 1 } else { 9 },
                expires: u64::MAX,
            };
            Draft::new(me, Body::Invite(act, terms, keys.pair.public))
        } else {
            let target = Target {
                member: self.any(&ids(&|draft| matches!(draft.body, Body::Key(_)))).unwrap(),
                role: Role::from_byte(self.random.below(4) as u8),
                name: OperationId::default(),
            };
            let closes = self.some(&ids(&|draft| matches!(draft.body, Body::Invite(..))));
            Draft {
                packs: vec![self.pack_id().0],
                ..Draft::new(me, Body::Change(act, Some(target), closes))
            }
        };
        draft.seen = self.some(&ids(&|_| true));
        draft.seen.sort();
        let operation = draft.sign(&keys.pair.signing, self.store());
        if matches!(operation.draft.body, Body::Invite(..)) && self.adversary.identities().contains(&me) {
            self.adversary.tickets.push((operation.id, keys.pair.clone()));
        }
        operation
    }

    /// Returns the list of a hostile relay: some of all packs, of which it may have rewritten one.
    pub(super) fn hostile_list(&mut self) -> Vec<Rc<SentPack>> {
        let mut list = self.packs[self.packs.len().saturating_sub(12)..].to_vec();
        list.retain(|_| self.random.chance(90));
        let can_rewrite = |pack: &&mut Rc<SentPack>| {
            matches!(pack.contents, Contents::Events(..)) && self.adversary.keys.contains(&pack.key_ids()[0])
        };
        if let Some(pack) = list
            .iter_mut()
            .filter(can_rewrite)
            .max_by_key(|pack| pack.is_long())
            .filter(|_| self.random.chance(70))
            && let Contents::Events(Some(upload), [since, vector]) = pack.contents.clone()
            && let Some((author, n)) = vector.beyond(&since).next()
        {
            // Other entries under the same dots, encrypted with the key that every reader has.
            let keys = Vec::from_iter((0..n + u64::from(pack.is_long())).map(|_| self.adversary.next_key()));
            let mut rewrite = |padding: usize| {
                let mut driver = self.hostile_driver(author.member());
                driver.replica.resume_author(Some(author));
                driver.feed(Input::Mailbox { is_reachable: true });
                for (left, key) in keys.iter().enumerate().rev() {
                    driver.set(key, &"v".repeat(if left == 0 { padding } else { 0 }));
                }
                record(&upload, &driver, &self.devices[0].keys, self.store()).0
            };
            // The header names the length. A long pack is cut short, after its first chunks.
            let length = pack.bytes.len();
            let wanted = length + usize::from(pack.is_long());
            let mut padding = wanted;
            let mut bytes = Vec::new();
            for _ in 0..3 {
                bytes = rewrite(padding);
                padding = (padding + wanted).saturating_sub(bytes.len());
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

    fn hostile_join(&mut self, ticket: usize, again: Option<usize>) -> Checked {
        let count = self.adversary.intruders.len();
        let by = again.unwrap_or(count.min(INTRUDERS_MAX - 1));
        if by == count {
            let keys = Keys::of_member(&Secret::new(self.random.bytes()), None);
            self.oracle.add(&keys.key_operation(self.store()));
            let (peer, driver) = (
                Peer(self.random.next_u64() >> 1),
                self.hostile_driver(MemberId::of(&keys.identity())),
            );
            self.adversary.intruders.push(Intruder { peer, keys, driver });
        }
        let (keys, (invitation, ticket)) = (
            self.adversary.intruders[by].keys.clone(),
            self.adversary.tickets[ticket].clone(),
        );
        let is_about = |operation: &Arc<Operation>| matches!(operation.draft.body, Body::Change(_, Some(target), _) if target.member == keys.identity());
        let mut seen = Vec::from_iter(
            self.oracle
                .all()
                .into_iter()
                .rev()
                .filter(is_about)
                .take(8)
                .map(|change| change.id),
        );
        seen.sort();
        let join = Draft {
            seen,
            ..Draft::new(keys.identity(), Body::Join(invitation))
        }
        .sign(&ticket.signing, self.store());
        self.trace(|| format!("    intruder {:?} joins by {invitation:?}", keys.identity()));
        self.oracle.add(&join);
        if self.random.chance(30) {
            let operation = self.forge(&keys);
            self.oracle.add(&operation);
        }
        self.spread(by, None)?;
        self.spread(by, None)
    }

    /// Offers an operation in the name of the owner.
    fn impersonate_admin(&mut self, by: usize) -> Checked {
        let (owner, keys) = (self.store(), &self.adversary.intruders[by].keys);
        let target = Target {
            member: keys.identity(),
            role: Some(Role::Admin),
            name: OperationId::default(),
        };
        let draft = Draft::new(
            owner,
            Body::Change(
                Act {
                    appointment: owner,
                    number: 1 << 20,
                },
                Some(target),
                Vec::new(),
            ),
        );
        let mut bytes = draft.sign(&keys.pair.signing, owner).bytes().to_vec();
        bytes[..32].copy_from_slice(&self.devices[0].keys.pair.public.signing.0);
        self.spread(by, read_operations(&bytes).unwrap().pop())
    }

    /// Offers some operations to a relay or a device.
    fn spread(&mut self, by: usize, forged: Option<Arc<Operation>>) -> Checked {
        let share = self.random.pick(&[85, 100, 100]);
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
        let (before, after) = if target < self.relays.len() {
            let before = self.relays[target].log();
            let offer = LogOffer {
                ids: Vec::new(),
                operations: &bytes,
            };
            self.request(target, &keys, Action::List(None, Some(offer)));
            (before, self.relays[target].log())
        } else {
            let at = self.random.below(self.devices.len());
            self.connect_intruder(by, at)?;
            let device = &self.devices[at];
            let before = device.log();
            for frame in PartKind::Push.frames(&bytes) {
                device.node().receive(peer, frame);
            }
            let after = device.log();
            check(
                forged.as_ref().is_none_or(|forged| !after.contains(&forged.id)),
                "a forged signature is accepted",
            )?;
            self.pump(at)?;
            (before, after)
        };
        check(
            forged.is_none_or(|forged| !after.contains(&forged.id)),
            "a forged signature is accepted",
        )?;
        self.check_newcomers(&before, &after)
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
        self.devices[at].roster(|roster| roster.stamp(&mut envelope));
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
            let mut import = Import::new(file).unwrap();
            while !import.check(1 << 20).unwrap() {}
            let (id, records) = import.records().unwrap();
            let opener = Opener::new(driver.config.clone(), self.now, DiskReader::new(id, Sizes::default()));
            let records = records.into_iter().map(|(key, record)| (key.to_vec(), record.to_vec()));
            let mut copy = opener.open_all(records).unwrap().unwrap().replica;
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
        let mut packs = Packs::new(&[], &Keyring::default(), &log, Mutated::default());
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
        let (bytes, header) = record(&upload, &driver, &keys, self.store());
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
                    summary: &pack.header,
                }),
                bytes: &pack.bytes,
            };
            if self.request(relay, &keys, Action::Put(part)) {
                check(
                    self.meaning(&known).is_writer(&keys.identity()),
                    "a non-writer changes an honest mailbox",
                )?;
                self.count("packs of hostile writers");
            }
            self.packs.push(Rc::new(pack));
        }
        Ok(())
    }

    /// Sends a request to the real mailboxes of a relay. Returns whether they have carried it out.
    fn request(&self, relay: usize, keys: &Keys, action: Action<'_>) -> bool {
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

    fn pack_id(&mut self) -> PackId {
        PackId(*self.random.bytes().first_chunk().unwrap())
    }
}

/// Returns the bytes and the signed header of a pack.
fn record(upload: &Upload, driver: &Driver, keys: &Keys, owner: Identity) -> (Vec<u8>, Vec<u8>) {
    let store = driver.replica.store();
    let mut recorder = upload.record(store);
    let vector = std::iter::repeat_with(|| recorder.step(store, &mut Budget::unlimited()))
        .flatten()
        .next();
    let sealed = upload.seal(&recorder, vector.unwrap(), keys, owner).unwrap();
    (recorder.take(), sealed.header)
}
