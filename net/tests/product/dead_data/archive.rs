//! All packs that were ever sent to a relay, as its backups might keep them.

use std::{cell::RefCell, collections::BTreeMap, iter, rc::Rc};

use gossipstore_core::{
    mailbox::{Action, KeyId, Keyring, Listed, PackId, Packs},
    pack::Chunk,
    replica::{Config, Replay},
    roster::Roster,
    testing::Driver,
};

use super::markers::{Markers, take_received};
use crate::{members::packs::key_ids, network::Network};

#[derive(Clone, Default)]
pub struct Archive(Rc<RefCell<BTreeMap<[u8; 16], Pack>>>);

#[derive(Default)]
struct Pack {
    id: [u8; 16],
    parent: Option<PackId>,
    /// Empty until the pack is complete.
    header: Vec<u8>,
    bytes: Vec<u8>,
}

impl Archive {
    /// Records the uploads of a network.
    pub fn of(network: &mut Network) -> Self {
        let archive = Self::default();
        let packs = Rc::clone(&archive.0);
        network.adversary = Some(Box::new(move |request, _, _| {
            let Action::Put(part) = request.action()? else {
                return None;
            };
            let mut packs = packs.borrow_mut();
            let pack = packs.entry(part.id.0).or_default();
            let range = part.offset as usize..part.offset as usize + part.bytes.len();
            pack.bytes.resize(range.end.max(pack.bytes.len()), 0);
            pack.bytes[range].copy_from_slice(part.bytes);
            let listing = part.listing?;
            (pack.id, pack.parent, pack.header) = (part.id.0, listing.parent, listing.summary.bytes().into());
            None
        }));
        archive
    }

    /// Returns the markers in all packs whose keys a device can get. The `owner` reads them.
    pub fn markers_for(&self, device: &Roster, owner: &Roster) -> Markers {
        let packs = self.0.borrow();
        let complete = packs.values().filter(|pack| !pack.header.is_empty());
        let (key_packs, events): (Vec<_>, Vec<_>) =
            complete.partition(|pack| Keyring::default().next_to_read(&[pack.listed()]).is_some());
        let opens = |pack: &&&Pack| {
            let log = Keyring::default().read(&pack.listed(), &pack.bytes, &device.decryption_keys());
            !log.is_empty()
        };
        let keys = Vec::from_iter(key_packs.iter().filter(opens).flat_map(|pack| key_ids(&pack.header)));
        let mut markers = Markers::new();
        for pack in events.into_iter().filter(|pack| keys.contains(&pack.key())) {
            let mut lineage = Vec::from_iter(iter::successors(Some(pack), |pack| packs.get(&pack.parent?.0)));
            lineage.reverse();
            let mut keyring = Keyring::default();
            for key_pack in &key_packs {
                if lineage.iter().any(|pack| pack.key() == key_pack.key()) {
                    keyring.read(&key_pack.listed(), &key_pack.bytes, &owner.decryption_keys());
                }
            }
            let list = Packs::new(
                &Vec::from_iter(lineage.iter().map(|pack| pack.listed())),
                &keyring,
                owner.log(),
            );
            assert_eq!(list.ids().count(), lineage.len(), "the owner can read each pack");
            let mut driver = Driver::with(Config::new(owner.membership().store, [0; 32]));
            while let Some(next) = list.next_to_read(driver.replica.vector()) {
                read(&list, next, &mut driver);
                let received = take_received(&mut driver);
                markers.extend(received.into_iter().filter(|_| next.id.0 == pack.id));
            }
        }
        markers
    }
}

impl Pack {
    fn listed(&self) -> Listed<'_> {
        Listed {
            id: PackId(self.id),
            parent: self.parent,
            length: self.bytes.len() as u64,
            summary: &self.header,
            pack: Some(&self.bytes),
        }
    }

    /// Returns the key of a pack with events, or the new key of a key pack.
    fn key(&self) -> KeyId {
        key_ids(&self.header)[0]
    }
}

fn read(list: &Packs, pack: &gossipstore_core::mailbox::Pack, driver: &mut Driver) {
    let bytes = pack.bytes.as_ref().unwrap();
    let mut reader = list.reader(pack).unwrap();
    reader
        .read_index(&bytes[reader.index_range().start as usize..])
        .unwrap();
    while let Some(span) = reader.next_span(None, 0) {
        let chunk = reader.read_chunk(&span, &bytes[span.bytes.start as usize..], span.chunks.start);
        let replay = match chunk.unwrap() {
            Chunk::Bundle { bundle, .. } => Replay::Bundle(bundle),
            Chunk::Session(recording) => Replay::Session(recording),
        };
        driver.replay(replay).unwrap();
    }
}
