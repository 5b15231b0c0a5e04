//! Every short sequence of calls on three devices of admins, each with and without a meeting before
//! it, and then every order in which their logs can reach a relay.

use gossipstore_core::{
    membership::{Log, Names, Role},
    roster::{Change, Roster},
    time::Timestamp,
};

use super::{NOW, add, id, invite, keys, owner};

/// The two devices of the owner, and the device of the admin Bob.
const LAPTOP: usize = 0;
const PHONE: usize = 1;
const ADMIN: usize = 2;

/// The members. Cat and Dan came by one invitation of Bob.
const BOB: u32 = 1;
const CAT: u32 = 2;
const DAN: u32 = 3;

const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

/// A call, and whether all devices meet before it.
type Step<'a> = (&'a (usize, Change), bool);

#[test]
fn all_orders_agree_and_no_removal_is_unasked_or_silently_undone() {
    check_sequences(2);
}

#[test]
#[ignore = "runs in the gate"]
fn all_orders_of_three_calls_agree() {
    check_sequences(3);
}

fn check_sequences(length: u32) {
    let mut laptop = owner();
    let ticket = invite(&mut laptop, Role::Writer, 1);
    let mut bob = add(&mut laptop, &ticket, BOB);
    laptop.apply(&Change::SetRole(id(BOB), Role::Admin), &[], NOW).unwrap();
    bob.merge(laptop.log().operations(), NOW).unwrap();
    let ticket = invite(&mut bob, Role::Writer, 2);
    add(&mut bob, &ticket, CAT);
    add(&mut bob, &ticket, DAN);
    let calls = [
        (LAPTOP, Change::Remove(vec![id(BOB)])),
        (LAPTOP, Change::SetRole(id(BOB), Role::Writer)),
        (LAPTOP, Change::SetRole(id(CAT), Role::Writer)),
        (LAPTOP, Change::Rekey(0)),
        (LAPTOP, Change::HandOver(id(BOB))),
        (PHONE, Change::Remove(vec![id(CAT)])),
        (PHONE, Change::Revoke(ticket.id())),
        (PHONE, Change::Rekey(1)),
        (PHONE, Change::SetRole(id(BOB), Role::Admin)),
        (ADMIN, Change::Remove(vec![id(CAT)])),
        (ADMIN, Change::SetRole(id(CAT), Role::Reader)),
        (ADMIN, Change::Rekey(2)),
    ];
    let choices = 2 * calls.len();
    // A meeting before the first call changes nothing.
    for number in (0..choices.pow(length)).step_by(2) {
        let digits = (0..length).map(|place| number / choices.pow(place) % choices);
        let steps = Vec::from_iter(digits.map(|digit| (&calls[digit / 2], digit % 2 == 1)));
        let open = |like: &Roster| {
            let mut device = Roster::open(like.membership().clone(), &[], None, NOW).unwrap();
            device.merge(bob.log().operations(), NOW).unwrap();
            device
        };
        check([&laptop, &laptop, &bob].map(open), &steps);
    }
}

fn check(mut devices: [Roster; 3], steps: &[Step<'_>]) {
    let mut is_removed = false;
    for (number, ((device, change), meets)) in steps.iter().enumerate() {
        if *meets {
            let all = merged(&devices, ORDERS[0]);
            devices
                .iter_mut()
                .for_each(|device| device.merge(all.operations(), NOW).unwrap());
        }
        let result = devices[*device].apply(change, &[], Timestamp(NOW.0 + 1_000 * (1 + number as u64)));
        is_removed |= result.is_ok() && *change == Change::Remove(vec![id(CAT)]);
    }
    let logs = ORDERS.map(|order| merged(&devices, order));
    let log = &logs[0];
    assert!(
        logs.iter()
            .all(|other| other.digest(Names::Omitted) == log.digest(Names::Omitted)),
        "{steps:?}"
    );
    assert_eq!(log.role(&keys(DAN).identity()), Some(Role::Writer), "{steps:?}");
    match log.member(&keys(CAT).identity()) {
        None => assert!(is_removed, "{steps:?}"),
        Some(cat) if is_removed => {
            let has_missed_meeting = steps[1..].iter().any(|(_, meets)| !meets);
            assert!(
                has_missed_meeting && log.undone_policies(cat).next().is_some(),
                "{steps:?}"
            );
        }
        Some(_) => {}
    }
}

/// Returns the log of a relay that each device visits twice.
fn merged(devices: &[Roster; 3], order: [usize; 3]) -> Log {
    let visit = |log: Log, at: &usize| log.merge(devices[*at].log().operations()).unwrap().unwrap_or(log);
    order.repeat(2).iter().fold(Log::clone(devices[order[0]].log()), visit)
}
