//! A waker that remembers a wake-up.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    task::Context,
};

use futures::task::AtomicWaker;

/// Wakes a task that serves several stores, and tells it which of them was meant.
#[derive(Debug, Default)]
pub(crate) struct WakeFlag {
    waker: AtomicWaker,
    is_set: AtomicBool,
}

impl WakeFlag {
    pub(crate) fn wake(&self) {
        self.is_set.store(true, Ordering::Release);
        self.waker.wake();
    }

    /// Registers the task's waker. Returns whether it was woken since the last call.
    pub(crate) fn poll(&self, cx: &mut Context<'_>) -> bool {
        self.waker.register(cx.waker());
        self.is_set.swap(false, Ordering::AcqRel)
    }
}
