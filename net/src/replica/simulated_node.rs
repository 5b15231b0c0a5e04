//! A node without a network, a timer or a source of randomness. Its owner carries the messages and
//! sets the clock, so the same calls always give the same result.

use std::{future::poll_fn, sync::Arc, task::Poll, time::Duration};

use gossipstore_core::{
    id::Peer,
    membership::{Credential, Log},
    replica::Input,
    roster::{Envelope, Roster},
    time::Timestamp,
};

use super::{
    Phase, SharedReplica,
    local_peers::LocalEnd,
    trace::{MessageDirection, TracedMessage},
};
use crate::{
    error::StoreError,
    relay_view::{RelayView, SocketWait},
    runtime::simulated_system::SimulatedSystem,
    status::{RelayState, RelayStatus},
    transport::address::mailbox_url,
};

/// The links and the clock of a store that [`open_simulated`](crate::open_simulated) has opened,
/// or of one after [`Node::simulate`](crate::Node::simulate).
#[derive(Clone, Debug)]
pub struct SimulatedNode {
    store: Arc<SharedReplica>,
    system: Arc<SimulatedSystem>,
}

impl SimulatedNode {
    pub(crate) fn new(store: Arc<SharedReplica>, system: Arc<SimulatedSystem>) -> Self {
        Self { store, system }
    }

    /// Continues long work until the store is closed. It never waits for anything else.
    pub(crate) async fn run(self) {
        poll_fn(|cx| {
            self.store.node.register(cx.waker());
            let mut state = self.store.lock();
            while state.replica.has_work() {
                state.feed(Input::Tick);
            }
            match state.phase {
                Phase::Open => Poll::Pending,
                _ => Poll::Ready(()),
            }
        })
        .await;
        self.store.on_node_ended();
    }

    /// Sets the clock, which must not go back.
    pub fn set_time(&self, now: Timestamp) {
        self.system
            .advance(Duration::from_millis(now.0.saturating_sub(self.system.wall_time().0)));
    }

    /// Does all work that is due. Returns when there will be more.
    pub fn tick(&self) -> Option<Timestamp> {
        let mut state = self.store.lock();
        let now = state.clock.now();
        if state.replica.poll_timeout().is_some_and(|at| at <= now) {
            state.feed(Input::Tick);
        }
        while state.replica.has_work() {
            state.feed(Input::Tick);
        }
        let timer = self.system.next_timer().map(|left| now + left);
        state.replica.poll_timeout().into_iter().chain(timer).min()
    }

    /// Reports that the WebSocket to a relay is connected, and that its clock shows `time`.
    pub fn connect_relay(&self, address: &str, time: Timestamp) {
        self.store.set_relay_time(&mailbox_url(address), time);
        self.update_relay(address, |relay| {
            relay.state = RelayState::Connected;
            relay.error = None;
        });
    }

    /// Reports that the WebSocket to a relay has failed.
    pub fn disconnect_relay(&self, address: &str) {
        self.update_relay(address, |relay| relay.fail("the connection has failed"));
    }

    /// Takes the requests for hints that the store sends on its WebSockets.
    pub fn take_socket_waits(&self) -> Vec<SocketWait> {
        self.store.with_relays(RelayView::take_socket_waits)
    }

    /// Returns the data that another node needs for a link to this one.
    pub fn credential(&self) -> Credential {
        self.read_roster(|roster| roster.keys().credential())
    }

    /// Opens a link to a member. A member should have the same number each time.
    ///
    /// # Errors
    /// Fails if the store is closed.
    pub fn link(&self, peer: Peer, credential: Credential) -> Result<(), StoreError> {
        LocalEnd::open(&self.store, Some(peer), credential).map(drop)
    }

    /// Ends a link, as when a network fails.
    pub fn unlink(&self, peer: Peer) {
        self.end(peer).close(false);
    }

    /// Returns whether a linked member is known to hold the same data.
    pub fn is_in_sync(&self, peer: Peer) -> bool {
        self.store.read(|replica| replica.in_sync(peer)) == Some(true)
    }

    /// Returns whether a linked member has sent a message that no honest member sends.
    pub fn blames(&self, peer: Peer) -> bool {
        self.store
            .lock()
            .links
            .local(peer)
            .is_some_and(|local| local.is_refused)
    }

    /// Calls `read` with the roster. It must not use the store.
    pub fn read_roster<T>(&self, read: impl FnOnce(&Roster) -> T) -> T {
        self.store.read_roster(|roster, _| read(roster))
    }

    /// See [`Roster::take_changes`].
    pub fn take_log_changes(&self) -> Vec<(Arc<Log>, bool)> {
        self.store.lock().roster.take_changes()
    }

    /// Takes the next message for a member, with its description.
    pub fn send(&self, peer: Peer) -> Option<(TracedMessage, Vec<u8>)> {
        let mut state = self.store.lock();
        state.sign_gossip();
        let (bytes, is_drained) = state.links.local(peer)?.pop()?;
        state.links.get_mut(peer)?.bytes_out += bytes.len() as u64;
        let message = state.describe(peer, MessageDirection::Sent, &bytes);
        if is_drained {
            state.feed(Input::Drained { peer });
            self.store.node.wake();
        }
        Some((message, bytes))
    }

    /// Delivers a message that [`Self::send`] of a linked member has returned.
    pub fn receive(&self, peer: Peer, bytes: Vec<u8>) {
        match Envelope::is_envelope(&bytes) {
            true => self.end(peer).receive_gossip(&bytes),
            false => self.end(peer).receive_frame(&bytes),
        }
    }

    fn end(&self, peer: Peer) -> LocalEnd<'_> {
        LocalEnd {
            store: &self.store,
            peer,
        }
    }

    fn update_relay(&self, address: &str, update: impl Fn(&mut RelayStatus)) {
        let update = |relay: &mut RelayStatus| {
            if relay.address == address {
                update(relay);
            }
        };
        self.store.with_relays(|relays| relays.update_sockets(update));
    }
}
