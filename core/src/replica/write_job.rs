//! Executes the writes of a command in slices.
//!
//! A transaction may have 65,536 writes, and clearing a store may take many transactions. Each
//! transaction is made in slices: readers see the previous state until it is complete, and then all
//! changes at once. One pass over the writes removes the superseded siblings, encodes the gossip
//! message and computes the hash, so a single write has little overhead.

use alloc::vec::{self, Vec};

use hashbrown::HashTable;

use super::{
    BatchId, CommandError, CommandId, Event, Origin, Outcome, Output, Replica, RequestId, Write,
    causal_view::CausalView,
    pending_command::{CommandKind, PendingCommand},
    write_batch::{Drafts, Plan, PlannedEvent, Writer},
};
use crate::{
    budget::Budget,
    causality::{Context, Dots, Key, Kind, Tip, counter},
    id::{AuthorId, Dot},
    limits::TXN_EVENTS_MAX,
    mutation::Mutation,
    ordered,
    store::{Candidate, Put, Scan, Store},
    time::{Hlc, Timestamp},
};

/// A command in progress.
#[derive(Debug)]
pub(super) struct WriteJob {
    id: Option<CommandId>,
    request: Option<RequestId>,
    view: CausalView,
    source: Source,
    txn: Option<OpenTxn>,
    phase: Phase,
    /// The last batch that the command has produced.
    batch: Option<BatchId>,
    /// The timestamp of the transaction, if it is not the next one of the clock.
    hlc: Option<Hlc>,
    /// The outcome of a write batch.
    outcome: Option<Outcome>,
}

/// The source of the writes.
#[derive(Debug)]
enum Source {
    /// The remaining writes of a transaction, in reverse order.
    Writes(Vec<Write>),
    /// The remaining events of a write batch.
    Events(vec::IntoIter<PlannedEvent>),
    /// Delete all keys after this one.
    Clear(Option<Key>),
    /// No writes: the event only joins the frontier.
    Join,
}

/// A transaction that has at least one event.
#[derive(Clone, Copy, Debug)]
struct OpenTxn {
    hlc: Hlc,
    first: u64,
    /// The dot of its next event.
    next: Dot,
}

#[derive(Debug)]
enum Phase {
    /// Deduplicates writes to the same key, and sums up increments. Holds the remaining writes, and
    /// the positions of the kept ones by the hashes of their keys.
    Deduplicate(Vec<Write>, HashTable<u32>),
    /// Validates all increments before anything is changed. Holds the position to continue from.
    Validate(usize),
    /// Creates the events.
    Write,
    /// Determines which keys have changed for readers.
    Compare { is_last: bool },
    /// The transaction is visible. Cleans up the indexes.
    Clean { is_last: bool },
}

impl Replica {
    /// Makes the job of a command, and returns it with the number of its writes.
    pub(super) fn start_job(
        &mut self,
        command: PendingCommand,
        now: Timestamp,
    ) -> Result<(WriteJob, usize), CommandError> {
        let mut job = WriteJob {
            id: command.id,
            request: command.request,
            view: command.view,
            source: Source::Join,
            txn: None,
            phase: Phase::Write,
            batch: None,
            hlc: None,
            outcome: None,
        };
        let mut author = self.commands.author;
        let writes = match command.kind {
            CommandKind::Transact(writes) => job.list(writes),
            CommandKind::Write(batch) => {
                let author = *author.get_or_insert_with(|| self.random.author(self.config.member));
                let writer = Writer {
                    store: &self.store,
                    author,
                    visible: job.view.vector.as_deref(),
                    expires: None,
                };
                let plan = Drafts::plan(&batch, writer, &|ttl| self.upkeep.expiry.after(now, ttl))?;
                job.follow(plan, || self.clock.stamp(batch.time.unwrap_or(now)))
            }
            CommandKind::Clear => {
                job.source = Source::Clear(None);
                self.store.len()
            }
            CommandKind::Remove(mut dots) => {
                dots.retain(|dot| self.store.key_of(dot).is_some());
                // Neighbours take a byte each on the wire.
                ordered::sort(&mut dots);
                dots.dedup();
                job.source = Source::Events(Vec::from_iter(PlannedEvent::deletes(&dots)).into_iter());
                dots.len()
            }
            CommandKind::Join => 1,
        };
        if writes > 0 {
            // The command may have waited while the right was lost.
            self.check_rights()?;
        }
        if self.commands.author.is_none() && writes > 0 {
            if self.is_out_of_authors() {
                return Err(CommandError::TooManyAuthors);
            }
            self.commands.author = author;
        }
        Ok((job, writes))
    }

    /// Continues the command in progress, up to about `budget` writes. Returns whether there is no
    /// command left.
    pub(super) fn advance_write(&mut self, budget: &mut Budget, now: Timestamp) -> bool {
        let job = self.commands.job.take();
        job.is_none_or(|job| self.write(job, budget, now))
    }

    /// Executes a command, up to about `budget` writes. Returns whether it is done.
    pub(super) fn write(&mut self, mut job: WriteJob, budget: &mut Budget, now: Timestamp) -> bool {
        while !budget.is_spent() {
            match &mut job.phase {
                Phase::Deduplicate(..) | Phase::Validate(_) => {
                    let prepared = match job.phase {
                        Phase::Validate(_) => job.validate(&self.store, self.commands.author, budget),
                        _ => job.deduplicate(&self.store, budget),
                    };
                    if let Err(error) = prepared {
                        let reply = |id| Output::Reply { id, result: Err(error) };
                        self.outputs.extend(job.id.map(reply));
                        return true;
                    }
                }
                Phase::Write => {
                    let is_last = match &job.source {
                        Source::Writes(_) => self.write_listed(&mut job, budget, now),
                        Source::Events(_) => self.write_planned(&mut job, budget, now),
                        Source::Clear(_) => self.delete_keys(&mut job, budget, now),
                        Source::Join => {
                            self.delete_dots(&mut job, Dots::default(), now);
                            Some(true)
                        }
                    };
                    match is_last {
                        Some(is_last) if job.txn.is_some() => job.phase = Phase::Compare { is_last },
                        // There was nothing to write.
                        Some(_) => {
                            self.log_request_without_effect(&mut job);
                            self.finish_job(job);
                            return true;
                        }
                        None => {}
                    }
                }
                &mut Phase::Compare { is_last } => {
                    if self.store.edit().compare(Origin::Local, budget) {
                        self.publish(&mut job, is_last, now);
                        job.phase = Phase::Clean { is_last };
                    }
                }
                &mut Phase::Clean { is_last } => {
                    if self.store.edit().clean(budget) {
                        self.digests.invalidate_contents();
                        if is_last {
                            self.finish_job(job);
                            return true;
                        }
                        job.phase = Phase::Write;
                    }
                }
            }
        }
        self.commands.job = Some(job);
        false
    }

    fn finish_job(&mut self, job: WriteJob) {
        let executed = job
            .id
            .zip(job.outcome)
            .map(|(id, outcome)| Event::Executed { id, outcome });
        self.outputs.extend(executed.map(Output::Emit));
        self.reply_when_durable(job.id, job.batch);
    }

    /// Creates the events of a write batch. Returns like [`Self::write_listed`].
    fn write_planned(&mut self, job: &mut WriteJob, budget: &mut Budget, now: Timestamp) -> Option<bool> {
        while !budget.is_spent() {
            let Source::Events(events) = &mut job.source else { break };
            let Some(PlannedEvent { put, removes }) = events.next() else {
                return Some(true);
            };
            budget.spend(removes.len().max(1));
            let Some(put) = put else {
                removes.iter().for_each(|dot| self.store.edit().remove(dot));
                self.delete_dots(job, removes, now);
                continue;
            };
            let (dot, hlc) = self.next_event(job, now);
            let mut edit = self.store.edit();
            let entry = edit.write(dot, hlc, put, |sibling| removes.contains(&sibling.dot()));
            self.commands.txn_writer.put(entry);
            self.commands.txn_hasher.put(entry);
        }
        None
    }

    /// Creates the events of a transaction's writes. Returns `Some(true)` once it is complete,
    /// since it is the only transaction of the command.
    fn write_listed(&mut self, job: &mut WriteJob, budget: &mut Budget, now: Timestamp) -> Option<bool> {
        if let (Source::Writes(writes), None) = (&job.source, job.txn) {
            self.store.edit().reserve(writes.len(), 0, 0);
        }
        while budget.spend(1) {
            let Source::Writes(writes) = &mut job.source else {
                break;
            };
            match writes.pop() {
                Some(Write::Put { key, value, context }) => {
                    let (dot, hlc) = self.next_event(job, now);
                    let mut supersedes = job.view.superseded_by_put(&key, context.as_ref(), self.commands.author);
                    let is_blind = context.is_none() && self.config.mutated.is(Mutation::HiddenSuperseded);
                    let supersedes = |sibling: &Candidate<'_>| supersedes(sibling) || is_blind;
                    let mut edit = self.store.edit();
                    let entry = edit.write(dot, hlc, Put::new(key, value, Kind::Value), supersedes);
                    self.commands.txn_writer.put(entry);
                    self.commands.txn_hasher.put(entry);
                }
                Some(Write::Add { key, amount }) => self.add(job, key, amount, now),
                Some(Write::Delete { key, context }) => self.delete(job, &key, context.as_ref(), now),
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
    fn delete_keys(&mut self, job: &mut WriteJob, budget: &mut Budget, now: Timestamp) -> Option<bool> {
        let Source::Clear(after) = &job.source else {
            return Some(true);
        };
        let events = job.txn.map_or(0, |txn| (txn.next.n - txn.first) as usize);
        let count = (TXN_EVENTS_MAX - events).min(budget.remaining());
        let scan = Scan {
            gt: after.as_deref(),
            ..Scan::default()
        };
        let keys = self.store.scan(&scan).take(count).map(|(key, ..)| key.clone());
        let keys: Vec<Key> = keys.collect();
        budget.spend(count);
        for key in &keys {
            self.delete(job, key, None, now);
        }
        if keys.len() < count {
            return Some(true);
        }
        job.source = Source::Clear(keys.last().cloned());
        (events + count == TXN_EVENTS_MAX).then_some(false)
    }

    fn delete(&mut self, job: &mut WriteJob, key: &str, context: Option<&Context>, now: Timestamp) {
        let supersedes = job.view.superseded_by_delete(context, self.commands.author);
        let removes = self.store.edit().supersede(key, supersedes);
        if !removes.is_empty() {
            self.delete_dots(job, removes, now);
        }
    }

    /// Creates a delete event.
    fn delete_dots(&mut self, job: &mut WriteJob, removes: Dots, now: Timestamp) {
        let (dot, _) = self.next_event(job, now);
        self.commands.txn_writer.delete(&removes);
        self.commands.txn_hasher.delete(&removes);
        self.store.edit().record(dot, removes);
    }

    /// Replaces this author's subtotal with a new one. Subtotals of other authors stay: their
    /// authors continue to count from them, so they would be counted twice (PROTOCOL.md, section 1,
    /// on counters).
    fn add(&mut self, job: &mut WriteJob, key: Key, amount: i64, now: Timestamp) {
        let (own, subtotal) = own_subtotal(&self.store, self.commands.author, &key);
        let value = counter::encode(subtotal.saturating_add(amount));
        let (dot, hlc) = self.next_event(job, now);
        let mut edit = self.store.edit();
        let entry = edit.write(dot, hlc, Put::new(key, value, Kind::Counter), |candidate| {
            own.contains(&candidate.dot())
        });
        self.commands.txn_writer.put(entry);
        self.commands.txn_hasher.put(entry);
    }

    /// Returns the dot and the timestamp of the next event. The first call starts the transaction.
    fn next_event(&mut self, job: &mut WriteJob, now: Timestamp) -> (Dot, Hlc) {
        let txn = job.txn.get_or_insert_with(|| {
            let member = self.config.member;
            let author = *self.commands.author.get_or_insert_with(|| self.random.author(member));
            let first = self.store.vector().get(&author) + 1;
            let hlc = job.hlc.unwrap_or_else(|| self.clock.stamp(now));
            let next = Dot::new(author, first);
            let deps = self.store.frontier().tips();
            self.commands
                .txn_writer
                .begin(next, hlc, deps, self.config.gossip_bytes_max);
            self.commands.txn_hasher.begin(next, hlc, deps);
            OpenTxn { hlc, first, next }
        });
        let dot = txn.next;
        txn.next.n += 1;
        (dot, txn.hlc)
    }

    /// Records a request whose last transaction is empty. A retry comes after later requests, and
    /// could have an effect then: a delete that found no key would remove the put that followed it.
    fn log_request_without_effect(&mut self, job: &mut WriteJob) {
        let Some(request) = job.request.filter(|_| self.durability.failure().is_none()) else {
            return;
        };
        self.store.idempotency_log.insert(request);
        let (mut batch, _) = self.store.edit().finish(Origin::Local);
        batch.request = Some(request);
        job.batch = Some(self.persist(batch));
    }

    /// Makes the transaction visible, and gossips it.
    fn publish(&mut self, job: &mut WriteJob, is_last: bool, now: Timestamp) {
        let Some(txn) = job.txn.take() else { return };
        let (dot, hash) = (
            Dot::new(txn.next.author, txn.next.n - 1),
            self.commands.txn_hasher.finish(),
        );
        self.admission.recent_hashes.insert(Tip { dot, hash });
        let delivery = self.delivery_after(dot.author, txn.first);
        let mut edit = self.store.edit();
        edit.finish_local_txn(Tip { dot, hash });
        if let Some(delivery) = delivery {
            edit.set_delivery(dot.author, delivery);
        }
        let (mut batch, changes) = edit.publish();
        if is_last && let Some(request) = job.request {
            self.store.idempotency_log.insert(request);
            batch.request = Some(request);
        }
        let id = self.commit(batch, changes, now);
        job.batch = Some(id);
        // A request may be retried at another process if this one dies, so nothing may leave before
        // it is durable.
        let is_gated = job.request.is_some() && self.durability.failure().is_none();
        if is_gated && !self.config.mutated.is(Mutation::GossipBeforeDurable) {
            self.durability.hold_until(id);
        }
        // The gossip of a plain command need not wait until the write is durable. After a crash the
        // replica has a new author id, so no dot is used twice, and a peer can return the write.
        let message = self.commands.txn_writer.finish();
        self.outputs.push_back(Output::Broadcast { message });
    }
}

impl WriteJob {
    /// Takes the writes of a transaction, and returns their number.
    fn list(&mut self, writes: Vec<Write>) -> usize {
        let count = writes.len();
        if count <= 1 {
            // With a single write there are no duplicate keys.
            self.source = Source::Writes(writes);
            self.phase = Phase::Validate(0);
        } else {
            self.source = Source::Writes(Vec::with_capacity(count));
            self.phase = Phase::Deduplicate(writes, HashTable::with_capacity(count));
        }
        count
    }

    /// Takes the plan of a write batch, and returns how many entries it adds or removes. `stamp`
    /// returns the next timestamp of the clock.
    fn follow(&mut self, plan: Plan, stamp: impl FnOnce() -> Hlc) -> usize {
        let count = plan.events.iter().map(|event| event.removes.len().max(1)).sum();
        // The clock stays as it is: one row from the future must not move it.
        let after_rows = Hlc(plan.later_than.0.saturating_add(1));
        self.hlc = Some(plan.restored_at.unwrap_or_else(|| stamp().max(after_rows)));
        self.source = Source::Events(plan.events.into_iter());
        self.outcome = Some(plan.outcome);
        count
    }

    /// Deduplicates the writes from last to first, because the last write to a key counts. Then
    /// enters the next phase.
    fn deduplicate(&mut self, store: &Store, budget: &mut Budget) -> Result<(), CommandError> {
        if let (Phase::Deduplicate(writes, positions), Source::Writes(kept)) = (&mut self.phase, &mut self.source) {
            while budget.spend(1) {
                let Some(write) = writes.pop() else {
                    self.phase = Phase::Validate(0);
                    break;
                };
                let hash = store.hash(write.key());
                match positions.find(hash, |position| kept[*position as usize].key() == write.key()) {
                    Some(position) => coalesce(&mut kept[*position as usize], &write)?,
                    None => {
                        // The table has capacity for all writes, so it never rehashes.
                        positions.insert_unique(hash, kept.len() as u32, |_| hash);
                        kept.push(write);
                    }
                }
            }
        }
        Ok(())
    }

    /// Validates the increments. Then enters the next phase.
    fn validate(&mut self, store: &Store, author: Option<AuthorId>, budget: &mut Budget) -> Result<(), CommandError> {
        if let (Phase::Validate(at), Source::Writes(writes)) = (&mut self.phase, &self.source) {
            while !budget.is_spent() {
                let Some(write) = writes.get(*at) else {
                    self.phase = Phase::Write;
                    break;
                };
                *at += 1;
                if let Write::Add { key, amount } = write {
                    budget.spend(1);
                    if store.kind(key) == Some(Kind::Value) {
                        let key = key.clone();
                        return Err(CommandError::NotACounter { key });
                    }
                    let (_, subtotal) = own_subtotal(store, author, key);
                    checked_sum(key, subtotal, *amount)?;
                }
            }
        }
        Ok(())
    }
}

/// Merges an earlier write to the same key into the one that is kept. Sums up increments.
fn coalesce(kept: &mut Write, earlier: &Write) -> Result<(), CommandError> {
    match (kept, earlier) {
        (Write::Add { key, amount }, Write::Add { amount: more, .. }) => *amount = checked_sum(key, *amount, *more)?,
        (Write::Add { .. }, _) | (_, Write::Add { .. }) => {
            let key = earlier.key().clone();
            return Err(CommandError::CounterWritten { key });
        }
        _ => {}
    }
    Ok(())
}

fn checked_sum(key: &Key, a: i64, b: i64) -> Result<i64, CommandError> {
    let overflow = || CommandError::CounterOverflow { key: key.clone() };
    a.checked_add(b).ok_or_else(overflow)
}

/// Returns the dots of this author's counters under a key, and their subtotal. The subtotal is 0
/// before the author's first write.
fn own_subtotal(store: &Store, author: Option<AuthorId>, key: &str) -> (Dots, i64) {
    author.map_or_else(Default::default, |author| store.subtotal(key, &author))
}
