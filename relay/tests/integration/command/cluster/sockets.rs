//! Devices at different processes find and reach each other, and nobody else does.

use std::{
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream},
    thread,
};

use futures::future::join_all;
use gossipstore_core::mailbox::{Hints, ListHead, PackId, Wait, Watch};
use gossipstore_net::RelayState;
use gossipstore_relay_protocol::mailbox::ListDigest;
use libp2p::{Multiaddr, PeerId, identity::Keypair};

use super::{linked_device, parts::eventually, pass_write, query, start};
use crate::{
    command::{
        RelayProcess,
        admission::until,
        mailboxes::{Mailbox, list_all},
    },
    members::client::{Client, until_found},
};

fn address(process: &RelayProcess) -> (Multiaddr, PeerId) {
    (process.address.parse().unwrap(), process.identity().parse().unwrap())
}

async fn reachable_member(process: &RelayProcess, key: Keypair) -> Client {
    let mut member = Client::with_key(&address(process), key);
    member.reserve().await.unwrap();
    member.register_default("store").await;
    member
}

/// The next search of a device would come after this test's timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn twenty_pairs_on_different_processes_link_whether_they_arrive_in_turn_or_at_once() {
    let (processes, _data) = start(&[]);
    for is_at_once in [false, true] {
        let link = async |number: usize| {
            let open = |side: usize| {
                linked_device(
                    &processes[(number + side) % 3].address,
                    &format!("{is_at_once} {number}"),
                )
            };
            let first = open(0);
            if !is_at_once {
                until(&first, |status| status.relays[0].state == RelayState::Connected).await;
            }
            let pair = [first, open(1)];
            pass_write(&pair, "key").await;
            pair
        };
        join_all((0..20).map(link)).await;
    }
}

#[tokio::test]
async fn a_registration_is_confirmed_only_when_other_processes_see_it() {
    let ([one, other, _], data) = start(&[]);
    let slow =
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.5); RETURN new; END';
        CREATE TRIGGER slow BEFORE INSERT ON registrations FOR EACH ROW EXECUTE FUNCTION slow()";
    query(&data, slow);
    let mut seeker = Client::new(&address(&other));
    seeker.connect().await;
    let member = reachable_member(&one, Keypair::generate_ed25519()).await;
    assert_eq!(seeker.find("store").await, [member.peer()]);
}

#[tokio::test]
async fn a_stranger_gets_no_circuit_through_another_process() {
    let ([one, other, _], _data) = start(&[]);
    let mut member = reachable_member(&one, Keypair::generate_ed25519()).await;
    let mut stranger = Client::new(&address(&other));
    stranger.connect().await;
    stranger.register_default("another store").await;
    assert!(!stranger.reach(&mut member).await);
    assert_eq!(stranger.find("store").await, [member.peer()]);
    assert!(stranger.reach(&mut member).await);
}

#[tokio::test]
async fn the_inner_port_refuses_a_caller_without_the_key_and_a_recorded_request() {
    let ([one, other, _], data) = start(&[]);
    let mut member = reachable_member(&one, Keypair::generate_ed25519()).await;
    let inner = query(&data, "SELECT address FROM processes JOIN reservations ON id = process");

    // An eavesdropper poses as the member's process, and gets the answer to a real challenge.
    let eavesdropper = TcpListener::bind("127.0.0.1:0").unwrap();
    let posed = eavesdropper.local_addr().unwrap();
    query(
        &data,
        &format!("UPDATE processes SET address = '{posed}' WHERE address = '{inner}'"),
    );
    let challenged = move || {
        let mut stream = TcpStream::connect(&inner).unwrap();
        let mut challenge = [0; 32];
        stream.read_exact(&mut challenge).unwrap();
        (stream, challenge)
    };
    let record = move || {
        let mut victim = eavesdropper.accept().unwrap().0;
        let (mut control, challenge) = challenged();
        victim.write_all(&challenge).unwrap();
        let mut length = [0; 2];
        victim.read_exact(&mut length).unwrap();
        let mut rest = vec![0; usize::from(u16::from_be_bytes(length)) + 32];
        victim.read_exact(&mut rest).unwrap();
        let request = [&length[..], &rest].concat();
        let is_answered = |stream: &mut TcpStream, request: &[u8]| {
            stream.write_all(request).unwrap();
            stream.read(&mut [0]).is_ok_and(|count| count > 0)
        };
        let unsigned = [&request[..request.len() - 32], &[0; 32]].concat();
        let mut outcomes = Vec::from([is_answered(&mut control, &request)]);
        outcomes.extend([&request[..], &unsigned, &[0; 34]].map(|request| is_answered(&mut challenged().0, request)));
        outcomes
    };
    let recording = thread::spawn(record);
    let mut caller = Client::new(&address(&other));
    caller.connect().await;
    caller.find("store").await;
    assert!(!caller.reach(&mut member).await);
    assert_eq!(recording.join().unwrap(), [true, false, false, false]);
}

#[tokio::test]
async fn the_newest_reservation_wins_and_ends_the_connection_at_the_former_process() {
    let ([one, other, third], _data) = start(&[]);
    let key = Keypair::generate_ed25519();
    let mut old = reachable_member(&one, key.clone()).await;
    let mut new = reachable_member(&other, key).await;
    old.until_disconnected().await;
    let mut caller = Client::new(&address(&third));
    caller.connect().await;
    assert_eq!(caller.find("store").await, [new.peer()]);
    assert!(caller.reach(&mut new).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_is_found_until_it_leaves_or_its_process_falls_silent() {
    let ([one, other, _], data) = start(&[]);
    let mut member = reachable_member(&one, Keypair::generate_ed25519()).await;
    let (peer, seeker) = ([member.peer()], address(&other));
    let written = || query(&data, "SELECT xmin FROM registrations");
    let before = written();
    member.register_default("store").await;
    assert_eq!(written(), before, "a renewal writes nothing");

    one.signal("-STOP");
    until_found(&seeker, "store", &[]).await;
    one.signal("-CONT");
    until_found(&seeker, "store", &peer).await;
    drop(member);
    until_found(&seeker, "store", &[]).await;
    eventually(|| query(&data, "SELECT count(*) FROM reservations") == "0");
}

#[tokio::test]
async fn newcomers_to_a_large_store_get_different_samples() {
    let ([one, ..], _data) = start(&[]);
    let mut members = Vec::new();
    for _ in 0..12 {
        members.push(reachable_member(&one, Keypair::generate_ed25519()).await);
    }
    let mut found = std::collections::HashSet::new();
    for _ in 0..500 {
        let (sample, _) = members[0].discover(Some("store"), None, Some(8)).await.unwrap();
        assert_eq!(sample.len(), 8);
        found.extend(sample);
    }
    assert!(found.len() > 8 && !found.contains(&members[0].peer()));
}

#[tokio::test]
async fn a_change_reaches_the_waiting_devices_of_each_process_and_a_gap_is_reported() {
    let (processes, data) = start(&[]);
    let mut mailboxes = Vec::new();
    for process in &processes {
        mailboxes.push(Mailbox::at(process, 1).await);
    }
    let tag = ListHead::split(&mailboxes[0].send(list_all()).await.unwrap())
        .unwrap()
        .0
        .tag;
    // A state has only the first half of the ids.
    let id_of = |pack: u128| pack << 64;
    let state_of = |pack: u128| {
        [PackId(id_of(pack).to_be_bytes())]
            .into_iter()
            .collect::<ListDigest>()
            .state(ListDigest::default())
    };
    // A process may still have to tell of an earlier state.
    let wait_until = async |mailbox: &Mailbox, mut state, is_done: &dyn Fn(&Hints) -> bool| loop {
        let watches = vec![Watch { tag, state }];
        let hints = mailbox.wait(Wait { age: 0, watches }).await;
        assert!(hints != Hints::default(), "the wait has run out");
        if is_done(&hints) {
            break;
        }
        state = hints.changed[0].state;
    };
    for pack in 2..=6 {
        let changed = [Watch {
            tag,
            state: state_of(pack),
        }];
        let is_new = |hints: &Hints| hints.changed == changed;
        let waits = mailboxes
            .iter()
            .map(|mailbox| wait_until(mailbox, state_of(pack - 1), &is_new));
        let replaced = [id_of(pack - 1)];
        tokio::join!(
            join_all(waits),
            mailboxes[pack as usize % 3].put_whole(id_of(pack), &replaced, b"pack", b"")
        );
    }

    let cut = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE datname = current_database() AND query LIKE '%pg_notify%' AND pid <> pg_backend_pid()";
    query(&data, cut);
    join_all(
        mailboxes
            .iter()
            .map(|mailbox| wait_until(mailbox, state_of(6), &|hints| hints.is_unknown)),
    )
    .await;
}
