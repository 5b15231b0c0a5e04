//! The rules that depend on the time, damage to the storage, and processes that interfere.

mod clock;
mod damage;
mod eviction;
mod formats;
mod lost_packs;
mod requests;

use std::{path::PathBuf, sync::Arc, time::Duration};

use gossipstore_relay_protocol::mailbox::{AccessKey, FileId, GAP_BYTES_MIN, PackId, Part};
use tempfile::TempDir;

use super::{
    MailboxOptions, Mailboxes, Refusal,
    access::{Access, Threads},
    mailbox::{GARBAGE_RETENTION, Mailbox, Mode},
    simulated::complete,
};
use crate::{
    Identity,
    storage::{Folder, Name, ObjectId},
};

const IDS: [FileId; 3] = [FileId([0; 16]), FileId([1; 16]), FileId([2; 16])];
const SUBJECT_BYTES: u64 = 64 * 1024;
const DAY: u64 = 24 * 60 * 60;
const TODAY: u64 = 20_000 * DAY;

/// A relay on a folder, and one of its mailboxes.
struct Fixture {
    data: TempDir,
    mailboxes: Arc<Mailboxes>,
    name: Name,
    /// The reading of the machine's clock, in seconds since 1970.
    now: u64,
}

fn name(access: u8) -> Name {
    Name::of(&AccessKey([access; 32]), Default::default())
}

fn start(data: &TempDir, now: u64) -> Arc<Mailboxes> {
    let options = MailboxOptions {
        subject_bytes: SUBJECT_BYTES,
        deadline: Some(Duration::from_secs(90 * DAY)),
        ..MailboxOptions::new(data.path().into())
    };
    start_with(options, data, now)
}

fn start_with(options: MailboxOptions, data: &TempDir, now: u64) -> Arc<Mailboxes> {
    let storage = Arc::new(Folder::open(data.path()).unwrap());
    let identity = Identity::from_seed([1; 32]);
    Mailboxes::new(options, storage, &identity, Arc::default(), Threads::inline(), now)
        .unwrap()
        .into()
}

impl Fixture {
    fn new() -> Self {
        let data = tempfile::tempdir().unwrap();
        Self {
            mailboxes: start(&data, TODAY),
            data,
            name: name(1),
            now: TODAY,
        }
    }

    /// Starts another process with this reading of the clock, and lets it sweep.
    fn restart(&mut self, now: u64) {
        self.mailboxes.storage.close();
        self.mailboxes = start(&self.data, now);
        self.now = now;
        self.sweep();
    }

    /// Lets the process run for so many seconds, and then sweep.
    fn run(&mut self, seconds: u64) {
        let Mailboxes {
            clock,
            storage,
            metrics,
            ..
        } = &*self.mailboxes;
        self.now += seconds;
        clock.advance(Duration::from_secs(seconds), self.now);
        clock.save(&**storage, metrics);
        self.sweep();
    }

    fn run_days(&mut self, days: u64) {
        (0..days).for_each(|_| self.run(DAY));
    }

    fn sweep(&self) {
        complete(self.mailboxes.sweep(None, self.mailboxes.clock.at(self.now))).unwrap();
    }

    fn open(&self) -> Mailbox {
        let access = Access::of_operator(self.name, self.mailboxes.clock.at(self.now).latest);
        let stored = self.mailboxes.read_index(self.name).unwrap();
        self.mailboxes.mailbox(&access, stored, Mode::Change)
    }

    fn update<T>(&self, change: impl FnOnce(&mut Mailbox) -> T) -> T {
        let mut mailbox = self.open();
        let result = change(&mut mailbox);
        let version = mailbox.commit().unwrap();
        mailbox.delete_dropped(&version).unwrap();
        result
    }

    fn write(&self, id: FileId, offset: u64, bytes: &[u8]) -> Result<(), Refusal> {
        self.update(|mailbox| mailbox.write_file(id, offset, bytes, |_, _| Ok(())))
            .map(drop)
    }

    /// Sends a byte of a pack, which the quota answers with `admitted`. Returns the stored length.
    fn put(&self, pack: u8, offset: u64, admitted: Result<(), Refusal>) -> Result<u64, Refusal> {
        let part = Part {
            id: PackId([pack; 16]),
            offset,
            listing: None,
            bytes: &[0],
        };
        self.update(|mailbox| mailbox.put(&part, |_| admitted))
    }

    fn uploads(&self) -> Vec<u8> {
        self.open().index().uploads.iter().map(|upload| upload.id[0]).collect()
    }

    fn read(&self, id: FileId) -> Vec<u8> {
        let mailbox = self.open();
        mailbox.blobs.read(&mailbox.file(id).unwrap()).unwrap().unwrap()
    }

    /// Replaces the object of a piece of the first file, or deletes it.
    fn set_object(&self, piece: usize, bytes: Option<&[u8]>) {
        let storage = &self.mailboxes.storage;
        let id = self.open().file(IDS[0]).unwrap()[piece].object().unwrap();
        storage.delete(self.name, &[id]).unwrap();
        bytes
            .into_iter()
            .for_each(|bytes| storage.put(self.name, id, bytes.into()).unwrap());
    }

    /// Verifies the first file, and returns the length that members are told.
    fn verify(&self) -> u64 {
        self.update(|mailbox| mailbox.verify_file(IDS[0], 0..u64::MAX).unwrap());
        self.open().file_lengths(&IDS).unwrap()[0]
    }

    fn objects(&self) -> Vec<ObjectId> {
        self.mailboxes.storage.objects(self.name).unwrap()
    }

    fn path(&self, file: impl ToString) -> PathBuf {
        let [outer, inner] = self.name.segments();
        let folder = self.data.path().join("mailboxes").join(outer).join(inner);
        folder.join(file.to_string())
    }

    /// Returns whether the metrics have this line, without the common prefix.
    fn has_metric(&self, line: &str) -> bool {
        self.mailboxes
            .metrics
            .text()
            .contains(&format!("gossipstore_relay_{line}\n"))
    }
}

#[test]
fn a_file_grows_without_short_gaps() {
    let fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"abc").unwrap();
    assert!(matches!(
        fixture.write(IDS[0], 4, b"e"),
        Err(Refusal::Gap { stored: 3 })
    ));
    fixture.write(IDS[0], 2, b"cde").unwrap();
    assert_eq!(fixture.read(IDS[0]), b"abcde");
    assert_eq!(fixture.open().file_lengths(&IDS).unwrap(), [5, 0, 0]);
    assert_eq!(fixture.objects().len(), 1);
}

#[test]
fn parts_may_overtake_each_other_and_count_only_up_to_the_first_gap() {
    const PART: usize = GAP_BYTES_MIN as usize;
    let bytes = Vec::from_iter((0..4 * PART).map(|at| (at % 251) as u8));
    for (order, counts) in [
        ([3, 1, 2, 0], [0, 0, 0, 4]),
        ([0, 2, 3, 1], [1, 1, 1, 4]),
        ([1, 0, 3, 2], [0, 2, 2, 4]),
    ] {
        let fixture = Fixture::new();
        for (number, count) in order.into_iter().zip(counts) {
            let (offset, part) = ((number * PART) as u64, &bytes[number * PART..][..PART]);
            let (id, listing) = (PackId([1; 16]), None);
            let stored = fixture.update(|mailbox| {
                let of_pack = mailbox.put(
                    &Part {
                        id,
                        offset,
                        listing,
                        bytes: part,
                    },
                    |_| Ok(()),
                );
                [of_pack, mailbox.write_file(IDS[0], offset, part, |_, _| Ok(()))].map(Result::unwrap)
            });
            assert_eq!(stored, [(count * PART) as u64; 2]);
        }
        let mailbox = fixture.open();
        assert!(
            fixture.read(IDS[0]) == bytes
                && mailbox.blobs.read(&mailbox.index().uploads[0].data).unwrap().unwrap() == bytes
        );
    }
    for offset in [GAP_BYTES_MIN - 1, 9 << 20, u64::MAX] {
        assert!(matches!(
            Fixture::new().write(IDS[0], offset, b"x"),
            Err(Refusal::Gap { stored: 0 })
        ));
    }
    let fixture = Fixture::new();
    fixture.write(IDS[0], 80_000, b"x").unwrap();
    assert!(matches!(fixture.write(IDS[0], 79_999, b"x"), Err(Refusal::Gap { .. })));
}

#[test]
fn writes_of_any_length_replace_a_changed_short_or_missing_object() {
    const PIECE: usize = 70_000;
    let bytes = Vec::from_iter((0..3 * PIECE).map(|at| (at % 251) as u8));
    for (piece, damage) in [Some(&bytes[1..=PIECE]), Some(&bytes[..9]), None]
        .into_iter()
        .enumerate()
    {
        for length in [30_000, PIECE, 100_000] {
            let fixture = Fixture::new();
            let upload = |bytes: &[u8], length: usize| {
                for (n, part) in bytes.chunks(length).enumerate() {
                    fixture.write(IDS[0], (n * length) as u64, part).unwrap();
                }
            };
            upload(&bytes, PIECE);
            fixture.set_object(piece, damage);
            assert_eq!(fixture.verify(), (piece * PIECE) as u64);
            // The writer lacks the later pieces.
            upload(&bytes[..(piece + 1) * PIECE], length);
            assert_eq!(fixture.verify(), bytes.len() as u64);
            assert!(fixture.read(IDS[0]) == bytes);
            assert_eq!(fixture.objects().len(), fixture.open().file(IDS[0]).unwrap().len());
        }
    }
}

#[test]
fn a_false_report_of_damage_lets_nobody_change_a_file() {
    let fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"abc").unwrap();
    assert_eq!(fixture.verify(), 3);
    fixture.write(IDS[0], 0, b"xyz").unwrap();
    assert_eq!(fixture.read(IDS[0]), b"abc");
}

#[test]
fn damage_during_an_upload_is_found_and_ends_when_the_object_is_restored() {
    let fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"abc").unwrap();
    fixture.set_object(0, Some(b"abx"));
    fixture.write(IDS[0], 3, b"de").unwrap();
    assert_eq!(fixture.verify(), 0);
    fixture.set_object(0, Some(b"abc"));
    assert_eq!(fixture.verify(), 5);
}

#[test]
fn a_file_that_is_no_longer_named_is_deleted_later_unless_it_is_named_again() {
    let mut fixture = Fixture::new();
    IDS.iter().for_each(|id| fixture.write(*id, 0, b"x").unwrap());
    fixture.update(|mailbox| mailbox.name_files(&IDS[..1], true).unwrap());
    fixture.run(GARBAGE_RETENTION - 1);
    assert_eq!(fixture.read(IDS[2]), b"x");
    fixture.update(|mailbox| mailbox.name_files(&IDS[1..2], false).unwrap());
    fixture.run(1);
    assert!(fixture.has_metric(r#"deletions_total{kind="file"} 1"#));
    assert_eq!(fixture.open().file_lengths(&IDS).unwrap(), [1, 1, 0]);
    assert_eq!(fixture.objects().len(), 2);
}

#[test]
fn a_mailbox_expires_unless_it_is_visited() {
    let mut fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"x").unwrap();
    for (days, is_visited, is_kept) in [(89, true, true), (89, false, true), (2, false, false)] {
        fixture.run_days(days);
        if is_visited {
            fixture.update(Mailbox::record_visit);
        }
        assert_eq!(
            (fixture.open().size() > 0, fixture.objects().len()),
            (is_kept, is_kept.into())
        );
    }
    assert!(fixture.has_metric(r#"deletions_total{kind="expired"} 1"#) && !fixture.path("").exists());
}

#[test]
fn only_idle_uploads_give_way_to_one_that_lacks_room() {
    for full in [
        || Refusal::MailboxFull { max: 0 },
        || Refusal::SubjectFull { max: 0 },
        || Refusal::RelayFull,
    ] {
        let mut fixture = Fixture::new();
        for pack in 1..=3 {
            fixture.now += 40;
            fixture.put(pack, 0, Ok(())).unwrap();
        }
        assert!(matches!(fixture.put(3, 1, Err(full())), Err(Refusal::Conflict(_))));
        assert_eq!(fixture.uploads(), [2, 3]);
        assert_eq!(fixture.put(3, 1, Err(full())).unwrap_err().status(), 507);
        assert_eq!(fixture.uploads(), [2]);
    }
}

#[test]
fn a_throttled_upload_resumes() {
    let fixture = Fixture::new();
    fixture.put(1, 0, Ok(())).unwrap();
    fixture.put(1, 1, Err(Refusal::OverQuota)).unwrap_err();
    assert_eq!(fixture.put(1, 1, Ok(())).unwrap(), 2);
}
