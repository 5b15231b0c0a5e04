//! The entry of one store in the list of an account.
//!
//! ```text
//! entry = generation, seconds since 1970, follows (1), length, name, length, membership,
//!         the member's seed, sealed to the recovery key by HPKE (80)
//! ```
//!
//! HPKE authenticates all bytes before the sealed seed as associated data. A stolen device can
//! write entries, but it lacks the seed of a real member and so cannot seal that again. If the
//! thief changes the name or the relays in a copy of an entry, its seed no longer decrypts. Only
//! the root can detect that, because no device stores the private recovery key.

use alloc::{string::String, sync::Arc, vec::Vec};

use zeroize::Zeroizing;

use super::{Note, note};
use crate::{
    membership::{
        Delegation, KeyPair, KeySource, Keys, Membership, Operation, OperationId, Secret, Ticket,
        authority::store_seed,
        hpke::{self, Binding},
        keys::identity_key,
        secret::derive,
    },
    wire::bytes::{Reader, Writer as _},
};

const SEALED_SEED_BYTES: usize = 32 + hpke::OVERHEAD_BYTES;

/// Names an entry: the hash of its bytes. It reveals nothing about the store.
pub type Slot = OperationId;

/// A store of an account.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Its name in the list.
    pub slot: Slot,
    /// The facts that the adding device has chosen.
    pub head: EntryHead,
    /// The generation of the account's keys when the entry was added. Devices that were locked out
    /// before then cannot decrypt the entry, so only a later lock-out has to rekey this store.
    pub generation: u64,
    membership: Membership,
    note: Note,
}

/// The facts of an entry beside its member.
#[derive(Clone, Debug)]
pub struct EntryHead {
    /// The name under which it was added.
    pub name: String,
    /// When it was added, in seconds since 1970.
    pub added: u64,
    /// Whether it was at a relay of the account then. Such a store moves with the account.
    pub follows_account: bool,
}

impl Entry {
    /// Returns the sealed note that adds a member to an account. `member` are its present keys, and
    /// `ephemeral` must be random. `None` if `account` is no account, or `member` is in one.
    pub fn seal(
        head: &EntryHead,
        membership: &Membership,
        member: &Keys,
        account: &Keys,
        ephemeral: &[u8; 32],
    ) -> Option<Vec<u8>> {
        let mut delegation = member.delegation().clone();
        delegation.add_seed(member.generation(), member.present_seed());
        let delegated = Membership {
            source: KeySource::Delegation(delegation),
            ..membership.clone()
        };
        let delegated = Zeroizing::new(delegated.encode());
        let mut out = Zeroizing::new(Vec::new());
        out.varint(account.generation());
        out.varint(head.added);
        out.byte(head.follows_account.into());
        out.text(&head.name);
        out.varint(delegated.len() as u64);
        out.put(&delegated);
        let recovery = account.delegation().recovery.as_ref()?;
        let sealed = hpke::seal(recovery, ephemeral, binding(&out), member.seed()?.bytes())?;
        out.put(&sealed);
        Some(note::seal(&out, account))
    }

    /// Reads a note. `None` for a sentinel, and for one that modified software has written.
    pub fn read(note: Note) -> Option<Self> {
        let mut reader = Reader::new(&note.contents);
        // A lock-out skips each entry whose generation is not below the account's. So a thief must
        // not be able to claim a later generation than that of the keys that have sealed the note.
        let generation = reader.varint().ok().filter(|claimed| *claimed <= note.generation)?;
        let head = EntryHead {
            added: reader.varint().ok()?,
            follows_account: reader.byte().ok()? == 1,
            name: reader.text(usize::MAX).ok()?.into(),
        };
        let length = reader.length("membership", usize::MAX).ok()?;
        let membership = Membership::decode(reader.take(length).ok()?).ok()?;
        let is_valid = membership.delegation().is_some_and(|keys| !keys.is_of_account());
        (is_valid && reader.rest().len() == SEALED_SEED_BYTES).then(|| Self {
            slot: OperationId(derive(&note.contents, b"gossipstore 1 slot")),
            head,
            generation,
            membership,
            note,
        })
    }

    /// Seals an entry again for the present generation, which all devices that are signed in can
    /// read. A sentinel stays in its own. `None` for any other note.
    pub fn renew(note: Note, account: &Keys) -> Option<Vec<u8>> {
        match note.contents.is_empty() {
            true => Some(Note::sentinel(&account.at(note.generation)?)),
            false => Some(note::seal(&Self::read(note)?.note.contents, account)),
        }
    }

    /// Returns the relays that the store had when it was added.
    pub fn relays(&self) -> &[String] {
        &self.membership.relays
    }

    /// Returns the ticket of the link by which it was added, if any.
    pub fn ticket(&self) -> Option<&Ticket> {
        self.membership.ticket.as_ref()
    }

    /// Returns the generation of the member's keys when it was added. Only an adopted member can
    /// have one above 0.
    pub fn member_generation(&self) -> u64 {
        let seeds = self.membership.delegation().into_iter().flat_map(|keys| &keys.later);
        seeds.map(|(generation, _)| *generation).max().unwrap_or(0)
    }

    /// Returns whether an operation is the member's rekey to this generation.
    pub fn is_rekey(&self, rekey: &Operation, generation: u64) -> bool {
        rekey.generation() == generation
            && self
                .membership
                .delegation()
                .is_some_and(|keys| keys.identity_key == rekey.signer)
            && rekey.verify(self.membership.first_owner())
    }

    /// Returns the membership with the keys of all generations that a device of the account has.
    pub fn membership(&self, account: &Keys, rekey: Option<Arc<Operation>>) -> Membership {
        let mut membership = self.membership.clone();
        if let KeySource::Delegation(keys) = &mut membership.source {
            for (generation, seed) in &account.delegation().later {
                if *generation > self.generation {
                    keys.add_seed(*generation, store_seed(seed, keys.identity_key));
                }
            }
            keys.rekey = rekey;
        }
        membership
    }

    /// Decrypts the member's seed. `None` if the entry is forged.
    pub(super) fn member_seed(&self, recovery: &KeyPair) -> Option<Secret> {
        let (head, sealed) = self.note.contents.split_last_chunk::<SEALED_SEED_BYTES>()?;
        let seed = Secret::new(recovery.open(binding(head), sealed)?[..].try_into().ok()?);
        let is_of = |keys: &Delegation| keys.identity_key == identity_key(&seed).public();
        self.membership.delegation().is_some_and(is_of).then_some(seed)
    }
}

fn binding(head: &[u8]) -> Binding<'_> {
    Binding {
        info: b"gossipstore 1 member seed",
        aad: head,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{account::Root, membership::Log};

    fn opened_note(root: &Root) -> Note {
        let account = root.sign_in(&Log::default()).keys();
        let membership = Membership::of_owner(Secret::new([2; 32]), "real");
        let head = EntryHead {
            name: "real".into(),
            added: 0,
            follows_account: true,
        };
        let sealed = Entry::seal(&head, &membership, &membership.keys(), &account, &[3; 32]).unwrap();
        Note::open(&sealed, &account).unwrap()
    }

    #[test]
    fn an_entry_cannot_claim_a_later_generation_than_its_note() {
        let mut note = opened_note(&Root::new(&[1; 16]));
        assert!(Entry::read(note.clone()).is_some());
        note.contents[0] += 1;
        assert!(Entry::read(note).is_none());
    }

    #[test]
    fn the_root_detects_an_entry_that_a_device_has_renamed() {
        let root = Root::new(&[1; 16]);
        let mut note = opened_note(&root);
        assert!(root.authority(&Entry::read(note.clone()).unwrap(), 1).is_some());

        let at = note.contents.windows(4).position(|name| name == b"real").unwrap();
        note.contents[at] = b'd';
        let forged = Entry::read(note).unwrap();
        assert_eq!((&*forged.head.name, root.authority(&forged, 1)), ("deal", None));
    }
}
