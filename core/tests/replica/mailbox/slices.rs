//! Packs and exports are made outside the turns of a replica, so also between the slices of a step.

use gossipstore_core::{
    id::Dot,
    mailbox::PackId,
    pack::Export,
    replica::{Command, CommandId, Config, Input, Replica, Scan},
};

use super::{Member, Relay};
use crate::support::{
    Driver, config,
    stored::{delete, put},
};

#[test]
fn a_pack_that_is_recorded_between_two_slices_has_the_visible_entries() {
    let copy: MakeCopy = |writer, relay| {
        upload(writer, relay);
        let mut reader = Member::new(2);
        reader.read_all(relay);
        relay.packs.pop();
        Some(dots(&reader.driver.replica))
    };
    assert_eq!(count_wrong_copies(copy), 0);
}

#[test]
fn an_export_between_two_slices_has_the_visible_entries() {
    let copy: MakeCopy = |Member { driver, .. }, _| {
        let file = Export::new(driver.replica.id(), driver.replica.store(), &mut |_| None).finish();
        let mut copy = Driver::new(2);
        copy.import(&file).ok()?;
        Some(dots(&copy.replica))
    };
    assert_eq!(count_wrong_copies(copy), 0);
}

/// Copies a member's store, and returns the entries of the copy if it can be read.
type MakeCopy = fn(&Member, &mut Relay) -> Option<Vec<Dot>>;

/// Makes a copy after each slice of a write.
fn count_wrong_copies(copy: MakeCopy) -> usize {
    let mut relay = Relay::default();
    let mut writer = Member::with(Config {
        slice_events: 1,
        immediate_writes_max: 0,
        ..config(1)
    });
    let keys = || (0..30).map(|n| n.to_string());
    writer.driver.transact(keys().map(|key| put(key, *b"old"))).unwrap();
    upload(&writer, &mut relay);
    writer.driver.set("unsent", "value");

    let writes = keys()
        .take(20)
        .map(delete)
        .chain(keys().skip(20).map(|key| put(key, *b"new")));
    let input = Input::Command {
        id: CommandId(99),
        command: Command::write(writes),
    };
    writer.driver.replica.handle(input, writer.driver.now);
    let mut wrong = 0;
    while writer.driver.replica.has_work() {
        wrong += usize::from(copy(&writer, &mut relay) != Some(dots(&writer.driver.replica)));
        writer.driver.replica.handle(Input::Tick, writer.driver.now);
    }
    wrong
}

pub(super) fn dots(replica: &Replica) -> Vec<Dot> {
    replica
        .store()
        .entries(&Scan::default())
        .map(|entry| entry.dot)
        .collect()
}

/// Adds a pack that builds on the last one.
fn upload(writer: &Member, relay: &mut Relay) {
    let id = PackId([1 + relay.packs.len() as u8; 16]);
    let upload = relay.list().plan_last(id, writer.driver.replica.vector(), 0).unwrap();
    let (sealed, bytes) = writer.seal(&upload);
    assert!(relay.put(&upload, &sealed, bytes));
}
