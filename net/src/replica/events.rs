//! The events of an open store, and a queue of them for each subscriber.
//!
//! A slow subscriber must neither make the node queue an unlimited number of events nor miss a
//! change, because a view that missed a change would stay wrong. So waiting events are merged
//! instead of dropped; see [`Queue`].

use std::{
    collections::{HashMap, VecDeque},
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    task::{Context, Poll, Waker},
};

use gossipstore_core::{
    causality::is_reserved,
    ordered::OrderedMap,
    replica::{Change, Equivocation, Key, StorageFailure},
    sync::SessionError,
};

use crate::error::Ended;

/// An event of the store or of its network.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NodeEvent {
    /// The values of these keys have changed. All changes of one transaction or session are in one
    /// event. A subscriber that has fallen far behind gets several of these events merged into one.
    Changed {
        /// The [`crate::Handle::revision`] that these changes have led to.
        revision: u64,
        /// The changes, at most one for each key.
        changes: Vec<Change>,
    },
    /// The result of [`crate::Handle::status`] may have changed.
    StatusChanged,
    /// A tab has become present, has left, or has changed its presence value; see
    /// [`crate::Handle::presences`].
    PresenceChanged,
    /// The result of [`Members::list`](crate::Members::list) may have changed.
    MembersChanged,
    /// A session has received events.
    Progress {
        /// The peer id of the member that sends them.
        peer: String,
        /// The number of events received so far.
        done: u64,
        /// The number of events expected in total, as far as known.
        expected: u64,
    },
    /// An equivocation was found: two different writes of one author have the same number. It is
    /// reported once for each author.
    Forked(Equivocation),
    /// A key had more concurrent values than are kept, and the oldest were dropped.
    SiblingsDropped {
        /// The key, which may belong to a row.
        key: Key,
        /// The number of different values that were dropped.
        values: usize,
    },
    /// A session was aborted. Nothing visible changed, and the node starts another one
    /// automatically.
    SessionFailed {
        /// The peer id of the member at the other end.
        peer: String,
        /// Why the session was aborted.
        error: SessionError,
    },
    /// Nothing can be stored at present; see [`crate::StorageStatus::problem`].
    StorageFailed(StorageFailure),
}

/// How many change events wait for a subscriber separately; further ones are merged into the last.
/// That is enough for any burst while a subscriber runs, and little enough to keep in memory for
/// one that does not.
const QUEUED_BATCHES_MAX: usize = 1_024;

/// How many failures wait for a subscriber. Older ones are dropped: failures are meant for a log,
/// and the newest one says most.
const QUEUED_FAILURES_MAX: usize = 16;

/// Prefixes of keys that a subscriber watches. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct WatchedPrefixes(Arc<Mutex<Vec<String>>>);

impl WatchedPrefixes {
    /// Replaces the prefixes.
    pub fn set(&self, prefixes: Vec<String>) {
        *self.lock() = prefixes;
    }

    /// Returns the prefixes.
    pub fn get(&self) -> Vec<String> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether a key is under one of these prefixes. The empty prefix covers no rows.
pub fn is_watched(prefixes: &[String], key: &str) -> bool {
    let covers = |prefix: &String| key.starts_with(prefix.as_str()) && is_reserved(prefix) == is_reserved(key);
    prefixes.iter().any(covers)
}

/// The subscribers of a store.
#[derive(Debug, Default)]
pub(crate) struct Subscribers {
    queues: Vec<Weak<Mutex<Queue>>>,
}

impl Subscribers {
    /// Adds a subscriber to all changes, or to those under `watched` and those that make a
    /// conflict.
    pub(crate) fn subscribe(&mut self, watched: Option<WatchedPrefixes>) -> Events {
        let queue = Arc::new(Mutex::new(Queue {
            watched,
            ..Queue::default()
        }));
        self.queues.push(Arc::downgrade(&queue));
        Events { queue }
    }

    pub(crate) fn notify(&mut self, event: &NodeEvent) {
        self.queues.retain(|weak| match weak.upgrade() {
            Some(queue) => {
                lock(&queue).push(event);
                true
            }
            None => false,
        });
    }

    /// Ends each subscriber's stream after the events that still wait.
    pub(crate) fn end(&mut self, reason: Ended) {
        for queue in self.queues.drain(..).filter_map(|weak| weak.upgrade()) {
            let mut queue = lock(&queue);
            queue.ended = Some(reason);
            queue.wake();
        }
    }
}

/// The events of one subscriber.
#[derive(Debug)]
pub struct Events {
    queue: Arc<Mutex<Queue>>,
}

impl Events {
    /// Waits for the next event.
    ///
    /// # Errors
    /// Fails once the store has ended and all its events are taken.
    #[allow(
        clippy::should_implement_trait,
        reason = "it is asynchronous, and its end is an error"
    )]
    pub fn next(&mut self) -> impl Future<Output = Result<NodeEvent, Ended>> + Unpin + Send {
        poll_fn(|cx| self.poll_next(cx))
    }

    /// Polls for [`Self::next`].
    pub fn poll_next(&self, cx: &mut Context<'_>) -> Poll<Result<NodeEvent, Ended>> {
        let mut queue = lock(&self.queue);
        match (queue.pop(), queue.ended) {
            (Some(event), _) => Poll::Ready(Ok(event)),
            (None, Some(reason)) => Poll::Ready(Err(reason)),
            (None, None) => {
                queue.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Returns whether there were changes that are not watched. The first of them wakes the task
    /// that polls this stream; further ones do not, until [`Events::take_unwatched`] is called.
    pub fn has_unwatched(&self) -> bool {
        lock(&self.queue).unwatched.is_some()
    }

    /// Takes the oldest waiting changes with their revision, ahead of other events. When none are
    /// left, the watched keys are as the changes so far have left them.
    pub fn take_changes(&self) -> Option<(u64, Vec<Change>)> {
        lock(&self.queue).pop_changes()
    }

    /// Returns the revision after the last changes that are not watched, if there were any since
    /// the last call.
    pub fn take_unwatched(&self) -> Option<u64> {
        lock(&self.queue).unwatched.take()
    }
}

fn lock(queue: &Mutex<Queue>) -> MutexGuard<'_, Queue> {
    // Every operation leaves the queue consistent, so a lock poisoned by a panic can still be used.
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The events that one subscriber has not taken yet.
#[derive(Debug, Default)]
struct Queue {
    watched: Option<WatchedPrefixes>,
    /// The revision after the last changes that are not watched.
    unwatched: Option<u64>,
    changes: VecDeque<(u64, Vec<Change>)>,
    /// The position of each key in the last batch. Filled once batches are merged into it.
    merged: HashMap<Key, usize>,
    failures: VecDeque<NodeEvent>,
    /// The numbers of dropped siblings. No report is lost, and the keys of the store bound them.
    dropped: OrderedMap<Key, usize>,
    progress: OrderedMap<String, (u64, u64)>,
    status_changed: bool,
    presence_changed: bool,
    members_changed: bool,
    ended: Option<Ended>,
    waker: Option<Waker>,
}

impl Queue {
    fn push(&mut self, event: &NodeEvent) {
        match event {
            NodeEvent::Changed { revision, changes } if !self.watches_any(changes) => {
                if self.unwatched.replace(*revision).is_some() {
                    return;
                }
            }
            NodeEvent::Changed { revision, changes } => {
                // These changes have a later revision.
                self.unwatched = None;
                if self.changes.len() < QUEUED_BATCHES_MAX {
                    self.changes.push_back((*revision, changes.clone()));
                } else {
                    self.merge(*revision, changes);
                }
            }
            NodeEvent::StatusChanged => self.status_changed = true,
            NodeEvent::PresenceChanged => self.presence_changed = true,
            NodeEvent::MembersChanged => self.members_changed = true,
            NodeEvent::Progress { peer, done, expected } => {
                self.progress.insert(peer.clone(), (*done, *expected));
            }
            NodeEvent::SiblingsDropped { key, values } => *self.dropped.entry(key.clone()).or_default() += values,
            NodeEvent::Forked(_) | NodeEvent::SessionFailed { .. } | NodeEvent::StorageFailed(_) => {
                if self.failures.len() == QUEUED_FAILURES_MAX {
                    self.failures.pop_front();
                }
                self.failures.push_back(event.clone());
            }
        }
        self.wake();
    }

    fn watches_any(&self, changes: &[Change]) -> bool {
        let Some(watched) = &self.watched else { return true };
        let watched = watched.lock();
        changes
            .iter()
            .any(|change| change.siblings > 1 || is_watched(&watched, &change.key))
    }

    /// Merges changes into the last batch. For each key, `previous` is that of the first change,
    /// and everything else that of the last.
    fn merge(&mut self, revision: u64, changes: &[Change]) {
        let Some((last_revision, last)) = self.changes.back_mut() else {
            return;
        };
        *last_revision = revision;
        if self.merged.is_empty() {
            self.merged.extend(
                last.iter()
                    .enumerate()
                    .map(|(index, change)| (change.key.clone(), index)),
            );
        }
        for change in changes {
            match self.merged.get(&change.key) {
                Some(&index) => {
                    let previous = last[index].previous.take();
                    last[index] = Change {
                        previous,
                        ..change.clone()
                    };
                }
                None => {
                    self.merged.insert(change.key.clone(), last.len());
                    last.push(change.clone());
                }
            }
        }
    }

    fn pop_changes(&mut self) -> Option<(u64, Vec<Change>)> {
        // There is room again, so the next changes get a batch of their own.
        self.merged.clear();
        self.changes.pop_front()
    }

    fn pop(&mut self) -> Option<NodeEvent> {
        // First, so that a subscriber knows the authors of the changes.
        if std::mem::take(&mut self.members_changed) {
            return Some(NodeEvent::MembersChanged);
        }
        if let Some((revision, changes)) = self.pop_changes() {
            return Some(NodeEvent::Changed { revision, changes });
        }
        if let Some(failure) = self.failures.pop_front() {
            return Some(failure);
        }
        if let Some((key, values)) = self.dropped.pop_first() {
            return Some(NodeEvent::SiblingsDropped { key, values });
        }
        if let Some((peer, (done, expected))) = self.progress.pop_first() {
            return Some(NodeEvent::Progress { peer, done, expected });
        }
        if std::mem::take(&mut self.presence_changed) {
            return Some(NodeEvent::PresenceChanged);
        }
        std::mem::take(&mut self.status_changed).then_some(NodeEvent::StatusChanged)
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use gossipstore_core::{
        id::{AuthorId, Dot},
        replica::{Origin, Value, Winner},
        time::Hlc,
    };

    use super::*;

    fn change(key: &str, previous: Option<u8>, value: Option<u8>) -> Change {
        let bytes = |byte: u8| Winner {
            dot: Dot::new(AuthorId([1; 16]), 1),
            time: Hlc::default(),
            value: Value::from([byte].as_slice()).into(),
        };
        Change {
            key: key.into(),
            current: value.map(bytes),
            previous: previous.map(bytes),
            siblings: usize::from(value.is_some()),
            origin: Origin::Local,
        }
    }

    fn changed(revision: u64, changes: impl Into<Vec<Change>>) -> NodeEvent {
        let changes = changes.into();
        NodeEvent::Changed { revision, changes }
    }

    fn take(events: &mut Events) -> Option<NodeEvent> {
        events.next().now_or_never()?.ok()
    }

    #[test]
    fn delivers_each_batch_separately_to_a_subscriber_that_keeps_up() {
        let mut subscribers = Subscribers::default();
        let mut events = subscribers.subscribe(None);
        let event = |byte: u8| changed(byte.into(), [change("k", None, Some(byte))]);
        for byte in 0..3 {
            subscribers.notify(&event(byte));
        }
        for byte in 0..3 {
            assert_eq!(take(&mut events), Some(event(byte)));
        }
        assert_eq!(take(&mut events), None);
    }

    #[test]
    fn merges_changes_for_a_slow_subscriber_without_losing_any() {
        let mut subscribers = Subscribers::default();
        let mut events = subscribers.subscribe(None);
        let filler = changed(1, [change("filler", None, None)]);
        for _ in 0..QUEUED_BATCHES_MAX - 1 {
            subscribers.notify(&filler);
        }
        subscribers.notify(&changed(2, [change("a", Some(0), Some(1)), change("b", None, Some(7))]));
        subscribers.notify(&changed(3, [change("a", Some(1), Some(2))]));
        subscribers.notify(&changed(4, [change("c", Some(3), None), change("a", Some(2), None)]));
        assert_eq!(lock(&events.queue).changes.len(), QUEUED_BATCHES_MAX);

        for _ in 0..QUEUED_BATCHES_MAX - 1 {
            assert_eq!(take(&mut events).as_ref(), Some(&filler));
        }
        let last = changed(5, [change("a", None, Some(9))]);
        subscribers.notify(&last);
        let merged = [
            change("a", Some(0), None),
            change("b", None, Some(7)),
            change("c", Some(3), None),
        ];
        assert_eq!(take(&mut events), Some(changed(4, merged)));
        assert_eq!(take(&mut events), Some(last));
    }

    #[test]
    fn counts_changes_that_are_not_watched() {
        let mut subscribers = Subscribers::default();
        let watched = WatchedPrefixes::default();
        let mut events = subscribers.subscribe(Some(watched.clone()));
        let event = |revision, key| changed(revision, [change(key, None, Some(1))]);
        for revision in 1..=3 {
            subscribers.notify(&event(revision, "a/1"));
        }
        assert_eq!(take(&mut events), None);
        assert!(events.has_unwatched());
        assert_eq!(events.take_unwatched(), Some(3));
        assert_eq!(events.take_unwatched(), None);
        watched.set(vec!["b/".into(), "a/".into()]);
        subscribers.notify(&event(4, "c"));
        subscribers.notify(&event(5, "a/1"));
        assert_eq!(take(&mut events), Some(event(5, "a/1")));
        assert_eq!(events.take_unwatched(), None, "an earlier revision says nothing");
        let mut conflict = change("c", None, Some(1));
        conflict.siblings = 2;
        subscribers.notify(&changed(6, [conflict.clone()]));
        assert_eq!(take(&mut events), Some(changed(6, [conflict])));
    }

    #[test]
    fn merges_status_and_progress_events_and_keeps_the_newest_failures() {
        let mut subscribers = Subscribers::default();
        let mut events = subscribers.subscribe(None);
        let failure = |n: usize| NodeEvent::SessionFailed {
            peer: n.to_string(),
            error: SessionError::WrongStore,
        };
        for n in 0..QUEUED_FAILURES_MAX + 3 {
            subscribers.notify(&NodeEvent::StatusChanged);
            subscribers.notify(&NodeEvent::PresenceChanged);
            subscribers.notify(&NodeEvent::Progress {
                peer: "p".into(),
                done: n as u64,
                expected: 100,
            });
            subscribers.notify(&failure(n));
        }
        for n in 3..QUEUED_FAILURES_MAX + 3 {
            assert_eq!(take(&mut events), Some(failure(n)));
        }
        let done = (QUEUED_FAILURES_MAX + 2) as u64;
        assert_eq!(
            take(&mut events),
            Some(NodeEvent::Progress {
                peer: "p".into(),
                done,
                expected: 100
            })
        );
        assert_eq!(take(&mut events), Some(NodeEvent::PresenceChanged));
        assert_eq!(take(&mut events), Some(NodeEvent::StatusChanged));
        assert_eq!(take(&mut events), None);
    }

    #[test]
    fn ends_a_stream_after_the_waiting_events_and_forgets_dropped_streams() {
        let mut subscribers = Subscribers::default();
        let mut events = subscribers.subscribe(None);
        drop(subscribers.subscribe(None));
        subscribers.notify(&NodeEvent::StatusChanged);
        assert_eq!(subscribers.queues.len(), 1);
        subscribers.end(Ended::Superseded);
        assert_eq!(events.next().now_or_never(), Some(Ok(NodeEvent::StatusChanged)));
        assert_eq!(events.next().now_or_never(), Some(Err(Ended::Superseded)));
    }
}
