//! Finds the changes that a tab has missed while no leader was serving it.
//!
//! A deleted key leaves no trace in the store. So the tab keeps a *snapshot*: the keys under its
//! prefix, each with a hash of its state. The next leader compares that with the store.
//!
//! ```text
//! snapshot = one item for each key, in key order
//! item     = varint length of the key, key (UTF-8), varint version (the hash)
//! ```

use gossipstore_core::{
    ordered::OrderedMap,
    replica::{Change, Item, Key, Origin, Replica, Scan, ValueState, Winner},
    wire::bytes::{DecodeError, Reader, Writer as _},
};
use gossipstore_net::Handle;
use serde::Serialize;
use tsify::Tsify;

use crate::{
    convert::Bytes,
    event::{self, Changes, version},
};

/// The version of a key without a value.
const ABSENT: u64 = 0;

/// The keys that a tab knows, each with its version.
pub(crate) type Known = OrderedMap<Key, u64>;

/// The changes since a snapshot, and the snapshot after them.
#[derive(Serialize, Tsify)]
pub(crate) struct CatchUp {
    changes: Changes,
    snapshot: Bytes,
}

/// Reads a snapshot, and applies the versions that events have reported since.
pub(crate) fn read_known(snapshot: &[u8], later: impl Iterator<Item = (Key, u64)>) -> Result<Known, DecodeError> {
    let mut known = Known::new();
    let mut reader = Reader::new(snapshot);
    while !reader.is_empty() {
        let length = reader.length("key", usize::MAX)?;
        let key = str::from_utf8(reader.take(length)?).map_err(|_| DecodeError::OutOfRange("key"))?;
        known.insert(key.into(), reader.varint()?);
    }
    known.extend(later);
    known.retain(|_, version| *version != ABSENT);
    Ok(known)
}

/// Takes a snapshot of the keys under a prefix now, and compares it with `known`, if that is given.
pub(crate) fn catch_up(handle: Handle, prefix: String, known: Option<Known>) -> impl Future<Output = CatchUp> {
    let revision = handle.revision();
    let (changes, snapshot) = handle.read(|replica| compare(replica, &prefix, known.as_ref()));
    async move {
        let mut changes = event::to_columns(revision, &changes, &[prefix], &handle).await;
        changes.set_previous_unknown(|key| known.as_ref().is_some_and(|known| known.contains_key(key)));
        let snapshot = Bytes(snapshot.into());
        CatchUp { changes, snapshot }
    }
}

fn compare(replica: &Replica, prefix: &str, known: Option<&Known>) -> (Vec<Change>, Vec<u8>) {
    let (mut changes, mut snapshot) = (Vec::new(), Vec::new());
    let scan = Scan {
        prefix,
        ..Scan::default()
    };
    for item in replica.scan(&scan) {
        let before = known.map(|known| known.get(item.key).copied().unwrap_or(ABSENT));
        // A deferred value has not arrived, so it cannot be reported yet. The snapshot keeps the
        // version that the tab knows, and the change is reported when the value arrives.
        let now = match replica.value_state(&item.dot) == Some(ValueState::Awaited) {
            true => before.unwrap_or(ABSENT),
            false => version(item.dot, item.value),
        };
        snapshot.varint(item.key.len() as u64);
        snapshot.put(item.key.as_bytes());
        snapshot.varint(now);
        changes.extend(before.filter(|before| *before != now).map(|_| written(replica, item)));
    }
    let deleted = known
        .into_iter()
        .flat_map(Known::keys)
        .filter(|key| replica.get(key).is_none());
    changes.extend(deleted.map(|key| Change {
        key: key.clone(),
        current: None,
        previous: None,
        siblings: 0,
        origin: Origin::Remote,
    }));
    (changes, snapshot)
}

fn written(replica: &Replica, item: Item<'_>) -> Change {
    let winner = replica.siblings(item.key).values.into_iter().next();
    let is_own = replica.store().own_authors().contains(&item.dot.author);
    Change {
        key: item.key.into(),
        current: winner.map(|winner| Winner {
            dot: winner.dot,
            time: winner.time,
            value: winner.value,
        }),
        previous: None,
        siblings: item.siblings,
        origin: if is_own { Origin::Local } else { Origin::Remote },
    }
}
