//! The requests of members: their admission, and their way to the services.

use std::{sync::Arc, time::Instant};

use gossipstore_relay_protocol::mailbox::{Hints, Wait};
use libp2p::{PeerId, request_response::ResponseChannel, swarm::ConnectionId};

use super::{Relay, with_identity};
use crate::{
    admission::{Admitted, Denial, Token},
    circuits, rendezvous,
};

/// A request that needs admission.
#[derive(Debug)]
pub(super) enum Request {
    Rendezvous(PeerId, rendezvous::Request, ResponseChannel<rendezvous::Response>),
    Circuit(circuits::Request),
    Wait(Wait, ResponseChannel<Hints>),
}

impl Relay {
    pub(super) fn on_token(
        &mut self,
        member: PeerId,
        connection: ConnectionId,
        Token(token): Token,
        channel: ResponseChannel<Option<Denial>>,
    ) {
        let denial = match self.gate.on_token(connection, &token) {
            Ok(admitted) => {
                admitted
                    .into_iter()
                    .for_each(|admitted| self.on_admitted(member, connection, admitted));
                None
            }
            Err(denial) => {
                tracing::debug!(%member, %denial, "not admitted");
                Some(denial)
            }
        };
        self.count("admission", denial.is_some());
        // This fails if the member has disconnected in the meantime.
        let _ = self.swarm.behaviour_mut().admission.send_response(channel, denial);
    }

    pub(super) fn on_admitted(&mut self, member: PeerId, connection: ConnectionId, admitted: Admitted<Request>) {
        let Admitted {
            source,
            account,
            requests,
        } = admitted;
        let behaviour = self.swarm.behaviour_mut();
        if account.is_some() && !behaviour.connections.move_to(connection, source) {
            self.gate.on_closed(connection);
            self.swarm.close_connection(connection);
            return self.count("connection", true);
        }
        behaviour
            .circuits
            .on_admitted(connection, source, account.map(|account| Arc::clone(&account.traffic)));
        self.rendezvous.on_connected(member, source, Instant::now());
        requests
            .into_iter()
            .for_each(|request| self.on_request(connection, request));
    }

    pub(super) fn on_request(&mut self, connection: ConnectionId, request: Request) {
        match self.gate.pass(connection, request) {
            Some(Request::Rendezvous(member, request, channel)) => match self.cluster.clone() {
                Some(cluster) => self.on_shared_rendezvous(&*cluster, member, request, channel),
                None => {
                    if let Some(response) = self.rendezvous.respond(member, request, Instant::now()) {
                        self.respond(channel, response);
                    }
                }
            },
            Some(Request::Circuit(request)) => self.on_circuit_request(request),
            Some(Request::Wait(wait, channel)) => self.waits.begin(connection, wait, channel),
            None => {}
        }
    }

    /// Handles a member's request for a reservation or for a circuit to another member.
    fn on_circuit_request(&mut self, request: circuits::Request) {
        let now = Instant::now();
        let Some(to) = request.destination() else {
            let external = self.swarm.external_addresses();
            let addresses = external.map(|address| with_identity(address.clone(), self.peer_id()));
            let addresses = addresses.collect();
            let is_reserved = self.swarm.behaviour_mut().circuits.reserve(request, addresses, now);
            self.count("reservation", !is_reserved);
            return;
        };
        let Self { swarm, rendezvous, .. } = self;
        let circuits = &mut swarm.behaviour_mut().circuits;
        let is_allowed = match &self.cluster {
            Some(cluster) if !circuits.has_reservation(&to) => circuits.connect_through(request, now, |call| {
                cluster.tunnel(call, rendezvous.namespaces_of(&call.from).collect())
            }),
            _ => circuits.connect(request, now, |one, other| {
                self.carries_any || rendezvous.share_a_namespace(one, other)
            }),
        };
        self.count("circuit", !is_allowed);
    }
}
