//! Tests of opening a replica from its disk. The replica is the same as before, or an error names
//! the damage. Each case damages one history in one way.

use gossipstore_core::{
    causality::{Entry, Frontier, Tip},
    disk::{DiskError, DiskReader},
    id::{AuthorId, Dot, TxnHash},
    limits::{DOT_NUMBER_MAX, KEY_BYTES_MAX},
    replica::{Key, Kind, Opener, OpeningError, Replica, Scan, Value, Write},
    store::{Batch, LoadError},
    testing::reopen,
    wire::WireError,
};

use crate::support::{
    Driver, config, connect, settle,
    stored::{Records, SMALL, StoredReplica, put, store},
};

/// Writes one key, then another, then the first one again. Returns the replica and its batches.
fn written() -> (Driver, Vec<Batch>) {
    let mut driver = Driver::new(1);
    driver.set("a", "1");
    driver.set("b", "2");
    driver.set("a", "3");
    let batches = driver.batches.clone();
    (driver, batches)
}

#[test]
fn opens_the_replica_that_was_stored() {
    let (driver, batches) = written();
    let reopened = reopen(config(2), driver.now, batches).expect("an undamaged disk");
    assert_eq!(reopened.digest(), driver.replica.digest());
    assert!(reopened.live_dots().eq(driver.replica.live_dots()));
    assert_eq!(reopened.frontier(), driver.replica.frontier());
}

/// A kind of damage: its name, its effect on the batches, and the expected error.
type Case = (&'static str, fn(&mut [Batch]), OpeningError);

/// An event that no replica has made.
const UNKNOWN: Dot = Dot::new(AuthorId([7; 16]), 1);

#[test]
fn names_the_damage_in_stored_batches() {
    let (driver, intact) = written();
    let author = driver.replica.author().expect("it has written");
    let dot = |n| Dot::new(author, n);
    let damaged = |error| {
        OpeningError::Disk(DiskError::Damaged {
            kind: "commit",
            error: Some(error),
        })
    };
    let cases: [Case; 9] = [
        (
            "batches in the wrong order",
            |batches| batches.reverse(),
            LoadError::NotRemoved(dot(1)).into(),
        ),
        (
            "a missing vector",
            |batches| batches[2].vector.clear(),
            LoadError::NotCovered(dot(3)).into(),
        ),
        (
            "a removal of an unknown event",
            |batches| batches[2].entries[0].removes = [UNKNOWN].into(),
            LoadError::NotCovered(UNKNOWN).into(),
        ),
        (
            "a frontier beyond the vector",
            |batches| {
                batches[2].frontier = Frontier::new([Tip {
                    dot: UNKNOWN,
                    hash: TxnHash([1; 16]),
                }]);
            },
            LoadError::NotCovered(UNKNOWN).into(),
        ),
        (
            "a dot number above the limit",
            |batches| batches[0].vector[0].1 = DOT_NUMBER_MAX + 1,
            LoadError::DotNumber(dot(DOT_NUMBER_MAX + 1)).into(),
        ),
        (
            "an event that removes itself",
            |batches| batches[0].entries[0].removes = [batches[0].entries[0].dot].into(),
            damaged(WireError::OutOfRange("removed dot")),
        ),
        (
            "an empty key",
            |batches| batches[0].entries[0].key = Key::from(""),
            damaged(WireError::OutOfRange("length of a key")),
        ),
        (
            "a key above the size limit",
            |batches| batches[0].entries[0].key = Key::from("k".repeat(KEY_BYTES_MAX + 1)),
            damaged(WireError::TooLong {
                field: "key",
                length: KEY_BYTES_MAX as u64 + 1,
                max: KEY_BYTES_MAX as u64,
            }),
        ),
        (
            "a counter that is not an integer",
            |batches| {
                let entry = &mut batches[0].entries[0];
                entry.kind = Kind::Counter;
                entry.value = Value::from(&b"one"[..]).into();
            },
            damaged(WireError::CounterNotInteger(dot(1))),
        ),
    ];
    for (name, damage, error) in cases {
        let mut batches = intact.clone();
        damage(&mut batches);
        let opened = reopen(config(2), driver.now, batches).map(|replica| replica.len());
        assert_eq!(opened, Err(error), "{name}");
    }
}

#[test]
fn refuses_pages_that_contain_an_event_twice() {
    // Both replicas write the same keys as the same author, but in opposite orders.
    let records = |keys: &mut dyn Iterator<Item = u8>| -> Records {
        let mut stored = StoredReplica::new(SMALL);
        keys.for_each(|key| stored.transact([put(format!("{key:02}"), vec![key])]));
        stored.settle();
        stored.records
    };
    let mut mixed = records(&mut (0..20));
    let (last, page) = records(&mut (0..20).rev()).pop_last().expect("there are pages");
    assert!(mixed.insert(last, page).is_some(), "both disks have the same pages");
    let opener = Opener::new(config(2), Driver::new(2).now, DiskReader::new(store(), SMALL));
    let error = opener
        .open_all(mixed)
        .map(|_| ())
        .expect_err("two pages name the same events");
    assert!(
        matches!(error, OpeningError::Replica(LoadError::Duplicate(_))),
        "{error}"
    );
}

/// Returns the complete state of a replica as one batch.
fn state(replica: &Replica) -> Batch {
    let all = Scan::default();
    let store = replica.store();
    let entries = store.entries(&all).map(Entry::from);
    Batch {
        hollowed: Vec::new(),
        relay_ahead_ms: None,
        roster: None,
        backlog: None,
        sync_points: None,
        is_reset: false,
        restored: Vec::new(),
        entries: entries.collect(),
        removed: Vec::new(),
        records: store.records_since(0).collect(),
        vector: store.vector().iter().collect(),
        frontier: store.frontier().clone(),
        forks: store.equivocations().copied().collect(),
        own_authors: store.own_authors().iter().collect(),
        request: None,
        refusals: Vec::new(),
        totals: store.totals(),
    }
}

#[test]
fn opens_a_store_with_conflicts_counters_and_removals() {
    let [mut a, mut b] = [Driver::new(1), Driver::new(2)];
    for n in 0..200 {
        let key = format!("key {}", n % 70);
        a.set(&key, &n.to_string());
        b.set(&format!("key {}", n % 50), &n.to_string());
        if n % 7 == 0 {
            a.delete(&key);
        }
    }
    for driver in [&mut a, &mut b] {
        let add = Write::Add {
            key: Key::from("counter"),
            amount: 5,
        };
        driver.transact([add]).expect("a counter");
    }
    connect(&mut a, &mut b);
    settle(&mut a, &mut b);
    let reopened = reopen(config(2), a.now, [state(&a.replica)]).expect("an undamaged disk");
    assert_eq!(reopened.digest(), a.replica.digest());
    assert_eq!(reopened.store().totals(), a.replica.store().totals());
    assert_eq!(state(&reopened).entries, state(&a.replica).entries);
    assert_eq!(reopened.get("counter"), a.replica.get("counter"));
    assert!(reopened.store().records_pushed() > 20);
    let conflicts = |replica: &Replica| {
        let all = Scan::default();
        replica.scan(&all).filter(|item| item.siblings > 1).count()
    };
    assert!(conflicts(&reopened) > 20);
    assert_eq!(conflicts(&reopened), conflicts(&a.replica));
}
