//! A value whose changes can be awaited.

use std::{
    cell::RefCell,
    future::poll_fn,
    task::{Poll, Waker},
};

/// A value, and the wakers of the tasks that wait for a change.
#[derive(Default)]
pub(crate) struct Watched<T> {
    value: RefCell<T>,
    wakers: RefCell<Vec<Waker>>,
}

impl<T> Watched<T> {
    pub(crate) fn update<R>(&self, update: impl FnOnce(&mut T) -> R) -> R {
        let result = update(&mut self.value.borrow_mut());
        self.wakers.take().into_iter().for_each(Waker::wake);
        result
    }

    pub(crate) fn read<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        read(&self.value.borrow())
    }

    /// Waits until `condition` returns a result for the value.
    pub(crate) async fn wait_for<R>(&self, condition: impl Fn(&mut T) -> Option<R>) -> R {
        poll_fn(|cx| match condition(&mut self.value.borrow_mut()) {
            Some(result) => Poll::Ready(result),
            None => {
                self.wakers.borrow_mut().push(cx.waker().clone());
                Poll::Pending
            }
        })
        .await
    }
}
