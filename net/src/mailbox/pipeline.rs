//! Requests that are under way together.

use std::{
    collections::VecDeque,
    future::poll_fn,
    pin::pin,
    task::{Context, Poll},
};

use gossipstore_core::mailbox::GAP_BYTES_MIN;

use super::sync_error::SyncError;
use crate::{
    line::{Direction, LONG_REQUESTS_MAX, Line},
    storage::PendingFor,
};

type Answer = Result<Vec<u8>, SyncError>;

/// A sliding window of requests. They end in any order, and are taken in that of their start.
#[derive(Default)]
pub(super) struct Pipeline<'a>(VecDeque<(usize, Request<'a>)>);

enum Request<'a> {
    Sent(PendingFor<'a, Answer>),
    Ended(Answer),
}

impl<'a> Pipeline<'a> {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Adds a request that moves so many bytes.
    pub(super) fn push(&mut self, bytes: usize, request: PendingFor<'a, Answer>) {
        self.0.push_back((bytes, Request::Sent(request)));
    }

    /// Returns whether another upload of so many bytes may start. One that `follows` the last in
    /// the same pack or file may overtake it, and the relay refuses it if that leaves a short gap.
    pub(super) fn has_room(&self, line: &Line, bytes: usize, follows: bool) -> bool {
        let Some((last_bytes, _)) = self.0.back() else {
            return true;
        };
        let under_way = self.0.iter().map(|(bytes, _)| bytes).sum::<usize>();
        let shortest = line.part_bytes(Direction::Up).min(*last_bytes) / 2;
        let may_overtake = shortest as u64 >= GAP_BYTES_MIN && under_way + bytes <= line.window(Direction::Up);
        self.len() < LONG_REQUESTS_MAX && (may_overtake || !follows)
    }

    /// Waits for the first request. Returns `None` if there is none.
    pub(super) async fn next(&mut self) -> Option<Answer> {
        poll_fn(|cx| {
            self.poll_all(cx);
            match self.0.pop_front() {
                Some((_, Request::Ended(answer))) => Poll::Ready(Some(answer)),
                Some(sent) => {
                    self.0.push_front(sent);
                    Poll::Pending
                }
                None => Poll::Ready(None),
            }
        })
        .await
    }

    /// Waits for other work, and keeps the requests going meanwhile.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|cx| {
            self.poll_all(cx);
            work.as_mut().poll(cx)
        })
        .await
    }

    fn poll_all(&mut self, cx: &mut Context<'_>) {
        for (_, request) in &mut self.0 {
            if let Request::Sent(future) = request
                && let Poll::Ready(answer) = future.as_mut().poll(cx)
            {
                *request = Request::Ended(answer);
            }
        }
    }
}
