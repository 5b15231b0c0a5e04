//! Attacks on the membership log that need exact bytes. `net/tests/product` has the others.

use std::sync::Arc;

use gossipstore_core::{
    id::Peer,
    mailbox::{ListHead, LogOffer},
    membership::{
        Act, Body, Draft, Keys, LogError, Membership, Names, Operation, OperationId, Role, Secret, Sender, Target,
        Terms, Ticket, read_operations,
    },
    roster::{RelayLog, Roster},
    time::Timestamp,
    wire::{LogFrame, Message, PartKind},
};

const NOW: Timestamp = Timestamp(1_000_000);

fn owner() -> Roster {
    Roster::open(Membership::of_owner(Secret::new([0; 32])), &[], None, NOW).unwrap()
}

fn keys(number: u8) -> Keys {
    Keys::of_member(&Secret::new([number; 32]), None)
}

fn invite(admin: &mut Roster, role: Role, uses: u32, expires: u64) -> (OperationId, Ticket) {
    let ticket = admin.invite(Terms { role, uses, expires }, NOW).unwrap();
    (admin.log().operations().last().unwrap().id, ticket)
}

/// Returns the key and the join of a newcomer.
fn application(roster: &Roster, keys: &Keys, (id, ticket): &(OperationId, Ticket)) -> [Arc<Operation>; 2] {
    let store = roster.log().owner();
    [
        keys.key_operation(store),
        Draft::new(keys.identity(), Body::Join(*id)).sign(&ticket.keys().signing, store),
    ]
}

fn name(roster: &Roster, keys: &Keys, counter: u64) -> Arc<Operation> {
    Draft::new(keys.identity(), Body::Name(counter, Vec::new())).sign(&keys.pair.signing, roster.log().owner())
}

#[test]
fn nobody_gets_a_role_while_its_key_is_withheld() {
    let mut owner = owner();
    let (writers, admin) = (
        invite(&mut owner, Role::Writer, 9, u64::MAX),
        invite(&mut owner, Role::Admin, 1, u64::MAX),
    );
    let [key, appointment] = application(&owner, &keys(1), &admin);
    let [hidden_key, hidden_join] = application(&owner, &keys(2), &writers);
    let target = Target {
        member: hidden_key.id,
        role: Some(Role::Admin),
        name: OperationId::default(),
    };
    let change = Body::Change(
        Act {
            appointment: appointment.id,
            number: 0,
        },
        Some(target),
        Vec::new(),
    );
    let change = Draft::new(key.id, change).sign(&keys(1).pair.signing, owner.log().owner());
    owner
        .merge(&[key, appointment, hidden_join.clone(), change.clone()], NOW)
        .unwrap();
    let admin = gossipstore_core::id::MemberId::of(&keys(1).identity());
    owner.set_role(admin, None, &[], NOW).unwrap();
    owner.revoke(&writers.0, &[], NOW).unwrap();
    owner.merge(&[hidden_key, hidden_join, change], NOW).unwrap();
    assert_eq!(owner.log().role(&keys(2).identity()), None);
}

#[test]
fn a_forged_join_does_not_vouch_for_an_expired_invitation() {
    let (mut owner, late) = (owner(), keys(1));
    let (open, expired) = (
        invite(&mut owner, Role::Writer, 9, u64::MAX),
        invite(&mut owner, Role::Admin, 1, 2_000),
    );
    let mut forged = application(&owner, &late, &open)[1].bytes().to_vec();
    *forged.last_mut().unwrap() ^= 1;
    let [key, join] = application(&owner, &late, &expired);
    let close = Body::Change(
        Act {
            appointment: join.id,
            number: 0,
        },
        None,
        vec![open.0],
    );
    let close = Draft::new(key.id, close).sign(&late.pair.signing, owner.log().owner());
    let offered = [key, read_operations(&forged).unwrap().remove(0), join, close];
    assert_eq!(
        owner
            .log()
            .merge(&offered, Sender::Peer(late.credential()), 3_000)
            .err(),
        Some(LogError::Signature)
    );
}

#[test]
fn repeated_joins_take_bounded_room_and_block_no_other_invitation() {
    let mut owner = owner();
    let (id, ticket) = invite(&mut owner, Role::Writer, 1_000, u64::MAX);
    let (store, signing) = (owner.log().owner(), ticket.keys().signing);
    let join = |number: u128| {
        Draft {
            seen: vec![OperationId(number.to_be_bytes())],
            ..Draft::new(store, Body::Join(id))
        }
        .sign(&signing, store)
    };
    owner.merge(&Vec::from_iter((0..3_000).map(join)), NOW).unwrap();
    assert_eq!(owner.log().operations().len(), 2 + 1_064);
    owner.close_finished(&[], NOW);
    assert_eq!(owner.log().operations().len(), 2 + 2 + 1);
    let next = invite(&mut owner, Role::Writer, 1, u64::MAX);
    let merged = owner
        .log()
        .merge(&application(&owner, &keys(1), &next), Sender::Unknown, 0);
    assert_eq!(merged.unwrap().unwrap().role(&keys(1).identity()), Some(Role::Writer));
}

#[test]
fn a_flood_of_names_changes_a_log_seldom_and_holds_up_no_visit() {
    let (mut owner, reader) = (owner(), keys(1));
    let invitation = invite(&mut owner, Role::Reader, 1, u64::MAX);
    owner.merge(&application(&owner, &reader, &invitation), NOW).unwrap();
    owner.connect(Peer(1), reader.credential(), NOW);
    let changes_log = |counter: &u64| {
        let before = owner.log().digest(Names::Included);
        owner.receive(
            Peer(1),
            Message::Log(LogFrame::Part(
                PartKind::Push,
                name(&owner, &reader, *counter).bytes(),
                false,
            )),
            NOW,
        );
        owner.log().digest(Names::Included) != before
    };
    assert_eq!((0..100).filter(changes_log).count(), 20);

    // The relay has another name at each answer.
    let (mut known, relay) = (
        RelayLog::default(),
        owner.log().merge(&[name(&owner, &reader, 200)], Sender::Unknown, 0),
    );
    let (relay, (ids, _)) = (relay.unwrap().unwrap(), known.offer(&owner).unwrap());
    let operations = &relay.encode(&ids, Names::Included);
    let offer = Some(LogOffer {
        ids: relay.ids(Names::Included),
        operations,
    });
    let head = ListHead {
        under_notice: Vec::new(),
        is_unchanged: false,
        has_files: false,
        time: 0,
        log: relay.digest(Names::Included),
        denied_by: None,
        offer,
    };
    known.on_answer(&head, &mut owner, NOW).unwrap();
    assert!(!known.needs_exchange(&owner));
}

#[test]
fn a_device_with_another_log_does_not_revive_a_revoked_link() {
    let (mut laptop, mut phone) = (owner(), owner());
    let readers = [&mut laptop, &mut phone].map(|device| invite(device, Role::Reader, 9, u64::MAX));
    laptop.merge(&application(&laptop, &keys(1), &readers[0]), NOW).unwrap();
    let [revoked, new] = [&mut laptop, &mut phone].map(|device| invite(device, Role::Reader, 0, u64::MAX));
    assert!(revoked.0 != new.0 && revoked.1 != new.1);
}
