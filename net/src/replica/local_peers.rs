//! Replicas in this process that are linked without a network: those that are imported from a file,
//! and other stores in tests.

use std::{
    collections::VecDeque,
    future::poll_fn,
    pin::pin,
    sync::{Arc, Weak},
    task::{Context, Poll},
};

use futures::future::select;
use gossipstore_core::{
    id::Peer,
    membership::Credential,
    replica::Input,
    roster::{Envelope, EnvelopeError},
    wire::Message,
};
use libp2p::PeerId;

use super::{LinkedPeer, PathReport, Phase, SharedReplica, State, links::LocalPeer, trace::MessageDirection};
use crate::{error::StoreError, replica::events::NodeEvent, runtime::yield_now::YieldNow};

impl State {
    /// Passes an envelope to the members in this process, except the one that it came from.
    pub(super) fn gossip_to_locals(&mut self, from: Option<Peer>, envelope: &[u8]) {
        for peer in self.links.gossip_to_locals(from, envelope) {
            self.trace(peer, MessageDirection::Sent, envelope);
        }
    }
}

/// A link between two stores of this process. Each sees the other as a member with a direct
/// connection.
#[derive(Clone, Debug)]
pub struct LocalConnection {
    /// Weak, so that a closed store releases its storage.
    stores: [Weak<SharedReplica>; 2],
    /// The number by which each store knows the other one.
    peers: [Peer; 2],
}

impl LocalConnection {
    pub(crate) fn new(stores: [Arc<SharedReplica>; 2]) -> Result<Self, StoreError> {
        let [one, other] = &stores;
        let credential = |store: &SharedReplica| store.read_roster(|roster, _| roster.keys().credential());
        let to_other = LocalEnd::open(one, None, credential(other))?;
        let to_one = LocalEnd::open(other, None, credential(one)).inspect_err(|_| to_other.close(false))?;
        for (end, peer_store) in [(to_other, other), (to_one, one)] {
            end.store.lock().links.set_on_this_device(end.peer);
            if peer_store.with_disk(|disk, _| disk.is_in_memory()) {
                end.store.lock().links.set_in_memory(end.peer);
            }
        }
        // Members are linked when this returns.
        let pass = |source: LocalEnd<'_>, target: LocalEnd<'_>| {
            let frames = std::iter::from_fn(|| source.take_log_frame());
            frames.map(|frame| target.receive_frame(&frame)).count()
        };
        while pass(to_other, to_one) + pass(to_one, to_other) > 0 {}

        let peers = [to_other.peer, to_one.peer];
        let stores = stores.each_ref().map(Arc::downgrade);
        Ok(Self { stores, peers })
    }

    /// Separates the stores, as when a network fails.
    pub fn end(&self) {
        self.remove(false);
    }

    /// Passes frames and gossip between the stores, until they are separated or one is closed.
    pub(crate) async fn exchange(self) {
        select(pin!(self.forward(0)), pin!(self.forward(1))).await;
        self.remove(true);
    }

    async fn forward(&self, from: usize) {
        let (Some(source), Some(target)) = (self.stores[from].upgrade(), self.stores[1 - from].upgrade()) else {
            return;
        };
        let source = LocalEnd {
            store: &source,
            peer: self.peers[from],
        };
        let target = LocalEnd {
            store: &target,
            peer: self.peers[1 - from],
        };
        let mut yield_now = YieldNow::default();
        while let Some((frames, messages)) = poll_fn(|cx| source.poll(cx)).await {
            for frame in frames {
                target.receive_frame(&frame);
            }
            for message in messages {
                target.receive_gossip(&message);
            }
            source.feed(Input::Drained { peer: source.peer });
            // Without waiting for a timer, which a test may have replaced.
            source.feed(Input::Compare { peer: source.peer });
            target.feed(Input::Compare { peer: target.peer });
            yield_now.wait().await;
        }
    }

    fn remove(&self, has_left: bool) {
        for (store, peer) in self.stores.iter().zip(self.peers) {
            if let Some(store) = store.upgrade() {
                LocalEnd { store: &store, peer }.close(has_left);
            }
        }
    }
}

type FramesAndMessages = (VecDeque<Vec<u8>>, VecDeque<Vec<u8>>);

/// One store's end of a link to a replica in this process.
#[derive(Clone, Copy)]
pub(super) struct LocalEnd<'a> {
    pub(super) store: &'a SharedReplica,
    /// The number by which the store knows the other replica.
    pub(super) peer: Peer,
}

impl<'a> LocalEnd<'a> {
    /// Links a member under the number `peer`, or a new one.
    pub(super) fn open(
        store: &'a SharedReplica,
        peer: Option<Peer>,
        credential: Credential,
    ) -> Result<Self, StoreError> {
        let peer = {
            let state = &mut *store.lock();
            state.phase.check_open()?;
            let peer = state.links.add_local(peer, LocalPeer::default());
            // Not random, so that a simulation repeats itself.
            let id = [&[0, 16], &credential.identity.0[..8], &peer.0.to_le_bytes()].concat();
            let id = PeerId::from_bytes(&id).expect("this is an identity multihash");
            state
                .links
                .add(peer, LinkedPeer::new(id, PathReport::LOCAL), state.clock.now());
            peer
        };
        store.identify(peer, credential);
        store.node.wake();
        Ok(Self { store, peer })
    }

    /// Does nothing if the member is removed already.
    pub(super) fn close(self, has_left: bool) {
        let Some(mut local) = self.store.lock().links.remove_local(self.peer) else {
            return;
        };
        local.wake();
        self.store.remove_link(self.peer, has_left);
        self.store.node.wake();
    }

    /// Takes an envelope from a replica in this process, and forwards it if it is new and valid.
    pub(super) fn receive_gossip(self, bytes: &[u8]) {
        let mut state = self.store.lock();
        let Some(envelope) = Envelope::parse(bytes)
            .ok()
            .filter(|envelope| state.roster.is_in_turn(self.peer, envelope))
        else {
            return;
        };
        state.count_gossip(self.peer, MessageDirection::Received, bytes, bytes.len());
        if state.links.have_locals_seen(bytes) {
            return;
        }
        let is_forwarded = state.links.peers().len() > 1;
        let (messages, bytes) = match state.open_envelope(self.peer, &envelope, bytes, is_forwarded) {
            Ok(opened) => opened,
            Err(EnvelopeError::Invalid(_)) => return state.links.record_violation(self.peer),
            Err(EnvelopeError::Unauthorized) => return,
        };
        state.gossip_to_network(bytes);
        for message in messages {
            state.feed(Input::Gossiped {
                peer: Some(self.peer),
                message,
            });
        }
        state.subscribers.notify(&NodeEvent::StatusChanged);
        drop(state);
        self.store.node.wake();
    }

    /// Takes the next frame for a replica in this process, if it is about the membership log.
    fn take_log_frame(self) -> Option<Vec<u8>> {
        let mut state = self.store.lock();
        let frames = &mut state.links.local(self.peer)?.frames;
        matches!(Message::parse(frames.front()?), Ok(Message::Log(_))).then(|| frames.pop_front())?
    }

    /// Takes the frames and messages for a replica in this process, as soon as there are some.
    /// `None` if it was removed, or if the store is closed and nothing is left.
    fn poll(self, cx: &mut Context<'_>) -> Poll<Option<FramesAndMessages>> {
        let mut state = self.store.lock();
        let phase = state.phase;
        if state.outgoing.has_unsigned() {
            state.sign_gossip();
            self.store.node.wake();
        }
        // A store that is being closed still sends its last writes.
        let Some(local) = state
            .links
            .local(self.peer)
            .filter(|_| !matches!(phase, Phase::Aborting(_)))
        else {
            return Poll::Ready(None);
        };
        let messages = std::mem::take(&mut local.envelopes);
        if local.frames.is_empty() && messages.is_empty() {
            if phase != Phase::Open {
                return Poll::Ready(None);
            }
            local.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let frames = std::mem::take(&mut local.frames);
        let bytes: usize = frames.iter().chain(&messages).map(Vec::len).sum();
        if let Some(linked) = state.links.get_mut(self.peer) {
            linked.bytes_out += bytes as u64;
        }
        Poll::Ready(Some((frames, messages)))
    }

    pub(super) fn receive_frame(self, frame: &[u8]) {
        self.deliver(frame.len(), |state| {
            let message = Message::parse(frame);
            if let Ok(Message::Identity(credential, _)) = message {
                state.roster.connect(self.peer, credential, state.clock.now());
            }
            state.receive(self.peer, message, frame);
        });
    }

    fn feed(self, input: Input) {
        self.deliver(0, |state| state.feed(input));
    }

    /// Handles a message from a replica in this process, unless that was removed. The node then
    /// continues the work.
    fn deliver(self, bytes: usize, handle: impl FnOnce(&mut State)) {
        let mut state = self.store.lock();
        let Some(linked) = state.links.get_mut(self.peer) else {
            return;
        };
        linked.bytes_in += bytes as u64;
        handle(&mut state);
        state.subscribers.notify(&NodeEvent::StatusChanged);
        drop(state);
        self.store.node.wake();
    }
}
