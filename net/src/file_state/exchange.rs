//! The parts that this node has asked members for, and those that they have asked for.

use std::collections::VecDeque;

use futures::channel::oneshot;
use gossipstore_core::{
    files::{FileId, Reference},
    id::Peer,
    ordered::OrderedMap,
    wire::FileFrame,
};

/// How many requests of a member wait at most. Further ones are answered with MISSING.
const ASKED_MAX: usize = 64;

/// How many requests a member may send before its link has taken any answer.
const UNANSWERED_MAX: usize = 4_096;

type PartId = (FileId, u32);

#[derive(Default)]
pub(crate) struct Exchange(OrderedMap<Peer, Member>);

#[derive(Default)]
struct Member {
    requests: Vec<Request>,
    /// How many requested pieces it has sent.
    pieces: u64,
    is_suspect: bool,
    /// The parts that it has asked for.
    asked: VecDeque<PartId>,
    /// Whether a part is in the queue of its link. The next one waits, so that other frames pass.
    is_busy: bool,
    /// How many requests it has sent since its link last ran empty.
    unanswered: usize,
}

struct Request {
    part: PartId,
    length: usize,
    bytes: Vec<u8>,
    reply: oneshot::Sender<Vec<u8>>,
}

impl Exchange {
    /// Notes a request. Returns whether to send it.
    pub(crate) fn request(&mut self, peer: Peer, file: &Reference, part: u32, reply: oneshot::Sender<Vec<u8>>) -> bool {
        let requests = &mut self.0.entry(peer).or_default().requests;
        requests.retain(|request| !request.reply.is_canceled());
        let request = |length| Request {
            part: (file.id(), part),
            length,
            bytes: Vec::new(),
            reply,
        };
        file.part_len(part)
            .map(|length| requests.push(request(length)))
            .is_some()
    }

    /// Takes a piece. One that nobody waits for any more is dropped.
    pub(super) fn on_piece(&mut self, peer: Peer, part: PartId, offset: usize, bytes: &[u8]) {
        let Some(member) = self.0.get_mut(&peer) else { return };
        let is_next = |request: &Request| request.part == part && request.bytes.len() == offset;
        let Some(at) = member.requests.iter().position(is_next) else {
            return;
        };
        let request = &mut member.requests[at];
        // Short pieces would let a member delay a reader without end.
        if bytes.len() != (request.length - offset).min(FileFrame::PIECE_BYTES) {
            return drop(member.requests.remove(at));
        }
        member.pieces += 1;
        request.bytes.reserve_exact(request.length - offset);
        request.bytes.extend_from_slice(bytes);
        if request.bytes.len() == request.length {
            let request = member.requests.remove(at);
            // An error means that the reader has given up.
            let _ = request.reply.send(request.bytes);
        }
    }

    pub(super) fn on_missing(&mut self, peer: Peer, part: PartId) {
        if let Some(member) = self.0.get_mut(&peer) {
            member.requests.retain(|request| request.part != part);
        }
    }

    /// Returns whether the part will be sent. `None` if the member asks without reading the
    /// answers.
    pub(super) fn on_fetch(&mut self, peer: Peer, id: FileId, part: u32, has_part: bool) -> Option<bool> {
        let member = self.0.entry(peer).or_default();
        member.unanswered += 1;
        (member.unanswered <= UNANSWERED_MAX).then(|| {
            let is_served = has_part && member.asked.len() < ASKED_MAX;
            member.asked.extend(is_served.then_some((id, part)));
            is_served
        })
    }

    /// Handles a link whose queue has run empty. Returns whether a part waits for that.
    pub(super) fn on_drained(&mut self, peer: Peer) -> bool {
        self.0.get_mut(&peer).is_some_and(|member| {
            member.unanswered = 0;
            std::mem::take(&mut member.is_busy) && !member.asked.is_empty()
        })
    }

    /// Takes the next part that a member has asked for, and whose link has room.
    pub(crate) fn next_asked(&mut self) -> Option<(Peer, FileId, u32)> {
        self.0
            .iter_mut()
            .filter(|(_, member)| !member.is_busy)
            .find_map(|(peer, member)| {
                let (id, part) = member.asked.pop_front()?;
                member.is_busy = true;
                Some((*peer, id, part))
            })
    }

    /// Returns how many requested pieces a member has sent.
    pub(crate) fn pieces_from(&self, peer: Peer) -> u64 {
        self.0.get(&peer).map_or(0, |member| member.pieces)
    }

    pub(super) fn suspect(&mut self, peer: Peer) {
        self.0
            .get_mut(&peer)
            .into_iter()
            .for_each(|member| member.is_suspect = true);
    }

    pub(crate) fn is_suspect(&self, peer: Peer) -> bool {
        self.0.get(&peer).is_some_and(|member| member.is_suspect)
    }

    pub(super) fn remove(&mut self, peer: Peer) {
        self.0.remove(&peer);
    }
}
