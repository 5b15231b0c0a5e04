//! Executes the writes of a command in slices.
//!
//! A transaction may have 65,536 writes, and clearing a store may take many transactions. Each
//! transaction is made in slices: readers see the previous state until it is complete, and then all
//! changes at once. One pass over the writes removes the superseded siblings, encodes the gossip
//! message and computes the hash, so a single write has little overhead.

use alloc::vec::Vec;

use hashbrown::HashTable;

use super::{
    BatchId, CommandError, CommandId, Origin, Output, Replica, RequestId, Write,
    causal_view::CausalView,
    pending::{CommandKind, PendingCommand},
};
use crate::{
    budget::Budget,
    causality::{Context, Dots, Key, Kind, Tip, counter},
    id::{AuthorId, Dot},
    limits::{REMOVES_MAX, TXN_EVENTS_MAX},
    mutation::Mutation,
    store::{Candidate, Scan, Store},
    time::{Hlc, Timestamp},
    wire::EventRecord,
};

/// A command in progress.
#[derive(Debug)]
pub(super) struct Writing {
    id: Option<CommandId>,
    call: Option<RequestId>,
    seen: CausalView,
    source: Source,
    txn: Option<Begun>,
    /// The timestamp of the transactions, if it is not the current time.
    hlc: Option<Hlc>,
    phase: Phase,
    /// The last batch that the command has produced.
    batch: Option<BatchId>,
}

/// The source of the writes.
#[derive(Debug)]
enum Source {
    /// The remaining writes of a transaction, in reverse order.
    Writes(Vec<Write>),
    /// Delete all keys after this one.
    Keys(Option<Key>),
    /// No writes: the event only joins the frontier.
    Nowhere,
    /// Unsent events of this replica that are written again, in reverse order.
    Events(Vec<EventRecord>),
}

/// A transaction that has at least one event.
#[derive(Clone, Copy, Debug)]
struct Begun {
    hlc: Hlc,
    first: u64,
    /// The dot of its next event.
    next: Dot,
}

#[derive(Debug)]
enum Phase {
    /// Deduplicates writes to the same key, and sums up increments. Holds the remaining writes, and
    /// the positions of the kept ones by the hashes of their keys.
    Sift(Vec<Write>, HashTable<u32>),
    /// Validates all increments before anything is changed. Holds the position to continue from.
    Check(usize),
    /// Creates the events.
    Write,
    /// Determines which keys have changed for readers.
    Compare { is_last: bool },
    /// The transaction is visible. Cleans up the indexes.
    Clean { is_last: bool },
}

impl Replica {
    /// Continues the command in progress, up to about `budget` writes. Returns whether there is no
    /// command left.
    pub(super) fn write_some(&mut self, budget: &mut Budget, now: Timestamp) -> bool {
        let writing = self.writing.take();
        writing.is_none_or(|writing| self.write(writing, budget, now))
    }

    /// Executes a command, up to about `budget` writes. Returns whether it is done.
    pub(super) fn write(&mut self, mut writing: Writing, budget: &mut Budget, now: Timestamp) -> bool {
        while !budget.is_spent() {
            match &mut writing.phase {
                Phase::Sift(..) | Phase::Check(_) => {
                    let prepared = match writing.phase {
                        Phase::Check(_) => writing.check(&self.store, self.author, budget),
                        _ => writing.sift(&self.store, budget),
                    };
                    if let Err(error) = prepared {
                        let reply = |id| Output::Reply { id, result: Err(error) };
                        self.outputs.extend(writing.id.map(reply));
                        return true;
                    }
                }
                Phase::Write => {
                    let is_last = match &writing.source {
                        Source::Writes(_) => self.write_listed(&mut writing, budget, now),
                        Source::Keys(_) => self.delete_keys(&mut writing, budget, now),
                        Source::Nowhere => {
                            self.delete_dots(&mut writing, Dots::default(), now);
                            Some(true)
                        }
                        Source::Events(_) => self.write_again(&mut writing, now),
                    };
                    match is_last {
                        Some(is_last) if writing.txn.is_some() => writing.phase = Phase::Compare { is_last },
                        // There was nothing to write.
                        Some(_) => {
                            self.carried_out(writing.id, writing.batch);
                            return true;
                        }
                        None => {}
                    }
                }
                &mut Phase::Compare { is_last } => {
                    if self.store.edit().compare(Origin::Local, budget) {
                        self.publish(&mut writing, is_last, now);
                        writing.phase = Phase::Clean { is_last };
                    }
                }
                &mut Phase::Clean { is_last } => {
                    if self.store.edit().clean(budget) {
                        self.contents.take();
                        if is_last {
                            self.carried_out(writing.id, writing.batch);
                            return true;
                        }
                        writing.phase = Phase::Write;
                    }
                }
            }
        }
        self.writing = Some(writing);
        false
    }

    /// Creates the events of a transaction's writes. Returns `Some(true)` once it is complete,
    /// since it is the only transaction of the command.
    fn write_listed(&mut self, writing: &mut Writing, budget: &mut Budget, now: Timestamp) -> Option<bool> {
        if let (Source::Writes(writes), None) = (&writing.source, writing.txn) {
            self.store.edit().reserve(writes.len(), 0, 0);
        }
        while budget.take(1) {
            let Source::Writes(writes) = &mut writing.source else {
                break;
            };
            match writes.pop() {
                Some(Write::Put { key, value, context }) => {
                    let (dot, hlc) = self.next_event(writing, now);
                    let mut supersedes = writing.seen.superseded_by_put(&key, context.as_ref(), self.author);
                    let is_blind = context.is_none() && self.config.mutated.is(Mutation::UnshownSuperseded);
                    let supersedes = |sibling: &Candidate<'_>| supersedes(sibling) || is_blind;
                    let mut edit = self.store.edit();
                    let entry = edit.write(dot, hlc, (key, value, Kind::Value), supersedes);
                    self.message.put(entry);
                    self.hasher.put(entry);
                }
                Some(Write::Add { key, amount }) => self.add(writing, key, amount, now),
                Some(Write::Delete { key, context }) => self.delete(writing, &key, context.as_ref(), now),
                None => {
                    // Free the list now. Later, an allocator that merges free memory at each large
                    // block would have more to do.
                    *writes = Vec::new();
                    return Some(true);
                }
            }
        }
        None
    }

    /// Deletes the next keys for [`Command::Clear`](super::Command::Clear). Once a transaction is
    /// complete, returns whether it is the last.
    fn delete_keys(&mut self, writing: &mut Writing, budget: &mut Budget, now: Timestamp) -> Option<bool> {
        let Source::Keys(after) = &writing.source else {
            return Some(true);
        };
        let events = writing.txn.map_or(0, |txn| (txn.next.n - txn.first) as usize);
        let count = (TXN_EVENTS_MAX - events).min(budget.left());
        let scan = Scan {
            gt: after.as_deref(),
            ..Scan::default()
        };
        let keys = self.store.scan(&scan).take(count).map(|(key, ..)| key.clone());
        let keys: Vec<Key> = keys.collect();
        budget.take(count);
        for key in &keys {
            self.delete(writing, key, None, now);
        }
        if keys.len() < count {
            return Some(true);
        }
        writing.source = Source::Keys(keys.last().cloned());
        (events + count == TXN_EVENTS_MAX).then_some(false)
    }

    /// Writes one transaction of unsent events again. The entries that these events remove are
    /// mostly removed here already, but still live on other replicas.
    fn write_again(&mut self, writing: &mut Writing, now: Timestamp) -> Option<bool> {
        let Source::Events(events) = &mut writing.source else {
            return Some(true);
        };
        for event in core::mem::take(events).into_iter().rev() {
            let mut entry = match event {
                EventRecord::Live(entry) => entry,
                EventRecord::Dead { removes, .. } => {
                    self.delete_dots(writing, removes, now);
                    continue;
                }
                EventRecord::Forgotten { .. } => continue,
            };
            let mut own = Dots::default();
            if entry.kind == Kind::Counter {
                // Each author has only one subtotal per key, so add to the existing one.
                let (dots, subtotal) = own_subtotal(&self.store, self.author, &entry.key);
                let more = entry.value.here().and_then(|value| counter::decode(value));
                let sum = subtotal.saturating_add(more.unwrap_or_default());
                (own, entry.value) = (dots, counter::encode(sum).into());
            }
            entry.removes = [entry.dot]
                .iter()
                .chain(&own)
                .chain(&entry.removes)
                .take(REMOVES_MAX)
                .copied()
                .collect();
            (entry.dot, entry.hlc) = self.next_event(writing, now);
            let mut edit = self.store.edit();
            entry.removes.iter().for_each(|dot| edit.remove(dot));
            self.message.put(&entry);
            self.hasher.put(&entry);
            edit.put(entry);
        }
        Some(true)
    }

    fn delete(&mut self, writing: &mut Writing, key: &str, context: Option<&Context>, now: Timestamp) {
        let supersedes = writing.seen.superseded_by_delete(context, self.author);
        let removes = self.store.edit().supersede(key, supersedes);
        if !removes.is_empty() {
            self.delete_dots(writing, removes, now);
        }
    }

    /// Creates a delete event.
    fn delete_dots(&mut self, writing: &mut Writing, removes: Dots, now: Timestamp) {
        let (dot, _) = self.next_event(writing, now);
        self.message.delete(&removes);
        self.hasher.delete(&removes);
        self.store.edit().record(dot, removes);
    }

    /// Replaces this author's subtotal with a new one. Subtotals of other authors stay: their
    /// authors continue to count from them, so they would be counted twice (PROTOCOL.md, section 1,
    /// on counters).
    fn add(&mut self, writing: &mut Writing, key: Key, amount: i64, now: Timestamp) {
        let (own, subtotal) = own_subtotal(&self.store, self.author, &key);
        let value = counter::encode(subtotal.saturating_add(amount));
        let (dot, hlc) = self.next_event(writing, now);
        let mut edit = self.store.edit();
        let entry = edit.write(dot, hlc, (key, value, Kind::Counter), |candidate| {
            own.contains(&candidate.dot())
        });
        self.message.put(entry);
        self.hasher.put(entry);
    }

    /// Returns the dot and the timestamp of the next event. The first call starts the transaction.
    fn next_event(&mut self, writing: &mut Writing, now: Timestamp) -> (Dot, Hlc) {
        let txn = writing.txn.get_or_insert_with(|| {
            let replica = self.config.replica;
            let author = *self.author.get_or_insert_with(|| self.random.author(replica));
            let first = self.store.vector().get(&author) + 1;
            let hlc = writing.hlc.unwrap_or_else(|| self.clock.stamp(now));
            let next = Dot::new(author, first);
            let deps = self.store.frontier().tips();
            self.message.begin(next, hlc, deps, self.config.gossip_bytes_max);
            self.hasher.begin(next, hlc, deps);
            Begun { hlc, first, next }
        });
        let dot = txn.next;
        txn.next.n += 1;
        (dot, txn.hlc)
    }

    /// Makes the transaction visible, and gossips it.
    fn publish(&mut self, writing: &mut Writing, is_last: bool, now: Timestamp) {
        let Some(txn) = writing.txn.take() else { return };
        let (dot, hash) = (Dot::new(txn.next.author, txn.next.n - 1), self.hasher.finish());
        self.recent.note(Tip { dot, hash });
        let delivery = self.delivery_after(dot.author, txn.first);
        let mut edit = self.store.edit();
        edit.conclude(Tip { dot, hash });
        if let Some(delivery) = delivery {
            edit.own_author(dot.author, delivery);
        }
        let (mut batch, changes) = edit.publish();
        if is_last && let Some(call) = writing.call {
            self.store.calls.insert(call);
            batch.call = Some(call);
        }
        let id = self.commit(batch, changes, now);
        writing.batch = Some(id);
        // A request may be retried at another process if this one dies, so nothing may leave before
        // it is durable.
        let is_held = writing.call.is_some() && self.refused.is_none();
        if is_held && !self.config.mutated.is(Mutation::CallAtOnce) {
            self.held.until(id);
        }
        // The gossip of a plain command need not wait until the write is durable. After a crash the
        // replica has a new author id, so no dot is used twice, and a peer can return the write.
        let message = self.message.finish();
        self.outputs.push_back(Output::Broadcast { message });
    }
}

impl Writing {
    pub(super) fn new(wish: PendingCommand) -> Self {
        let (source, phase) = match wish.what {
            // With a single write there are no duplicate keys.
            CommandKind::Transact(writes) if writes.len() <= 1 => (Source::Writes(writes), Phase::Check(0)),
            CommandKind::Transact(writes) => {
                let kept = (Vec::with_capacity(writes.len()), HashTable::with_capacity(writes.len()));
                (Source::Writes(kept.0), Phase::Sift(writes, kept.1))
            }
            CommandKind::Clear => (Source::Keys(None), Phase::Write),
            CommandKind::Join => (Source::Nowhere, Phase::Write),
        };
        Self {
            id: wish.id,
            call: wish.call,
            seen: wish.seen,
            source,
            txn: None,
            hlc: None,
            phase,
            batch: None,
        }
    }

    /// Writes a transaction of unsent events again. `events` are in reverse order.
    pub(super) fn again(events: Vec<EventRecord>) -> Self {
        let hlc = events.iter().find_map(|event| match event {
            EventRecord::Live(entry) => Some(entry.hlc),
            _ => None,
        });
        Self {
            id: None,
            call: None,
            seen: CausalView::default(),
            hlc,
            source: Source::Events(events),
            txn: None,
            phase: Phase::Write,
            batch: None,
        }
    }

    /// Deduplicates the writes from last to first, because the last write to a key counts. Then
    /// enters the next phase.
    fn sift(&mut self, store: &Store, budget: &mut Budget) -> Result<(), CommandError> {
        if let (Phase::Sift(writes, places), Source::Writes(kept)) = (&mut self.phase, &mut self.source) {
            while budget.take(1) {
                let Some(write) = writes.pop() else {
                    self.phase = Phase::Check(0);
                    break;
                };
                let hash = store.hash(write.key());
                match places.find(hash, |place| kept[*place as usize].key() == write.key()) {
                    Some(place) => join(&mut kept[*place as usize], &write)?,
                    None => {
                        // The table has capacity for all writes, so it never rehashes.
                        places.insert_unique(hash, kept.len() as u32, |_| hash);
                        kept.push(write);
                    }
                }
            }
        }
        Ok(())
    }

    /// Validates the increments. Then enters the next phase.
    fn check(&mut self, store: &Store, author: Option<AuthorId>, budget: &mut Budget) -> Result<(), CommandError> {
        if let (Phase::Check(at), Source::Writes(writes)) = (&mut self.phase, &self.source) {
            while !budget.is_spent() {
                let Some(write) = writes.get(*at) else {
                    self.phase = Phase::Write;
                    break;
                };
                *at += 1;
                if let Write::Add { key, amount } = write {
                    budget.take(1);
                    if store.kind(key) == Some(Kind::Value) {
                        let key = key.clone();
                        return Err(CommandError::NotACounter { key });
                    }
                    let (_, subtotal) = own_subtotal(store, author, key);
                    add_up(key, subtotal, *amount)?;
                }
            }
        }
        Ok(())
    }
}

/// Merges an earlier write to the same key into the one that is kept. Sums up increments.
fn join(kept: &mut Write, earlier: &Write) -> Result<(), CommandError> {
    match (kept, earlier) {
        (Write::Add { key, amount }, Write::Add { amount: more, .. }) => *amount = add_up(key, *amount, *more)?,
        (Write::Add { .. }, _) | (_, Write::Add { .. }) => {
            let key = earlier.key().clone();
            return Err(CommandError::CounterWritten { key });
        }
        _ => {}
    }
    Ok(())
}

fn add_up(key: &Key, a: i64, b: i64) -> Result<i64, CommandError> {
    let overflow = || CommandError::CounterOverflow { key: key.clone() };
    a.checked_add(b).ok_or_else(overflow)
}

/// Returns the dots of this author's counters under a key, and their subtotal. The subtotal is 0
/// before the author's first write.
fn own_subtotal(store: &Store, author: Option<AuthorId>, key: &str) -> (Dots, i64) {
    author.map_or_else(Default::default, |author| store.subtotal(key, &author))
}
