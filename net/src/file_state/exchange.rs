//! The parts that this node has asked members for, and those that they have asked for.

use std::collections::VecDeque;

use gossipstore_core::{files::FileId, id::Peer, ordered::OrderedMap};

use super::fetches::{FETCHES_MAX, Fetches, PartId};

/// How many requests a member may send before its link has taken any answer.
const UNANSWERED_MAX: usize = 4_096;

#[derive(Default)]
pub(crate) struct Exchange(OrderedMap<Peer, Member>);

#[derive(Default)]
struct Member {
    fetches: Fetches,
    is_suspect: bool,
    /// The parts that it has asked for.
    asked: VecDeque<PartId>,
    /// Whether a part is in the queue of its link. The next one waits, so that other frames pass.
    is_busy: bool,
    /// How many requests it has sent since its link last ran empty.
    unanswered: usize,
}

impl Exchange {
    /// Returns the requests to a member, which has to be linked.
    pub(crate) fn fetches(&mut self, peer: Peer) -> &mut Fetches {
        &mut self.0.entry(peer).or_default().fetches
    }

    /// Returns the requests to a member, unless it is gone or was never asked.
    pub(crate) fn existing_fetches(&mut self, peer: Peer) -> Option<&mut Fetches> {
        self.0.get_mut(&peer).map(|member| &mut member.fetches)
    }

    /// Returns whether the part will be sent. `None` if the member asks without reading the
    /// answers.
    pub(super) fn on_fetch(&mut self, peer: Peer, id: FileId, part: u32, has_part: bool) -> Option<bool> {
        let member = self.0.entry(peer).or_default();
        member.unanswered += 1;
        (member.unanswered <= UNANSWERED_MAX).then(|| {
            let is_served = has_part && member.asked.len() < FETCHES_MAX;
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
