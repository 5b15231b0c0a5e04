//! The libp2p node: a WebSocket to the relay, circuits through it, direct connections, and a record
//! of their events.

#![allow(unreachable_code, reason = "`derive(NetworkBehaviour)` forwards events of type `!`")]

use std::{error::Error, rc::Rc, time::Duration};

use futures::{StreamExt as _, channel::mpsc};
use libp2p::{
    Multiaddr, PeerId, Swarm, Transport as _,
    core::{muxing::StreamMuxerBox, transport::OrTransport, upgrade::Version},
    identify,
    identity::Keypair,
    multiaddr::Protocol,
    noise, relay,
    swarm::{
        self, ConnectionId, NetworkBehaviour, SwarmEvent,
        dial_opts::{DialOpts, PeerCondition},
    },
    websocket_websys, yamux,
};
use libp2p_webrtc_browser as webrtc;
use wasm_bindgen_futures::spawn_local;

use crate::{
    streams::{Incoming, Streams, is_direct},
    watched::Watched,
};

/// Long enough that no idle connection is closed during a test.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    relay: relay::client::Behaviour,
    webrtc: webrtc::Behaviour,
    identify: identify::Behaviour,
    pub(crate) streams: Streams,
}

/// The state that the swarm's events have reported.
#[derive(Default)]
pub(crate) struct State {
    /// The open connections, and whether each is direct.
    pub(crate) connections: Vec<(PeerId, ConnectionId, bool)>,
    /// The address for direct connections to this node.
    pub(crate) address: Option<Multiaddr>,
    pub(crate) dial_errors: Vec<(ConnectionId, String)>,
}

type Command = Box<dyn FnOnce(&mut Swarm<Behaviour>)>;

/// A node that runs until its page is closed.
pub(crate) struct Node {
    pub(crate) id: PeerId,
    pub(crate) state: Rc<Watched<State>>,
    commands: mpsc::UnboundedSender<Command>,
}

impl Node {
    /// Starts a node. It can be reached through `relay`, if there is one. Also returns the receiver
    /// for streams that other peers open.
    pub(crate) fn start(relay: Option<Multiaddr>) -> Result<(Self, mpsc::UnboundedReceiver<Incoming>), Box<dyn Error>> {
        let (mut swarm, incoming) = build_swarm()?;
        if let Some(relay) = relay {
            swarm.listen_on(relay.with(Protocol::P2pCircuit))?;
            swarm.listen_on(Protocol::WebRTC.into())?;
        }
        let (commands, mut command_receiver) = mpsc::unbounded::<Command>();
        let node = Self {
            id: *swarm.local_peer_id(),
            state: Rc::default(),
            commands,
        };
        let state = node.state.clone();
        spawn_local(async move {
            loop {
                futures::select! {
                    command = command_receiver.select_next_some() => command(&mut swarm),
                    event = swarm.select_next_some() => state.update(|state| state.on_event(event)),
                }
            }
        });
        Ok((node, incoming))
    }

    pub(crate) async fn with_swarm<T: 'static>(
        &self,
        operation: impl FnOnce(&mut Swarm<Behaviour>) -> T + 'static,
    ) -> T {
        let (sender, receiver) = futures::channel::oneshot::channel();
        let command: Command = Box::new(|swarm| drop(sender.send(operation(swarm))));
        self.commands
            .unbounded_send(command)
            .expect("the node runs until its page is closed");
        receiver.await.expect("the node runs until its page is closed")
    }

    /// Dials a peer, regardless of existing connections. Resolves when the new connection is open.
    pub(crate) async fn dial(&self, peer: PeerId, address: Multiaddr) -> Result<(), String> {
        let dial = DialOpts::peer_id(peer)
            .addresses(vec![address])
            .condition(PeerCondition::Always)
            .build();
        let connection = dial.connection_id();
        let started = self.with_swarm(move |swarm| swarm.dial(dial)).await;
        started.map_err(|error| format!("{error:?}"))?;
        self.state
            .wait_for(|state| {
                if state.connections.iter().any(|(_, id, _)| *id == connection) {
                    return Some(Ok(()));
                }
                let failure = state.dial_errors.iter().find(|(id, _)| *id == connection);
                failure.map(|(_, error)| Err(error.clone()))
            })
            .await
    }
}

impl State {
    pub(crate) fn direct_connections(&self, peer: PeerId) -> Vec<ConnectionId> {
        let direct = self
            .connections
            .iter()
            .filter(|(remote, _, is_direct)| *remote == peer && *is_direct);
        direct.map(|(_, id, _)| *id).collect()
    }

    fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            } => self.connections.push((peer_id, connection_id, is_direct(&endpoint))),
            SwarmEvent::ConnectionClosed { connection_id, .. } => {
                self.connections.retain(|(_, id, _)| *id != connection_id);
            }
            SwarmEvent::OutgoingConnectionError {
                connection_id, error, ..
            } => self.dial_errors.push((connection_id, format!("{error:?}"))),
            SwarmEvent::NewListenAddr { address, .. } if address.iter().any(|part| part == Protocol::WebRTC) => {
                self.address = Some(address);
            }
            _ => {}
        }
    }
}

fn build_swarm() -> Result<(Swarm<Behaviour>, mpsc::UnboundedReceiver<Incoming>), Box<dyn Error>> {
    let keypair = Keypair::generate_ed25519();
    let peer = keypair.public().to_peer_id();
    let (circuits, relay) = relay::client::new(peer);
    let (direct, webrtc) = webrtc::new(peer, webrtc::Config::default());
    let relayed = OrTransport::new(circuits, websocket_websys::Transport::default())
        .upgrade(Version::V1Lazy)
        .authenticate(noise::Config::new(&keypair)?)
        .multiplex(yamux::Config::default())
        .boxed();
    // The direct transport must come first, because the relay client would accept its addresses as
    // well.
    let transport = direct
        .map(|(peer, connection), _| (peer, StreamMuxerBox::new(connection)))
        .or_transport(relayed)
        .map(|either, _| either.into_inner())
        .boxed();
    let (streams, incoming) = Streams::new();
    let behaviour = Behaviour {
        relay,
        webrtc,
        identify: identify::Behaviour::new(identify::Config::new("/interop/1".into(), keypair.public())),
        streams,
    };
    let config = swarm::Config::with_wasm_executor().with_idle_connection_timeout(IDLE_TIMEOUT);
    Ok((Swarm::new(transport, behaviour, peer, config), incoming))
}
