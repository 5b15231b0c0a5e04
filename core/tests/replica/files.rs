//! The eviction of files in a store without mailboxes. `net/tests/product` has those with some.

use gossipstore_core::{
    files::{Catalog, FileKey, Reference, Update},
    id::ContentHash,
    time::Timestamp,
};

#[test]
fn the_copy_of_a_member_allows_no_eviction() {
    let file = Reference {
        key: FileKey([1; 32]),
        hash: ContentHash([1; 32]),
        size: 1,
    };
    let now = Timestamp(1_700_000_000_000);
    let mut catalog = Catalog::default();
    catalog.apply(&Update::Add(file, 0), now);
    catalog.on_held(file.id());
    assert_eq!(catalog.tidy(Some(&|_| true), true, 0, now).0.len(), 0);
}

#[test]
fn old_garbage_stays_while_others_may_have_brought_its_reference_back() {
    let file = Reference {
        key: FileKey([1; 32]),
        hash: ContentHash([1; 32]),
        size: 1,
    };
    let mut catalog = Catalog::default();
    catalog.apply(&Update::Add(file, 0), Timestamp(1));
    let mut removed_count = |is_in_sync, bytes_max, days: u64| {
        let now = Timestamp(1 + days * 24 * 60 * 60 * 1_000);
        catalog.tidy(Some(&|_| false), is_in_sync, bytes_max, now).0.len()
    };
    assert_eq!(removed_count(true, u64::MAX, 0), 0);
    assert_eq!(removed_count(false, u64::MAX, 400), 0);
    assert_eq!(removed_count(false, 0, 400), 1);
    assert_eq!(removed_count(true, u64::MAX, 400), 1);
}
