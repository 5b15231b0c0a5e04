//! Schedules that chance would rarely draw. The same oracle checks them.

use gossipstore_core::replica::Write;
use gossipstore_net::MemberRole;

use super::{World, client::Flow, oracle::Promise, thief::Help};
use crate::network::{MINUTE, Relay, SECOND};

pub(super) type Story = fn(&mut World) -> Flow;

/// Each story and its number of relays.
pub(super) const STORIES: [(Story, usize); 9] = [
    (a_device_signs_out_before_a_lock_out, 1),
    (a_reader_locks_out_twice, 1),
    (a_lock_out_misses_a_note, 1),
    (a_relay_forgets_a_rekey, 1),
    (two_devices_lock_out_at_different_relays, 2),
    (two_devices_lock_out_at_once, 1),
    (a_thief_has_the_owner, 1),
    (a_thief_has_a_writer, 1),
    (a_thief_has_the_join_of_a_removed_member, 1),
];

/// Neither the rekeys nor the policies of an owner pile up. Each lock-out adds only its sentinel.
pub(super) fn the_owner_locks_out_again_and_again(world: &mut World) -> Flow {
    let store = world.create(0)?;
    let mut counts = Vec::new();
    for _ in 0..5 {
        world.lock_out(0, false)?;
        counts.push([0, store].map(|store| world.relay_logs(store)[0].operations().len()));
    }
    world.check(
        counts[4] == counts[1],
        Promise::OneRekeyStored,
        &format!("the logs grow: {counts:?}"),
    );
    Ok(())
}

/// The first device rekeys and adopts, and the second locks out. Their clocks err by these minutes.
pub(super) fn a_lock_out_follows_an_adoption(world: &mut World, clock_errors: [i64; 2]) -> Flow {
    for (client, minutes) in clock_errors.into_iter().enumerate() {
        world.set_clock(client, minutes * MINUTE as i64);
    }
    world.sign_in(1)?;
    world.create_and_adopt(0, true)?;
    world.lock_out(1, false)?;
    world.check_secured(1);
    Ok(())
}

/// A thief deletes the record of the new relay, which must not hide that from a lock-out.
pub(super) fn the_account_moves(world: &mut World) -> Flow {
    let store = world.create(0)?;
    world.write(Some(0), store)?;
    world.rest();
    world.sign_in(1)?;
    world.rest();
    world.set_offline(1, true);
    world.write(Some(1), store)?;

    world.network.relays.push(Relay::new(1));
    world.restart(0)?;
    world.fill_mailboxes(0)?;
    world.network.relays[0].is_up = false;
    world.retired_relays = 1;
    world.restart(1)?;
    world.set_offline(1, false);
    world.wait(10 * SECOND);
    world.set_offline(1, true);

    let list = world.list(0)?;
    let key = format!("relays/{}", world.stores[store].slot.unwrap());
    let deleted = world.handle(list).transact(vec![Write::Delete {
        key: key.into(),
        context: None,
    }]);
    world.call(list, deleted)?;
    world.network.wait(10 * SECOND);
    world.set_offline(0, true);
    world.sign_in(2)?;
    world.lock_out(2, true)?;
    let is_rekeyed = world.stores[store].generation_in(&world.relay_logs(store)[0]) > Some(0);
    world.check(is_rekeyed, Promise::LastLockOutWins, "the new relay lacks the rekey");
    world.check_recovery()
}

/// Both sign a rekey of the same store to the same generation, and both calls succeed.
pub(super) fn two_devices_resume_at_once(world: &mut World) -> Flow {
    let store = world.create(0)?;
    let slot = world.stores[store].slot.unwrap();
    world.network.has_links = false;
    world.rest();
    world.lock_out_lists(&[0], false)?;
    world.sign_in_first(1, false)?;
    world.refresh(0)?;
    // Their lists of packs differ, and so their rekeys do.
    world.write(Some(0), store)?;
    let mut calls = Vec::new();
    for client in [0, 1] {
        calls.push(world.prepare_secure(client, slot, false)?);
    }
    let pause = world.random.pick(&[0, 20, 50, 100, 200, 400]);
    let calls = Vec::from_iter(calls.into_iter().map(|(node, call)| {
        let started = world.start(node, call);
        world.network.wait(pause);
        started
    }));
    calls.into_iter().try_for_each(|call| world.complete(call).map(drop))
}

fn a_device_signs_out_before_a_lock_out(world: &mut World) -> Flow {
    let store = world.create(0)?;
    world.write(Some(0), store)?;
    world.sign_out(0)?;
    world.sign_in(1)?;
    world.lock_out_lists(&[1], false)?;
    world.refresh(1)?;
    // The device goes offline before it can upload the data again.
    world.secure(1, world.stores[store].slot.unwrap(), false)?;
    world.check_recovery()
}

/// No writer comes after the second lock-out, so the key packs name the keys of the first.
fn a_reader_locks_out_twice(world: &mut World) -> Flow {
    let store = world.join(0, MemberRole::Reader)?;
    world.rest();
    world.lock_out(0, false)?;
    world.rest();
    world.write(None, store)?;
    world.wait(5 * SECOND);
    world.set_friend_online(false);
    world.lock_out(0, false)?;
    world.check_recovery()
}

fn a_lock_out_misses_a_note(world: &mut World) -> Flow {
    world.sign_in(1)?;
    world.set_offline(1, true);
    let store = world.create(1)?;
    world.write(Some(1), store)?;
    world.lock_out(0, false)?;
    world.finish()
}

/// Only the account's store has the rekey then.
fn a_relay_forgets_a_rekey(world: &mut World) -> Flow {
    let store = world.join(0, MemberRole::Writer)?;
    world.rest();
    world.set_friend_online(false);
    let backup = world.network.relays.clone();
    world.lock_out(0, false)?;
    world.sign_in(1)?;
    world.set_offline(0, true);
    world.network.relays = backup;
    world.reconnect();
    world.open(1, store)?;
    world.wait(5 * SECOND);
    world.check_secured(1);
    Ok(())
}

fn two_devices_lock_out_at_different_relays(world: &mut World) -> Flow {
    world.sign_in(1)?;
    for (client, count) in [(0, 2), (1, 1)] {
        world.set_offline(1 - client, true);
        world.network.relays[client].is_up = true;
        world.network.relays[1 - client].is_up = false;
        world.set_offline(client, false);
        (0..count).try_for_each(|_| world.lock_out(client, true))?;
        world.wait(MINUTE);
    }
    world.rest();
    world.check_signed_out();
    Ok(())
}

fn two_devices_lock_out_at_once(world: &mut World) -> Flow {
    world.sign_in(1)?;
    world.network.has_links = false;
    world.reconnect();
    // Both choose their generation within one second.
    world.wait(5 * SECOND - world.network.now % SECOND);
    let _ = world.lock_out_lists(&[0, 1], false);
    world.rest();
    world.check_signed_out();
    Ok(())
}

fn a_thief_has_the_owner(world: &mut World) -> Flow {
    let store = world.create(0)?;
    world.wait(5 * SECOND);
    world.steal(0)?;
    world.attack(store, Help::None)?;
    world.lock_out(0, false)?;
    world.write(Some(0), store)?;
    world.rest();
    world.attack(store, Help::None)?;
    world.attack(store, Help::Writing)?;
    world.rest();
    world.check_recovery()
}

fn a_thief_has_a_writer(world: &mut World) -> Flow {
    let store = world.join(0, MemberRole::Writer)?;
    world.rest();
    world.lock_out(0, false)?;
    world.steal(0)?;
    world.lock_out(0, false)?;
    world.write(None, store)?;
    world.rest();
    world.attack(store, Help::None)?;
    world.rest();
    world.check_friend();
    Ok(())
}

fn a_thief_has_the_join_of_a_removed_member(world: &mut World) -> Flow {
    let store = world.create(0)?;
    world.set_guest_role(0, store, Some(MemberRole::Writer))?;
    world.steal(0)?;
    world.set_guest_role(0, store, None)?;
    world.set_friend_online(false);
    world.lock_out(0, false)?;
    world.attack(store, Help::None)?;
    world.check_recovery()
}
