//! Limits the number of connections, in total and per source. A source that opens too many is
//! refused. When the relay is full, the site with the most connections loses one to a newcomer.

use std::{
    collections::{HashMap, VecDeque},
    task::{Context, Poll},
};

use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    swarm::{
        CloseConnection, ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
        THandlerOutEvent, ToSwarm, dummy,
    },
};

use crate::{shares::Shares, source::Source};

/// The libp2p behaviour. It denies and closes connections, and emits no events.
#[derive(Debug)]
pub(crate) struct Connections {
    shares: Shares<ConnectionId>,
    peers: HashMap<ConnectionId, PeerId>,
    evicted: VecDeque<(ConnectionId, PeerId)>,
}

impl Connections {
    pub(crate) fn new(capacity: usize, per_address: usize) -> Self {
        Self {
            shares: Shares::new(capacity, per_address),
            peers: HashMap::new(),
            evicted: VecDeque::new(),
        }
    }

    /// Counts a connection to another source from now on. Returns false if that has too many.
    pub(crate) fn move_to(&mut self, connection: ConnectionId, source: Source) -> bool {
        self.shares.free(&connection);
        // Nothing is evicted, because a place has just become free.
        self.peers.contains_key(&connection) && self.shares.take(connection, source).is_ok()
    }

    fn release(&mut self, connection: ConnectionId) {
        self.shares.free(&connection);
        self.peers.remove(&connection);
    }
}

impl NetworkBehaviour for Connections {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = !;

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        let evicted = self
            .shares
            .take(connection, Source::of(remote))
            .map_err(ConnectionDenied::new)?;
        self.peers.insert(connection, peer);
        self.evicted
            .extend(evicted.and_then(|connection| self.peers.remove_entry(&connection)));
        Ok(dummy::ConnectionHandler)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm) {
        match event {
            FromSwarm::ConnectionClosed(closed) => self.release(closed.connection_id),
            // Another behaviour denied the connection.
            FromSwarm::ListenFailure(failure) => self.release(failure.connection_id),
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, event: THandlerOutEvent<Self>) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        match self.evicted.pop_front() {
            Some((connection, peer_id)) => Poll::Ready(ToSwarm::CloseConnection {
                peer_id,
                connection: CloseConnection::One(connection),
            }),
            None => Poll::Pending,
        }
    }
}
