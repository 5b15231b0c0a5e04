//! The expected state of a row, computed from the calls and from the state that each caller had
//! seen. Nothing here looks at entries.
//!
//! A written value must be shown or listed as a conflict, unless a caller has replaced it who had
//! it, or an equal one. A value that a live call has replaced must be gone.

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
    /// Whether evicted values were loaded for it. If not, it may have lacked the initial ones.
    pub(super) has_values: bool,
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

/// A whole value of a field.
#[derive(Clone, Debug)]
struct Written<'a> {
    call: &'a Call,
    value: Cbor,
    /// Whether it may be missing: an initial value that a call has replaced which has ended since,
    /// or whose equal was replaced.
    is_optional: bool,
}

/// The calls of one row that a replica has, the highest rank first.
pub(super) struct Oracle<'a> {
    calls: Vec<&'a Call>,
    /// The calls that a delete, an insert or a merge event has ended.
    ended: Calls,
    /// Whether an item that a call has changed may be gone from an object or a set.
    is_pruned: bool,
}

impl<'a> Oracle<'a> {
    pub(super) fn new(mut calls: Vec<&'a Call>, is_pruned: bool) -> Self {
        calls.sort_by_key(|call| (call.is_seed, std::cmp::Reverse(call.rank)));
        let ended = calls.iter().filter_map(|call| match &call.kind {
            Kind::Delete | Kind::Insert(_) => Some(&call.seen),
            Kind::Drop(dropped) => Some(dropped),
            _ => None,
        });
        let ended = ended.flatten().copied().collect();
        Self {
            calls,
            ended,
            is_pruned,
        }
    }

    pub(super) fn exists(&self) -> bool {
        self.live().any(|call| matches!(call.kind, Kind::Insert(_)))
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
            match field {
                SET | OBJECT => self.check_items(field, &shown)?,
                COUNTER if self.is_counted_during_a_delete() || self.has_twin_inserts() => {}
                COUNTER => self.check_counts(&shown)?,
                _ => check_values(field, &self.writes(field), &shown)?,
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

    /// Returns the sets of a field that no call has replaced.
    fn live_sets(&self, field: &str) -> Vec<&'a Call> {
        let is_replaced = |call: &Call| self.sets(field).any(|set| set.seen.contains(&call.number));
        let live = self.sets(field).filter(|call| !self.ended.contains(&call.number));
        live.filter(|call| !is_replaced(call)).collect()
    }

    /// Returns the whole values that no call has replaced, the highest rank first.
    fn writes(&self, field: &str) -> Vec<Written<'a>> {
        let sets = self.live_sets(field);
        let has_initial = |call: &Call| matches!(call.kind, Kind::Insert(_)) && whole_of(call, field).is_some();
        let was_equal_replaced = |call: &Call| {
            let is_equal = |other: &&&Call| has_initial(other) && whole_of(other, field) == whole_of(call, field);
            let mut equals = self.calls.iter().filter(is_equal);
            equals.any(|equal| self.sets(field).any(|set| set.seen.contains(&equal.number)))
        };
        // Such a first value may be pruned. It hides nothing if its successor ends.
        let hides = |call: &Call| has_initial(call) && !call.is_seed && !(self.is_pruned && was_equal_replaced(call));
        let hides_seeds = !sets.is_empty() || self.live().any(hides);
        let written = self.live().filter_map(|call| {
            let value = whole_of(call, field)?;
            let (is_replaced, is_optional) = match call.kind {
                Kind::Set(..) => (sets.iter().all(|set| set.number != call.number), false),
                _ if call.is_seed => (hides_seeds, self.sets(field).next().is_some()),
                _ => {
                    let is_replaced = sets.iter().any(|set| set.has_values && set.seen.contains(&call.number))
                        && self.keeps_markers();
                    (is_replaced, was_equal_replaced(call))
                }
            };
            (!is_replaced).then_some(Written {
                call,
                value,
                is_optional,
            })
        });
        written.collect()
    }

    /// Returns whether every call has all its entries. A merge event may drop some.
    fn keeps_markers(&self) -> bool {
        let follows_delete = |call: &Call| {
            let mut deletes = self.calls.iter().filter(|other| matches!(other.kind, Kind::Delete));
            deletes.any(|delete| call.past.contains(&delete.number))
        };
        self.calls.iter().all(|call| match call.kind {
            Kind::Drop(_) => false,
            Kind::Insert(_) => !follows_delete(call),
            _ => true,
        })
    }

    fn increments(&self) -> impl Iterator<Item = (usize, i64)> {
        self.live().filter_map(|call| match call.kind {
            Kind::Increment(amount) => Some((call.number, amount)),
            _ => None,
        })
    }

    /// A counter shows each assignment plus the increments that it had not seen. Without one, it
    /// shows the increments that the latest removal had not seen, if there are any.
    fn check_counts(&self, shown: &[Cbor]) -> Result<(), String> {
        let since = |call: Option<&Call>| {
            let is_seen =
                |number| call.is_some_and(|call| matches!(call.kind, Kind::Set(..)) && call.seen.contains(number));
            let increments = Vec::from_iter(self.increments());
            let later = increments.iter().filter(|(number, _)| !is_seen(number));
            later
                .map(|(_, amount)| i128::from(*amount))
                .reduce(|sum, amount| sum + amount)
        };
        let mut counts = self.writes(COUNTER);
        for Written { call, value, .. } in &mut counts {
            *value = (i128::from(value.as_integer().expect("a count")) + since(Some(call)).unwrap_or(0)).into();
        }
        let mut removals = Vec::from_iter(self.live_sets(COUNTER).into_iter().map(Some));
        let has_ended_some = |call: &Call| self.increments().any(|(number, _)| call.seen.contains(&number));
        removals.retain(|removal| removal.is_some_and(has_ended_some));
        removals.extend(removals.is_empty().then_some(None));
        let is_sum = |removal: &Option<&Call>| shown == Vec::from_iter(since(*removal).map(Cbor::from));
        match counts.iter().all(|count| count.is_optional) && removals.iter().any(is_sum) {
            true => Ok(()),
            false if counts.is_empty() => Err(format!("{COUNTER} shows {shown:?} after {removals:?}")),
            false => check_values(COUNTER, &counts, shown),
        }
    }

    /// Returns whether an insert has the timestamp of a deleted one, and so passes for its undo.
    fn has_twin_inserts(&self) -> bool {
        let is_insert = |call: &&Call| matches!(call.kind, Kind::Insert(_));
        let mut ended = self
            .calls
            .iter()
            .copied()
            .filter(|call| is_insert(call) && self.ended.contains(&call.number));
        ended.any(|ended| self.live().filter(is_insert).any(|live| live.rank.0 == ended.rank.0))
    }

    /// Returns whether a delete was concurrent with an increment. The model of counts checks that.
    fn is_counted_during_a_delete(&self) -> bool {
        let is_change = |call: &&&Call| matches!(call.kind, Kind::Increment(_));
        self.calls.iter().filter(is_change).any(|change| {
            let mut deletes = self.calls.iter().filter(|call| matches!(call.kind, Kind::Delete));
            deletes.any(|delete| !delete.seen.contains(&change.number) && !change.past.contains(&delete.number))
        })
    }

    /// The items apply to one of the wholes that may be the winner.
    fn check_items(&self, field: &str, shown: &[Cbor]) -> Result<(), String> {
        let wholes = self.writes(field);
        let required = wholes.iter().find(|whole| !whole.is_optional);
        let may_win = |whole: &&Written<'_>| {
            required.is_none_or(|first| whole.call.rank.0 >= first.call.rank.0 || first.call.is_seed)
        };
        let winners = wholes
            .iter()
            .filter(may_win)
            .map(Some)
            .chain(required.is_none().then_some(None));
        let results = Vec::from_iter(winners.map(|winner| {
            ITEMS
                .into_iter()
                .try_for_each(|name| self.check_item(field, name, winner, shown))?;
            let is_lost = |whole: &&Written<'_>| {
                !whole.is_optional
                    && !shown.iter().any(|value| self.may_show(field, &whole.value, value))
                    && winner.is_some_and(|first| first.value != whole.value)
            };
            let lost = wholes.iter().find(is_lost);
            lost.map_or(Ok(()), |whole| {
                Err(format!("{field} has lost the value {:?}", whole.value))
            })
        }));
        results.into_iter().reduce(Result::or).expect("there is a candidate")
    }

    fn may_show(&self, field: &str, written: &Cbor, shown: &Cbor) -> bool {
        let is_kept = |name| item_of(written, name) == item_of(shown, name) || self.may_be_pruned(field, name);
        ITEMS.into_iter().all(is_kept)
    }

    fn may_be_pruned(&self, field: &str, name: &str) -> bool {
        let is_edit =
            |call: &&Call| matches!(call.kind, Kind::SetItem(other, item, _) if (other, item) == (field, name));
        self.is_pruned && self.calls.iter().any(is_edit)
    }

    fn check_item(&self, field: &str, name: &str, winner: Option<&Written<'_>>, shown: &[Cbor]) -> Result<(), String> {
        let above = winner.and_then(|whole| item_of(&whole.value, name));
        let edits = self.item_edits(field, name);
        let mut required = distinct(edits.iter().map(|(_, value)| value.clone()));
        let latest = edits
            .iter()
            .find(|(_, value)| value.is_some())
            .map(|(edit, _)| edit.rank.0);
        let are_latest = edits
            .iter()
            .filter(|(edit, value)| value.is_some() && Some(edit.rank.0) == latest);
        let mut may_be_first = Vec::from_iter(are_latest.map(|(_, value)| value.clone()));
        may_be_first.extend((latest.is_none() && !edits.is_empty()).then_some(None));
        // An edit and a concurrent assignment of the whole may take effect in either order.
        let is_unordered = |whole: &Written<'_>| edits.iter().all(|(edit, _)| !edit.seen.contains(&whole.call.number));
        if edits.is_empty()
            || winner.is_some_and(|whole| is_unordered(whole) || whole.is_optional)
            || !self.keeps_markers()
        {
            may_be_first.push(above.clone());
        }
        // An edit that has ended since may have replaced an equal item. For a property it is later.
        let follows = |call: &&Call| {
            matches!(call.kind, Kind::SetItem(other, item, _) if (other, item) == (field, name))
                && winner.is_some_and(|whole| field == SET || call.rank.0 > whole.call.rank.0)
        };
        if self.is_pruned && edits.is_empty() && self.calls.iter().any(follows) {
            may_be_first.push(None);
        }
        let has_had = |edit: &&Call| {
            let mut seen = self.calls.iter().filter(|call| edit.seen.contains(&call.number));
            seen.any(|call| whole_of(call, field).and_then(|whole| item_of(&whole, name)) == above)
        };
        let mut all_edits = self
            .calls
            .iter()
            .copied()
            .filter(|call| matches!(call.kind, Kind::SetItem(other, item, _) if (other, item) == (field, name)));
        if field == OBJECT && winner.is_some_and(|whole| !whole.call.is_seed) && !all_edits.any(|edit| has_had(&edit)) {
            required.extend(above.clone());
        }
        let first = shown.first().and_then(|whole| item_of(whole, name));
        let is_listed = |value: &Cbor| shown.iter().any(|whole| item_of(whole, name).as_ref() == Some(value));
        match may_be_first.contains(&first) && required.iter().all(is_listed) {
            true => Ok(()),
            false => Err(format!(
                "{field}.{name} is one of {may_be_first:?} with {required:?}, but the field shows {shown:?}"
            )),
        }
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

/// Returns the whole value that a call has given a field.
fn whole_of(call: &Call, field: &str) -> Option<Cbor> {
    match &call.kind {
        Kind::Insert(fields) => item_of(fields, field),
        Kind::Set(other, value) if *other == field => value.clone(),
        _ => None,
    }
}

/// Checks that a field shows all required values and no others, once each and the latest first.
fn check_values(field: &str, written: &[Written<'_>], shown: &[Cbor]) -> Result<(), String> {
    let mut latest = Hlc(u64::MAX);
    let is_in_order = shown.iter().all(|value| {
        let times = written
            .iter()
            .filter(|one| one.value == *value)
            .map(|one| one.call.rank.0);
        times
            .filter(|time| *time <= latest)
            .max()
            .map(|time| latest = time)
            .is_some()
    });
    let is_complete = written.iter().all(|one| one.is_optional || shown.contains(&one.value));
    if is_in_order && is_complete && distinct(shown.iter().cloned().map(Some)) == shown {
        return Ok(());
    }
    let written = Vec::from_iter(written.iter().map(|one| (&one.value, one.is_optional)));
    Err(format!("{field} shows {shown:?} instead of {written:?}"))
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
