//! A working copy of the entries of one row or plain key.

use alloc::vec::Vec;

use super::causal_view::{CausalView, is_read_with};
use crate::{
    causality::{Dots, Entry, Key, Kind, StoredValue, Value},
    id::{AuthorId, Dot, MemberId},
    limits::DOT_NUMBER_MAX,
    ordered::OrderedMap,
    rows::{self, RowKey},
    store::Store,
    time::{Hlc, Timestamp},
};

/// The replica that writes.
#[derive(Clone, Copy)]
pub(in crate::replica) struct Writer<'a> {
    pub(super) store: &'a Store,
    pub(super) author: AuthorId,
    /// The state when the command arrived, if events of others may have become visible since.
    pub(super) view: Option<&'a CausalView>,
    /// The expiry of the present operation's value, if it has one.
    pub(super) expires: Option<Timestamp>,
    /// See [`WriteBatch::may_prune`](super::WriteBatch::may_prune).
    pub(super) may_prune: bool,
}

impl<'a> Writer<'a> {
    pub(in crate::replica) fn new(store: &'a Store, author: AuthorId, view: Option<&'a CausalView>) -> Self {
        Self {
            store,
            author,
            view,
            expires: None,
            may_prune: false,
        }
    }

    /// Returns the author's last event before this batch. Its number is 0 if there is none.
    pub(super) fn last_event(&self) -> Dot {
        Dot::new(self.author, self.store.vector().get(&self.author))
    }

    /// Returns whether this replica wrote an entry, in this opening or an earlier one.
    pub(super) fn owns(&self, entry: &Entry) -> bool {
        self.has_written(&entry.dot)
    }

    /// Returns whether the caller could have read an entry.
    pub(in crate::replica) fn could_see(&self, dot: &Dot) -> bool {
        self.view.is_none_or(|view| view.covers(dot)) || self.has_written(dot)
    }

    /// Selects the entries that a plain read has returned to the caller, given the present winner.
    pub(super) fn has_read(&self, winner: Option<&Entry>) -> impl Fn(&Entry) -> bool {
        move |entry| {
            self.view
                .map_or_else(|| is_read_with(winner, entry), |view| view.is_winner(&entry.dot))
        }
    }

    /// Like [`Self::owns`], for a dot.
    pub(super) fn has_written(&self, dot: &Dot) -> bool {
        dot.n > DOT_NUMBER_MAX || self.store.own_authors().contains(&dot.author)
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
    /// The new entries, which get their timestamp from the draft.
    puts: Vec<Entry>,
    /// The copies of earlier entries, which keep theirs.
    copies: Vec<Entry>,
}

impl Changes {
    pub(super) fn remove<'a>(&mut self, entries: impl IntoIterator<Item = &'a Entry>) {
        self.removes.extend(entries.into_iter().map(|entry| entry.dot));
    }

    pub(super) fn put(&mut self, key: Key, value: &[u8]) {
        self.put_as(key, StoredValue::Loaded(value.into()), Kind::Value, None);
    }

    pub(super) fn put_as(&mut self, key: Key, value: StoredValue, kind: Kind, expires: Option<Timestamp>) {
        self.puts.push(Entry {
            kind,
            expires,
            ..unwritten_entry(key, value, Hlc::default())
        });
    }

    /// Puts an entry that names the dots which it removes itself.
    pub(super) fn put_entry(&mut self, entry: Entry) {
        self.puts.push(entry);
    }

    /// Puts entries back, given the highest rank first.
    pub(super) fn put_copies(&mut self, entries: &[Entry]) {
        // Backwards, because of entries with one timestamp the later one has the higher rank.
        self.copies.extend(entries.iter().rev().map(|entry| Entry {
            // The draft takes the author of the original from it.
            dot: entry.dot,
            expires: entry.expires,
            kind: entry.kind,
            removes: entry.revived().map_or_default(|_| entry.removes.clone()),
            ..unwritten_entry(entry.key.clone(), entry.value.clone(), entry.hlc)
        }));
    }

    pub(super) fn puts(&self) -> &[Entry] {
        &self.puts
    }

    pub(super) fn removes(&self) -> &[Dot] {
        &self.removes
    }
}

/// Returns an entry that no event has written yet.
pub(in crate::replica) fn unwritten_entry(key: Key, value: StoredValue, hlc: Hlc) -> Entry {
    Entry {
        dot: Dot::default(),
        key,
        value,
        kind: Kind::Value,
        expires: None,
        hlc,
        removes: Dots::default(),
        deferred: false,
    }
}

/// The entries of a row or key after the operations so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Draft {
    /// The plain key, or the key of the head.
    pub(super) unit: Key,
    /// By key, and the winner of each key first.
    pub(super) entries: Vec<Entry>,
    /// The expired entries.
    pub(super) hidden: Vec<Entry>,
    /// The entries of the store that the operations have removed.
    pub(super) removed: Vec<Entry>,
    /// The ends of counts that a write by an outdated context has yet to put.
    pub(super) ends: Vec<Entry>,
    /// The other lists have the values of these in their predecessors.
    pub(super) successors: Successors,
    /// The notes of a row's copies. The other lists lack them.
    pub(super) notes: Vec<Entry>,
    /// The members that have written the originals of the new copies, by their timestamps.
    pub(super) original_authors: Vec<(Hlc, MemberId)>,
    /// Whether the entries are those of a backup, each with its own expiry.
    pub(super) is_restored: bool,
    /// The timestamp of new entries: that of the transaction, unless the row or key has later
    /// entries. So a new value wins over its siblings, whichever clock has dated those.
    pub(super) hlc: Hlc,
    /// How many entries the operations have added.
    added: u64,
}

/// The successors of a draft.
#[derive(Clone, Debug, Default)]
pub(super) struct Successors {
    /// Those in the store, sorted by key.
    pub(super) stored: Vec<Entry>,
    /// The entries that need a new one, because they have got values back.
    pub(super) refilled: Vec<Dot>,
    /// Whether all fields and values are pruned.
    pub(super) is_swept: bool,
}

impl Draft {
    /// Copies the entries of a plain key, or of the row with this head, for a transaction with the
    /// timestamp `hlc`. `values` has evicted values.
    pub(super) fn read(store: &Store, unit: &Key, hlc: Hlc, values: &OrderedMap<Dot, Value>) -> Self {
        let load = |mut entry: Entry| {
            // An entry may have become hollow since its value was read.
            if let Some(value) = values.get(&entry.dot).filter(|_| entry.value.loaded().is_none()) {
                entry.value = Value::clone(value).into();
            }
            entry
        };
        let (mut successors, mut notes) = (Successors::default(), Vec::new());
        let (hidden, entries): (Vec<_>, Vec<_>) = match RowKey::of(unit) {
            Some(row) => {
                let mut entries = Vec::from_iter(rows::live_entries(store, &row).into_iter().map(load));
                successors.stored = rows::fold(&mut entries);
                notes.extend(entries.extract_if(.., |entry| rows::is_note(&row, entry)));
                (rows::take_expired(&row, &mut entries, store.hidden_until()), entries)
            }
            None => store
                .live_siblings(unit)
                .map(|entry| load(entry.into()))
                .partition(|entry| store.is_expired(entry.expires)),
        };
        Self {
            unit: unit.clone(),
            hlc: later_than(entries.iter().chain(&hidden), hlc),
            entries,
            hidden,
            successors,
            notes,
            ..Self::default()
        }
    }

    pub(super) fn apply(
        &mut self,
        Changes {
            mut removes,
            mut puts,
            copies,
        }: Changes,
    ) {
        self.hlc = later_than(&copies, self.hlc);
        puts.iter_mut().for_each(|put| put.hlc = self.hlc);
        let originals = copies.iter().filter(|copy| !is_new(copy));
        let authors = originals.map(|copy| (copy.hlc, rows::author_of(copy, &self.notes)));
        self.original_authors.extend(authors);
        puts.extend(copies);
        removes.sort_unstable();
        // Most drafts have one entry, and a batch may have 65,536 drafts.
        if self.removed.is_empty() {
            self.removed.reserve_exact(removes.len());
        }
        for entries in [&mut self.entries, &mut self.hidden] {
            let removed = entries.extract_if(.., |entry| removes.binary_search(&entry.dot).is_ok());
            self.removed.extend(removed.filter(|entry| !is_new(entry)));
        }
        for put in &mut puts {
            // No event has this dot. It is replaced when the draft is committed.
            self.added += 1;
            put.dot = Dot::new(AuthorId([u8::MAX; 16]), DOT_NUMBER_MAX + self.added);
        }
        puts.sort_unstable_by(rows::rank_order);
        // Both lists are sorted, so one pass merges them.
        let merged = Vec::with_capacity(self.entries.len() + puts.len());
        let mut kept = core::mem::replace(&mut self.entries, merged).into_iter().peekable();
        for put in puts {
            while let Some(entry) = kept.next_if(|entry| rows::rank_order(entry, &put).is_lt()) {
                self.entries.push(entry);
            }
            self.entries.push(put);
        }
        self.entries.extend(kept);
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

/// Returns the first timestamp from `hlc` on that is later than these entries.
pub(in crate::replica) fn later_than<'a>(entries: impl IntoIterator<Item = &'a Entry>, hlc: Hlc) -> Hlc {
    let later = entries.into_iter().map(|entry| Hlc(entry.hlc.0.saturating_add(1)));
    later.fold(hlc, Hlc::max)
}
