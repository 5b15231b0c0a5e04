use std::collections::HashSet;

use futures::{StreamExt as _, future::select};
use gossipstore_core::membership::Secret;
use libp2p::{Swarm, swarm::SwarmEvent};
use rand::SeedableRng as _;

use super::*;
use crate::{link::channels::ChannelEvent, memory_swarm};

const STORE: StoreKey = StoreKey(0);

fn rng_for(peer: &PeerId) -> StdRng {
    StdRng::from_seed(*blake3::hash(&peer.to_bytes()).as_bytes())
}

/// Makes the links of a member of the store with this name.
fn links(store: &str, local: PeerId) -> Links {
    let mut links = Links::new(local, KnownRelays::default(), rng_for(&local), Environment::default());
    links.add_store(STORE, prover(store));
    links
}

fn prover(store: &str) -> Prover {
    Secret::from_name(store).discovery("list").prover()
}

struct Side {
    swarm: Swarm<Links>,
    address: Multiaddr,
    connected: HashSet<ConnectionId>,
    opened: Option<ConnectionId>,
    is_refused: bool,
    messages: Vec<Vec<u8>>,
}

impl Side {
    fn new() -> Self {
        Self::of("links")
    }

    fn of(store: &str) -> Self {
        let (swarm, address) = memory_swarm::swarm(|peer| links(store, peer));
        Self {
            swarm,
            address,
            connected: HashSet::new(),
            opened: None,
            is_refused: false,
            messages: Vec::new(),
        }
    }

    fn on_event(&mut self, event: SwarmEvent<(PeerId, LinkEvent)>) {
        match event {
            SwarmEvent::ConnectionEstablished {
                peer_id, connection_id, ..
            } => {
                self.connected.insert(connection_id);
                self.swarm.behaviour_mut().open(STORE, peer_id);
            }
            SwarmEvent::ConnectionClosed { connection_id, .. } => {
                self.connected.remove(&connection_id);
            }
            SwarmEvent::Behaviour((_, LinkEvent::RouteChanged(route))) => self.opened = Some(route.connection),
            SwarmEvent::Behaviour((_, LinkEvent::Channel(_, ChannelEvent::Refused))) => self.is_refused = true,
            SwarmEvent::Behaviour((_, LinkEvent::Gossip { message, .. })) => self.messages.push(message),
            _ => {}
        }
    }

    /// Returns whether there is exactly one connection, with an open link.
    fn is_linked(&self) -> bool {
        self.connected.len() == 1 && self.opened.is_some_and(|opened| self.connected.contains(&opened))
    }

    fn gossip(&mut self, message: &[u8]) {
        let member = *self.swarm.connected_peers().next().expect("a link is open");
        self.swarm.behaviour_mut().gossip(STORE, member, message.to_vec());
    }
}

async fn until(sides: &mut [Side; 2], description: &str, condition: impl Fn(&[Side; 2]) -> bool) {
    let waited = tokio::time::timeout(std::time::Duration::from_secs(5), async {
        while !condition(sides) {
            let [one, other] = sides;
            let event = select(one.swarm.select_next_some(), other.swarm.select_next_some()).await;
            match event {
                futures::future::Either::Left((event, _)) => one.on_event(event),
                futures::future::Either::Right((event, _)) => other.on_event(event),
            }
        }
    });
    waited
        .await
        .unwrap_or_else(|_| panic!("timed out while waiting for: {description}"));
}

#[test]
fn refuses_a_circuit_to_a_relay() {
    let (local, relay) = (PeerId::random(), PeerId::random());
    let mut links = Links::new(local, KnownRelays::of(relay), rng_for(&local), Environment::default());
    for (path, is_accepted) in [
        (Some(PeerPath::Direct), true),
        (Some(PeerPath::Relayed), false),
        (None, false),
    ] {
        assert_eq!(links.accept(&relay, path, true).is_ok(), is_accepted);
    }
}

#[tokio::test]
async fn keeps_one_link_when_two_members_dial_each_other_at_once() {
    for _ in 0..20 {
        let mut sides = [Side::new(), Side::new()];
        let addresses = [sides[1].address.clone(), sides[0].address.clone()];
        for (side, address) in sides.iter_mut().zip(addresses) {
            side.swarm.dial(address).unwrap();
        }
        until(&mut sides, "one link", |[one, other]| {
            one.is_linked() && other.is_linked()
        })
        .await;
        for (index, side) in sides.iter_mut().enumerate() {
            side.gossip(&[index as u8]);
        }
        until(&mut sides, "both messages", |[one, other]| {
            one.messages == [[1]] && other.messages == [[0]]
        })
        .await;
    }
}

#[tokio::test]
async fn a_second_dial_replaces_the_older_connection() {
    let mut sides = [Side::new(), Side::new()];
    let address = sides[1].address.clone();
    sides[0].swarm.dial(address.clone()).unwrap();
    until(&mut sides, "one link", |[one, other]| {
        one.is_linked() && other.is_linked()
    })
    .await;
    let first = sides[0].opened;
    sides[0].swarm.dial(address).unwrap();
    until(&mut sides, "another link", |[one, other]| {
        one.opened != first && one.is_linked() && other.is_linked()
    })
    .await;
    sides[1].gossip(b"still here");
    until(&mut sides, "the message", |[one, _]| one.messages == [b"still here"]).await;
}

#[tokio::test]
async fn closes_the_connection_to_a_member_of_another_store() {
    let mut sides = [Side::of("ours"), Side::of("theirs")];
    let address = sides[1].address.clone();
    sides[0].swarm.dial(address).unwrap();
    until(&mut sides, "a refusal", |[one, other]| {
        one.is_refused || other.is_refused
    })
    .await;
    until(&mut sides, "the connection to be closed", |sides| {
        sides.iter().all(|side| side.connected.is_empty())
    })
    .await;
    assert!(sides.iter().all(|side| side.opened.is_none()));
}

/// Adds circuits to new members. Returns the member of connection 0.
fn add_circuits(links: &mut Links, count: usize, is_outbound: bool) -> PeerId {
    let members = Vec::from_iter((0..count).map(|_| PeerId::random()));
    for (index, member) in members.iter().enumerate() {
        links.add(
            *member,
            ConnectionId::new_unchecked(index),
            Some(PeerId::random()),
            is_outbound,
        );
    }
    members[0]
}

#[tokio::test]
async fn refuses_connections_above_the_limit() {
    let mut full = links("links", PeerId::random());
    let linked = add_circuits(&mut full, LINKS_MAX, true);
    for path in [Some(PeerPath::Direct), None] {
        let refused = full.accept(&PeerId::random(), path, true).err().unwrap();
        assert!(matches!(refused.downcast::<Denied>(), Ok(Denied::Full)));
    }
    assert!(
        full.accept(&linked, Some(PeerPath::Direct), true).is_ok(),
        "a better connection to a linked member is accepted"
    );
    let redundant = full.accept(&linked, None, true).err().unwrap();
    assert!(matches!(redundant.downcast::<Denied>(), Ok(Denied::Redundant)));
}

#[test]
fn unauthenticated_connections_do_not_take_the_slots_of_members() {
    let mut busy = links("links", PeerId::random());
    let one = add_circuits(&mut busy, UNAUTHENTICATED_MAX, false);
    let mut accepts = |dialled| busy.accept(&PeerId::random(), Some(PeerPath::Relayed), dialled).is_ok();
    assert!(!accepts(false), "another unauthenticated connection is refused");
    assert!(accepts(true), "an outgoing connection is accepted");
    busy.on_connection_handler_event(one, ConnectionId::new_unchecked(0), FromHandler::Opened([0; 8]));
    assert!(busy.accept(&PeerId::random(), Some(PeerPath::Relayed), false).is_err());
    let mut channels = Channels::new(&one, &busy.local);
    channels.add_store(STORE, &prover("links"));
    channels.open(STORE);
    let open = FromHandler::Received(channels.next_frame().unwrap());
    busy.on_connection_handler_event(one, ConnectionId::new_unchecked(0), open);
    assert!(busy.accept(&PeerId::random(), Some(PeerPath::Relayed), false).is_ok());
}

#[test]
fn keeps_the_connection_of_the_lower_peer_id_while_it_answers() {
    for is_outbound in [true, false].repeat(10) {
        let mut links = links("links", PeerId::random());
        let member = add_circuits(&mut links, 1, is_outbound);
        let is_from_lower = is_outbound == (links.local < member);
        assert_eq!(
            links.accept(&member, Some(PeerPath::Relayed), !is_outbound).is_err(),
            is_from_lower
        );
        links.set_unresponsive(member, ConnectionId::new_unchecked(0), true);
        assert!(links.accept(&member, Some(PeerPath::Relayed), !is_outbound).is_ok());
    }
}
