//! The spans of a pack that are being downloaded at the same time.

use std::{
    collections::VecDeque,
    future::poll_fn,
    pin::pin,
    task::{Context, Poll},
};

use gossipstore_core::{pack::Span, rate_meter::RateMeter, time::Timestamp};

use super::sync_error::SyncError;
use crate::{replica::SharedReplica, storage::PendingFor};

type Bytes = Result<Vec<u8>, SyncError>;

/// A queue of downloads. They arrive in any order, and are taken in that of their spans.
pub(super) struct Downloads<'a> {
    store: &'a SharedReplica,
    meter: &'a mut RateMeter,
    queue: VecDeque<(Span, Download<'a>)>,
}

enum Download<'a> {
    Requested(Timestamp, PendingFor<'a, Bytes>),
    Ended(Bytes),
}

impl<'a> Downloads<'a> {
    pub(super) fn new(store: &'a SharedReplica, meter: &'a mut RateMeter) -> Self {
        let queue = VecDeque::new();
        Self { store, meter, queue }
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn meter(&self) -> &RateMeter {
        self.meter
    }

    pub(super) fn push(&mut self, span: Span, bytes: PendingFor<'a, Bytes>) {
        self.queue
            .push_back((span, Download::Requested(self.store.now(), bytes)));
    }

    /// Waits for the first span. Returns `None` if there is none.
    pub(super) async fn next(&mut self) -> Option<Result<(Span, Vec<u8>), SyncError>> {
        poll_fn(|cx| {
            self.poll_all(cx);
            match self.queue.pop_front() {
                Some((span, Download::Ended(bytes))) => Poll::Ready(Some(bytes.map(|bytes| (span, bytes)))),
                Some(requested) => {
                    self.queue.push_front(requested);
                    Poll::Pending
                }
                None => Poll::Ready(None),
            }
        })
        .await
    }

    /// Waits for other work, and keeps the downloads going meanwhile.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|cx| {
            self.poll_all(cx);
            work.as_mut().poll(cx)
        })
        .await
    }

    fn poll_all(&mut self, cx: &mut Context<'_>) {
        for (_, download) in &mut self.queue {
            if let Download::Requested(requested_at, future) = download
                && let Poll::Ready(bytes) = future.as_mut().poll(cx)
            {
                let length = bytes.as_ref().map_or(0, Vec::len);
                self.meter.add(length as u64, *requested_at, self.store.now());
                *download = Download::Ended(bytes);
            }
        }
    }
}
