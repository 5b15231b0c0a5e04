//! Converts the events of a node to plain objects for the facade. The property `event` tells them
//! apart.

use gossipstore_core::{
    causality::is_reserved,
    id::Dot,
    ordered::{OrderedMap, OrderedSet},
    replica::{Change, Key, Origin, Replica, StoredValue, Value, ValueRef, ValueState, Winner},
    rows::RowKey,
};
use gossipstore_net::{Events, Handle, MemberList, NodeEvent, WatchedPrefixes, is_watched};
use js_sys::Function;
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use crate::{
    convert::{self, ValueBytes},
    error::{Failure, storage_code},
    row_changes::{self, RowChanges},
};

/// The longest encoding of a counter's sum.
const SUM_BYTES_MAX: usize = 9;

#[wasm_bindgen]
extern "C" {
    /// The facade's handler of the events of a store.
    #[wasm_bindgen(extends = Function, typescript_type = "(event: EngineEvent) => void")]
    pub type EventListener;
}

impl EventListener {
    pub(crate) fn notify(&self, event: &EngineEvent) -> Result<JsValue, JsValue> {
        self.call1(&JsValue::UNDEFINED, &convert::to_js(event)?)
    }
}

/// An event of an open store.
#[derive(Debug, Serialize, Tsify)]
#[serde(tag = "event", rename_all = "camelCase")]
pub(crate) enum EngineEvent {
    Changed(Box<Changes>),
    /// Without the status itself: these events come in bursts, and the status is the largest object
    /// that is passed to JavaScript. The facade reads it when it needs it.
    StatusChanged,
    PresenceChanged,
    Members {
        list: MemberList,
    },
    /// Progress of a first sync or a catch-up.
    Progress {
        peer: String,
        done: f64,
        expected: f64,
    },
    /// An error that belongs to no pending call.
    Error {
        failure: Failure,
    },
    /// The last event: the store has ended for this reason.
    Ended {
        failure: Failure,
    },
}

/// The changes of one transaction or session, which become visible together. `keys`, `values`,
/// `previous`, `origins`, `by`, `at` and `versions` are columns of equal length.
#[derive(Debug, Default, Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Changes {
    /// How often the visible data has changed, including these changes, since the leading tab
    /// opened the store. Data with a revision that is not lower includes them.
    revision: f64,
    /// Only keys under a watched prefix.
    #[tsify(type = "string[]")]
    keys: Vec<Key>,
    values: Vec<Option<ValueBytes>>,
    previous: Vec<Option<ValueBytes>>,
    #[tsify(type = "('local' | 'remote')[]")]
    origins: Vec<&'static str>,
    /// The writer of each value; `undefined` for deletions.
    by: Vec<Option<String>>,
    /// The time of each value by its writer's clock, in milliseconds since 1970.
    at: Vec<Option<f64>>,
    /// A hash of each key's state, for `catchUp`; 0 for deletions.
    versions: Vec<f64>,
    /// Whether watched keys are left out, because their values have yet to arrive.
    has_deferred: bool,
    /// All changed keys that have concurrent values, watched or not.
    #[tsify(type = "string[]")]
    conflicts: Vec<Key>,
    /// The changed rows of watched collections.
    collections: Vec<RowChanges>,
    /// The number of keys after the change.
    size: usize,
}

impl Changes {
    /// Reports a previous value that cannot be read for each key that `had_value` accepts.
    pub(crate) fn set_previous_unknown(&mut self, had_value: impl Fn(&Key) -> bool) {
        self.previous = self
            .keys
            .iter()
            .map(|key| had_value(key).then_some(ValueBytes(None)))
            .collect();
    }
}

/// Converts an event, perhaps together with later changes of `events`. `watched` are the prefixes
/// under which changes carry values.
pub(crate) async fn from_node(
    event: NodeEvent,
    events: &Events,
    watched: &WatchedPrefixes,
    handle: &Handle,
) -> EngineEvent {
    let failure = |code, message: String| EngineEvent::Error {
        failure: Failure::new(code, &message),
    };
    match event {
        NodeEvent::Changed { revision, changes } => {
            let mut changed = (revision, changes);
            let collections = row_changes::read(&mut changed, events, watched, handle).await;
            // If the facade begins to watch a prefix later, it reads the changed values itself.
            let columns = to_columns(changed.0, &changed.1, &watched.get(), handle).await;
            EngineEvent::Changed(Box::new(Changes { collections, ..columns }))
        }
        NodeEvent::SiblingsDropped { key, values } => {
            let place = RowKey::of(&key).map_or_else(
                || format!("the key \"{key}\""),
                |row| {
                    let field = row.field_of(&key).unwrap_or_default();
                    format!("the field \"{field}\" of the row {} in {}", row.id(), row.collection())
                },
            );
            let message = format!(
                "{place} had too many concurrent values, and the oldest {values} were dropped; resolve conflicts sooner, or let each member write a place of its own"
            );
            failure("LimitReached", message)
        }
        NodeEvent::StatusChanged => EngineEvent::StatusChanged,
        NodeEvent::MembersChanged => EngineEvent::Members {
            list: handle.members().list(),
        },
        NodeEvent::PresenceChanged => EngineEvent::PresenceChanged,
        NodeEvent::Progress { peer, done, expected } => EngineEvent::Progress {
            peer,
            done: done as f64,
            expected: expected as f64,
        },
        NodeEvent::Forked(fork) => {
            let message = format!(
                "a member sent different writes to different tabs as event {} of author {}, or claims that another member did; entries \
                 that differ are removed from all of them; if you do not know why, remove that member",
                fork.dot.n, fork.dot.author
            );
            failure("Forked", message)
        }
        NodeEvent::SessionFailed { peer, error } => {
            let message = format!(
                "a session with peer {peer} failed; nothing was lost, and it is retried automatically: {error}"
            );
            failure("SyncFailed", message)
        }
        NodeEvent::StorageFailed(error) => {
            let message = format!("writes cannot be stored: {}", error.reason);
            failure(storage_code(&error), message)
        }
    }
}

/// Converts the changes of one transaction or session to columns. Keys in conflict are always
/// reported. Current and previous values are passed only under a watched prefix, because a first
/// sync may change 100,000 keys that nobody is watching. The change of a deferred value is reported
/// when the value has arrived.
pub(crate) async fn to_columns(revision: u64, changes: &[Change], watched: &[String], handle: &Handle) -> Changes {
    let plain = changes.iter().filter(|change| !is_reserved(&change.key));
    let reported: Vec<&Change> = plain
        .clone()
        .filter(|change| is_watched(watched, &change.key))
        .collect();
    let loaded = load(&reported, handle).await;
    let (deferred, size) = handle.read(|replica| (deferred(&reported, replica), replica.len()));

    let bytes_of = |dot: &Dot, value: &StoredValue| ValueBytes(value.loaded().or_else(|| loaded.get(dot)).cloned());
    let winner_bytes = |winner: &Winner| bytes_of(&winner.dot, &winner.value);
    let conflicts = plain.filter(|change| change.siblings > 1);
    let mut columns = Changes {
        revision: revision as f64,
        conflicts: conflicts.map(|change| change.key.clone()).collect(),
        size,
        has_deferred: !deferred.is_empty(),
        ..Changes::default()
    };
    for change in reported {
        let current = change.current.as_ref();
        if current.is_some_and(|winner| deferred.contains(&winner.dot)) {
            continue;
        }
        // If the dots are equal, a deferred value has arrived, and there is no previous one to
        // report. A previous value that the storage has deleted by now is reported as `null`
        // instead of `undefined`, because the key did have a value.
        let is_replaced = |previous: &&Winner| current.is_none_or(|current| current.dot != previous.dot);
        let previous = change.previous.as_ref().filter(is_replaced);
        let by = current.map(|winner| winner.dot.author.member().to_string());
        columns.keys.push(change.key.clone());
        columns.values.push(current.map(winner_bytes));
        columns.previous.push(previous.map(winner_bytes));
        columns.by.push(by);
        columns
            .versions
            .push(current.map_or(0, |winner| version(winner.dot, &winner.value)) as f64);
        columns.at.push(current.map(|winner| winner.time.timestamp().0 as f64));
        columns.origins.push(match change.origin {
            Origin::Local => "local",
            Origin::Remote => "remote",
        });
    }
    columns
}

/// Loads the evicted values of changes, as far as that is possible.
async fn load(changes: &[&Change], handle: &Handle) -> OrderedMap<Dot, Value> {
    let refs = changes.iter().flat_map(|change| {
        let winner = [&change.current, &change.previous].into_iter().flatten();
        winner.filter_map(|winner| ValueRef::of(winner.dot, &change.key, &winner.value))
    });
    let refs: Vec<ValueRef> = refs.collect();
    if refs.is_empty() {
        return OrderedMap::new();
    }
    handle.load(refs).await.unwrap_or_default().into_iter().collect()
}

/// Returns the awaited values among the changes.
fn deferred(changes: &[&Change], replica: &Replica) -> OrderedSet<Dot> {
    if !replica.awaits_values() {
        return OrderedSet::new();
    }
    let winner = changes.iter().filter_map(|change| Some(change.current.as_ref()?.dot));
    winner
        .filter(|dot| replica.value_state(dot) == Some(ValueState::Awaited))
        .collect()
}

/// Returns a hash of a key's winner that fits a JavaScript number and is never 0.
pub(crate) fn version(dot: Dot, value: &StoredValue) -> u64 {
    // The sum of a counter may change while its winner stays.
    let sum = value.loaded().filter(|value| value.len() <= SUM_BYTES_MAX);
    let bytes = dot.author.0.into_iter().chain(dot.n.to_le_bytes());
    // FNV-1a. Author ids are random, and a collision only hides one missed change.
    let hash = bytes
        .chain(sum.into_iter().flat_map(|sum| sum.iter().copied()))
        .fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
        });
    (hash ^ hash >> 32) & ((1 << 53) - 1) | 1
}
