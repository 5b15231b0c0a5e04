//! Merges the events of a session, or of a long transaction, into the store in slices.
//!
//! A session may bring a million events. Merging them at once would block a tab's only thread for
//! seconds, so each turn merges a slice. Readers see the previous state until the last slice, and
//! then all changes at once.

use alloc::vec::Vec;
use core::time::Duration;

use crate::{
    budget::Budget,
    causality::{Dots, Entry, Op, Tip, Txn, Value},
    id::{AuthorId, Dot, Peer, TxnHash},
    replica::{Event, FREED_PER_UNIT, Origin, Output, Replica, peers::link::EndedSession},
    store::{Edit, Store},
    sync::{Deletions, Delta, EventCounts},
    time::{Hlc, Timestamp},
    wire::{DotSet, EventRecord, Tag, masked},
};

/// A merge in progress.
#[derive(Debug)]
pub(in crate::replica) struct Merge {
    kind: MergeKind,
    started_at: Timestamp,
    delta: Delta,
    /// The dots that the sender has omitted as staged, and those that it described as live and that
    /// were also applied here since the session began.
    live_at_sender: DotSet,
    phase: Phase,
}

/// The way by which the events have come.
#[derive(Clone, Copy, Debug)]
enum MergeKind {
    Gossip,
    Session(Peer, Tag),
    /// A session that has ended at a sync point.
    SyncPoint(Peer),
    Replay {
        peer: Peer,
        has_new_events: bool,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// Adds live entries. Holds the frame and the event to continue with.
    Put(usize, usize),
    /// Removes the entries that the events supersede, and frees the events, from the last to the
    /// first.
    Remove,
    /// Removes the entries that the sender has removed by events it could not describe. Holds the
    /// last block that was compared.
    InferRemovals(Option<(AuthorId, u64)>),
    /// Determines which keys have changed for readers.
    Compare,
    /// The changes are visible. Cleans up the indexes.
    Clean,
}

impl Merge {
    /// Starts to merge the events of a session.
    pub(in crate::replica) fn of_session(peer: Peer, tag: Tag, delta: Delta, now: Timestamp) -> Self {
        Self::new(MergeKind::Session(peer, tag), delta, now)
    }

    /// Starts to merge a past state of a peer.
    pub(in crate::replica) fn of_sync_point(peer: Peer, delta: Delta, now: Timestamp) -> Self {
        Self::new(MergeKind::SyncPoint(peer), delta, now)
    }

    /// Starts to merge a recorded session.
    pub(super) fn of_replay(peer: Peer, delta: Delta, store: &Store, now: Timestamp) -> Self {
        let has_new_events = !store.vector().dominates(&delta.vector);
        Self::new(MergeKind::Replay { peer, has_new_events }, delta, now)
    }

    /// Starts to merge a transaction that continues its author's events and whose dependencies are
    /// visible. It is treated like a session with a peer that has applied the same events as this
    /// replica, and this transaction.
    pub(super) fn of_txn(txn: Txn, hash: TxnHash, store: &Store, now: Timestamp) -> Self {
        let dot = txn.last();
        let (mut vector, mut frontier) = (store.vector().clone(), store.frontier().clone());
        vector.advance(dot.author, dot.n);
        frontier.advance(Tip { dot, hash }, &txn.deps);
        let author = txn.author;
        let mut counts = EventCounts::default();
        let events = (txn.first..).zip(txn.events).map(|(n, event)| {
            let (dot, removes) = (Dot::new(author, n), event.removes);
            let event = match event.op {
                Op::Put {
                    key,
                    value,
                    kind,
                    expires,
                    hlc,
                } => EventRecord::Live(Entry {
                    dot,
                    key,
                    value: value.into(),
                    kind,
                    expires,
                    hlc,
                    removes,
                    deferred: false,
                }),
                Op::Delete => EventRecord::Dead { dot, removes },
            };
            counts.add(&event);
            event
        });
        let events = [events.collect()].into();
        let delta = Delta {
            vector,
            frontier,
            events,
            counts,
            ..Delta::default()
        };
        Self::new(MergeKind::Gossip, delta, now)
    }

    fn new(kind: MergeKind, mut delta: Delta, now: Timestamp) -> Self {
        Self {
            kind,
            started_at: now,
            live_at_sender: core::mem::take(&mut delta.resumed_dots),
            delta,
            phase: Phase::Put(0, 0),
        }
    }
}

impl Replica {
    /// Continues the merge in progress, up to about `budget` events. Returns whether there is no
    /// merge left.
    pub(in crate::replica) fn advance_merge(&mut self, budget: &mut Budget, now: Timestamp) -> bool {
        while !budget.is_spent() {
            let Some(merge) = &mut self.merge else { return true };
            let mut edit = self.store.edit();
            match merge.phase {
                Phase::Put(frame, event) => {
                    if frame == 0 && event == 0 {
                        let resumed = merge.delta.resumed.iter().map(|frame| frame.len());
                        let EventCounts { live, dead, removes } = merge.delta.counts;
                        edit.reserve(live + resumed.sum::<usize>(), removes, dead);
                    }
                    let clock = &mut self.clock;
                    merge.put(&mut edit, (frame, event), budget, |hlc| clock.observe(hlc, now));
                }
                Phase::Remove => {
                    if merge.remove(&mut edit, budget) {
                        // Two different live entries under one dot are both removed (see
                        // `equivocation`).
                        merge.delta.conflicts.iter().for_each(|dot| edit.remove(dot));
                        merge.phase = Phase::InferRemovals(None);
                    }
                }
                Phase::InferRemovals(done) => {
                    let deletions = merge.delta.deletions.as_ref();
                    let last_block =
                        deletions.and_then(|deletions| merge.infer_removals(deletions, &mut edit, done, budget));
                    merge.phase = last_block.map_or(Phase::Compare, |done| Phase::InferRemovals(Some(done)));
                }
                Phase::Compare => {
                    if edit.compare(Origin::Remote, budget) {
                        // If the peer has nothing new, our frontier is right.
                        let new_events = merge.delta.vector.events_beyond(edit.store().vector());
                        // Replicas with equal vectors have equal frontiers, unless an author has
                        // equivocated or a member lies. Only then can the peer's frontier add
                        // anything: the greater hash for one of our tips or, if the vectors are
                        // equal, a tip that is missing here.
                        let known = edit.store().frontier();
                        let is_same = *edit.store().vector() == merge.delta.vector;
                        let is_new_tip = |tip: &Tip| known.hash_of(&tip.dot).map_or(is_same, |own| own < tip.hash);
                        let has_new_tip = merge.delta.frontier.tips().iter().any(is_new_tip);
                        if new_events > 0 || has_new_tip {
                            edit.join(&merge.delta.vector, &merge.delta.frontier);
                        }
                        merge.delta.forks.iter().for_each(|fork| edit.record_fork(*fork));
                        let (batch, changes) = edit.publish();
                        merge.phase = Phase::Clean;
                        let source = match merge.kind {
                            MergeKind::Session(peer, _) | MergeKind::SyncPoint(peer) => Some(peer),
                            MergeKind::Gossip | MergeKind::Replay { .. } => None,
                        };
                        // The peer may have had nothing new.
                        if !batch.is_empty() || has_new_tip {
                            self.notify_forks(&batch.forks);
                            self.on_values_restored(&batch, now);
                            self.commit(batch, changes, now);
                            self.expect_values(new_events, now);
                            self.on_step_received(source, now);
                        }
                        budget.spend(self.vector_cost());
                    }
                }
                Phase::Clean => {
                    if edit.clean(budget) {
                        let Merge { kind, started_at, .. } = *merge;
                        let is_audited = merge.delta.is_audited;
                        self.merge = None;
                        // The content digest may have been computed during the cleanup, when it is
                        // not yet valid.
                        self.digests.invalidate_contents();
                        match kind {
                            MergeKind::Session(peer, tag) => {
                                if let Some(link) = self.links.get_mut(&peer).filter(|_| is_audited) {
                                    link.audit.on_compared();
                                }
                                self.finish_session(peer, Some(tag), started_at, now);
                            }
                            MergeKind::SyncPoint(peer) => self.finish_sync_point(peer, started_at, now),
                            MergeKind::Replay { peer, has_new_events } => {
                                self.after_merge(started_at, now);
                                self.update_sync_state(now);
                                self.finish_replay(peer, Ok(has_new_events), now);
                            }
                            MergeKind::Gossip => self.pending_txns.schedule_recheck(None),
                        }
                    }
                }
            }
        }
        self.merge.is_none()
    }

    /// Completes a session after all events of the peer are visible. `tag` is the tag of its END,
    /// if there was one. `started_at` is when the merge began.
    pub(in crate::replica) fn finish_session(
        &mut self,
        peer: Peer,
        tag: Option<Tag>,
        started_at: Timestamp,
        now: Timestamp,
    ) {
        self.report_progress(peer, 0, None);
        self.after_merge(started_at, now);
        self.end_stale_backlog(now);
        let (digest, content_digest) = (self.digest(), self.content_digest());
        if let Some(link) = self.links.get_mut(&peer) {
            link.agreement.on_session_ended(digest);
            link.audit.on_session_ended();
        }
        self.update_sync_state(now);
        self.outputs.push_back(Output::Emit(Event::Received { peer }));
        if let Some(link) = self.links.get_mut(&peer) {
            link.ended_session = Some(EndedSession {
                tag: tag.filter(|_| link.agreement.is_equal()),
                digests: (digest, content_digest),
            });
        }
        if self.is_stored() {
            self.report_stored(peer);
        }
        self.fetch(now);
        self.open_sessions(now);
    }

    fn finish_sync_point(&mut self, peer: Peer, started_at: Timestamp, now: Timestamp) {
        self.after_merge(started_at, now);
        self.outputs.push_back(Output::Emit(Event::Received { peer }));
        self.request_next_sync_point(peer, now);
    }

    fn after_merge(&mut self, started_at: Timestamp, now: Timestamp) {
        self.pending_txns.schedule_recheck(None);
        self.apply_pending_txns(&mut self.turn_budget(), now);
        self.discard_applied_stage();
        for link in self.links.values_mut() {
            // No frames were processed during the merge, so extend the timeouts by its duration. Do
            // not restart them: otherwise a silent peer would never time out while other peers
            // bring events now and then.
            let paused = Duration::from_millis(now.0.saturating_sub(started_at.0));
            link.active_at = now.min(link.active_at + paused);
        }
    }
}

impl Merge {
    fn put(&mut self, edit: &mut Edit<'_>, from: (usize, usize), budget: &mut Budget, mut observe: impl FnMut(Hlc)) {
        let (mut frame, mut at) = from;
        let resumed = self.delta.resumed.len();
        while budget.spend(1) {
            let event = loop {
                let events = match self.delta.resumed.get(frame) {
                    Some(events) => &**events,
                    None => match self.delta.events.get(frame - resumed) {
                        Some(events) => events,
                        None => {
                            self.phase = Phase::Remove;
                            return;
                        }
                    },
                };
                match events.get(at) {
                    Some(event) => break event,
                    None => (frame, at) = (frame + 1, 0),
                }
            };
            at += 1;
            let EventRecord::Live(entry) = event else {
                continue;
            };
            // The interrupted session may have lacked some large values.
            let is_complete = entry.deferred || entry.value.loaded().is_some();
            let is_omitted = |dot| self.delta.vector.covers(dot) && self.live_at_sender.contains(dot);
            if frame < resumed && !(is_complete && is_omitted(&entry.dot)) {
                continue;
            }
            if edit.store().vector().covers(&entry.dot) {
                self.live_at_sender.insert(entry.dot);
                if let Some(value) = entry.value.loaded().filter(|_| edit.store().is_missing(&entry.dot)) {
                    // Another session has brought the event without its value, or the disk has lost
                    // it.
                    edit.restore_value(&entry.dot, Value::clone(value));
                }
                continue;
            }
            observe(entry.hlc);
            edit.put(entry.clone());
        }
        self.phase = Phase::Put(frame, at);
    }

    /// Removes the superseded entries. This must follow after all entries are added, because an
    /// event may supersede another one of the same merge. Returns whether all events are processed.
    fn remove(&mut self, edit: &mut Edit<'_>, budget: &mut Budget) -> bool {
        while budget.spend(1) {
            let event = loop {
                match self.delta.events.last_mut().map(Vec::pop) {
                    Some(Some(event)) => break event,
                    Some(None) => drop(self.delta.events.pop()),
                    None => match self.delta.resumed.pop() {
                        // Another sender brought these events. Only the live ones are facts that
                        // hold regardless of the sender.
                        Some(frame) => {
                            let removes =
                                |event: &&_| matches!(event, EventRecord::Live(entry) if !entry.removes.is_empty());
                            self.delta.events.push(frame.iter().filter(removes).cloned().collect());
                            // This may free the frame.
                            budget.spend(frame.len() / FREED_PER_UNIT);
                            return false;
                        }
                        None => return true,
                    },
                }
            };
            let dot = event.dot();
            // The current sender may not have applied all events that an earlier session staged.
            if !self.delta.vector.covers(&dot) {
                continue;
            }
            if !matches!(event, EventRecord::Live(_)) {
                // An interrupted session may have described it as live.
                self.live_at_sender.remove(&dot);
            }
            if edit.store().vector().covers(&dot) {
                // The event was applied in the meantime, and its removals with it. Descriptions of
                // an old event must not change anything.
                continue;
            }
            match event {
                EventRecord::Live(entry) => remove_all(edit, &entry.removes, budget),
                EventRecord::Dead { dot, removes } => {
                    edit.remove(&dot);
                    remove_all(edit, &removes, budget);
                    edit.record(dot, removes);
                }
                EventRecord::Forgotten { dot } => edit.remove(&dot),
            }
        }
        false
    }

    /// Removes the entries that are removed at the sender, from the block after `done` on. Entries
    /// that are removed here and live at the sender stay removed. Returns the last compared block
    /// if there may be more (PROTOCOL.md, section 3, on removed events).
    fn infer_removals(
        &self,
        deletions: &Deletions,
        edit: &mut Edit<'_>,
        done: Option<(AuthorId, u64)>,
        budget: &mut Budget,
    ) -> Option<(AuthorId, u64)> {
        // Compare at least one block, so that the merge advances.
        let dots = edit.store().block_dots();
        let count = budget.remaining().div_ceil(dots as usize).max(1);
        budget.spend(count.saturating_mul(dots as usize));
        let blocks: Vec<_> = edit.store().blocks(done).take(count).collect();
        for (author, block, live) in &blocks {
            // HELLO announced the author's dots up to `hello_count`. Up to `limit`, `leaves` names
            // the dots that are live at the sender. With `is_complete`, blocks without a leaf have
            // no live dot.
            let (hello_count, limit, leaves, is_complete) = match deletions {
                Deletions::Named(leaves) => (u64::MAX, u64::MAX, leaves, true),
                Deletions::Announced {
                    announced: hello_count,
                    limits,
                    leaves,
                    is_complete,
                } => {
                    let hello_count = hello_count.get(author);
                    (
                        hello_count,
                        limits.get(author).copied().unwrap_or(hello_count),
                        leaves,
                        *is_complete,
                    )
                }
            };
            let named = match leaves.get(author, *block) {
                Some(named) => named,
                None if is_complete => Default::default(),
                None => *live,
            };
            let announced = masked(live, *block, dots, hello_count);
            for (word, first) in (0..live.len()).zip((1..).step_by(64)) {
                let mut suspects = live[word] & !(named[word] & announced[word]);
                while suspects != 0 {
                    let n = block * dots + first + u64::from(suspects.trailing_zeros());
                    suspects &= suspects - 1;
                    let dot = Dot::new(*author, n);
                    let known = self.live_at_sender.contains(&dot) || !edit.store().vector().covers(&dot);
                    // Up to `limit`, the sender has named its live dots. Beyond the vector that
                    // HELLO announced, every dot that the sender did not describe as live is
                    // removed.
                    let dead = n <= limit || n > hello_count && !known;
                    if dead && self.delta.vector.covers(&dot) {
                        edit.remove(&dot);
                    }
                }
            }
        }
        let last = blocks.last().filter(|_| blocks.len() == count);
        last.map(|(author, block, _)| (*author, *block))
    }
}

fn remove_all(edit: &mut Edit<'_>, dots: &Dots, budget: &mut Budget) {
    budget.spend(dots.len());
    for dot in dots {
        edit.remove(dot);
    }
}
