//! The rows that a change has touched, for the collections that the facade watches.
//!
//! A change names keys, and a row is read from all its keys. So the rows are read from the store
//! when the event is converted. All changes that wait by then become part of the same event, which
//! therefore never has part of a transaction.

use gossipstore_core::{
    id::Dot,
    ordered::{OrderedMap, OrderedSet},
    replica::{Change, Key, Replica, Value, ValueRef},
    rows::{Loaded, Row, RowKey},
};
use gossipstore_net::{Events, Handle, WatchedPrefixes, is_watched};
use serde::Serialize;
use tsify::Tsify;

use crate::query::EncodedRow;

/// The most rows and about the most bytes in one event. A tab reads more of them faster by queries,
/// which come in pages.
const ROWS_MAX: usize = 1_024;
const BYTES_MAX: usize = 16 * 1024 * 1024;

/// How often values are loaded for one event. Further changes may arrive during each load.
const LOADS_MAX: usize = 3;

/// The changed rows of one collection.
#[derive(Debug, Default, Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RowChanges {
    #[tsify(type = "string")]
    collection: Key,
    rows: Vec<EncodedRow>,
    /// The ids of rows that do not exist.
    #[tsify(type = "string[]")]
    removed: Vec<Key>,
    /// The stored names of the changed fields, unless a row was deleted or has several heads. Any
    /// other field of these rows has the value that it had before, if the row existed.
    #[tsify(optional, type = "string[]")]
    fields: Option<Vec<Key>>,
    /// Whether rows are left out, because there are too many or their values have yet to arrive.
    is_incomplete: bool,
}

/// Reads the watched rows of `changed`. If there are any, adds all waiting changes to it.
pub(crate) async fn read(
    changed: &mut (u64, Vec<Change>),
    events: &Events,
    watched: &WatchedPrefixes,
    handle: &Handle,
) -> Vec<RowChanges> {
    if Touched::by(&changed.1, &watched.get()).collections.is_empty() {
        return Vec::new();
    }
    let (mut loaded, mut loads) = (OrderedMap::new(), 0);
    loop {
        while let Some((revision, changes)) = events.take_changes() {
            changed.0 = revision;
            changed.1.extend(changes);
        }
        let touched = Touched::by(&changed.1, &watched.get());
        let mut pending = Vec::new();
        if let Some(collections) = handle.read(|replica| touched.read(replica, &loaded, &mut pending)) {
            return collections;
        }
        loads += 1;
        let count = loaded.len() + pending.len();
        if !pending.is_empty() && loads <= LOADS_MAX {
            loaded.extend(handle.load(pending).await.unwrap_or_default());
            // The queries of the facade fetch missing values from peers, or report the failure.
            loads = if loaded.len() < count { LOADS_MAX } else { loads };
        } else {
            return touched.incomplete();
        }
    }
}

/// The watched rows that changes touch.
#[derive(Default)]
struct Touched {
    collections: OrderedSet<Key>,
    /// At most one more than [`ROWS_MAX`].
    rows: OrderedSet<RowKey>,
    /// The changed fields of those rows, by their collections. The empty name stands for all.
    fields: OrderedSet<(Key, Key)>,
}

impl Touched {
    fn by(changes: &[Change], watched: &[String]) -> Self {
        let mut touched = Self::default();
        let watched = changes.iter().filter(|change| is_watched(watched, &change.key));
        for (change, row) in watched.filter_map(|change| Some((change, RowKey::of(&change.key)?))) {
            touched.collections.insert(row.collection().into());
            if touched.rows.len() <= ROWS_MAX {
                // Pruning changes the bytes of a head, and none of its shown values.
                let dots = [&change.previous, &change.current].map(|winner| winner.as_ref().map(|winner| winner.dot));
                let is_replaced =
                    dots[1].is_none() || change.key == *row.head() && dots[0].is_some() && dots[0] != dots[1];
                let field = row.field_of(&change.key).or(is_replaced.then_some(""));
                touched
                    .fields
                    .extend(field.map(|field| (row.collection().into(), field.into())));
                touched.rows.insert(row);
            }
        }
        touched
    }

    /// Returns `None` if there are too many rows, or if some need the `pending` values.
    fn read(
        &self,
        replica: &Replica,
        loaded: &OrderedMap<Dot, Value>,
        pending: &mut Vec<ValueRef>,
    ) -> Option<Vec<RowChanges>> {
        let mut collections = OrderedMap::<&str, RowChanges>::new();
        let mut bytes = 0_usize;
        for key in self.rows.iter().filter(|_| self.rows.len() <= ROWS_MAX) {
            let read = Row::read(replica.store(), key, &mut |evicted| match loaded.get(&evicted.dot) {
                Some(value) => Loaded::Found(Value::clone(value)),
                None => {
                    bytes = bytes.saturating_add(evicted.content_id.length as usize);
                    pending.push(evicted.clone());
                    Loaded::Pending
                }
            });
            let changes = collections
                .entry(key.collection())
                .or_insert_with(|| self.changes_of(key.collection()));
            if replica.store().live_siblings(key.head()).nth(1).is_some() {
                changes.fields = None;
            }
            match read.map(Result::transpose) {
                Some(Some(row)) => {
                    bytes = bytes.saturating_add(row.as_ref().map_or(0, |row| row.fields.len()));
                    changes.rows.push(EncodedRow::new(key, row));
                }
                Some(None) => changes.removed.push(key.id().into()),
                None => {}
            }
            if bytes > BYTES_MAX {
                pending.clear();
                return None;
            }
        }
        let named = collections.into_iter().map(|(name, changes)| RowChanges {
            collection: name.into(),
            ..changes
        });
        (pending.is_empty() && self.rows.len() <= ROWS_MAX).then(|| named.collect())
    }

    fn changes_of(&self, collection: &str) -> RowChanges {
        let fields = self.fields.iter().filter(|(other, _)| other == collection);
        let fields = fields.map(|(_, field)| (!field.is_empty()).then(|| field.clone()));
        RowChanges {
            fields: fields.collect(),
            ..RowChanges::default()
        }
    }

    fn incomplete(self) -> Vec<RowChanges> {
        let incomplete = |collection| RowChanges {
            collection,
            is_incomplete: true,
            ..RowChanges::default()
        };
        self.collections.into_iter().map(incomplete).collect()
    }
}
