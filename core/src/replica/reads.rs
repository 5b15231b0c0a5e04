//! Reading a replica: values, siblings, ranges and its state.

use alloc::vec::Vec;

use super::{Config, Kind, Moment, Replica, Scan, Sibling, Siblings, StoredValue, Tip, VersionVector};
use crate::{
    causality::{FIRST_PLAIN_KEY, distinct},
    id::{AuthorId, Dot, MemberId, Peer, StoreId},
    presence::Presences,
    rows::{Page, Query, ReadAhead, SearchTexts, StoredRows, ValueSource},
    store::Store,
    time::Timestamp,
};

/// One key of a scan with its winner.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Item<'a> {
    /// The key.
    pub key: &'a str,
    /// The event that wrote the winner.
    pub dot: Dot,
    /// The winner's value.
    pub value: &'a StoredValue,
    /// The number of siblings with different values. More than one is a conflict.
    pub siblings: usize,
    /// The moment since which the key has had a value. It is only recorded after the first call of
    /// [`Replica::moment`]. Older keys have the lowest moment.
    pub since: Moment,
}

impl Replica {
    /// The id of the store that this replica belongs to.
    pub fn id(&self) -> StoreId {
        self.config.store
    }

    /// The member that this device acts for.
    pub fn member(&self) -> MemberId {
        self.config.member
    }

    /// The settings of the replica.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The number of plain keys that have a value. Rows do not count.
    pub fn len(&self) -> usize {
        self.store.totals().plain_keys()
    }

    /// Whether no plain key has a value.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the winner of a key. For a counter, returns the sum.
    pub fn get(&self, key: &str) -> Option<&StoredValue> {
        self.store.winner(key).map(|(_, value)| value)
    }

    /// Like [`Self::get`], with the event that wrote the winner.
    pub fn winner(&self, key: &str) -> Option<(Dot, &StoredValue)> {
        self.store.winner(key)
    }

    /// Marks the values of these entries as recently used. They are evicted after others.
    pub fn touch<'a>(&mut self, dots: impl IntoIterator<Item = &'a Dot>) {
        self.store.touch(dots);
    }

    /// Returns all concurrent values of a key, and the context with which a write supersedes them.
    /// The counters among them appear as one sibling, their sum, at the rank of the highest.
    pub fn siblings(&self, key: &str) -> Siblings {
        let mut sum = None;
        let siblings = self.store.siblings(key).filter_map(|entry| {
            let value = match entry.kind {
                Kind::Value => entry.value.clone(),
                Kind::Counter if sum.is_some() => return None,
                Kind::Counter => sum.insert(self.store.sum(key)?).clone(),
            };
            let (dot, time) = (entry.dot, entry.hlc);
            Some(Sibling { value, dot, time })
        });
        let mut values: Vec<Sibling> = siblings.collect();
        // The first of several equal values counts. `distinct` does not compare every pair, as
        // there may be thousands.
        let mut first_indexes = distinct(values.iter().map(|sibling| &sibling.value))
            .into_iter()
            .peekable();
        let mut at = 0..;
        values.retain(|_| first_indexes.next_if_eq(&at.next().unwrap_or(usize::MAX)).is_some());
        Siblings {
            values,
            context: self.store.context(key),
        }
    }

    /// Answers a query of rows. Returns `None` if `values` has reported pending values, or if an
    /// index is not up to date yet. Each call does some milliseconds of work towards that.
    pub fn query(&self, query: &Query, values: ValueSource<'_>, now: Timestamp) -> Option<Page> {
        self.queries
            .borrow_mut()
            .query((&self.store).into(), query, values, now)
    }

    /// Like [`Self::query`], for a caller that can read pages. If it returns `None`, `ahead` may
    /// want some.
    pub fn query_ahead(
        &self,
        query: &Query,
        ahead: Option<&ReadAhead>,
        values: ValueSource<'_>,
        now: Timestamp,
    ) -> Option<Page> {
        let mut texts = self.search_texts();
        if let Some(search) = query.search().filter(|search| !search.documents.is_empty()) {
            texts.check(&self.store).then_some(())?;
            let missing = search
                .documents
                .iter()
                .map(|field| texts.missing(&query.collection, field).count());
            if let missing_texts @ 1.. = missing.sum() {
                return Some(Page {
                    missing_texts,
                    ..Page::default()
                });
            }
        }
        let rows = StoredRows {
            store: &self.store,
            ahead,
            texts: Some(&texts),
        };
        self.queries.borrow_mut().query(rows, query, values, now)
    }

    /// Returns the texts of documents. Like the indexes, they are a cache that readers fill.
    pub fn search_texts(&self) -> core::cell::RefMut<'_, SearchTexts> {
        self.texts.borrow_mut()
    }

    /// Iterates over the plain keys of a range with their winners, in key order.
    pub fn scan<'a>(&'a self, scan: &Scan<'_>) -> impl Iterator<Item = Item<'a>> + use<'a> {
        let gte = scan.gte.max(Some(FIRST_PLAIN_KEY));
        self.store
            .scan(&Scan { gte, ..*scan })
            .map(|(key, (dot, value), siblings, since)| Item {
                key,
                dot,
                value,
                siblings,
                since,
            })
    }

    /// Returns the current moment. A caller that reads a range in several steps uses it to skip
    /// keys that were added in the meantime: their [`Item::since`] is later.
    pub fn moment(&self) -> Moment {
        self.store.moment()
    }

    /// Whether a peer has applied the same events and holds the same entries, and neither side
    /// expects further values. `None` until the peer has sent its first digest.
    pub fn in_sync(&self, peer: Peer) -> Option<bool> {
        let link = self.links.get(&peer)?;
        let theirs = link.agreement.digests()?;
        let has_all_values = !link.is_incomplete && !self.is_incomplete();
        Some(has_all_values && theirs == (self.digest(), self.content_digest()))
    }

    /// The version vector that a peer announced when it last asked for events.
    pub fn announced_by(&self, peer: Peer) -> Option<&VersionVector> {
        self.links.get(&peer)?.announced.as_deref()
    }

    /// The presences of all open tabs that are known.
    pub fn presences(&self) -> &Presences {
        &self.presences
    }

    /// The approximate size in bytes of the events that a session with this peer has staged. It
    /// exceeds the bytes received, because keys are sent without the prefix that they share.
    pub fn staged_bytes(&self, peer: Peer) -> usize {
        let incoming = self.links.get(&peer).and_then(|link| link.incoming.as_ref());
        incoming.map_or(0, |incoming| incoming.staged_bytes())
    }

    /// Whether a member is sending a long answer.
    pub fn is_receiving(&self) -> bool {
        let mut sessions = self.links.values().filter_map(|link| link.incoming.as_ref());
        sessions.any(|incoming| incoming.goal().is_some())
    }

    /// The number of pending transactions (those that arrived before their dependencies) that were
    /// dropped because the buffer was full. Sessions bring them again.
    pub fn dropped_txns(&self) -> u64 {
        self.pending_txns.dropped()
    }

    /// The number of commands that wait to be executed or to become durable.
    pub fn pending(&self) -> usize {
        self.commands.queue.len() + usize::from(self.commands.job.is_some()) + self.durability.waiting_replies()
    }

    /// Whether a command is not executed yet, so that a read would overtake it.
    pub fn is_executing(&self) -> bool {
        !self.commands.queue.is_empty() || self.commands.job.is_some()
    }

    /// Whether everything visible is durable.
    pub fn is_durable(&self) -> bool {
        self.durability.is_durable(self.last_batch())
    }

    /// The author id of this opening. `None` until its first write.
    pub fn author(&self) -> Option<AuthorId> {
        self.commands.author
    }

    /// The last event of this opening. The next opening may continue from it with
    /// [`Self::resume_after`].
    pub fn last_event(&self) -> Option<Dot> {
        let author = self.commands.author?;
        // Its first transaction may still be in progress.
        Some(Dot::new(author, self.store.vector().get(&author))).filter(|dot| dot.n > 0)
    }

    /// The version vector: per author, the highest event applied.
    pub fn vector(&self) -> &VersionVector {
        self.store.vector()
    }

    /// The frontier: the transactions that no other transaction depends on.
    pub fn frontier(&self) -> &[Tip] {
        self.store.frontier().tips()
    }

    /// The live entries and their metadata, for storage.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Iterates over the dots of all live entries. All other dots that the version vector covers
    /// are removed.
    pub fn live_dots(&self) -> impl Iterator<Item = Dot> + '_ {
        self.store
            .vector()
            .iter()
            .flat_map(|(author, n)| self.store.live(author, 0, n))
            .map(|entry| entry.dot)
    }

    /// Iterates over the connected peers.
    pub fn peers(&self) -> impl Iterator<Item = Peer> + '_ {
        self.links.keys().copied()
    }
}
