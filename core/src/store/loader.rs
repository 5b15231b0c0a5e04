//! Filling an empty store with the entries of a disk.
//!
//! There are no readers while a store is loading, so no changes are collected for subscribers or
//! storage. Loading takes about half of the time of a step.
//!
//! The decoder of the disk checks each event alone. The events are checked against each other here,
//! because another program may have written the records.

use alloc::vec::Vec;

use super::{OwnAuthors, Store, authors::CompactDot, pages::State};
use crate::{
    budget::Budget,
    causality::{Dots, END_EXPIRY, Entry, Equivocation, Frontier, Key, Value, VersionVector},
    id::Dot,
    limits::DOT_NUMBER_MAX,
};

/// Why the events on a disk are not the contents of a store. The remedy is to open an empty store
/// and to fetch the data from peers.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError {
    /// The event number of a dot is out of range.
    #[error("the event number of {0} is out of range")]
    DotNumber(Dot),
    /// The version vector does not cover an event that is stored, removed or in the frontier. The
    /// vector is too old, or an update of it was lost.
    #[error("{0} is stored but not covered by the version vector")]
    NotCovered(Dot),
    /// An event is stored twice.
    #[error("{0} is stored twice")]
    Duplicate(Dot),
    /// An entry is live although a stored event removes it. The removal was lost.
    #[error("{0} is live although a stored event removes it")]
    NotRemoved(Dot),
}

/// A store that is being filled. Loading can be interrupted and continued.
#[derive(Debug)]
pub struct Loader {
    store: Store,
    /// An entry of each key that has several.
    keys_with_siblings: Vec<CompactDot>,
    /// The dots that stored events remove. None of them may be live.
    removed: Vec<Dot>,
}

impl Loader {
    /// Begins to fill an empty store.
    pub fn new(store: Store) -> Self {
        debug_assert!(store.vector.is_empty(), "a store is filled once");
        Self {
            store,
            keys_with_siblings: Vec::new(),
            removed: Vec::new(),
        }
    }

    /// Adds a live entry. `persisted` says whether its value can be read from the disk again, which
    /// is not so if only the journal has it. `vector` is the version vector of the disk. Adding
    /// entries in key order is fastest.
    ///
    /// # Errors
    /// If the entry contradicts the version vector or an earlier entry.
    pub fn add_entry(&mut self, entry: &Entry, persisted: bool, vector: &VersionVector) -> Result<(), LoadError> {
        self.check_event(&entry.dot, &entry.removes, vector)?;
        let store = &mut self.store;
        if store.find(&entry.dot).is_some() {
            return Err(LoadError::Duplicate(entry.dot));
        }
        let slot = store.insert(entry, State::Live, persisted);
        let mut others = store.pages.siblings(slot).filter(|other| other.slot != slot);
        match (others.next(), others.next()) {
            // Readers never see the end of a count.
            (None, _) if entry.expires == Some(END_EXPIRY) => {}
            (None, _) => store.totals.add(&entry.key, &entry.value),
            // `finish` adds the size of keys with several entries, because it depends on the
            // winner.
            (Some(only), None) => {
                if !store.is_end(&only) {
                    store.totals.subtract(&entry.key, &only.value);
                }
                self.keys_with_siblings.push(only.dot());
            }
            (Some(_), Some(_)) => {}
        }
        store.evict(&mut Budget::unlimited());
        Ok(())
    }

    /// Counts so many bytes of the caller towards the limit of the values, until the store is
    /// loaded. A wasm memory never shrinks, so its peak matters.
    pub fn reserve(&mut self, bytes: u64) {
        self.store.value_cache.reserve(bytes);
    }

    /// Adds the value of an entry. It is ignored if the entry has one or if its hash differs.
    pub fn supply(&mut self, dot: &Dot, value: Value) {
        self.store.supply(dot, value);
    }

    /// Adds the record of a dead event. The oldest must come first.
    ///
    /// # Errors
    /// If the version vector of the disk does not cover the event.
    pub fn add_record(&mut self, dot: &Dot, removes: &Dots, vector: &VersionVector) -> Result<(), LoadError> {
        self.check_event(dot, removes, vector)?;
        self.store.push_record(dot, removes);
        Ok(())
    }

    /// Checks that up to `budget` removed dots are not live. Call it after all entries and records
    /// are added. Returns whether all dots are checked.
    ///
    /// # Errors
    /// [`LoadError::NotRemoved`] if one of them is live.
    pub fn check(&mut self, budget: &mut Budget) -> Result<bool, LoadError> {
        while budget.spend(1) {
            match self.removed.pop() {
                Some(dot) if self.store.find(&dot).is_some() => return Err(LoadError::NotRemoved(dot)),
                Some(_) => {}
                None => return Ok(true),
            }
        }
        Ok(false)
    }

    /// Returns the store. Call it after [`Self::check`] has returned `true`.
    ///
    /// # Errors
    /// If the version vector is invalid or does not cover the frontier.
    pub fn finish(
        self,
        vector: VersionVector,
        frontier: Frontier,
        forks: Vec<Equivocation>,
        own_authors: OwnAuthors,
    ) -> Result<Store, LoadError> {
        debug_assert_eq!(self.removed.len(), 0, "some removed dots are not checked");
        vector
            .iter()
            .try_for_each(|(author, n)| check_number(&Dot::new(author, n)))?;
        frontier.dots().try_for_each(|dot| check_covered(&dot, &vector))?;
        let Self {
            mut store,
            keys_with_siblings,
            ..
        } = self;
        for dot in keys_with_siblings {
            let entry = store.listed(dot);
            let (key, siblings) = (Key::from(entry.key()), store.pages.siblings(entry.slot));
            let (view, sum) = store.key_view(siblings.clone(), false);
            if store.is_crowded(siblings) {
                store.crowded.push(key.clone());
            }
            if let Some(winner) = &view.winner {
                store.totals.add(&key, &winner.value);
            }
            if let Some(sum) = sum {
                store.sums.insert(key, sum);
            }
        }
        store.value_cache.reserve(0);
        store.vector = vector;
        store.frontier = frontier;
        // Also those without live entries: their deletes may have lost all other copies.
        store.own_authors = own_authors;
        store.forks = forks.into_iter().map(|fork| (fork.dot.author, fork)).collect();
        Ok(store)
    }

    fn check_event(&mut self, dot: &Dot, removes: &Dots, vector: &VersionVector) -> Result<(), LoadError> {
        check_covered(dot, vector)?;
        removes.iter().try_for_each(|dot| check_covered(dot, vector))?;
        self.removed.extend(removes.iter());
        Ok(())
    }
}

fn check_covered(dot: &Dot, vector: &VersionVector) -> Result<(), LoadError> {
    check_number(dot)?;
    if vector.covers(dot) {
        Ok(())
    } else {
        Err(LoadError::NotCovered(*dot))
    }
}

fn check_number(dot: &Dot) -> Result<(), LoadError> {
    if (1..=DOT_NUMBER_MAX).contains(&dot.n) {
        Ok(())
    } else {
        Err(LoadError::DotNumber(*dot))
    }
}
