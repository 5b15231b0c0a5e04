//! The interface to the platform's HTTP client.

use std::{fmt, time::Duration};

use gossipstore_core::membership::relay_url::printable;
use gossipstore_relay_protocol::admission::STATUS_REFUSED;

use crate::storage::{MaybeSend, MaybeSync, Pending};

/// Sends HTTP requests.
pub trait HttpClient: MaybeSend + MaybeSync + 'static {
    /// Sends a POST request with `body` to a URL, or a GET without one, and adds no headers of its
    /// own. Returns the body of the answer if its status is 200. Fails if it has more than
    /// `bytes_max` bytes. The caller stops waiting after `timeout`, so the connection should be
    /// given up then.
    fn send(
        &self,
        url: &str,
        body: Option<Vec<u8>>,
        bytes_max: usize,
        timeout: Duration,
    ) -> Pending<Result<Vec<u8>, HttpError>>;
}

/// The reason why a request has failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HttpError {
    /// The HTTP status. `None` if there was no answer.
    pub status: Option<u16>,
    /// The text of the answer, or the reason why there was none.
    pub reason: String,
}

impl HttpError {
    /// Returns the error of a request that got no answer.
    pub fn no_response(reason: impl fmt::Display) -> Self {
        Self {
            status: None,
            reason: reason.to_string(),
        }
    }

    /// Returns whether the request has not reached the mailbox: there is no answer, the relay does
    /// not admit this device, or a proxy reports that the relay is down (502 to 504).
    pub(super) fn is_unreachable(&self) -> bool {
        matches!(self.status, None | Some(STATUS_REFUSED | 502..=504))
    }

    /// Returns the error with a short reason that is safe to show.
    pub(super) fn sanitized(self) -> Self {
        Self {
            reason: printable(&self.reason),
            ..self
        }
    }
}

impl fmt::Display for HttpError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

impl std::error::Error for HttpError {}
