//! The mailboxes on a line that wait for hints (PROTOCOL.md, "Hints").
//!
//! One request names them all. The oldest watcher is the *leader*, whose store sends it.

use std::{
    sync::Arc,
    task::{Context, Waker},
};

use gossipstore_core::mailbox::{Hints, WATCHES_MAX, Watch};

use super::Line;
use crate::runtime::signal::Signal;

/// The place of one mailbox in that request. Dropping it frees that.
pub(crate) struct Watcher {
    line: Arc<Line>,
    number: u64,
    tag: u64,
}

/// The last news of a mailbox.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hint {
    /// It has this [`Watch::state`].
    State(u64),
    /// It may have changed.
    Unknown,
}

#[derive(Default)]
pub(super) struct Watchers {
    /// Oldest first.
    entries: Vec<Entry>,
    next_number: u64,
    /// Notified when the request under way lacks a mailbox, or may hang.
    pub(super) outdated: Signal,
}

struct Entry {
    number: u64,
    /// With the state of the last hint. The relay may not know a later one that the store has read,
    /// and would answer each request with that at once.
    watch: Watch,
    hint: Option<Hint>,
    waker: Waker,
}

impl Line {
    /// Returns the number of watched mailboxes.
    pub(crate) fn watchers(&self) -> usize {
        self.lock().watchers.entries.len()
    }

    /// Returns the mailboxes for the next request, and a future that resolves when they are
    /// outdated.
    pub(crate) fn watches(&self) -> (Vec<Watch>, impl Future<Output = ()> + Unpin + use<>) {
        let Watchers { entries, outdated, .. } = &mut self.lock().watchers;
        let watches = entries.iter().take(WATCHES_MAX).map(|entry| entry.watch);
        (watches.collect(), outdated.wait())
    }

    /// Passes hints to their watchers.
    pub(crate) fn on_hints(&self, hints: &Hints) {
        for entry in &mut self.lock().watchers.entries {
            let changed = hints.changed.iter().find(|watch| watch.tag == entry.watch.tag);
            entry.watch = *changed.unwrap_or(&entry.watch);
            if hints.is_unknown {
                entry.hint = Some(Hint::Unknown);
            } else if changed.is_none() {
                continue;
            } else if entry.hint != Some(Hint::Unknown) {
                entry.hint = Some(Hint::State(entry.watch.state));
            }
            entry.waker.wake_by_ref();
        }
    }
}

impl Watcher {
    pub(crate) fn new(line: Arc<Line>, watch: Watch) -> Self {
        let number = {
            let watchers = &mut line.lock().watchers;
            watchers.next_number += 1;
            watchers.entries.push(Entry {
                number: watchers.next_number,
                watch,
                hint: None,
                waker: Waker::noop().clone(),
            });
            watchers.outdated.notify();
            watchers.next_number
        };
        let tag = watch.tag;
        Self { line, number, tag }
    }

    pub(crate) fn tag(&self) -> u64 {
        self.tag
    }

    /// Returns whether this is the leader, and takes the last hint if `takes_hint`. The task is
    /// woken when either may have changed.
    pub(crate) fn poll(&self, cx: &Context<'_>, takes_hint: bool) -> (bool, Option<Hint>) {
        let entries = &mut self.line.lock().watchers.entries;
        let position = entries.partition_point(|entry| entry.number < self.number);
        entries[position].waker.clone_from(cx.waker());
        (position == 0, entries[position].hint.take_if(|_| takes_hint))
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        let entries = &mut self.line.lock().watchers.entries;
        entries.retain(|entry| entry.number != self.number);
        entries.first().inspect(|leader| leader.waker.wake_by_ref());
    }
}
