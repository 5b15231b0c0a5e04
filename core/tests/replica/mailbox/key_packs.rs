//! Key packs of a hostile relay, and of a removed writer.

use gossipstore_core::{
    mailbox::{Keyring, Listed, PackId, Packs},
    membership::{Keys, Log, Secret},
};

use super::{Member, OWNER, StoredPack};

fn listed(pack: &StoredPack) -> Listed<'_> {
    Listed {
        id: pack.id,
        parent: pack.parent,
        length: pack.bytes.len() as u64,
        summary: &pack.summary,
        pack: None,
    }
}

/// Returns a key pack with the owner's keys, for the members of a log. Its signer is no member.
fn junk(id: PackId, seed: u8, recipients: &Log) -> StoredPack {
    let (roster, key_pack, keyring) = &*OWNER;
    let stranger = Keys::of_member(&Secret::new([1; 32]), roster.membership().store);
    let packs = Packs::new(&[listed(key_pack)], keyring, roster.log());
    let mut rotation = packs.rotate(id, &[seed; 32], recipients, 0);
    let (bytes, summary) = rotation.step(&stranger, recipients).unwrap();
    StoredPack {
        id,
        parent: None,
        summary,
        bytes,
    }
}

/// Evaluates a list like a device that has just opened the store.
fn read(list: &[StoredPack], keyring: &mut Keyring) -> Packs {
    let (roster, items) = (&OWNER.0, Vec::from_iter(list.iter().map(listed)));
    while let Some(next) = keyring.next_to_read(&items) {
        let pack = list.iter().find(|pack| pack.id == next.id).unwrap();
        keyring.read(next, &pack.bytes, &roster.decryption_keys());
    }
    Packs::new(&items, keyring, roster.log())
}

#[test]
fn a_signed_header_does_not_endorse_other_bytes_that_were_read_under_its_id() {
    let (roster, real, _) = &*OWNER;
    // The same seed gives the same key, which stands for a key with a colliding id.
    let forged = junk(real.id, 7, roster.log());
    let mut keyring = Keyring::default();
    assert!(!read(&[forged], &mut keyring).choose_key(roster.log(), 0));
    assert!(!read(std::slice::from_ref(real), &mut keyring).choose_key(roster.log(), 0));
}

#[test]
fn a_rotation_removes_invalid_key_packs_that_hide_a_valid_one() {
    let (roster, real, _) = &*OWNER;
    let mut writer = Member::new(1);
    writer.driver.set("key", "value");
    let (upload, sealed, bytes) = writer.record(PackId([100; 16]), None).unwrap();
    let events = StoredPack {
        id: upload.id,
        parent: None,
        summary: sealed.header,
        bytes,
    };
    let mut list = vec![real.clone(), events];
    let nobody = Log::new(roster.log().store());
    list.extend((1..=16).map(|n| junk(PackId([n; 16]), 100 + n, &nobody)));
    let packs = read(&list, &mut Keyring::default());
    assert!(packs.vector().is_empty());

    let rotation = packs.rotate(PackId([200; 16]), &[200; 32], roster.log(), 0);
    list.retain(|pack| !rotation.replaces.contains(&pack.id));
    assert_eq!(read(&list, &mut Keyring::default()).vector(), &sealed.vector);
}
