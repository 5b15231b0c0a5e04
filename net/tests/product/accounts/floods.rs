//! A thief who fills the account's store, to displace its list or to block the next entry.

use gossipstore_net::NewMember;

use super::{World, assert_kept, client::Flow, run};
use crate::{network::SECOND, seeds};

/// For each forged policy, the number of its notes and their length. The long ones make a lock-out
/// trim the log, and the short ones are more than a device keeps of the trimmed ones.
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
fn a_full_log_stops_neither_a_new_store_nor_a_lock_out() {
    let story = |world: &mut World| {
        world.flood_notes(0)?;
        let notes = world.log_of(world.list(0)?).notes().count();
        let store = world.create(0)?;
        assert_eq!(world.log_of(world.list(0)?).notes().count(), notes, "the log is full");
        world.write(Some(0), store)?;
        world.lock_out_lists(&[0], false)?;
        world.secure(0, world.stores[store].slot.unwrap(), false)?;
        world.wait(5 * SECOND);
        world.check_secured(0);
        world.check_recovery()
    };
    assert_kept(&run(story, 0, 1, None), "of the full log");
}

#[test]
fn forged_notes_displace_neither_the_stores_nor_the_marker() {
    let story = |world: &mut World| {
        (0..3).try_for_each(|_| world.create(0).map(drop))?;
        world.forge_notes(0)?;
        world.erase(0);
        world.sign_in(1)?;
        world.lock_out(1, false)?;
        world.check_stores(1);
        world.check_secured(1);
        world.check_recovery()
    };
    for seed in seeds(1) {
        assert_kept(&run(story, seed, 1, None), &format!("of the forged notes, seed {seed}"));
    }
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
                self.call(
                    list,
                    async move { account.add(&name, NewMember::Owner, Vec::new()).await },
                )?;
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
            let mut edit = log.edit(keys.identity(), self.network.now / SECOND);
            (0..count).for_each(|_| edit.add_note(&self.random.next_u64().to_le_bytes().repeat(length / 8)));
            let policy = edit.finish(&[]).unwrap().sign(&keys.pair.signing, log.store());
            self.offer(list, policy.bytes());
        }
        Ok(())
    }
}
