//! The oracle: the state that each replica must show, computed from all events ever made.
//!
//! It checks a replica after every step, so it works incrementally. For each replica it keeps a
//! [`Expected`], the expected state at the last checked vector, and applies the events that the
//! vector covers since then.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    string::String,
    sync::Arc,
    vec::Vec,
};

use crate::{
    causality::{Dots, END_EXPIRY, Key, Kind, counter},
    id::{AuthorId, Dot},
    replica::{Replica, Scan, Value, VersionVector},
    store::{Batch, RequestId},
};

/// A violation found in a replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Failure {
    /// The description.
    pub message: String,
    /// The events concerned.
    pub dots: Vec<Dot>,
}

impl From<String> for Failure {
    fn from(message: String) -> Self {
        Self {
            message,
            dots: Vec::new(),
        }
    }
}

impl Failure {
    fn about(dot: Dot, message: String) -> Self {
        Self {
            message,
            dots: [dot].into(),
        }
    }

    /// Prefixes the description with the replica's number.
    pub(super) fn at_replica(self, replica: usize) -> Self {
        Self {
            message: format!("replica {replica} {}", self.message),
            ..self
        }
    }
}

/// An event as its author made it.
#[derive(Clone, Debug)]
pub(super) struct EventInfo {
    /// The entry that the event adds, or `None` for a delete.
    pub(super) put: Option<Put>,
    pub(super) removes: Dots,
    /// The numbers of the first and the last event of its transaction.
    pub(super) txn: (u64, u64),
    /// The version vector of its author before the transaction.
    pub(super) past: Arc<VersionVector>,
    /// The step in which the event was made, and the replica.
    pub(super) at: Moment,
}

/// The entry that an event adds.
#[derive(Clone, Debug)]
pub(super) struct Put {
    key: Key,
    /// The author's subtotal, if the entry is a counter.
    subtotal: Option<i64>,
}

impl Put {
    pub(super) fn new(key: &Key, value: &Value, kind: Kind) -> Self {
        Self {
            key: key.clone(),
            subtotal: counter::decode(value).filter(|_| kind == Kind::Counter),
        }
    }
}

/// A step of the run, and the replica that took it.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Moment {
    /// The number of the step.
    pub step: usize,
    /// The index of the replica.
    pub replica: usize,
}

/// The expected state of a replica with a certain version vector.
#[derive(Debug, Default)]
pub(super) struct Expected {
    vector: VersionVector,
    live: BTreeSet<Dot>,
    removed: BTreeSet<Dot>,
}

/// The history of events: the dot, the step and replica, and the kind of event.
type History = Vec<(Dot, Moment, &'static str)>;

/// The set of all events ever made.
#[derive(Clone, Debug, Default)]
pub struct Oracle {
    events: BTreeMap<Dot, EventInfo>,
    /// For each request, the last dot of its transaction, once for each time it was executed.
    requests: BTreeMap<RequestId, Vec<Dot>>,
    /// The requests that were executed again. That is correct if the first execution was lost.
    repeated: BTreeSet<RequestId>,
    /// The history of events, if it is recorded.
    history: Option<History>,
}

impl Oracle {
    /// Creates an empty oracle. With `records_history`, it records the history of each event.
    pub(super) fn new(records_history: bool) -> Self {
        Self {
            events: BTreeMap::new(),
            requests: BTreeMap::new(),
            repeated: BTreeSet::new(),
            history: records_history.then(History::new),
        }
    }

    /// Records a local transaction: its author, the vector `past` before it, and its batch.
    ///
    /// # Errors
    /// Returns an error if a dot of the batch has another author, or is already the dot of another
    /// event.
    pub fn record_txn(
        &mut self,
        author: AuthorId,
        past: &VersionVector,
        batch: &Batch,
        at: Moment,
    ) -> Result<(), Failure> {
        let puts = batch.entries.iter().map(|entry| {
            let value = entry.value.loaded().cloned().unwrap_or_default();
            let put = Put::new(&entry.key, &value, entry.kind);
            (entry.dot, Some(put), entry.removes.clone())
        });
        let deletes = batch.records.iter().map(|(dot, removes)| (*dot, None, removes.clone()));
        let first = past.get(&author) + 1;
        let txn = (
            first,
            past.get(&author) + (batch.entries.len() + batch.records.len()) as u64,
        );
        if let Some(request) = batch.request {
            let dots = self.requests.entry(request).or_default();
            dots.push(Dot::new(author, txn.1));
            if dots.len() > 1 {
                self.repeated.insert(request);
            }
        }
        let past = Arc::new(past.clone());
        for (dot, put, removes) in puts.chain(deletes) {
            if dot.author != author {
                let message = format!("made a transaction of {author:?} that holds {dot:?}");
                return Err(Failure::about(dot, message));
            }
            let past = Arc::clone(&past);
            let event = EventInfo {
                put,
                removes,
                txn,
                past,
                at,
            };
            if self.events.insert(dot, event).is_some() {
                return Err(Failure::about(dot, format!("gave the dot {dot:?} to a second event")));
            }
        }
        Ok(())
    }

    /// Records an event that a hostile member made up.
    pub(super) fn record_forged(&mut self, dot: Dot, event: EventInfo) {
        self.events.insert(dot, event);
    }

    /// Returns whether the event is known.
    pub fn contains_event(&self, dot: &Dot) -> bool {
        self.events.contains_key(dot)
    }

    /// Returns how many events were made.
    pub fn len(&self) -> usize {
        self.events.len()
    }

    /// Returns whether no events were made.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    /// Returns the events that remove this one.
    pub fn removers(&self, dot: &Dot) -> impl Iterator<Item = Dot> {
        let removing = self.events.iter().filter(|(_, event)| event.removes.contains(dot));
        removing.map(|(dot, _)| *dot)
    }

    /// Returns the vector that covers these events and everything in their past.
    pub(super) fn closure(&self, dots: &[Dot]) -> VersionVector {
        let mut closure = VersionVector::new();
        for dot in dots {
            closure.advance(dot.author, dot.n);
            if let Some(event) = self.events.get(dot) {
                closure.merge(&event.past);
            }
        }
        closure
    }

    /// Checks that the replica holds exactly the expected live entries.
    pub(super) fn check(&mut self, expected: &mut Expected, replica: &Replica, at: Moment) -> Result<(), Failure> {
        let vector = replica.vector();
        if *vector != expected.vector {
            let mut history = self.history.take();
            let result = self.advance(expected, vector, at, history.as_mut());
            self.history = history;
            result?;
            self.check_requests(vector)?;
        }
        if expected.live.iter().copied().eq(replica.live_dots()) {
            return Ok(());
        }
        Self::compare(expected, &replica.live_dots().collect())
    }

    /// Checks that no request is visible as two transactions.
    fn check_requests(&self, vector: &VersionVector) -> Result<(), Failure> {
        for (request, dots) in self
            .repeated
            .iter()
            .filter_map(|request| Some((request, self.requests.get(request)?)))
        {
            let visible: Vec<Dot> = dots.iter().filter(|dot| vector.covers(dot)).copied().collect();
            if visible.len() > 1 {
                return Err(Failure {
                    message: format!("shows {request:?} executed more than once: {visible:?}"),
                    dots: visible,
                });
            }
        }
        Ok(())
    }

    /// Returns whether a transaction of this request is covered by the vector.
    pub(super) fn is_executed(&self, request: &RequestId, vector: &VersionVector) -> bool {
        let dots = self.requests.get(request);
        dots.is_some_and(|dots| dots.iter().any(|dot| vector.covers(dot)))
    }

    /// Checks that `live` is the expected set of live dots for the vector `vector`.
    ///
    /// # Errors
    /// Returns the entries that were resurrected or lost, or the event that violates an invariant.
    pub fn check_state(&self, vector: &VersionVector, live: &BTreeSet<Dot>) -> Result<(), Failure> {
        let mut expected = Expected::default();
        self.advance(&mut expected, vector, Moment::default(), None)?;
        Self::compare(&expected, live)
    }

    fn compare(expected: &Expected, live: &BTreeSet<Dot>) -> Result<(), Failure> {
        if expected.live == *live {
            return Ok(());
        }
        let extra: Vec<_> = live.difference(&expected.live).copied().collect();
        let lost: Vec<_> = expected.live.difference(live).copied().collect();
        Err(Failure {
            message: format!("resurrected {extra:?}, lost {lost:?}"),
            dots: extra.into_iter().chain(lost).collect(),
        })
    }

    /// Applies the events by which the vector has grown since the last check. Checks invariant 1 of
    /// PROTOCOL.md: each visible transaction is complete, and so is its past.
    fn advance(
        &self,
        expected: &mut Expected,
        vector: &VersionVector,
        at: Moment,
        mut history: Option<&mut History>,
    ) -> Result<(), Failure> {
        // A lower vector follows a crash or a restored image. The state is then computed from the
        // start.
        if !vector.dominates(&expected.vector) {
            *expected = Expected::default();
        }
        for (author, upto) in vector.iter() {
            for n in expected.vector.get(&author) + 1..=upto {
                let dot = Dot::new(author, n);
                let Some(event) = self.events.get(&dot) else {
                    return Err(Failure::about(dot, format!("covers {dot:?}, which was never made")));
                };
                if event.txn.1 > upto {
                    let message = format!(
                        "shows {dot:?} without the rest of its transaction up to {}",
                        event.txn.1
                    );
                    return Err(Failure::about(dot, message));
                }
                if !vector.dominates(&event.past) || !event.removes.iter().all(|dot| vector.covers(dot)) {
                    return Err(Failure::about(dot, format!("shows {dot:?} without its past")));
                }
                // Events are visited author by author, so the event that removes this one may have
                // come first.
                if event.put.is_some() && !expected.removed.contains(&dot) {
                    expected.live.insert(dot);
                }
                for removed in &event.removes {
                    expected.live.remove(removed);
                    expected.removed.insert(*removed);
                }
                if let Some(history) = &mut history {
                    history.push((dot, at, "visible"));
                    history.extend(event.removes.iter().map(|removed| (*removed, at, "removed")));
                }
            }
        }
        expected.vector = vector.clone();
        Ok(())
    }

    /// Checks that the replica shows the counters of each key as one sibling with their sum. The
    /// replica must have passed [`Self::check`].
    pub(super) fn check_sums(&self, replica: &Replica) -> Result<(), Failure> {
        let mut keys: BTreeMap<&str, (i128, bool)> = BTreeMap::new();
        let shown = replica.store().shown(&Scan::default());
        let live = shown.filter_map(|entry| self.events.get(&entry.dot)?.put.as_ref());
        let live: Vec<_> = live.collect();
        for put in &live {
            if let Some(subtotal) = put.subtotal {
                keys.entry(&put.key).or_insert((0, true)).0 += i128::from(subtotal);
            }
        }
        // A plain value beside the counters is a conflict, so the counters are not alone.
        for put in live.iter().filter(|put| put.subtotal.is_none()) {
            if let Some((_, alone)) = keys.get_mut(&*put.key) {
                *alone = false;
            }
        }
        // The model of counts checks the keys in which a delete has ended subtotals.
        let has_ends = |key| {
            replica
                .store()
                .live_siblings(key)
                .any(|entry| entry.expires == Some(END_EXPIRY) || entry.removes.len() > 2)
        };
        for (key, (sum, alone)) in keys.into_iter().filter(|(key, _)| !has_ends(key)) {
            // A single subtotal is shown as it is. Only a hostile one exceeds the range.
            let counters = live.iter().filter(|put| put.subtotal.is_some() && *put.key == *key);
            let max = if counters.count() > 1 { (1 << 53) - 1 } else { i128::MAX };
            let sum = counter::encode(sum.clamp(-max, max) as i64).into();
            let visible = replica.siblings(key).values;
            let times = visible.iter().filter(|sibling| sibling.value == sum).count();
            let others = visible.iter().any(|sibling| sibling.value != sum);
            if times != 1 || others == alone || replica.get(key) != visible.first().map(|sibling| &sibling.value) {
                let message = format!("shows {visible:?} under {key:?}, where the sum of the counters is {sum:?}");
                return Err(message.into());
            }
        }
        Ok(())
    }

    /// Returns the frontier of a version vector: the last dots of the maximal transactions.
    pub fn frontier(&self, vector: &VersionVector) -> Vec<Dot> {
        let last_dots: Vec<_> = vector.iter().map(|(author, n)| Dot::new(author, n)).collect();
        let followed = |dot: &Dot| {
            let others = last_dots.iter().filter(|last| *last != dot);
            let mut event = others.filter_map(|last| self.events.get(last));
            event.any(|event| event.past.covers(dot))
        };
        last_dots.iter().filter(|dot| !followed(dot)).copied().collect()
    }

    /// Describes where an event was made, and where it became visible or was removed.
    pub(super) fn history(&self, dot: &Dot) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(event) = self.events.get(dot) {
            let EventInfo {
                put, removes, txn, at, ..
            } = event;
            let message = match put {
                None => "a delete".into(),
                Some(Put { key, subtotal: None }) => format!("a put of {key:?}"),
                Some(Put { key, subtotal: Some(n) }) => format!("a subtotal of {n} under {key:?}"),
            };
            lines.push(format!(
                "{dot:?} is {message} that removes {removes:?}, made in step {} by replica {}; its transaction is {} to {}",
                at.step, at.replica, txn.0, txn.1
            ));
        } else {
            lines.push(format!("{dot:?} was never made"));
        }
        let history = self.history.iter().flatten().filter(|(of, ..)| of == dot);
        lines.extend(
            history.map(|(_, at, message)| format!("{dot:?} {message} at replica {} in step {}", at.replica, at.step)),
        );
        lines
    }
}
