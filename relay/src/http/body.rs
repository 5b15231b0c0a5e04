//! Reads the body of a request, within limits of size, time and memory.

use std::time::Duration;

use gossipstore_relay_protocol::{admission::PREFIX_BYTES_MAX, mailbox::REQUEST_BYTES_MAX};
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};

use tokio::time::Instant;

use crate::mailboxes::Refusal;

/// Time in which at least some bytes must arrive.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);

/// Time for a whole body. The longest ones have 2 MiB, which takes four minutes at 8 KiB a second.
const BODY_TIMEOUT: Duration = Duration::from_mins(10);

/// Size from which on a body takes a slot among the large ones, in bytes.
pub(super) const LARGE_BYTES: usize = 64 * 1024;

/// The longest body: a token and a request.
pub(super) const BODY_BYTES_MAX: usize = PREFIX_BYTES_MAX + REQUEST_BYTES_MAX;

/// A body that is read in steps, so that a client is checked before it may use much memory.
pub(super) struct BodyReader {
    body: Incoming,
    deadline: Instant,
    pub(super) bytes: Vec<u8>,
}

impl BodyReader {
    pub(super) fn new(body: Incoming) -> Result<Self, Refusal> {
        if body.size_hint().lower() > BODY_BYTES_MAX as u64 {
            return Err(Refusal::TooLong);
        }
        Ok(Self {
            body,
            deadline: Instant::now() + BODY_TIMEOUT,
            bytes: Vec::new(),
        })
    }

    /// Reads until the end, or until there are more than so many bytes. Returns whether there are.
    pub(super) async fn exceeds(&mut self, length: usize) -> Result<bool, Refusal> {
        while self.bytes.len() <= length {
            let deadline = self.deadline.min(Instant::now() + CHUNK_TIMEOUT);
            let frame = tokio::time::timeout_at(deadline, self.body.frame()).await;
            let Some(frame) = frame.map_err(|_| Refusal::TooSlow)? else {
                return Ok(false);
            };
            // The only other frames are trailers, which have no meaning here.
            if let Ok(data) = frame.map_err(|_| Refusal::Incomplete)?.into_data() {
                self.bytes.extend_from_slice(&data);
            }
        }
        Ok(true)
    }
}
