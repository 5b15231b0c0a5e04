//! The way to one address of a relay, by HTTP.

use std::sync::Arc;

use futures::future::{Either, select};
use gossipstore_core::membership::LOG_BYTES_MAX;

use super::{HttpClient, HttpError, line::Line};
use crate::{replica::SharedReplica, transport::address::mailbox_url};

/// The longest answer in bytes: a list with 32 summaries of the greatest length.
const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

// The longest log fits an answer, and leaves room for the abridged list.
const _: () = assert!(2 * LOG_BYTES_MAX < RESPONSE_BYTES_MAX);

/// Sends the bytes of requests, and gives up on those that take too long.
pub(super) struct Route {
    pub(super) store: Arc<SharedReplica>,
    /// The URL of the relay's mailboxes.
    pub(super) url: String,
    pub(super) line: Line,
    http: Arc<dyn HttpClient>,
}

impl Route {
    /// `address` is a valid URL or multiaddress of a relay.
    pub(super) fn new(store: Arc<SharedReplica>, http: Arc<dyn HttpClient>, address: &str) -> Self {
        Self {
            store,
            url: mailbox_url(address),
            line: Line::default(),
            http,
        }
    }

    /// Sends a POST, or without `body` a GET. `answer_bytes` is the expected length of the answer.
    pub(super) async fn send(&self, body: Option<Vec<u8>>, answer_bytes: usize) -> Result<Vec<u8>, HttpError> {
        if !self.store.is_online() {
            return Err(HttpError::no_response("the store is disconnected, or has no token"));
        }
        let timeout = self.line.timeout(body.as_ref().map_or(0, Vec::len) + answer_bytes);
        let started_at = self.store.environment().uptime();
        let response = self.http.send(&self.url, body, RESPONSE_BYTES_MAX, timeout);
        let response = select(response, self.store.sleep(timeout)).await;
        let elapsed = self.store.environment().uptime().saturating_sub(started_at);
        self.line.on_ended(elapsed, timeout);
        match response {
            Either::Left((response, _)) => response.map_err(HttpError::sanitized),
            Either::Right(_) => Err(HttpError::no_response("the relay did not answer in time")),
        }
    }
}
