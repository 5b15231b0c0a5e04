//! Writes one field of a row in a draft (PROTOCOL.md, "Writing a row").

use alloc::vec::Vec;

use super::{
    CommandError, FieldChange, FieldOperation,
    counts::SeenCounts,
    draft::{Changes, Writer},
};
use crate::{
    causality::{Entry, Key, counter},
    files::Reference,
    limits::KEY_BYTES_MAX,
    rows::{
        self, Candidate, DIGEST_BYTES_MAX, Field, Item, PIN, Part, REMINDER, RENEWAL, Register, RowKey, Subtotal,
        TRACE, Total, Unreadable,
        cbor::{self, Pair, UNDEFINED},
        holds, integer_of, released,
    },
};

/// How many traces of deleted items a field keeps. Without a bound, a set would grow with each
/// element that it ever had.
const TRACES_MAX: usize = 64;

/// The parsed [`FieldChange::base`].
pub(super) struct Base<'a> {
    pub(super) kind: Item,
    /// Sorted by their encoded names.
    pub(super) items: Vec<Pair<'a>>,
}

impl<'a> Base<'a> {
    fn parse(kind: Item, value: &'a [u8]) -> Result<Self, CommandError> {
        let items = rows::items_of(value).filter(|_| Item::of(value) == Some(kind));
        items.map(|items| Self { kind, items }).ok_or(CommandError::Malformed)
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
            FieldOperation::Set(value) | FieldOperation::Keep(value) if self.is_needless(value) => Ok(()),
            FieldOperation::Set(value) | FieldOperation::Keep(value) | FieldOperation::Confirm(value) => {
                self.set(value, changes)
            }
            FieldOperation::Increment(amount) => self.increment(*amount, changes),
            FieldOperation::Assign(map) => self.set_items(Item::Property, cbor::pairs(map), changes),
            FieldOperation::Add(array) => self.set_items(Item::Element, elements(array, cbor::TRUE), changes),
            FieldOperation::Remove(array) => self.set_items(Item::Element, elements(array, UNDEFINED), changes),
        }
    }

    /// Returns whether setting the field to a value would make no difference to the caller.
    fn is_needless(&self, value: &[u8]) -> bool {
        // Ben counts 100 - 3, and sets 97. Were that skipped, his -3 would be added to the 97 that
        // Ada sets meanwhile.
        if integer_of(value).is_some() && self.field.total().is_some() {
            return false;
        }
        let is_equal = match self.field.values().as_deref() {
            Ok([]) => value == UNDEFINED || Some(value) == self.change.default.as_deref(),
            Ok([(shown, _)]) => **shown == *value,
            _ => false,
        };
        is_equal || matches!(self.change.operation, FieldOperation::Keep(_)) && self.has_only_unseen_changes()
    }

    pub(super) fn set(&self, value: &[u8], changes: &mut Changes) -> Result<(), CommandError> {
        check_value(self.row, &self.change.field, value)?;
        if has_files(value) {
            let field = self.change.field.clone();
            return Err(CommandError::FileInObject { field });
        }
        self.check_removal(value, self.field.heads_problem)?;
        self.replace_items(value, changes);
        // The start and the subtotals stay: concurrent operators go on from them.
        let counts = SeenCounts::of(&self.field, self.change.seen.exact_version(), self.writer);
        let stored = match (counts.total(), integer_of(value)) {
            (Some(total), Some(integer)) => i64::try_from(i128::from(integer) - total.amount)
                .ok()
                .map(counter::encode),
            (Some(total), None) if value == UNDEFINED => total.to_marker(),
            _ => Some(value.into()),
        };
        let stored = stored.ok_or_else(|| self.overflow())?;
        let keys = self.replace_whole(changes);
        if integer_of(value).is_some() || value == UNDEFINED {
            let bases = counts.bases(self.row, &self.change.field, &stored);
            bases.for_each(|(key, basis)| changes.put(key, &basis));
        }
        put_once(keys, &stored, changes);
        Ok(())
    }

    /// Removes the items, which would override a new whole value, and pins their digests.
    ///
    /// Ada assigns red in place of black. Then she sets an object with black, while Ben assigns
    /// blue. His key inherits the digest of the first black, which must not replace the second.
    fn replace_items(&self, value: &[u8], changes: &mut Changes) {
        let is_confirmed = matches!(self.change.operation, FieldOperation::Confirm(_));
        let own_keys = self.property_keys(value);
        let is_seen = |entry: &Entry| {
            self.has_seen(entry) || self.change.seen.includes_winners() && self.writer.could_see(&entry.dot)
        };
        let wholes = self.field.whole.entries.iter().filter(|entry| is_seen(entry));
        let mut earlier_keys = Vec::from_iter(
            wholes
                .filter_map(|entry| Candidate::of(entry))
                .flat_map(|whole| self.property_keys(whole.value)),
        );
        earlier_keys.sort_unstable();
        let (mut pins, mut renewed) = (Vec::new(), Vec::new());
        for entry in self.field.parts() {
            if !is_seen(entry) || !self.field.part(entry).is_of_items() {
                continue;
            }
            // A pin protects only the object that it was written with. If the new one merely keeps
            // the property, it renews that pin, so that an item which has seen the pin still ends
            // both.
            let is_own = own_keys.binary_search(&entry.key).is_ok();
            let is_renewed =
                is_own && !is_confirmed && holds(entry, PIN) && earlier_keys.binary_search(&entry.key).is_ok();
            renewed.extend(is_renewed.then(|| entry.key.clone()));
            let stays = is_renewed || rows::is_of_pin(entry) && !is_own;
            changes.remove((!stays || is_confirmed).then_some(entry));
            if released::is_bare_property(self.row, &entry.key) {
                pins.extend(released::keys_with_digests(self.row, &self.field, entry));
            } else if (is_renewed || !stays) && !self.row.digest_of(&entry.key).is_empty() {
                pins.push(entry.key.clone());
            }
        }
        let had_value = !self.field.whole.entries.is_empty() || !self.field.whole.embedded.is_empty();
        if is_confirmed && had_value {
            pins.extend_from_slice(&own_keys);
        }
        renewed.sort_unstable();
        pins.sort_unstable();
        pins.dedup();
        for key in pins {
            let value = match own_keys.binary_search(&key) {
                Ok(_) if renewed.binary_search(&key).is_ok() => RENEWAL,
                Ok(_) => PIN,
                Err(_) => REMINDER,
            };
            changes.put(key, value);
        }
    }

    /// Returns the keys by which an item would replace the properties of a value, sorted.
    fn property_keys(&self, value: &[u8]) -> Vec<Key> {
        let properties = cbor::pairs(value).unwrap_or_default().into_iter();
        let mut keys = Vec::from_iter(properties.filter_map(|(name, property)| {
            let key = self.row.item(&self.change.field, Item::Property, name)?;
            Some(self.row.with_digest(&key, &rows::digest(property)))
        }));
        keys.sort_unstable();
        keys
    }

    /// Like [`Self::replace`] for the whole values. Their bases go with them.
    fn replace_whole(&self, changes: &mut Changes) -> Vec<Key> {
        let removes_before = changes.removes().len();
        let key = self.row.field(&self.change.field);
        let mut keys = self.replace(&self.field.whole, key.clone(), changes);
        // The caller replaces the initial value that it has seen, even if a concurrent write has
        // done so first. That one may be undone.
        let is_naming = |entry: &&&Entry| entry.key != key && !self.has_seen(entry) && !rows::is_delete_marker(entry);
        let mut naming = self.field.whole.entries.iter().filter(is_naming).peekable();
        let has_seen_heads =
            !self.change.seen.includes_winners() && self.field.heads.iter().all(|one| self.has_seen(one));
        if has_seen_heads && naming.peek().is_some() {
            keys.retain(|other| *other != key);
            keys.extend(naming.map(|entry| entry.key.clone()));
            keys.sort_unstable();
            keys.dedup();
        }
        // Both lists are sorted, because a writer may have forged thousands of entries.
        let mut removed = changes.removes()[removes_before..].to_vec();
        removed.sort_unstable();
        let mut staying = self.field.whole.entries.clone();
        staying.retain(|entry| removed.binary_search(&entry.dot).is_err());
        let is_based = |basis: &Entry| staying.binary_search_by(|entry| basis.hlc.cmp(&entry.hlc)).is_ok();
        changes.remove(self.field.entries_of(Part::Basis).filter(|basis| !is_based(basis)));
        keys
    }

    fn increment(&self, amount: i64, changes: &mut Changes) -> Result<(), CommandError> {
        let default = self.change.default.as_deref().unwrap_or(&[0]);
        let values = self.field.values();
        let is_missing = values.as_ref().is_ok_and(Vec::is_empty);
        // The 0 of a form is written whether or not a value of another member has arrived.
        let is_fill = amount == 0 && self.change.base.is_some();
        if !is_fill && let Ok(values) = &values {
            let field = self.change.field.clone();
            let shown = integer_of(values.first().map_or(default, |(value, _)| value));
            if !counter::can_add(shown.ok_or(CommandError::NotAnInteger { field })?, amount) {
                return Err(self.overflow());
            }
        }
        if amount == 0 && !is_missing && !is_fill {
            return Ok(());
        }
        let ended = match is_missing {
            true => self.field.total().unwrap_or_default(),
            false => self.field.removed_total(),
        };
        let is_removed = self.field.whole_values().is_ok_and(|wholes| wholes.is_empty());
        // The marker of a delete has its bases, and stays right without its subtotals.
        let has_removal = self
            .field
            .whole
            .entries
            .iter()
            .any(|entry| !rows::is_delete_marker(entry));
        if is_removed && (ended != self.field.removed_total() || has_removal && !self.field.shortfalls().is_empty()) {
            // The increments that the marker has ended were undone or deleted concurrently. It
            // would subtract them from the new ones.
            let keys = self.replace_whole(changes);
            let marker = ended.to_marker().ok_or_else(|| self.overflow())?;
            let counts = SeenCounts::of(&self.field, None, self.writer);
            if counts.total() == Some(ended) {
                let bases = counts.bases(self.row, &self.change.field, &marker);
                bases.for_each(|(key, basis)| changes.put(key, &basis));
            }
            put_once(keys, &marker, changes);
        }
        self.write_start(
            default,
            is_missing,
            integer_of(default).is_some_and(|start| start != 0),
            changes,
        );
        let key = self
            .row
            .subtotal(&self.change.field, self.writer.last_event(), self.field.entries);
        let increment = Total {
            increments: 1,
            amount: amount.into(),
        };
        add_to_subtotal(self.field.entries, key, increment, changes).ok_or_else(|| self.overflow())
    }

    fn set_items(&self, kind: Item, items: Option<Vec<Pair<'_>>>, changes: &mut Changes) -> Result<(), CommandError> {
        let mut items = items.ok_or(CommandError::Malformed)?;
        items.sort_unstable();
        items.dedup();
        let (empty, expected) = match kind {
            Item::Property => (cbor::EMPTY_MAP, "a plain object"),
            Item::Element => (cbor::EMPTY_SET, "a Set"),
        };
        let default = self.change.default.as_deref().unwrap_or(empty);
        let values = self.field.values();
        let is_missing = values.as_ref().is_ok_and(Vec::is_empty);
        let shown = values
            .as_ref()
            .ok()
            .map(|values| values.first().map_or(default, |(value, _)| value));
        let base = self
            .change
            .base
            .as_deref()
            .map(|base| Base::parse(kind, base))
            .transpose()?;
        let is_of_kind = |value: &&[u8]| Item::of(value) == Some(kind);
        if shown.is_some_and(|shown| !is_of_kind(&shown)) {
            let field = self.change.field.clone();
            let base = base.as_ref().ok_or(CommandError::WrongType { field, expected })?;
            let winner = values.iter().flatten().next();
            if winner.is_none_or(|(_, entry)| self.has_seen(entry)) {
                return self.set_from_base(base, &items, changes);
            }
        }
        // A form that removes an item must say so, even if the whole value was removed meanwhile.
        let shown_items = shown.filter(is_of_kind).and_then(rows::items_of);
        let is_removed_for_form = |value: &[u8]| is_missing && base.is_some() && value == UNDEFINED;
        let mut containers = self
            .field
            .whole_values()
            .and_then(|wholes| self.field.containers(kind, &wholes));
        if let Ok(containers) = &mut containers {
            // The start of a missing field is about to become the default.
            containers.retain(|_| !is_missing);
        }
        let puts_before = changes.puts().len();
        let rest = self.field.rest(kind).unwrap_or_default();
        // A form writes the same entries whether or not an equal item of another member has
        // arrived.
        let may_skip = base.is_none();
        let mut traces = 0;
        for &(name, value) in &items {
            let key = item_key(self.row, &self.change.field, kind, name)?;
            let shown_value = shown_items.as_deref().filter(|_| !is_removed_for_form(value));
            let shown_value = shown_value.map(|items| value_of(items, name).unwrap_or(UNDEFINED));
            let mut register = Register::find(self.row, self.field.entries, &key);
            let (winner, others) = containers.as_deref().unwrap_or_default().split_first().unzip();
            register
                .embedded
                .extend(winner.and_then(|container| container.get(name)));
            if may_skip && shown_value == Some(value) && register.values().is_ok_and(|values| values.len() <= 1) {
                continue;
            }
            // Any of the other containers may become the winner.
            for container in others.unwrap_or_default() {
                register.embedded.extend(container.get(name));
            }
            if kind == Item::Property {
                self.check_removal(value, containers.as_ref().err().copied())?;
            }
            let removes_before = changes.removes().len();
            let mut keys = self.replace(&register, key.clone(), changes);
            let base_key = base
                .as_ref()
                .and_then(|base| self.key_by_base(base, &register, &key, (name, value)));
            if let Some(base_key) = &base_key {
                keys.retain(|other| *other != key && other != base_key);
                keys.insert(0, base_key.clone());
            }
            let (mut key, mut was_removed) = (key, false);
            if kind == Item::Element {
                let removal = self.row.removal(&self.change.field, name);
                let removals = Register::find(self.row, self.field.entries, &removal);
                was_removed = removals.latest().is_some();
                self.replace(&removals, removal.clone(), changes);
                if value != UNDEFINED && was_removed {
                    // The embedded element stays replaced: a concurrent successor may have it.
                    changes.put(removal, UNDEFINED);
                } else if value == UNDEFINED && (self.writer.may_prune || was_removed) {
                    keys = [removal.clone()].into();
                    key = removal;
                }
            }
            // Without a marker, the item of a container would show again.
            let may_be_embedded = || {
                containers
                    .as_ref()
                    .map_or(true, |all| all.iter().any(|one| one.had(name)))
                    || value_of(&rest, name).is_some()
            };
            let needs_marker = is_missing || was_removed || base.is_some();
            if value != UNDEFINED || needs_marker || may_be_embedded() || self.field.is_seeded(name) {
                put_once(keys, value, changes);
            } else if changes.removes().len() > removes_before && traces < TRACES_MAX {
                // A delete leaves no entry. The trace gives the row its time, keeps the start of
                // the field shown when its last item is gone, and keeps an undo from reviving it.
                changes.put(key, TRACE);
                traces += 1;
            }
        }
        if traces > 0 {
            let earlier = self.field.parts().iter().filter(|entry| holds(entry, TRACE));
            let earlier = Register::new(self.row, earlier.collect()).entries;
            changes.remove(earlier.into_iter().skip(TRACES_MAX - traces));
        }
        if changes.puts().len() > puts_before {
            let is_needed = is_missing || default != empty && Item::of(default) == Some(kind);
            self.write_start(default, is_missing, is_needed, changes);
            if let Some(base) = base {
                let present = values.iter().flatten().map(|(value, _)| &**value).find(is_of_kind);
                let present = present.and_then(rows::items_of);
                self.write_rest(kind, &present.unwrap_or(base.items), &items, changes);
            }
        }
        Ok(())
    }

    /// Makes the default the start of the field, unless its value follows from another start.
    ///
    /// That is also done below a whole value, because an undo or a restore may remove that value.
    /// `is_needed` is false if the default is the start that the operator implies.
    fn write_start(&self, default: &[u8], is_missing: bool, is_needed: bool, changes: &mut Changes) {
        // The inputs of a form complete the items of others, whichever have arrived first.
        let completes = is_needed && self.change.base.is_some();
        let is_written = match self.field.start() {
            Ok(Some(start)) => (is_missing || completes && !self.has_seen(start.entry)) && start.value != default,
            Ok(None) if completes => true,
            Ok(None) => is_needed && (is_missing || self.field.whole_values().is_ok_and(|wholes| !wholes.is_empty())),
            Err(_) => false,
        };
        if is_written {
            changes.remove(self.field.entries_of(Part::Start));
            changes.put(self.row.start(&self.change.field), default);
        }
    }

    /// Removes the entries of a register that the change replaces. Returns the keys to write: one
    /// with the digest of each embedded value that it replaces, or else `key` itself.
    fn replace(&self, register: &Register<'_>, key: Key, changes: &mut Changes) -> Vec<Key> {
        let could_see = |entry: &Entry| self.writer.could_see(&entry.dot);
        let unreplaced = register.unreplaced();
        let entry_winner = register
            .entries
            .iter()
            .copied()
            .find(|entry| !rows::is_marker(entry) && could_see(entry));
        let embedded_winner = unreplaced.iter().find(|one| could_see(one.entry));
        let embedded_winner =
            embedded_winner.filter(|one| entry_winner.is_none_or(|entry| rows::outranks(one.entry, entry)));
        let shown = embedded_winner.copied().or_else(|| Candidate::of(entry_winner?));
        let has_read = self.writer.has_read(entry_winner);
        let is_blind = self.change.seen.includes_winners();

        let is_shown = |entry: &Entry| match embedded_winner {
            // A marker holds no value that could be lost.
            _ if rows::is_marker(entry) || rows::is_fill(self.row, entry) => could_see(entry),
            Some(winner) => Candidate::of(entry).is_some_and(|one| one.equals(winner)),
            None => has_read(entry),
        };
        let mut keys = Vec::new();
        // The marker of a delete also ends increments for concurrent values, so it stays.
        for entry in register.entries.iter().filter(|entry| !rows::is_delete_marker(entry)) {
            if self.has_seen(entry) || is_blind && is_shown(entry) {
                changes.remove([*entry]);
                // The embedded value that the entry has replaced must not return.
                if released::is_bare_property(self.row, &entry.key) {
                    keys.extend(released::keys_with_digests(self.row, &self.field, entry));
                } else if entry.key != key && !rows::is_of_pin(entry) && !rows::is_fill(self.row, entry) {
                    keys.push(entry.key.clone());
                }
            }
        }
        let is_replaced =
            |one: &&Candidate<'_>| self.has_seen(one.entry) || is_blind && shown.is_some_and(|shown| shown.equals(one));
        let replaced = unreplaced.iter().filter(|one| !one.is_weak).filter(is_replaced);
        keys.extend(replaced.map(|one| self.row.with_digest(&key, &one.digest())));
        keys.sort_unstable();
        keys.dedup();
        if keys.is_empty() { [key].into() } else { keys }
    }

    /// Returns whether the caller is known to have had an entry.
    pub(super) fn has_seen(&self, entry: &Entry) -> bool {
        self.change.seen.covers(entry) || self.writer.owns(entry)
    }

    /// Returns whether others have changed the field since the caller read it, and this replica has
    /// not.
    fn has_only_unseen_changes(&self) -> bool {
        let seen = &self.change.seen;
        let mut unseen = self.field.entries.iter().filter(|entry| !seen.covers(entry)).peekable();
        !seen.includes_winners() && unseen.peek().is_some() && !unseen.any(|entry| self.writer.owns(entry))
    }

    /// Refuses a removal if embedded values are not on this device. Its marker would lack their
    /// digests, and so remove nothing.
    fn check_removal(&self, value: &[u8], problem: Option<Unreadable>) -> Result<(), CommandError> {
        match value == UNDEFINED && problem == Some(Unreadable::ValueLost) {
            true => Err(CommandError::FieldValueLost {
                field: self.change.field.clone(),
            }),
            false => Ok(()),
        }
    }

    fn overflow(&self) -> CommandError {
        let key = self.change.field.clone();
        CommandError::CounterOverflow { key }
    }
}

/// Checks a whole value. Each of its items must fit into a key, or no operator could change it.
pub(super) fn check_value(row: &RowKey, field: &str, value: &[u8]) -> Result<(), CommandError> {
    if !cbor::is_item(value) {
        return Err(CommandError::Malformed);
    }
    let Some(kind) = Item::of(value) else { return Ok(()) };
    let items = rows::items_of(value).unwrap_or_default();
    let names = items
        .iter()
        .map(|(name, _)| *name)
        .filter(|name| cbor::text(name).is_some());
    match names.max_by_key(|name| name.len()) {
        Some(longest) => item_key(row, field, kind, longest).map(drop),
        None => Ok(()),
    }
}

/// Returns whether a value is an object with a file among its properties. A store keeps the bytes
/// of a file only while that is the whole value of an entry, so such properties have to be items.
pub(super) fn has_files(value: &[u8]) -> bool {
    cbor::pairs(value).is_some_and(|pairs| pairs.iter().any(|(_, value)| Reference::parse(value).is_some()))
}

/// Returns the key of an item by its encoded name.
pub(super) fn item_key(row: &RowKey, field: &str, kind: Item, name: &[u8]) -> Result<Key, CommandError> {
    let key = row.item(field, kind, name).ok_or(CommandError::Malformed)?;
    match key.len() + DIGEST_BYTES_MAX {
        bytes if bytes > KEY_BYTES_MAX => Err(CommandError::ItemTooLong {
            field: field.into(),
            bytes,
        }),
        _ => Ok(key),
    }
}

/// Replaces the subtotal under a key by the next one. Returns `None` if that overflows.
pub(super) fn add_to_subtotal(entries: &[Entry], key: Key, change: Total, changes: &mut Changes) -> Option<()> {
    let siblings = rows::siblings_in(entries, &key);
    changes.put(key, &Subtotal::of(siblings).plus(change)?);
    changes.remove(siblings);
    Some(())
}

/// Returns the value of an item among sorted ones.
pub(super) fn value_of<'a>(sorted: &[Pair<'a>], name: &[u8]) -> Option<&'a [u8]> {
    let at = sorted.binary_search_by_key(&name, |(other, _)| other).ok()?;
    Some(sorted[at].1)
}

/// Puts a value under the first key, and markers under the others.
fn put_once(keys: Vec<Key>, value: &[u8], changes: &mut Changes) {
    for (at, key) in keys.into_iter().enumerate() {
        changes.put(key, if at == 0 { value } else { UNDEFINED });
    }
}
