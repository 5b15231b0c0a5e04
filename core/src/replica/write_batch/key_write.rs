//! Writes a plain key in a draft, by the rules of PROTOCOL.md, "Writing" and "Counters".

use super::{
    CommandError, Write,
    draft::{Changes, Draft, NOW, Writer, is_new},
};
use crate::causality::{Entry, Key, Kind, Value, counter};

pub(super) fn apply(draft: &mut Draft, write: &Write, writer: &Writer<'_>) -> Result<(), CommandError> {
    let mut changes = Changes::default();
    let siblings = &draft.entries;
    match write {
        Write::Put {
            context: Some(read), ..
        }
        | Write::Delete {
            context: Some(read), ..
        } => {
            changes.remove(siblings.iter().filter(|entry| read.contains(&entry.dot)));
        }
        Write::Put { .. } => {
            let winner = writer.winner(siblings);
            let is_shown = |entry: &Entry| {
                winner.is_some_and(|winner| {
                    winner.kind == entry.kind && (entry.kind == Kind::Counter || winner.value == entry.value)
                })
            };
            changes.remove(siblings.iter().filter(|entry| is_shown(entry) || writer.owns(entry)));
        }
        Write::Delete { .. } => changes.remove(siblings.iter().filter(|entry| writer.could_see(entry))),
        Write::Add { key, .. } if siblings.first().is_some_and(|winner| winner.kind == Kind::Value) => {
            return Err(CommandError::NotACounter { key: key.clone() });
        }
        Write::Add { key, amount } => add(siblings, key, *amount, writer, &mut changes)?,
    }
    if let Write::Put { key, value, .. } = write {
        changes.put_as(
            key.clone(),
            Value::clone(value).into(),
            Kind::Value,
            NOW,
            writer.expires,
        );
    }
    draft.apply(changes);
    Ok(())
}

/// Replaces the author's subtotal of a counter.
pub(super) fn add(
    siblings: &[Entry],
    key: &Key,
    amount: i64,
    writer: &Writer<'_>,
    changes: &mut Changes,
) -> Result<(), CommandError> {
    let is_own = |entry: &&Entry| entry.kind == Kind::Counter && (is_new(entry) || entry.dot.author == writer.author);
    let mut subtotal = counter::Sum::default();
    siblings
        .iter()
        .filter(is_own)
        .for_each(|entry| subtotal.add_stored(&entry.value));
    let overflow = || CommandError::CounterOverflow { key: key.clone() };
    let subtotal = subtotal.get().checked_add(amount).ok_or_else(overflow)?;
    changes.remove(siblings.iter().filter(is_own));
    changes.put_as(key.clone(), counter::encode(subtotal).into(), Kind::Counter, NOW, None);
    Ok(())
}
