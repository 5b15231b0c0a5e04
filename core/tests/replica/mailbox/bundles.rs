//! A recorded session makes exactly the events of its own bundles visible.

use gossipstore_core::{
    pack::Chunk,
    replica::{Config, Input},
    sync::SessionError,
    testing::{read_plain_pack, record_plain_pack},
};

use crate::support::{Driver, config};

fn writer() -> Driver {
    let mut writer = Driver::with(Config {
        bundle_bytes: 100,
        ring_records: 0,
        ..config(1)
    });
    (0..30).for_each(|key| writer.set(&key.to_string(), "value"));
    writer.delete("29");
    writer
}

fn chunks(writer: &Driver) -> Vec<Chunk> {
    read_plain_pack(&record_plain_pack(&writer.replica)).unwrap()
}

/// Returns a reader that has staged the bundles of a writer, and their session.
fn staged(writer: &Driver) -> (Driver, Chunk) {
    let mut reader = Driver::with(config(2));
    let mut bundles = chunks(writer);
    let session = bundles.pop().unwrap();
    bundles
        .into_iter()
        .for_each(|bundle| assert_eq!(reader.replay(bundle.into()), Ok(false)));
    (reader, session)
}

#[test]
fn a_session_is_refused_after_its_stage_was_dropped() {
    let (mut reader, session) = staged(&writer());
    reader.feed(Input::WriterRemoved);
    assert_eq!(reader.replay(session.into()), Err(SessionError::NotStaged));
}

#[test]
fn a_key_that_was_deleted_after_it_was_staged_stays_deleted() {
    let mut writer = writer();
    let (mut reader, _) = staged(&writer);
    writer.delete("7");
    chunks(&writer)
        .into_iter()
        .for_each(|chunk| assert!(reader.replay(chunk.into()).is_ok()));
    assert_eq!(reader.replica.len(), 28);
}
