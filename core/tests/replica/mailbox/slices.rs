//! Packs are recorded outside the turns of a replica, so also between the slices of a long step.

use gossipstore_core::{
    mailbox::PackId,
    mutation::{Mutated, Mutation},
    replica::{Command, CommandId, Config, Input, Scan},
};

use super::{Member, Relay};
use crate::support::{
    config,
    stored::{delete, put},
};

#[test]
fn a_pack_that_is_recorded_between_two_slices_has_the_visible_entries() {
    assert_eq!(count_wrong_packs(None), 0);
    assert_ne!(count_wrong_packs(Some(Mutation::InvisibleDotsNamed)), 0);
}

/// Records a pack after each slice of a write, and lets a newcomer read it.
fn count_wrong_packs(bug: Option<Mutation>) -> usize {
    let mut relay = Relay::default();
    let mut writer = Member::with(Config {
        slice_events: 1,
        immediate_writes_max: 0,
        mutated: Mutated::new(bug),
        ..config(1)
    });
    let keys = || (0..30).map(|n| n.to_string());
    writer.driver.transact(keys().map(|key| put(key, *b"old"))).unwrap();
    upload(&mut writer, &mut relay);
    writer.driver.set("unsent", "value");

    let writes = keys()
        .take(20)
        .map(delete)
        .chain(keys().skip(20).map(|key| put(key, *b"new")));
    let command = Command::write(writes);
    writer.driver.replica.handle(
        Input::Command {
            id: CommandId(99),
            command,
        },
        writer.driver.now,
    );
    let mut wrong = 0;
    while writer.driver.replica.has_work() {
        upload(&mut writer, &mut relay);
        let mut reader = Member::new(2);
        reader.read_all(&relay);
        let dots = |member: &Member| {
            Vec::from_iter(
                member
                    .driver
                    .replica
                    .store()
                    .entries(&Scan::default())
                    .map(|entry| entry.dot),
            )
        };
        wrong += usize::from(dots(&reader) != dots(&writer));
        relay.packs.pop();
        writer.driver.replica.handle(Input::Tick, writer.driver.now);
    }
    wrong
}

/// Adds a pack that builds on the last one.
fn upload(writer: &mut Member, relay: &mut Relay) {
    let id = PackId([1 + relay.packs.len() as u8; 16]);
    let upload = relay.list().plan_last(id, writer.driver.replica.vector(), 0).unwrap();
    let (sealed, bytes) = writer.seal(&upload);
    assert!(relay.put(&upload, &sealed, bytes));
}
