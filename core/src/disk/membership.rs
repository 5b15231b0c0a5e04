//! The records that a device needs before it can read or exchange data: its [`Membership`], which
//! is the first record of a store, and the record of the roster, which has the membership log.

use alloc::vec::Vec;

use super::{
    DiskError,
    record::{Key, Transaction, unseal},
    state::State,
};
use crate::membership::Membership;

/// The membership that a disk holds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredMembership {
    /// The secrets and the relays.
    pub membership: Membership,
    /// The last [`Batch::roster`](crate::store::Batch::roster). Empty if there was none.
    pub roster: Vec<u8>,
}

impl StoredMembership {
    /// Returns the keys of the state, membership and roster records. For each, the caller fetches
    /// the last record at or before that key, and passes the three results to [`Self::read`].
    pub fn keys() -> [Vec<u8>; 3] {
        [Key::State, Key::Membership, Key::Roster].map(Key::bytes)
    }

    /// Reads the last records up to each of [`Self::keys`]. Returns `None` if the disk is empty.
    ///
    /// # Errors
    /// If a record is damaged or missing, or has a newer format.
    pub fn read([state, last, roster]: [Option<(&[u8], &[u8])>; 3]) -> Result<Option<Self>, DiskError> {
        if let Some((key, record)) = state {
            // Reject a newer format with its number, before anything else is read.
            State::split_format(unseal(key, record, Key::State.name())?)?;
        }
        let payload = match last {
            Some((key, record)) if key == Key::Membership.bytes() => unseal(key, record, Key::Membership.name())?,
            // The lookup has found an earlier record. So the disk is not empty, but it has no
            // membership.
            Some(_) => return Err(DiskError::MembershipMissing),
            None => return Ok(None),
        };
        let roster = roster.filter(|(key, _)| *key == Key::Roster.bytes());
        let roster = roster
            .map(|(key, record)| unseal(key, record, Key::Roster.name()))
            .transpose()?;
        Ok(Some(Self {
            membership: Membership::decode(payload).map_err(|error| Key::Membership.damaged(error))?,
            roster: roster.unwrap_or_default().into(),
        }))
    }

    /// Returns a transaction that writes a membership if there is none. It fails if another process
    /// has written one meanwhile.
    pub fn insert(membership: &Membership, roster: &[u8]) -> Transaction {
        let mut transaction = Self::replace(membership);
        transaction.guard = Some(Key::Membership.bytes());
        if !roster.is_empty() {
            transaction.put(Key::Roster, roster.into());
        }
        transaction
    }

    /// Returns a transaction that writes a membership in place of an existing one.
    pub fn replace(membership: &Membership) -> Transaction {
        let mut transaction = Transaction::default();
        transaction.put(Key::Membership, membership.encode());
        transaction
    }
}

#[cfg(test)]
mod tests {
    use super::{super::FORMAT, *};
    use crate::{membership::Secret, ordered::OrderedMap};

    fn membership(relays: &[&str]) -> Membership {
        Membership {
            relays: relays.iter().map(|relay| (*relay).into()).collect(),
            ..Membership::of_owner(Secret::new([7; 32]), "list")
        }
    }

    fn read(records: &OrderedMap<Vec<u8>, Vec<u8>>) -> Result<Option<Membership>, DiskError> {
        let keys = StoredMembership::keys();
        let last = |key: &Vec<u8>| records.range(..=key.clone()).next_back();
        let found = StoredMembership::read(
            keys.each_ref()
                .map(|key| last(key).map(|(key, record)| (&key[..], &record[..]))),
        )?;
        Ok(found.map(|found| found.membership))
    }

    #[test]
    fn the_first_membership_wins_until_it_is_renewed() {
        let mut records = OrderedMap::new();
        assert_eq!(read(&records), Ok(None));
        let (first, second) = (membership(&["/dns4/a", ""]), membership(&[]));
        assert!(StoredMembership::insert(&first, &[]).apply(&mut records));
        assert!(!StoredMembership::insert(&second, &[]).apply(&mut records));
        assert_eq!(read(&records), Ok(Some(first)));
        assert!(StoredMembership::replace(&second).apply(&mut records));
        assert_eq!(read(&records), Ok(Some(second)));
    }

    #[test]
    fn distinguishes_a_missing_membership_from_an_empty_disk() {
        let lost = Err(DiskError::MembershipMissing);
        for (format, expected) in [(FORMAT, lost), (99, Err(DiskError::Format(99)))] {
            let mut older = Transaction::default();
            older.put(Key::State, [format, crate::rows::VERSION].into());
            let mut records = OrderedMap::new();
            older.apply(&mut records);
            assert_eq!(read(&records), expected);
        }
    }

    #[test]
    fn names_a_later_version_of_the_rows() {
        let mut newer = Transaction::default();
        newer.put(Key::State, [FORMAT, 99].into());
        let mut records = Default::default();
        newer.apply(&mut records);
        assert_eq!(read(&records), Err(DiskError::RowVersion(99)));
    }

    #[test]
    fn rejects_damaged_records() {
        let transaction = StoredMembership::replace(&membership(&["/dns4/relay.example.org"]));
        let (key, record) = transaction.changes.into_iter().next().unwrap();
        let record = record.unwrap();
        for at in 0..record.len() {
            let mut other = record.clone();
            other[at] ^= 1;
            for damaged in [&other, &record[..at]] {
                let read = StoredMembership::read([None, Some((&key, damaged)), None]);
                assert!(matches!(read, Err(DiskError::Damaged { .. })), "{at}");
            }
        }
        for bad in [&[7; 79][..], &[0; 84], &[[0; 82].as_slice(), &[1, 9, b'a']].concat()] {
            assert!(Membership::decode(bad).is_err());
        }
    }
}
