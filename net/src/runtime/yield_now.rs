//! Yielding between two slices of long work, so that other tasks of the same thread can run.
//!
//! A timer would work too, but the shortest browser timer takes four milliseconds, and a full
//! second in a background tab. A message that a page posts to itself arrives as soon as earlier
//! tasks are done: socket messages, clicks, rendering. A promise would resolve before all of these.

use std::{
    future::poll_fn,
    task::{Context, Poll},
};

/// Yields to other tasks, once for each request.
#[derive(Debug, Default)]
pub struct YieldNow {
    source: platform::Source,
    is_requested: bool,
}

impl YieldNow {
    /// Requests a yield, unless one is already pending.
    pub fn request(&mut self) {
        if !self.is_requested {
            self.is_requested = true;
            self.source.begin();
        }
    }

    /// Requests a yield and waits until it is over.
    pub(crate) async fn wait(&mut self) {
        self.request();
        poll_fn(|cx| self.poll(cx)).await;
    }

    /// Returns whether a yield is pending.
    pub(crate) fn is_requested(&self) -> bool {
        self.is_requested
    }

    /// Resolves when no yield is pending.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.is_requested && self.source.poll(cx).is_pending() {
            return Poll::Pending;
        }
        self.is_requested = false;
        Poll::Ready(())
    }
}

#[cfg(not(target_arch = "wasm32"))]
mod platform {
    use std::{
        fmt,
        task::{Context, Poll},
    };

    use futures::{FutureExt as _, future::BoxFuture};

    /// Uses tokio's own `yield_now`. Unlike a task that wakes itself, it also lets tokio poll the
    /// sockets.
    #[derive(Default)]
    pub(super) struct Source {
        turn: Option<BoxFuture<'static, ()>>,
    }

    impl fmt::Debug for Source {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.debug_struct("Source").finish_non_exhaustive()
        }
    }

    impl Source {
        pub(super) fn begin(&mut self) {
            self.turn = Some(tokio::task::yield_now().boxed());
        }

        pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
            match &mut self.turn {
                Some(turn) => turn.poll_unpin(cx).map(|()| self.turn = None),
                None => Poll::Ready(()),
            }
        }
    }
}

#[cfg(target_arch = "wasm32")]
mod platform {
    use std::{
        cell::RefCell,
        rc::Rc,
        task::{Context, Poll, Waker},
    };

    use wasm_bindgen::{JsCast as _, JsValue, closure::Closure};
    use web_sys::{MessageChannel, MessagePort};

    /// The message channel. It is created when first needed, because an open port keeps some
    /// environments from exiting.
    #[derive(Debug, Default)]
    pub(super) struct Source {
        channel: Option<Channel>,
    }

    #[derive(Debug)]
    struct Channel {
        receiver: MessagePort,
        sender: MessagePort,
        state: Rc<RefCell<State>>,
        _on_message: Closure<dyn FnMut()>,
    }

    #[derive(Debug, Default)]
    struct State {
        /// Whether the message has been sent and has not arrived yet.
        is_in_flight: bool,
        waker: Option<Waker>,
    }

    impl Source {
        pub(super) fn begin(&mut self) {
            if self.channel.is_none() {
                self.channel = Channel::open();
            }
            if let Some(channel) = &self.channel {
                channel.send();
            }
        }

        pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
            match &self.channel {
                Some(channel) => channel.poll(cx),
                None => Poll::Ready(()),
            }
        }
    }

    impl Channel {
        /// Opens a channel. Every browser supports this; without a channel, work continues without
        /// yielding.
        fn open() -> Option<Self> {
            let channel = MessageChannel::new().ok()?;
            let state = Rc::<RefCell<State>>::default();
            let on_message = Closure::<dyn FnMut()>::new({
                let state = state.clone();
                move || {
                    let waker = {
                        let mut state = state.borrow_mut();
                        state.is_in_flight = false;
                        state.waker.take()
                    };
                    if let Some(waker) = waker {
                        waker.wake();
                    }
                }
            });
            let receiver = channel.port1();
            receiver.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
            Some(Self {
                receiver,
                sender: channel.port2(),
                state,
                _on_message: on_message,
            })
        }

        fn send(&self) {
            // If sending fails, there is nothing to wait for.
            self.state.borrow_mut().is_in_flight = self.sender.post_message(&JsValue::UNDEFINED).is_ok();
        }

        fn poll(&self, cx: &mut Context<'_>) -> Poll<()> {
            let mut state = self.state.borrow_mut();
            if state.is_in_flight {
                state.waker = Some(cx.waker().clone());
                return Poll::Pending;
            }
            Poll::Ready(())
        }
    }

    impl Drop for Channel {
        fn drop(&mut self) {
            self.receiver.set_onmessage(None);
            self.receiver.close();
            self.sender.close();
        }
    }
}

#[cfg(all(test, not(target_arch = "wasm32")))]
mod tests {
    use std::{
        future::poll_fn,
        sync::{
            Arc,
            atomic::{AtomicBool, Ordering},
        },
    };

    use super::*;

    #[tokio::test]
    async fn lets_other_tasks_run_before_a_yield_is_over() {
        let mut yield_now = YieldNow::default();
        poll_fn(|cx| yield_now.poll(cx)).await;
        for _ in 0..3 {
            let other = Arc::new(AtomicBool::new(false));
            tokio::spawn({
                let other = other.clone();
                async move { other.store(true, Ordering::Relaxed) }
            });
            poll_fn(|cx| yield_now.poll(cx)).await;
            assert!(!other.load(Ordering::Relaxed), "no yield was requested");
            yield_now.request();
            assert!(yield_now.is_requested());
            poll_fn(|cx| yield_now.poll(cx)).await;
            assert!(other.load(Ordering::Relaxed) && !yield_now.is_requested());
        }
    }
}
