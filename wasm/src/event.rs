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
    let reported: Vec<&Change> = changes.iter().filter(|change| is_watched(change, watched)).collect();
    let others = handle.read(|replica| others(&reported, replica));
    let loaded = load(&reported, &others, handle).await;
    let (deferred, size) = handle.read(|replica| (deferred(&reported, replica), replica.len()));

    let value_of = |dot: &Dot, body: &StoredValue| body.loaded().or_else(|| loaded.get(dot)).cloned();
    let winner_to_js = |winner: Option<&Winner>| {
        let value = winner.map(|winner| value_of(&winner.dot, &winner.value));
        value.map_or(JsValue::UNDEFINED, |value| convert::found_to_js(value.as_ref()))
    };
    let (keys, values, previous, origins) = (Array::new(), Array::new(), Array::new(), Array::new());
    let (by, at) = (Array::new(), Array::new());
    let (local, remote) = (JsValue::from_str("local"), JsValue::from_str("remote"));
    for change in reported {
        let value = change.current.as_ref();
        if value.is_some_and(|winner| deferred.contains(&winner.dot)) {
            continue;
        }
        keys.push(&JsValue::from_str(&change.key));
        values.push(&winner_to_js(value));
        // If the dots are equal, a deferred value has arrived, and there is no previous one to
        // report. A previous value that the storage has deleted by now is reported as `null`
        // instead of `undefined`, because the key did have a value.
        let has_arrived = |winner: &&Winner| value.is_some_and(|value| value.dot == winner.dot);
        previous.push(&winner_to_js(
            change.previous.as_ref().filter(|winner| !has_arrived(winner)),
        ));
        by.push(&value.map_or(JsValue::UNDEFINED, |winner| {
            JsValue::from_str(&winner.dot.author.replica().to_string())
        }));
        at.push(&value.map_or(JsValue::UNDEFINED, |winner| (winner.time.timestamp().0 as f64).into()));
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
    let conflicted = changes.iter().filter(|change| change.siblings > 1);
    let read = conflicted.map(|change| {
        let siblings = replica.siblings(&change.key).values;
        (change.key.clone(), siblings.into_iter().skip(1).collect())
    });
    read.collect()
}

/// Loads the evicted values of changes and siblings, as far as that is possible.
async fn load(changes: &[&Change], others: &[(Key, Vec<Sibling>)], handle: &Handle) -> OrderedMap<Dot, Value> {
    let winner = changes.iter().flat_map(|change| {
        let winner = [&change.current, &change.previous].into_iter().flatten();
        winner.filter_map(|winner| ValueRef::of(winner.dot, &change.key, &winner.value))
    });
    let others = others.iter().flat_map(|(key, others)| {
        let value_ref = |other: &Sibling| ValueRef::of(other.dot, key, &other.value);
        others.iter().filter_map(value_ref)
    });
    let refs: Vec<ValueRef> = winner.chain(others).collect();
    if refs.is_empty() {
        return OrderedMap::new();
    }
    handle.load(refs).await.unwrap_or_default().into_iter().collect()
}

/// Returns the deferred values among the changes.
fn deferred(changes: &[&Change], replica: &Replica) -> OrderedSet<Dot> {
    if replica.store().deferred_count() == 0 {
        return OrderedSet::new();
    }
    let winner = changes.iter().filter_map(|change| Some(change.current.as_ref()?.dot));
    winner.filter(|dot| replica.store().is_deferred(dot)).collect()
}
