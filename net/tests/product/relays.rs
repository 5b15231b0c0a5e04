//! The ways to a relay: without a WebSocket, beside a hostile relay, and after its key has changed.

use gossipstore_core::{
    mailbox::{Action, AnswerHash},
    membership::SigningKey,
    replica::{Replica, Write},
};
use gossipstore_net::{MailboxState, Network as Path, Options, Status, SyncState, mailbox::HttpError};

use crate::{
    device::{Device, Request},
    network::{DAY, MINUTE, Network, Relay, SECOND},
};

const HONEST: usize = 0;
const HOSTILE: usize = 1;

const OWNER: usize = 0;
const NEWCOMER: usize = 1;

/// The reaction of the hostile relay to a request. It names the honest relay's key unless said
/// otherwise, so the device signs for both addresses alike.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Attack {
    /// Passes requests on, and flips a bit of the key pack in each list.
    FlipsBits,
    /// The same, and signs the result with its own key.
    SignsAgain,
    /// Passes reads on, and confirms uploads by itself.
    KeepsUploads,
    /// Passes all on, and drops the answers to uploads.
    DropsConfirmations,
    /// Passes reads on, and refuses uploads with this status.
    Refuses(u16),
    /// Sends each earlier request again with each new one.
    Replays,
}

#[test]
fn a_hostile_relay_that_poses_as_an_honest_one_does_no_harm_there() {
    use Attack::*;
    let refusals = [205, 403, 409, 413, 507].map(Refuses);
    let attacks = [FlipsBits, SignsAgain, KeepsUploads, DropsConfirmations, Replays];
    for attack in attacks.into_iter().chain(refusals) {
        for order in [[HOSTILE, HONEST], [HONEST, HOSTILE]] {
            for lag in [0, 150, 5 * SECOND] {
                let case = format!("{attack:?}, {order:?}, {lag} ms");
                let mut network = filled();
                network.relays[HONEST].lag = lag;
                attack_with(&mut network, attack);
                open(&mut network, NEWCOMER, &order);
                put(&mut network, NEWCOMER, "new");
                let honest = order.iter().position(|relay| *relay == HONEST).unwrap();
                let is_saved = |status: &Status| status.mailboxes[honest].state == MailboxState::Saved;
                assert!(wait_until(&mut network, NEWCOMER, is_saved), "{case}");
                assert_eq!(count_at_honest_relay(&network), 101, "{case}");
                network.wait(5 * MINUTE);
                assert_eq!(count_at_honest_relay(&network), 101, "{case}");
                assert_eq!(network.app(NEWCOMER).store.read(Replica::len), 101, "{case}");
            }
        }
    }
}

#[test]
fn an_address_that_keeps_the_uploads_for_another_relay_is_never_saved() {
    let mut network = filled();
    attack_with(&mut network, Attack::KeepsUploads);
    open(&mut network, OWNER, &[HOSTILE]);
    put(&mut network, OWNER, "new");
    assert!(!wait_until(&mut network, OWNER, |status| status.pending == 0));
}

#[test]
fn a_replayed_erasure_deletes_no_later_pack() {
    let mut network = filled();
    attack_with(&mut network, Attack::Replays);
    open(&mut network, OWNER, &[HOSTILE]);
    let mailboxes = network.app(OWNER).mailboxes.clone();
    let erased = network.call(OWNER, async move { mailboxes.erase(false).await });
    assert!(matches!(erased, Some(Ok(()))), "{erased:?}");
    put(&mut network, OWNER, "new");
    assert!(wait_until(&mut network, OWNER, |status| status.pending == 0));
    // The next poll makes it replay all requests, and nobody is left to refill the mailbox.
    let requests = network.devices[OWNER].line.requests;
    while network.devices[OWNER].line.requests == requests {
        network.step(u64::MAX);
    }
    assert_eq!(count_at_honest_relay(&network), 101);
}

#[test]
fn members_without_websockets_exchange_their_writes_within_seconds() {
    let mut network = filled();
    for device in [OWNER, NEWCOMER] {
        network.devices[device].line.blocks_sockets = true;
        open(&mut network, device, &[HONEST]);
    }
    network.wait(MINUTE);
    put(&mut network, NEWCOMER, "new");
    assert_eq!(network.app(NEWCOMER).store.status().sync, SyncState::Saving);
    network.wait(12 * SECOND);
    for device in [OWNER, NEWCOMER] {
        let status = network.app(device).store.status();
        assert_eq!((status.network, status.sync), (Path::Mailbox, SyncState::Saved));
        assert_eq!(network.app(device).store.read(Replica::len), 101);
    }

    network.relays[HONEST].is_up = false;
    put(&mut network, OWNER, "during the outage");
    network.wait(10 * MINUTE);
    let status = network.app(OWNER).store.status();
    assert_eq!((status.network, status.sync), (Path::Offline, SyncState::Offline));
    // It returns empty, and with another key.
    network.relays[HONEST] = Relay::new(7);
    network.wait(25 * SECOND);
    assert_eq!(network.app(OWNER).store.status().sync, SyncState::Saved);
    assert_eq!(count_at_honest_relay(&network), 102);
}

#[test]
fn a_lost_websocket_interrupts_no_upload() {
    let mut network = filled();
    network.relays[HONEST].lag = 2 * SECOND;
    open(&mut network, OWNER, &[HONEST]);
    // The write comes between two polls, so that its upload waits for no read.
    network.wait(MINUTE / 2);
    put(&mut network, OWNER, "new");
    network.wait(1_500);
    network.devices[OWNER].line.blocks_sockets = true;
    network.update_connections();
    assert_eq!(network.app(OWNER).store.status().sync, SyncState::Saving);
    network.wait(2 * SECOND);
    assert_eq!(network.app(OWNER).store.status().sync, SyncState::Saved);
}

/// Returns a store with 100 keys at the honest relay, and a newcomer. Both apps are closed.
fn filled() -> Network {
    let mut network = Network::new(0, 20_000 * DAY, vec![Relay::new(HONEST), Relay::new(HOSTILE)]);
    network.add_member(Options::new("store"));
    network.open(OWNER);
    (0..100).for_each(|number| put(&mut network, OWNER, &number.to_string()));
    network.add_member(Options::new("store"));
    network.wait(MINUTE);
    network.close(OWNER);
    network
}

fn attack_with(network: &mut Network, attack: Attack) {
    let mut seen = Vec::<Vec<u8>>::new();
    let sign = |request: &[u8], mut content: Vec<u8>| {
        let mut hash = AnswerHash::new(request);
        hash.update(&content);
        content.extend(hash.sign(&SigningKey::new(&[HOSTILE as u8; 32])).0);
        content
    };
    network.adversary = Some(Box::new(move |request: &Request, relays: &[Relay], now| {
        let pass_on = || relays[HONEST].respond(request, now);
        let is_upload = matches!(request.action(), Some(Action::Put(_)));
        let body = match &request.body {
            _ if request.relay == HONEST => return None,
            None => return Some(pass_on()),
            Some(body) => body,
        };
        Some(match attack {
            Attack::FlipsBits | Attack::SignsAgain => pass_on().map(|mut answer| {
                let signature = answer.split_off(answer.len() - 64);
                // The key pack comes first in the list.
                answer.get_mut(1_200).into_iter().for_each(|byte| *byte ^= 1);
                match attack {
                    Attack::SignsAgain => sign(body, answer),
                    _ => [answer, signature].concat(),
                }
            }),
            Attack::KeepsUploads if is_upload => Ok(sign(body, vec![0])),
            Attack::DropsConfirmations if is_upload => pass_on().and(Err(HttpError::no_response("dropped"))),
            Attack::Refuses(status) if is_upload => Err(HttpError {
                status: Some(status),
                reason: "forged".into(),
            }),
            Attack::Replays => {
                for earlier in &seen {
                    let _ = relays[HONEST].mailboxes.respond(earlier, now);
                }
                seen.push(body.clone());
                pass_on()
            }
            _ => pass_on(),
        })
    }));
}

/// Returns how many keys a new device of the owner reads from a copy of the honest relay.
fn count_at_honest_relay(network: &Network) -> usize {
    let relay = Relay {
        lag: 0,
        ..network.relays[HONEST].clone()
    };
    let mut visit = Network::new(1, network.now, vec![relay]);
    let options = network.devices[OWNER].options.clone();
    visit.devices.push(Device::new(options, [9; 32], network.now));
    visit.open(0);
    visit.wait(10 * SECOND);
    visit.app(0).store.read(Replica::len)
}

fn open(network: &mut Network, device: usize, relays: &[usize]) {
    network.devices[device].open(relays);
    network.update_connections();
}

fn put(network: &mut Network, device: usize, key: &str) {
    let write = Write::Put {
        key: key.into(),
        value: b"value"[..].into(),
        context: None,
    };
    let written = network.app(device).store.transact(vec![write]);
    network.call(device, written).unwrap().unwrap();
}

/// Returns whether the status of a device has become as wanted within ten minutes.
fn wait_until(network: &mut Network, device: usize, is_wanted: impl Fn(&Status) -> bool) -> bool {
    let end = network.now + 10 * MINUTE;
    while !is_wanted(&network.app(device).store.status()) {
        if !network.step(end) {
            return false;
        }
    }
    true
}
