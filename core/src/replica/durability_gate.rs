//! Delays frames and gossip until the request they depend on is durable.
//!
//! If this process dies without answering a request, the caller retries it at another process,
//! which continues from the stored data. If peers had already received the write, it would be
//! executed twice. So after such a request nothing is sent until the request is durable. This
//! includes all later messages, because they may depend on the request, and sessions, because they
//! send everything visible.

use alloc::collections::VecDeque;

use super::{BatchId, Output};

/// A queue of frames and gossip messages that wait for storage, in their order.
#[derive(Debug, Default)]
pub(super) struct DurabilityGate {
    /// The last batch of a request that may be retried.
    batch: Option<BatchId>,
    queue: VecDeque<(BatchId, Output)>,
    /// The last durable batch.
    durable: Option<BatchId>,
}

impl DurabilityGate {
    /// Holds everything sent from now on until this batch is durable.
    pub(super) fn hold_until(&mut self, batch: BatchId) {
        self.batch = Some(batch);
    }

    /// Returns the batch that must be durable before anything else may leave, if there is one.
    pub(super) fn blocking_batch(&self) -> Option<BatchId> {
        self.batch.filter(|_| self.batch > self.durable)
    }

    /// Returns an output that may leave at once. Queues it and returns `None` otherwise.
    pub(super) fn filter(&mut self, output: Output) -> Option<Output> {
        match (&output, self.blocking_batch()) {
            (Output::Send { .. } | Output::Broadcast { .. }, Some(batch)) => {
                self.queue.push_back((batch, output));
                None
            }
            _ => Some(output),
        }
    }

    /// Releases the outputs that wait for this batch or an earlier one.
    pub(super) fn release(&mut self, durable: BatchId) {
        self.durable = self.durable.max(Some(durable));
    }

    /// Returns the next output that no longer has to wait. Call this before [`Self::filter`], so
    /// that outputs stay in order.
    pub(super) fn pop_released(&mut self) -> Option<Output> {
        let (batch, _) = self.queue.front()?;
        if Some(*batch) > self.durable {
            return None;
        }
        self.queue.pop_front().map(|(_, output)| output)
    }
}
