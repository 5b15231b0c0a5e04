//! Writes the history of a row in the transaction that changes it (PROTOCOL.md, "History").

use alloc::{format, string::String, vec::Vec};
use core::time::Duration;

use super::{
    CommandError,
    draft::{Draft, is_new, unwritten_entry},
    plan::{Plan, PlannedEvent},
};
use crate::{
    causality::{Entry, Key, Value},
    id::{AuthorId, Dot},
    limits::{EXPIRY_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX},
    ordered::OrderedMap,
    rows::{Fields, HISTORY_SUFFIX, RowKey, Unreadable, cbor},
    store::{Scan, Store},
    time::{Hlc, Timestamp},
};

/// The hexadecimal digits after the id of the row: the timestamp, the author and the field.
const ID_DIGITS: usize = 16 + 8 + 2;

/// The fields of a collection whose changes get an entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct History {
    /// The name of the collection.
    pub collection: Key,
    /// At most 256 fields.
    pub fields: Vec<Key>,
    /// The time to live of an entry.
    pub ttl: Option<Duration>,
}

/// The parts of a batch that its entries depend on.
pub(super) struct Recorder<'a> {
    pub(super) histories: &'a [History],
    pub(super) store: &'a Store,
    pub(super) author: AuthorId,
    /// See [`WriteBatch::values`](super::WriteBatch::values).
    pub(super) values: &'a OrderedMap<Dot, Value>,
    pub(super) ttl_start: Timestamp,
}

impl History {
    /// Returns the one for the collection of a row.
    pub(super) fn of<'a>(all: &'a [Self], row: &RowKey) -> Option<&'a Self> {
        all.iter().find(|history| history.collection == row.collection())
    }
}

impl Recorder<'_> {
    /// Plans the entries for the changes of a draft. A delete removes the earlier ones, also where
    /// the caller has declared no history.
    pub(super) fn record(&self, draft: &Draft, plan: &mut Plan) -> Result<(), CommandError> {
        let heads = draft.siblings(&draft.unit);
        // The row is gone, or begins anew. Entries may have outlived an earlier delete.
        let is_deleted = heads.iter().all(is_new);
        // An import into a store without histories is spared the search for those.
        let may_have_entries = is_deleted && (heads.is_empty() || !draft.removed.is_empty());
        let row = (may_have_entries || !self.histories.is_empty()).then(|| RowKey::of(&draft.unit));
        let Some(row) = row.flatten() else { return Ok(()) };
        let history = History::of(self.histories, &row).filter(|_| !heads.is_empty());
        if history.is_none() && !may_have_entries {
            return Ok(());
        }
        let prefix = ["\0", row.collection(), HISTORY_SUFFIX, "\0", row.id(), "\x01"].concat();
        let scan = Scan {
            prefix: &prefix,
            reverse: true,
            ..Scan::default()
        };
        // The id of another row may begin with this one's.
        let mut earlier = self
            .store
            .entries(&scan)
            .filter(|entry| entry.key.len() == prefix.len() + ID_DIGITS)
            .peekable();
        // Entries keep their order, whichever clock has dated the earlier ones.
        let hlc = earlier
            .peek()
            .map_or(draft.hlc, |last| draft.hlc.max(Hlc(last.hlc.0.saturating_add(1))));
        if is_deleted {
            plan.deleted.extend(earlier.map(|entry| entry.dot));
        }
        let Some(history) = history else { return Ok(()) };
        let before = match is_deleted {
            true => Draft::default(),
            false => Draft::read(self.store, &draft.unit, hlc, self.values),
        };
        let row_expires = heads
            .iter()
            .map(|head| head.expires.unwrap_or(Timestamp(u64::MAX)))
            .max();
        let expires = history.ttl.map(|ttl| (self.ttl_start + ttl).min(EXPIRY_MAX));
        let expires = expires
            .into_iter()
            .chain(row_expires)
            .min()
            .filter(|at| *at <= EXPIRY_MAX);
        let author = u32::from_be_bytes(core::array::from_fn(|at| self.author.0[at]));
        for (at, field) in history.fields.iter().enumerate() {
            let [from, to] = [&before, draft].map(|draft| shown(&row, &draft.entries, field));
            if let Some(to) = to.as_ref().ok().filter(|_| from != to) {
                let key = format!("{prefix}{:016x}{author:08x}{at:02x}", hlc.0);
                let entry = new_entry(key, encode(row.id(), field, &from, to), hlc)?;
                plan.events.push_back(PlannedEvent::Put(Entry { expires, ..entry }));
            }
        }
        Ok(())
    }
}

/// Returns the value that a field shows, which is empty if it is missing.
fn shown(row: &RowKey, entries: &[Entry], field: &str) -> Result<Vec<u8>, Unreadable> {
    let winner = Fields::new(row, entries).get(field).values()?.into_iter().next();
    Ok(winner.map_or_default(|(value, _)| value.into_owned()))
}

fn encode(id: &str, field: &str, from: &Result<Vec<u8>, Unreadable>, to: &[u8]) -> Vec<u8> {
    let [id, field] = [id, field].map(cbor::encode_text);
    let from: cbor::Pair<'_> = from
        .as_ref()
        .map_or((b"\x64lost", cbor::TRUE), |from| (b"\x64from", from));
    let mut pairs = Vec::from([(&b"\x62to"[..], to), (b"\x63row", &id), from, (b"\x65field", &field)]);
    pairs.retain(|(_, value)| !value.is_empty());
    cbor::encode_map(&pairs)
}

fn new_entry(key: String, value: Vec<u8>, hlc: Hlc) -> Result<Entry, CommandError> {
    if key.len() > KEY_BYTES_MAX {
        Err(CommandError::KeyTooLong { bytes: key.len() })
    } else if value.len() > VALUE_BYTES_MAX {
        Err(CommandError::ValueTooLarge { bytes: value.len() })
    } else {
        Ok(unwritten_entry(key.into(), Value::from(value).into(), hlc))
    }
}
