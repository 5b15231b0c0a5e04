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
    id::{Peer, ReplicaId},
    replica::{CommandError, Input, Replica},
    wire::Gossip,
};
use libp2p::PeerId;

use super::{LinkedPeer, Outgoing, PathReport, Phase, SharedReplica, State, trace::MessageDirection};
use crate::{error::StoreError, replica::events::NodeEvent, runtime::yield_now::YieldNow};

/// What waits for a replica in this process.
#[derive(Debug, Default)]
pub(super) struct LocalPeer {
    pub(super) frames: VecDeque<Vec<u8>>,
    /// Gossip messages. `None` for a replica that is imported, which needs none.
    messages: Option<VecDeque<Vec<u8>>>,
    waker: Option<Waker>,
    /// The name under which the progress of an import is reported, if it is.
    pub(super) name: Option<String>,
}

impl LocalPeer {
    pub(super) fn send(&mut self, frame: Vec<u8>) {
        self.frames.push_back(frame);
        self.wake();
    }

    /// Returns whether the replica takes gossip.
    fn send_gossip(&mut self, message: &[u8]) -> bool {
        let Some(messages) = &mut self.messages else {
            return false;
        };
        messages.push_back(message.into());
        self.wake();
        true
    }

    /// Takes the next gossip message or else frame, and says whether it was the last frame.
    pub(super) fn pop(&mut self) -> Option<(Vec<u8>, bool)> {
        match self.messages.as_mut().and_then(VecDeque::pop_front) {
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
        if self.phase != Phase::Open {
            return Err(StoreError::Closed);
        }
        // Members are numbered upwards from 0, so these count downwards from the maximum. No number
        // is used twice, because the task of an earlier link may end after a new one was made.
        self.last_local.0 -= 1;
        let peer = peer.unwrap_or(self.last_local);
        self.locals.insert(peer, local);
        Ok(peer)
    }

    /// Passes a message to the replicas of this process, except the one that it came from. Returns
    /// whether there are any, and it is new to them.
    pub(super) fn gossip_to_locals(&mut self, from: Option<Peer>, message: &[u8]) -> bool {
        let is_new = !self.locals.is_empty() && self.seen_by_locals.insert(message);
        let others = self
            .locals
            .iter_mut()
            .filter(|(peer, _)| is_new && Some(**peer) != from);
        let sent_to: Vec<Peer> = others
            .filter_map(|(peer, local)| local.send_gossip(message).then_some(*peer))
            .collect();
        for peer in sent_to {
            self.trace(peer, MessageDirection::Sent, message);
        }
        is_new
    }

    pub(super) fn gossip_to_network(&mut self, message: Vec<u8>) {
        if self.peers.keys().any(|peer| !self.locals.contains_key(peer)) {
            self.outgoing.push(Outgoing::Broadcast { message });
        }
    }
}

// Importing a file.
impl SharedReplica {
    /// Registers a replica to be imported, and returns its peer number.
    pub(crate) fn begin_import(&self, name: Option<String>) -> Result<Peer, StoreError> {
        let mut state = self.lock();
        let peer = state.add_local(
            None,
            LocalPeer {
                name,
                ..LocalPeer::default()
            },
        )?;
        state.feed(Input::GuestUp { peer });
        Ok(peer)
    }

    /// Gives the store's replica an input from it. The node then continues the work.
    pub(crate) fn feed_import(&self, input: Input) {
        self.feed(input);
        self.node.wake();
    }

    /// Takes the frames that the store's replica has for it.
    pub(crate) fn import_frames(&self, peer: Peer) -> Result<VecDeque<Vec<u8>>, StoreError> {
        let mut state = self.lock();
        let frames = state
            .locals
            .get_mut(&peer)
            .map(|local| std::mem::take(&mut local.frames));
        frames.filter(|_| state.phase == Phase::Open).ok_or(StoreError::Closed)
    }

    /// Returns whether the store's replica has refused one of its frames.
    pub(crate) fn import_failed(&self, peer: Peer) -> bool {
        self.lock().violations.contains(&peer)
    }

    /// Removes an imported replica.
    pub(crate) fn end_import(&self, peer: Peer) {
        let mut state = self.lock();
        state.feed(Input::PeerDown { peer });
        state.locals.remove(&peer);
        state.violations.retain(|other| *other != peer);
        drop(state);
        self.node.wake();
    }

    /// Fails if the store is closed or the storage is failing, so that visible writes will not
    /// become durable soon.
    pub(crate) fn check_storage(&self) -> Result<(), StoreError> {
        let state = self.lock();
        match &state.storage_problem {
            _ if state.phase != Phase::Open => Err(StoreError::Closed),
            Some(failure) => Err(CommandError::NotDurable(failure.clone()).into()),
            None => Ok(()),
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
        let to_other = one.add_member(None, other.read(Replica::replica))?;
        let to_one = other
            .add_member(None, one.read(Replica::replica))
            .inspect_err(|_| one.remove_member(to_other, false))?;
        let peers = [to_other, to_one];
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
                target.receive(sender, Input::Received { peer: sender, frame });
            }
            for message in messages {
                target.receive_gossip(sender, message);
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
    /// Passes a valid message from the network to the replicas of this process.
    pub(crate) fn forward_to_locals(&self, message: &[u8]) {
        self.lock().gossip_to_locals(None, message);
    }

    /// Takes a message from a replica in this process, and forwards it if it is new.
    pub(super) fn receive_gossip(&self, sender: Peer, bytes: Vec<u8>) {
        // A replica only sends messages that can be decoded.
        let Ok(message) = Gossip::decode(&bytes) else { return };
        {
            let mut state = self.lock();
            if !state.locals.contains_key(&sender) {
                return;
            }
            state.trace(sender, MessageDirection::Received, &bytes);
            if !state.gossip_to_locals(Some(sender), &bytes) {
                return;
            }
            state.gossip_to_network(bytes);
        }
        let peer = Some(sender);
        self.receive(sender, Input::Gossiped { peer, message });
    }

    pub(super) fn add_member(&self, peer: Option<Peer>, replica: ReplicaId) -> Result<Peer, StoreError> {
        let peer = self.lock().add_local(
            peer,
            LocalPeer {
                messages: Some(VecDeque::new()),
                ..LocalPeer::default()
            },
        )?;
        // Not random, so that a simulation repeats itself.
        let id = PeerId::from_bytes(&[&[0, 8], &replica.0[..]].concat()).expect("this is an identity multihash");
        let mut linked = LinkedPeer::new(id, PathReport::LOCAL);
        linked.replica = Some(replica);
        self.peer_up(peer, linked);
        self.node.wake();
        Ok(peer)
    }

    /// Does nothing if the member is removed already.
    pub(super) fn remove_member(&self, peer: Peer, has_left: bool) {
        let Some(mut local) = self.lock().locals.remove(&peer) else {
            return;
        };
        local.wake();
        self.peer_down(peer, has_left);
        self.node.wake();
    }

    /// Takes the frames and messages for a replica in this process, as soon as there are some.
    /// `None` if it was removed, or if the store is closed and nothing is left.
    fn poll_local(&self, peer: Peer, cx: &mut Context<'_>) -> Poll<Option<FramesAndMessages>> {
        let mut state = self.lock();
        let phase = state.phase;
        // A store that is being closed still sends its last writes.
        let Some(local) = state.locals.get_mut(&peer).filter(|_| phase != Phase::Superseded) else {
            return Poll::Ready(None);
        };
        let messages = local.messages.as_mut().map(std::mem::take).unwrap_or_default();
        if local.frames.is_empty() && messages.is_empty() {
            if phase != Phase::Open {
                return Poll::Ready(None);
            }
            local.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let frames = std::mem::take(&mut local.frames);
        let bytes: usize = frames.iter().chain(&messages).map(Vec::len).sum();
        if let Some(linked) = state.peers.get_mut(&peer) {
            linked.bytes_out += bytes as u64;
        }
        Poll::Ready(Some((frames, messages)))
    }

    /// Takes an input from a replica in this process, unless it was removed. The node then
    /// continues the work.
    pub(super) fn receive(&self, peer: Peer, input: Input) {
        let bytes = match &input {
            Input::Received { frame, .. } => frame.len(),
            Input::Gossiped { message, .. } => message.memory_bytes(),
            _ => 0,
        };
        let mut state = self.lock();
        let Some(linked) = state.peers.get_mut(&peer) else {
            return;
        };
        linked.bytes_in += bytes as u64;
        state.feed(input);
        state.subscribers.notify(&NodeEvent::StatusChanged);
        drop(state);
        self.node.wake();
    }
}
