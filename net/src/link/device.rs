//! The link to one device together with its channels, and the events that they cause.

use std::collections::VecDeque;

use libp2p::{
    PeerId,
    swarm::{CloseConnection, ConnectionId, NotifyHandler, ToSwarm},
};

use crate::link::{
    channels::{ChannelEvent, Channels, StoreKey},
    control::split_channel,
    error::LinkError,
    handler::ToHandler,
    multipath::{End, Link, Output, Report, Route},
    ping::PingResult,
};

/// An event of a link. The behaviour reports it with the peer at the other end.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// A link with a channel is ready, or its route has changed.
    RouteChanged(Route),
    /// A frame of this length has arrived. It is `None` if it is for no store.
    Received {
        connection: ConnectionId,
        frame: Option<(StoreKey, Vec<u8>)>,
        bytes: usize,
    },
    /// A gossip message has arrived.
    Gossip {
        connection: ConnectionId,
        store: StoreKey,
        message: Vec<u8>,
    },
    /// Something else has happened in the channel of a store.
    Channel(StoreKey, ChannelEvent),
    /// The result of a ping, on any connection.
    Pinged {
        connection: ConnectionId,
        result: PingResult,
    },
    /// A peer without a channel has asked for a store that is not here.
    WrongProof,
    /// A connection is being closed because it is no longer usable.
    Failed(LinkError),
    /// The link has ended, and with it the channels of these stores, whether open or asked for.
    Lost(Vec<StoreKey>, End),
}

pub(super) type Action = ToSwarm<(PeerId, LinkEvent), ToHandler>;

#[derive(Debug)]
pub(super) struct Device {
    pub(super) link: Link,
    pub(super) channels: Channels,
}

impl Device {
    /// Returns whether the other end has dialled, and has opened no channel yet.
    pub(super) fn is_unauthenticated_inbound(&self) -> bool {
        !self.channels.is_trusted() && self.link.connections().iter().all(|connection| !connection.is_outbound)
    }

    /// Passes the outputs of the link through the channels, and turns them into actions.
    pub(super) fn drain(&mut self, peer: PeerId, actions: &mut VecDeque<Action>) {
        let report = |event| ToSwarm::GenerateEvent((peer, event));
        loop {
            let events = self.channels.events.drain(..);
            actions.extend(events.map(|(store, event)| report(LinkEvent::Channel(store, event))));
            actions.extend((0..std::mem::take(&mut self.channels.wrong_proofs)).map(|_| report(LinkEvent::WrongProof)));
            let was_trusted = self.channels.is_trusted();
            match self.link.outputs.pop_front() {
                Some(Output::Report(event)) => actions.extend(self.on_report(event).map(report)),
                Some(Output::Command(connection, event)) => actions.push_back(command(peer, connection, event)),
                Some(Output::Close(connection)) => actions.push_back(close(connection, peer)),
                None => return,
            }
            if self.channels.is_trusted() && !was_trusted {
                self.link.trust();
                actions.extend(self.link.route().map(|route| report(LinkEvent::RouteChanged(route))));
            }
        }
    }

    fn on_report(&mut self, report: Report) -> Option<LinkEvent> {
        Some(match report {
            Report::RouteChanged(route) => self.channels.is_trusted().then_some(LinkEvent::RouteChanged(route))?,
            Report::Received {
                connection,
                frame,
                bytes,
            } => match frame.map(|frame| self.channels.receive(frame)).transpose() {
                Ok(frame) => LinkEvent::Received {
                    connection,
                    frame: frame.flatten(),
                    bytes,
                },
                // The frame is acknowledged, so no other connection would bring it again.
                Err(error) => {
                    self.link.end();
                    LinkEvent::Failed(error)
                }
            },
            Report::Gossip { connection, message } => {
                let (channel, message) = split_channel(message)?;
                LinkEvent::Gossip {
                    connection,
                    store: self.channels.store_of(channel)?,
                    message,
                }
            }
            Report::Failed(error) => LinkEvent::Failed(error),
            Report::Lost(end) => LinkEvent::Lost(self.channels.clear(), end),
        })
    }
}

pub(super) fn command(peer_id: PeerId, connection: ConnectionId, event: ToHandler) -> Action {
    ToSwarm::NotifyHandler {
        peer_id,
        handler: NotifyHandler::One(connection),
        event,
    }
}

pub(super) fn close(connection: ConnectionId, peer_id: PeerId) -> Action {
    ToSwarm::CloseConnection {
        peer_id,
        connection: CloseConnection::One(connection),
    }
}
