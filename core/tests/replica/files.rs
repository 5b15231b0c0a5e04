//! The eviction of files in a store without mailboxes. `net/tests/product` has those with some.

use gossipstore_core::{
    files::{Catalog, FileKey, Reference, Update},
    id::ContentHash,
    mutation::{Mutated, Mutation},
    time::Timestamp,
};

#[test]
fn the_copy_of_a_member_allows_no_eviction() {
    let evicted_count = |bug| {
        let file = Reference {
            key: FileKey([1; 32]),
            hash: ContentHash([1; 32]),
            size: 1,
        };
        let now = Timestamp(1_700_000_000_000);
        let mut catalog = Catalog::new(Mutated::new(bug));
        catalog.apply(&Update::Add(file, 0), now);
        catalog.on_held(file.id(), now);
        catalog.tidy(Some(&|_| true), 0, now).0.len()
    };
    assert_eq!(evicted_count(None), 0);
    assert_eq!(evicted_count(Some(Mutation::MemberAllowsEviction)), 1);
}
