//! Gives a retried request the answer of its first execution, from the
//! [idempotency log](crate::store::IdempotencyLog).

use alloc::vec::Vec;

use super::pending_command::{CommandKind, PendingCommand};
use crate::{
    replica::{BatchId, CommandError, CommandId, Event, Operation, Origin, Outcome, Output, Replica, RequestId},
    store::Refusal,
};

impl Replica {
    /// Answers a command if it is a retry of a decided request. Returns whether it is.
    pub(super) fn answer_retry(&mut self, command: &PendingCommand) -> bool {
        let log = self.store.idempotency_log();
        let Some(refusals) = command.request.and_then(|request| log.refusals(&request)) else {
            return false;
        };
        let (operations, is_undoable) = match &command.kind {
            CommandKind::Write(batch) => (&batch.operations[..], batch.is_undoable),
            _ => (&[][..], false),
        };
        let mut failures = Vec::new();
        for Refusal {
            operations: refused,
            kind,
        } in refusals
        {
            if refused.is_empty() {
                self.refuse(command.id, CommandError::RefusedBefore { kind, row: None });
                return true;
            }
            for (at, operation) in operations.iter().enumerate().take(refused.end).skip(refused.start) {
                let row = match operation.without_expiry() {
                    Operation::Row(row, _) => Some(row.clone()),
                    _ => None,
                };
                failures.push((at, CommandError::RefusedBefore { kind, row }));
            }
        }
        let outcome = Outcome {
            is_irreversible: is_undoable && failures.len() < operations.len(),
            failures,
            ..Outcome::default()
        };
        self.outputs
            .extend(command.id.map(|id| Output::Emit(Event::Executed { id, outcome })));
        // The first execution may not be durable yet, so the reply waits for the last batch.
        self.reply_when_durable(command.id, self.last_batch());
        true
    }

    /// Answers a command that has failed as a whole, and logs that if it is a request.
    pub(super) fn refuse_request(&mut self, id: Option<CommandId>, request: Option<RequestId>, error: CommandError) {
        if let Some(request) = request {
            let kind = error.kind();
            self.log_without_effect(request, [Refusal { operations: 0..0, kind }].into());
        }
        self.refuse(id, error);
    }

    /// Logs a request whose last transaction is empty. A retry comes after later requests, and
    /// could have an effect then: a delete that found no key would remove the put that followed it.
    pub(super) fn log_without_effect(&mut self, request: RequestId, refusals: Vec<Refusal>) -> Option<BatchId> {
        if self.durability.failure().is_some() {
            return None;
        }
        self.store.idempotency_log.insert(request, &refusals);
        let (mut batch, _) = self.store.edit().finish(Origin::Local);
        batch.request = Some(request);
        batch.refusals = refusals;
        Some(self.persist(batch))
    }
}

/// Returns the failures of a batch as runs of operations.
pub(super) fn refusals_of(outcome: &Outcome) -> Vec<Refusal> {
    let mut refusals = Vec::<Refusal>::new();
    for (at, error) in &outcome.failures {
        let kind = error.kind();
        match refusals.last_mut() {
            Some(last) if last.kind == kind && last.operations.end == *at => last.operations.end += 1,
            _ => refusals.push(Refusal {
                operations: *at..*at + 1,
                kind,
            }),
        }
    }
    refusals
}
