//! The packs that were sent to relays. The oracle reads each with the keys of its sender.

use std::{iter, rc::Rc};

use gossipstore_core::{
    causality::VersionVector,
    mailbox::{KeyId, Keyring, Listed, PackId, Packs, Part, Upload},
    roster::Roster,
    wire::bytes::Reader,
};

use super::{Checked, World, oracle::Operations};

#[derive(Clone)]
pub(super) struct SentPack {
    pub(super) id: PackId,
    pub(super) parent: Option<PackId>,
    pub(super) header: Vec<u8>,
    pub(super) bytes: Vec<u8>,
    pub(super) contents: Contents,
    /// The keys in a key pack.
    pub(super) keyring: Keyring,
}

#[derive(Clone)]
pub(super) enum Contents {
    /// The events of an honest device between two vectors, and the means to encrypt others.
    Events(Option<Box<Upload>>, [VersionVector; 2]),
    /// The keys of an honest device with this log.
    Keys(Operations),
    /// Made by the adversary, with the key of its entry.
    Hostile(Option<String>),
}

impl SentPack {
    pub(super) fn new(id: PackId, bytes: Vec<u8>, header: Vec<u8>, contents: Contents) -> Self {
        Self {
            id,
            parent: None,
            header,
            bytes,
            contents,
            keyring: Keyring::default(),
        }
    }

    pub(super) fn listed(&self) -> Listed<'_> {
        Listed {
            id: self.id,
            parent: self.parent,
            length: self.bytes.len() as u64,
            summary: &self.header,
            pack: Some(&self.bytes),
        }
    }

    pub(super) fn key_ids(&self) -> Vec<KeyId> {
        key_ids(&self.header)
    }
}

/// Returns the key of a pack, or all keys of a key pack, given its header.
pub fn key_ids(header: &[u8]) -> Vec<KeyId> {
    let mut reader = Reader::new(&header[104..]);
    let _ = (reader.varint(), reader.take(32));
    if reader.byte() != Ok(1) {
        return vec![*header[80..].first_chunk().unwrap()];
    }
    let _ = (reader.take(16), reader.varint());
    reader.rest().as_chunks().0.into()
}

impl World {
    pub(super) fn pack(&self, id: PackId) -> Option<&SentPack> {
        self.packs.iter().map(Rc::as_ref).rfind(|pack| pack.id == id)
    }

    /// Notes a part that has left a device. The adversary gets each complete pack at once.
    pub(super) fn on_part_sent(&mut self, at: usize, part: &Part<'_>) -> Checked {
        let bytes = self.parts.entry(part.id.0).or_default();
        bytes.extend(part.bytes.iter().skip(bytes.len() - part.offset as usize));
        let Some(listing) = &part.listing else { return Ok(()) };
        let contents = Contents::Keys(self.devices[at].known.clone());
        let mut pack = SentPack {
            parent: listing.parent,
            ..SentPack::new(part.id, bytes.clone(), listing.summary.bytes().into(), contents)
        };
        let mut keyring = Keyring::default();
        if keyring.next_to_read(&[pack.listed()]).is_some() {
            keyring.read(
                &pack.listed(),
                &pack.bytes,
                &self.devices[at].roster(Roster::decryption_keys),
            );
            pack.keyring = keyring;
            self.count("key packs");
        } else {
            pack.contents = self
                .read_events(at, &pack)
                .ok_or("a device sends a pack that nobody can read")?;
            self.count("packs");
        }
        self.trace(|| {
            let keys = Vec::from_iter(pack.key_ids().iter().map(|key| key[0]));
            format!(
                "      {:?} with the keys {keys:?} replaces {:?}",
                pack.id, listing.replaces
            )
        });
        let pack = Rc::new(pack);
        self.adversary.open_key_pack(&pack);
        self.packs.push(pack);
        self.leak_packs(at)
    }

    fn read_events(&self, at: usize, pack: &SentPack) -> Option<Contents> {
        let key = pack.key_ids()[0];
        let lineage = iter::successors(Some(pack), |pack| self.pack(pack.parent?));
        let key_pack = self.packs.iter().find(|other| other.key_ids()[0] == key)?;
        let mut keyring = key_pack.keyring.clone();
        // A resumed pack may have an older key than its parent.
        for later in lineage
            .clone()
            .map(|pack| pack.key_ids()[0])
            .filter(|key| !key_pack.key_ids().contains(key))
        {
            for other in self.packs.iter().filter(|other| {
                matches!(other.contents, Contents::Keys(_) | Contents::Hostile(None))
                    && other.key_ids().contains(&later)
            }) {
                keyring.read(
                    &other.listed(),
                    &other.bytes,
                    &self.devices[at].roster(Roster::decryption_keys),
                );
            }
        }
        let mut list = Vec::from_iter(lineage.chain([&**key_pack]).map(SentPack::listed));
        list.reverse();
        let log = self.devices[at].log();
        let mut packs = Packs::new(&list, &keyring, &log);
        packs.ids().find(|id| *id == pack.id)?;
        packs.choose_key(&log, self.seconds());
        let since = match pack.parent.and_then(|id| self.pack(id)).map(|parent| &parent.contents) {
            Some(Contents::Events(_, [_, vector])) => vector.clone(),
            _ => VersionVector::new(),
        };
        let upload = packs.plan_last(pack.id, &since, 0).map(Box::new);
        Some(Contents::Events(upload, [since, packs.vector().clone()]))
    }
}
