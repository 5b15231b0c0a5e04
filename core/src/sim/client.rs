//! A client that writes through a replica and outlives its crashes, as the other tabs of a browser
//! do. It retries the requests that were not answered.

use alloc::{collections::BTreeMap, vec::Vec};

use super::random::Random;
use crate::{
    replica::{Command, CommandId, Input, RequestId},
    store::{ClientId, REQUEST_WINDOW},
};

/// A client of one replica.
#[derive(Debug)]
pub(super) struct Client {
    id: ClientId,
    /// The number of the client's next request.
    next: u64,
    /// Requests that are not answered yet.
    pending: BTreeMap<u64, (CommandId, Command)>,
    /// Answered requests that changed something.
    pub(super) executed: Vec<RequestId>,
}

impl Client {
    pub(super) fn new(random: &mut Random) -> Self {
        Self {
            id: ClientId(random.next_u64()),
            next: 1,
            pending: BTreeMap::new(),
            executed: Vec::new(),
        }
    }

    /// Turns a command into a numbered request, which is retried after a crash. If too many
    /// requests are unanswered, the command stays a plain one.
    pub(super) fn request(&mut self, id: CommandId, command: Command) -> Input {
        let oldest = self.pending.keys().next();
        if oldest.is_some_and(|oldest| self.next - oldest > REQUEST_WINDOW) {
            return Input::Command { id, command };
        }
        let n = self.next;
        self.next += 1;
        self.pending.insert(n, (id, command.clone()));
        let request = self.request_id(n);
        Input::Request { id, request, command }
    }

    fn request_id(&self, n: u64) -> RequestId {
        RequestId { client: self.id, n }
    }

    /// Handles the answer to a command. Returns the request that it belongs to, if it was a
    /// request.
    pub(super) fn on_reply(&mut self, id: CommandId) -> Option<RequestId> {
        let mut requests = self.pending.iter();
        let n = *requests.find(|(_, (other, _))| *other == id)?.0;
        self.pending.remove(&n);
        Some(self.request_id(n))
    }

    /// Returns the unanswered requests, in order, for a retry.
    pub(super) fn retries(&self) -> Vec<Input> {
        let requests = self.pending.iter().map(|(n, (id, command))| Input::Request {
            id: *id,
            request: self.request_id(*n),
            command: command.clone(),
        });
        requests.collect()
    }

    /// Forgets all requests, answered or not. Used when the replica's disk is replaced by another
    /// one.
    pub(super) fn clear(&mut self) {
        self.pending.clear();
        self.executed.clear();
    }
}
