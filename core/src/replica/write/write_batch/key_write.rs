//! Writes a plain key in a draft, by the rules of PROTOCOL.md, "Writing" and "Counters".

use alloc::vec::Vec;

use super::{
    CommandError,
    draft::{Changes, Draft, Writer, is_new, unwritten_entry},
};
use crate::{
    causality::{Context, Entry, Key, Kind, Value, counter, is_reserved, subtract_ends},
    id::Dot,
    limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX},
    ordered::{OrderedMap, OrderedSet},
    time::Hlc,
};

/// One change to a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Write {
    /// Writes `value` under `key`.
    Put {
        /// The key to write.
        key: Key,
        /// The value, as opaque bytes.
        value: Value,
        /// The siblings that the writer has read, from [`crate::replica::Replica::siblings`].
        /// Exactly these are superseded. `None` supersedes the value that a plain read shows and
        /// all earlier writes of this replica, or all values if this one expires.
        context: Option<Context>,
    },
    /// Removes the value of `key`. Creates no event if the key has no value.
    Delete {
        /// The key to delete.
        key: Key,
        /// The siblings to remove, from [`crate::replica::Replica::siblings`]. `None` removes all
        /// visible ones.
        context: Option<Context>,
    },
    /// Adds to the counter under `key`, which starts at 0. Refused if the winner is not a counter,
    /// or if the sum would exceed ±[`counter::COUNT_MAX`].
    /// There is no context, because an increment only supersedes the author's own subtotal.
    Add {
        /// The key of the counter.
        key: Key,
        /// The amount to add. Negative to subtract.
        amount: i64,
    },
}

impl Write {
    /// Returns the key that is written.
    pub fn key(&self) -> &Key {
        match self {
            Self::Put { key, .. } | Self::Delete { key, .. } | Self::Add { key, .. } => key,
        }
    }

    pub(super) fn validate(&self) -> Result<(), CommandError> {
        match (self.key(), self) {
            (key, _) if key.is_empty() => Err(CommandError::KeyEmpty),
            (key, _) if is_reserved(key) => Err(CommandError::KeyReserved),
            (key, _) if key.len() > KEY_BYTES_MAX => Err(CommandError::KeyTooLong { bytes: key.len() }),
            (_, Self::Put { value, .. }) if value.len() > VALUE_BYTES_MAX => {
                Err(CommandError::ValueTooLarge { bytes: value.len() })
            }
            _ => Ok(()),
        }
    }
}

pub(super) fn apply(draft: &mut Draft, write: &Write, writer: &Writer<'_>) -> Result<(), CommandError> {
    let mut changes = Changes::default();
    let siblings = &draft.entries;
    let expired = draft.hidden.iter().filter(|entry| entry.ended_dot().is_none());
    let live = siblings.iter().chain(expired.clone());
    // A subtotal that has arrived since the call holds increments that the caller has read, too.
    let could_see = |entry: &&Entry| match entry.kind {
        Kind::Counter => writer.could_see(&entry.first_subtotal()),
        Kind::Value => writer.could_see(&entry.dot),
    };
    match write {
        Write::Put {
            context: Some(read), ..
        }
        | Write::Delete {
            context: Some(read), ..
        } => {
            // Of two writes of a key in one batch, the later one counts.
            changes.remove(live.filter(|entry| read.contains(&entry.dot) || is_new(entry)));
            draft.ends.extend(ends_of_continued(siblings, read));
        }
        // A value that expires is a delayed delete, after which no loser may show.
        Write::Put { .. } if writer.expires.is_none() => {
            let has_read = writer.has_read(siblings.first());
            changes.remove(siblings.iter().filter(|entry| has_read(entry) || writer.owns(entry)));
            // On a device whose clock is behind, an expired value would be in conflict with this.
            changes.remove(expired.filter(could_see));
        }
        Write::Put { .. } | Write::Delete { .. } => changes.remove(live.filter(could_see)),
        Write::Add { key, .. } if siblings.first().is_some_and(|winner| winner.kind == Kind::Value) => {
            return Err(CommandError::NotACounter { key: key.clone() });
        }
        Write::Add { key, amount } if !counter::can_add(count(draft).unwrap_or(0), *amount) => {
            return Err(CommandError::CounterOverflow { key: key.clone() });
        }
        Write::Add { key, amount } => add(siblings, key, *amount, writer, &mut changes)?,
    }
    if let Write::Put { key, value, .. } = write {
        changes.put_as(key.clone(), Value::clone(value).into(), Kind::Value, writer.expires);
    }
    draft.apply(changes);
    Ok(())
}

/// Returns the ends of the subtotals that were read, and that their authors have continued since.
fn ends_of_continued(siblings: &[Entry], read: &Context) -> Vec<Entry> {
    let subtotals = siblings.iter().filter(|entry| entry.is_subtotal() && !is_new(entry));
    let by_author = OrderedMap::from_iter(subtotals.map(|entry| (entry.dot.author, entry)));
    let ends = read.subtotals().filter_map(|(dot, amount)| {
        let present = by_author.get(&dot.author)?;
        let earlier = Entry {
            dot,
            value: counter::encode(amount).into(),
            ..Entry::clone(present)
        };
        (present.first_subtotal().n..present.dot.n)
            .contains(&dot.n)
            .then(|| earlier.to_end())
    });
    ends.collect()
}

/// Replaces the author's subtotal of a counter. Those of other authors stay: they go on counting
/// from them, so they would be counted twice.
pub(super) fn add(
    siblings: &[Entry],
    key: &Key,
    amount: i64,
    writer: &Writer<'_>,
    changes: &mut Changes,
) -> Result<(), CommandError> {
    let is_own = |entry: &&Entry| entry.is_subtotal() && (is_new(entry) || entry.dot.author == writer.author);
    let own = siblings.iter().filter(is_own);
    let mut subtotals = own.clone().filter_map(|entry| counter::decode(entry.value.loaded()?));
    let overflow = || CommandError::CounterOverflow { key: key.clone() };
    let subtotal = subtotals.try_fold(amount, i64::checked_add).ok_or_else(overflow)?;
    // It names the first subtotal, too. That tells it from one which begins again after a delete.
    let removes = siblings.iter().find(is_own).map(|last| match last.first_subtotal() {
        _ if is_new(last) => last.removes.clone(),
        first => [last.dot]
            .into_iter()
            .chain((first != last.dot).then_some(first))
            .collect(),
    });
    changes.remove(own);
    changes.put_entry(Entry {
        kind: Kind::Counter,
        removes: removes.unwrap_or_default(),
        ..unwritten_entry(key.clone(), counter::encode(subtotal).into(), Hlc::default())
    });
    Ok(())
}

/// Returns the count in the draft of a plain key, if it has subtotals.
pub(super) fn count(draft: &Draft) -> Option<i64> {
    match draft.hidden.is_empty() && draft.entries.iter().all(|entry| entry.revived().is_none()) {
        true => counter::sum(&draft.entries),
        false => counter::sum(&subtract_ends(draft.entries.iter().chain(&draft.hidden))),
    }
}

/// Ends the removed subtotals of other replicas, and drops the ends that nothing depends on.
pub(super) fn finish(draft: &mut Draft, writer: &Writer<'_>) {
    let is_foreign = |entry: &&Entry| entry.is_subtotal() && !writer.owns(entry);
    let removed = Vec::from_iter(draft.removed.iter().filter(is_foreign));
    if removed.is_empty() && draft.ends.is_empty() && (draft.hidden.is_empty() || draft.added().next().is_none()) {
        return;
    }
    let mut changes = Changes::default();
    removed.iter().for_each(|subtotal| changes.put_entry(subtotal.to_end()));
    draft.ends.drain(..).for_each(|end| changes.put_entry(end));
    let ended = OrderedSet::from_iter(removed.iter().map(|entry| entry.dot.author));
    let counters = draft.entries.iter().filter(|entry| entry.is_subtotal());
    let firsts = OrderedMap::from_iter(counters.map(Entry::first_subtotal).map(|first| (first.author, first.n)));
    let is_needless = |dot: Dot| match firsts.get(&dot.author) {
        Some(first) => *first > dot.n,
        None => ended.contains(&dot.author) || writer.has_written(&dot),
    };
    changes.remove(
        draft
            .hidden
            .iter()
            .filter(|end| end.ended_dot().is_some_and(is_needless) && writer.could_see(&end.dot)),
    );
    draft.apply(changes);
}
