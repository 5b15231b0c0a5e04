//! Undo records: the entries that a write batch has removed and added.
//!
//! The caller keeps them in memory and hands them back, perhaps to another process. They never
//! leave the device.
//!
//! ```text
//! record = to the end: flags (1 byte), key (length, text), hlc, [expiry], [member], length,
//!          value or hash
//! flags  = 0 removed, 1 added, 2 the latest entry of its register afterwards, 3 kept;
//!          4 an expiry follows, 8 the value follows instead of its hash;
//!          16 the value has only the embedded values that the batch has replaced;
//!          32 a counter of a plain key: dots follow in place of the member
//! ```
//!
//! A removed entry has the member that has written it.

use alloc::{borrow::Cow, vec::Vec};

use super::{
    CommandError, Outcome,
    draft::{Draft, is_new, unwritten_entry},
    key_write,
};
use crate::{
    causality::{Entry, Key, Kind, StoredValue, counter, is_reserved, revivals_of},
    id::{AuthorId, ContentHash, Dot, MemberId},
    limits::{EXPIRY_MAX, KEY_BYTES_MAX, UNDO_BYTES_MAX, VALUE_BYTES_MAX},
    ordered::{OrderedMap, OrderedSet},
    rows::{self, Part, Place, Register, RowKey},
    store::Store,
    time::{Hlc, Timestamp},
    wire::bytes::{DecodeError, Reader, Writer as _},
};

const REMOVED: u8 = 0;
const ADDED: u8 = 1;
const LATEST: u8 = 2;
const KEPT: u8 = 3;
const EXPIRES: u8 = 4;
const VALUE: u8 = 8;
const DEAD: u8 = 16;
const COUNT: u8 = 32;

/// The effect of a batch on one register of a row. The entries have no dots, because an undo
/// changes those. [`Entry::is_copy_of`] recognises them. Long values are hashes, unless they were
/// removed.
#[derive(Debug, Default)]
pub(super) struct Difference {
    pub(super) added: Vec<Entry>,
    pub(super) removed: Vec<Entry>,
    /// The entries that the batch has left in the register.
    pub(super) kept: Vec<Entry>,
    /// The replaced values in its entries, which may have been pruned since.
    pub(super) dead: Vec<Entry>,
    /// The latest entry after the batch; see [`Register::was_set_since`].
    pub(super) latest: Option<Entry>,
}

/// The differences of a row, by the keys of its registers.
pub(super) type Differences = OrderedMap<Key, Difference>;

/// A decoded record.
#[derive(Default)]
pub(super) struct Record {
    pub(super) rows: OrderedMap<RowKey, Differences>,
    /// For a counter, a difference has the revivals that are `removed` or `added`, the increments
    /// that are `added`, the count before the batch as `kept`, and the count after it as `latest`.
    pub(super) keys: OrderedMap<Key, Difference>,
}

/// Writes the record of a batch.
#[derive(Debug, Default)]
pub(super) struct Recorder {
    record: Vec<u8>,
    /// The length of all removed values, whether they are loaded or not.
    value_bytes: usize,
}

impl Recorder {
    /// Adds the difference of a draft. `dead` has its dead values.
    pub(super) fn add(&mut self, draft: &Draft, dead: &[Entry], store: &Store) {
        // An undo need not put back an expired entry.
        let removed = draft.removed.iter().filter(|entry| !store.is_expired(entry.expires));
        let lengths = removed.clone().chain(dead).map(|entry| entry.value.len());
        self.value_bytes = lengths.fold(self.value_bytes, usize::saturating_add);
        if self.value_bytes > UNDO_BYTES_MAX {
            return;
        }
        let Some(row) = RowKey::of(&draft.unit) else {
            return self.add_key(draft, store);
        };
        // An undo asks whether the changed registers, their fields or the row were set since.
        let mut registers = OrderedSet::<Key>::new();
        let changed = removed.map(|entry| (entry, REMOVED));
        for (entry, role) in changed.chain(draft.added().map(|entry| (entry, ADDED))) {
            self.write_by(entry, role, rows::author_of(entry, &draft.notes));
            registers.extend([row.head().clone(), Key::from(&*row.register_of(&entry.key))]);
            registers.extend(row.field_of(&entry.key).map(|name| row.field(name)));
        }
        for entry in dead {
            self.write(entry, DEAD);
        }
        if draft.siblings(row.head()).iter().any(is_new) {
            // The undo of an insert has to recognise the subtotals that a delete has left behind.
            for entry in &draft.entries {
                if matches!(row.place(&entry.key), Place::Field(_, Part::Subtotal)) {
                    registers.insert(entry.key.clone());
                }
            }
        }
        for key in registers {
            let register = Register::find(&row, &draft.entries, &key);
            if let Some(latest) = register.latest() {
                self.write(latest, LATEST);
            }
            for entry in register.entries.iter().filter(|entry| !is_new(entry)) {
                self.write(entry, KEPT);
            }
        }
    }

    fn add_key(&mut self, draft: &Draft, store: &Store) {
        let removed = draft.removed.iter().filter(|entry| !store.is_expired(entry.expires));
        if removed.clone().chain(draft.added()).next().is_none() {
            return;
        }
        let present = draft
            .entries
            .iter()
            .map(|entry| (entry, if is_new(entry) { ADDED } else { KEPT }));
        let all = removed.map(|entry| (entry, REMOVED)).chain(present);
        for (entry, role) in all.filter(|(entry, _)| entry.kind == Kind::Value) {
            self.write(entry, role);
        }
        let counted = store.counted_siblings(&draft.unit);
        let own = draft.added().find(|entry| entry.is_subtotal());
        let continued = own.and_then(|own| {
            draft
                .removed
                .iter()
                .find(|entry| own.removes.first() == Some(&entry.dot))
        });
        let removed = OrderedSet::from_iter(draft.removed.iter().map(|entry| entry.dot));
        let ended = counted.iter().filter(|entry| {
            entry.kind == Kind::Counter
                && removed.contains(&entry.dot)
                && continued.is_none_or(|last| last.dot != entry.dot)
        });
        for revival in revivals_of(ended) {
            self.write(&revival, REMOVED | COUNT);
        }
        for revival in draft.added().filter(|entry| entry.revived().is_some()) {
            self.write(revival, ADDED | COUNT);
        }
        let amount = |entry: &Entry| counter::sum(core::slice::from_ref(entry)).unwrap_or(0);
        let counts = [
            (
                own.map(|own| amount(own).saturating_sub(continued.map_or(0, amount))),
                ADDED,
            ),
            (counter::sum(&counted), KEPT),
            (key_write::count(draft), LATEST),
        ];
        for (count, role) in counts {
            if let Some(count) = count.map(counter::encode) {
                self.write(
                    &unwritten_entry(draft.unit.clone(), count.into(), Hlc::default()),
                    role | COUNT,
                );
            }
        }
    }

    pub(super) fn finish(self, outcome: &mut Outcome) {
        outcome.is_irreversible = self.value_bytes > UNDO_BYTES_MAX;
        outcome.undo_record = (!self.record.is_empty() && !outcome.is_irreversible).then(|| self.record.into());
    }

    fn write(&mut self, entry: &Entry, role: u8) {
        self.write_by(entry, role, entry.dot.author.member());
    }

    fn write_by(&mut self, entry: &Entry, role: u8, member: MemberId) {
        let value = entry.value.loaded().and_then(|value| match role {
            REMOVED | DEAD => Some(Cow::from(&**value)),
            // Its hash would not tell its origin.
            _ if rows::is_pruned(&entry.value) => Some(rows::emptied(value).into()),
            _ => (!entry.value.is_evictable()).then(|| Cow::from(&**value)),
        });
        let out = &mut self.record;
        out.byte(role | entry.expires.map_or(0, |_| EXPIRES) | value.as_ref().map_or(0, |_| VALUE));
        out.text(&entry.key);
        out.varint(entry.hlc.0);
        entry.expires.iter().for_each(|at| out.varint(at.0));
        if role == REMOVED {
            out.put(&member.0);
        } else if role & COUNT != 0 {
            out.varint(entry.removes.len() as u64);
            for dot in &entry.removes {
                out.put(&dot.author.0);
                out.varint(dot.n);
            }
        }
        out.varint(value.as_ref().map_or(entry.value.len(), |value| value.len()) as u64);
        match value {
            Some(value) => out.put(&value),
            None => out.put(&entry.value.content_id().hash.0),
        }
    }
}

pub(super) fn decode(record: &[u8]) -> Result<Record, CommandError> {
    let mut decoded = Record::default();
    let mut reader = Reader::new(record);
    while !reader.is_empty() {
        let (role, entry) = read_entry(&mut reader).map_err(|_| CommandError::Malformed)?;
        let difference = match RowKey::of(&entry.key) {
            Some(row) => {
                let register = Key::from(&*row.register_of(&entry.key));
                decoded.rows.entry(row).or_default().entry(register).or_default()
            }
            None if entry.key.is_empty() || is_reserved(&entry.key) => return Err(CommandError::Malformed),
            None => decoded.keys.entry(entry.key.clone()).or_default(),
        };
        match role {
            REMOVED => difference.removed.push(entry),
            ADDED => difference.added.push(entry),
            KEPT => difference.kept.push(entry),
            DEAD => difference.dead.push(entry),
            _ => difference.latest = Some(entry),
        }
    }
    Ok(decoded)
}

fn read_entry(reader: &mut Reader<'_>) -> Result<(u8, Entry), DecodeError> {
    let flags = reader.byte()?;
    let key = reader.text(KEY_BYTES_MAX)?.into();
    let hlc = Hlc(reader.varint()?);
    let expires = (flags & EXPIRES != 0).then(|| reader.varint()).transpose()?;
    let member = (flags & !(EXPIRES | VALUE) == REMOVED)
        .then(|| reader.array())
        .transpose()?;
    let dots = if flags & COUNT == 0 {
        0
    } else {
        reader.length("revived dots", 3)?
    };
    let removes = (0..dots).map(|_| Ok(Dot::new(AuthorId(reader.array()?), reader.varint()?)));
    let removes = removes.collect::<Result<_, DecodeError>>()?;
    let length = reader.length("value", VALUE_BYTES_MAX)?;
    let value = match flags & VALUE {
        0 => StoredValue::evicted(ContentHash(reader.array()?), length as u32),
        _ => StoredValue::Loaded(reader.take(length)?.into()),
    };
    let entry = Entry {
        dot: Dot::new(AuthorId([0; 16]).with_member(MemberId(member.unwrap_or_default())), 0),
        kind: if flags & COUNT == 0 { Kind::Value } else { Kind::Counter },
        removes,
        expires: expires.map(|at| Timestamp(at).min(EXPIRY_MAX)),
        ..unwritten_entry(key, value, hlc)
    };
    Ok((flags & (ADDED | LATEST | DEAD), entry))
}
