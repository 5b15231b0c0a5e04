//! The inputs that wait for their turn, and the facts that overtake them.

use alloc::{collections::VecDeque, vec::Vec};

use super::{Input, peers::link::PeerKind};
use crate::{id::Peer, ordered::OrderedMap};

/// The most bytes of frames and gossip messages that may queue behind a merge. Above this limit the
/// merge is completed in one turn: one long turn is better than unbounded memory.
pub(super) const INPUT_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A queue of inputs.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    inputs: VecDeque<Input>,
    /// The total size of the frames and gossip messages in `inputs`.
    bytes: usize,
    /// The connected peers, updated when an input arrives and not when it is processed. Commands
    /// overtake queued inputs, and must know at once which peers their gossip reaches.
    connected: OrderedMap<Peer, PeerKind>,
    /// See [`Input::Mailbox`].
    pub(super) has_mailbox: bool,
    /// See [`Input::IgnoreCopies`].
    pub(super) ignored_copies: Vec<Peer>,
}

impl Inbox {
    pub(super) fn push(&mut self, input: Input) {
        self.bytes += bytes_of(&input);
        match &input {
            Input::PeerUp { peer, is_writer, .. } => {
                self.connected.insert(*peer, PeerKind::of_member(*is_writer));
            }
            Input::PeerDown { peer } | Input::PeerLeft { peer } => drop(self.connected.remove(peer)),
            _ => {}
        }
        self.inputs.push_back(input);
    }

    /// Returns the oldest input, and its size in bytes.
    pub(super) fn pop(&mut self) -> Option<(Input, usize)> {
        let input = self.inputs.pop_front()?;
        let bytes = bytes_of(&input);
        self.bytes -= bytes;
        Some((input, bytes))
    }

    pub(super) fn has_removal(&self) -> bool {
        self.inputs.iter().any(|input| matches!(input, Input::WriterRemoved))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.inputs.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn connected(&self) -> &OrderedMap<Peer, PeerKind> {
        &self.connected
    }
}

/// The size of a frame or gossip message in memory, in bytes.
fn bytes_of(input: &Input) -> usize {
    match input {
        Input::Received { frame, .. } => frame.len(),
        Input::Gossiped { message, .. } => message.memory_bytes(),
        _ => 0,
    }
}
