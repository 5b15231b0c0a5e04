//! Writes a plain key in a draft, by the rules of PROTOCOL.md, "Writing" and "Counters".

use super::{
    CommandError,
    draft::{Changes, Draft, Writer, is_new},
};
use crate::{
    causality::{Context, Entry, Key, Kind, Value, counter, is_reserved},
    limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX},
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
        /// all earlier writes of this replica.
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
    let live = siblings.iter().chain(&draft.hidden);
    match write {
        Write::Put {
            context: Some(read), ..
        }
        | Write::Delete {
            context: Some(read), ..
        } => {
            // Of two writes of a key in one batch, the later one counts.
            changes.remove(live.filter(|entry| read.contains(&entry.dot) || is_new(entry)));
        }
        Write::Put { .. } => {
            let has_read = writer.has_read(siblings.first());
            changes.remove(siblings.iter().filter(|entry| has_read(entry) || writer.owns(entry)));
            // On a device whose clock is behind, an expired value would be in conflict with this.
            changes.remove(draft.hidden.iter().filter(|entry| writer.could_see(&entry.dot)));
        }
        Write::Delete { .. } => changes.remove(live.filter(|entry| writer.could_see(&entry.dot))),
        Write::Add { key, .. } if siblings.first().is_some_and(|winner| winner.kind == Kind::Value) => {
            return Err(CommandError::NotACounter { key: key.clone() });
        }
        Write::Add { key, amount } if !counter::can_add(sum(siblings).unwrap_or(0), *amount) => {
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

/// Replaces the author's subtotal of a counter. Those of other authors stay: they go on counting
/// from them, so they would be counted twice.
pub(super) fn add(
    siblings: &[Entry],
    key: &Key,
    amount: i64,
    writer: &Writer<'_>,
    changes: &mut Changes,
) -> Result<(), CommandError> {
    let is_own = |entry: &&Entry| entry.kind == Kind::Counter && (is_new(entry) || entry.dot.author == writer.author);
    let own = siblings.iter().filter(is_own);
    let mut subtotals = own.filter_map(|entry| counter::decode(entry.value.loaded()?));
    let overflow = || CommandError::CounterOverflow { key: key.clone() };
    let subtotal = subtotals.try_fold(amount, i64::checked_add).ok_or_else(overflow)?;
    changes.remove(siblings.iter().filter(is_own));
    changes.put_as(key.clone(), counter::encode(subtotal).into(), Kind::Counter, None);
    Ok(())
}

/// Returns the sum of the counters among some siblings, if there are any.
pub(super) fn sum(siblings: &[Entry]) -> Option<i64> {
    let mut sum = None;
    for entry in siblings.iter().filter(|entry| entry.kind == Kind::Counter) {
        sum.get_or_insert_with(counter::Sum::default).add_stored(&entry.value);
    }
    sum.map(counter::Sum::get)
}
