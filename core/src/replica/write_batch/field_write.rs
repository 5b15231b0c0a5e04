//! Writes one field of a row in a draft (PROTOCOL.md, "Writing a row").

use alloc::{borrow::Cow, vec::Vec};

use super::{
    CommandError,
    draft::{Changes, Writer},
};
use crate::{
    causality::{Entry, Key, Value, counter},
    files::Reference,
    mutation::Mutation,
    ordered,
    rows::{
        self, Field, Item, Part, RowKey, RowVersion, SAFE_INTEGER_MAX, Shape, Subtotal,
        cbor::{self, Pair, UNDEFINED},
    },
    time::Timestamp,
};

/// A change of one field. An action has at most one for each field.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FieldChange {
    /// The name of the field.
    pub field: Key,
    /// The change.
    pub operation: FieldOperation,
    /// The value that the caller shows if the field is missing.
    pub default: Option<Value>,
    /// The entries that the change replaces, beside this replica's own.
    pub seen: Seen,
}

/// How a field changes. Values are CBOR. A change that makes no difference writes nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FieldOperation {
    /// Replaces the whole value. `undefined` removes the field.
    Set(Value),
    /// Like [`Self::Set`], for a value that the caller shows already. It gives way to a change by
    /// another replica that the caller has not seen.
    Keep(Value),
    /// Like [`Self::Set`], for an integer. If the caller has missed nothing but increments, it adds
    /// the difference instead, so that those are kept.
    Adjust {
        /// The integer that the caller has shown.
        from: i64,
        /// The new one.
        to: i64,
    },
    /// Adds to an integer.
    Increment(i64),
    /// Sets the properties of a map in an object. `undefined` removes one.
    Assign(Value),
    /// Adds an array of texts and numbers to a set.
    Add(Value),
    /// Removes an array of texts and numbers from a set.
    Remove(Value),
}

/// The entries that a caller has seen.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Seen {
    /// Those of a version.
    Version(RowVersion),
    /// Those of an earlier version, and the present winners, as for a plain put.
    WinnersAnd(RowVersion),
    /// Those up to a time. A deep copy of a row has its `updatedAt`, but no version.
    Until(Timestamp),
}

impl Seen {
    fn covers(&self, entry: &Entry) -> bool {
        match self {
            Self::Version(version) | Self::WinnersAnd(version) => version.covers(&entry.dot),
            Self::Until(time) => entry.hlc.timestamp() <= *time,
        }
    }
}

impl Default for Seen {
    fn default() -> Self {
        Self::WinnersAnd(RowVersion::default())
    }
}

/// Makes the changes for one field.
pub(super) struct FieldWriter<'a> {
    pub(super) row: &'a RowKey,
    pub(super) change: &'a FieldChange,
    pub(super) field: Field<'a>,
    pub(super) writer: &'a Writer<'a>,
}

impl FieldWriter<'_> {
    pub(super) fn write(&self, changes: &mut Changes) -> Result<(), CommandError> {
        let elements = |array, value| {
            Some(Vec::from_iter(
                cbor::array(array)?.into_iter().map(|name| (name, value)),
            ))
        };
        match &self.change.operation {
            FieldOperation::Keep(_) if self.has_only_unseen_changes() => Ok(()),
            FieldOperation::Set(value) | FieldOperation::Keep(value) => self.set(value, changes),
            FieldOperation::Adjust { from, to } if self.has_missed_only_increments() => {
                self.increment(to.checked_sub(*from).ok_or_else(|| self.overflow())?, changes)
            }
            FieldOperation::Adjust { to, .. } => self.set(&counter::encode(*to), changes),
            FieldOperation::Increment(amount) => self.increment(*amount, changes),
            FieldOperation::Assign(map) => self.set_items(Item::Property, cbor::pairs(map), changes),
            FieldOperation::Add(array) => self.set_items(Item::Element, elements(array, cbor::TRUE), changes),
            FieldOperation::Remove(array) => self.set_items(Item::Element, elements(array, UNDEFINED), changes),
        }
    }

    fn set(&self, value: &[u8], changes: &mut Changes) -> Result<(), CommandError> {
        if !cbor::is_item(value) {
            return Err(CommandError::Malformed);
        }
        let default = self.change.default.as_deref();
        match self.field.values().as_deref() {
            Ok([]) if value == UNDEFINED || Some(value) == default => return Ok(()),
            Ok([(shown, _)]) if **shown == *value => return Ok(()),
            _ => {}
        }
        changes.remove(self.replaced(self.field.whole));
        let sum = self.field.sum();
        for siblings in self.field.keys_below() {
            let is_removed = match self.field.part(&siblings[0]) {
                // The author of a subtotal goes on counting from it, so a removed one would return.
                Part::Subtotal => self.is(Mutation::AssignmentRemovesSubtotals),
                // So the field cannot be missing again, and a restore needs its default.
                Part::Start if sum.is_some() && is_integer(&siblings[0]) => false,
                Part::Update(_) => false,
                _ => !self.is(Mutation::AssignmentKeepsItems),
            };
            changes.remove(self.replaced(siblings).filter(|_| is_removed));
        }
        let sum = sum.filter(|_| !self.is(Mutation::AssignmentRemovesSubtotals));
        let target = match value {
            UNDEFINED => default.and_then(counter::decode).or(Some(0)),
            _ => counter::decode(value),
        };
        let key = self.row.field(&self.change.field);
        match sum.zip(target) {
            Some((sum, target)) => {
                let start = i64::try_from(i128::from(target) - sum).map_err(|_| self.overflow())?;
                changes.put(key, &counter::encode(start));
            }
            None if value == UNDEFINED && self.is(Mutation::NoFieldMarker) => {}
            None => {
                let rest = split_files(self.row, &self.change.field, value, changes)?;
                changes.put(key, &rest);
            }
        }
        Ok(())
    }

    fn increment(&self, amount: i64, changes: &mut Changes) -> Result<(), CommandError> {
        let (shown, is_missing) = self.shown(Shape::Integer, &[0])?;
        let shown = shown.as_deref().and_then(counter::decode).unwrap_or_default();
        if (i128::from(shown) + i128::from(amount)).abs() > SAFE_INTEGER_MAX {
            return Err(self.overflow());
        }
        if amount == 0 && !is_missing {
            return Ok(());
        }
        // Also below a value: after an undo or a restore, the subtotals would hide the default.
        let start = self.row.start(&self.change.field);
        let needs_start = is_missing || self.field.siblings(&start).is_empty();
        let default = self.change.default.as_deref().and_then(counter::decode);
        if let Some(default) = default.filter(|default| needs_start && *default != 0) {
            changes.put(start, &counter::encode(default));
        }
        add_to_subtotal(
            &self.field,
            self.row.subtotal(&self.change.field, &self.writer.author),
            amount,
            changes,
        )
        .ok_or_else(|| self.overflow())
    }

    fn set_items(&self, kind: Item, items: Option<Vec<Pair<'_>>>, changes: &mut Changes) -> Result<(), CommandError> {
        let mut items = items.ok_or(CommandError::Malformed)?;
        ordered::sort(&mut items);
        items.dedup();
        let empty = if kind == Item::Property {
            cbor::EMPTY_MAP
        } else {
            cbor::EMPTY_SET
        };
        let (shown, is_missing) = self.shown(Shape::Items(kind), empty)?;
        let shown_items = shown.as_deref().and_then(rows::items_of);
        let mut names_above = self.field.names_above();
        if is_missing && let Some(names) = &mut names_above {
            names.extend(shown_items.iter().flatten().map(|(name, _)| *name));
            ordered::sort(names);
        }
        let puts_before = changes.puts().len();
        for (name, value) in items {
            let key = self
                .row
                .item(&self.change.field, kind, name)
                .ok_or(CommandError::Malformed)?;
            let siblings = self.field.siblings(&key);
            let is_disputed = siblings
                .iter()
                .any(|entry| !rows::is_marker(entry) && entry.value != siblings[0].value);
            let shown_value = shown_items.as_deref().map(|items| {
                let found = items.binary_search_by_key(&name, |(other, _)| other);
                found.map_or(UNDEFINED, |at| items[at].1)
            });
            if shown_value == Some(value) && !is_disputed {
                continue;
            }
            changes.remove(self.replaced(siblings));
            // Without a marker, the item of a value above would show again.
            let needs_marker = names_above
                .as_ref()
                .is_none_or(|names| names.binary_search(&name).is_ok());
            if value != UNDEFINED || needs_marker && !self.is(Mutation::NoItemMarker) {
                changes.put(key, value);
            }
        }
        if is_missing && changes.puts().len() > puts_before {
            changes.put(self.row.start(&self.change.field), shown.as_deref().unwrap_or(empty));
        }
        Ok(())
    }

    /// Returns the value that an operation starts from, or `None` if it cannot be read, and whether
    /// the field is missing. Fails if the value does not have this shape.
    fn shown(&self, shape: Shape, empty: &[u8]) -> Result<(Option<Vec<u8>>, bool), CommandError> {
        let Ok(values) = self.field.values() else {
            return Ok((None, false));
        };
        let stored = values.first().map(|(value, _)| &value[..]);
        let shown = stored.or(self.change.default.as_deref()).unwrap_or(empty);
        if Shape::of(shown) != shape {
            let field = self.change.field.clone();
            return Err(match shape {
                Shape::Items(Item::Property) => CommandError::WrongType {
                    field,
                    expected: "a plain object",
                },
                Shape::Items(Item::Element) => CommandError::WrongType {
                    field,
                    expected: "a Set",
                },
                _ => CommandError::NotAnInteger { field },
            });
        }
        Ok((Some(shown.to_vec()), stored.is_none()))
    }

    /// Returns those siblings of a key that the change replaces.
    fn replaced<'e>(&self, siblings: &'e [Entry]) -> impl Iterator<Item = &'e Entry> {
        let seen = &self.change.seen;
        let has_read = matches!(seen, Seen::WinnersAnd(_)).then(|| self.writer.has_read(siblings));
        siblings.iter().filter(move |entry| {
            let is_shown = has_read.as_ref().is_some_and(|has_read| has_read(entry));
            is_shown || seen.covers(entry) || self.writer.owns(entry) || self.is(Mutation::UnshownReplaced)
        })
    }

    /// Returns whether others have changed the field since the caller read it, and this replica has
    /// not.
    fn has_only_unseen_changes(&self) -> bool {
        let seen = &self.change.seen;
        if matches!(seen, Seen::WinnersAnd(_)) {
            return false;
        }
        let entries = self.field.whole.iter().chain(self.field.below);
        let mut unseen = entries.filter(|entry| !seen.covers(entry)).peekable();
        unseen.peek().is_some() && !unseen.any(|entry| self.writer.owns(entry))
    }

    /// Returns whether the field has changed by increments since the caller read it, and only so.
    fn has_missed_only_increments(&self) -> bool {
        let is_seen = |entry| self.change.seen.covers(entry);
        let is_missed_subtotal = |entry| matches!(self.field.part(entry), Part::Subtotal) && !is_seen(entry);
        // An increment would leave a conflict unresolved, and cannot be added to another type.
        let is_one_integer =
            matches!(self.field.values().as_deref(), Ok([(value, _)]) if Shape::of(value) == Shape::Integer);
        is_one_integer && self.field.whole.iter().all(is_seen) && self.field.below.iter().any(is_missed_subtotal)
    }

    fn overflow(&self) -> CommandError {
        let key = self.change.field.clone();
        CommandError::CounterOverflow { key }
    }

    fn is(&self, mutation: Mutation) -> bool {
        self.writer.store.mutated().is(mutation)
    }
}

/// Puts the files among the properties of an object as items, and returns the value without them.
/// A store keeps the bytes of a file only while it is the whole value of an entry.
pub(super) fn split_files<'a>(
    row: &RowKey,
    field: &str,
    value: &'a [u8],
    changes: &mut Changes,
) -> Result<Cow<'a, [u8]>, CommandError> {
    let mut properties = cbor::pairs(value).unwrap_or_default();
    let count = properties.len();
    for (name, file) in properties.extract_if(.., |(_, property)| Reference::parse(property).is_some()) {
        changes.put(
            row.item(field, Item::Property, name).ok_or(CommandError::Malformed)?,
            file,
        );
    }
    Ok(match properties.len() == count {
        true => value.into(),
        false => cbor::encode_map(&properties).into(),
    })
}

/// Replaces the subtotal under a key by the next one. Returns `None` if that overflows.
pub(super) fn add_to_subtotal(field: &Field<'_>, key: Key, amount: i64, changes: &mut Changes) -> Option<()> {
    let siblings = field.siblings(&key);
    changes.put(key, &Subtotal::of(siblings).plus(amount)?);
    changes.remove(siblings);
    Some(())
}

fn is_integer(entry: &Entry) -> bool {
    entry
        .value
        .loaded()
        .is_some_and(|value| Shape::of(value) == Shape::Integer)
}
