//! Tests of the storage format. The disk holds the complete replica, takes little more space than
//! the live entries, and reports damage. Each test keeps a replica beside a map of records, and
//! opens the replica again from those records, some of which were altered.

mod damage;
mod fencing;
mod restart;
mod transactions;
mod vectors;

use gossipstore_core::{
    disk::{DiskError, DiskReader, INLINE_BYTES_MAX, PointRead, PointReader, Sizes, StoredMembership, Transaction},
    limits::VALUE_BYTES_MAX,
    membership::{Membership, Secret},
    replica::{Command, Key, Opened, Opener, OpeningError, Replica, Scan, StoredValue, Value, Write},
    store::Totals,
};

use crate::support::{
    Driver, config,
    stored::{Records, SMALL, StoredReplica, delete, put, store},
};

impl StoredReplica {
    /// Fences the disk: takes it over from the process that has it. Returns whether the fencing
    /// transaction succeeded.
    fn fence(&mut self) -> bool {
        fencing_transaction(&self.records).apply(&mut self.records)
    }

    /// Checks that the replica on the disk equals the running one. With `continues`, continues with
    /// the replica opened from the disk.
    fn check(&mut self, sizes: Sizes, continues: bool) {
        let opened = open(&self.records, sizes).expect("an undamaged disk");
        let (replica, running) = (&opened.replica, &self.driver.replica);
        assert_eq!(replica.digest(), running.digest());
        assert_eq!(replica.frontier(), running.frontier());
        assert!(replica.live_dots().eq(running.live_dots()));
        assert!(visible(replica).eq(&visible(running)));
        assert_eq!(stored_totals(&self.records), Some(running.store().totals()));
        let read = visible(running);
        for (key, value, _) in read.iter().step_by(1 + read.len() / 500) {
            let read = read_key(&self.records, key).expect("an undamaged disk");
            assert_eq!(read.map(StoredValue::from).as_ref(), Some(value), "{key:?}");
        }
        for key in ["0", "never there", "zzz"] {
            assert_eq!(
                read_key(&self.records, key),
                Ok(running.get(key).and_then(StoredValue::loaded).cloned()),
                "{key:?}"
            );
        }
        assert_eq!(replica.store().totals(), running.store().totals());
        if continues {
            self.replace(opened);
        }
    }
}

pub(crate) fn visible(replica: &Replica) -> Vec<(Key, StoredValue, usize)> {
    let all = Scan::default();
    let items = replica.scan(&all);
    items
        .map(|item| (item.key.into(), item.value.clone(), item.siblings))
        .collect()
}

fn try_open(records: &Records, sizes: Sizes) -> Result<Option<Opened>, OpeningError> {
    let now = Driver::new(1).now;
    Opener::new(config(2), now, DiskReader::new(store(), sizes)).open_all(records)
}

fn reader_of(records: &Records) -> DiskReader {
    let mut reader = DiskReader::new(store(), SMALL);
    for (key, record) in records {
        reader.push(key, record).expect("an undamaged disk");
    }
    reader
}

fn fencing_transaction(records: &Records) -> Transaction {
    reader_of(records).fencing_transaction()
}

/// Reads one key as [`PointReader`] does: from the commits and one or two other records.
fn read_key(records: &Records, key: &str) -> Result<Option<Value>, DiskError> {
    let mut read = DiskReader::new(store(), SMALL);
    for (key, record) in records.iter().take_while(|(key, _)| key[0] <= 1) {
        read.push(key, record)?;
    }
    let last = |record_key: Vec<u8>| records.range(..=record_key).next_back();
    let page = last(PointReader::page_key(key)).map(|(record_key, record)| (&record_key[..], &record[..]));
    match read.point_reader().read(key, page)? {
        PointRead::Value(value) => Ok(value),
        PointRead::Evicted(evicted) => {
            let (record_key, record) = last(evicted.record_key()).expect("there are records");
            evicted.read((record_key, record))
        }
        PointRead::Expiring => unreachable!("no entry of these tests expires"),
    }
}

/// Returns the totals of the store as the disk states them.
fn stored_totals(records: &Records) -> Option<Totals> {
    reader_of(records).totals()
}

fn open(records: &Records, sizes: Sizes) -> Result<Opened, String> {
    let opened = try_open(records, sizes).map_err(|error| error.to_string())?;
    opened.ok_or("the disk is empty".into())
}

/// Returns a deterministic sequence of pseudo-random numbers.
fn random_numbers() -> impl FnMut(usize) -> usize {
    let mut state = 7_u64;
    move |below| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % below
    }
}

#[test]
fn stored_state_matches_visible_state_after_any_history() {
    for sizes in [SMALL, Sizes::default()] {
        let (mut stored, mut random) = (StoredReplica::new(sizes), random_numbers());
        for step in 0..3_000 {
            let key = format!("{:x}", random(400));
            match random(100) {
                0 => stored.driver.command(Command::Clear).expect("clears"),
                1..30 => stored.transact([delete(key)]),
                30..35 => stored.transact((0..20).map(|n| put(format!("{key}/{n}"), vec![n; 20]))),
                35..38 => stored.transact([put(key, vec![step as u8; INLINE_BYTES_MAX + random(9_000)])]),
                _ => stored.transact([put(key, vec![step as u8; random(60)])]),
            }
            while random(3) > 0 && stored.flush(random(2) == 0) {}
            if random(100) == 0 {
                while stored.flush(false) {}
                stored.check(sizes, random(2) == 0);
            }
        }
        stored.settle();
        stored.check(sizes, false);
        let journal = stored.records.keys().filter(|key| key[0] == 1).count();
        assert_eq!((journal, stored.planner.needs_checkpoint()), (0, false));
    }
}

#[test]
fn takes_little_more_space_than_live_entries_and_writes_little_more_than_changes() {
    const KEYS: usize = 10_000;
    let entry = |n: usize, round: u8| put(format!("key/{n:08}"), vec![round; 50]);
    let ideal = KEYS * (12 + 50 + 16);
    let mut stored = StoredReplica::new(Sizes::default());
    stored.transact((0..KEYS).map(|n| entry(n, 0)));
    stored.settle();
    println!(
        "{KEYS} entries: {} bytes, {:.2} times key, value and 16 bytes",
        stored.bytes(),
        stored.bytes() as f64 / ideal as f64
    );
    assert!(stored.bytes() * 100 <= ideal * 105, "{} bytes", stored.bytes());

    let (mut random, before) = (random_numbers(), stored.bytes_written);
    for round in 1..=10 {
        for _ in 0..KEYS / 100 {
            stored.transact((0..100).map(|_| entry(random(KEYS), round)));
            stored.flush(false);
        }
    }
    stored.settle();
    let written = (stored.bytes_written - before) as f64 / (10 * ideal) as f64;
    println!(
        "overwritten ten times: {} bytes, {written:.2} times the size of the changes",
        stored.bytes()
    );
    let ring = config(1).ring_records * 11;
    assert!(
        stored.bytes() * 100 <= ideal * 105 + ring * 100,
        "{} bytes",
        stored.bytes()
    );
    assert!(written < 4.0, "{written}");
    assert!(
        stored.largest_transaction < 1024 * 1024,
        "{}",
        stored.largest_transaction
    );

    stored.driver.command(Command::Clear).expect("clears");
    stored.settle();
    let pages = stored.records.keys().filter(|key| key[0] == 3).count();
    assert_eq!(pages, 1, "pages without entries are merged");
    stored.check(Sizes::default(), false);
}

#[test]
fn large_values_are_written_once_and_deleted_completely() {
    let mut stored = StoredReplica::new(SMALL);
    let large = vec![7; 100_000];
    stored.transact([put("large", large.clone()), put("a", vec![1])]);
    stored.settle();
    let before = stored.bytes_written;
    for n in 0..50 {
        stored.transact([put("largf", vec![n; 10])]);
        stored.settle();
    }
    assert!(
        stored.bytes_written - before < 50_000,
        "{}",
        stored.bytes_written - before
    );
    stored.check(SMALL, true);
    assert_eq!(
        stored.driver.replica.get("large").map(|value| value.len()),
        Some(large.len())
    );
    // One large value is deleted before it is flushed, and another is overwritten.
    stored.transact([put("brief", large.clone())]);
    stored.transact([delete("brief"), put("large", vec![1])]);
    stored.settle();
    assert!(stored.records.keys().all(|key| key[0] != 4));
    assert!(stored.bytes() < 3_000, "{}", stored.bytes());
    stored.check(SMALL, false);

    stored.transact([put("largest", vec![3; VALUE_BYTES_MAX])]);
    stored.settle();
    stored.check(SMALL, false);
}

/// Returns a replica whose disk has a record of every kind.
pub(crate) fn every_kind() -> StoredReplica {
    let mut stored = StoredReplica::new(SMALL);
    stored.transact((0..12).map(|n| put(format!("list/{n:02}"), vec![n; 12])));
    stored.transact([put("large", vec![7; INLINE_BYTES_MAX + 1]), delete("list/03")]);
    stored.transact([Write::Add {
        key: Key::from("likes"),
        amount: 3,
    }]);
    stored.request(1, [put("called", vec![1])]);
    stored.settle();
    stored.transact([put("list/00", vec![1, 2, 3]), put("new", vec![])]);
    stored.request(3, [delete("list/05")]);
    stored.flush(false);
    let membership = Membership {
        relays: ["/dns4/relay.example.org/tcp/443/wss".into()].into(),
        ..Membership::of_owner(Secret::new([1; 32]), "list")
    };
    assert!(StoredMembership::insert(&membership, &[]).apply(&mut stored.records));
    stored
}

#[test]
fn reads_single_keys_of_a_disk_without_pages() {
    let mut stored = StoredReplica::new(Sizes::default());
    stored.transact([put("small", [1]), put("large", vec![2; 100_000])]);
    while stored.flush(false) {}
    // The kinds of records: state, commit and body, but no page.
    assert!(stored.records.keys().all(|key| [0, 1, 4].contains(&key[0])));
    let mut opener = Opener::new(config(2), stored.driver.now, DiskReader::new(store(), Sizes::default()));
    for (key, record) in stored.records.iter().filter(|(key, _)| key[0] < 2) {
        opener.push(key, record).expect("an undamaged disk");
    }
    let (reader, _) = opener.point_reader().expect("the disk has a commit");
    assert_eq!(reader.read("small", None), Ok(PointRead::Value(Some([1].into()))));
}
