//! Single cases of the law, and its cost.

use std::collections::BTreeSet;

use gossipstore_core::{
    replica::{FieldOperation, NewRow, Operation, Replica, RowAction},
    testing::noise,
};
use gossipstore_net::{InviteOptions, MailboxState};

use super::{
    OWNER, World,
    markers::{self, row, update},
};
use crate::{
    cell::encode,
    network::{DAY, MINUTE, SECOND},
};

const BEN: usize = 1;

const PUBLIC: InviteOptions = InviteOptions {
    role: None,
    uses: None,
    ttl: None,
    is_public: true,
};

const SINGLE: InviteOptions = InviteOptions {
    uses: Some(1),
    is_public: false,
    ..PUBLIC
};

#[test]
fn a_store_that_is_cleaned_up_and_published_shows_no_deleted_note() {
    let mut world = World::new(0, 1);
    for visit in 0..30 {
        let mut operations = vec![insert(&mut world, visit)];
        operations.extend(visit.checked_sub(1).map(delete));
        world.write(OWNER, operations);
        world.network.wait(3 * SECOND);
        world.network.close(OWNER);
        world.network.open(OWNER);
    }
    let invited = world.invite(PUBLIC);
    assert_eq!(invited.dead.len(), 29);
    // As a script does, the owner leaves as soon as all is saved.
    while !is_saved(&world) {
        world.network.wait(10);
    }
    world.network.set_online(OWNER, false);
    let visitor = world.join(&invited);
    world.network.wait(10 * SECOND);
    world.check_newcomer(visitor, &invited.dead).unwrap();
}

#[test]
fn dead_bytes_end_a_week_after_a_public_link_was_made() {
    let mut world = World::new(0, 1);
    let invited = world.invite(PUBLIC);
    let operations = vec![insert(&mut world, 0), insert(&mut world, 1)];
    world.write(OWNER, operations);
    world.network.wait(MINUTE);
    world.write(OWNER, vec![delete(0)]);
    world.network.wait(MINUTE);
    world.network.close(OWNER);
    world.network.wait(7 * DAY);
    world.network.open(OWNER);
    world.network.wait(10 * SECOND);
    let visitor = world.join(&invited);
    world.network.wait(10 * SECOND);
    assert_eq!(
        markers::search(&world.network.devices[visitor].disk.take_history()),
        [1].into()
    );
}

#[test]
fn a_writer_that_has_missed_the_deletes_serves_no_newcomer() {
    let mut world = World::new(0, 2);
    let operations = vec![insert(&mut world, 0), insert(&mut world, 1)];
    world.write(OWNER, operations);
    world.network.wait(MINUTE);
    world.network.set_online(OWNER, false);
    world.write(OWNER, vec![delete(0)]);
    let invited = world.invite(SINGLE);
    // Ben gets the log, and none of the events.
    let members = [OWNER, BEN].map(|device| world.network.app(device).store.members());
    members[0].exchange_logs(&members[1]).unwrap();
    let newcomer = world.join(&invited);
    world.network.wait(5 * MINUTE);
    assert_eq!(world.network.app(newcomer).store.read(Replica::len), 0);
    world.network.set_online(OWNER, true);
    world.network.wait(MINUTE);
    world.check_newcomer(newcomer, &invited.dead).unwrap();
}

#[test]
fn another_writer_makes_the_snapshot_if_the_inviter_leaves_before_it() {
    let mut world = World::new(0, 2);
    world.network.has_links = false;
    world.network.update_connections();
    let operations = (0..900).map(|id| insert(&mut world, id)).collect();
    world.write(OWNER, operations);
    world.network.wait(MINUTE);
    world.write(OWNER, vec![delete(0)]);
    world.network.wait(MINUTE);
    world.network.devices[OWNER].line.bytes_per_ms = Some(1);
    let invited = world.invite(SINGLE);
    world.network.wait(10 * SECOND);
    assert!(!is_saved(&world));
    world.network.set_online(OWNER, false);
    let newcomer = world.join(&invited);
    world.network.wait(10 * MINUTE);
    world.check_newcomer(newcomer, &invited.dead).unwrap();
}

#[test]
fn default_links_after_deletes_do_not_fill_the_log() {
    let mut world = World::new(0, 1);
    let links = Vec::from_iter((0..10).map(|id| {
        let operations = vec![insert(&mut world, id), insert(&mut world, 100 + id)];
        world.write(OWNER, operations);
        world.write(OWNER, vec![delete(id)]);
        world.invite(InviteOptions::default())
    }));
    let ids = BTreeSet::from_iter(links.iter().map(|link| link.invitation.ticket.id()));
    assert_eq!(ids.len(), 4);
    world.network.wait(MINUTE);
    let newcomer = world.join(&links[9]);
    world.network.wait(MINUTE);
    let disk = markers::search(&world.network.devices[newcomer].disk.take_history());
    assert_eq!(disk, (0..10).map(|id| 2 * id + 1).collect());
}

#[test]
fn an_invitation_uploads_the_store_once_and_only_after_data_has_died() {
    let mut world = World::new(0, 2);
    let operations = (0..20_000).map(|id| insert(&mut world, id)).collect();
    let store = uploaded(&mut world, |world| world.write(OWNER, operations));
    let invite = |world: &mut World| drop(world.invite(SINGLE));
    assert!(uploaded(&mut world, invite) < store / 50);

    let removal = Operation::Row(row("1"), update("text", FieldOperation::Set([0xf7].into())));
    uploaded(&mut world, |world| world.write(OWNER, vec![delete(0), removal]));
    let snapshot = uploaded(&mut world, invite);
    assert!(
        (store / 2..store * 6 / 5).contains(&snapshot),
        "{snapshot} of {store} bytes"
    );
    assert!(uploaded(&mut world, invite) < store / 50);
}

fn insert(world: &mut World, id: usize) -> Operation {
    // Noise keeps the store from being compressed to nothing.
    let noise = noise(id.to_string(), 20)[..].into();
    let fields = encode(vec![("key".into(), noise), ("text".into(), world.writer.marker())]);
    let new = NewRow {
        if_missing: false,
        ..NewRow::if_missing(fields)
    };
    Operation::Row(row(&id.to_string()), RowAction::Insert(new))
}

fn delete(id: usize) -> Operation {
    Operation::Row(row(&id.to_string()), RowAction::Delete(None))
}

fn is_saved(world: &World) -> bool {
    let status = world.network.app(OWNER).store.status();
    status.pending == 0 && status.mailboxes[0].state == MailboxState::Saved
}

/// Returns how many bytes all devices upload for a call.
fn uploaded(world: &mut World, call: impl FnOnce(&mut World)) -> usize {
    let total = |world: &World| {
        world
            .network
            .devices
            .iter()
            .map(|device| device.line.uploaded)
            .sum::<usize>()
    };
    let before = total(world);
    call(world);
    world.network.wait(5 * MINUTE);
    total(world) - before
}
