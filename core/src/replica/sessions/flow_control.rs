//! Credit-based flow control: a receiver grants more bytes when its disk has the earlier ones
//! (PROTOCOL.md, "Interrupted sessions").

use super::super::{Output, Replica, credit::Grant, value_fetcher::DISK_TIMEOUT};
use crate::{
    id::Peer,
    mutation::Mutation,
    time::Timestamp,
    wire::{Frame, Tag},
};

impl Replica {
    /// Handles [`Input::SpillEnded`](super::super::Input::SpillEnded).
    pub(in crate::replica) fn on_spill_ended(&mut self) {
        self.sessions.ended_spills += 1;
        self.grant_credit();
    }

    /// Notes that the last batch has received data. During a long transfer, the next session waits
    /// for it, because each session begins with new credit.
    pub(in crate::replica) fn on_step_received(&mut self, now: Timestamp) {
        if self.config.spills && self.backlog().is_some() {
            self.sessions.last_step = self.last_change().map(|batch| (batch, now + DISK_TIMEOUT));
        }
    }

    /// Returns whether the next session of a long transfer has to wait for the disk.
    pub(in crate::replica) fn is_storing_step(&self, now: Timestamp) -> bool {
        let is_pending = |(batch, deadline)| now < deadline && !self.has_persisted(batch);
        self.durability.failure().is_none() && self.sessions.last_step.is_some_and(is_pending)
    }

    /// Counts a frame of the answer with this tag, after it was processed.
    pub(super) fn count_received(&mut self, peer: Peer, tag: Option<Tag>, frame: &[u8]) {
        let last_change = self.last_change();
        if let Some(link) = self.links.get_mut(&peer)
            && link
                .incoming
                .as_ref()
                .is_some_and(|incoming| Some(incoming.tag()) == tag)
        {
            let grant = Grant {
                spills: self.sessions.started_spills,
                batch: last_change.filter(|_| link.values_requested > 0),
            };
            link.receive_window.on_received(frame, grant);
            self.grant_credit();
        }
    }

    /// Sends the grants whose bytes are stored. A failing disk does not stop a session.
    pub(in crate::replica) fn grant_credit(&mut self) {
        let skips_disk = self.durability.failure().is_some() || self.config.mutated.is(Mutation::CreditBeforeDisk);
        let is_due = |grant: &Grant| {
            skips_disk || grant.spills <= self.sessions.ended_spills && self.durability.is_durable(grant.batch)
        };
        for (peer, link) in &mut self.links {
            while let Some(incoming) = &link.incoming
                && link.receive_window.pop_grant(is_due)
            {
                let frame = Frame::Credit(incoming.tag()).encode();
                self.outputs.push_back(Output::Send { peer: *peer, frame });
            }
        }
    }
}
