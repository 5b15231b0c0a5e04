//! The sweep deletes nothing on partial knowledge.

use std::fs;

use gossipstore_relay_protocol::mailbox::FileId;

use super::{Fixture, IDS, name};
use crate::mailboxes::mailbox::UNUSED_RETENTION;

/// So many files that each table is an object of its own.
const FILES: u128 = 800;

fn write_files(fixture: &Fixture, numbers: std::ops::Range<u128>) {
    fixture.update(|mailbox| {
        for number in numbers {
            let id = FileId(number.to_be_bytes());
            mailbox.write_file(id, 0, b"x", |_, _| Ok(())).unwrap();
        }
    });
}

/// Returns the path of the table with the most files, and their number.
fn largest_table(fixture: &Fixture) -> (std::path::PathBuf, u64) {
    let shards = fixture.open().index().shards.clone();
    let largest = shards.iter().max_by_key(|shard| shard.count).unwrap();
    (fixture.path(largest.table[0].object().unwrap()), largest.count)
}

fn count_files(fixture: &Fixture) -> u64 {
    let ids = Vec::from_iter((0..2 * FILES).map(|number| FileId(number.to_be_bytes())));
    fixture.open().file_lengths(&ids).unwrap().iter().sum()
}

#[test]
fn the_files_of_a_damaged_table_return_with_it_also_after_further_uploads() {
    let mut fixture = Fixture::new();
    write_files(&fixture, 0..FILES);
    let mut expected = FILES;
    for (damage, uploads) in [(None, 0), (Some("damaged"), 0), (None, 100)] {
        let (table, count) = largest_table(&fixture);
        let backup = fs::read(&table).unwrap();
        fs::remove_file(&table).unwrap();
        damage.into_iter().for_each(|bytes| fs::write(&table, bytes).unwrap());
        fixture.restart(fixture.now);
        assert!(fixture.has_metric("damaged_mailboxes_total 1"));
        assert_eq!(count_files(&fixture), FILES as u64 - count);

        write_files(&fixture, FILES..FILES + uploads);
        expected += uploads;
        fixture.run_days(20);
        fs::write(&table, backup).unwrap();
        assert_eq!(count_files(&fixture), expected as u64);
    }
    fixture.run_days(20);
    let mailbox = fixture.open();
    assert!(mailbox.index().shards.iter().all(|shard| shard.damaged.is_empty()));
    assert!((0..expected).all(|number| fixture.read(FileId(number.to_be_bytes())) == b"x"));
}

#[test]
fn a_damaged_table_stays_for_its_repair_while_the_tables_after_it_are_replaced() {
    let mut fixture = Fixture::new();
    write_files(&fixture, 0..FILES);
    let (table, _) = largest_table(&fixture);
    fs::write(&table, "damaged").unwrap();
    fixture.restart(fixture.now);
    write_files(&fixture, FILES..FILES + 100);
    assert!(table.exists());
}

#[test]
fn the_objects_of_a_missing_damaged_or_unreadable_index_stay_and_other_mailboxes_are_swept() {
    let damages: [fn(&std::path::Path); 3] = [
        |_| {},
        |index| fs::write(index, "damaged").unwrap(),
        |index| fs::create_dir(index).unwrap(),
    ];
    for damage in damages {
        let mut fixture = Fixture::new();
        for access in [2, 1] {
            fixture.name = name(access);
            fixture.write(IDS[0], 0, b"kept").unwrap();
        }
        let (index, backup) = (fixture.path("index"), fixture.data.path().join("backup"));
        fs::rename(&index, &backup).unwrap();
        damage(&index);
        fixture.restart(fixture.now);
        assert_eq!(fixture.mailboxes.ledger.subjects(None).unwrap().1, 1);
        fixture.run_days(100);
        assert!(fixture.has_metric(r#"deletions_total{kind="expired"} 1"#));
        assert!(fixture.has_metric("unreadable_mailboxes 1"));

        let _ = fs::remove_dir(&index);
        fs::rename(&backup, &index).unwrap();
        assert_eq!(fixture.read(IDS[0]), b"kept");
    }
}

#[test]
fn the_objects_of_a_lost_index_stay_for_a_week_after_a_member_has_made_a_new_one() {
    let mut fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"old").unwrap();
    let old = fixture.path(fixture.objects()[0]);
    fs::write(fixture.path("index"), "damaged").unwrap();
    fixture.write(IDS[1], 0, b"new").unwrap();
    fixture.sweep();
    fixture.run(UNUSED_RETENTION - 1);
    assert!(old.exists());

    // An object of a running request is not part of that batch.
    let mut running = fixture.open();
    running.write_file(IDS[2], 0, b"late", |_, _| Ok(())).unwrap();
    fixture.run(1);
    assert!(!old.exists() && fixture.has_metric(r#"deletions_total{kind="unused_object"} 1"#));
    assert_eq!(
        running.blobs.read(&running.file(IDS[2]).unwrap()).unwrap().unwrap(),
        b"late"
    );

    fixture.run(UNUSED_RETENTION);
    assert_eq!((fixture.objects().len(), fixture.read(IDS[1])), (1, b"new".into()));
}

#[test]
fn an_interrupted_deletion_is_completed_after_a_week() {
    let mut fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"x").unwrap();
    let object = fixture.objects()[0];
    let mut mailbox = fixture.open();
    mailbox.delete(crate::mailboxes::journal::Cause::Subject).unwrap();
    mailbox.commit().unwrap();
    fixture.sweep();
    // The same state arises while a backup is restored.
    fixture.run_days(6);
    assert!(fixture.path(object).exists());
    fixture.run_days(2);
    assert!(!fixture.path("").exists());
}

#[test]
fn a_table_that_nobody_restores_is_given_up_after_a_month() {
    let mut fixture = Fixture::new();
    write_files(&fixture, 0..FILES);
    let (table, count) = largest_table(&fixture);
    fs::remove_file(table).unwrap();
    let objects = fixture.objects().len();
    fixture.run_days(37);
    assert_eq!(fixture.objects().len(), objects + 1);
    fixture.run_days(2);
    assert_eq!(fixture.objects().len(), objects - count as usize);
    fixture.restart(fixture.now);
    assert!(fixture.has_metric("damaged_mailboxes_total 0"));
}

#[test]
fn a_mailbox_that_has_vanished_counts_no_more_after_a_sweep() {
    let fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"x").unwrap();
    fixture.sweep();
    assert!(fixture.has_metric("mailboxes 1"));
    fs::remove_dir_all(fixture.path("")).unwrap();
    fixture.sweep();
    assert!(fixture.has_metric("mailboxes 0"));
}
