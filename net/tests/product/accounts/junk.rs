//! Arbitrary keys, values and packs that a thief writes. Nothing here aims at one line of code.

use gossipstore_core::{
    disk::{BODIES_END, PAGES_END},
    id::MemberId,
    mailbox::{Action, Keyring, Listing, NewSummary, PackId, Packs, Part},
    membership::{Body, Draft, Enrollment, Log, OperationId, POLICY_BYTES_MAX, Statement, Table, Value},
    replica::{Config, Write},
    testing::{Driver, noise},
    time::Timestamp,
};

use super::{
    World,
    acts::{THIEFS_RELAY, Thief},
    client::Flow,
    thief::{Signer, copy_of},
};
use crate::{device::address_of, members::record_pack, network::SECOND};

/// The beginnings of keys. Most are those of hints.
const PREFIXES: [&str; 10] = [
    "name", "rekey/", "relays/", "shared/", "hidden/", "left/", "title/", "visited/", "note/0/", "",
];

/// The length of the values that the thief's disk loses.
const WITHHELD_BYTES: usize = 8_000;

impl World {
    /// Writes, withholds and deletes keys of the account's store, and uploads packs to it.
    pub(super) fn fill_account(&mut self, thief: &mut Thief) -> Flow {
        let list = thief.list;
        for _ in 0..self.random.pick(&[1, 3, 6]) {
            let writes = self.any_writes();
            match self.random.below(5) {
                0 => self.call(list, self.handle(list).clear())?,
                1 => self.upload_packs(list, 0),
                2 => {
                    self.network.set_online(list, false);
                    self.call(list, self.handle(list).transact(writes))?;
                    self.network.close(list);
                    let device = &mut self.network.devices[list];
                    device.disk = copy_of(&device.disk, &|key, record| {
                        let is_value = (PAGES_END..BODIES_END).contains(&key);
                        if is_value && (WITHHELD_BYTES..WITHHELD_BYTES + 200).contains(&record.len()) {
                            record[100] ^= 1;
                        }
                    });
                    device.is_online = true;
                    self.reopen(list);
                }
                _ => self.call(list, self.handle(list).transact(writes))?,
            }
            self.network.wait(3 * SECOND);
        }
        Ok(())
    }

    /// Uploads up to a mailbox of packs, each with its own key pack. Some are for nobody, some are
    /// long, and some have other bytes than their headers say.
    pub(super) fn upload_packs(&mut self, node: usize, store: usize) {
        let (signer, log, time) = (self.signer_of(node), self.log_of(node), self.network.now / SECOND);
        let keys = &signer.keys;
        // A key pack has the log, so a long log makes it long.
        let mut padding = Table::default();
        for member in 1..POLICY_BYTES_MAX as u128 / 18 {
            let subject = Enrollment::uninvited(OperationId(member.to_be_bytes()));
            padding.insert(Statement::new(subject, Value::Key));
        }
        let padding = Draft::new(keys.identity(), Body::Policy(padding, Vec::new()));
        let long = log.merge(&[padding.sign(&keys.pair.signing, log.store())]).unwrap();
        let logs = [&Log::new(log.store()), &log, long.as_ref().unwrap_or(&log)];
        let count = self.random.pick(&[1, 15, 128]);
        for at in 0..count {
            let log = self.random.pick(&logs[..if at < 15 { 3 } else { 1 }]);
            let ids = [(); 2].map(|()| PackId(self.random.bytes()[..16].try_into().unwrap()));
            let mut packs = Packs::new(&[], &Keyring::default(), log);
            let mut rotation = packs.rotate(ids[0], &self.random.bytes(), log, time);
            let key_pack = std::iter::repeat_with(|| rotation.step(keys, log)).flatten().next();
            self.put_pack(&signer, ids[0], key_pack.unwrap());
            packs.on_rotated(rotation, &mut Keyring::default());
            packs.choose_key(log, time);
            let config = Config {
                member: MemberId::of(&keys.identity()),
                ..Config::new(self.stores[store].id(), self.random.bytes())
            };
            let mut driver = Driver::open(config, Timestamp(self.network.now), Vec::new()).unwrap();
            // Keys with a long common prefix take little room in a pack.
            let keys_count = if at < 3 && store == 0 {
                self.random.pick(&[1, 6_000])
            } else {
                1
            };
            (0..keys_count).for_each(|number| driver.set(&format!("{number:->1000}"), "junk"));
            let upload = packs.plan(ids[1], driver.replica.vector(), true, keys.identity());
            let (mut bytes, header) = record_pack(&upload.unwrap(), &driver, keys, log.store());
            bytes[0] ^= u8::from(self.random.chance(30));
            self.put_pack(&signer, ids[1], (bytes, header));
        }
    }

    fn any_writes(&mut self) -> Vec<Write> {
        let slots = Vec::from_iter(self.stores.iter().filter_map(|store| Some(store.slot?.to_string())));
        let mut writes = std::collections::BTreeMap::new();
        for number in 0..self.random.pick(&[1, 20, 200]) {
            let prefix = self.random.pick(&PREFIXES);
            let key = match slots.get(self.random.below(slots.len() + 1)) {
                _ if prefix == "name" => prefix.into(),
                Some(slot) => format!("{prefix}{slot}"),
                None => format!("{prefix}{number}"),
            };
            let value = match self
                .random
                .pick(&[0, 1, 40, 500, 2_000, WITHHELD_BYTES, WITHHELD_BYTES, 200_000])
            {
                1 => address_of(THIEFS_RELAY).into_bytes(),
                length => noise(self.random.bytes(), length),
            };
            writes.insert(key, value);
        }
        let put = |(key, value): (String, Vec<u8>)| Write::Put {
            key: key.into(),
            value: value.into(),
            context: None,
        };
        writes.into_iter().map(put).collect()
    }

    fn put_pack(&self, signer: &Signer, id: PackId, (bytes, header): (Vec<u8>, Vec<u8>)) {
        let listing = Listing {
            parent: None,
            key_pack: None,
            replaces: Vec::new(),
            summary: NewSummary::of(&header),
        };
        let part = Part {
            id,
            offset: 0,
            listing: Some(listing),
            bytes: &bytes,
        };
        signer.request(&self.network.relays, self.network.now / SECOND, &Action::Put(part));
    }
}
