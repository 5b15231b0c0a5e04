//! The interface to the platform's HTTP client.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use crate::storage::{MaybeSend, MaybeSync, Pending};

/// Sends HTTP requests.
pub trait HttpClient: MaybeSend + MaybeSync + 'static {
    /// Sends a POST request with `body` to a URL, or a GET without one, and adds no headers of its
    /// own. Returns the body of the answer if its status is 200. Dropping the future aborts the
    /// request, so it needs no timeout.
    fn send(&self, url: &str, body: Option<&[u8]>, download: Download) -> Pending<Result<Vec<u8>, HttpError>>;

    /// Reserves a connection to a URL for a request that waits for long. Returns `None` if others
    /// need the connections, as the tabs of a browser may. By default there is no limit.
    fn reserve(&self, _url: &str) -> Pending<Option<Reservation>> {
        Box::pin(async { Some(Box::new(()) as Reservation) })
    }
}

/// The result of [`HttpClient::reserve`]. Dropping it releases the connection.
pub type Reservation = Box<dyn MaybeSend>;

/// The limit and the progress of the body of an answer. Clones share the progress.
#[derive(Clone, Debug)]
pub struct Download {
    /// The request fails if the body has more bytes.
    pub bytes_max: usize,
    received: Arc<AtomicUsize>,
}

/// The reason why a request has failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{reason}")]
pub struct HttpError {
    /// The HTTP status. `None` if there was no answer.
    pub status: Option<u16>,
    /// The text of the answer, or the reason why there was none.
    pub reason: String,
}

impl Download {
    /// Returns a download of which nothing has arrived.
    pub fn new(bytes_max: usize) -> Self {
        let received = Arc::default();
        Self { bytes_max, received }
    }

    /// Reports how many bytes have arrived. That tells a slow answer from a dead connection. It is
    /// enough to call this whenever the request's future is polled.
    pub fn set_received(&self, bytes: usize) {
        self.received.store(bytes, Relaxed);
    }

    /// Returns how many bytes have arrived.
    pub fn received(&self) -> usize {
        self.received.load(Relaxed)
    }
}

impl HttpError {
    /// Returns the error of a request that got no answer.
    pub fn no_response(reason: impl fmt::Display) -> Self {
        Self {
            status: None,
            reason: reason.to_string(),
        }
    }
}
