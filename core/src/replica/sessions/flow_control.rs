//! Credit-based flow control: a receiver grants more bytes when its disk has the earlier ones
//! (PROTOCOL.md, "Interrupted sessions").

use crate::{
    id::Peer,
    replica::{BatchId, Output, Replica, peers::credit::Writes, values::value_fetcher::DISK_TIMEOUT},
    time::Timestamp,
    wire::{Frame, Tag},
};

/// The last batch that a long transfer has brought.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReceivedStep {
    source: Option<Peer>,
    batch: BatchId,
    /// Until when the next session may wait for it.
    deadline: Timestamp,
}

impl Replica {
    /// Handles [`Input::BundleSaved`](super::super::Input::BundleSaved).
    pub(in crate::replica) fn on_bundle_saved(&mut self) {
        self.sessions.saved_bundles += 1;
        self.grant_credit();
    }

    /// Called after received events or values were handed to the disk as a batch. During a long
    /// transfer, remembers that batch: the bytes from `source` count as stored only when it is
    /// durable, and the next session may have to wait for it (`is_disk_behind`).
    pub(in crate::replica) fn on_step_received(&mut self, source: Option<Peer>, now: Timestamp) {
        let Some(batch) = self.last_change().filter(|_| self.backlog().is_some()) else {
            return;
        };
        self.sessions.last_step = Some(ReceivedStep {
            source,
            batch,
            deadline: now + DISK_TIMEOUT,
        });
        if let Some(link) = source.and_then(|peer| self.links.get_mut(&peer)) {
            link.receive_window.wait_for(Writes {
                bundles: self.sessions.requested_bundles,
                batch: Some(batch),
            });
        }
    }

    /// Returns whether the next session of a long transfer has to wait for the disk (backpressure).
    /// A sender gets its initial credit with every HELLO, so a series of sessions could outrun the
    /// disk. The next session therefore waits until the last received batch is durable, or the
    /// receive window has room for that credit, or `DISK_TIMEOUT` has passed. It does not wait for
    /// a disk that has failed.
    pub(in crate::replica) fn is_disk_behind(&self, now: Timestamp) -> bool {
        let is_blocking = |step: ReceivedStep| {
            let link = step.source.and_then(|peer| self.links.get(&peer));
            let has_room = link.is_some_and(|link| link.receive_window.has_room());
            now < step.deadline && !self.has_persisted(step.batch) && !has_room
        };
        self.durability.failure().is_none() && self.sessions.last_step.is_some_and(is_blocking)
    }

    /// Counts a frame of the answer with this tag, after it was processed.
    pub(super) fn count_received(&mut self, peer: Peer, tag: Option<Tag>, frame: &[u8], now: Timestamp) {
        let last_change = self.last_change();
        if let Some(link) = self.links.get_mut(&peer)
            && link
                .incoming
                .as_ref()
                .is_some_and(|incoming| Some(incoming.tag()) == tag)
        {
            let writes = Writes {
                bundles: self.sessions.requested_bundles,
                // Staged events reach the disk in bundles. Requested values are not staged but
                // written in batches, so a session that requests values waits for those too.
                batch: last_change.filter(|_| link.values_requested > 0),
            };
            link.receive_window.on_received(frame, writes, now);
            self.grant_credit();
        }
    }

    /// Sends the credit that the disk has made room for. A failing disk does not stop a session.
    pub(in crate::replica) fn grant_credit(&mut self) {
        let skips_disk = self.durability.failure().is_some();
        let is_done = |writes: &Writes| {
            skips_disk || writes.bundles <= self.sessions.saved_bundles && self.durability.is_durable(writes.batch)
        };
        let is_long = self.upkeep.backlog.is_some();
        for (peer, link) in &mut self.links {
            link.receive_window.advance(is_done);
            while let Some(incoming) = &link.incoming
                && link.receive_window.take_grant(is_long)
            {
                let frame = Frame::Credit(incoming.tag()).encode();
                self.outputs.push_back(Output::Send { peer: *peer, frame });
            }
        }
    }
}
