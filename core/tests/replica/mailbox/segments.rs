//! A pack that is recorded during an import becomes visible in steps, like one recorded after it.

use gossipstore_core::{budget::Budget, mailbox::PackId, replica::Config};

use super::{Member, OWNER, Relay, slices::dots};
use crate::support::{Driver, config, stored::put};

const BATCHES: usize = 40;
const BATCH_KEYS: usize = 10;

#[test]
fn a_pack_that_begins_before_the_first_sync_point_shows_the_first_keys_early() {
    let sizes = sizes_seen_by_reader(|_, _| {});
    assert!(sizes[0] < BATCHES * BATCH_KEYS / 4, "{sizes:?}");
}

#[test]
fn a_pack_that_loses_its_sync_points_uses_the_later_ones() {
    let sizes = sizes_seen_by_reader(|writer, batch| {
        if batch == 2 {
            writer.delete("title");
            writer.set("0/0", "changed");
        }
    });
    assert!(sizes[0] < BATCHES * BATCH_KEYS / 4, "{sizes:?}");
}

/// Records a pack more slowly than the store grows, and calls `after_batch` with the number of each
/// batch. Returns the sizes through which the store of a reader goes.
fn sizes_seen_by_reader(after_batch: fn(&mut Driver, usize)) -> Vec<usize> {
    let mut relay = Relay::default();
    let mut writer = Driver::with(Config {
        bundle_bytes: 200,
        ..config(1)
    });
    writer.set("title", "value");
    let planned = relay.list().plan_last(PackId([1; 16]), writer.replica.vector(), 0);
    let upload = planned.unwrap();
    let mut recorder = upload.record(&writer.replica);
    let mut step = |writer: &Driver| recorder.step(writer.replica.store(), &mut Budget::of(BATCH_KEYS / 2));
    for batch in 0..BATCHES {
        let writes = (0..BATCH_KEYS).map(|n| put(format!("{batch}/{n}"), [7; 50]));
        writer.transact(writes).unwrap();
        after_batch(&mut writer, batch);
        assert_eq!(step(&writer), None, "the recorder has caught up with the import");
    }
    let recorded = std::iter::repeat_with(|| step(&writer)).flatten().next().unwrap();
    let sealed = upload.seal(recorded, OWNER.0.keys(), OWNER.0.log().store());
    assert!(relay.put(&upload, &sealed, recorder.take()));

    let mut reader = Member::new(2);
    reader.list(&relay);
    let mut sizes = Vec::new();
    while reader.read(&relay, 1, None) {
        sizes.push(reader.driver.replica.len());
    }
    assert_eq!(dots(&reader.driver.replica), dots(&writer.replica));
    sizes.retain(|size| *size > 0);
    sizes.dedup();
    sizes
}
