//! Replicas in this process that are linked without a network: those that are imported from a file,
//! and other stores in tests.

use std::{
    collections::VecDeque,
    future::poll_fn,
    pin::pin,
    sync::{Arc, Weak},
    task::{Context, Poll, Waker},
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

use super::{LinkedPeer, PathReport, Phase, SharedReplica, State, trace::MessageDirection};
use crate::{error::StoreError, replica::events::NodeEvent, runtime::yield_now::YieldNow};

/// The messages that wait for a replica in this process.
#[derive(Debug, Default)]
pub(super) struct LocalPeer {
    pub(super) frames: VecDeque<Vec<u8>>,
    envelopes: VecDeque<Vec<u8>>,
    waker: Option<Waker>,
    /// Whether the store's replica has refused one of its frames.
    pub(super) is_refused: bool,
}

impl LocalPeer {
    pub(super) fn send(&mut self, frame: Vec<u8>) {
        self.frames.push_back(frame);
        self.wake();
    }

    pub(super) fn send_gossip(&mut self, envelope: &[u8]) {
        self.envelopes.push_back(envelope.into());
        self.wake();
    }

    /// Takes the next gossip message or else frame, and says whether it was the last frame.
    pub(super) fn pop(&mut self) -> Option<(Vec<u8>, bool)> {
        match self.envelopes.pop_front() {
            Some(message) => Some((message, false)),
            None => Some((self.frames.pop_front()?, self.frames.is_empty())),
        }
    }

    pub(super) fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl State {
    /// Registers a replica of this process, and returns its peer number: `peer`, or a new one.
    fn add_local(&mut self, peer: Option<Peer>, local: LocalPeer) -> Result<Peer, StoreError> {
        self.phase.check_open()?;
        Ok(self.links.add_local(peer, local))
    }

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
        let to_other = one.add_member(None, other.credential())?;
        let to_one = other
            .add_member(None, one.credential())
            .inspect_err(|_| one.remove_member(to_other, false))?;
        let peers = [to_other, to_one];
        // Members are linked when this returns.
        let pass = |from: usize| {
            let (source, target, peer) = (&stores[from], &stores[1 - from], peers[1 - from]);
            let frames = std::iter::from_fn(|| source.take_log_frame(peers[from]));
            frames.map(|frame| target.receive_frame(peer, &frame)).count()
        };
        while pass(0) + pass(1) > 0 {}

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
        let (peer, sender) = (self.peers[from], self.peers[1 - from]);
        let mut yield_now = YieldNow::default();
        while let Some((frames, messages)) = poll_fn(|cx| source.poll_local(peer, cx)).await {
            for frame in frames {
                target.receive_frame(sender, &frame);
            }
            for message in messages {
                target.receive_gossip(sender, &message);
            }
            source.receive(peer, Input::Drained { peer });
            // Without waiting for a timer, which a test may have replaced.
            source.receive(peer, Input::Compare { peer });
            target.receive(sender, Input::Compare { peer: sender });
            yield_now.wait().await;
        }
    }

    fn remove(&self, has_left: bool) {
        for (store, peer) in self.stores.iter().zip(self.peers) {
            if let Some(store) = store.upgrade() {
                store.remove_member(peer, has_left);
            }
        }
    }
}

type FramesAndMessages = (VecDeque<Vec<u8>>, VecDeque<Vec<u8>>);

impl SharedReplica {
    /// Takes an envelope from a replica in this process, and forwards it if it is new and valid.
    pub(super) fn receive_gossip(&self, sender: Peer, bytes: &[u8]) {
        let mut state = self.lock();
        let Some(envelope) = Envelope::parse(bytes)
            .ok()
            .filter(|envelope| state.roster.is_in_turn(sender, envelope))
        else {
            return;
        };
        state.count_gossip(sender, MessageDirection::Received, bytes, bytes.len());
        if state.links.have_locals_seen(bytes) {
            return;
        }
        let is_forwarded = state.links.peers().len() > 1;
        let (messages, bytes) = match state.open_envelope(sender, &envelope, bytes, is_forwarded) {
            Ok(opened) => opened,
            Err(EnvelopeError::Invalid(_)) => return state.links.record_violation(sender),
            Err(EnvelopeError::Unauthorized) => return,
        };
        state.gossip_to_network(bytes);
        for message in messages {
            state.feed(Input::Gossiped {
                peer: Some(sender),
                message,
            });
        }
        state.subscribers.notify(&NodeEvent::StatusChanged);
        drop(state);
        self.node.wake();
    }

    pub(super) fn credential(&self) -> Credential {
        self.read_roster(|roster, _| roster.keys().credential())
    }

    pub(super) fn add_member(&self, peer: Option<Peer>, credential: Credential) -> Result<Peer, StoreError> {
        let peer = self.lock().add_local(peer, LocalPeer::default())?;
        // Not random, so that a simulation repeats itself.
        let id = [&[0, 16], &credential.identity.0[..8], &peer.0.to_le_bytes()].concat();
        let id = PeerId::from_bytes(&id).expect("this is an identity multihash");
        self.add_link(peer, LinkedPeer::new(id, PathReport::LOCAL));
        self.identify(peer, credential);
        self.node.wake();
        Ok(peer)
    }

    /// Does nothing if the member is removed already.
    pub(super) fn remove_member(&self, peer: Peer, has_left: bool) {
        let Some(mut local) = self.lock().links.remove_local(peer) else {
            return;
        };
        local.wake();
        self.remove_link(peer, has_left);
        self.node.wake();
    }

    /// Takes the next frame for a replica in this process, if it is about the membership log.
    fn take_log_frame(&self, peer: Peer) -> Option<Vec<u8>> {
        let mut state = self.lock();
        let frames = &mut state.links.local(peer)?.frames;
        matches!(Message::parse(frames.front()?), Ok(Message::Log(_))).then(|| frames.pop_front())?
    }

    /// Takes the frames and messages for a replica in this process, as soon as there are some.
    /// `None` if it was removed, or if the store is closed and nothing is left.
    fn poll_local(&self, peer: Peer, cx: &mut Context<'_>) -> Poll<Option<FramesAndMessages>> {
        let mut state = self.lock();
        let phase = state.phase;
        if state.outgoing.has_unsigned() {
            state.sign_gossip();
            self.node.wake();
        }
        // A store that is being closed still sends its last writes.
        let Some(local) = state.links.local(peer).filter(|_| !matches!(phase, Phase::Aborting(_))) else {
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
        if let Some(linked) = state.links.get_mut(peer) {
            linked.bytes_out += bytes as u64;
        }
        Poll::Ready(Some((frames, messages)))
    }

    pub(super) fn receive_frame(&self, peer: Peer, frame: &[u8]) {
        self.deliver(peer, frame.len(), |state| {
            let message = Message::parse(frame);
            if let Ok(Message::Identity(credential, _)) = message {
                state.roster.connect(peer, credential, state.clock.now());
            }
            state.receive(peer, message, frame);
        });
    }

    fn receive(&self, peer: Peer, input: Input) {
        self.deliver(peer, 0, |state| state.feed(input));
    }

    /// Handles a message from a replica in this process, unless that was removed. The node then
    /// continues the work.
    fn deliver(&self, peer: Peer, bytes: usize, handle: impl FnOnce(&mut State)) {
        let mut state = self.lock();
        let Some(linked) = state.links.get_mut(peer) else {
            return;
        };
        linked.bytes_in += bytes as u64;
        handle(&mut state);
        state.subscribers.notify(&NodeEvent::StatusChanged);
        drop(state);
        self.node.wake();
    }
}
