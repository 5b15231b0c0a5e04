//! Golden vectors of everything that is derived from the root of an account. It must never change,
//! because a phrase has to find its stores years later.

use gossipstore_core::{
    account::{Entry, EntryHead, Note, Root},
    disk::RecordCipher,
    membership::{Keys, Log, Membership, Secret},
    roster::{Change, Roster},
    sim::Random,
    time::Timestamp,
};

use crate::golden::{Vectors, assert_recorded, hex};

/// 2025-06-15, in seconds since 1970.
const TODAY: u64 = 1_750_000_000;
const NOW: Timestamp = Timestamp(TODAY * 1_000);
const GENERATION: u64 = TODAY << 32 | 7;

/// An account with one store, after one lock-out.
struct Story {
    root: Root,
    /// The keys of a device of the account.
    account: Keys,
    note: Vec<u8>,
    entry: Entry,
    /// The store on that device.
    store: Roster,
}

impl Story {
    fn new() -> Self {
        let root = Root::new(&Vec::from_iter(0..16));
        let mut list = Roster::open(root.sign_in(&Log::default()), &[], None, NOW).unwrap();
        let owner = Membership {
            relays: ["wss://relay.example.org".into()].into(),
            ..Membership::of_owner(Secret::new([1; 32]), "list")
        };
        let head = EntryHead {
            name: "list".into(),
            added: TODAY,
            follows_account: true,
        };
        let note = Entry::seal(&head, &owner, &owner.keys(), list.keys(), &[2; 32]).unwrap();
        let entry = Entry::read(Note::open(&note, list.keys()).unwrap()).unwrap();
        let first = entry.membership(list.keys(), None);
        let mut store = Roster::open(first, &[], None, NOW).unwrap();
        list.apply(&Change::LockOut(root.own_authority(GENERATION)), &[], NOW)
            .unwrap();
        let authority = root.authority(&entry, GENERATION).unwrap();
        store.apply(&Change::LockOut(authority), &[], NOW).unwrap();
        Self {
            root,
            account: list.keys().clone(),
            note,
            entry,
            store,
        }
    }

    /// Returns the membership that the account gives to its other devices.
    fn delegated(&self) -> Membership {
        let rekey = self.store.last_rekey().cloned();
        self.entry.membership(&self.account, rekey)
    }
}

#[test]
fn derived_values_match_the_golden_vectors() {
    let story = Story::new();
    let root = &story.root;
    let storage_key = root.storage_key(b"salt");
    let record = RecordCipher::new(&storage_key, "list").seal(b"key", &[b"rec", b"ord"], [3; 24]);
    let actual = [
        ("account id of a phrase", root.id().to_string()),
        ("account id of a secret", Root::new(&[4; 32]).id().to_string()),
        ("membership in the account", root.sign_in(&Log::default()).to_text()),
        ("sentinel", hex(&Note::sentinel(&story.account))),
        ("note with an entry", hex(&story.note)),
        ("slot", story.entry.slot.to_string()),
        ("delegated membership", story.delegated().to_text()),
        ("authority", root.authority(&story.entry, GENERATION).unwrap().to_text()),
        (
            "signing key of the store's device seed",
            hex(&story.store.keys().pair.public.signing.0),
        ),
        ("storage key", hex(storage_key.bytes())),
        ("sealed record", hex(&record)),
    ];
    let actual = Vectors::from_iter(actual.map(|(name, value)| (name.into(), value)));
    assert_recorded("account", &actual);
}

#[test]
fn another_device_derives_the_keys_that_a_lock_out_has_chosen() {
    let story = Story::new();
    let keys = story.delegated().keys().after(story.store.last_rekey().unwrap());
    assert_eq!(keys.unwrap().credential(), story.store.keys().credential());
}

#[test]
fn rejects_damaged_notes() {
    let story = Story::new();
    for note in damaged(&story.note) {
        assert_eq!(Note::open(&note, &story.account), None, "{}", hex(&note));
    }
}

#[test]
fn rejects_damaged_and_moved_records() {
    let cipher = RecordCipher::new(&Secret::new([1; 32]), "list");
    let sealed = cipher.seal(b"key", &[b"record"], [3; 24]);
    assert_eq!(cipher.open(b"key", sealed.clone()).unwrap(), b"record");
    assert!(damaged(&sealed).all(|record| cipher.open(b"key", record).is_none()));
    assert_eq!(cipher.open(b"other", sealed.clone()), None);
    let other_store = RecordCipher::new(&Secret::new([1; 32]), "other");
    assert_eq!(other_store.open(b"key", sealed), None);
}

/// A thief can seal any delegation into a note, and each device then opens it.
#[test]
fn damaged_delegations_never_panic() {
    let text = Story::new().delegated().to_text();
    let cut = (0..text.len()).map(|length| text[..length].to_owned());
    let changed = (0..text.len()).flat_map(|at| ["A", "_"].map(|digit| [&text[..at], digit, &text[at + 1..]].concat()));
    let memberships = Vec::from_iter(cut.chain(changed).filter_map(|text| Membership::from_text(&text)));
    assert!(!memberships.is_empty(), "a changed seed is another valid delegation");
    for membership in memberships {
        let _ = Roster::open(membership, &[], None, NOW);
    }
}

/// Returns each prefix, each copy with one changed byte, and random bytes.
fn damaged(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let cut = (0..bytes.len()).map(|length| bytes[..length].to_vec());
    let changed = (0..bytes.len()).map(|at| [&bytes[..at], &[!bytes[at]], &bytes[at + 1..]].concat());
    let mut random = Random::new(0);
    // Zeros name a generation that each device has.
    let made_up = (0..100).map(move |count| [vec![0; 8], random.bytes().repeat(count % 5)].concat());
    cut.chain(changed).chain(made_up)
}

#[test]
fn two_devices_that_sign_one_lock_out_follow_the_rekey_that_the_logs_keep() {
    let root = Story::new().root;
    let [mut one, mut other] = [1, 2].map(|pack| {
        let mut list = Roster::open(root.sign_in(&Log::default()), &[], None, NOW).unwrap();
        let lock_out = Change::LockOut(root.own_authority(GENERATION));
        list.apply(&lock_out, &[[pack; 16]], NOW).unwrap();
        list
    });
    assert_ne!(one.last_rekey(), other.last_rekey());
    one.merge(other.log().operations(), NOW).unwrap();
    other.merge(one.log().operations(), NOW).unwrap();
    assert_eq!(one.last_rekey(), other.last_rekey());
}
