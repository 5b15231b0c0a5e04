//! Golden vectors of files and of expiry. The tests of the npm package read the reference, too.

use std::time::Duration;

use gossipstore_core::{
    disk::FileRecords,
    files::{Catalog, FileKey, Reference, Update},
    id::ContentHash,
    replica::{Input, Operation},
    wire::{FileFrame, kind},
};

use crate::{
    golden::{self, Vectors, hex},
    support::{Driver, put, rows},
};

#[test]
fn the_bytes_of_files_and_of_an_expiring_put_never_change() {
    let file = Reference {
        key: FileKey([1; 32]),
        hash: ContentHash::of(b"bytes"),
        size: 5,
    };
    let mut driver = Driver::new(1);
    driver.feed(Input::writer_up(crate::support::PEER));
    rows::write(
        &mut driver,
        [Operation::Expiring(
            Duration::from_mins(1),
            Operation::Key(put("a", "b")).into(),
        )],
    );
    let mut records = FileRecords::default();
    records.push(Update::Add(file, 0), b"bytes".into());
    let (transaction, _) = records.plan(&mut Catalog::default(), driver.now);
    let records = transaction
        .changes
        .into_iter()
        .map(|(key, record)| (format!("record {}", hex(&key)), record.unwrap_or_default()));
    let id = file.id();
    let frames = [
        FileFrame::Fetch(id, 1),
        FileFrame::Piece(id, 1, 300, b"bytes"),
        FileFrame::Missing(id, 1),
        FileFrame::Held(id),
    ];
    let frames = frames
        .map(|frame| frame.encode())
        .map(|frame| (kind::name(&frame).expect("a kind"), frame));
    let others = [
        ("reference", file.encode("a.txt", "text/plain", driver.now.0)),
        ("sealed part", file.key.seal(0, b"bytes".into())),
        (
            "gossip of an expiring put",
            driver.gossip.pop_back().expect("the write is gossiped"),
        ),
        ("digest after it", driver.replica.digest().0.into()),
    ];
    let named = frames
        .into_iter()
        .chain(others)
        .map(|(name, bytes)| (name.into(), bytes));
    let actual: Vectors = named.chain(records).map(|(name, bytes)| (name, hex(&bytes))).collect();
    golden::assert_recorded("files", &actual);
}
