//! A hostile peer: a plain libp2p swarm that dials a member through the relay, opens the streams of
//! a member and writes arbitrary bytes. With the secrets of a member, it can act as that member.

#![allow(unreachable_code, reason = "`derive(NetworkBehaviour)` forwards events of type `!`")]

use futures::{AsyncReadExt as _, AsyncWriteExt as _, StreamExt as _, io::WriteHalf};
use gossipstore_core::{
    causality::{Event, Key, Kind, Op, Txn},
    id::{AuthorId, MemberId, PresenceHost, PresenceId},
    membership::{Credential, Keys, Membership, Proof, Purpose, Role, Secret},
    roster::Envelope,
    time::Hlc,
    wire::{AuthorTable, Base, Hello, HelloFlags, Presence, Tag},
};
use libp2p::{
    Multiaddr, PeerId, Swarm, Transport as _,
    core::{transport::OrTransport, upgrade::Version},
    identity::Keypair,
    multiaddr::Protocol,
    noise, relay,
    swarm::{Config, NetworkBehaviour, StreamProtocol, SwarmEvent},
    tcp, websocket, yamux,
};
use tokio::sync::mpsc;

use super::support::{Member, RunningRelay, TIMEOUT};

pub(crate) const SYNC: StreamProtocol = StreamProtocol::new("/gossipstore/sync/1");
const GOSSIP: StreamProtocol = StreamProtocol::new("/gossipstore/gossip/1");

/// The channel of the attacked store.
const CHANNEL: u8 = 1;
const OPEN: u8 = 36;
pub(crate) const ACCEPT: u8 = 37;
pub(crate) const CLOSE: u8 = 38;

#[derive(NetworkBehaviour)]
struct Behaviour {
    relay: relay::client::Behaviour,
    stream: libp2p_stream::Behaviour,
}

/// An event in the hostile peer's network.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum HostileEvent {
    Connected,
    /// The victim has sent a gossip message.
    Gossip,
    Disconnected,
}

pub(crate) struct HostilePeer {
    membership: Membership,
    keys: Keys,
    /// The roles that it reports: its own, and the victim's.
    pub(crate) roles: [Role; 2],
    local: PeerId,
    pub(crate) victim: PeerId,
    /// The frames of the victim, each with the number of its channel.
    pub(crate) frames: mpsc::UnboundedReceiver<Vec<u8>>,
    /// The direction of the victim's stream that carries acknowledgements.
    pub(crate) ack_streams: mpsc::UnboundedReceiver<WriteHalf<libp2p::Stream>>,
    pub(crate) own_proof: Proof,
    /// Empty if the victim has refused the channel.
    pub(crate) their_proof: Vec<u8>,
    pub(crate) control: libp2p_stream::Control,
    events: mpsc::UnboundedReceiver<HostileEvent>,
    /// Its stream for gossip, once it is open.
    gossip: Option<libp2p::Stream>,
}

impl HostilePeer {
    /// Connects to the only peer of `friend`. The hostile peer is the owner of `store`.
    pub(crate) async fn attack(store: &str, relay: &RunningRelay, friend: &Member) -> Self {
        Self::attack_as(Membership::of_owner(Secret::from_name(store), store), relay, friend).await
    }

    /// Like [`Self::attack`], with the secrets of any member.
    pub(crate) async fn attack_as(membership: Membership, relay: &RunningRelay, friend: &Member) -> Self {
        friend.until_in_sync_with(1).await;
        let victim = friend.handle.status().peers[0].id.parse::<PeerId>().unwrap();
        let mut swarm = swarm(&victim);

        let local = *swarm.local_peer_id();
        let mut control = swarm.behaviour().stream.new_control();
        let mut theirs = control.accept(SYNC).unwrap();
        let mut their_gossip = control.accept(GOSSIP).unwrap();
        let (frame_sender, frames) = mpsc::unbounded_channel();
        let (ack_sender, ack_streams) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            // Reads the frames of the victim, as a member would.
            while let Some((_, stream)) = theirs.next().await {
                let (mut stream, writing) = stream.split();
                let _ = ack_sender.send(writing);
                let frame_sender = frame_sender.clone();
                tokio::spawn(async move {
                    let _link_id = read_frame(&mut stream).await;
                    while let Some(frame) = read_frame(&mut stream).await {
                        let _ = frame_sender.send(frame);
                    }
                });
            }
        });
        let circuit = relay
            .address
            .parse::<Multiaddr>()
            .unwrap()
            .with(Protocol::P2pCircuit)
            .with(Protocol::P2p(victim));
        swarm.dial(circuit).unwrap();
        let (sender, events) = mpsc::unbounded_channel();
        let gossip_sender = sender.clone();
        tokio::spawn(async move {
            while let Some((_, mut stream)) = their_gossip.next().await {
                let gossip_sender = gossip_sender.clone();
                tokio::spawn(async move {
                    let mut buffer = [0; 1024];
                    while stream.read(&mut buffer).await.is_ok_and(|count| count > 0) {
                        let _ = gossip_sender.send(HostileEvent::Gossip);
                    }
                });
            }
        });
        tokio::spawn(async move {
            loop {
                let event = match swarm.select_next_some().await {
                    SwarmEvent::ConnectionEstablished { peer_id, .. } if peer_id == victim => HostileEvent::Connected,
                    SwarmEvent::ConnectionClosed { peer_id, .. } if peer_id == victim => HostileEvent::Disconnected,
                    _ => continue,
                };
                if sender.send(event).is_err() {
                    return;
                }
            }
        });
        let mut hostile = Self {
            keys: membership.keys(),
            membership,
            roles: [Role::Admin; 2],
            local,
            victim,
            frames,
            ack_streams,
            own_proof: Proof::default(),
            their_proof: Vec::new(),
            control,
            events,
            gossip: None,
        };
        hostile.until(HostileEvent::Connected).await;
        hostile
    }

    /// Attacks as a member, until the victim has two peers: the hostile one and the friend. Returns
    /// the stream for sending frames.
    pub(crate) async fn join(
        store: &str,
        relay: &RunningRelay,
        friend: &Member,
        victim: &Member,
    ) -> (Self, libp2p::Stream) {
        let (hostile, stream) = Self::join_without_waiting(store, relay, friend).await;
        victim
            .until_status("the hostile peer", |status| status.peers.len() == 2)
            .await;
        (hostile, stream)
    }

    /// Like [`Self::join`], for a victim in another process.
    pub(crate) async fn join_without_waiting(
        store: &str,
        relay: &RunningRelay,
        friend: &Member,
    ) -> (Self, libp2p::Stream) {
        let mut hostile = Self::attack(store, relay, friend).await;
        let stream = hostile.open_stream_as_member().await;
        (hostile, stream)
    }

    pub(crate) async fn until(&mut self, expected: HostileEvent) {
        let event = async { while self.events.recv().await.expect("the swarm is running") != expected {} };
        tokio::time::timeout(TIMEOUT, event)
            .await
            .unwrap_or_else(|_| panic!("timed out while waiting for {expected:?}"));
    }

    /// Opens the stream for frames, and sends the id of the link.
    pub(crate) async fn open_stream(&mut self) -> libp2p::Stream {
        let mut stream = self.control.open_stream(self.victim, SYNC).await.unwrap();
        stream.write_all(&with_length(8, &[7; 8])).await.unwrap();
        stream
    }

    /// Asks for a channel. Returns the kind of the victim's answer, and the proof in it. No other
    /// channel may be mentioned before.
    pub(crate) async fn open_channel(&mut self, stream: &mut libp2p::Stream, id: u8, proof: &Proof) -> (u8, Vec<u8>) {
        let open = [&[0, OPEN, id][..], proof].concat();
        stream.write_all(&with_length(open.len() as u32, &open)).await.unwrap();
        stream.flush().await.unwrap();
        let answer = async {
            loop {
                match &self.frames.recv().await.expect("the swarm is running")[..] {
                    [0, kind @ (ACCEPT | CLOSE), channel, proof @ ..] if *channel == id => {
                        return (*kind, proof.into());
                    }
                    [0, OPEN | ACCEPT | CLOSE, ..] | [2..=u8::MAX, ..] => {
                        panic!("the victim has named another channel")
                    }
                    _ => {}
                }
            }
        };
        tokio::time::timeout(TIMEOUT, answer).await.expect("the victim answers")
    }

    /// Returns the proof of this peer for the victim.
    pub(crate) fn prove(&self, membership: &Membership) -> Proof {
        membership
            .discovery
            .prover()
            .prove(&self.local.to_bytes(), &self.victim.to_bytes())
    }

    /// Waits until the victim disconnects. It must not have gossiped anything to the hostile peer.
    pub(crate) async fn until_rejected(&mut self) {
        let event = async {
            loop {
                match self.events.recv().await.expect("the swarm is running") {
                    HostileEvent::Disconnected => break,
                    HostileEvent::Gossip => panic!("the victim gossiped to the hostile peer"),
                    HostileEvent::Connected => {}
                }
            }
        };
        tokio::time::timeout(TIMEOUT, event)
            .await
            .expect("the victim disconnects");
    }

    /// Opens the streams of a member and performs the handshake.
    pub(crate) async fn open_stream_as_member(&mut self) -> libp2p::Stream {
        self.gossip = Some(self.control.open_stream(self.victim, GOSSIP).await.unwrap());
        let mut stream = self.open_stream().await;
        self.own_proof = self.prove(&self.membership);
        let own_proof = self.own_proof;
        (_, self.their_proof) = self.open_channel(&mut stream, CHANNEL, &own_proof).await;
        let Credential { identity, key } = self.keys.credential();
        let signed = [&identity.0[..], &self.local.to_bytes()].concat();
        let signature = self
            .keys
            .pair
            .signing
            .sign(Purpose::Link, self.membership.first_owner(), &signed);
        // IDENTITY, the LOG of an empty log, and an empty answer to the victim's IDS.
        let frames = [
            [&[27][..], &identity.0, &key.0, &signature.0].concat(),
            [&[32][..], &[0; 33], &self.roles.map(|role| role as u8)].concat(),
            vec![34, 2],
        ];
        let frames = frames.map(|bytes| frame(bytes.len() as u32, &bytes)).concat();
        // The victim may have refused the proof.
        if stream.write_all(&frames).await.is_ok() {
            let _ = stream.flush().await;
        }
        stream
    }

    /// Returns an author id of this member.
    pub(crate) fn author(&self, number: u32) -> AuthorId {
        let mut author = [7; 16];
        author[..4].copy_from_slice(&number.to_be_bytes());
        author[8..].copy_from_slice(&MemberId::of(&self.keys.identity()).0);
        AuthorId(author)
    }

    /// Signs and gossips a message. Does nothing if the victim has disconnected.
    pub(crate) async fn gossip(&mut self, message: &[u8]) {
        self.gossip_as(MemberId::of(&self.keys.identity()), message).await;
    }

    /// Like [`Self::gossip`], in the name of any member.
    pub(crate) async fn gossip_as(&mut self, member: MemberId, message: &[u8]) {
        let envelope = Envelope::sign(
            [message],
            member,
            &self.keys.pair.signing,
            self.membership.first_owner(),
        );
        let stream = self.gossip.as_mut().expect("the stream is open");
        let message = [&[0; 8][..], &envelope[..]].concat();
        if stream.write_all(&frame(message.len() as u32, &message)).await.is_ok() {
            let _ = stream.flush().await;
        }
    }
}

/// Returns a swarm whose peer id is the lower one, so that it may open odd channels.
fn swarm(victim: &PeerId) -> Swarm<Behaviour> {
    let is_lower = |keypair: &Keypair| keypair.public().to_peer_id().to_bytes() < victim.to_bytes();
    let keypair = std::iter::repeat_with(Keypair::generate_ed25519)
        .find(is_lower)
        .unwrap();
    let (circuits, relay) = relay::client::new(keypair.public().to_peer_id());
    let sockets = websocket::Config::new(tcp::tokio::Transport::new(tcp::Config::default()));
    let noise = noise::Config::new(&keypair).unwrap();
    let circuits = circuits
        .upgrade(Version::V1Lazy)
        .authenticate(noise.clone().with_prologue(b"gossipstore 1 member".into()))
        .multiplex(yamux::Config::default());
    let sockets = sockets
        .upgrade(Version::V1Lazy)
        .authenticate(noise)
        .multiplex(yamux::Config::default());
    let transport = OrTransport::new(circuits.boxed(), sockets.boxed())
        .map(|either, _| either.into_inner())
        .boxed();
    let behaviour = Behaviour {
        relay,
        stream: libp2p_stream::Behaviour::new(),
    };
    let config = Config::with_tokio_executor().with_idle_connection_timeout(TIMEOUT);
    Swarm::new(transport, behaviour, keypair.public().to_peer_id(), config)
}

/// Sends a frame of the attacked store.
pub(crate) async fn send(stream: &mut libp2p::Stream, bytes: &[u8]) {
    stream.write_all(&frame(bytes.len() as u32, bytes)).await.unwrap();
    stream.flush().await.unwrap();
}

/// Returns a frame or a gossip message of the attacked store that claims to have `length` bytes.
pub(crate) fn frame(length: u32, bytes: &[u8]) -> Vec<u8> {
    with_length(length.saturating_add(1), &[&[CHANNEL], bytes].concat())
}

async fn read_frame(stream: &mut (impl futures::AsyncRead + Unpin)) -> Option<Vec<u8>> {
    let mut length = 0;
    for shift in (0..28).step_by(7) {
        let mut byte = [0];
        stream.read_exact(&mut byte).await.ok()?;
        length |= usize::from(byte[0] & 0x7f) << shift;
        if byte[0] < 0x80 {
            break;
        }
    }
    let mut frame = vec![0; length];
    stream.read_exact(&mut frame).await.ok().map(|()| frame)
}

fn with_length(length: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut rest = length;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
    [&out, bytes].concat()
}

/// Returns a HELLO that asks for all events that the vector does not cover.
pub(crate) fn hello(
    hostile: &HostilePeer,
    tag: u16,
    vector: impl IntoIterator<Item = (AuthorId, u64)>,
) -> Vec<Vec<u8>> {
    let (flags, base) = (HelloFlags::default(), (Base::Empty, 7));
    let id = hostile.membership.store;
    Hello::frames(id, Tag(tag), flags, base, AuthorTable::default(), vector)
}

/// Returns a transaction with one put.
pub(crate) fn txn(author: AuthorId, first: u64, key: &str, value: &[u8]) -> Txn {
    let op = Op::Put {
        key: Key::from(key),
        value: value.into(),
        kind: Kind::Value,
        expires: None,
        hlc: Hlc(1),
    };
    let removes = [].into();
    Txn {
        author,
        first,
        hlc: Hlc(1),
        deps: [].into(),
        events: vec![Event { op, removes }],
    }
}

/// Returns a presence of a tab that does not exist. Its value is short, so that many of them fit
/// through the circuit of a relay.
pub(crate) fn fake_presence(id: u64) -> Presence {
    Presence {
        id: PresenceId(id),
        by: Default::default(),
        host: PresenceHost(7),
        clock: 1,
        age: 0,
        value: Some(vec![b'x'].into()),
    }
}
