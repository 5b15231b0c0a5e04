//! Writes unsent events again under a new author id, when a peer claims to have applied them.
//!
//! An event that is covered by the version vector and not live counts as removed (PROTOCOL.md,
//! section 1). So if a peer's vector covers events that it was never sent, it regards them as
//! removed, and its next session would remove them here as well. No peer can have applied an event
//! that never left this device. Either the claim is false, or this replica was restored to an
//! earlier state. In both cases the replica first writes its unsent events again, as a new author.
//! Only then does it merge anything from that peer.
//!
//! Each transaction keeps its timestamp, and so its rank among the siblings. The work is done in
//! steps and can be abandoned at any time, because the store shows which events are left.

use alloc::{collections::VecDeque, vec::Vec};

use super::{Output, Replica, write_job::WriteJob};
use crate::{
    budget::Budget,
    causality::{Dots, EntryRef, StoredValue, Value, ValueRef, VersionVector},
    id::{AuthorId, Dot, Peer},
    limits::{DOT_NUMBER_MAX, TXN_EVENTS_MAX},
    mutation::Mutation,
    ordered::{OrderedMap, OrderedSet},
    store::Delivery,
    time::Timestamp,
    wire::EventRecord,
};

/// How many events are examined in one step.
const STEP_EVENTS_MAX: u64 = 4_096;

/// About how many bytes of values are read in one step.
const LOAD_BYTES_MAX: usize = 1024 * 1024;

/// The progress of writing unsent events again.
#[derive(Debug)]
pub(super) struct Reissue {
    /// The peer whose claim caused it. Evicted values are read from the disk in the name of this
    /// peer.
    peer: Peer,
    /// The remaining authors, each with the number of its last event that is done.
    authors: VecDeque<(AuthorId, u64)>,
    is_loading: bool,
    loaded: OrderedMap<Dot, Option<Value>>,
}

impl Replica {
    /// Whether a version vector covers events that never left this device.
    pub(super) fn claims_unsent(&self, vector: &VersionVector) -> bool {
        if self.config.mutated.is(Mutation::UnsentClaimTrusted) {
            return false;
        }
        let own = self.store.own_authors();
        let claimed = |(author, sent)| vector.get(&author) > sent && self.store.vector().get(&author) > sent;
        own.unsent().any(claimed)
    }

    /// Records that a peer holds the same state, and so all events of this author.
    pub(super) fn mark_confirmed(&mut self) {
        let confirmed = |author: AuthorId| (author, self.store.vector().get(&author));
        self.confirmed = self.author.map(confirmed).or(self.confirmed);
    }

    /// Marks events as unsent if they may have been lost with the connection.
    ///
    /// Events count as sent when they are handed to the driver, but a lost connection is only
    /// noticed seconds later. So if a peer claims more events than the author has made, only the
    /// events that a peer has confirmed count as sent.
    pub(super) fn unmark_unconfirmed(&mut self, claimed: &VersionVector) {
        let Some((author, confirmed)) = self.confirmed else {
            return;
        };
        let written = self.store.vector().get(&author);
        let is_unconfirmed = |delivery: Delivery| confirmed < written.min(delivery.sent);
        if claimed.get(&author) > written
            && self.store.own_authors().get(&author).is_some_and(is_unconfirmed)
            && !self.config.mutated.is(Mutation::UnsentClaimTrusted)
        {
            // Once is enough: after the events are written again, the originals are removed, and no
            // claim can do harm.
            self.confirmed = None;
            self.update_deliveries(|own, delivery| {
                if own == author {
                    delivery.sent = confirmed;
                }
            });
        }
    }

    /// Starts to write unsent events again, unless that is in progress.
    pub(super) fn begin_reissue(&mut self, peer: Peer) {
        if self.reissue.is_some() {
            return;
        }
        // Another replica writes under this author id, or a peer says so.
        self.author = None;
        self.reissue = Some(Reissue {
            peer,
            authors: self.store.own_authors().unsent().collect(),
            is_loading: false,
            loaded: OrderedMap::new(),
        });
    }

    /// Abandons the work when the link to the peer is lost, because values are read in its name.
    pub(super) fn cancel_reissue(&mut self, peer: Peer) {
        self.reissue.take_if(|reissue| reissue.peer == peer);
    }

    /// Returns whether unsent events are being written again.
    pub fn is_reissuing(&self) -> bool {
        self.reissue.is_some()
    }

    /// Whether the next step can be done now.
    pub(super) fn can_reissue(&self) -> bool {
        self.reissue.as_ref().is_some_and(|reissue| !reissue.is_loading)
    }

    /// Takes values that were read from the disk.
    pub(super) fn supply_reissue(&mut self, peer: Peer, values: &[(Dot, Option<Value>)]) {
        if let Some(reissue) = self.reissue.as_mut().filter(|reissue| reissue.peer == peer) {
            reissue.is_loading = false;
            reissue.loaded.extend(values.iter().cloned());
        }
    }

    /// Writes the next transaction of unsent events again, or first requests its values from the
    /// disk.
    pub(super) fn reissue_next(&mut self, now: Timestamp) {
        let Some(mut reissue) = self.reissue.take() else { return };
        let Some((author, done)) = reissue.authors.pop_front() else {
            // Open the sessions that were postponed.
            self.open_sessions(now);
            return;
        };
        let written = self.store.vector().get(&author);
        let (mut events, evicted, last) = self.unsent_after(author, done, &reissue.loaded);
        if !evicted.is_empty() {
            let peer = reissue.peer;
            reissue.is_loading = true;
            reissue.authors.push_front((author, done));
            self.reissue = Some(reissue);
            self.outputs.push_back(Output::Load { peer, evicted });
            return;
        }
        for dot in events.iter().map(EventRecord::dot) {
            reissue.loaded.remove(&dot);
        }
        if last < written.min(DOT_NUMBER_MAX) {
            reissue.authors.push_front((author, last));
        }
        self.reissue = Some(reissue);
        if !events.is_empty() {
            events.reverse();
            self.write(WriteJob::reissue(events), &mut Budget::unlimited(), now);
        }
        if last >= written {
            // The originals are all removed now, so no claim can do harm.
            self.mark_sent([author]);
        }
    }

    /// Collects the next transaction of an author, starting after event number `done`. Returns the
    /// events that still have an effect, the values that must first be read from the disk, and the
    /// number of the last event that was examined.
    fn unsent_after(
        &self,
        author: AuthorId,
        done: u64,
        loaded: &OrderedMap<Dot, Option<Value>>,
    ) -> (Vec<EventRecord>, Vec<ValueRef>, u64) {
        let upto = self.store.vector().get(&author).min(done + STEP_EVENTS_MAX);
        let mut live = self.store.live(author, done, upto).peekable();
        let (mut events, mut evicted, mut keys) = (Vec::new(), Vec::new(), OrderedSet::new());
        let (mut hlc, mut bytes) = (None, 0);
        for n in done + 1..=upto {
            let dot = Dot::new(author, n);
            let Some(entry) = live.next_if(|entry| entry.dot == dot) else {
                // The event is not live, but it may have removed other events. No other event
                // removes them, so this must be repeated.
                let removes: Dots = self.store.record(&dot).unwrap_or_default();
                let known = removes.iter().filter(|dot| !self.store.own_authors().is_unsent(dot));
                let removes: Dots = known.copied().collect();
                if !removes.is_empty() {
                    events.push(EventRecord::Dead { dot, removes });
                }
                continue;
            };
            let is_next_txn = hlc.is_some_and(|hlc| hlc != entry.hlc) || !keys.insert(entry.key.clone());
            if is_next_txn || events.len() >= TXN_EVENTS_MAX || bytes > LOAD_BYTES_MAX {
                return (events, evicted, n - 1);
            }
            hlc = Some(entry.hlc);
            let value = match (entry.value, loaded.get(&dot)) {
                (StoredValue::Evicted(_), Some(Some(value))) => &StoredValue::from(Value::clone(value)),
                // The disk has lost the value, so there is nothing to write.
                (StoredValue::Evicted(_), Some(None)) => continue,
                (StoredValue::Evicted(_), None) => {
                    bytes += entry.value.len();
                    evicted.extend(ValueRef::of(dot, entry.key, entry.value));
                    continue;
                }
                (StoredValue::Loaded(_), _) => entry.value,
            };
            events.push(EventRecord::Live(EntryRef { value, ..entry }.into()));
        }
        (events, evicted, upto)
    }
}
