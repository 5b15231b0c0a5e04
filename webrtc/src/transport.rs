//! The transport: dials peers directly, and accepts direct connections on all circuit addresses.
//! The behaviour provides the signalling streams.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use futures::{
    FutureExt as _, SinkExt as _, StreamExt as _,
    channel::{mpsc, oneshot},
    future::BoxFuture,
};
use libp2p_core::{
    Multiaddr,
    transport::{DialOpts, ListenerId, TransportError, TransportEvent},
};
use libp2p_identity::PeerId;
use send_wrapper::SendWrapper;

use crate::{
    address::{self, Destination},
    behaviour::Behaviour,
    config::{Config, SharedConfig},
    connection::Connection,
    error::Error,
    handshake::{self, Handshake},
    peer::is_supported,
    request::{DialRequest, LISTENER_EVENTS_MAX, ListenerEvent, REQUESTS_MAX, Request},
    turn::TurnPeers,
};

/// Maximum number of incoming connections that are in their handshake. Each uses a peer connection,
/// and browsers allow only a few hundred of these.
const INCOMING_MAX: usize = 16;

/// Returns a transport and the behaviour that belongs to it, for the peer `local`. Both must be
/// used in the same swarm.
pub fn new(local: PeerId, config: Config) -> (Transport, Behaviour) {
    let (requests, received) = mpsc::channel(REQUESTS_MAX);
    let config = SharedConfig::new(config);
    let behaviour = Behaviour::new(local, config.clone(), received);
    let transport = Transport {
        config,
        turn_peers: behaviour.turn_peers.clone(),
        requests,
        pending: None,
        listener: None,
        incoming: Arc::default(),
    };
    (transport, behaviour)
}

/// Dials `<relay>/p2p-circuit/webrtc/p2p/<peer>` and listens on `/webrtc`; see [the crate](crate).
pub struct Transport {
    config: SharedConfig,
    turn_peers: TurnPeers,
    requests: mpsc::Sender<Request>,
    /// A request that the behaviour has not accepted yet.
    pending: Option<Request>,
    listener: Option<Listener>,
    /// Counts the incoming handshakes: each holds a clone.
    incoming: Arc<()>,
}

struct Listener {
    id: ListenerId,
    events: mpsc::Receiver<ListenerEvent>,
    /// Whether the listener was removed but the swarm has not been notified yet.
    is_closed: bool,
}

impl libp2p_core::Transport for Transport {
    type Output = (PeerId, Connection);
    type Error = Error;
    type ListenerUpgrade = BoxFuture<'static, Result<Self::Output, Self::Error>>;
    type Dial = BoxFuture<'static, Result<Self::Output, Self::Error>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<Error>> {
        if address != address::listen() {
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        if !is_supported() {
            return Err(TransportError::Other(Error::Unsupported));
        }
        if self.listener.is_some() {
            return Err(TransportError::Other(Error::AlreadyListening));
        }
        let (events, received) = mpsc::channel(LISTENER_EVENTS_MAX);
        self.pending = Some(Request::Listen(events));
        self.listener = Some(Listener {
            id,
            events: received,
            is_closed: false,
        });
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        let listener = self.listener.as_mut().filter(|listener| listener.id == id);
        listener.is_some_and(|listener| {
            listener.events.close();
            !std::mem::replace(&mut listener.is_closed, true)
        })
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<Error>> {
        let destination = Destination::parse(&address).filter(|_| !options.role.is_listener());
        let to = destination.ok_or(TransportError::MultiaddrNotSupported(address))?;
        if !is_supported() {
            return Err(TransportError::Other(Error::Unsupported));
        }
        let state = Handshake::new(self.config.lock().clone(), self.turn_peers.clone());
        let mut requests = self.requests.clone();
        let peer = to.peer;
        let stream = async move {
            let (reply, response) = oneshot::channel();
            let request = Request::Dial(DialRequest { to, reply });
            requests.send(request).await.map_err(|_| Error::BehaviourDropped)?;
            response.await.map_err(|_| Error::NoCircuit {
                peer,
                reason: "the circuit was closed before the signalling stream was open".into(),
            })?
        };
        let dial = async move {
            let future = async { handshake::dial(stream.await?, &state).await };
            state.run(peer, future.boxed_local()).await
        };
        // `SendWrapper` is sound here: the browser's objects never leave this thread, the only one
        // in WebAssembly.
        Ok(SendWrapper::new(dial).boxed())
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TransportEvent<Self::ListenerUpgrade, Error>> {
        let this = &mut *self;
        if this.pending.is_some()
            && let Poll::Ready(ready) = this.requests.poll_ready(cx)
            && let Some(request) = this.pending.take()
        {
            // If the behaviour was dropped, this fails, and there will be no incoming connections.
            let _ = ready.and_then(|()| this.requests.start_send(request));
        }
        let Some(listener) = &mut this.listener else {
            return Poll::Pending;
        };
        let listener_id = listener.id;
        if listener.is_closed {
            this.listener = None;
            let reason = Ok(());
            return Poll::Ready(TransportEvent::ListenerClosed { listener_id, reason });
        }
        loop {
            let Poll::Ready(Some(event)) = listener.events.poll_next_unpin(cx) else {
                return Poll::Pending;
            };
            return Poll::Ready(match event {
                ListenerEvent::NewAddress(listen_addr) => TransportEvent::NewAddress {
                    listener_id,
                    listen_addr,
                },
                ListenerEvent::AddressExpired(listen_addr) => TransportEvent::AddressExpired {
                    listener_id,
                    listen_addr,
                },
                ListenerEvent::Incoming { from, .. } if Arc::strong_count(&this.incoming) > INCOMING_MAX => {
                    tracing::debug!(%from, "too many incoming connections; resetting the signalling stream");
                    continue;
                }
                ListenerEvent::Incoming { from, stream } => {
                    let state = Handshake::new(this.config.lock().clone(), this.turn_peers.clone());
                    let slot = this.incoming.clone();
                    let accept = async move {
                        let _slot = slot;
                        state.run(from, handshake::accept(stream, &state).boxed_local()).await
                    };
                    TransportEvent::Incoming {
                        listener_id,
                        upgrade: SendWrapper::new(accept).boxed(),
                        local_addr: address::listen(),
                        send_back_addr: address::send_back(from),
                    }
                }
            });
        }
    }
}
