//! The expected state of a row, computed from the calls and from the state that each caller had
//! seen. Nothing here looks at entries.

use std::collections::BTreeSet;

use gossipstore_core::{id::Dot, rows::Row, time::Hlc};

use crate::support::rows::{Cbor, item_of, values_of};

pub(super) const TEXTS: [&str; 2] = ["a", "b"];
pub(super) const SET: &str = "tags";
pub(super) const OBJECT: &str = "style";
pub(super) const COUNTER: &str = "n";
pub(super) const FIELDS: [&str; 5] = [TEXTS[0], TEXTS[1], SET, OBJECT, COUNTER];
pub(super) const ITEMS: [&str; 3] = ["x", "y", "z"];

/// Calls by their numbers.
pub(super) type Calls = BTreeSet<usize>;

#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) number: usize,
    pub(super) id: &'static str,
    pub(super) kind: Kind,
    /// Decides only which of several concurrent values is shown first.
    pub(super) rank: (Hlc, Dot),
    /// Whether it is an insert with `if_missing`, which ranks below all other calls.
    pub(super) is_seed: bool,
    /// The calls that the caller's replica had.
    pub(super) past: Calls,
    /// Those of them that the call may replace: the ones that were shown, and its device's own.
    pub(super) seen: Calls,
}

/// `None` as a value is a removal.
#[derive(Clone, Debug)]
pub(super) enum Kind {
    Insert(Cbor),
    Delete,
    Set(&'static str, Option<Cbor>),
    SetItem(&'static str, &'static str, Option<Cbor>),
    Increment(i64),
    /// A merge event has dropped the values of these calls.
    Drop(Calls),
}

/// The calls of one row that a replica has, the highest rank first.
pub(super) struct Oracle<'a> {
    calls: Vec<&'a Call>,
    /// The calls that a delete or a merge event has ended.
    ended: Calls,
}

impl<'a> Oracle<'a> {
    pub(super) fn new(mut calls: Vec<&'a Call>) -> Self {
        calls.sort_by_key(|call| (call.is_seed, std::cmp::Reverse(call.rank)));
        let ended = calls.iter().filter_map(|call| match &call.kind {
            Kind::Delete => Some(&call.seen),
            Kind::Drop(dropped) => Some(dropped),
            _ => None,
        });
        let ended = ended.flatten().copied().collect();
        Self { calls, ended }
    }

    pub(super) fn exists(&self) -> bool {
        self.live().any(|call| matches!(call.kind, Kind::Insert(_)))
    }

    pub(super) fn has_increments(&self) -> bool {
        self.increments().next().is_some()
    }

    pub(super) fn check(&self, row: Option<&Row>) -> Result<(), String> {
        let row = match (row, self.exists()) {
            (Some(row), true) => row,
            (None, false) => return Ok(()),
            (Some(_), false) => return Err("a deleted row is shown".into()),
            (None, true) => return Err("a row is lost".into()),
        };
        for field in FIELDS {
            let shown = values_of(row, field);
            let expected = match field {
                SET | OBJECT => {
                    self.check_items(field, &shown)?;
                    continue;
                }
                COUNTER if self.is_counted_during_a_delete() => continue,
                COUNTER => self.counts(),
                _ => distinct(self.writes(field).into_iter().map(|(_, value)| value)),
            };
            if shown != expected {
                return Err(format!("{field} shows {shown:?} instead of {expected:?}"));
            }
        }
        Ok(())
    }

    fn live(&self) -> impl Iterator<Item = &'a Call> {
        self.calls
            .iter()
            .copied()
            .filter(|call| !self.ended.contains(&call.number))
    }

    fn sets(&self, field: &str) -> impl Iterator<Item = &'a Call> {
        let calls = self.calls.iter().copied();
        calls.filter(move |call| matches!(call.kind, Kind::Set(other, _) if other == field))
    }

    /// Returns the whole values that no call has replaced, or else the initial ones.
    fn writes(&self, field: &str) -> Vec<(&'a Call, Option<Cbor>)> {
        let is_replaced = |call: &Call| self.sets(field).any(|set| set.seen.contains(&call.number));
        let sets = self.live().filter_map(|call| match &call.kind {
            Kind::Set(other, value) if *other == field && !is_replaced(call) => Some((call, value.clone())),
            _ => None,
        });
        let inserts = self.live().filter_map(|call| match &call.kind {
            Kind::Insert(fields) => Some((call, item_of(fields, field))),
            _ => None,
        });
        let mut inserts: Vec<_> = inserts.collect();
        if inserts.iter().any(|(call, value)| !call.is_seed && value.is_some()) {
            inserts.retain(|(call, _)| !call.is_seed);
        }
        let sets: Vec<_> = sets.collect();
        if sets.is_empty() { inserts } else { sets }
    }

    fn increments(&self) -> impl Iterator<Item = (usize, i64)> {
        self.live().filter_map(|call| match call.kind {
            Kind::Increment(amount) => Some((call.number, amount)),
            _ => None,
        })
    }

    /// Returns each assignment plus the increments that it had not seen.
    fn counts(&self) -> Vec<Cbor> {
        let since = |call: &Call| -> i64 {
            let is_later = |number: &usize| matches!(call.kind, Kind::Insert(_)) || !call.past.contains(number);
            self.increments()
                .filter(|(number, _)| is_later(number))
                .map(|(_, amount)| amount)
                .sum()
        };
        let total =
            |(call, value): (_, Option<Cbor>)| Some((i64::try_from(value?.as_integer()?).ok()? + since(call)).into());
        let counts = distinct(self.writes(COUNTER).into_iter().map(total));
        let sum = self
            .increments()
            .map(|(_, amount)| amount)
            .reduce(|sum, amount| sum + amount);
        if counts.is_empty() {
            Vec::from_iter(sum.map(Cbor::from))
        } else {
            counts
        }
    }

    /// Returns whether a delete was concurrent with a change of the counter. If the id is used
    /// again, such a change may bring back earlier increments.
    fn is_counted_during_a_delete(&self) -> bool {
        let is_change = |call: &&&Call| matches!(call.kind, Kind::Increment(_) | Kind::Set(COUNTER, _));
        self.calls.iter().filter(is_change).any(|change| {
            let mut deletes = self.calls.iter().filter(|call| matches!(call.kind, Kind::Delete));
            deletes.any(|delete| !delete.seen.contains(&change.number) && !change.past.contains(&delete.number))
        })
    }

    fn check_items(&self, field: &str, shown: &[Cbor]) -> Result<(), String> {
        let mut wholes = self
            .writes(field)
            .into_iter()
            .filter_map(|(call, value)| Some((call, value?)));
        let winner = wholes.next();
        for name in ITEMS {
            let above = Vec::from_iter(winner.as_ref().and_then(|(_, whole)| item_of(whole, name)));
            let edits = self.item_edits(field, name);
            let edited = distinct(edits.iter().map(|(_, value)| value.clone()));
            let expected = if edits.is_empty() { &above } else { &edited };
            // A removal and a concurrent assignment of the whole may take effect in either order.
            let is_unordered =
                |(whole, _): &(&Call, _)| edits.iter().all(|(edit, _)| !edit.past.contains(&whole.number));
            let may_show_above = edited.is_empty() && winner.as_ref().is_some_and(is_unordered);
            let first = shown.first().and_then(|whole| item_of(whole, name));
            let is_listed = |value: &Cbor| shown.iter().any(|whole| item_of(whole, name).as_ref() == Some(value));
            let is_right = first.as_ref() == expected.first() && expected.iter().all(is_listed);
            if !(is_right || may_show_above && first.as_ref() == above.first()) {
                return Err(format!("{field}.{name} is {expected:?}, but the field shows {shown:?}"));
            }
        }
        let lost = wholes
            .find(|(_, whole)| !shown.contains(whole) && winner.as_ref().is_some_and(|(_, first)| first != whole));
        lost.map_or(Ok(()), |(_, whole)| {
            Err(format!("{field} has lost the value {whole:?}"))
        })
    }

    /// Returns the changes of an item that no call has replaced.
    fn item_edits(&self, field: &str, name: &str) -> Vec<(&'a Call, Option<Cbor>)> {
        let value = |call: &Call| match &call.kind {
            Kind::SetItem(other, item, value) if (*other, *item) == (field, name) => Some(value.clone()),
            _ => None,
        };
        let edits = self.calls.iter().copied().filter(|call| value(call).is_some());
        let replaced: Calls = edits
            .chain(self.sets(field))
            .flat_map(|call| call.seen.iter().copied())
            .collect();
        let live = self.live().filter(|call| !replaced.contains(&call.number));
        live.filter_map(|call| Some((call, value(call)?))).collect()
    }
}

/// Returns the different values. A value wins over a concurrent removal.
fn distinct(values: impl Iterator<Item = Option<Cbor>>) -> Vec<Cbor> {
    let mut different = Vec::new();
    for value in values.flatten() {
        if !different.contains(&value) {
            different.push(value);
        }
    }
    different
}
