//! Validates commands, then executes or queues them.

use alloc::{collections::VecDeque, vec::Vec};

use super::{
    BatchId, COMMAND_MERGE_BUDGET, Command, CommandError, CommandId, Expected, Output, Replica, RequestId, Rights,
    Write,
    causal_view::CausalView,
    pending_command::{CommandKind, PendingCommand},
    write_job::WriteJob,
};
use crate::{
    budget::Budget,
    causality::{Key, TxnHasher, is_reserved},
    id::AuthorId,
    limits::{KEY_BYTES_MAX, TXN_EVENTS_MAX, VALUE_BYTES_MAX},
    ordered::{self, OrderedMap},
    time::Timestamp,
    wire::TxnWriter,
};

/// The most writes of a command that is executed before the call returns. They take about a
/// millisecond. A longer command is executed in slices.
const IMMEDIATE_WRITES_MAX: usize = 1_000;

/// The commands that are not executed yet, and the author that writes their events.
#[derive(Debug, Default)]
pub(super) struct Commands {
    pub(super) rights: Rights,
    /// The author id of this opening, drawn at its first write.
    pub(super) author: Option<AuthorId>,
    /// Commands that wait for the merge or for the command in progress.
    pub(super) queue: VecDeque<PendingCommand>,
    /// The command that is executed in slices. There is never a merge at the same time, because
    /// inputs wait for commands.
    pub(super) job: Option<WriteJob>,
    /// Encodes the gossip message of the transaction in progress.
    pub(super) txn_writer: TxnWriter,
    /// Computes the hash of the transaction in progress.
    pub(super) txn_hasher: TxnHasher,
}

impl Replica {
    /// Executes a command, or queues it behind the merge in progress. Callers expect to read their
    /// own writes after the call, so a merge that is almost done is completed first.
    pub(super) fn on_command(&mut self, id: CommandId, request: Option<RequestId>, command: Command, now: Timestamp) {
        let is_first = self.commands.job.is_none() && self.commands.queue.is_empty();
        if is_first {
            self.renew_author_if_offline();
        }
        let pending = match self.prepare_command(id, request, command) {
            Ok(pending) => pending,
            Err(error) => {
                self.outputs.push_back(Output::Reply { id, result: Err(error) });
                return;
            }
        };
        let mut merge_budget = Budget::of(COMMAND_MERGE_BUDGET);
        if is_first && self.advance_merge(&mut merge_budget, now) {
            self.execute(pending, &mut self.turn_budget(), now);
        } else {
            self.commands.queue.push_back(pending);
        }
    }

    fn prepare_command(
        &self,
        id: CommandId,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<PendingCommand, CommandError> {
        if !command.only_compares() {
            self.check_rights()?;
        }
        // While storage fails, only comparisons are accepted; if it is full, also commands that
        // only delete.
        if let Some(failure) = self.durability.failure()
            && !(failure.is_full && command.only_deletes())
            && !command.only_compares()
        {
            return Err(CommandError::StorageFails(failure.clone()));
        }
        let (expected, kind) = match command {
            Command::Transact(writes) => (Vec::new(), CommandKind::Transact(validate_all(writes)?)),
            Command::TransactIf { expected, .. } if expected.len() > TXN_EVENTS_MAX => {
                return Err(CommandError::TransactionTooLarge { events: expected.len() });
            }
            Command::TransactIf { expected, writes } => (expected, CommandKind::Transact(validate_all(writes)?)),
            Command::Write(mut batch) => (core::mem::take(&mut batch.expected), CommandKind::Write(batch)),
            Command::Clear => (Vec::new(), CommandKind::Clear),
            Command::Join => (Vec::new(), CommandKind::Join),
        };
        let is_merging = self.merge.is_some();
        let puts = match &kind {
            CommandKind::Transact(writes) if is_merging => &writes[..],
            _ => &[],
        };
        // A put without a context supersedes the value that its caller could read. If a merge is in
        // progress, that value may change before the put is executed, so it is recorded here.
        let is_plain = |write: &Write| matches!(write, Write::Put { context: None, .. });
        let keys = puts.iter().filter(|write| is_plain(write)).map(Write::key);
        let view = CausalView {
            vector: is_merging.then(|| self.snapshot()),
            winners: keys.map(|key| (key.clone(), self.store.winning_dots(key))).collect(),
            own_events: self
                .commands
                .author
                .map_or(0, |author| self.store.vector().get(&author)),
        };
        let id = Some(id);
        Ok(PendingCommand {
            id,
            request,
            expected,
            kind,
            view,
        })
    }

    /// Checks that this device may write.
    ///
    /// # Errors
    /// [`CommandError::ReadOnly`] or [`CommandError::Removed`].
    pub fn check_rights(&self) -> Result<(), CommandError> {
        match self.commands.rights {
            Rights::Write => Ok(()),
            Rights::Read => Err(CommandError::ReadOnly),
            Rights::Removed => Err(CommandError::Removed),
        }
    }

    /// Queues an event that the replica writes on its own.
    pub(super) fn queue_own_command(&mut self, kind: CommandKind) {
        self.commands.queue.push_back(PendingCommand {
            request: None,
            id: None,
            expected: Vec::new(),
            kind,
            view: CausalView {
                vector: None,
                winners: OrderedMap::new(),
                own_events: self
                    .commands
                    .author
                    .map_or(0, |author| self.store.vector().get(&author)),
            },
        });
    }

    /// Executes the oldest queued command. Returns whether there was one.
    pub(super) fn execute_next(&mut self, budget: &mut Budget, now: Timestamp) -> bool {
        let Some(pending) = self.commands.queue.pop_front() else {
            return false;
        };
        self.execute(pending, budget, now);
        true
    }

    /// Executes a command, or its first slice, and deducts the cost from `budget`.
    fn execute(&mut self, pending: PendingCommand, budget: &mut Budget, now: Timestamp) {
        if pending
            .request
            .is_some_and(|request| self.store.idempotency_log().contains(&request))
        {
            // A retried request is not executed again. Its first execution may not be durable yet,
            // so the reply waits for the last batch.
            self.reply_when_durable(pending.id, self.last_batch());
            return;
        }
        // Compare and set: all earlier commands have been executed, and nothing can change the
        // store between this comparison and the first write.
        if let Some(Expected { key, .. }) = pending.expected.iter().find(|expected| !self.is_unchanged(expected)) {
            let result = Err(CommandError::Changed { key: key.clone() });
            self.outputs.extend(pending.id.map(|id| Output::Reply { id, result }));
            return;
        }
        let id = pending.id;
        let (job, writes) = match self.start_job(pending, now) {
            Ok(started) => started,
            Err(error) => {
                return self
                    .outputs
                    .extend(id.map(|id| Output::Reply { id, result: Err(error) }));
            }
        };
        if writes > IMMEDIATE_WRITES_MAX {
            self.write(job, budget, now);
        } else {
            let mut unlimited = Budget::unlimited();
            self.write(job, &mut unlimited, now);
            budget.spend(usize::MAX - unlimited.remaining());
        }
    }

    /// Whether a key holds exactly the siblings that a caller has read.
    fn is_unchanged(&self, Expected { key, context }: &Expected) -> bool {
        // The store orders siblings by rank, a context that was encoded and decoded may have
        // another order.
        let [mut current, mut read] = [self.store.dots(key).collect::<Vec<_>>(), context.dots().to_vec()];
        ordered::sort(&mut current);
        ordered::sort(&mut read);
        current == read
    }

    /// Answers an executed command, once `last`, its last batch, is durable.
    pub(super) fn reply_when_durable(&mut self, id: Option<CommandId>, last: Option<BatchId>) {
        self.outputs.extend(id.and_then(|id| self.durability.reply(id, last)));
    }
}

impl Command {
    fn only_compares(&self) -> bool {
        match self {
            Self::TransactIf { writes, .. } => writes.is_empty(),
            Self::Write(batch) => batch.operations.is_empty(),
            Self::Transact(_) | Self::Clear | Self::Join => false,
        }
    }

    fn only_deletes(&self) -> bool {
        match self {
            Self::Transact(writes) | Self::TransactIf { writes, .. } => {
                writes.iter().all(|write| matches!(write, Write::Delete { .. }))
            }
            Self::Write(batch) => batch.only_deletes(),
            Self::Clear | Self::Join => true,
        }
    }
}

impl Write {
    pub(crate) fn key(&self) -> &Key {
        match self {
            Self::Put { key, .. } | Self::Delete { key, .. } | Self::Add { key, .. } => key,
        }
    }

    pub(super) fn validate(&self) -> Result<(), CommandError> {
        match (self.key(), self) {
            (key, _) if key.is_empty() => Err(CommandError::KeyEmpty),
            (key, _) if is_reserved(key) => Err(CommandError::KeyReserved),
            (key, _) if key.len() > KEY_BYTES_MAX => Err(CommandError::KeyTooLong { bytes: key.len() }),
            (_, Self::Put { value, .. }) if value.len() > VALUE_BYTES_MAX => {
                Err(CommandError::ValueTooLarge { bytes: value.len() })
            }
            _ => Ok(()),
        }
    }
}

fn validate_all(writes: Vec<Write>) -> Result<Vec<Write>, CommandError> {
    if writes.len() > TXN_EVENTS_MAX {
        return Err(CommandError::TransactionTooLarge { events: writes.len() });
    }
    writes.iter().try_for_each(Write::validate)?;
    Ok(writes)
}
