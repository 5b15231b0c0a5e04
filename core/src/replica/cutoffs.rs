//! Cutoffs: keep a replica that has missed deletes from serving newcomers (PROTOCOL.md, "Dead
//! data").
//!
//! An admin states a cutoff in the membership log, and writes its *receipt* as a row. The log
//! travels faster than events. A replica that has the receipt also has all deletes before it.

use alloc::{string::ToString as _, vec::Vec};

use super::{NewRow, Operation, Replica, RowAction, WriteBatch, peers::link::SessionRequest};
use crate::{
    causality::counter,
    id::{MemberId, Peer},
    ordered::OrderedMap,
    rows::{RowKey, cbor},
    time::Timestamp,
};

/// The collection of the receipts, each under the id of its admin.
const COLLECTION: &str = "\x01cutoff";

/// How long a replica waits for a receipt, in seconds. Its device may never come back.
const RECEIPT_TIMEOUT: u64 = 7 * 24 * 60 * 60;

/// The cutoffs of the present admins, and the newcomers that wait for their receipts.
#[derive(Debug, Default)]
pub(super) struct Cutoffs {
    /// Each admin with the time of its cutoff, in seconds since 1970.
    pub(super) stated: Vec<(MemberId, u64)>,
    pub(super) held: OrderedMap<Peer, SessionRequest>,
}

/// The contents of a receipt.
#[derive(Clone, Copy)]
struct Receipt {
    /// The time of its cutoff.
    time: u64,
    /// The [`Store::deaths`](crate::store::Store::deaths) after it was written.
    deaths: u64,
}

impl Replica {
    /// Returns whether data has died since the last cutoff, or is about to.
    pub fn needs_cutoff(&self) -> bool {
        let deaths = self.store.deaths();
        let is_current = |(admin, time): &(MemberId, u64)| {
            let mut receipts = self.receipts(*admin);
            receipts.any(|receipt| receipt.time == *time && receipt.deaths == deaths)
        };
        self.store.has_expired_entries() || deaths > 0 && !self.cutoffs.stated.iter().any(is_current)
    }

    /// Returns the batch that writes the receipt for an own cutoff.
    pub fn receipt_for(&self, time: u64) -> WriteBatch {
        let row = receipt_row(self.member());
        let deaths = self.store.deaths() + self.store.siblings(row.head()).count() as u64;
        let [deaths, time] = [deaths, time].map(|number| counter::encode(counter::clamp(number.into())));
        // With longer names, the value could be evicted.
        let names = ["d", "t"].map(cbor::encode_text);
        let receipt = NewRow {
            if_missing: false,
            ..NewRow::if_missing(cbor::encode_map(&[(&names[0], &deaths), (&names[1], &time)]).into())
        };
        let actions = [RowAction::Delete(None), RowAction::Insert(receipt)];
        WriteBatch::atomic(actions.map(|action| Operation::Row(row.clone(), action)))
    }

    /// Returns whether this replica may show data that was dead at a cutoff.
    pub fn is_behind_cutoff(&self, now: Timestamp) -> bool {
        self.missing_receipts(now).next().is_some()
    }

    /// Returns whether the answer to a request has to wait, because it could give dead data to a
    /// newcomer. Begins to delete the expired entries, if those are the reason.
    pub(super) fn holds_back(&mut self, peer: Peer, request: &SessionRequest, now: Timestamp) -> bool {
        let is_repeated = self.cutoffs.held.remove(&peer).is_some();
        let Some((link, vector)) = self.links.get(&peer).zip(request.vector.as_ref()) else {
            return false;
        };
        if self.cutoffs.stated.is_empty() || vector.dominates(self.store.vector()) {
            return false;
        }
        let is_empty = vector.iter().all(|(author, _)| author.member() == link.member);
        // A peer with news of the admin may have the deletes, and so be the source of the receipt.
        // It is kept waiting only until it asks again, in case it waits for this replica, too.
        let has_news = |admin| {
            vector
                .beyond(self.store.vector())
                .any(|(author, _)| author.member() == admin)
        };
        let mut missing = self.missing_receipts(now).filter(|admin| *admin != link.member);
        let is_behind = missing.any(|admin| is_empty || !is_repeated && has_news(admin));
        drop(missing);
        let queued = self.commands.queue.len();
        if is_empty && self.store.has_expired_entries() {
            self.hasten_deletion(now);
        }
        is_behind || self.commands.queue.len() > queued
    }

    /// Answers the requests that were held back, once the receipts are here and the own events that
    /// remove dead data are written.
    pub(super) fn release_held_requests(&mut self, now: Timestamp) {
        let is_idle = self.store.is_idle() && !self.is_executing();
        if !self.cutoffs.held.is_empty() && is_idle && !self.is_behind_cutoff(now) {
            for (peer, mut request) in core::mem::take(&mut self.cutoffs.held) {
                request.is_overtaken = true;
                request.reply_to = None;
                // Only a reply to an own HELLO can fail.
                let _ = self.on_request(peer, request, now);
            }
        }
    }

    /// Iterates over the admins whose receipts are awaited.
    fn missing_receipts(&self, now: Timestamp) -> impl Iterator<Item = MemberId> {
        let is_awaited = move |(admin, time): &&(MemberId, u64)| {
            time.abs_diff(now.0 / 1_000) < RECEIPT_TIMEOUT && self.receipts(*admin).all(|receipt| receipt.time < *time)
        };
        self.cutoffs.stated.iter().filter(is_awaited).map(|(admin, _)| *admin)
    }

    /// Iterates over the receipts of an admin. Its devices may have written one each.
    fn receipts(&self, admin: MemberId) -> impl Iterator<Item = Receipt> {
        let row = receipt_row(admin);
        let receipts = self.store.siblings(row.head()).filter_map(|head| {
            let number = |value| u64::try_from(counter::decode(value)?).ok();
            let [(_, deaths), (_, time)] = cbor::pairs(head.value.loaded()?)?[..] else {
                return None;
            };
            Some(Receipt {
                time: number(time)?,
                deaths: number(deaths)?,
            })
        });
        Vec::from_iter(receipts).into_iter()
    }
}

fn receipt_row(admin: MemberId) -> RowKey {
    RowKey::new(COLLECTION, &admin.to_string()).expect("both are names")
}
