//! The membership record: the store secret, the id of this replica, and the relays. It is the first
//! record that is written when a store is first opened, and is written again when the store is
//! opened with other relays.
//!
//! ```text
//! secret (32 bytes), replica id (8 bytes), varint count of relays, per relay varint length and its
//! address
//! ```

use alloc::{string::String, vec::Vec};

use super::{
    DiskError,
    record::{Key, Transaction, unseal},
    state::State,
};
use crate::{
    id::ReplicaId,
    membership::Secret,
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

/// The data that a store needs before its contents can be read or exchanged.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Membership {
    /// The store secret. Its possession makes a member.
    pub secret: Secret,
    /// The id of this device's replica.
    pub replica: ReplicaId,
    /// The addresses of the relays with which the store was last opened.
    pub relays: Vec<String>,
}

/// The result of reading the membership record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StoredMembership {
    /// The disk has no records of any kind.
    New,
    /// The membership that was found.
    Member(Membership),
}

impl StoredMembership {
    /// Returns two keys. [`Self::read`] needs the last record up to each of them.
    pub fn keys() -> [Vec<u8>; 2] {
        [Key::State, Key::Membership].map(Key::bytes)
    }

    /// Reads the membership from the last records up to each of [`Self::keys`].
    ///
    /// # Errors
    /// If a record is damaged or missing, or has a newer format.
    pub fn read([state, last]: [Option<(&[u8], &[u8])>; 2]) -> Result<Self, DiskError> {
        if let Some((key, record)) = state {
            // Reject a newer format with its number, before anything else is read.
            State::strip_format(unseal(key, record, Key::State.name())?)?;
        }
        match last {
            Some((key, record)) if key == Key::Membership.bytes() => Membership::read(record).map(Self::Member),
            Some(_) => Err(DiskError::MembershipMissing),
            None => Ok(Self::New),
        }
    }
}

impl Membership {
    /// Returns a transaction that writes the record if there is none. It fails if another process
    /// has written one meanwhile.
    pub fn insert(&self) -> Transaction {
        let guard = Some(Key::Membership.bytes());
        Transaction {
            guard,
            ..self.replace()
        }
    }

    /// Returns a transaction that writes the record in place of an existing one.
    pub fn replace(&self) -> Transaction {
        let mut payload = Vec::from(*self.secret.bytes());
        payload.extend(self.replica.0);
        payload.varint(self.relays.len() as u64);
        for relay in &self.relays {
            payload.text(relay);
        }
        let mut transaction = Transaction::default();
        transaction.put(Key::Membership, payload);
        transaction
    }

    fn read(record: &[u8]) -> Result<Self, DiskError> {
        let payload = unseal(&Key::Membership.bytes(), record, Key::Membership.name())?;
        Self::decode(payload).map_err(|error| Key::Membership.damaged(error))
    }

    fn decode(payload: &[u8]) -> Result<Self, WireError> {
        let mut reader = Reader::new(payload);
        let secret = Secret::new(reader.array()?);
        let replica = ReplicaId(reader.array()?);
        // Collect the relays one by one instead of reserving memory for the count: each takes
        // bytes, so the end of the record limits them.
        let count = reader.length("relays", usize::MAX)?;
        let relays: Result<_, _> = (0..count).map(|_| reader.text(usize::MAX).map(Into::into)).collect();
        let relays = relays?;
        reader.finish()?;
        Ok(Self {
            secret,
            replica,
            relays,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{super::FORMAT, *};
    use crate::ordered::OrderedMap;

    fn membership(relays: &[&str]) -> Membership {
        Membership {
            secret: Secret::new([7; 32]),
            replica: ReplicaId([8; 8]),
            relays: relays.iter().map(|relay| String::from(*relay)).collect(),
        }
    }

    fn read(records: &OrderedMap<Vec<u8>, Vec<u8>>) -> Result<StoredMembership, DiskError> {
        let keys = StoredMembership::keys();
        let last = |key: &Vec<u8>| records.range(..=key.clone()).next_back();
        StoredMembership::read([&keys[0], &keys[1]].map(|key| last(key).map(|(key, record)| (&key[..], &record[..]))))
    }

    #[test]
    fn the_first_membership_wins_until_it_is_renewed() {
        let mut records = OrderedMap::new();
        assert_eq!(read(&records), Ok(StoredMembership::New));
        let (first, second) = (membership(&["/dns4/a", ""]), membership(&[]));
        assert!(first.insert().apply(&mut records));
        assert!(!second.insert().apply(&mut records));
        assert_eq!(read(&records), Ok(StoredMembership::Member(first)));
        assert!(second.replace().apply(&mut records));
        assert_eq!(read(&records), Ok(StoredMembership::Member(second)));
    }

    #[test]
    fn distinguishes_a_missing_membership_from_an_empty_disk() {
        let lost = Err(DiskError::MembershipMissing);
        for (format, expected) in [(FORMAT, lost), (99, Err(DiskError::Format(99)))] {
            let mut older = Transaction::default();
            older.put(Key::State, [format].into());
            let mut records = OrderedMap::new();
            older.apply(&mut records);
            assert_eq!(read(&records), expected);
        }
    }

    #[test]
    fn rejects_damaged_records() {
        let transaction = membership(&["/dns4/relay.example.org"]).replace();
        let (key, record) = transaction.changes.into_iter().next().unwrap();
        let record = record.unwrap();
        for at in 0..record.len() {
            let mut other = record.clone();
            other[at] ^= 1;
            for damaged in [&other, &record[..at]] {
                let read = StoredMembership::read([None, Some((&key, damaged))]);
                assert!(matches!(read, Err(DiskError::Damaged { .. })), "{at}");
            }
        }
        for bad in [&[7; 39][..], &[0; 42], &[[0; 40].as_slice(), &[1, 9, b'a']].concat()] {
            assert!(Membership::decode(bad).is_err());
        }
    }
}
