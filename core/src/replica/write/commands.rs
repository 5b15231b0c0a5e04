//! Accepts commands, then executes or queues them.

use alloc::collections::VecDeque;

use super::{
    pending_command::{CommandKind, PendingCommand},
    write_job::WriteJob,
};
use crate::{
    budget::Budget,
    causality::TxnHasher,
    id::AuthorId,
    limits::TXN_EVENTS_MAX,
    replica::{
        BatchId, COMMAND_MERGE_BUDGET, CausalView, Command, CommandError, CommandId, Operation, Output, Replica,
        RequestId, Rights,
    },
    time::Timestamp,
    wire::TxnWriter,
};

/// The commands that are not executed yet, and the author that writes their events.
#[derive(Debug, Default)]
pub(in crate::replica) struct Commands {
    pub(in crate::replica) rights: Rights,
    /// The author id of this opening, drawn at its first write.
    pub(in crate::replica) author: Option<AuthorId>,
    /// An id that was drawn for a command which has written nothing so far.
    pub(super) unused_author: Option<AuthorId>,
    /// Commands that wait for the merge or for the command in progress.
    pub(in crate::replica) queue: VecDeque<PendingCommand>,
    /// The command that is executed in slices. There is never a merge at the same time, because
    /// inputs wait for commands.
    pub(in crate::replica) job: Option<WriteJob>,
    /// Encodes the gossip message of the transaction in progress.
    pub(super) txn_writer: TxnWriter,
    /// Computes the hash of the transaction in progress.
    pub(super) txn_hasher: TxnHasher,
}

impl Replica {
    /// Executes a command, or queues it behind the merge in progress. Callers expect to read their
    /// own writes after the call, so a merge that is almost done is completed first.
    pub(in crate::replica) fn on_command(
        &mut self,
        id: CommandId,
        request: Option<RequestId>,
        command: Command,
        now: Timestamp,
    ) {
        let is_first = self.commands.job.is_none() && self.commands.queue.is_empty();
        let is_retry = request.is_some_and(|request| self.store.idempotency_log().refusals(&request).is_some());
        let pending = match self.prepare_command(command, is_retry) {
            Ok(kind) => PendingCommand {
                id: Some(id),
                request,
                kind,
            },
            Err(error) => return self.refuse(Some(id), error),
        };
        let mut merge_budget = Budget::of(COMMAND_MERGE_BUDGET);
        if is_first && self.advance_merge(&mut merge_budget, now) {
            self.execute(pending, &mut self.turn_budget(), now);
        } else {
            self.commands.queue.push_back(pending);
        }
    }

    fn prepare_command(&self, command: Command, is_retry: bool) -> Result<CommandKind, CommandError> {
        // A retry gets its first answer, even if the write would be refused by now.
        if !command.only_compares() && !is_retry {
            self.check_rights()?;
            // While storage is full, commands that only delete are still accepted.
            if let Some(failure) = self.durability.failure()
                && !(failure.is_full && command.only_deletes())
            {
                return Err(CommandError::StorageFails(failure.clone()));
            }
        }
        // Only these events of others can become visible before a command that has arrived.
        let is_overtaken = self.merge.is_some() || self.pending_txns.has_work();
        let view = |operations: &[Operation]| is_overtaken.then(|| self.causal_view(operations));
        Ok(match command {
            Command::Write(mut batch) => {
                let events = batch.operations.len().max(batch.expected.len());
                if events > TXN_EVENTS_MAX {
                    return Err(CommandError::TransactionTooLarge { events });
                }
                batch.view = batch.view.take().or_else(|| view(&batch.operations));
                CommandKind::Write(batch)
            }
            Command::Clear => CommandKind::Clear(view(&[])),
            Command::Join => CommandKind::Join,
        })
    }

    /// Returns the present state as [`WriteBatch::view`](crate::replica::WriteBatch::view) for
    /// these operations.
    pub fn causal_view(&self, operations: &[Operation]) -> CausalView {
        CausalView::new(&self.store, self.snapshot(), operations)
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

    /// Checks that this device may write, and that it has an author id or can take one.
    pub(in crate::replica) fn check_writable(&self) -> Result<(), CommandError> {
        self.check_rights()?;
        match self.commands.author.is_none() && self.is_out_of_authors() {
            true => Err(CommandError::TooManyAuthors),
            false => Ok(()),
        }
    }

    /// Queues an event that the replica writes on its own.
    pub(in crate::replica) fn queue_own_command(&mut self, kind: CommandKind) {
        self.commands.queue.push_back(PendingCommand {
            request: None,
            id: None,
            kind,
        });
    }

    /// Executes the oldest queued command. Returns whether there was one.
    pub(in crate::replica) fn execute_next(&mut self, budget: &mut Budget, now: Timestamp) -> bool {
        let Some(pending) = self.commands.queue.pop_front() else {
            return false;
        };
        self.execute(pending, budget, now);
        true
    }

    /// Executes a command, or its first slice, and deducts the cost from `budget`.
    fn execute(&mut self, pending: PendingCommand, budget: &mut Budget, now: Timestamp) {
        if self.answer_retry(&pending) {
            return;
        }
        let (id, request) = (pending.id, pending.request);
        match self.start_job(pending, now) {
            Ok(job) => self.commands.job = Some(job),
            Err(error) => self.refuse_request(id, request, error),
        }
        self.advance_write(budget, now);
    }

    /// Answers a command that has failed.
    pub(super) fn refuse(&mut self, id: Option<CommandId>, error: CommandError) {
        self.outputs
            .extend(id.map(|id| Output::Reply { id, result: Err(error) }));
    }

    /// Answers an executed command, once `last` is durable.
    pub(super) fn reply_when_durable(&mut self, id: Option<CommandId>, last: Option<BatchId>) {
        self.outputs.extend(id.and_then(|id| self.durability.reply(id, last)));
    }
}

impl Command {
    fn only_compares(&self) -> bool {
        matches!(self, Self::Write(batch) if batch.operations.is_empty())
    }

    fn only_deletes(&self) -> bool {
        match self {
            Self::Write(batch) => batch.only_deletes(),
            Self::Clear | Self::Join => true,
        }
    }
}
