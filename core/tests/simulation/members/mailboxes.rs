//! Relays, and the visits of honest devices. A visit takes the steps of `net/src/mailbox`.

use std::{rc::Rc, sync::Arc};

use gossipstore_core::{
    budget::Budget,
    causality::VersionVector,
    id::Peer,
    mailbox::{Keyring, ListHead, Listed, LogOffer, Pack, PackId, Packs, Sealed, Upload},
    membership::{Body, Identity, Keys, Log, Names, Role, Sender, read_operations},
    replica::Input,
    roster::RelayLog,
    store::Store,
};

use super::{Bug, Checked, World, check, oracle::Operations};

const GUEST: Peer = Peer(u64::MAX);

/// The evaluated list of a mailbox, and its packs.
type ReadList = (Packs, Vec<Rc<StoredPack>>);

pub(super) struct Relay {
    pub(super) is_hostile: bool,
    pub(super) log: Log,
    pub(super) packs: Vec<Rc<StoredPack>>,
}

#[derive(Clone)]
pub(super) struct StoredPack {
    pub(super) id: PackId,
    pub(super) parent: Option<PackId>,
    pub(super) header: Vec<u8>,
    /// The length that the header names. A hostile relay serves other bytes.
    pub(super) length: u64,
    pub(super) bytes: Vec<u8>,
    pub(super) contents: Contents,
}

/// What the oracle and the adversary know about a pack.
#[derive(Clone)]
pub(super) enum Contents {
    /// The events of an honest device between two vectors.
    Events(Box<Upload>, [VersionVector; 2]),
    /// The keys of an honest device with this log.
    Keys(Operations),
    /// Made by the adversary, with the key of its entry.
    Hostile(Option<String>),
}

/// What a device knows of one relay.
#[derive(Default)]
pub(super) struct Visits {
    log: RelayLog,
    keyring: Keyring,
    /// The last list of an honest relay.
    packs: Option<Packs>,
}

impl Relay {
    pub(super) fn new(store: Identity, bug: Option<Bug>, is_hostile: bool) -> Self {
        Self {
            is_hostile,
            log: Log::with_bug(store, bug.and_then(Bug::of_log)),
            packs: Vec::new(),
        }
    }

    /// Returns the events of honest devices in its packs.
    fn held(&self) -> VersionVector {
        let mut held = VersionVector::new();
        for pack in &self.packs {
            if let Contents::Events(_, [_, vector]) = &pack.contents {
                held.merge(vector);
            }
        }
        held
    }

    /// Lists a pack and removes others, unless one would lose its parent.
    pub(super) fn put(&mut self, pack: Rc<StoredPack>, replaces: &[PackId]) -> bool {
        let stays = self.packs.iter().filter(|other| !replaces.contains(&other.id));
        let packs = Vec::from_iter(stays.cloned().chain([pack]));
        let has_parent = |pack: &Rc<StoredPack>| pack.parent.is_none_or(|id| packs.iter().any(|other| other.id == id));
        let is_accepted = packs.iter().all(has_parent);
        if is_accepted {
            self.packs = packs;
        }
        is_accepted
    }
}

impl StoredPack {
    pub(super) fn new(
        id: PackId,
        parent: Option<PackId>,
        (bytes, header): (Vec<u8>, Vec<u8>),
        contents: Contents,
    ) -> Self {
        Self {
            id,
            parent,
            header,
            length: bytes.len() as u64,
            bytes,
            contents,
        }
    }

    pub(super) fn listed(&self) -> Listed<'_> {
        Listed {
            id: self.id,
            parent: self.parent,
            length: self.length,
            summary: &self.header,
            pack: None,
        }
    }
}

/// Records and signs a pack.
pub(super) fn record(upload: &Upload, store: &Store, keys: &Keys, owner: Identity) -> (Vec<u8>, Sealed) {
    let mut recorder = upload.record(store);
    let vector = std::iter::repeat_with(|| recorder.step(store, &mut Budget::unlimited()))
        .flatten()
        .next();
    let sealed = upload.seal(&recorder, vector.unwrap(), keys, owner).unwrap();
    (recorder.take(), sealed)
}

impl World {
    /// Reads a mailbox, closes finished invitations, and uploads what the mailbox lacks.
    pub(super) fn visit(&mut self, at: usize, relay: usize) -> Checked {
        self.exchange_logs(at, relay)?;
        self.close_finished(at)?;
        match self.read_mailbox(at, relay)? {
            Some(packs) if self.devices[at].roster.is_writer() => self.upload(at, relay, packs),
            _ => Ok(()),
        }
    }

    /// Merges the logs of a device and a relay. Returns whether the relay serves the device.
    pub(super) fn exchange_logs(&mut self, at: usize, relay: usize) -> Result<bool, String> {
        if self.relays[relay].is_hostile {
            // The second round brings a newcomer its own join.
            for _ in 0..2 {
                let hides_changes = self.random.chance(90);
                let mut shown = self.oracle.all();
                shown.retain(|operation| match hides_changes {
                    true => !matches!(operation.draft.body, Body::Change(..)),
                    false => self.random.chance(90),
                });
                let _ = self.devices[at].roster.merge(&shown, self.now);
                self.pump(at)?;
            }
            return Ok(true);
        }
        for _ in 0..6 {
            let (seconds, device, log) = (self.seconds(), &mut self.devices[at], &mut self.relays[relay].log);
            let (roster, known) = (&mut device.roster, &mut device.visits.entry(relay).or_default().log);
            let (signer, offer) = (roster.requester().0, known.offer(roster));
            if let Some((_, operations)) = &offer {
                let sender = Sender::Peer(roster.keys().credential());
                let merged = log.merge(&read_operations(operations).unwrap(), sender, seconds);
                merged
                    .map_err(|error| format!("a relay refuses an honest log: {error}"))?
                    .into_iter()
                    .for_each(|merged| *log = merged);
            }
            let is_link = log
                .invitation(&signer)
                .is_some_and(|link| link.terms.is_public() && link.is_open(seconds));
            let is_member = is_link || log.role(&signer).is_some();
            let operations = offer.map(|(ids, _)| log.encode(&ids, Names::visible_to(is_member)));
            let head = ListHead {
                under_notice: Vec::new(),
                is_unchanged: false,
                has_files: false,
                time: seconds,
                log: log.digest(Names::visible_to(is_member)),
                denied_by: (!is_member).then_some(&[]),
                offer: operations.as_deref().map(|operations| LogOffer {
                    ids: log.ids(Names::visible_to(is_member)),
                    operations,
                }),
            };
            known
                .on_answer(&head, roster, self.now)
                .map_err(|error| format!("a device refuses an honest log: {error}"))?;
            let is_settled = !known.needs_exchange(roster) && signer == roster.requester().0;
            self.pump(at)?;
            if is_settled {
                return Ok(is_member);
            }
        }
        Err("the logs of a device and a relay never settle".into())
    }

    /// Evaluates the list of a mailbox. Returns `None` if the device may not read it.
    pub(super) fn list(&mut self, at: usize, relay: usize) -> Result<Option<ReadList>, String> {
        if !self.exchange_logs(at, relay)? {
            return Ok(None);
        }
        let is_hostile = self.relays[relay].is_hostile;
        let stored = if is_hostile {
            self.hostile_list()
        } else {
            self.relays[relay].packs.clone()
        };
        let list = Vec::from_iter(stored.iter().map(|pack| pack.listed()));
        let (mutated, device) = (self.mutated(), &mut self.devices[at]);
        let (roster, visits) = (&mut device.roster, device.visits.entry(relay).or_default());
        while let Some(listed) = visits.keyring.next_to_read(&list) {
            let pack = stored.iter().find(|pack| pack.id == listed.id).unwrap();
            let operations = visits.keyring.read(listed, &pack.bytes, &roster.decryption_keys());
            if self.bug != Some(Bug::KeyPackLogIgnored) && roster.merge(&operations, self.now).is_err() {
                visits.keyring.reject(listed.id);
            }
        }
        let is_unchanged =
            |packs: &Packs| packs.is_of(roster.log()) && packs.digest() == list.iter().map(|pack| pack.id).collect();
        let last = visits.packs.take().filter(|packs| !is_hostile && is_unchanged(packs));
        let mut packs = last.unwrap_or_else(|| Packs::new(&list, &visits.keyring, roster.log(), mutated));
        packs.choose_key(roster.log(), roster.seconds(self.now));
        visits.packs = Some(packs.clone());
        let may_read = roster.may_read();
        self.pump(at)?;
        self.license_packs(at, &stored);
        Ok(may_read.then_some((packs, stored)))
    }

    fn read_mailbox(&mut self, at: usize, relay: usize) -> Result<Option<Packs>, String> {
        let Some((mut packs, stored)) = self.list(at, relay)? else {
            return Ok(None);
        };
        let revocations = self.devices[at].roster.revocations();
        while let Some(pack) = packs.next_to_read(self.devices[at].driver.replica.vector()).cloned() {
            let bytes = &stored.iter().find(|stored| stored.id == pack.id).unwrap().bytes;
            self.replay(at, &mut packs, &pack, bytes)?;
            if self.devices[at].roster.revocations() != revocations {
                return Ok(None);
            }
        }
        let device = &mut self.devices[at];
        if packs.is_complete() && !device.roster.is_writer() {
            device.driver.feed(Input::MailboxRead {
                vector: Arc::new(packs.vector().clone()),
            });
        }
        if packs.defect(device.driver.replica.vector()).is_some() {
            self.count("lists with damaged or locked packs");
        }
        self.pump(at).map(|()| Some(packs))
    }

    fn replay(&mut self, at: usize, packs: &mut Packs, pack: &Pack, bytes: &[u8]) -> Checked {
        let (mut reader, mut frames) = (packs.reader(pack), Vec::new());
        let is_intact = reader.push(bytes, &mut frames).is_ok() && reader.is_complete();
        let driver = &mut self.devices[at].driver;
        driver.feed(Input::GuestUp { peer: GUEST });
        driver.feed(Input::Replay {
            peer: GUEST,
            since: Arc::clone(&pack.since),
        });
        frames
            .into_iter()
            .for_each(|frame| driver.feed(Input::Received { peer: GUEST, frame }));
        driver.feed(Input::PeerDown { peer: GUEST });
        if !is_intact {
            packs.mark_damaged(pack.id);
            self.count("tampered packs refused");
            // A session would resume from a stage that the pack has left.
            (0..self.devices.len()).try_for_each(|other| self.connect(at, other))?;
            self.deliver_all()?;
        } else if !driver.replica.vector().dominates(&pack.vector) {
            packs.mark_void(pack.id);
        }
        self.pump(at)
    }

    fn upload(&mut self, at: usize, relay: usize, mut packs: Packs) -> Checked {
        let (log, seconds) = (Arc::clone(self.devices[at].roster.log()), self.seconds());
        if !packs.choose_key(&log, seconds) {
            let mut rotation = packs.rotate(self.pack_id(), &self.random.bytes(), &log, seconds);
            let keys = self.devices[at].roster.keys();
            let made = std::iter::repeat_with(|| rotation.step(keys, &log))
                .flatten()
                .next()
                .unwrap();
            let pack = StoredPack::new(
                rotation.id(),
                None,
                made,
                Contents::Keys(self.devices[at].known.clone()),
            );
            self.count("key packs");
            if !self.put(at, relay, pack, &rotation.replaces)? {
                return Ok(());
            }
            packs.on_rotated(rotation, &mut self.devices[at].visits.entry(relay).or_default().keyring);
            check(
                packs.choose_key(&log, seconds) || self.bug.is_some(),
                "a new key is not current",
            )?;
        }
        let (id, is_merge) = (self.pack_id(), self.random.chance(30));
        let (device, is_hostile) = (&self.devices[at], self.relays[relay].is_hostile);
        let (replica, is_covered) = (
            &device.driver.replica,
            is_hostile || device.visits[&relay].log.is_covered(&device.roster),
        );
        // Without the packs that it could repeat, it builds chains as long writes do.
        let plan = match is_merge {
            true => packs.plan(id, replica.vector(), is_covered, device.roster.keys().identity()),
            false => packs.plan(
                id,
                replica.vector(),
                is_covered && packs.defect(&VersionVector::new()).is_some(),
                device.roster.keys().identity(),
            ),
        };
        let Some(upload) = plan else { return Ok(()) };
        let (bytes, Sealed { vector, header, .. }) =
            record(&upload, replica.store(), device.roster.keys(), log.owner());
        let parent = self.packs.iter().find(|pack| Some(pack.id) == upload.parent);
        let since = match parent.map(|parent| &parent.contents) {
            Some(Contents::Events(_, [_, vector])) => vector.clone(),
            _ => VersionVector::new(),
        };
        let contents = Contents::Events(Box::new(upload.clone()), [since, vector.clone()]);
        for is_reachable in [true, false] {
            self.devices[at].driver.feed(Input::Mailbox { is_reachable });
        }
        self.count("packs");
        if self.put(
            at,
            relay,
            StoredPack::new(id, upload.parent, (bytes, header), contents),
            &upload.replaces,
        )? && !is_hostile
        {
            self.oracle.saved.merge(&vector);
            self.devices[at].driver.feed(Input::Uploaded {
                vector: Arc::new(vector),
            });
        }
        self.pump(at)
    }

    /// Uploads a pack. Returns whether the relay has listed it.
    fn put(&mut self, at: usize, relay: usize, pack: StoredPack, replaces: &[PackId]) -> Result<bool, String> {
        let pack = Rc::new(pack);
        self.packs.push(Rc::clone(&pack));
        self.adversary.open_key_pack(&pack);
        self.leak_packs(at)?;
        let relay = &mut self.relays[relay];
        let (before, is_writer) = (
            relay.held(),
            relay.log.role(&self.devices[at].identity()) >= Some(Role::Writer),
        );
        let is_listed = relay.is_hostile || is_writer && relay.put(pack, replaces);
        check(
            self.may_lose_writes || relay.held().dominates(&before),
            "an upload takes events out of a mailbox",
        )?;
        Ok(is_listed)
    }

    pub(super) fn pack_id(&mut self) -> PackId {
        PackId(*self.random.bytes().first_chunk().unwrap())
    }
}
