//! Registers: the concurrent values of a field as a whole, or of one of its items (PROTOCOL.md,
//! "Reading a row").
//!
//! A write removes the entries that it replaces. But some values are *embedded* in an entry that
//! has to stay: an initial value in a head, and a property in the whole value of an object. The key
//! of a write therefore has a *digest* of the embedded value that it replaces. An embedded value
//! that no key names was written concurrently, and is in conflict with the entries.

use alloc::{borrow::Cow, string::String, vec::Vec};
use core::cmp::Reverse;

use super::{RowKey, Total, Unreadable, cbor, digest, is_delete_marker, pruned::Unwrapped, released};
use crate::causality::{Entry, first_occurrences};

/// The value of a *trace*: `null` with the tag 130. It tells an undo that the item was deleted.
pub(crate) const TRACE: &[u8] = &[0xd8, 130, 0xf6];

/// The value of a *pin*: `null` with the tag 131. It makes the digest of its key void for the
/// object with the same timestamp. That object has the value anew, unseen by any entry with this
/// digest.
pub(crate) const PIN: &[u8] = &[0xd8, 131, 0xf6];

/// The value of a *reminder*: `null` with the tag 132. It takes the place of a pin if the object
/// lacks that value, so that a later object with the value gets a pin.
pub(crate) const REMINDER: &[u8] = &[0xd8, 132, 0xf6];

/// The value of a *renewal*: `null` with the tag 133. It counts as a pin while its key has one. An
/// object gets it if it only keeps a pinned property of its predecessor.
pub(crate) const RENEWAL: &[u8] = &[0xd8, 133, 0xf6];

/// The value of a *fill*: 0, under the digest of `undefined`. An untouched input may have read it
/// for a missing property, so it gives way to any other value.
pub(crate) const FILL: &[u8] = &[0];

/// An encoded value, and the entry that holds it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Candidate<'a> {
    pub(crate) value: &'a [u8],
    /// The digest of the complete value, if this one is pruned.
    pub(super) origin: Option<&'a str>,
    pub(crate) entry: &'a Entry,
    /// Whether it is embedded, and gives way to any entry without a digest. That holds for seeds,
    /// defaults and the elements of a set.
    pub(crate) is_weak: bool,
}

/// A multi-value register.
pub(crate) struct Register<'a> {
    row: &'a RowKey,
    /// The entries under all its keys, the highest rank first.
    pub(crate) entries: Vec<&'a Entry>,
    /// The embedded values, whether they are replaced or not, the highest rank first.
    pub(crate) embedded: Vec<Candidate<'a>>,
}

impl<'a> Register<'a> {
    /// Takes the entries of one register, in any order.
    pub(crate) fn new(row: &'a RowKey, mut entries: Vec<&'a Entry>) -> Self {
        entries.sort_unstable_by_key(|&entry| Reverse(rank(entry)));
        Self {
            row,
            entries,
            embedded: Vec::new(),
        }
    }

    /// Finds the register with this key among entries that are sorted by key.
    pub(crate) fn find(row: &'a RowKey, entries: &'a [Entry], key: &str) -> Self {
        let is_member = |entry: &&Entry| row.register_of(&entry.key) == key;
        // A property of version 1 lacks the last separator.
        let first = key.strip_suffix('\0').unwrap_or(key);
        // The keys of a property whose name contains U+0000 may lie between those of another.
        let is_near =
            |entry: &&Entry| is_member(entry) || first != key && (entry.key == *first || entry.key.starts_with(key));
        let rest = &entries[entries.partition_point(|entry| entry.key.as_str() < first)..];
        Self::new(row, rest.iter().take_while(is_near).filter(is_member).collect())
    }

    /// Returns the registers of some entries, in the order of their keys.
    pub(crate) fn all(row: &'a RowKey, entries: impl Iterator<Item = &'a Entry>) -> Vec<Self> {
        let mut keyed = Vec::from_iter(entries.map(|entry| (row.register_of(&entry.key), entry)));
        keyed.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        let groups = keyed.chunk_by(|(one, _), (other, _)| one == other);
        let registers = groups.map(|group| Self::new(row, group.iter().map(|(_, entry)| *entry).collect()));
        registers.collect()
    }

    /// Returns the different values, the winner first. A value wins over a concurrent removal.
    pub(crate) fn values(&self) -> Result<Vec<Candidate<'a>>, Unreadable> {
        let mut values = self.unreplaced();
        let embedded_count = values.len();
        for entry in self.entries.iter().filter(|entry| !is_marker(entry)) {
            let value = entry.value.loaded().ok_or(Unreadable::ValueLost)?;
            if !cbor::is_item(value) {
                return Err(Unreadable::Malformed);
            }
            values.push(Candidate::new(value, entry, false));
        }
        if values.len() > 1 && values.iter().any(|one| !is_fill(self.row, one.entry)) {
            values.retain(|one| !is_fill(self.row, one.entry));
        }
        if embedded_count > 0 && values.len() > embedded_count {
            values.sort_by_key(|value| Reverse(rank(value.entry)));
        }
        if values.len() > 1 {
            let firsts = if values.iter().any(|one| one.origin.is_some()) {
                let digests = Vec::from_iter(values.iter().map(Candidate::digest));
                first_occurrences(&Vec::from_iter(digests.iter().map(String::as_bytes)))
            } else {
                first_occurrences(&Vec::from_iter(values.iter().map(|one| one.value)))
            };
            values = firsts.into_iter().map(|at| values[at]).collect();
        }
        Ok(values)
    }

    /// Returns the embedded values that no entry has replaced.
    pub(crate) fn unreplaced(&self) -> Vec<Candidate<'a>> {
        let mut embedded = self.embedded.clone();
        if !embedded.is_empty() && self.latest().is_some() {
            let (mut named, mut pinned) = (Vec::new(), Vec::new());
            let mut pin_keys = Vec::from_iter(
                self.entries
                    .iter()
                    .filter(|entry| holds(entry, PIN))
                    .map(|entry| &*entry.key),
            );
            pin_keys.sort_unstable();
            for entry in &self.entries {
                let digest = self.row.digest_of(&entry.key);
                if holds(entry, PIN) || holds(entry, RENEWAL) && pin_keys.binary_search(&&*entry.key).is_ok() {
                    pinned.push((digest, entry.hlc));
                } else if !is_inert(entry) {
                    named.push(digest);
                }
            }
            named.sort_unstable();
            pinned.sort_unstable();
            let bare = self
                .entries
                .iter()
                .find(|entry| released::is_bare_property(self.row, &entry.key));
            embedded.retain(|one| {
                let is_named = |digest: &str| {
                    named.binary_search(&digest).is_ok() && pinned.binary_search(&(digest, one.entry.hlc)).is_err()
                };
                !one.is_weak
                    && !is_named(&one.digest())
                    && !bare.is_some_and(|entry| released::replaces(self.row, entry, one))
            });
        }
        embedded
    }

    /// Returns whether a write is later than an embedded value. Only then may it have seen that. A
    /// value that is merely equal to a replaced one shows again if a delete removes the write.
    pub(super) fn was_set_after(&self, embedded: &Candidate<'_>) -> bool {
        self.latest().is_some_and(|latest| latest.hlc > embedded.entry.hlc)
    }

    /// Returns the first entry that has set the register.
    pub(crate) fn latest(&self) -> Option<&'a Entry> {
        self.entries.iter().copied().find(|entry| !is_inert(entry))
    }

    /// Returns whether the register was set since an earlier moment, given its latest entry then,
    /// if it had any. An undo may have removed that entry and put it back.
    pub(crate) fn was_set_since(&self, earlier: Option<&Entry>) -> bool {
        match earlier {
            Some(earlier) => !self.entries.iter().any(|entry| entry.is_copy_of(earlier)),
            None => self.latest().is_some(),
        }
    }
}

impl<'a> Candidate<'a> {
    /// Takes a value as it is stored.
    pub(crate) fn new(stored: &'a [u8], entry: &'a Entry, is_weak: bool) -> Self {
        let Unwrapped { origin, value } = Unwrapped::of(stored);
        Self {
            value,
            origin,
            entry,
            is_weak,
        }
    }

    /// Returns the value of an entry, if it is in memory.
    pub(crate) fn of(entry: &'a Entry) -> Option<Self> {
        Some(Self::new(entry.value.loaded()?, entry, false))
    }

    /// Returns the text by which a key names this value.
    pub(crate) fn digest(&self) -> String {
        self.unwrapped().digest()
    }

    /// Returns whether two values were equal before they were pruned.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        match self.origin.or(other.origin) {
            Some(_) => self.digest() == other.digest(),
            None => self.value == other.value,
        }
    }

    /// Returns the value for a reader.
    pub(crate) fn shown(&self) -> Cow<'a, [u8]> {
        self.unwrapped().shown()
    }

    fn unwrapped(&self) -> Unwrapped<'a> {
        let Self { origin, value, .. } = *self;
        Unwrapped { origin, value }
    }
}

/// Returns whether an entry has no value: it marks a removal, or is inert.
pub(crate) fn is_marker(entry: &Entry) -> bool {
    holds(entry, cbor::UNDEFINED) || is_inert(entry) || Total::of_marker(&entry.value).is_some()
}

/// Returns whether an entry is a trace, a pin, a reminder, a renewal or the marker of a delete.
/// None replaces an embedded value.
pub(crate) fn is_inert(entry: &Entry) -> bool {
    holds(entry, TRACE) || is_of_pin(entry) || is_delete_marker(entry)
}

/// Returns whether an entry is a pin, a reminder or a renewal.
pub(crate) fn is_of_pin(entry: &Entry) -> bool {
    holds(entry, PIN) || holds(entry, REMINDER) || holds(entry, RENEWAL)
}

/// Returns whether an entry is a [`FILL`].
pub(crate) fn is_fill(row: &RowKey, entry: &Entry) -> bool {
    holds(entry, FILL) && row.digest_of(&entry.key) == digest(cbor::UNDEFINED)
}

/// Returns whether an entry has this value in memory.
pub(crate) fn holds(entry: &Entry, value: &[u8]) -> bool {
    entry.value.loaded().is_some_and(|loaded| **loaded == *value)
}

/// Returns whether an entry wins over another.
pub(crate) fn outranks(one: &Entry, other: &Entry) -> bool {
    rank(one) > rank(other)
}

/// The key comes before the dot, which a copy changes.
fn rank(entry: &Entry) -> impl Ord {
    (entry.hlc, &entry.key, entry.dot)
}
