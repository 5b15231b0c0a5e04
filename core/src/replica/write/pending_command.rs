//! Commands that wait to be executed.

use alloc::{boxed::Box, vec::Vec};

use crate::{
    id::Dot,
    replica::{CausalView, CommandId, RequestId, WriteBatch},
};

/// A command that the replica has accepted.
#[derive(Debug)]
pub(in crate::replica) struct PendingCommand {
    /// The id to answer to. `None` for events that the replica writes on its own.
    pub(super) id: Option<CommandId>,
    /// The id under which the command may be retried, if it may.
    pub(super) request: Option<RequestId>,
    pub(super) kind: CommandKind,
}

#[derive(Debug)]
pub(in crate::replica) enum CommandKind {
    Write(Box<WriteBatch>),
    /// With a view as in [`WriteBatch::view`].
    Clear(Option<CausalView>),
    /// Write events that remove these entries, as far as they are live.
    Remove(Vec<Dot>),
    /// Write an event that removes nothing, so that the frontier has a single tip.
    Join,
}
