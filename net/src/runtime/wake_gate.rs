//! A wrapper that polls a stream only if the stream has woken its task or was accessed mutably.
//!
//! The event loop of a node wakes up for many reasons, for example twice for each write that is
//! stored. Without this wrapper the swarm would poll all its protocols each time.

use std::{
    ops::{Deref, DerefMut},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

use futures::{Stream, StreamExt as _, task::AtomicWaker};

#[derive(Debug)]
pub(crate) struct WakeGate<S> {
    inner: S,
    flag: Arc<WakeFlag>,
    waker: Waker,
}

/// Whether the stream has to be polled, and the task to wake for it.
#[derive(Debug)]
struct WakeFlag {
    is_set: AtomicBool,
    task: AtomicWaker,
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.is_set.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl<S> WakeGate<S> {
    pub(crate) fn new(inner: S) -> Self {
        let flag = Arc::new(WakeFlag {
            is_set: AtomicBool::new(true),
            task: AtomicWaker::new(),
        });
        Self {
            inner,
            waker: Waker::from(Arc::clone(&flag)),
            flag,
        }
    }
}

impl<S> Deref for WakeGate<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.inner
    }
}

impl<S> DerefMut for WakeGate<S> {
    /// Marks the stream to be polled, because any change to it may need that.
    fn deref_mut(&mut self) -> &mut S {
        self.flag.is_set.store(true, Ordering::Release);
        &mut self.inner
    }
}

impl<S: Stream + Unpin> Stream for WakeGate<S> {
    type Item = S::Item;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<S::Item>> {
        let this = &mut *self;
        this.flag.task.register(cx.waker());
        if !this.flag.is_set.swap(false, Ordering::AcqRel) {
            return Poll::Pending;
        }
        let polled = this.inner.poll_next_unpin(&mut Context::from_waker(&this.waker));
        if polled.is_ready() {
            // More items may be ready.
            this.flag.is_set.store(true, Ordering::Release);
        }
        polled
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::{channel::mpsc, stream, task::noop_waker};

    use super::*;

    fn drain<S: Stream<Item = u8> + Unpin>(gate: &mut WakeGate<S>, items: &mut Vec<u8>) {
        let waker = noop_waker();
        while let Poll::Ready(Some(item)) = gate.poll_next_unpin(&mut Context::from_waker(&waker)) {
            items.push(item);
        }
    }

    #[test]
    fn polls_the_stream_only_after_a_wake_or_a_mutable_access() {
        let polls = Cell::new(0);
        let (mut sender, mut receiver) = mpsc::channel::<u8>(4);
        let counted = stream::poll_fn(|cx| {
            polls.set(polls.get() + 1);
            receiver.poll_next_unpin(cx)
        });
        let mut gate = WakeGate::new(counted);
        let mut items = Vec::new();
        let mut poll = |gate: &mut _| {
            drain(gate, &mut items);
            polls.get()
        };
        assert_eq!(poll(&mut gate), 1, "the first poll registers the waker");
        assert_eq!(poll(&mut gate), 1);
        sender.try_send(1).expect("there is room");
        sender.try_send(2).expect("there is room");
        assert_eq!(poll(&mut gate), 4, "polls until no item is ready");
        assert_eq!(poll(&mut gate), 4);
        let _ = &mut *gate;
        assert_eq!(poll(&mut gate), 5);
        assert_eq!(items, [1, 2]);
    }
}
