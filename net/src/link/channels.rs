//! The channels of a link: one for each store that both ends have open (core/PROTOCOL.md, section
//! 6).
//!
//! ```text
//! OPEN with a proof --> ACCEPT with a proof, or CLOSE if no store there has that proof
//! ```
//!
//! An end opens a channel only if discovery has named the other end for that store. So a peer
//! learns nothing of the other stores, not even their number. The channels take turns, one frame at
//! a time, so a long transfer in one store leaves room for all others.

use std::collections::{HashMap, VecDeque};

use gossipstore_core::{
    membership::{Proof, Prover},
    ordered::OrderedMap,
};
use libp2p::PeerId;

use crate::{
    limits::STORES_MAX,
    link::{
        control::{CONTROL, ChannelControl, ChannelId, split_channel, with_channel},
        error::LinkError,
        outbox::weight,
    },
};

/// The most bytes of frames that wait in one channel. The longest answer that is made at once is a
/// vector of a million authors. Beyond it, the channel is closed.
const QUEUED_BYTES_MAX: u64 = 20 * 1024 * 1024;

/// The most frames of [`CONTROL`] that may wait: each store opens and closes a few times.
const CONTROLS_MAX: usize = 8 * STORES_MAX;

/// Names a store within its endpoint. No number is used twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct StoreKey(pub(crate) u64);

/// An event of one store's channel.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum ChannelEvent {
    /// Both ends have proved that they know the discovery secret.
    Opened,
    /// All frames have left the queue.
    Drained,
    /// The other end does not have the store open.
    Refused,
    /// The other end has closed the channel.
    Closed,
    /// The channel was closed, because the other end asks for frames faster than it reads them.
    Overflowed,
}

#[derive(Debug)]
pub(super) struct Channels {
    /// The peer ids of both ends, as bytes.
    local: Vec<u8>,
    remote: Vec<u8>,
    /// For each store, the proof that this end sends. And the stores by the proofs that it expects.
    proofs: HashMap<StoreKey, Proof>,
    expected: HashMap<Proof, StoreKey>,
    channels: OrderedMap<ChannelId, Channel>,
    ids: HashMap<StoreKey, ChannelId>,
    /// The lower peer id takes the odd numbers, and the other one the even ones.
    next_id: ChannelId,
    /// They go first, so that a channel is open before its frames arrive.
    controls: VecDeque<Vec<u8>>,
    /// The channels with waiting frames, in the order of their turns.
    turns: VecDeque<ChannelId>,
    /// Whether a channel was open, and whether this end has tried to open one.
    is_trusted: bool,
    has_asked: bool,
    pub(super) events: VecDeque<(StoreKey, ChannelEvent)>,
    /// The number of wrong proofs from a peer that has shown no right one, until it is taken.
    pub(super) wrong_proofs: u64,
}

#[derive(Debug)]
struct Channel {
    store: StoreKey,
    is_open: bool,
    frames: VecDeque<Vec<u8>>,
    queued_bytes: u64,
}

impl Channels {
    pub(super) fn new(local: &PeerId, remote: &PeerId) -> Self {
        let (local, remote) = (local.to_bytes(), remote.to_bytes());
        Self {
            next_id: if local < remote { 1 } else { 2 },
            local,
            remote,
            proofs: HashMap::new(),
            expected: HashMap::new(),
            channels: OrderedMap::new(),
            ids: HashMap::new(),
            controls: VecDeque::new(),
            turns: VecDeque::new(),
            is_trusted: false,
            has_asked: false,
            events: VecDeque::new(),
            wrong_proofs: 0,
        }
    }

    /// Lets the other end open a channel for a store.
    pub(super) fn add_store(&mut self, store: StoreKey, prover: &Prover) {
        self.proofs.insert(store, prover.prove(&self.local, &self.remote));
        self.expected.insert(prover.prove(&self.remote, &self.local), store);
    }

    pub(super) fn remove_store(&mut self, store: StoreKey) {
        self.close(store);
        self.proofs.remove(&store);
        self.expected.retain(|_, other| *other != store);
    }

    /// Returns whether the other end has proved to know a store.
    pub(super) fn is_trusted(&self) -> bool {
        self.is_trusted
    }

    /// Returns whether the link has served its purpose. One that the other end has yet to use has
    /// not.
    pub(super) fn is_finished(&self) -> bool {
        self.channels.is_empty() && (self.is_trusted || self.has_asked)
    }

    /// Asks the other end for a channel, unless the store has one.
    pub(super) fn open(&mut self, store: StoreKey) {
        if let Some(&proof) = self.proofs.get(&store).filter(|_| !self.ids.contains_key(&store)) {
            let id = self.next_id;
            self.next_id += 2;
            self.has_asked = true;
            self.insert(id, store);
            self.controls.push_back(ChannelControl::Open(id, proof).encode());
        }
    }

    /// Closes the channel of a store, and drops its waiting frames. No event reports that.
    pub(super) fn close(&mut self, store: StoreKey) {
        if let Some(&id) = self.ids.get(&store) {
            self.remove(id);
            self.controls.push_back(ChannelControl::Close(id).encode());
        }
    }

    /// Drops all channels, because the link has ended or begins anew. Returns their stores.
    pub(super) fn clear(&mut self) -> Vec<StoreKey> {
        self.controls.clear();
        self.turns.clear();
        self.ids.clear();
        (self.is_trusted, self.has_asked) = (false, false);
        std::mem::take(&mut self.channels)
            .into_values()
            .map(|channel| channel.store)
            .collect()
    }

    /// Returns the number of a store's channel, if that is open.
    pub(super) fn id_of(&self, store: StoreKey) -> Option<ChannelId> {
        self.ids.get(&store).copied().filter(|id| self.store_of(*id).is_some())
    }

    /// Returns the store of an open channel.
    pub(super) fn store_of(&self, id: ChannelId) -> Option<StoreKey> {
        self.channels
            .get(&id)
            .filter(|channel| channel.is_open)
            .map(|channel| channel.store)
    }

    /// Queues a frame. Does nothing if the store has no open channel.
    pub(super) fn send(&mut self, store: StoreKey, frame: &[u8]) {
        let Some((id, channel)) = self.id_of(store).and_then(|id| Some((id, self.channels.get_mut(&id)?))) else {
            return;
        };
        if channel.frames.is_empty() {
            self.turns.push_back(id);
        }
        let frame = with_channel(id, frame);
        channel.queued_bytes += weight(&frame);
        channel.frames.push_back(frame);
        if channel.queued_bytes > QUEUED_BYTES_MAX {
            self.close(store);
            self.events.push_back((store, ChannelEvent::Overflowed));
        }
    }

    /// Takes the frame whose turn it is.
    pub(super) fn next_frame(&mut self) -> Option<Vec<u8>> {
        if let Some(control) = self.controls.pop_front() {
            return Some(control);
        }
        let id = self.turns.pop_front()?;
        let channel = self.channels.get_mut(&id)?;
        let frame = channel.frames.pop_front()?;
        channel.queued_bytes -= weight(&frame);
        if channel.frames.is_empty() {
            self.events.push_back((channel.store, ChannelEvent::Drained));
        } else {
            self.turns.push_back(id);
        }
        Some(frame)
    }

    /// Handles a frame. Returns it if it is for a store.
    pub(super) fn receive(&mut self, frame: Vec<u8>) -> Result<Option<(StoreKey, Vec<u8>)>, LinkError> {
        match split_channel(frame).ok_or(LinkError::Malformed)? {
            (CONTROL, frame) => self
                .on_control(ChannelControl::decode(&frame).ok_or(LinkError::Malformed)?)
                .map(|()| None),
            // This end may just have closed the channel.
            (id, frame) => Ok(self.store_of(id).map(|store| (store, frame))),
        }
    }

    fn on_control(&mut self, control: ChannelControl) -> Result<(), LinkError> {
        match control {
            ChannelControl::Open(id, _) if id == CONTROL || self.is_own(id) || self.channels.contains_key(&id) => {
                return Err(LinkError::Malformed);
            }
            ChannelControl::Open(..) if self.controls.len() >= CONTROLS_MAX => return Err(LinkError::NotAcknowledging),
            ChannelControl::Open(id, proof) => self.on_open(id, &proof),
            ChannelControl::Accept(id, proof) => {
                if let Some(channel) = self.channels.get(&id).filter(|channel| !channel.is_open) {
                    if self.expected.get(&proof) != Some(&channel.store) {
                        return Err(LinkError::NotAMember);
                    }
                    self.set_open(id);
                }
            }
            ChannelControl::Close(id) => {
                if let Some(Channel { store, is_open, .. }) = self.remove(id) {
                    let event = if is_open {
                        ChannelEvent::Closed
                    } else {
                        ChannelEvent::Refused
                    };
                    self.events.push_back((store, event));
                }
            }
        }
        Ok(())
    }

    fn on_open(&mut self, id: ChannelId, proof: &Proof) {
        let known = self
            .expected
            .get(proof)
            .and_then(|store| Some((*store, *self.proofs.get(store)?)));
        self.wrong_proofs += u64::from(known.is_none() && !self.is_trusted);
        // If both ends ask at once, the odd number wins.
        let wins = |(store, _): &(StoreKey, Proof)| {
            self.ids
                .get(store)
                .is_none_or(|other| id % 2 == 1 && self.store_of(*other).is_none())
        };
        let Some((store, own_proof)) = known.filter(wins) else {
            return self.controls.push_back(ChannelControl::Close(id).encode());
        };
        self.close(store);
        self.insert(id, store);
        self.controls.push_back(ChannelControl::Accept(id, own_proof).encode());
        self.set_open(id);
    }

    fn is_own(&self, id: ChannelId) -> bool {
        id % 2 == self.next_id % 2
    }

    fn insert(&mut self, id: ChannelId, store: StoreKey) {
        let channel = Channel {
            store,
            is_open: false,
            frames: VecDeque::new(),
            queued_bytes: 0,
        };
        self.channels.insert(id, channel);
        self.ids.insert(store, id);
    }

    fn set_open(&mut self, id: ChannelId) {
        if let Some(channel) = self.channels.get_mut(&id) {
            channel.is_open = true;
            self.is_trusted = true;
            self.events.push_back((channel.store, ChannelEvent::Opened));
        }
    }

    fn remove(&mut self, id: ChannelId) -> Option<Channel> {
        let channel = self.channels.remove(&id)?;
        self.ids.remove(&channel.store);
        self.turns.retain(|other| *other != id);
        Some(channel)
    }
}

#[cfg(test)]
mod tests;
