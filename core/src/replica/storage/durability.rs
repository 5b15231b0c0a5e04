//! Tracks which batches are durable, and holds back the replies and messages that wait for that.
//!
//! If this process dies without answering a request, the caller retries it at another process,
//! which continues from the stored data. If peers had already received the write, it would be
//! executed twice. So after such a request nothing is sent until the request is durable. This
//! includes all later messages, because they may depend on the request, and sessions, because they
//! send everything visible.

use alloc::collections::VecDeque;

use crate::replica::{BatchId, CommandError, CommandId, Output, StorageFailure};

/// The batches that were handed to storage, and everything that waits for them.
#[derive(Debug, Default)]
pub(in crate::replica) struct Durability {
    last_batch: Option<BatchId>,
    /// The last batch that has changed the store. Other batches only record deliveries.
    last_change: Option<BatchId>,
    durable: Option<BatchId>,
    /// Why storage fails at present. `None` while it works.
    failure: Option<StorageFailure>,
    replies: VecDeque<(BatchId, CommandId)>,
    /// The last batch of a request that may be retried, until messages may pass it.
    gate: Option<BatchId>,
    /// The messages that wait, each with its gate. They may leave up to `released`.
    held: VecDeque<(BatchId, Output)>,
    released: Option<BatchId>,
}

impl Durability {
    /// Returns the id of a new batch.
    pub(super) fn next_batch(&mut self) -> BatchId {
        *self
            .last_batch
            .insert(BatchId(self.last_batch.map_or(0, |last| last.0 + 1)))
    }

    /// Notes that the last batch has changed the store.
    pub(in crate::replica) fn mark_changed(&mut self) {
        self.last_change = self.last_batch;
    }

    pub(super) fn last_batch(&self) -> Option<BatchId> {
        self.last_batch
    }

    pub(super) fn last_change(&self) -> Option<BatchId> {
        self.last_change
    }

    pub(in crate::replica) fn is_durable(&self, batch: Option<BatchId>) -> bool {
        batch <= self.durable
    }

    pub(in crate::replica) fn failure(&self) -> Option<&StorageFailure> {
        self.failure.as_ref()
    }

    pub(in crate::replica) fn waiting_replies(&self) -> usize {
        self.replies.len()
    }

    /// Returns the reply to an executed command, or keeps it until `last` is durable.
    pub(in crate::replica) fn reply(&mut self, id: CommandId, last: Option<BatchId>) -> Option<Output> {
        // Storage may finish before the cleanup after a long transaction does.
        let result = match (last.filter(|_| last > self.durable), &self.failure) {
            (None, _) => Ok(()),
            (Some(_), Some(failure)) => Err(CommandError::NotDurable(failure.clone())),
            (Some(batch), None) => {
                self.replies.push_back((batch, id));
                return None;
            }
        };
        Some(Output::Reply { id, result })
    }

    /// Handles a durable batch, and answers the commands that wait for it.
    pub(super) fn on_persisted(&mut self, id: BatchId, outputs: &mut VecDeque<Output>) {
        self.durable = self.durable.max(Some(id));
        self.released = self.released.max(Some(id));
        self.failure = None;
        // Storage works in order, so these commands are mostly at the front.
        while let Some(at) = self.replies.iter().position(|(batch, _)| *batch <= id) {
            outputs.extend(
                self.replies
                    .remove(at)
                    .map(|(_, id)| Output::Reply { id, result: Ok(()) }),
            );
        }
    }

    /// Fails all commands that wait for storage.
    pub(in crate::replica) fn on_failed(&mut self, failure: StorageFailure, outputs: &mut VecDeque<Output>) {
        for (_, id) in self.replies.drain(..) {
            let result = Err(CommandError::NotDurable(failure.clone()));
            outputs.push_back(Output::Reply { id, result });
        }
        self.failure = Some(failure);
        // The callers of held requests have just received an error and do not retry.
        self.released = self.last_batch;
    }

    pub(in crate::replica) fn on_recovered(&mut self) {
        self.failure = None;
    }

    /// Holds everything sent from now on until this batch is durable.
    pub(in crate::replica) fn hold_until(&mut self, batch: BatchId) {
        self.gate = Some(batch);
    }

    pub(super) fn is_gated(&self) -> bool {
        self.gate > self.released
    }

    /// Returns the next output that may leave. Messages keep their order.
    pub(in crate::replica) fn poll_output(&mut self, outputs: &mut VecDeque<Output>) -> Option<Output> {
        if self.held.front().is_some_and(|(gate, _)| Some(*gate) <= self.released) {
            return self.held.pop_front().map(|(_, output)| output);
        }
        loop {
            match (outputs.pop_front()?, self.gate.filter(|_| self.is_gated())) {
                (output @ (Output::Send { .. } | Output::Broadcast { .. }), Some(gate)) => {
                    self.held.push_back((gate, output));
                }
                (output, _) => return Some(output),
            }
        }
    }
}
