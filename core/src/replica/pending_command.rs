//! Commands that are validated and wait to be executed.

use alloc::{boxed::Box, vec::Vec};

use super::{CommandId, Expected, RequestId, Write, WriteBatch, causal_view::CausalView};
use crate::id::Dot;

/// A validated command, with the causal view that its caller had when the command arrived.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct PendingCommand {
    /// The id to answer to. `None` for events that the replica writes on its own.
    pub(super) id: Option<CommandId>,
    /// The id under which the command may be retried, if it may.
    pub(super) request: Option<RequestId>,
    /// The siblings that must still be there when the command is executed.
    pub(super) expected: Vec<Expected>,
    pub(super) kind: CommandKind,
    pub(super) view: CausalView,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum CommandKind {
    Transact(Vec<Write>),
    Write(Box<WriteBatch>),
    Clear,
    /// Write events that remove these entries, as far as they are live.
    Remove(Vec<Dot>),
    /// Write an event that removes nothing, so that the frontier has a single tip.
    Join,
}
