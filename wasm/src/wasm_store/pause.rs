//! Holds a future still while other work is under way.

use std::{
    cell::Cell,
    future::poll_fn,
    pin::pin,
    rc::Rc,
    task::{Poll, Waker},
};

#[derive(Default)]
pub(super) struct Pause {
    holders: Cell<usize>,
    waker: Cell<Option<Waker>>,
}

/// The pause lasts until the last of these is dropped.
pub(super) struct Held(Rc<Pause>);

impl Pause {
    pub(super) fn hold(self: &Rc<Self>) -> Held {
        self.holders.update(|holders| holders + 1);
        Held(Rc::clone(self))
    }

    /// Runs a future, except while this is held.
    #[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "only pages load a store"))]
    pub(super) async fn apply_to<T>(&self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        poll_fn(|cx| {
            if self.holders.get() == 0 {
                return future.as_mut().poll(cx);
            }
            self.waker.set(Some(cx.waker().clone()));
            Poll::Pending
        })
        .await
    }
}

impl std::fmt::Debug for Pause {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Pause({})", self.holders.get())
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.0.holders.update(|holders| holders - 1);
        self.0.waker.take().into_iter().for_each(Waker::wake);
    }
}
