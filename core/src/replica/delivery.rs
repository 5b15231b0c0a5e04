//! Records how far this replica's own events have come (PROTOCOL.md, "Unsent events").

use alloc::vec::Vec;

use super::{Origin, Replica};
use crate::{causality::VersionVector, id::AuthorId, store::Delivery};

impl Replica {
    /// Returns the author's delivery after its transaction that begins with event `first`, or
    /// `None` if it stays the same.
    pub(super) fn delivery_after(&self, author: AuthorId, first: u64) -> Option<Delivery> {
        let before = self.store.own_authors().get(&author);
        let mut after = before.unwrap_or(Delivery::COMPLETE);
        // Gossip reaches every connected peer at once. Events that were only announced, or made
        // without a peer, have not left this device yet.
        let is_gossip_sent = !self.gossip_peers.is_empty() || self.config.mutated.is_gossip_sent();
        if self.has_mailbox {
            after.acknowledged = after.acknowledged.min(first - 1);
        } else if !is_gossip_sent || !self.txn_writer.fits() {
            after.sent = after.sent.min(first - 1);
        }
        (before != Some(after)).then_some(after)
    }

    /// Records that all events of these authors have left this device.
    pub(super) fn mark_sent(&mut self, authors: impl IntoIterator<Item = AuthorId>) {
        let sent = |author| {
            let delivery = Delivery {
                sent: Delivery::ALL,
                ..self.store.own_authors().get(&author)?
            };
            Some((author, delivery))
        };
        self.persist_deliveries(authors.into_iter().filter_map(sent).collect());
    }

    /// Handles [`Input::Mailbox`](super::Input::Mailbox).
    pub(super) fn on_mailbox_changed(&mut self, is_reachable: bool) {
        self.has_mailbox = is_reachable;
        // Events that are being written again need their protection until that is done.
        if is_reachable && self.reissue.is_none() {
            self.update_deliveries(|_, delivery| {
                delivery.acknowledged = delivery.delivered();
                delivery.sent = Delivery::ALL;
            });
        }
    }

    /// Handles [`Input::Uploaded`](super::Input::Uploaded).
    pub(super) fn on_uploaded(&mut self, uploaded: &VersionVector) {
        let acknowledge = |(author, before): (AuthorId, Delivery)| {
            let acknowledged = match uploaded.get(&author) {
                uploaded if uploaded >= self.store.vector().get(&author) => Delivery::ALL,
                uploaded => uploaded,
            };
            (acknowledged > before.acknowledged).then_some((author, Delivery { acknowledged, ..before }))
        };
        self.persist_deliveries(self.store.own_authors().iter().filter_map(acknowledge).collect());
    }

    /// Applies a change to the delivery of each own author.
    pub(super) fn update_deliveries(&mut self, update: impl Fn(AuthorId, &mut Delivery)) {
        let changed = |(author, before)| {
            let mut after = before;
            update(author, &mut after);
            (after != before).then_some((author, after))
        };
        self.persist_deliveries(self.store.own_authors().iter().filter_map(changed).collect());
    }

    fn persist_deliveries(&mut self, deliveries: Vec<(AuthorId, Delivery)>) {
        let mut edit = self.store.edit();
        for (author, delivery) in deliveries {
            edit.set_delivery(author, delivery);
        }
        let (batch, _) = edit.finish(Origin::Local);
        if !batch.is_empty() {
            self.persist(batch);
        }
    }
}
