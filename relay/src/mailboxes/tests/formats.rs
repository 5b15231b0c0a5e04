//! The bytes of an index, those that earlier releases have written, and those of a later one.

use std::fs;

use gossipstore_core::membership::{Membership, Names, Secret};
use gossipstore_core::{roster::Roster, time::Timestamp};
use gossipstore_relay_protocol::mailbox::FilesDigest;

use super::{Fixture, IDS, TODAY};
use crate::mailboxes::{
    Mailboxes, Refusal,
    access::Access,
    blob::checksum,
    index::{self, Charge, DamagedTable, FORMAT, File, FileTable, Index, Member, Notice, Pack, Piece, Shard},
    mailbox::Mailbox,
    simulated::complete,
};

const PIECE_BYTES: usize = 1_000;

impl Fixture {
    fn set_index(&self, index: &Index) {
        fs::write(self.path("index"), index::encode(index)).unwrap();
    }

    /// Runs work as a request does.
    fn request<T: Send + 'static>(
        &self,
        work: fn(&Mailboxes, &mut Mailbox) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        complete(self.mailboxes.read(&Access::of_operator(self.name, self.now), work))
    }
}

/// Returns a mailbox of 9de12669 with a file of three pieces in one object, and the file's bytes.
fn with_shared_object(has_offsets: bool) -> (Fixture, Vec<u8>) {
    let fixture = Fixture::new();
    let bytes = Vec::from_iter((0..3 * PIECE_BYTES).map(|at| (at % 251) as u8));
    fixture.write(IDS[0], 0, &bytes).unwrap();
    let whole = fixture.open().file(IDS[0]).unwrap().remove(0);
    let pieces = bytes.chunks(PIECE_BYTES).zip(0..).map(|(piece, at)| Piece {
        object_offset: if has_offsets { at * PIECE_BYTES as u64 } else { 0 },
        object_length: PIECE_BYTES as u64,
        checksum: checksum(piece),
        ..whole.clone()
    });
    let files = vec![File {
        id: IDS[0].0.into(),
        data: pieces.collect(),
        garbage_since: None,
    }];
    let mut index = Index {
        format: 0,
        ..fixture.open().index().clone()
    };
    let shard = index.shards.iter_mut().find(|shard| shard.count > 0).unwrap();
    shard.digest = 0;
    shard.table = vec![Piece {
        bytes: index::encode(&FileTable { files }),
        ..Piece::default()
    }];
    fixture.set_index(&index);
    (fixture, bytes)
}

#[test]
fn an_index_and_a_table_match_the_golden_vector() {
    let blob = |byte| {
        let bytes = vec![byte; 2];
        vec![Piece {
            bytes,
            object_length: 2,
            checksum: 3,
            is_damaged: true,
            object_offset: 4,
        }]
    };
    let pack = |byte| {
        let (id, parent) = (vec![byte], vec![1]);
        vec![Pack {
            id,
            parent,
            data: blob(2),
            summary: blob(3),
            modified: 4,
            protection: 6,
            awaited_since: Some(7),
            is_recallable: true,
        }]
    };
    let index = Index {
        visited: 2,
        store: vec![3],
        log: blob(4),
        log_hash: vec![5],
        packs: pack(6),
        replaced: pack(7),
        uploads: pack(8),
        shards: vec![Shard {
            table: blob(1),
            size: 2,
            count: 3,
            garbage_since: Some(4),
            damaged: vec![DamagedTable {
                table: blob(1),
                since: 2,
            }],
            digest: 6,
        }],
        salt: vec![10],
        creator: "ann".into(),
        charges: vec![Charge {
            subject: "ben".into(),
            bytes: 2,
        }],
        notices: vec![Notice {
            writer: vec![1],
            given: 2,
        }],
        members: vec![Member {
            id: vec![1],
            subject: "ben".into(),
        }],
        has_unknown_members: true,
        unused: blob(16),
        unused_since: 17,
        is_taken_down: true,
        log_damaged_since: Some(19),
        revision: 20,
        format: FORMAT,
        set_aside: pack(22),
        admin_keys: vec![23],
        writer_keys: vec![24],
    };
    let files = vec![File {
        id: vec![1],
        data: blob(2),
        garbage_since: Some(3),
    }];
    let bytes = [index::encode_once(&index), index::encode_once(&FileTable { files })].concat();
    let path = format!("{}/tests/vectors/index-{FORMAT}.hex", env!("CARGO_MANIFEST_DIR"));
    let digits = String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
    assert_eq!(digits, fs::read_to_string(&path).unwrap_or_default().trim(), "{path}");
}

#[test]
fn serves_a_file_whose_pieces_share_an_object_and_counts_it_in_the_digest() {
    for has_offsets in [true, false] {
        let (fixture, bytes) = with_shared_object(has_offsets);
        let mut expected = FilesDigest::default();
        expected.toggle(&IDS[0].0, bytes.len() as u64);
        assert_eq!(
            fixture
                .request(|_, mailbox| Ok(mailbox.index().files_digest()))
                .unwrap(),
            expected
        );
        assert_eq!(fixture.open().index().format, 0, "a read writes nothing");
        assert_eq!(
            (fixture.read(IDS[0]), fixture.verify()),
            (bytes, 3 * PIECE_BYTES as u64)
        );
    }
}

#[test]
fn keeps_a_shared_object_when_one_of_its_pieces_is_rewritten() {
    let (fixture, mut bytes) = with_shared_object(true);
    fixture.write(IDS[0], bytes.len() as u64, b"more").unwrap();
    bytes.extend(b"more");
    assert_eq!(fixture.read(IDS[0]), bytes);
}

#[test]
fn finds_the_store_of_an_index_that_lacks_it() {
    let roster = Roster::open(
        Membership::of_owner(Secret::new([1; 32]), "list"),
        &[],
        None,
        Timestamp(0),
    )
    .unwrap();
    let (fixture, log) = (Fixture::new(), roster.log());
    let bytes = log.encode(&[], Names::Included);
    fixture.update(|mailbox| mailbox.set_log(log.store(), &bytes, blake3::hash(&bytes)).unwrap());
    for store in [vec![], vec![7; 32]] {
        fixture.set_index(&Index {
            store,
            format: 0,
            ..fixture.open().index().clone()
        });
        assert_eq!(fixture.open().store_id().unwrap(), Some(log.store()));
    }
}

#[test]
fn names_a_later_format_and_neither_replaces_nor_sweeps_it() {
    let mut fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"abc").unwrap();
    fixture.set_index(&Index {
        format: FORMAT + 1,
        ..fixture.open().index().clone()
    });
    let stored = |fixture: &Fixture| (fs::read(fixture.path("index")).unwrap(), fixture.objects());
    let before = stored(&fixture);
    let refusal = fixture
        .request(|_, mailbox| Ok(mailbox.erase()?))
        .unwrap_err()
        .to_string();
    assert!(refusal.contains(&format!("has format {}", FORMAT + 1)), "{refusal}");
    fixture.restart(TODAY);
    fixture.run_days(100);
    assert_eq!(stored(&fixture), before);
}
