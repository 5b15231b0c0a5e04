//! Executes a command in slices.
//!
//! A transaction may have 65,536 writes, and clearing a store may take many transactions. Readers
//! see the previous state until a transaction is complete, and then all its changes at once.

use alloc::boxed::Box;

use super::{
    pending_command::{CommandKind, PendingCommand},
    retries::refusals_of,
    write_batch::{Clearing, Plan, PlannedEvent, Planner, Writer},
};
use crate::{
    budget::Budget,
    causality::{Dots, Entry, Key, Tip},
    id::{AuthorId, Dot},
    limits::TXN_EVENTS_MAX,
    replica::{BatchId, CausalView, CommandError, CommandId, Event, Origin, Output, Replica, RequestId},
    rows::is_metadata,
    store::Scan,
    time::Timestamp,
};

/// A command in progress.
#[derive(Debug)]
pub(in crate::replica) struct WriteJob {
    id: Option<CommandId>,
    request: Option<RequestId>,
    /// It becomes the author of this opening with its first event.
    author: AuthorId,
    /// The number of operations, and once these are planned, the cost of their events.
    size: usize,
    phase: Phase,
    /// The events that are not written yet.
    plan: Plan,
    /// The rest of a [`Command::Clear`](crate::replica::Command::Clear).
    clear: Option<Clear>,
    /// The batch that the reply waits for: the command's last one, or else the one before it. A
    /// command without an effect relies on the visible state: a key that it did not have to delete
    /// must not come back after a crash.
    batch: Option<BatchId>,
}

/// The keys after `after` are yet to be deleted.
#[derive(Debug)]
struct Clear {
    keys: Clearing,
    after: Option<Key>,
    view: Option<CausalView>,
}

/// The transaction in progress.
#[derive(Clone, Copy, Debug)]
struct OpenTxn {
    first: u64,
    /// The dot of its latest event.
    last: Dot,
}

#[derive(Debug)]
enum Phase {
    /// Plans a write batch.
    Plan(Box<Planner>),
    /// Plans the next deletes of a clear. Then begins a transaction, or ends the command.
    Begin,
    /// Writes the planned events.
    Write(OpenTxn),
    /// Determines which keys have changed for readers.
    Compare(OpenTxn),
    /// The transaction is visible. Cleans up the indexes.
    Clean,
    Done,
}

impl Replica {
    /// Makes the job of a command.
    pub(super) fn start_job(&mut self, command: PendingCommand, now: Timestamp) -> Result<WriteJob, CommandError> {
        // A join writes nothing that a false claim could remove, so it is worth no new id.
        if !matches!(command.kind, CommandKind::Join) {
            self.renew_author_if_offline();
        }
        let mut job = WriteJob {
            id: command.id,
            request: command.request,
            author: self.next_author(),
            size: 1,
            phase: Phase::Begin,
            plan: Plan::default(),
            clear: None,
            batch: self.last_change(),
        };
        match command.kind {
            CommandKind::Write(batch) => {
                job.size = batch.operations.len();
                // A batch that only compares succeeds although the storage fails.
                job.batch = job
                    .batch
                    .filter(|_| job.size > 0 || self.durability.failure().is_none());
                let hlc = self.clock.peek(batch.time.unwrap_or(now));
                job.phase = Phase::Plan(Planner::new(*batch, &self.store, self.upkeep.expiry.later(now), hlc)?.into());
            }
            CommandKind::Clear(view) => {
                job.size = self.store.len();
                job.clear = Some(Clear {
                    after: None,
                    view,
                    keys: Clearing::default(),
                });
            }
            CommandKind::Remove(mut dots) => {
                dots.retain(|dot| self.store.key_of(dot).is_some());
                // Neighbours take a byte each on the wire.
                dots.sort_unstable();
                dots.dedup();
                job.size = dots.len();
                job.plan.delete(&dots);
            }
            CommandKind::Join => job.plan.events.push_back(PlannedEvent::Delete(Dots::default())),
        }
        Ok(job)
    }

    /// Continues the command in progress, up to about `budget` writes. Returns whether there is no
    /// command left.
    pub(in crate::replica) fn advance_write(&mut self, budget: &mut Budget, now: Timestamp) -> bool {
        let Some(mut job) = self.commands.job.take() else {
            return true;
        };
        while !matches!(job.phase, Phase::Done) {
            // Callers expect to read a short write as soon as the call returns.
            let units = if job.size <= self.config.immediate_writes_max {
                usize::MAX
            } else {
                budget.remaining()
            };
            if units == 0 {
                self.commands.job = Some(job);
                return false;
            }
            let mut slice = Budget::of(units);
            if let Err(error) = self.advance_phase(&mut job, &mut slice, now) {
                self.refuse_request(job.id, job.request, error);
                return true;
            }
            budget.spend(units - slice.remaining());
        }
        let outcome = job.plan.outcome;
        self.outputs
            .extend(job.id.map(|id| Output::Emit(Event::Executed { id, outcome })));
        self.reply_when_durable(job.id, job.batch);
        true
    }

    /// Works on the present phase, and enters the next one if it is complete.
    fn advance_phase(&mut self, job: &mut WriteJob, budget: &mut Budget, now: Timestamp) -> Result<(), CommandError> {
        match &mut job.phase {
            Phase::Plan(planner) => {
                if let Some(plan) = planner.advance(&self.store, job.author, budget)? {
                    job.size = plan.events.iter().map(PlannedEvent::cost).sum();
                    job.plan = plan;
                    job.phase = Phase::Begin;
                }
            }
            Phase::Begin if job.clear.is_some() && job.plan.events.len() < TXN_EVENTS_MAX => {
                self.plan_clear(job, budget)
            }
            Phase::Begin if job.plan.events.is_empty() => {
                if let Some(request) = job.request {
                    job.batch = self
                        .log_without_effect(request, refusals_of(&job.plan.outcome))
                        .or(job.batch);
                }
                job.phase = Phase::Done;
            }
            Phase::Begin => job.phase = Phase::Write(self.begin_txn(job, now)?),
            Phase::Write(txn) => match job.plan.events.pop_front() {
                Some(event) => {
                    budget.spend(event.cost());
                    txn.last.n += 1;
                    self.write_event(event, txn.last);
                }
                None => {
                    // Free the list now. Later, an allocator that merges free memory at each large
                    // block would have more to do.
                    job.plan.events.shrink_to_fit();
                    job.phase = Phase::Compare(*txn);
                }
            },
            &mut Phase::Compare(txn) => {
                if self.store.edit().compare(Origin::Local, budget) {
                    self.publish(job, txn, now);
                    job.phase = Phase::Clean;
                }
            }
            Phase::Clean => {
                if self.store.edit().clean(budget) {
                    self.digests.invalidate_contents();
                    job.phase = if job.clear.is_some() { Phase::Begin } else { Phase::Done };
                }
            }
            Phase::Done => {}
        }
        Ok(())
    }

    /// Plans the deletes of the next keys, mostly one event for each.
    fn plan_clear(&self, job: &mut WriteJob, budget: &mut Budget) {
        let Some(Clear { after, view, mut keys }) = job.clear.take() else {
            return;
        };
        let writer = Writer::new(&self.store, job.author, view.as_ref());
        let scan = Scan {
            gt: after.as_deref(),
            ..Scan::default()
        };
        // Also the keys that are hidden here: this clock may be ahead.
        let mut previous = None;
        let all = self.store.entries(&scan).map(|entry| entry.key);
        let mut done = after.as_deref();
        for key in all.filter(|key| previous.replace(*key) != Some(*key) && !is_metadata(key)) {
            if keys.add(&key.into(), &self.store, &writer, &mut job.plan) {
                done = Some(key);
            }
            budget.spend(1);
            if budget.is_spent() || job.plan.events.len() == TXN_EVENTS_MAX {
                let after = done.map(Into::into);
                job.clear = Some(Clear { after, view, keys });
                return;
            }
        }
    }

    fn begin_txn(&mut self, job: &WriteJob, now: Timestamp) -> Result<OpenTxn, CommandError> {
        // The command may have waited while the right was lost.
        self.check_writable()?;
        self.commands.author = Some(job.author);
        self.commands.unused_author = None;
        let last = Dot::new(job.author, self.store.vector().get(&job.author));
        let first = Dot::new(job.author, last.n + 1);
        let hlc = job.plan.hlc.unwrap_or_else(|| self.clock.peek(now));
        self.clock.advance(hlc);
        let deps = self.store.frontier().tips();
        self.commands
            .txn_writer
            .begin(first, hlc, deps, self.config.gossip_bytes_max);
        self.commands.txn_hasher.begin(first, hlc, deps);
        let puts = job
            .plan
            .events
            .iter()
            .filter(|event| matches!(event, PlannedEvent::Put(_)));
        self.store.edit().reserve(puts.count(), 0, 0);
        Ok(OpenTxn { first: first.n, last })
    }

    /// Adds an event to the store, to the gossip message and to the hash of its transaction.
    fn write_event(&mut self, event: PlannedEvent, dot: Dot) {
        let mut edit = self.store.edit();
        event.removes().iter().for_each(|dot| edit.remove(dot));
        match event {
            PlannedEvent::Put(entry) => {
                let entry = Entry { dot, ..entry };
                self.commands.txn_writer.put(&entry);
                self.commands.txn_hasher.put(&entry);
                edit.put(entry);
            }
            PlannedEvent::Delete(removes) => {
                self.commands.txn_writer.delete(&removes);
                self.commands.txn_hasher.delete(&removes);
                edit.record(dot, removes);
            }
        }
    }

    /// Makes the transaction visible, and gossips it.
    fn publish(&mut self, job: &mut WriteJob, txn: OpenTxn, now: Timestamp) {
        let tip = Tip {
            dot: txn.last,
            hash: self.commands.txn_hasher.finish(),
        };
        self.acceptance.recent_hashes.insert(tip);
        let delivery = self.delivery_after(job.author, txn.first);
        let mut edit = self.store.edit();
        edit.finish_local_txn(tip);
        if let Some(delivery) = delivery {
            edit.set_delivery(job.author, delivery);
        }
        let (mut batch, changes) = edit.publish();
        if job.clear.is_none()
            && let Some(request) = job.request
        {
            batch.request = Some(request);
            batch.refusals = refusals_of(&job.plan.outcome);
            self.store.idempotency_log.insert(request, &batch.refusals);
        }
        let id = self.commit(batch, changes, now);
        job.batch = Some(id);
        // A request may be retried at another process if this one dies, so nothing may leave before
        // it is durable.
        let is_gated = job.request.is_some() && self.durability.failure().is_none();
        if is_gated {
            self.durability.hold_until(id);
        }
        // The gossip of a plain command need not wait until the write is durable. After a crash the
        // replica has a new author id, so no dot is used twice, and a peer can return the write.
        let message = self.commands.txn_writer.finish();
        self.outputs.push_back(Output::Broadcast { message });
    }
}
