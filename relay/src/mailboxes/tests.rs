//! The rules that depend on the time, and damage to the storage.

use std::{fs, path::PathBuf, sync::Arc};

use gossipstore_relay_protocol::mailbox::{AccessKey, FileId, PackId, Part};
use libp2p::PeerId;
use tempfile::TempDir;

use super::{
    MailboxOptions, Refusal,
    blob::Blobs,
    mailbox::{GARBAGE_RETENTION, Mailbox},
    sweep::sweep_one,
};
use crate::storage::{Name, ObjectId};

const IDS: [FileId; 3] = [FileId([0; 16]), FileId([1; 16]), FileId([2; 16])];
const DAY: u64 = 24 * 60 * 60;

struct Fixture {
    data: TempDir,
    options: MailboxOptions,
    blobs: Blobs,
    /// In seconds since 1970.
    now: u64,
}

impl Fixture {
    fn new() -> Self {
        let data = tempfile::tempdir().unwrap();
        let options = MailboxOptions::new(data.path().into());
        let owner = gossipstore_core::membership::Membership::of_owner(
            gossipstore_core::membership::Secret::new([1; 32]),
            "list",
        )
        .keys();
        let blobs = Blobs {
            storage: options.storage.open(PeerId::random()).unwrap(),
            name: Name::of(&AccessKey([1; 32]), owner.identity()),
        };
        Self {
            data,
            options,
            blobs,
            now: 1_000 * DAY,
        }
    }

    fn open(&self) -> Mailbox {
        Mailbox::open(
            Blobs {
                storage: Arc::clone(&self.blobs.storage),
                ..self.blobs
            },
            self.now,
        )
        .unwrap()
    }

    fn update<T>(&self, change: impl FnOnce(&mut Mailbox) -> T) -> T {
        let mut mailbox = self.open();
        let result = change(&mut mailbox);
        mailbox.commit("").unwrap().unwrap();
        result
    }

    fn write(&self, id: FileId, offset: u64, bytes: &[u8]) -> Result<(), Refusal> {
        self.update(|mailbox| mailbox.write_file(id, offset, bytes, &[], |_, _| Ok(())))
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
        self.blobs.read(&self.open().file(id).unwrap()).unwrap()
    }

    /// Replaces the object of a piece of the first file, or deletes it.
    fn set_object(&self, piece: usize, bytes: Option<&[u8]>) {
        let Blobs { storage, name } = &self.blobs;
        let id = self.open().file(IDS[0]).unwrap()[piece].object().unwrap();
        storage.delete(*name, &[id]).unwrap();
        bytes
            .into_iter()
            .for_each(|bytes| storage.put(*name, id, bytes.into()).unwrap());
    }

    /// Verifies the first file, and returns the length that members are told.
    fn verify(&self) -> u64 {
        self.update(|mailbox| mailbox.verify_file(IDS[0], 0..u64::MAX).unwrap());
        self.open().file_lengths(&IDS).unwrap()[0]
    }

    fn objects(&self) -> Vec<ObjectId> {
        let found = (0..=u8::MAX).flat_map(|first_byte| self.blobs.storage.list(first_byte).unwrap());
        found.flat_map(|(_, objects)| objects).collect()
    }

    fn sweep(&self) {
        let objects = self.objects();
        self.update(|mailbox| sweep_one(&self.options, mailbox, &objects).unwrap());
    }

    fn index_path(&self) -> PathBuf {
        let [outer, inner] = self.blobs.name.segments();
        self.data.path().join("mailboxes").join(outer).join(inner).join("index")
    }
}

#[test]
fn a_file_grows_without_gaps() {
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
fn repairing_one_chunk_of_a_long_object_keeps_the_others() {
    let chunk = 70_000;
    let bytes = Vec::from_iter((0..3 * chunk + 200).map(|at| (at % 251) as u8));
    let fixture = Fixture::new();
    // The second object has three chunks and a short piece, which the last write replaces.
    fixture.write(IDS[0], 0, &bytes[..9]).unwrap();
    let boundaries = [1, 2, 3].map(|number| number * chunk - 9);
    let long = &bytes[9..3 * chunk + 100];
    fixture.update(|mailbox| mailbox.write_file(IDS[0], 9, long, &boundaries, |_, _| Ok(())).unwrap());
    fixture.write(IDS[0], 0, &bytes).unwrap();
    for (piece, objects) in [(1, 3), (0, 4), (2, 4)] {
        let mut damaged = bytes.clone();
        damaged[piece * chunk + 7] ^= 1;
        fixture.set_object(piece, Some(&damaged));
        let intact = fixture.verify();
        assert_eq!(intact, (piece * chunk) as u64);
        fixture.write(IDS[0], intact, &bytes[piece * chunk..][..chunk]).unwrap();
        assert_eq!(fixture.verify(), bytes.len() as u64);
        assert!(fixture.read(IDS[0]) == bytes);
        assert_eq!(fixture.objects().len(), objects);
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
    fixture.now += GARBAGE_RETENTION - 1;
    fixture.sweep();
    assert_eq!(fixture.read(IDS[2]), b"x");
    fixture.update(|mailbox| mailbox.name_files(&IDS[1..2], false).unwrap());
    fixture.now += 1;
    fixture.sweep();
    assert_eq!(fixture.open().file_lengths(&IDS).unwrap(), [1, 1, 0]);
    assert_eq!(fixture.objects().len(), 2);
}

#[test]
fn a_mailbox_expires_unless_it_is_visited() {
    let mut fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"x").unwrap();
    for (days, is_visited, is_kept) in [(89, true, true), (89, false, true), (2, false, false)] {
        fixture.now += days * DAY;
        fixture.sweep();
        if is_visited {
            fixture.update(Mailbox::record_visit);
        }
        assert_eq!(
            (fixture.open().size() > 0, fixture.objects().len()),
            (is_kept, is_kept.into())
        );
    }
}

#[test]
fn the_sweep_deletes_the_objects_of_an_unfinished_request_and_changes_the_index_under_it() {
    let fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"kept").unwrap();
    let mut at_another_relay = fixture.open();
    at_another_relay
        .write_file(IDS[1], 0, b"late", &[], |_, _| Ok(()))
        .unwrap();
    fixture.sweep();
    assert_eq!(fixture.objects().len(), 1);
    // In a bucket, that makes the commit of the request fail.
    assert_ne!(fixture.open().index().revision, at_another_relay.index().revision);
    assert_eq!(fixture.read(IDS[0]), b"kept");
}

#[test]
fn the_sweep_keeps_the_objects_of_a_damaged_index() {
    let fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"kept").unwrap();
    let backup = fs::read(fixture.index_path()).unwrap();
    fs::write(fixture.index_path(), "damaged").unwrap();
    fixture.sweep();
    fs::write(fixture.index_path(), backup).unwrap();
    assert_eq!(fixture.read(IDS[0]), b"kept");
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
