//! Converts the events of a node to plain objects for the facade. The property `event` tells them
//! apart.

use gossipstore_core::{
    id::Dot,
    ordered::{OrderedMap, OrderedSet},
    replica::{Change, Key, Origin, Replica, Sibling, StoredValue, Value, ValueRef, Winner},
};
use gossipstore_net::{Handle, NodeEvent};
use js_sys::Array;
use wasm_bindgen::JsValue;

use crate::{convert, error::storage_code};

fn is_watched(change: &Change, watched: &[String]) -> bool {
    watched.iter().any(|prefix| change.key.starts_with(prefix.as_str()))
}

/// Converts an event. `watched` are the prefixes under which changes carry values.
pub(crate) async fn to_js(event: NodeEvent, watched: &[String], handle: &Handle) -> JsValue {
    match event {
        NodeEvent::Changed { revision, changes } => changed(revision, &changes, watched, handle).await,
        // Without the status itself: these events come in bursts, and the status is the largest
        // object that is passed to JavaScript. The facade reads it when it needs it.
        NodeEvent::StatusChanged => convert::object([("event", "statusChanged".into())]),
        NodeEvent::PresenceChanged => convert::object([("event", "presenceChanged".into())]),
        NodeEvent::Progress { peer, done, expected } => convert::object([
            ("event", "progress".into()),
            ("peer", peer.into()),
            ("done", (done as f64).into()),
            ("expected", (expected as f64).into()),
        ]),
        NodeEvent::Forked(fork) => {
            let message = format!(
                "a member sent different writes to different tabs as event {} of author {}, or claims that another member did; entries \
                 that differ are removed from all of them; if you do not know why, create a new store and invite only people you trust",
                fork.dot.n, fork.dot.author
            );
            failure("Forked", &message)
        }
        NodeEvent::SessionFailed { peer, error } => {
            let message = format!(
                "a session with peer {peer} failed; nothing was lost, and it is retried automatically: {error}"
            );
            failure("SessionFailed", &message)
        }
        NodeEvent::StorageFailed(error) => {
            let message = format!("writes cannot be stored: {}", error.reason);
            failure(storage_code(&error), &message)
        }
    }
}

/// Makes an `error` event, for an error that belongs to no pending call.
fn failure(code: &str, message: &str) -> JsValue {
    let failure = convert::object([("code", code.into()), ("message", message.into())]);
    convert::object([("event", "error".into()), ("failure", failure)])
}

/// Converts the changes of one transaction or session to columns. Keys in conflict are always
/// reported. Current and previous values are passed only under a watched prefix, because a first
/// sync may change 100,000 keys that nobody is watching. The change of a deferred value is reported
/// when the value has arrived.
async fn changed(revision: u64, changes: &[Change], watched: &[String], handle: &Handle) -> JsValue {
    let told: Vec<&Change> = changes.iter().filter(|change| is_watched(change, watched)).collect();
    let others = handle.read(|replica| others(&told, replica));
    let loaded = load(&told, &others, handle).await;
    let (deferred, size) = handle.read(|replica| (deferred(&told, replica), replica.len()));

    let value_of = |dot: &Dot, body: &StoredValue| body.loaded().or_else(|| loaded.get(dot)).cloned();
    let shown_to_js = |shown: Option<&Winner>| {
        let value = shown.map(|shown| value_of(&shown.dot, &shown.value));
        value.map_or(JsValue::UNDEFINED, |value| convert::found_to_js(value.as_ref()))
    };
    let (keys, values, previous, origins) = (Array::new(), Array::new(), Array::new(), Array::new());
    let (by, at) = (Array::new(), Array::new());
    let (local, remote) = (JsValue::from_str("local"), JsValue::from_str("remote"));
    for change in told {
        let value = change.current.as_ref();
        if value.is_some_and(|shown| deferred.contains(&shown.dot)) {
            continue;
        }
        keys.push(&JsValue::from_str(&change.key));
        values.push(&shown_to_js(value));
        // If the dots are equal, a deferred value has arrived, and there is no previous one to
        // report. A previous value that the storage has deleted by now is reported as `null`
        // instead of `undefined`, because the key did have a value.
        let has_come = |shown: &&Winner| value.is_some_and(|value| value.dot == shown.dot);
        previous.push(&shown_to_js(change.previous.as_ref().filter(|shown| !has_come(shown))));
        by.push(&value.map_or(JsValue::UNDEFINED, |shown| {
            JsValue::from_str(&shown.dot.author.replica().to_string())
        }));
        at.push(&value.map_or(JsValue::UNDEFINED, |shown| (shown.time.timestamp().0 as f64).into()));
        origins.push(match change.origin {
            Origin::Local => &local,
            Origin::Remote => &remote,
        });
    }
    let siblings = others.iter().map(|(key, others)| {
        let values = others.iter().map(|other| value_of(&other.dot, &other.value));
        (key, values.collect())
    });
    let conflicts = changes.iter().filter(|change| change.siblings > 1);
    convert::object([
        ("event", "changed".into()),
        ("revision", (revision as f64).into()),
        ("keys", keys.into()),
        ("values", values.into()),
        ("previous", previous.into()),
        ("siblings", convert::siblings_to_js(siblings)),
        ("origins", origins.into()),
        ("by", by.into()),
        ("at", at.into()),
        (
            "conflicts",
            conflicts
                .map(|change| JsValue::from_str(&change.key))
                .collect::<Array>()
                .into(),
        ),
        ("size", (size as f64).into()),
    ])
}

/// Returns the siblings beside the winner of each key that has any.
fn others(changes: &[&Change], replica: &Replica) -> Vec<(Key, Vec<Sibling>)> {
    let crowded = changes.iter().filter(|change| change.siblings > 1);
    let read = crowded.map(|change| {
        let siblings = replica.siblings(&change.key).values;
        (change.key.clone(), siblings.into_iter().skip(1).collect())
    });
    read.collect()
}

/// Loads the evicted values of changes and siblings, as far as that is possible.
async fn load(changes: &[&Change], others: &[(Key, Vec<Sibling>)], handle: &Handle) -> OrderedMap<Dot, Value> {
    let shown = changes.iter().flat_map(|change| {
        let shown = [&change.current, &change.previous].into_iter().flatten();
        shown.filter_map(|shown| ValueRef::of(shown.dot, &change.key, &shown.value))
    });
    let others = others.iter().flat_map(|(key, others)| {
        let absent = |other: &Sibling| ValueRef::of(other.dot, key, &other.value);
        others.iter().filter_map(absent)
    });
    let wanted: Vec<ValueRef> = shown.chain(others).collect();
    if wanted.is_empty() {
        return OrderedMap::new();
    }
    handle.load(wanted).await.unwrap_or_default().into_iter().collect()
}

/// Returns the deferred values among the changes.
fn deferred(changes: &[&Change], replica: &Replica) -> OrderedSet<Dot> {
    if replica.store().deferred_count() == 0 {
        return OrderedSet::new();
    }
    let shown = changes.iter().filter_map(|change| Some(change.current.as_ref()?.dot));
    shown.filter(|dot| replica.store().is_deferred(dot)).collect()
}
