//! Reads some fields of many rows.
//!
//! Most rows are one head, and at most one later value for each field. Those are read in place,
//! without an allocation. All others go to [`Fields`], which defines the result.

use alloc::{borrow::Cow, string::ToString as _, vec::Vec};

use super::row_walk::LentRow;
use crate::{
    causality::{Entry, HOLLOW, LentEntry, Succession, counter},
    id::MemberId,
    rows::{
        Fields, Place, ROW_BYTES_MAX, Row, RowKey, SEED_TAG, Unreadable, ValueSource, cbor,
        entries::{ENTRY_BYTES, load},
        is_name,
        pruned::Unwrapped,
        stored_size,
    },
    time::{Hlc, Timestamp},
};

/// The work for a row that is merged, in units of an entry that is read in place.
const MERGE_WORK: usize = 24;

/// The value of a field in the last row. It is empty if the row lacks the field.
pub(super) type Projected<'a> = Cow<'a, [u8]>;

/// The result of reading a row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    /// It exists, and [`Projection::values`] has its fields.
    Read,
    /// It has no head, or has expired.
    Absent,
    /// A value has to be loaded first.
    Pending,
    Unreadable(Unreadable),
}

/// Reads the same fields of each row.
pub(super) struct Projection<'a> {
    fields: Vec<Wanted<'a>>,
    /// For each of `fields`.
    pub(super) values: Vec<Projected<'a>>,
    /// The names in the last head, which are known to be valid and in order.
    names: Vec<Name<'a>>,
    hidden_until: Timestamp,
    pub(super) cost: Cost,
}

/// What the rows so far have taken.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Cost {
    /// About the time, in units of an entry that is read in place.
    pub(super) work: usize,
    /// About the bytes of the entries.
    pub(super) bytes: usize,
    /// Whether a value was requested from the source.
    pub(super) has_loaded: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted<'a> {
    Field(&'a str),
    Id,
    UpdatedAt,
    UpdatedBy,
}

/// An encoded name in a head.
struct Name<'a> {
    encoded: &'a [u8],
    /// Its first 16 bytes, and the mask of those that it has.
    start: u128,
    mask: u128,
    /// Its index among the wanted fields.
    wanted: Option<usize>,
}

impl<'a> Projection<'a> {
    pub(super) fn new(hidden_until: Timestamp) -> Self {
        Self {
            fields: Vec::new(),
            values: Vec::new(),
            names: Vec::new(),
            hidden_until,
            cost: Cost::default(),
        }
    }

    /// Adds a field before the first row is read. Returns its index in [`Self::values`].
    pub(super) fn add(&mut self, field: &'a str) -> usize {
        let wanted = match field {
            "id" => Wanted::Id,
            "updatedAt" => Wanted::UpdatedAt,
            "updatedBy" => Wanted::UpdatedBy,
            name => Wanted::Field(name),
        };
        self.fields
            .iter()
            .position(|other| *other == wanted)
            .unwrap_or_else(|| {
                self.fields.push(wanted);
                self.values.push(Cow::default());
                self.fields.len() - 1
            })
    }

    pub(super) fn read(&mut self, row: LentRow<'a, '_>, source: ValueSource<'_>) -> Outcome {
        let mut bytes = 0_usize;
        let mut is_plain = true;
        for entry in row.entries {
            bytes = bytes.saturating_add(ENTRY_BYTES + entry.key.len() + entry.value.len());
            is_plain &= entry.expires.is_none_or(|at| at > self.hidden_until);
        }
        self.cost.work += row.entries.len();
        self.cost.bytes = self.cost.bytes.saturating_add(bytes);
        if row.entries[0].key.len() != row.head.len() {
            Outcome::Absent
        } else if is_plain && bytes <= ROW_BYTES_MAX && self.read_in_place(row).is_some() {
            Outcome::Read
        } else {
            self.cost.work += MERGE_WORK * row.entries.len();
            let (key, entries) = row.to_entries(self.hidden_until);
            self.merge(&key, entries, source)
        }
    }

    /// Returns `None` if the row has to be merged.
    fn read_in_place(&mut self, row: LentRow<'a, '_>) -> Option<()> {
        let (head, mut later) = row.entries.split_first()?;
        let Some(mut initial) = head.value.loaded() else {
            // A plain count loads no heads.
            return self.fields.is_empty().then_some(());
        };
        if **initial == *HOLLOW {
            let successor = later.split_off_first()?;
            Succession::of(successor.key).filter(|one| one.dot == head.dot && one.fits(head.key))?;
            initial = successor.value.loaded()?;
        }
        self.values.iter_mut().for_each(|value| *value = Cow::default());
        let initial = Unwrapped::of(initial).value;
        self.read_head(initial.strip_prefix(SEED_TAG).unwrap_or(initial))?;
        let mut latest = head;
        let mut last_wanted = None;
        for entry in later {
            let rest = entry.key.as_bytes().get(row.head.len() + 1..)?;
            let (field, part) = rest.split_at(rest.iter().position(|byte| *byte == 0).unwrap_or(rest.len()));
            // Notes and further successors have no field.
            if field.is_empty() {
                return None;
            }
            let is_whole = part.is_empty() || part.starts_with(b"\0\0");
            if !is_whole && Succession::of(entry.key).is_some() {
                // Its predecessor is hollow, which a wanted field has noticed.
                continue;
            }
            let value = entry.value.loaded();
            if (is_whole || matches!(part, [0, b'p' | b'e' | b'n', ..]))
                && value.is_some_and(|value| !cbor::is_item(value))
            {
                return None;
            }
            if let Some(at) = self.index_of(field) {
                (is_whole && last_wanted.replace(at) != Some(at)).then_some(())?;
                self.values[at] = later_value(entry, head.hlc, &self.values[at])?.into();
            }
            if (entry.hlc, entry.dot) > (latest.hlc, latest.dot) {
                latest = entry;
            }
        }
        self.set_built_in(row.id, latest.hlc, || latest.dot.author.member());
        Some(())
    }

    /// Takes the wanted values from a map. Returns `None` if that is malformed or one is pruned.
    fn read_head(&mut self, map: &'a [u8]) -> Option<()> {
        let (cbor::MAP, count, mut rest) = cbor::head(map)? else {
            return None;
        };
        for at in 0..usize::try_from(count).ok()? {
            if !self.names.get(at).is_some_and(|name| name.begins(rest)) {
                self.learn_name(at, rest)?;
            }
            let name = &self.names[at];
            let (value, after) = cbor::split_item(&rest[name.encoded.len()..])?;
            rest = after;
            if let Some(wanted) = name.wanted.filter(|_| value != cbor::UNDEFINED) {
                self.values[wanted] = Some(value).filter(|value| !is_special(value))?.into();
            }
        }
        rest.is_empty().then_some(())
    }

    /// Checks the name at the start of some bytes, and puts it in place of those from `at` on.
    #[cold]
    fn learn_name(&mut self, at: usize, bytes: &'a [u8]) -> Option<()> {
        self.names.truncate(at);
        let (encoded, _) = cbor::split_item(bytes)?;
        let name = cbor::text(encoded).filter(|name| is_name(name))?;
        self.names
            .last()
            .is_none_or(|last| last.encoded < encoded)
            .then_some(())?;
        let length = encoded.len().min(16);
        let mut start = [0; 16];
        start[..length].copy_from_slice(&encoded[..length]);
        self.names.push(Name {
            encoded,
            start: u128::from_le_bytes(start),
            mask: u128::MAX >> (128 - 8 * length),
            wanted: self.index_of(name.as_bytes()),
        });
        Some(())
    }

    fn index_of(&self, field: &[u8]) -> Option<usize> {
        let is_field = |wanted: &Wanted<'_>| matches!(wanted, Wanted::Field(name) if name.as_bytes() == field);
        self.fields.iter().position(is_field)
    }

    fn set_built_in(&mut self, id: &str, latest: Hlc, writer: impl Fn() -> MemberId) {
        for (wanted, value) in self.fields.iter().zip(&mut self.values) {
            *value = match wanted {
                Wanted::Field(_) => continue,
                Wanted::Id => cbor::encode_text(id).into(),
                Wanted::UpdatedAt => counter::encode(latest.timestamp().0 as i64).to_vec().into(),
                Wanted::UpdatedBy => cbor::encode_text(&writer().to_string()).into(),
            };
        }
    }

    fn merge(&mut self, row: &RowKey, mut entries: Vec<Entry>, source: ValueSource<'_>) -> Outcome {
        if !row.exists(&entries) {
            return Outcome::Absent;
        }
        // Only merging all fields tells whether such a row can be read.
        let is_damaged = |entry: &Entry| {
            let is_value = |place| matches!(place, Place::Field(..)) && row.update_of(&entry.key).is_none();
            entry.value.loaded().is_some_and(|value| !cbor::is_item(value)) && is_value(row.place(&entry.key))
        };
        let is_suspect = stored_size(&entries) > ROW_BYTES_MAX || entries.iter().any(is_damaged);
        let is_wanted = |entry: &Entry| match row.place(&entry.key) {
            _ if is_suspect => row.update_of(&entry.key).is_none(),
            // The successor of a head has no field in its key.
            Place::Head | Place::Unknown => true,
            Place::Field(name, _) => self.index_of(name.as_bytes()).is_some(),
        };
        let mut has_loaded = false;
        let is_complete = load(&mut entries, is_wanted, &mut |evicted| {
            has_loaded = true;
            source(evicted)
        });
        self.cost.has_loaded |= has_loaded;
        match is_complete.then(|| self.merge_loaded(row, &entries, is_suspect)) {
            None => Outcome::Pending,
            Some(Ok(())) => Outcome::Read,
            Some(Err(problem)) => Outcome::Unreadable(problem),
        }
    }

    fn merge_loaded(&mut self, row: &RowKey, entries: &[Entry], is_suspect: bool) -> Result<(), Unreadable> {
        let fields = Fields::new(row, entries);
        fields.check_heads()?;
        if is_suspect {
            Row::merge(row, entries)?;
        }
        for (wanted, value) in self.fields.iter().zip(&mut self.values) {
            if let Wanted::Field(name) = wanted {
                let winner = fields.get(name).values()?.into_iter().next();
                *value = winner.map_or_default(|(winner, _)| winner.into_owned().into());
            }
        }
        let latest = fields.latest().ok_or(Unreadable::Malformed)?;
        self.set_built_in(row.id(), latest.hlc, || fields.author_of(latest));
        Ok(())
    }
}

impl Name<'_> {
    fn begins(&self, bytes: &[u8]) -> bool {
        match bytes.first_chunk() {
            Some(first) if self.encoded.len() <= 16 => u128::from_le_bytes(*first) & self.mask == self.start,
            _ => bytes.starts_with(self.encoded),
        }
    }
}

/// Returns the value of a field whose only later entry is this whole value, given its initial one.
fn later_value<'a>(entry: &LentEntry<'a>, head: Hlc, initial: &[u8]) -> Option<&'a [u8]> {
    let value: &[u8] = entry.value.loaded()?;
    match value == cbor::UNDEFINED {
        // Only its digest tells whether a marker removes an initial value.
        true => initial.is_empty().then_some(&[]),
        false => (entry.hlc > head && !is_special(value)).then_some(value),
    }
}

/// Returns whether a value has one of the tags from 128 to 135, as markers and pruned values do.
fn is_special(value: &[u8]) -> bool {
    matches!(value, [0xd8, 128..=135, ..])
}
