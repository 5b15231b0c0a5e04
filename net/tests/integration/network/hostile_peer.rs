//! A hostile peer: a plain libp2p swarm that dials a member through the relay, opens the streams of
//! a member and writes arbitrary bytes. With the secrets of a member, it can act as that member.

use futures::{AsyncReadExt as _, AsyncWriteExt as _, StreamExt as _, io::WriteHalf};
use gossipstore_core::{
    causality::{Event, Key, Kind, Op, Txn},
    id::{AuthorId, MemberId, PresenceHost, PresenceId},
    membership::{CHALLENGE_BYTES, Credential, Keys, Membership, PROOF_BYTES, Purpose, Role, Secret, Side},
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
    /// The first frame of the victim's stream, and the second.
    challenges: mpsc::UnboundedReceiver<[u8; CHALLENGE_BYTES]>,
    proofs: mpsc::UnboundedReceiver<[u8; PROOF_BYTES]>,
    /// The direction of the victim's stream that carries acknowledgements.
    pub(crate) ack_streams: mpsc::UnboundedReceiver<WriteHalf<libp2p::Stream>>,
    pub(crate) own_proof: [u8; PROOF_BYTES],
    pub(crate) control: libp2p_stream::Control,
    events: mpsc::UnboundedReceiver<HostileEvent>,
    /// Its stream for gossip, once it is open.
    gossip: Option<libp2p::Stream>,
}

impl HostilePeer {
    /// Connects to the only peer of `friend`. The hostile peer is the owner of `store`.
    pub(crate) async fn attack(store: &str, relay: &RunningRelay, friend: &Member) -> Self {
        Self::attack_as(Membership::of_owner(Secret::from_name(store)), relay, friend).await
    }

    /// Like [`Self::attack`], with the secrets of any member.
    pub(crate) async fn attack_as(membership: Membership, relay: &RunningRelay, friend: &Member) -> Self {
        friend.until_in_sync_with(1).await;
        let victim = friend.handle.status().peers[0].id.parse::<PeerId>().unwrap();
        let mut swarm = swarm();

        let local = *swarm.local_peer_id();
        let mut control = swarm.behaviour().stream.new_control();
        let mut theirs = control.accept(SYNC).unwrap();
        let mut their_gossip = control.accept(GOSSIP).unwrap();
        let (challenge_sender, challenges) = mpsc::unbounded_channel();
        let (proof_sender, proofs) = mpsc::unbounded_channel();
        let (ack_sender, ack_streams) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            // Reads the frames of the victim, as a member would.
            while let Some((_, stream)) = theirs.next().await {
                let (mut stream, writing) = stream.split();
                let _ = ack_sender.send(writing);
                let (challenge_sender, proof_sender) = (challenge_sender.clone(), proof_sender.clone());
                tokio::spawn(async move {
                    let mut first = [0; 1 + CHALLENGE_BYTES];
                    if let Ok([length, challenge @ ..]) = stream.read_exact(&mut first).await.map(|()| first) {
                        assert_eq!(usize::from(length), CHALLENGE_BYTES);
                        let _ = challenge_sender.send(challenge);
                    }
                    let mut second = [0; 1 + PROOF_BYTES];
                    if let Ok([length, proof @ ..]) = stream.read_exact(&mut second).await.map(|()| second) {
                        assert_eq!(usize::from(length), PROOF_BYTES);
                        let _ = proof_sender.send(proof);
                    }
                    let mut buffer = [0; 1024];
                    while stream.read(&mut buffer).await.is_ok_and(|count| count > 0) {}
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
            challenges,
            proofs,
            ack_streams,
            own_proof: [0; PROOF_BYTES],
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

    pub(crate) async fn open_stream(&mut self) -> libp2p::Stream {
        self.control.open_stream(self.victim, SYNC).await.unwrap()
    }

    pub(crate) async fn challenge(&mut self) -> [u8; CHALLENGE_BYTES] {
        let challenge = tokio::time::timeout(TIMEOUT, self.challenges.recv()).await;
        challenge
            .expect("the victim sends a challenge")
            .expect("the swarm is running")
    }

    pub(crate) async fn proof(&mut self) -> [u8; PROOF_BYTES] {
        let proof = tokio::time::timeout(TIMEOUT, self.proofs.recv()).await;
        proof.expect("the victim sends a proof").expect("the swarm is running")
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
        let ours = [7; CHALLENGE_BYTES];
        send(&mut stream, &ours).await;
        let theirs = self.challenge().await;
        let (local, remote) = (self.local.to_bytes(), self.victim.to_bytes());
        let local = Side {
            peer: &local,
            challenge: &ours,
        };
        let remote = Side {
            peer: &remote,
            challenge: &theirs,
        };
        self.own_proof = self.membership.discovery.prover().prove(local, remote);
        send(&mut stream, &self.own_proof).await;
        let Credential { identity, key } = self.keys.credential();
        let signed = [&identity.0[..], &self.local.to_bytes()].concat();
        let signature = self
            .keys
            .pair
            .signing
            .sign(Purpose::Link, self.membership.owner(), &signed);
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
        let envelope = Envelope::seal([message], member, &self.keys.pair.signing, self.membership.owner());
        let stream = self.gossip.as_mut().expect("the stream is open");
        let message = [&[0; 8], &envelope[..]].concat();
        if stream.write_all(&frame(message.len() as u32, &message)).await.is_ok() {
            let _ = stream.flush().await;
        }
    }
}

fn swarm() -> Swarm<Behaviour> {
    let keypair = Keypair::generate_ed25519();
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

/// Sends a frame of the handshake.
pub(crate) async fn send(stream: &mut libp2p::Stream, bytes: &[u8]) {
    stream.write_all(&frame(bytes.len() as u32, bytes)).await.unwrap();
    stream.flush().await.unwrap();
}

pub(crate) fn frame(length: u32, bytes: &[u8]) -> Vec<u8> {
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
