//! The callers and tasks that wait for the replica. Dropping a sender ends its wait.

use std::collections::{HashMap, VecDeque};

use futures::{FutureExt as _, channel::oneshot};
use gossipstore_core::{
    id::Dot,
    replica::{BatchId, CommandId, Replica, ValueState},
};

use super::{Executed, replays::Replays};
use crate::error::{Ended, StoreError};
use crate::runtime::signal::Signal;

/// The answer to a call. Sending fails only if the caller has dropped its future.
pub(super) type Reply = oneshot::Sender<Result<(), StoreError>>;

/// Returns the way to answer a call, and the future of its caller.
pub(super) fn reply_channel() -> (Reply, impl Future<Output = Result<(), StoreError>>) {
    let (reply, answer) = oneshot::channel();
    // The end of the store answers all calls. So a sender is only dropped with the whole store.
    (reply, answer.map(|answer| answer.unwrap_or(Err(Ended::Closed.into()))))
}

#[derive(Debug, Default)]
pub(super) struct Waiters {
    next_command: u64,
    commands: HashMap<CommandId, Caller>,
    /// Callers that wait until a batch is durable, oldest first.
    durable: VecDeque<(BatchId, Reply)>,
    /// Readers that wait for values from peers or mailboxes.
    values: Vec<(Awaited, oneshot::Sender<()>)>,
    /// How many tasks are replaying packs or stored bundles.
    replaying_tasks: usize,
    pub(super) replays: Replays,
    /// The replica has handled an input.
    pub(super) input: Signal,
    /// All commands are executed.
    pub(super) executed: Signal,
    /// The log, the peers or the connected mailboxes have changed.
    pub(super) members: Signal,
    /// The node has ended.
    pub(super) closed: Signal,
}

/// The caller of a command that is not answered yet.
#[derive(Debug)]
pub(super) struct Caller {
    pub(super) executed: Option<oneshot::Sender<Executed>>,
    pub(super) reply: Reply,
}

/// The values that a reader waits for.
#[derive(Debug)]
pub(super) enum Awaited {
    /// The values of these entries.
    Some(Vec<Dot>),
    /// All values that are being fetched.
    All,
}

impl Waiters {
    pub(super) fn add_command(&mut self, caller: Caller) -> CommandId {
        let id = CommandId(self.next_command);
        self.next_command += 1;
        self.commands.insert(id, caller);
        id
    }

    pub(super) fn on_executed(&mut self, id: CommandId, executed: Executed) {
        if let Some(sender) = self.commands.get_mut(&id).and_then(|caller| caller.executed.take()) {
            let _ = sender.send(executed);
        }
    }

    pub(super) fn reply(&mut self, id: CommandId, result: Result<(), StoreError>) {
        if let Some(caller) = self.commands.remove(&id) {
            let _ = caller.reply.send(result);
        }
    }

    /// The waiter gets a message when the batch is durable or the disk fails.
    pub(super) fn add_durable(&mut self, batch: BatchId, waiter: Reply) {
        self.durable.push_back((batch, waiter));
    }

    /// Resolves when the values have arrived, or when no linked peer or mailbox has them.
    pub(super) fn values(&mut self, awaited: Awaited, replica: &Replica) -> impl Future<Output = ()> + use<> {
        let (waiter, arrived) = oneshot::channel();
        self.values.push((awaited, waiter));
        self.wake_readers(replica);
        arrived.map(drop)
    }

    pub(super) fn set_replaying(&mut self, is_replaying: bool, replica: &Replica) {
        self.replaying_tasks = self
            .replaying_tasks
            .saturating_add_signed(if is_replaying { 1 } else { -1 });
        self.wake_readers(replica);
    }

    /// Ends the waits that the last input has fulfilled.
    pub(super) fn after_input(&mut self, replica: &Replica, is_disk_failing: bool) {
        if !replica.is_executing() {
            self.executed.notify();
        }
        self.wake_readers(replica);
        while let Some((_, waiter)) = self
            .durable
            .pop_front_if(|(batch, _)| is_disk_failing || replica.has_persisted(*batch))
        {
            let _ = waiter.send(Ok(()));
        }
        self.input.notify();
    }

    /// Fails the commands and ends the reads, because the store has ended.
    pub(super) fn end(&mut self, reason: Ended) {
        self.values.clear();
        self.executed.notify();
        for (_, caller) in self.commands.drain() {
            let _ = caller.reply.send(Err(reason.into()));
        }
        while let Some((_, waiter)) = self.durable.pop_front() {
            let _ = waiter.send(Err(reason.into()));
        }
    }

    fn wake_readers(&mut self, replica: &Replica) {
        let is_replaying = self.replaying_tasks > 0;
        self.values.retain(|(awaited, _)| match awaited {
            Awaited::Some(dots) => dots.iter().any(|dot| {
                replica.is_requested(dot)
                    || is_replaying && replica.value_state(dot).is_some_and(ValueState::is_missing)
            }),
            Awaited::All => replica.is_fetching() || is_replaying && replica.store().missing_count() > 0,
        });
    }
}
