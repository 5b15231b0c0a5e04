//! Tests that no frame occupies a replica's thread for long, regardless of its contents. The work
//! of a turn is counted, not timed.

use std::{cell::Cell, sync::Arc};

use gossipstore_core::{
    budget::Budget,
    causality::{Dots, EntryRef, Equivocation, Frontier, Key, VersionVector},
    id::{AuthorId, Dot},
    store::Store,
    sync::{AnswerOptions, Outgoing, Source},
    wire::{LiveBlock, LiveDots, SampleRate, Tag},
};

use crate::support::{Driver, put};

/// A store that counts how often a session searches for live events.
struct CountingSource<'a> {
    store: &'a Store,
    searches: Cell<usize>,
}

impl Source for CountingSource<'_> {
    fn vector(&self) -> &VersionVector {
        self.store.vector()
    }

    fn frontier(&self) -> &Frontier {
        self.store.frontier()
    }

    fn content_digest(&self) -> u64 {
        self.store.content_digest()
    }

    fn forks(&self) -> impl Iterator<Item = &Equivocation> {
        self.store.equivocations()
    }

    fn live(&self, author: AuthorId, after: u64, upto: u64) -> impl Iterator<Item = EntryRef<'_>> {
        self.searches.set(self.searches.get() + 1);
        Source::live(self.store, author, after, upto)
    }

    fn record(&self, dot: &Dot) -> Option<Dots> {
        self.store.record(dot)
    }

    fn block_dots(&self) -> u64 {
        self.store.block_dots()
    }

    fn leaves(&self) -> impl Iterator<Item = LiveBlock> {
        Source::leaves(self.store)
    }

    fn key_of(&self, dot: &Dot) -> Option<Key> {
        self.store.key_of(dot).map(Key::from)
    }
}

#[test]
fn an_answer_searches_for_missing_values_within_the_limit_of_its_turn() {
    const PAIRS: usize = 5_000;
    let mut driver = Driver::new(1);
    for at in 0..PAIRS {
        driver.transact([put("overwritten", "1")]).expect("a valid write");
        driver.transact([put(&format!("{at}"), "1")]).expect("a valid write");
    }
    let store = driver.replica.store();
    let author = driver.replica.author().expect("it has written");
    // Every removed event. Between any two of them is a live one.
    let mut lost = LiveDots::default();
    for block in 0..(2 * PAIRS as u64 - 2) / 256 {
        lost.insert(author, block, [0x5555_5555_5555_5555; 4], 0);
    }
    let vector = Arc::new(store.vector().clone());
    let options = AnswerOptions {
        full_keys: false,
        audit: false,
        event_bytes_max: 60_000,
        leaves_bytes_max: 60_000,
        salt: 1,
        sample_rate: SampleRate::default(),
    };
    let sets = (LiveDots::default(), lost);
    let mut answer = Outgoing::new(Tag(1), Arc::clone(&vector), sets, vector, options);
    let source = CountingSource {
        store,
        searches: Cell::new(0),
    };
    let (mut turns, mut frames) = (0, Vec::new());
    loop {
        let before = source.searches.get();
        let is_done = answer.fill(&source, &mut frames, 10, &mut Budget::of(100));
        let searches = source.searches.get() - before;
        assert!(searches <= 101, "{searches} searches in a turn limited to 100");
        turns += 1;
        if is_done {
            break;
        }
    }
    assert!(turns > 20, "{turns} turns");
}
