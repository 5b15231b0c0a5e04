//! Packs that members replace while objects are lost come back with those objects.

use std::{fs, path::PathBuf};

use gossipstore_core::mailbox::{AnswerHash, ListHead, ListItem, ListQuery, Listing, NewSummary, read_list};
use gossipstore_relay_protocol::mailbox::{AccessKey, Action, FileId, PART_BYTES_MAX, PackId, Part, SUMMARY_BYTES_MAX};

use super::{Fixture, IDS, requests::Owner};
use crate::{
    Identity,
    mailboxes::{Payer, Refusal, simulated::complete},
    source::Source,
    storage::Name,
};

/// A summary or a pack of this length is an object. A list with it has several chunks.
const LONG: usize = 100_000;

/// A mailbox with the key pack 1, the snapshot 2, its child 3 with a long summary, and its child 4.
struct Store {
    fixture: Fixture,
    owner: Owner,
}

impl Store {
    fn new() -> Self {
        let (mut fixture, owner) = (Fixture::new(), Owner::new());
        fixture.name = Name::of(&AccessKey([1; 32]), owner.0.identity());
        let store = Self { fixture, owner };
        store.send(store.owner.create()).unwrap();
        for (id, parent, lengths) in [(1, 0, [5_000, 9]), (2, 0, [9, 9]), (3, 2, [9, LONG]), (4, 3, [9, 9])] {
            store.put(id, parent, lengths, &[]);
        }
        store
    }

    fn send(&self, request: Vec<u8>) -> Result<Vec<u8>, Refusal> {
        let payer = Payer {
            source: Source::subject("ann"),
            account: None,
            is_guest: false,
        };
        let mut reply = complete(self.fixture.mailboxes.respond(request.clone(), payer, self.fixture.now))?;
        let mut answer = reply.first.to_vec();
        while let Some(rest) = reply.rest {
            (reply.first, reply.rest) = rest.next()?;
            answer.extend_from_slice(&reply.first);
        }
        let key = Identity::from_seed([1; 32]).signing_key().public();
        Ok(AnswerHash::new(&request).verify(answer, &key).unwrap())
    }

    fn request(&self, action: Action<'_>) -> Result<Vec<u8>, Refusal> {
        self.send(self.owner.sign(action, self.fixture.now))
    }

    fn put(&self, id: u8, parent: u8, [bytes, summary]: [usize; 2], replaces: &[u8]) {
        let (bytes, summary) = (&vec![id; bytes], &vec![id; summary]);
        let listing = Some(Listing {
            parent: (parent > 0).then_some(PackId([parent; 16])),
            key_pack: None,
            replaces: replaces.iter().map(|id| PackId([*id; 16])).collect(),
            summary: NewSummary::of(summary),
        });
        let (id, offset) = (PackId([id; 16]), 0);
        self.request(Action::Put(Part {
            id,
            offset,
            listing,
            bytes,
        }))
        .unwrap();
    }

    /// Returns the packs that a newcomer can read, and tries again once, as a member does.
    fn readable(&self) -> Vec<u8> {
        let query = ListQuery {
            included_bytes_max: 5_000,
            ..ListQuery::default()
        };
        let list = || self.request(Action::List(query.clone(), None));
        let answer = list().or_else(|_| list()).unwrap();
        let items = read_list(ListHead::split(&answer).unwrap().1).unwrap();
        let packs = Vec::from_iter(items.into_iter().filter_map(ListItem::whole));
        for pack in &packs {
            let bytes = [pack.summary, pack.pack.unwrap_or_default()].concat();
            assert!(
                bytes.iter().all(|byte| *byte == pack.id.0[0]),
                "nobody has uploaded this"
            );
        }
        let intact = packs.iter().filter(|pack| !pack.is_lost());
        intact.map(|pack| pack.id.0[0]).collect()
    }

    /// Moves the object of a pack away. Returns its place and its bytes.
    fn lose(&self, id: u8) -> (PathBuf, Vec<u8>) {
        let mailbox = self.fixture.open();
        let pack = mailbox.pack(PackId([id; 16])).unwrap();
        let object = pack.data.iter().chain(&pack.summary).find_map(|piece| piece.object());
        let path = self.fixture.path(object.unwrap());
        let bytes = fs::read(&path).unwrap();
        fs::remove_file(&path).unwrap();
        (path, bytes)
    }
}

#[test]
fn a_summary_of_several_parts_is_listed_only_whole_and_a_repeated_listing_is_confirmed() {
    let store = Store::new();
    let summary = vec![5; PART_BYTES_MAX + 1];
    let NewSummary::Uploaded { id: upload, .. } = NewSummary::of(&summary) else {
        panic!("it does not fit a part");
    };
    let put = |id, offset: usize, listing, bytes| {
        let offset = offset as u64;
        store.request(Action::Put(Part {
            id,
            offset,
            listing,
            bytes,
        }))
    };
    let listing = Some(Listing {
        parent: None,
        key_pack: None,
        replaces: Vec::new(),
        summary: NewSummary::of(&summary),
    });
    let list = || put(PackId([5; 16]), 0, listing.clone(), &[5]);
    for offset in [0, PART_BYTES_MAX] {
        assert!(matches!(list(), Err(Refusal::Conflict(_))));
        let end = summary.len().min(offset + PART_BYTES_MAX);
        put(upload, offset, None, &summary[offset..end]).unwrap();
    }
    let own = put(upload, summary.len(), listing.clone(), &[]);
    assert!(matches!(own, Err(Refusal::Conflict(_))));
    assert_eq!(list().unwrap(), list().unwrap());
    assert_eq!(store.readable(), [1, 2, 3, 4, 5]);
    assert_eq!(put(upload, 0, None, &[]).unwrap(), [0]);
}

#[test]
fn long_summaries_are_listed_only_while_a_member_can_read_them_together() {
    let store = Store::new();
    let prepare = |replaces: &[u8]| {
        let summary = NewSummary::Uploaded {
            id: PackId([99; 16]),
            length: SUMMARY_BYTES_MAX,
        };
        let replaces = replaces.iter().map(|id| PackId([*id; 16])).collect();
        let listing = Listing {
            parent: None,
            key_pack: None,
            replaces,
            summary,
        };
        store.request(Action::Prepare {
            id: PackId([98; 16]),
            length: 1,
            listing,
        })
    };
    assert!(prepare(&[]).is_ok());
    (10..34).for_each(|id| store.put(id, 0, [1, PART_BYTES_MAX], &[]));
    assert!(matches!(prepare(&[]), Err(Refusal::Conflict(_))));
    assert!(prepare(&[10, 11, 12]).is_ok());
}

#[test]
fn packs_return_with_a_lost_summary_although_their_ancestors_were_replaced_too() {
    let mut store = Store::new();
    let (path, bytes) = store.lose(3);
    assert_eq!(store.readable(), [1, 2, 4]);
    store.put(5, 2, [9, 9], &[3, 4]);
    store.put(6, 0, [9, 9], &[2, 5]);
    store.fixture.restart(store.fixture.now);
    store.fixture.run_days(29);
    assert_eq!(store.readable(), [1, 6]);
    fs::write(path, bytes).unwrap();
    assert_eq!(store.readable(), [1, 2, 3, 4, 6]);

    store.put(7, 0, [9, 9], &[2, 3, 4, 6]);
    assert_eq!(store.readable(), [1, 7], "the protection has ended");
}

#[test]
fn intact_packs_return_with_their_key_pack() {
    let store = Store::new();
    let (path, bytes) = store.lose(1);
    assert_eq!(store.readable(), [2, 3, 4]);
    store.put(5, 0, [9, 9], &[1]);
    store.put(6, 0, [9, 9], &[2, 3, 4]);
    assert_eq!(store.readable(), [5, 6]);
    fs::write(path, bytes).unwrap();
    store.fixture.sweep();
    assert_eq!(store.fixture.open().index().packs.len(), 6);
    assert_eq!(store.readable(), [1, 2, 3, 4, 5, 6]);
}

#[test]
fn a_member_that_has_seen_the_loss_replaces_nothing_after_the_restore() {
    let store = Store::new();
    let (path, bytes) = store.lose(3);
    store.readable();
    fs::write(path, bytes).unwrap();
    store.fixture.sweep();
    store.put(5, 2, [9, 9], &[3, 4]);
    assert_eq!(store.readable(), [1, 2, 3, 4, 5]);
}

#[test]
fn the_report_of_wrong_bytes_protects_the_packs() {
    let store = Store::new();
    let (path, bytes) = store.lose(3);
    fs::write(&path, vec![0; LONG]).unwrap();
    let (id, offset, length) = (FileId([3; 16]), 0, 9);
    store.request(Action::Verify { id, offset, length }).unwrap();
    store.put(5, 2, [9, 9], &[3, 4]);
    fs::write(path, bytes).unwrap();
    assert_eq!(store.readable(), [1, 2, 3, 4, 5]);
}

#[test]
fn the_sweep_finds_a_lost_object_and_gives_its_packs_up_after_a_month() {
    let mut store = Store::new();
    store.lose(3);
    store.fixture.sweep();
    assert!(store.fixture.has_metric("damaged_mailboxes_total 1"));
    store.put(5, 2, [9, 9], &[3, 4]);
    store.fixture.run_days(30);
    assert!(store.fixture.has_metric(r#"deletions_total{kind="damaged_pack"} 2"#));
    assert_eq!(store.readable(), [1, 2, 5]);
}

#[test]
fn no_file_becomes_garbage_while_packs_are_set_aside() {
    let mut store = Store::new();
    store.fixture.write(IDS[0], 0, b"photo").unwrap();
    store.lose(3);
    store.readable();
    store.put(5, 2, [9, 9], &[3, 4]);
    let (ids, all_of) = (Vec::new(), Some(store.fixture.open().index().digest()));
    store.request(Action::Files { ids, all_of }).unwrap();
    store.fixture.run_days(5);
    assert_eq!(store.fixture.read(IDS[0]), b"photo");
}

#[test]
fn no_answer_has_bytes_in_place_of_a_missing_short_or_changed_object() {
    for damage in [None, Some(vec![1; 4_000]), Some(vec![0; 5_000])] {
        let store = Store::new();
        store.fixture.write(IDS[0], 0, &[7; 5_000]).unwrap();
        store.fixture.set_object(0, damage.as_deref());
        let (path, _) = store.lose(1);
        damage.inspect(|bytes| fs::write(path, bytes).unwrap());
        let (offset, length) = (0, 5_000);
        let id = PackId([1; 16]);
        let pack = store.request(Action::Get { id, offset, length });
        assert!(matches!(pack, Err(Refusal::Conflict(_))), "{pack:?}");
        let id = IDS[0];
        assert_eq!(store.request(Action::Read { id, offset, length }).unwrap(), b"");
        assert_eq!(store.fixture.open().file_lengths(&[id]).unwrap(), [0]);
        assert_eq!(store.readable(), [2, 3, 4]);
    }
}

#[test]
fn a_list_arrives_although_many_of_its_packs_are_lost() {
    let store = Store::new();
    for id in 5..45 {
        store.put(id, 4, [5_000, 9], &[]);
        store.lose(id);
    }
    assert_eq!(store.readable(), [1, 2, 3, 4]);
}

#[test]
fn the_sweep_marks_a_missing_file_until_it_is_back() {
    let fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"photo").unwrap();
    let path = fixture.path(fixture.objects()[0]);
    let stored = || fixture.open().file_lengths(&IDS).unwrap()[0];
    fs::remove_file(&path).unwrap();
    fixture.sweep();
    assert_eq!(stored(), 0);
    fs::write(path, b"photo").unwrap();
    fixture.sweep();
    assert_eq!(stored(), 5);
}

#[test]
fn the_sweep_finds_a_changed_object_within_a_month() {
    let mut fixture = Fixture::new();
    fixture.write(IDS[0], 0, b"photo").unwrap();
    fixture.set_object(0, Some(b"phoTo"));
    for _ in 0..30 * 24 {
        fixture.now += 3_600;
        fixture.sweep();
    }
    assert_eq!(fixture.open().file_lengths(&IDS).unwrap()[0], 0);
}

#[test]
fn a_verification_tells_damaged_replaced_and_restored_mailboxes_apart() {
    let store = Store::new();
    let counts = || {
        let found = complete(store.fixture.mailboxes.verify(store.fixture.now)).unwrap();
        [found.intact, found.damaged.len(), found.replaced.len()]
    };
    assert_eq!(counts(), [1, 0, 0]);
    let (path, bytes) = store.lose(3);
    fs::write(&path, vec![0; LONG]).unwrap();
    assert_eq!(counts(), [0, 1, 0]);
    store.put(5, 2, [9, 9], &[3, 4]);
    assert_eq!(counts(), [0, 0, 1]);
    fs::write(path, bytes).unwrap();
    assert_eq!(counts(), [1, 0, 0]);
    assert_eq!(store.fixture.open().index().packs.len(), 5);
}

#[test]
fn packs_that_an_older_device_has_replaced_stay_until_a_newer_one_has_judged_them() {
    let mut store = Store::new();
    store.put(5, 4, [5_000, 9], &[]);
    store.put(6, 5, [9, 9], &[]);
    store.lose(5);
    store.readable();
    store.put(7, 4, [9, 9], &[5, 6]);
    store.fixture.run_days(40);
    assert_eq!(store.readable(), [1, 2, 3, 4, 7]);
    store.request(Action::Recall).unwrap();
    assert_eq!(store.readable(), [1, 2, 3, 4, 6, 7]);

    store.put(8, 7, [9, 9], &[5, 6, 8]);
    store.request(Action::Recall).unwrap();
    assert_eq!(store.readable(), [1, 2, 3, 4, 7, 8]);
    store.fixture.run_days(30);
    assert!(store.fixture.open().index().set_aside.is_empty());
}
