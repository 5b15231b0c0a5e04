//! Splits the entries of a row into its fields.

use alloc::vec::Vec;

use super::{Candidate, Field, RowKey, Unreadable, cbor, notes, pruned::Unwrapped, released};
use crate::{causality::Entry, id::MemberId};

/// The CBOR tag 128 in front of the map of a head that a seed has written.
pub(crate) const SEED_TAG: &[u8] = &[0xd8, 128];

/// The entries of a row, with the heads split into their fields.
pub(crate) struct Fields<'a> {
    row: &'a RowKey,
    pub(crate) heads: &'a [Entry],
    /// The entries after the heads.
    pub(crate) later: &'a [Entry],
    /// The initial values by their encoded names, and by the rank of their heads.
    initial: Result<Vec<(&'a [u8], Candidate<'a>)>, Unreadable>,
}

impl<'a> Fields<'a> {
    /// Takes the entries in the order of [`super::entries_of`].
    pub(crate) fn new(row: &'a RowKey, entries: &'a [Entry]) -> Self {
        let (heads, later) = entries.split_at(entries.partition_point(|entry| entry.key == *row.head()));
        Self {
            row,
            heads,
            later,
            initial: initial_values(heads),
        }
    }

    /// Fails if the heads cannot be read.
    pub(super) fn check_heads(&self) -> Result<(), Unreadable> {
        self.initial.as_ref().map(drop).map_err(|error| *error)
    }

    /// Returns the entry with the greatest timestamp.
    pub(super) fn latest(&self) -> Option<&'a Entry> {
        let entries = self.heads.iter().chain(self.later);
        let entries = entries.filter(|entry| self.heads.is_empty() || !notes::is_note(self.row, entry));
        entries.max_by_key(|entry| (entry.hlc, entry.dot))
    }

    /// Returns the member that has written an entry, or the original of this copy.
    pub(super) fn author_of(&self, entry: &Entry) -> MemberId {
        notes::author_of(entry, notes::notes_in(self.row, self.later))
    }

    /// Returns the names of all fields that have an entry or an initial value, in canonical order.
    pub(super) fn names(&self) -> Result<Vec<&'a str>, Unreadable> {
        let initial = self.initial.as_ref().map_err(|error| *error)?.iter();
        let mut names: Vec<&str> = initial.filter_map(|(name, _)| cbor::text(name)).collect();
        names.extend(self.later.iter().filter_map(|entry| self.row.field_of(&entry.key)));
        names.sort_unstable_by_key(|name| (name.len(), *name));
        names.dedup();
        Ok(names)
    }

    pub(crate) fn get(&self, name: &str) -> Field<'a> {
        let offset = self.row.head().len() + 1;
        let order = |entry: &Entry| entry.key[offset..].split('\0').next().cmp(&Some(name));
        let entries = &self.later[self.later.partition_point(|entry| order(entry).is_lt())..];
        let entries = &entries[..entries.partition_point(|entry| order(entry).is_eq())];
        let initial = self.initial.as_ref().map_err(|error| *error).map(|initial| {
            let name = &cbor::encode_text(name)[..];
            let from = initial.partition_point(|(other, _)| *other < name);
            let found = initial[from..].iter().take_while(|(other, _)| *other == name);
            found.map(|(_, candidate)| *candidate).collect()
        });
        Field::new(
            self.row,
            self.heads,
            entries,
            initial,
            released::stamp(self.row, self.later),
        )
    }
}

/// Returns the map of the initial values in a head, and whether a seed has written it.
pub(super) fn split_head(head: &Entry) -> Result<(&[u8], bool), Unreadable> {
    let value = Unwrapped::of(head.value.loaded().ok_or(Unreadable::ValueLost)?).value;
    Ok(value.strip_prefix(SEED_TAG).map_or((value, false), |map| (map, true)))
}

fn initial_values(heads: &[Entry]) -> Result<Vec<(&[u8], Candidate<'_>)>, Unreadable> {
    let mut initial = Vec::new();
    for entry in heads {
        let (map, is_weak) = split_head(entry)?;
        for (name, value) in cbor::pairs(map).ok_or(Unreadable::Malformed)? {
            cbor::text(name)
                .filter(|name| super::is_name(name))
                .ok_or(Unreadable::Malformed)?;
            if value != cbor::UNDEFINED {
                initial.push((name, Candidate::new(value, entry, is_weak)));
            }
        }
    }
    if heads.len() > 1 {
        initial.sort_by(|(name, one), (other_name, other)| {
            let order = name.cmp(other_name).then(one.is_weak.cmp(&other.is_weak));
            order.then_with(|| super::rank_order(one.entry, other.entry))
        });
    }
    Ok(initial)
}
