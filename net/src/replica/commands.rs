//! Commands, and the callers that wait for them.

use futures::{FutureExt as _, channel::oneshot};
use gossipstore_core::replica::{Command, Input, Outcome, RequestId, WriteBatch};

use super::{
    Phase, SharedReplica,
    waiters::{Caller, reply_channel},
};
use crate::error::StoreError;

/// A write batch that is visible, and perhaps not durable yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Executed {
    /// The first [revision](crate::Handle::revision) that includes the batch.
    pub revision: u64,
    /// The result of the batch.
    pub outcome: Outcome,
}

impl SharedReplica {
    pub(crate) fn command(
        &self,
        command: Command,
        request: Option<RequestId>,
    ) -> impl Future<Output = Result<(), StoreError>> + use<> {
        self.submit(command, request, None)
    }

    /// See [`Handle::submit`](crate::Handle::submit).
    pub(crate) fn write(
        &self,
        batch: WriteBatch,
        request: Option<RequestId>,
    ) -> (
        impl Future<Output = Option<Executed>> + use<>,
        impl Future<Output = Result<(), StoreError>> + use<>,
    ) {
        let (sender, executed) = oneshot::channel();
        let durable = self.submit(Command::Write(batch.into()), request, Some(sender));
        (executed.map(Result::ok), durable)
    }

    /// See [`Handle::executed`](crate::Handle::executed).
    pub(crate) fn executed(&self) -> Option<impl Future<Output = ()> + use<>> {
        let mut state = self.lock();
        (state.replica.is_executing() && state.phase == Phase::Open).then(|| state.waiters.executed.wait())
    }

    fn submit(
        &self,
        mut command: Command,
        request: Option<RequestId>,
        executed: Option<oneshot::Sender<Executed>>,
    ) -> impl Future<Output = Result<(), StoreError>> + use<> {
        let (reply, answer) = reply_channel();
        let mut state = self.lock();
        if let Err(ended) = state.phase.check_open() {
            let _ = reply.send(Err(ended.into()));
        } else {
            // A time to live begins by the present clock.
            state.follow_wall_clock();
            if let Command::Write(batch) = &mut command {
                batch.may_prune = state.roster.log().allows_pruning() || batch.updates_rows() && state.allow_pruning();
            }
            let id = state.waiters.add_command(Caller { executed, reply });
            state.feed(match request {
                Some(request) => Input::Request { id, request, command },
                None => Input::Command { id, command },
            });
            // Alone and in memory, a write leaves nothing to do. Waking the node would take longer
            // than the write.
            if state.has_work() || state.needs_earlier_tick() {
                self.node.wake();
            }
        }
        answer
    }
}
