//! Reads one field of a row from its entries (PROTOCOL.md, "Reading a row").

use alloc::{borrow::Cow, vec::Vec};

use super::{
    Item, Part, Place, RowKey, Subtotal, Unreadable,
    cbor::{self, Pair, UNDEFINED},
};
use crate::{
    causality::{Entry, counter},
    mutation::{Mutated, Mutation},
    ordered,
};

/// The largest integer that JavaScript represents exactly. Sums are clamped to it.
pub(crate) const SAFE_INTEGER_MAX: i128 = (1 << 53) - 1;

/// How many concurrent values of one property are listed. Each makes a copy of the whole object,
/// and merge events soon remove any further ones.
const PROPERTY_VALUES_MAX: usize = 16;

/// The CBOR tag 128 in front of the map of a head that a seed has written.
pub(crate) const SEED_TAG: &[u8] = &[0xd8, 128];

/// An encoded value, and the entry that holds it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate<'a> {
    pub(crate) value: &'a [u8],
    pub(crate) entry: &'a Entry,
}

/// The entries of a row, with the heads split into their fields.
pub(crate) struct Fields<'a> {
    row: &'a RowKey,
    pub(crate) heads: &'a [Entry],
    /// The entries after the heads.
    pub(crate) later: &'a [Entry],
    /// The initial values by their encoded names, and by the rank of their heads.
    initial: Result<Vec<(&'a [u8], Candidate<'a>)>, Unreadable>,
    mutated: Mutated,
}

impl<'a> Fields<'a> {
    /// Takes the entries in the order of [`super::entries_of`].
    pub(crate) fn new(row: &'a RowKey, entries: &'a [Entry], mutated: Mutated) -> Self {
        let (heads, later) = entries.split_at(entries.partition_point(|entry| entry.key == *row.head()));
        let read_heads = match mutated.is(Mutation::OnlyWinningHead) {
            true => &heads[..heads.len().min(1)],
            false => heads,
        };
        Self {
            row,
            heads,
            later,
            initial: initial_values(read_heads),
            mutated,
        }
    }

    /// Returns the entry with the greatest timestamp.
    pub(super) fn latest(&self) -> Option<&'a Entry> {
        let entries = self.heads.iter().chain(self.later);
        entries.max_by_key(|entry| (entry.hlc, entry.dot))
    }

    /// Returns the names of all fields that have an entry or an initial value, in canonical order.
    pub(super) fn names(&self) -> Result<Vec<&'a str>, Unreadable> {
        let initial = self.initial.as_ref().map_err(|error| *error)?.iter();
        let mut names: Vec<&str> = initial.filter_map(|(name, _)| cbor::text(name)).collect();
        names.extend(self.later.iter().filter_map(|entry| self.row.field_of(&entry.key)));
        ordered::sort_by(&mut names, |one, other| (one.len(), one) < (other.len(), other));
        names.dedup();
        Ok(names)
    }

    pub(crate) fn get(&self, name: &str) -> Field<'a> {
        let offset = self.row.head().len() + 1;
        let order = |entry: &Entry| entry.key[offset..].split('\0').next().cmp(&Some(name));
        let entries = &self.later[self.later.partition_point(|entry| order(entry).is_lt())..];
        let entries = &entries[..entries.partition_point(|entry| order(entry).is_eq())];
        let (whole, below) = entries.split_at(entries.partition_point(|entry| entry.key.len() == offset + name.len()));
        let initial = self.initial.as_ref().map_err(|error| *error).map(|initial| {
            let name = &cbor::encode_text(name)[..];
            let from = initial.partition_point(|(other, _)| *other < name);
            let found = initial[from..].iter().take_while(|(other, _)| *other == name);
            found.map(|(_, candidate)| *candidate).collect()
        });
        Field {
            row: self.row,
            initial,
            whole,
            below,
            mutated: self.mutated,
        }
    }
}

/// Returns the map of the initial values in a head, and whether a seed has written it.
pub(super) fn split_head(head: &Entry) -> Result<(&[u8], bool), Unreadable> {
    let value = head.value.loaded().ok_or(Unreadable::ValueLost)?;
    Ok(value.strip_prefix(SEED_TAG).map_or((value, false), |map| (map, true)))
}

fn initial_values(heads: &[Entry]) -> Result<Vec<(&[u8], Candidate<'_>)>, Unreadable> {
    let mut initial = Vec::new();
    for entry in heads {
        for (name, value) in cbor::pairs(split_head(entry)?.0).ok_or(Unreadable::Malformed)? {
            cbor::text(name)
                .filter(|name| super::is_name(name))
                .ok_or(Unreadable::Malformed)?;
            initial.push((name, Candidate { value, entry }));
        }
    }
    if heads.len() > 1 {
        let is_seed = |head| matches!(split_head(head), Ok((_, true)));
        ordered::sort_by(&mut initial, |(name, one), (other_name, other)| {
            let order = name.cmp(other_name).then(is_seed(one.entry).cmp(&is_seed(other.entry)));
            order.is_lt() || order.is_eq() && super::rank_order(one.entry, other.entry)
        });
        // The value of a plain insert replaces those of seeds, which follow it.
        initial.dedup_by(|(name, later), (kept_name, kept)| {
            name == kept_name && is_seed(later.entry) && !is_seed(kept.entry)
        });
    }
    Ok(initial)
}

/// The entries of one field.
pub(crate) struct Field<'a> {
    row: &'a RowKey,
    initial: Result<Vec<Candidate<'a>>, Unreadable>,
    /// The siblings under the field's own key.
    pub(crate) whole: &'a [Entry],
    /// The entries under longer keys: the start value, items and subtotals.
    pub(crate) below: &'a [Entry],
    mutated: Mutated,
}

/// How a field merges, which follows from the type of its value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Shape {
    Missing,
    Integer,
    Items(Item),
    Other,
}

impl Shape {
    pub(crate) fn of(value: &[u8]) -> Self {
        match cbor::head(value) {
            _ if value == UNDEFINED => Self::Missing,
            _ if cbor::is_set(value) => Self::Items(Item::Element),
            Some((cbor::UNSIGNED | cbor::NEGATIVE, ..)) => Self::Integer,
            Some((cbor::MAP, ..)) => Self::Items(Item::Property),
            _ => Self::Other,
        }
    }
}

/// A value of a field as a reader gets it, and the entry that it is attributed to.
pub(crate) type Shown<'a> = (Cow<'a, [u8]>, &'a Entry);

impl<'a> Field<'a> {
    /// Returns the values of the field, the winner first. There are none if it is missing.
    pub(crate) fn values(&self) -> Result<Vec<Shown<'a>>, Unreadable> {
        let mut wholes = match self.whole {
            [] => distinct(self.initial.clone()?),
            siblings => self.winners(siblings)?,
        };
        if wholes.is_empty() {
            wholes.extend(self.start()?);
        }
        let sum = self.sum();
        let mut values = Vec::new();
        for (rank, Candidate { value, entry }) in wholes.into_iter().enumerate() {
            match (Shape::of(value), sum) {
                (Shape::Integer, Some(sum)) => {
                    let start = counter::decode(value).ok_or(Unreadable::Malformed)?;
                    let total = (i128::from(start) + sum).clamp(-SAFE_INTEGER_MAX, SAFE_INTEGER_MAX);
                    values.push((counter::encode(total as i64).to_vec().into(), entry));
                }
                (Shape::Items(kind), _) if rank == 0 && !self.below.is_empty() => {
                    values = self.merge_items(kind, Candidate { value, entry })?;
                }
                _ => values.push((value.into(), entry)),
            }
        }
        // Items or the clamping of a sum may have made a later value equal to the first.
        let first = values
            .first()
            .map(|(value, _)| value.clone())
            .filter(|_| values.len() > 1);
        let mut ranks = 0..;
        values.retain(|(value, _)| ranks.next() == Some(0) || Some(value) != first.as_ref());
        Ok(values)
    }

    /// Returns the value that the entries below a missing field start from, if there are any.
    fn start(&self) -> Result<Option<Candidate<'a>>, Unreadable> {
        let mut implied = None;
        for siblings in self.keys_below() {
            let value: &[u8] = match self.part(&siblings[0]) {
                Part::Start => return Ok(self.winners(siblings)?.first().copied()),
                Part::Subtotal => &[0],
                _ if siblings.iter().all(is_marker) => continue,
                Part::Property(_) => cbor::EMPTY_MAP,
                Part::Text(_) | Part::Number(_) => cbor::EMPTY_SET,
                Part::Whole | Part::Update(_) | Part::Unknown => continue,
            };
            let entry = &siblings[0];
            implied = Some(Candidate { value, entry });
        }
        Ok(implied)
    }

    /// Overrides an object or a set with its items. If properties are in conflict, the second value
    /// has the second value of each, and so on.
    fn merge_items(&self, kind: Item, whole: Candidate<'a>) -> Result<Vec<Shown<'a>>, Unreadable> {
        let mut items = Vec::new();
        for siblings in self.keys_below() {
            if let Some((_, name)) = self.part(&siblings[0]).item().filter(|(other, _)| *other == kind) {
                items.push((name, self.winners(siblings)?));
            }
        }
        if items.is_empty() {
            return Ok(Vec::from([(whole.value.into(), whole.entry)]));
        }
        ordered::sort_by(&mut items, |(one, _), (other, _)| one < other);
        let mut kept = items_of(whole.value).ok_or(Unreadable::Malformed)?;
        kept.retain(|(name, _)| items.binary_search_by(|(other, _)| other[..].cmp(name)).is_err());
        let most_disputed = items.iter().map(|(_, values)| values).max_by_key(|values| values.len());
        let disputed = most_disputed.filter(|values| kind == Item::Property && values.len() > 1);
        let entries = disputed.map_or(core::slice::from_ref(&whole), |values| values);
        let variants = entries.iter().take(PROPERTY_VALUES_MAX).enumerate();
        let variants = variants.map(|(rank, Candidate { entry, .. })| {
            let mut pairs = kept.clone();
            pairs.extend(items.iter().filter_map(|(name, values)| {
                let candidate = values.get(rank).or(values.first())?;
                Some((&name[..], candidate.value))
            }));
            ordered::sort(&mut pairs);
            let value = match kind {
                Item::Property => cbor::encode_map(&pairs),
                Item::Element => cbor::encode_set(&pairs),
            };
            (value.into(), *entry)
        });
        Ok(variants.collect())
    }

    /// Returns the sum of the subtotals, or `None` if there are none.
    pub(crate) fn sum(&self) -> Option<i128> {
        let keys = self.keys_below();
        let keys = keys.filter(|siblings| self.part(&siblings[0]) == Part::Subtotal);
        let amounts = keys.map(|siblings| match self.mutated.is(Mutation::SubtotalCopiesAdded) {
            true => siblings.chunks(1).map(|copy| Subtotal::of(copy).amount).sum(),
            false => Subtotal::of(siblings).amount,
        });
        amounts.map(i128::from).reduce(|sum, amount| sum + amount)
    }

    /// Returns the sorted names of the items in any value that items can override, also in those
    /// that are not shown. `None` if one of these cannot be read.
    pub(crate) fn names_above(&self) -> Option<Vec<&'a [u8]>> {
        let starts = self.below.iter().filter(|entry| self.part(entry) == Part::Start);
        let stored = self.whole.iter().chain(starts);
        let mut above: Vec<&[u8]> = stored
            .map(|entry| Some(&entry.value.loaded()?[..]))
            .collect::<Option<_>>()?;
        above.extend(self.initial.as_ref().ok()?.iter().map(|candidate| candidate.value));
        if self.mutated.is(Mutation::MarkerByWinnerOnly) {
            above.truncate(1);
        }
        let mut names: Vec<&[u8]> = above
            .into_iter()
            .filter_map(items_of)
            .flatten()
            .map(|(name, _)| name)
            .collect();
        ordered::sort(&mut names);
        Some(names)
    }

    /// Returns the siblings under one of the longer keys.
    pub(crate) fn siblings(&self, key: &str) -> &'a [Entry] {
        super::siblings_in(self.below, key)
    }

    /// Iterates over the longer keys, each with its siblings.
    pub(crate) fn keys_below(&self) -> impl Iterator<Item = &'a [Entry]> + use<'a> {
        self.below.chunk_by(|one, other| one.key == other.key)
    }

    pub(crate) fn part(&self, entry: &'a Entry) -> Part<'a> {
        match self.row.place(&entry.key) {
            Place::Field(_, part) => part,
            Place::Head | Place::Timestamp => Part::Unknown,
        }
    }

    /// Returns the different values of some siblings. A value wins over a concurrent removal.
    fn winners(&self, siblings: &'a [Entry]) -> Result<Vec<Candidate<'a>>, Unreadable> {
        if self.mutated.is(Mutation::RemovalWins) && siblings.iter().any(is_marker) {
            return Ok(Vec::new());
        }
        let candidates = siblings.iter().map(|entry| {
            let value = entry.value.loaded().ok_or(Unreadable::ValueLost)?;
            cbor::is_item(value)
                .then_some(Candidate { value, entry })
                .ok_or(Unreadable::Malformed)
        });
        Ok(distinct(candidates.collect::<Result<_, _>>()?))
    }
}

/// Returns whether an entry marks a removal.
pub(crate) fn is_marker(entry: &Entry) -> bool {
    entry.value.loaded().is_some_and(|value| **value == *UNDEFINED)
}

/// Returns the properties of an object, or the elements of a set with the value `true`, sorted.
pub(crate) fn items_of(value: &[u8]) -> Option<Vec<Pair<'_>>> {
    let Some(elements) = cbor::elements(value) else {
        return cbor::pairs(value);
    };
    let mut pairs: Vec<Pair<'_>> = elements.into_iter().map(|element| (element, cbor::TRUE)).collect();
    ordered::sort(&mut pairs);
    Some(pairs)
}

/// Removes markers and repeated values from candidates in the order of their ranks.
fn distinct(mut candidates: Vec<Candidate<'_>>) -> Vec<Candidate<'_>> {
    candidates.retain(|candidate| candidate.value != UNDEFINED);
    if candidates.len() > 1 {
        let firsts = crate::causality::first_occurrences(&Vec::from_iter(candidates.iter().map(|one| one.value)));
        candidates = firsts.into_iter().map(|at| candidates[at]).collect();
    }
    candidates
}
