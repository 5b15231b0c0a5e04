//! A thief who fills the account's log, to displace its list.

use std::sync::Arc;

use gossipstore_core::{
    account::{Entry, EntryHead},
    membership::{Keys, Log, Membership, Operation, Secret},
    replica::Write,
};
use gossipstore_net::NewMember;

use super::{World, assert_kept, client::Flow, run};
use crate::{network::SECOND, seeds};

/// For each forged policy, the number of its notes and their length.
const FORGED_POLICIES: [(u32, usize); 7] = [
    (16, 12_000),
    (4_000, 8),
    (4_000, 8),
    (4_000, 8),
    (4_000, 8),
    (4_000, 8),
    (4_000, 8),
];

#[test]
fn a_full_list_refuses_a_new_store_and_stops_no_lock_out() {
    let story = |world: &mut World| {
        let store = world.create(0)?;
        world.write(Some(0), store)?;
        world.flood_notes(0)?;
        assert_eq!(world.add(0, NewMember::Owner), Err("ListFull".into()));
        world.lock_out_lists(&[0], false)?;
        world.secure(0, world.stores[store].slot.unwrap(), false)?;
        world.wait(5 * SECOND);
        world.check_secured(0);
        world.check_recovery()
    };
    assert_kept(&run(story, 0, 1), "of the full log");
}

#[test]
fn forged_notes_displace_neither_the_stores_nor_the_marker() {
    let story = |world: &mut World| {
        (0..3).try_for_each(|_| world.create(0).map(drop))?;
        world.forge_notes(0)?;
        world.erase(0);
        world.sign_in(1)?;
        world.lock_out(1, false)?;
        (1..=3).try_for_each(|store| world.open(1, store).map(drop))?;
        world.rest();
        world.check_stores(1);
        world.check_secured(1);
        world.check_recovery()
    };
    for seed in seeds(1) {
        assert_kept(&run(story, seed, 1), &format!("of the forged notes, seed {seed}"));
    }
}

#[test]
fn a_device_with_a_flooded_log_still_secures_the_stores_in_that_of_a_relay() {
    let story = |world: &mut World| {
        world.sign_in(1)?;
        world.set_offline(1, true);
        // The log of device 1 is filled with other notes than that of the relay.
        world.flood_notes(1)?;
        let list = world.list(1)?;
        let keys = world.signer_of(list).keys;
        let store = world.create(0)?;
        world.wait(5 * SECOND);
        let log = world.log_of(world.list(0)?);
        let covering = world.forge_policy(&log, &keys, 15, 12_000);
        world.offer(list, covering.bytes());
        world.erase(0);
        world.set_offline(1, false);
        world.lock_out(1, false)?;
        let is_secured = world.spread_of_lock_out(store, 0).1;
        is_secured.then_some(()).ok_or_else(|| "the store has old keys".into())
    };
    assert_kept(&run(story, 0, 1), "of the two logs");
}

/// That is where 9de12669 has put an entry when the log was full.
#[test]
fn lists_an_entry_in_a_key_also_after_a_lock_out() {
    let story = |world: &mut World| {
        world.flood_notes(0)?;
        let list = world.list(0)?;
        let membership = Membership::of_owner(Secret::new([9; 32]), "overflow");
        let head = EntryHead {
            name: "overflow".into(),
            added: 0,
            follows_account: false,
        };
        let note = Entry::seal(
            &head,
            &membership,
            &membership.keys(),
            &world.signer_of(list).keys,
            &[3; 32],
        );
        let put = Write::Put {
            key: "note/0/1f".into(),
            value: note.unwrap().into(),
            context: None,
        };
        world.call(list, world.handle(list).transact(vec![put]))?;
        world.wait(5 * SECOND);
        world.erase(0);
        world.sign_in(1)?;
        world.lock_out_lists(&[1], false)?;
        let list = world.list(1)?;
        let account = world.handle(list).account();
        let listed = world.call(list, async move { Ok::<_, ()>(account.list().await) })?;
        assert!(listed.stores.iter().any(|store| store.name == "overflow"));
        Ok(())
    };
    assert_kept(&run(story, 0, 1), "of the entry in a key");
}

impl World {
    /// Fills the log of the account with notes, using the keys of a device.
    pub(super) fn flood_notes(&mut self, client: usize) -> Flow {
        let list = self.list(client)?;
        let account = self.handle(list).account();
        for length in [8_000, 1_000, 1] {
            let mut count = None;
            while count.replace(self.log_of(list).notes().count()) != count {
                let account = account.clone();
                let name = "x".repeat(length);
                let _ = self.call(
                    list,
                    async move { account.add(&name, NewMember::Owner, Vec::new()).await },
                );
            }
        }
        Ok(())
    }

    /// Signs more notes than a correct device would.
    fn forge_notes(&mut self, client: usize) -> Flow {
        let list = self.list(client)?;
        self.wait(5 * SECOND);
        let log = self.log_of(list);
        let keys = self.network.app(list).node.read_roster(|roster| roster.keys().clone());
        for (count, length) in FORGED_POLICIES {
            let policy = self.forge_policy(&log, &keys, count, length);
            self.offer(list, policy.bytes());
        }
        Ok(())
    }

    fn forge_policy(&mut self, log: &Log, keys: &Keys, count: u32, length: usize) -> Arc<Operation> {
        let mut edit = log.edit(keys.identity(), self.network.now / SECOND);
        (0..count).for_each(|_| edit.add_note(&self.random.next_u64().to_le_bytes().repeat(length / 8)));
        edit.finish(&[]).unwrap().sign(&keys.pair.signing, log.store())
    }
}
