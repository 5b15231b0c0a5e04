//! A working copy of the entries of one row or plain key.

use alloc::vec::Vec;

use crate::{
    causality::{Dots, Entry, Key, Kind, StoredValue, VersionVector},
    id::{AuthorId, Dot},
    limits::DOT_NUMBER_MAX,
    ordered, rows,
    store::Store,
    time::{Hlc, Timestamp},
};

/// The timestamp of new entries in a draft. They rank above all others, as they will when they are
/// committed.
pub(super) const NOW: Hlc = Hlc(u64::MAX);

/// The replica that writes.
#[derive(Clone, Copy)]
pub(in crate::replica) struct Writer<'a> {
    pub(in crate::replica) store: &'a Store,
    pub(in crate::replica) author: AuthorId,
    /// The events that were visible when the command arrived, if a merge has ended since.
    pub(in crate::replica) visible: Option<&'a VersionVector>,
    /// The expiry of the present operation's value, if it has one.
    pub(in crate::replica) expires: Option<Timestamp>,
}

impl Writer<'_> {
    /// Returns whether this replica wrote an entry, in this opening or an earlier one.
    pub(super) fn owns(&self, entry: &Entry) -> bool {
        is_new(entry) || self.store.own_authors().contains(&entry.dot.author)
    }

    /// Returns whether the caller could have read an entry.
    pub(super) fn could_see(&self, entry: &Entry) -> bool {
        self.visible.is_none_or(|visible| visible.covers(&entry.dot)) || self.owns(entry)
    }

    /// Returns the sibling that a read has shown to the caller. `None` if that is not known,
    /// because a merge has changed the key since.
    pub(super) fn winner<'a>(&self, siblings: &'a [Entry]) -> Option<&'a Entry> {
        let winner = siblings.iter().find(|entry| !rows::is_marker(entry));
        winner.filter(|_| siblings.iter().all(|entry| self.could_see(entry)))
    }
}

/// Returns whether an entry of a draft is not in the store.
pub(super) fn is_new(entry: &Entry) -> bool {
    entry.dot.n > DOT_NUMBER_MAX
}

/// The changes of one operation. They are collected first, so that an operation that fails changes
/// nothing.
#[derive(Default)]
pub(super) struct Changes {
    removes: Vec<Dot>,
    puts: Vec<Entry>,
}

impl Changes {
    pub(super) fn remove<'a>(&mut self, entries: impl IntoIterator<Item = &'a Entry>) {
        self.removes.extend(entries.into_iter().map(|entry| entry.dot));
    }

    pub(super) fn put(&mut self, key: Key, value: &[u8]) {
        self.put_as(key, StoredValue::Loaded(value.into()), Kind::Value, NOW, None);
    }

    pub(super) fn put_as(&mut self, key: Key, value: StoredValue, kind: Kind, hlc: Hlc, expires: Option<Timestamp>) {
        self.puts.push(Entry {
            dot: Dot::default(),
            key,
            value,
            kind,
            expires,
            hlc,
            removes: Dots::default(),
            deferred: false,
        });
    }

    pub(super) fn puts(&self) -> &[Entry] {
        &self.puts
    }

    pub(super) fn removes(&self) -> usize {
        self.removes.len()
    }
}

/// The entries of a row or key after the operations so far.
#[derive(Clone, Default)]
pub(super) struct Draft {
    /// By key, and the winner of each key first.
    pub(super) entries: Vec<Entry>,
    /// The entries of the store that the operations have removed.
    pub(super) removed: Vec<Entry>,
    /// Whether the entries are those of a backup, each with its own expiry.
    pub(super) is_restored: bool,
    /// How many entries the operations have added.
    added: u64,
}

impl Draft {
    pub(super) fn new(entries: Vec<Entry>) -> Self {
        Self {
            entries,
            ..Self::default()
        }
    }

    pub(super) fn apply(&mut self, Changes { mut removes, puts }: Changes) {
        ordered::sort(&mut removes);
        let removed = self
            .entries
            .extract_if(.., |entry| removes.binary_search(&entry.dot).is_ok());
        self.removed.extend(removed.filter(|entry| !is_new(entry)));
        let mut puts: Vec<Entry> = puts.into_iter().map(|entry| self.with_new_dot(entry)).collect();
        ordered::sort_by(&mut puts, rows::rank_order);
        // Both lists are sorted, so one pass merges them.
        let mut kept = core::mem::take(&mut self.entries).into_iter().peekable();
        for put in puts {
            self.entries.extend(core::iter::from_fn(|| {
                kept.next_if(|entry| rows::rank_order(entry, &put))
            }));
            self.entries.push(put);
        }
        self.entries.extend(kept);
    }

    /// Gives an entry a dot that no event has. It is replaced when the draft is committed.
    fn with_new_dot(&mut self, entry: Entry) -> Entry {
        self.added += 1;
        let dot = Dot::new(AuthorId([u8::MAX; 16]), DOT_NUMBER_MAX + self.added);
        Entry { dot, ..entry }
    }

    /// Returns the siblings of a key.
    pub(super) fn siblings(&self, key: &str) -> &[Entry] {
        rows::siblings_in(&self.entries, key)
    }

    /// Iterates over the entries that the operations have added.
    pub(super) fn added(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter().filter(|entry| is_new(entry))
    }
}
