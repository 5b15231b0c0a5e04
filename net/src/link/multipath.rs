//! The link to one device: one sequence of frames in each direction, over changing connections.
//!
//! Frames are kept until they are acknowledged. A sender that changes the connection repeats them
//! there, and the receiver drops the copies. So each end chooses its path alone, and the replica
//! does not notice a change. The link ends with its last connection.

use std::{collections::VecDeque, time::Duration};

use libp2p::{PeerId, swarm::ConnectionId};
use web_time::Instant;

use crate::{
    link::{
        connection::Connection,
        control::Control,
        error::LinkError,
        handler::{FromHandler, LinkId, ToHandler},
        outbox::{Outbox, weight},
        ping::PingResult,
        throughput::Throughput,
        window,
    },
    status::PeerPath,
};

/// After how many bytes on a connection frames are acknowledged.
const ACK_INTERVAL_BYTES: u64 = 32 * 1024;

/// While this many frames wait in a handler, it gets no more: the other end does not read.
const QUEUED_FRAMES_MAX: usize = 1_024;

/// How long a circuit stays unused beside a direct connection before it is closed. By then the
/// other end uses the direct one too.
const CIRCUIT_LINGER: Duration = Duration::from_secs(2);

/// How a member is reached.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Route {
    /// The best connection. It carries everything except large transfers.
    pub(crate) connection: ConnectionId,
    /// The relay, if that connection is a circuit.
    pub(crate) relay: Option<PeerId>,
    /// Whether none of the connections answers.
    pub(crate) is_unresponsive: bool,
    /// Whether a circuit should be dialled, because the best connection is unresponsive or slow.
    pub(crate) wants_circuit: bool,
}

/// An event of a link.
#[derive(Debug)]
pub(super) enum Report {
    /// The link is ready, or its route has changed.
    RouteChanged(Route),
    /// A frame of this length has arrived. It is `None` if it was a copy or a [`Control`].
    Received {
        connection: ConnectionId,
        frame: Option<Vec<u8>>,
        bytes: usize,
    },
    Gossip {
        connection: ConnectionId,
        message: Vec<u8>,
    },
    /// A connection is being closed because it is no longer usable.
    Failed(LinkError),
    /// The link has ended, or begins anew.
    Lost(End),
}

/// How a link has ended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct End {
    /// The relay, if the last connection was a circuit.
    pub(crate) relay: Option<PeerId>,
    /// Whether the other end closed the connection, or the network in between did.
    pub(crate) is_remote_close: bool,
}

/// A request to the behaviour.
#[derive(Debug)]
pub(super) enum Output {
    Report(Report),
    Command(ConnectionId, ToHandler),
    Close(ConnectionId),
}

#[derive(Debug)]
pub(super) struct Link {
    pub(super) id: LinkId,
    /// The id at the other end, once a connection has told it.
    remote_id: Option<LinkId>,
    /// Oldest first. Each path has at most one that is open, and one that is not.
    connections: Vec<Connection>,
    outbox: Outbox,
    /// The number of frames that have arrived, without copies.
    received: u64,
    throughput: Throughput,
    /// The last route that was reported.
    route: Option<Route>,
    is_paused: bool,
    is_trusted: bool,
    /// The window of the connection that carries frames, in bytes.
    window: u64,
    pub(super) outputs: VecDeque<Output>,
}

impl Link {
    pub(super) fn new(id: LinkId) -> Self {
        Self {
            id,
            remote_id: None,
            connections: Vec::new(),
            outbox: Outbox::default(),
            received: 0,
            throughput: Throughput::default(),
            route: None,
            is_paused: false,
            is_trusted: false,
            window: window::BYTES_MIN,
            outputs: VecDeque::new(),
        }
    }

    pub(super) fn connections(&self) -> &[Connection] {
        &self.connections
    }

    /// Adds a new connection.
    pub(super) fn add(&mut self, new: Connection) {
        self.close(&|old| !old.is_open && old.path() == new.path());
        self.connections.push(new);
    }

    /// Removes a connection. `is_remote_close` says whether the other end or the network closed it.
    pub(super) fn remove(&mut self, id: ConnectionId, is_remote_close: bool) {
        let Some(index) = self.position(id) else { return };
        let relay = self.connections.remove(index).relay;
        if self.connections.is_empty() {
            self.report(Report::Lost(End { relay, is_remote_close }));
        }
    }

    /// Returns whether another frame would be sent at once. Until then, its channel keeps it.
    pub(super) fn has_room(&self) -> bool {
        self.outbox.bytes_before(self.outbox.end()) < self.window
    }

    pub(super) fn send(&mut self, frame: Vec<u8>) {
        self.outbox.push(frame);
    }

    /// Lets all connections read gossip and stay, because the other end has opened a channel.
    pub(super) fn trust(&mut self) {
        if !std::mem::replace(&mut self.is_trusted, true) {
            let open = self.connections.iter().filter(|connection| connection.is_open);
            self.outputs
                .extend(open.map(|connection| Output::Command(connection.id, ToHandler::Trust)));
        }
    }

    /// Closes all connections.
    pub(super) fn end(&mut self) {
        self.close(&|_| true);
        self.report(Report::Lost(End::default()));
    }

    pub(super) fn set_paused(&mut self, is_paused: bool, now: Instant) {
        self.is_paused = is_paused;
        for connection in self.connections.iter_mut().filter(|connection| connection.is_open) {
            connection.used_at = now;
            self.outputs
                .push_back(Output::Command(connection.id, ToHandler::Read(!is_paused)));
        }
    }

    pub(super) fn set_unresponsive(&mut self, id: ConnectionId, is_unresponsive: bool) {
        if let Some(index) = self.position(id) {
            self.connections[index].is_unresponsive = is_unresponsive;
        }
    }

    pub(super) fn route(&self) -> Option<Route> {
        self.route
    }

    /// Returns the connection for gossip.
    pub(super) fn best(&self) -> Option<ConnectionId> {
        self.choose(PeerPath::Direct).map(|index| self.connections[index].id)
    }

    /// Handles an event of a connection's handler.
    pub(super) fn handle(&mut self, connection: ConnectionId, event: FromHandler, now: Instant) {
        // The connection may have been replaced, and be closing.
        let Some(index) = self.position(connection) else { return };
        let state = &mut self.connections[index];
        match event {
            FromHandler::Opened(remote_id) => self.on_opened(index, remote_id, now),
            FromHandler::Received(frame) => {
                let bytes = frame.len();
                match self.receive(index, frame, now) {
                    Ok(frame) => self.report(Report::Received {
                        connection,
                        frame,
                        bytes,
                    }),
                    Err(error) => self.fail(connection, error),
                }
            }
            FromHandler::Gossip(message) => {
                state.used_at = now;
                self.report(Report::Gossip { connection, message });
            }
            FromHandler::Written(frames) => state.queued_frames -= frames,
            FromHandler::Pinged(PingResult::Pong { rtt }) => state.rtt = Some(state.rtt.unwrap_or(rtt).min(rtt)),
            FromHandler::Pinged(PingResult::Unsupported | PingResult::Received) => {}
            FromHandler::Failed(error) => self.fail(connection, error),
        }
    }

    /// Chooses the connections, and sends the frames that are due. Call it after each change. It
    /// needs no timer, because a direct connection is pinged from time to time.
    pub(super) fn advance(&mut self, now: Instant) {
        let Some(best) = self.choose(PeerPath::Direct) else {
            // The first frames of a new link need not wait: the other end counts from 0, too.
            if self.remote_id.is_none() && !self.connections.is_empty() {
                self.transmit(0, now);
            }
            return self.report_route(self.route.map(|route| Route {
                is_unresponsive: true,
                ..route
            }));
        };
        let Connection {
            id,
            relay,
            is_unresponsive,
            rtt,
            ..
        } = self.connections[best];
        let prefers_circuit = self.throughput.prefers_circuit(rtt, now);
        let needs_circuit = relay.is_some() || is_unresponsive || prefers_circuit;
        let has_circuit = self
            .connections
            .iter()
            .any(|other| other.relay.is_some() && other.is_open && !other.is_unresponsive);
        self.report_route(Some(Route {
            connection: id,
            relay,
            is_unresponsive,
            wants_circuit: needs_circuit && !has_circuit,
        }));
        self.acknowledge();
        let bulk = self.choose(PeerPath::Relayed).filter(|_| prefers_circuit);
        self.transmit(bulk.unwrap_or(best), now);
        if !needs_circuit && !self.is_paused {
            self.close(&|old| old.relay.is_some() && old.is_open && now - old.used_at >= CIRCUIT_LINGER);
        }
    }

    fn on_opened(&mut self, index: usize, remote_id: LinkId, now: Instant) {
        let (id, path) = (self.connections[index].id, self.connections[index].path());
        if self.remote_id.is_some_and(|known| known != remote_id) {
            // The other end has given up this link, and counts from 0 again.
            self.close(&|old| old.is_open);
            self.report(Report::Lost(End::default()));
            let old = std::mem::replace(self, Self::new(self.id));
            (self.connections, self.outputs) = (old.connections, old.outputs);
        }
        self.remote_id = Some(remote_id);
        self.close(&|old| old.is_open && old.path() == path);
        for connection in &mut self.connections {
            connection.is_open |= connection.id == id;
            connection.used_at = now;
        }
        self.outputs
            .push_back(Output::Command(id, ToHandler::Read(!self.is_paused)));
        self.outputs
            .extend(self.is_trusted.then_some(Output::Command(id, ToHandler::Trust)));
    }

    /// Returns the frame, unless it is a copy or for the link itself.
    fn receive(&mut self, index: usize, frame: Vec<u8>, now: Instant) -> Result<Option<Vec<u8>>, LinkError> {
        let connection = &mut self.connections[index];
        connection.used_at = now;
        match Control::decode(&frame) {
            Some(Control::Resume(number)) if number <= self.received => connection.next_in = number,
            Some(Control::Received(count)) if count <= self.outbox.end() => {
                let bytes = self.outbox.bytes_before(count);
                let in_flight = self.outbox.bytes_before(connection.next_out);
                if let Some(sent_at) = self.outbox.acknowledge(count) {
                    let queued = (now - sent_at).saturating_sub(connection.rtt.unwrap_or_default());
                    connection.window.on_ack(bytes, in_flight, queued);
                    self.throughput.on_ack(connection.path(), bytes);
                }
            }
            Some(_) => return Err(LinkError::OutOfSequence),
            None => {
                connection.unacknowledged += weight(&frame);
                connection.next_in += 1;
                if connection.next_in > self.received {
                    self.received += 1;
                    return Ok(Some(frame));
                }
            }
        }
        Ok(None)
    }

    /// Acknowledges frames on the connection that brought them, so that the sender measures that.
    fn acknowledge(&mut self) {
        for connection in &mut self.connections {
            if connection.unacknowledged >= ACK_INTERVAL_BYTES && connection.queued_frames < QUEUED_FRAMES_MAX {
                connection.unacknowledged = 0;
                self.outputs
                    .push_back(enqueue(connection, Control::Received(self.received).encode()));
            }
        }
    }

    /// Fills the window of a connection with the frames that it has not carried yet.
    fn transmit(&mut self, index: usize, now: Instant) {
        let Self { outbox, outputs, .. } = self;
        let connection = &mut self.connections[index];
        while connection.queued_frames < QUEUED_FRAMES_MAX
            && outbox.bytes_before(connection.next_out) < connection.window.bytes
            && let Some(frame) = outbox.send(connection.next_out, now)
        {
            if connection.next_out < outbox.first() {
                connection.next_out = outbox.first();
                outputs.push_back(enqueue(connection, Control::Resume(outbox.first()).encode()));
            }
            outputs.push_back(enqueue(connection, frame));
            connection.next_out += 1;
            connection.used_at = now;
        }
        self.throughput
            .update(connection.path(), outbox.bytes_before(outbox.end()), now);
        self.window = connection.window.bytes;
    }

    /// Returns the position of an open connection: one that answers, on this path if
    /// possible.
    fn choose(&self, path: PeerPath) -> Option<usize> {
        let open = (0..self.connections.len()).filter(|index| self.connections[*index].is_open);
        open.min_by_key(|index| {
            (
                self.connections[*index].is_unresponsive,
                self.connections[*index].path() != path,
            )
        })
    }

    fn report_route(&mut self, route: Option<Route>) {
        if let Some(route) = route.filter(|_| !self.connections.is_empty())
            && self.route.replace(route) != Some(route)
        {
            self.report(Report::RouteChanged(route));
        }
    }

    fn fail(&mut self, id: ConnectionId, error: LinkError) {
        let is_remote_close = error.is_remote_close();
        self.report(Report::Failed(error));
        self.remove(id, is_remote_close);
        self.outputs.push_back(Output::Close(id));
    }

    fn close(&mut self, should_close: &dyn Fn(&Connection) -> bool) {
        while let Some(index) = self.connections.iter().position(should_close) {
            self.outputs.push_back(Output::Close(self.connections.remove(index).id));
        }
    }

    fn position(&self, id: ConnectionId) -> Option<usize> {
        self.connections.iter().position(|connection| connection.id == id)
    }

    fn report(&mut self, event: Report) {
        self.outputs.push_back(Output::Report(event));
    }
}

fn enqueue(connection: &mut Connection, frame: Vec<u8>) -> Output {
    connection.queued_frames += 1;
    Output::Command(connection.id, ToHandler::Send(frame))
}

#[cfg(test)]
mod tests;
