//! Protects writes that were made offline, and records which own events have a copy elsewhere
//! (PROTOCOL.md, "Offline writes").
//!
//! An event that a version vector covers and that is not live counts as removed. So a member could
//! remove events in advance, by claiming that it has seen them. It cannot do that without their
//! author id. So offline writes get an author id that nobody knows yet.

use alloc::vec::Vec;

use super::link::PeerKind;
use crate::{
    causality::VersionVector,
    id::AuthorId,
    replica::{Origin, Replica},
    store::Delivery,
};

impl Replica {
    /// Returns the number of own events that no member or mailbox has confirmed.
    pub fn unconfirmed(&self) -> u64 {
        self.store.own_authors().unconfirmed(self.store.vector())
    }

    /// Gives up an author id that others know, if the next write cannot be sent.
    pub(in crate::replica) fn renew_author_if_offline(&mut self) {
        let is_sent = |author| self.store.own_authors().get(&author).is_some_and(|own| own.is_sent);
        if self.commands.author.is_some_and(is_sent) && self.is_offline() {
            self.commands.author = None;
        }
    }

    /// Returns whether this replica reaches no mailbox and no member.
    pub fn is_offline(&self) -> bool {
        !self.inbox.has_mailbox && !self.has_members()
    }

    /// Returns the author's delivery after its transaction that begins with event `first`, or
    /// `None` if it stays the same.
    pub(in crate::replica) fn delivery_after(&self, author: AuthorId, first: u64) -> Option<Delivery> {
        let before = self.store.own_authors().get(&author);
        let after = Delivery {
            // Gossip names the author to every linked member at once.
            is_sent: before.is_some_and(|before| before.is_sent) || self.has_members(),
            confirmed: before.map_or(Delivery::ALL, |before| before.confirmed).min(first - 1),
        };
        (before != Some(after)).then_some(after)
    }

    /// Records that a member is linked, and so can get all own events.
    pub(in crate::replica) fn mark_sent(&mut self) {
        self.update_deliveries(|_, delivery| delivery.is_sent = true);
    }

    /// Records that a member or a mailbox has stored the events of a vector.
    pub(in crate::replica) fn mark_confirmed(&mut self, stored: &VersionVector) {
        let written = self.snapshot();
        self.update_deliveries(|author, delivery| {
            let confirmed = match stored.get(&author) {
                stored if stored >= written.get(&author) => Delivery::ALL,
                stored => stored,
            };
            delivery.is_sent |= confirmed > 0;
            delivery.confirmed = delivery.confirmed.max(confirmed);
        });
    }

    /// Records that all own events are stored elsewhere, if a writer that keeps them is in sync.
    pub(super) fn confirm_by_members(&mut self) {
        let mut members = self
            .inbox
            .connected()
            .iter()
            .filter(|(peer, kind)| **kind == PeerKind::Writer && !self.inbox.ignored_copies.contains(peer));
        if self.unconfirmed() > 0 && members.any(|(peer, _)| self.in_sync(*peer) == Some(true)) {
            self.mark_confirmed(&self.snapshot());
        }
    }

    /// Handles [`Input::CopiesLost`](crate::replica::Input::CopiesLost).
    pub(in crate::replica) fn on_copies_lost(&mut self) {
        self.update_deliveries(|_, delivery| delivery.confirmed = 0);
        self.confirm_by_members();
    }

    fn has_members(&self) -> bool {
        !self.inbox.connected().is_empty()
    }

    /// Applies a change to the delivery of each own author.
    fn update_deliveries(&mut self, update: impl Fn(AuthorId, &mut Delivery)) {
        let changed = |(author, before)| {
            let mut after = before;
            update(author, &mut after);
            (after != before).then_some((author, after))
        };
        let deliveries: Vec<_> = self.store.own_authors().iter().filter_map(changed).collect();
        if deliveries.is_empty() {
            return;
        }
        let mut edit = self.store.edit();
        for (author, delivery) in deliveries {
            edit.set_delivery(author, delivery);
        }
        let (batch, _) = edit.finish(Origin::Local);
        self.persist(batch);
    }
}
