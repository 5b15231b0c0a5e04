//! The entries that an operator of a form writes by its base (PROTOCOL.md, "Writing a row").

use alloc::vec::Vec;

use super::{
    CommandError, FieldOperation,
    draft::Changes,
    field_write::{Base, FieldWriter, item_key, value_of},
};
use crate::{
    causality::{Entry, Key},
    files::Reference,
    rows::{
        self, Item, Part, RENEWAL, Register,
        cbor::{self, Pair, UNDEFINED},
    },
};

impl FieldWriter<'_> {
    /// Sets the whole value, because this replica has given the field another type since.
    pub(super) fn set_from_base(
        &self,
        base: &Base<'_>,
        given: &[Pair<'_>],
        changes: &mut Changes,
    ) -> Result<(), CommandError> {
        match self.change.operation {
            // The additions of the same save have written the set.
            FieldOperation::Remove(_) => return Ok(()),
            FieldOperation::Add(_) => return self.set(&cbor::encode_set(&base.items), changes),
            _ => {}
        }
        let unchanged = base.items.iter().filter(|(name, _)| value_of(given, name).is_none());
        let mut properties = Vec::from_iter(unchanged.chain(given).copied());
        properties.retain(|(_, value)| *value != UNDEFINED);
        properties.sort_unstable();
        for (name, file) in properties.extract_if(.., |(_, value)| Reference::parse(value).is_some()) {
            changes.put(item_key(self.row, &self.change.field, Item::Property, name)?, file);
        }
        self.set(&cbor::encode_map(&properties), changes)
    }

    /// Returns the key for a property that is a fill, or that names its value in the base.
    ///
    /// A concurrent object that only keeps that value is then no conflict, even if it has arrived
    /// first. A property with a digest gets no second one, or each save would add a key.
    pub(super) fn key_by_base(
        &self,
        base: &Base<'_>,
        register: &Register<'_>,
        key: &Key,
        (name, value): Pair<'_>,
    ) -> Option<Key> {
        let before = value_of(&base.items, name).filter(|_| base.kind == Item::Property)?;
        let has_digest = |entry: &&Entry| match rows::is_of_pin(entry) {
            // A concurrent object has replaced the item that had this digest.
            true => !self.has_seen(entry) && !rows::holds(entry, RENEWAL),
            false => self.has_seen(entry) && !self.row.digest_of(&entry.key).is_empty(),
        };
        let is_named = match before == UNDEFINED {
            true => value == rows::FILL,
            false => !register.entries.iter().any(has_digest),
        };
        is_named.then(|| self.row.with_digest(key, &rows::digest(before)))
    }

    /// Stores the items of an object or a set that the given ones leave as they are.
    pub(super) fn write_rest(&self, kind: Item, items: &[Pair<'_>], given: &[Pair<'_>], changes: &mut Changes) {
        let is_kept =
            |(name, value): &Pair<'_>| *value != UNDEFINED && value_of(given, name).is_none_or(|other| other == *value);
        let rest = rows::rest_of(kind, items.iter().copied().filter(is_kept));
        let earlier = self.field.entries_of(Part::Rest);
        changes.remove(earlier.filter(|entry| self.writer.could_see(&entry.dot)));
        changes.put(self.row.rest(&self.change.field), &rest);
    }
}
