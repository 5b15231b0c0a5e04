//! Tests that no frame occupies a replica's thread for long, regardless of its contents. The work
//! of a turn is counted, not timed.

use std::{cell::Cell, sync::Arc};

use gossipstore_core::{
    budget::Budget,
    causality::{Dots, EntryRef, Equivocation, Frontier, Key, VersionVector},
    id::{AuthorId, Dot},
    mutation::Mutated,
    store::Store,
    sync::{AnswerOptions, Outgoing, Source},
    wire::{LiveBlock, LiveDots, SampleRate, Tag},
};

use crate::support::{Driver, put};

/// A store that counts how often a session searches for live events.
struct Counted<'a> {
    store: &'a Store,
    looks: Cell<usize>,
}

impl Source for Counted<'_> {
    fn vector(&self) -> &VersionVector {
        self.store.vector()
    }

    fn frontier(&self) -> &Frontier {
        self.store.frontier()
    }

    fn contents(&self) -> u64 {
        self.store.contents()
    }

    fn forks(&self) -> impl Iterator<Item = &Equivocation> {
        self.store.equivocations()
    }

    fn live(&self, author: AuthorId, after: u64, upto: u64) -> impl Iterator<Item = EntryRef<'_>> {
        self.looks.set(self.looks.get() + 1);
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
        self.store.key_of(dot).cloned()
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
    let manner = AnswerOptions {
        spell: false,
        audit: false,
        event_bytes_max: 60_000,
        leaves_bytes_max: 60_000,
        salt: 1,
        share: SampleRate::default(),
        mutated: Mutated::default(),
    };
    let sets = (LiveDots::default(), lost);
    let mut answer = Outgoing::new(Tag(1), Arc::clone(&vector), sets, vector, manner);
    let source = Counted {
        store,
        looks: Cell::new(0),
    };
    let (mut turns, mut frames) = (0, Vec::new());
    loop {
        let looks = source.looks.get();
        let is_over = answer.fill(&source, &mut frames, 10, &mut Budget::of(100));
        let looked = source.looks.get() - looks;
        assert!(looked <= 101, "{looked} searches in a turn limited to 100");
        turns += 1;
        if is_over {
            break;
        }
    }
    assert!(turns > 20, "{turns} turns");
}
