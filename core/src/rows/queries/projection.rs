//! Reads some fields of many rows.
//!
//! Most rows are one head, and at most one later value for each field. Those are read in place,
//! without an allocation. All others go to [`Fields`], which defines the result.

use alloc::{borrow::Cow, string::ToString as _, vec::Vec};

use super::{
    head_reader::{HeadReader, is_special},
    row_walk::{LentRow, are_equal},
};
use crate::{
    causality::{Entry, HOLLOW, LentEntry, Succession, SuccessorNames, counter},
    id::MemberId,
    rows::{
        Fields, Place, ROW_BYTES_MAX, Row, RowKey, SEED_TAG, SIGN_TIME, Unreadable, ValueSource, cbor,
        entries::{ENTRY_BYTES, load},
        notes::is_sign,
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
    /// Whether a field is `id`, `updatedAt` or `updatedBy`.
    has_built_in: bool,
    heads: HeadReader<'a>,
    successors: SuccessorNames,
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
    /// The bytes of texts that were searched.
    pub(super) searched: usize,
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

impl<'a> Projection<'a> {
    pub(super) fn new(hidden_until: Timestamp) -> Self {
        Self {
            fields: Vec::new(),
            values: Vec::new(),
            has_built_in: false,
            heads: HeadReader::default(),
            successors: SuccessorNames::default(),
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
        self.has_built_in |= !matches!(wanted, Wanted::Field(_));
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
    #[inline(always)]
    fn read_in_place(&mut self, row: LentRow<'a, '_>) -> Option<()> {
        let (head, mut later) = row.entries.split_first()?;
        let Some(mut initial) = head.value.loaded() else {
            // A plain count loads no heads.
            return self.fields.is_empty().then_some(());
        };
        while let [sign, rest @ ..] = later
            && sign.hlc == SIGN_TIME
            && is_sign(row.head, sign.key)
        {
            later = rest;
        }
        if matches!(&**initial, HOLLOW) {
            let successor = later.split_off_first()?;
            let name = successor.key.as_bytes().get(row.head.len()..)?.strip_prefix(b"\0\0s")?;
            self.successors.names(name, head.dot).then_some(())?;
            initial = successor.value.loaded()?;
        }
        self.values.iter_mut().for_each(|value| *value = Cow::default());
        let mut map: &[u8] = initial;
        if is_special(map) {
            map = Unwrapped::of(map).value;
            map = map.strip_prefix(SEED_TAG).unwrap_or(map);
        }
        self.heads
            .read(map, &mut self.values, &|field| index_of(&self.fields, field))?;
        let mut latest = head;
        let mut last_wanted = None;
        for entry in later {
            let rest = entry.key.as_bytes().get(row.head.len() + 1..)?;
            let (field, part) = rest.split_at(rest.iter().position(|byte| *byte == 0).unwrap_or(rest.len()));
            // Notes and further successors have no field.
            if field.is_empty() {
                return None;
            }
            let is_whole = part.is_empty() || matches!(part, [0, 0, ..]);
            if matches!(part, [0, b's', ..]) && Succession::of(entry.key).is_some() {
                // Its predecessor is hollow, which a wanted field has noticed.
                continue;
            }
            let value = entry.value.loaded();
            if (is_whole || matches!(part, [0, b'p' | b'e' | b'n', ..]))
                && value.is_some_and(|value| !cbor::is_item(value))
            {
                return None;
            }
            if let Some(at) = index_of(&self.fields, field) {
                (is_whole && last_wanted.replace(at) != Some(at)).then_some(())?;
                self.values[at] = later_value(entry, head.hlc, &self.values[at])?.into();
            }
            if self.has_built_in && (entry.hlc, entry.dot) > (latest.hlc, latest.dot) {
                latest = entry;
            }
        }
        if self.has_built_in {
            self.set_built_in(row.id, latest.hlc, || latest.dot.author.member());
        }
        Some(())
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
            Place::Field(name, _) => index_of(&self.fields, name.as_bytes()).is_some(),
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

/// Returns the value of a field whose only later entry is this whole value, given its initial one.
fn later_value<'a>(entry: &LentEntry<'a>, head: Hlc, initial: &[u8]) -> Option<&'a [u8]> {
    let value: &[u8] = entry.value.loaded()?;
    match matches!(value, cbor::UNDEFINED) {
        // Only its digest tells whether a marker removes an initial value.
        true => initial.is_empty().then_some(&[]),
        false => (entry.hlc > head && !is_special(value)).then_some(value),
    }
}

fn index_of(fields: &[Wanted<'_>], field: &[u8]) -> Option<usize> {
    let is_field = |wanted: &Wanted<'_>| matches!(wanted, Wanted::Field(name) if are_equal(name.as_bytes(), field));
    fields.iter().position(is_field)
}
