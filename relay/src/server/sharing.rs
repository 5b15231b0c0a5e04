//! The part of the event loop that only a process of a cluster needs.

use std::time::Instant;

use gossipstore_relay_protocol::rendezvous::Refusal;
use libp2p::{PeerId, request_response::ResponseChannel};

use super::Relay;
use crate::{
    cluster::{Cluster, Event},
    rendezvous::{Discovered, Request, Response},
};

impl Relay {
    /// Passes the changed reservations and registrations to the cluster, if there is one.
    pub(super) fn publish(&mut self) {
        let reservations = self.swarm.behaviour_mut().circuits.take_changes();
        let registrations = self.rendezvous.take_changes(Instant::now());
        if let Some(cluster) = &self.cluster
            && !(reservations.is_empty() && registrations.is_empty())
        {
            cluster.publish(reservations, registrations);
        }
    }

    /// Answers a rendezvous request for all processes.
    ///
    /// A registration is confirmed only when all can see it, and a member searches after that. So
    /// of two that arrive at once, at least one finds the other. Without the database both kinds
    /// are refused, and members repeat them. The members of this process alone would pass for all.
    pub(super) fn on_shared_rendezvous(
        &mut self,
        cluster: &dyn Cluster,
        member: PeerId,
        request: Request,
        channel: ResponseChannel<Response>,
    ) {
        let now = Instant::now();
        if let Request::Discover(request) = &request {
            let search = self.rendezvous.begin_search(member, request, now);
            let found = search.map(|search| cluster.discover(search));
            self.responses.spawn(async {
                let found = async { found?.await.map_err(|_| Refusal::Unavailable) };
                (channel, Response::Discover(found.await.map(Discovered::without_cookie)))
            });
            return;
        }
        match self.rendezvous.respond(member, request, now) {
            Some(Response::Register(Ok(seconds))) => {
                self.publish();
                let flushed = cluster.flush();
                self.responses.spawn(async move {
                    let outcome = flushed.await.map(|()| seconds).map_err(|_| Refusal::Unavailable);
                    (channel, Response::Register(outcome))
                });
            }
            Some(refusal) => self.respond(channel, refusal),
            None => {}
        }
    }

    pub(super) fn on_cluster_event(&mut self, event: Event) {
        match event {
            Event::Tunnel {
                call,
                namespaces,
                tunnel,
            } => {
                let is_allowed = self.carries_any || self.rendezvous.has_any(&call.to, namespaces.into_iter());
                let circuits = &mut self.swarm.behaviour_mut().circuits;
                let is_accepted = circuits.accept(*call, tunnel, is_allowed, Instant::now());
                self.count("circuit", !is_accepted);
                self.update_metrics();
            }
            // That ends its circuits, so the other members need not wait for a timeout.
            Event::Superseded(connection) => _ = self.swarm.close_connection(connection),
        }
    }
}
