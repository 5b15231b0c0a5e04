//! Wakes tasks that wait for an event.

use futures::{FutureExt as _, channel::oneshot};

/// An event that any number of tasks can wait for.
#[derive(Debug, Default)]
pub(crate) struct Signal(Vec<oneshot::Sender<()>>);

impl Signal {
    /// Resolves at the first [`Self::notify`] after this call, or when the signal is dropped.
    pub(crate) fn wait(&mut self) -> impl Future<Output = ()> + Unpin + use<> {
        // Only before the list grows, so that many waiters do not cost quadratic time.
        if self.0.len() == self.0.capacity() {
            self.0.retain(|waiter| !waiter.is_canceled());
        }
        let (waiter, notified) = oneshot::channel();
        self.0.push(waiter);
        notified.map(drop)
    }

    pub(crate) fn notify(&mut self) {
        self.0.clear();
    }
}
