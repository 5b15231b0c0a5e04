//! The membership record: the store secret, this replica's id and the relays. It is read from the
//! storage, or created at the first opening and made durable before anything else is written.

use std::sync::Arc;

use futures::future::try_join;
use gossipstore_core::{
    disk::{Membership, StoredMembership},
    id::ReplicaId,
    membership::{Invitation, Secret},
};

use crate::{
    error::{OpenError, system_error, unreadable},
    options::Options,
    runtime::random::random_bytes,
    storage::{Storage, StorageError},
    transport::address,
};

/// How often the record is read again after another process has written it in the meantime, or
/// after the connection to the storage was lost. Another process writes it only once.
const ATTEMPTS_MAX: usize = 8;

/// Returns the membership for a store that is in memory only.
pub(crate) fn in_memory(options: &Options) -> Result<Membership, OpenError> {
    resolve(options, StoredMembership::New)
}

/// Returns the membership of a stored store, and whether the storage was empty. The record is
/// durable when this returns.
pub(crate) async fn load_or_create(
    options: &Options,
    storage: &mut dyn Storage,
) -> Result<(Membership, bool), OpenError> {
    for _ in 0..ATTEMPTS_MAX {
        let reader = storage.reader();
        let [state, last] = StoredMembership::keys().map(|key| reader.last(&key));
        let (state, last) = try_join(state, last).await.map_err(OpenError::Unreachable)?;
        let records = [&state, &last].map(|record| record.as_ref().map(|(key, record)| (&key[..], &record[..])));
        let found = StoredMembership::read(records).map_err(|error| unreadable(&error))?;
        let membership = resolve(options, found.clone())?;
        let transaction = match &found {
            StoredMembership::Member(before) if *before == membership => return Ok((membership, false)),
            StoredMembership::Member(_) => membership.replace(),
            StoredMembership::New => membership.insert(),
        };
        match (storage.write(Arc::new(transaction)).await, found) {
            (Ok(()), found) => return Ok((membership, found == StoredMembership::New)),
            // Another process has written the record, or possibly this transaction was carried out:
            // read again.
            (Err(StorageError::Superseded | StorageError::Disconnected { .. }), _) => {}
            // Only the list of relays would change, so opening can continue. Later writes report
            // the problem.
            (Err(_), StoredMembership::Member(_)) => return Ok((membership, false)),
            (Err(error), _) => return Err(OpenError::StorageUnavailable(error)),
        }
    }
    Err(OpenError::StorageUnavailable(StorageError::Superseded))
}

/// Determines the membership from the stored record, the recovery invitation and the options.
fn resolve(options: &Options, found: StoredMembership) -> Result<Membership, OpenError> {
    if options.name.is_empty() {
        return Err(OpenError::EmptyName);
    }
    // The recovery invitation applies only if nothing is stored and the options name no other
    // secret.
    let (secret, relays, replica) = match found {
        StoredMembership::New => match &options.recovery_invitation {
            Some(Invitation { secret, relays, .. })
                if options.secret.as_ref().is_none_or(|requested| requested == secret) =>
            {
                (Some(secret.clone()), Some(relays.clone()), None)
            }
            _ => (None, None, None),
        },
        StoredMembership::Member(stored) => (Some(stored.secret), Some(stored.relays), Some(stored.replica)),
    };
    let secret = match (secret, &options.secret) {
        (Some(secret), Some(requested)) if secret != *requested => {
            let name = options.name.clone();
            return Err(OpenError::NameTaken { name });
        }
        (Some(secret), _) => secret,
        (None, Some(requested)) => requested.clone(),
        (None, None) => random().map(Secret::new)?,
    };
    let relays = match (&options.relays, relays) {
        (Some(requested), _) => {
            // Invalid relays are refused before they are stored.
            address::parse(requested)?;
            requested.clone()
        }
        // Another version may have stored relay addresses that this version does not support.
        (None, Some(persisted)) if address::parse(&persisted).is_err() => valid_relays(persisted),
        (None, persisted) => persisted.unwrap_or_default(),
    };
    let replica = replica.map_or_else(|| random().map(ReplicaId), Ok)?;
    Ok(Membership {
        secret,
        replica,
        relays,
    })
}

fn valid_relays(relays: Vec<String>) -> Vec<String> {
    let mut valid_relays = Vec::new();
    for relay in relays {
        valid_relays.push(relay);
        if let Err(error) = address::parse(&valid_relays) {
            tracing::warn!(%error, "a stored relay address is invalid and is ignored");
            valid_relays.pop();
        }
    }
    valid_relays
}

fn random<const N: usize>() -> Result<[u8; N], OpenError> {
    random_bytes().map_err(|error| system_error(&error))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use futures::executor::block_on;
    use gossipstore_core::disk::Transaction;

    use super::*;
    use crate::storage::MemoryStorage;

    const RELAY: &str = "/ip4/127.0.0.1/tcp/4001/ws/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X";

    fn open(options: &Options, storage: &mut MemoryStorage) -> Result<Membership, OpenError> {
        block_on(load_or_create(options, storage)).map(|(membership, _)| membership)
    }

    fn bytes(hex: &str) -> Vec<u8> {
        let digits = (0..hex.len()).step_by(2).map(|at| &hex[at..at + 2]);
        digits.map(|digits| u8::from_str_radix(digits, 16).unwrap()).collect()
    }

    fn other_store() -> Result<Membership, OpenError> {
        Err(OpenError::NameTaken { name: "list".into() })
    }

    #[test]
    fn creates_one_secret_and_remembers_the_relays_given_last() {
        let mut storage = MemoryStorage::default();
        let first = open(&Options::new("list").relays([RELAY]), &mut storage).unwrap();
        assert_eq!(first.relays, [RELAY]);
        assert_eq!(open(&Options::new("list"), &mut storage), Ok(first.clone()));
        let none: [&str; 0] = [];
        let alone = open(&Options::new("list").relays(none), &mut storage).unwrap();
        assert_eq!((&alone.secret, alone.relays.len()), (&first.secret, 0));
        assert_eq!(open(&Options::new("list"), &mut storage), Ok(alone));
        let another = open(&Options::new("list"), &mut MemoryStorage::default()).unwrap();
        assert_ne!(another.secret, first.secret);
        assert_ne!(in_memory(&Options::new("list")), in_memory(&Options::new("list")));
    }

    #[test]
    fn restores_the_store_of_the_recovery_invitation_when_nothing_is_stored() {
        let recovery = Invitation {
            name: "the name in the invitation".into(),
            secret: Secret::new([1; 32]),
            relays: vec![RELAY.into()],
            expires: None,
        };
        let options = Options::new("list").recovery_invitation(Some(recovery.clone()));
        let mut storage = MemoryStorage::default();
        let (reopened, is_new) = block_on(load_or_create(&options, &mut storage)).unwrap();
        assert_eq!(
            (&reopened.secret, &reopened.relays),
            (&recovery.secret, &recovery.relays)
        );
        assert!(is_new);
        assert_eq!(
            block_on(load_or_create(&options, &mut storage)),
            Ok((reopened.clone(), false))
        );
        assert_eq!(in_memory(&options).unwrap().secret, reopened.secret);
        // A secret in the options and a stored membership both take precedence over the recovery
        // invitation.
        let explicit = Secret::new([2; 32]);
        let other = open(&options.clone().secret(explicit.clone()), &mut MemoryStorage::default()).unwrap();
        assert_eq!(other.secret, explicit);
        let mut storage = MemoryStorage::default();
        let stored = open(&Options::new("list"), &mut storage).unwrap();
        assert_eq!(open(&options, &mut storage), Ok(stored));
    }

    #[test]
    fn does_not_store_invalid_relays() {
        let mut storage = MemoryStorage::default();
        let refused = open(&Options::new("list").relays(["nowhere"]), &mut storage);
        assert!(matches!(refused, Err(OpenError::InvalidRelayAddress { .. })));
        assert_eq!(block_on(storage.reader().last(&[255])), Ok(None));
    }

    #[test]
    fn opens_a_store_although_a_stored_relay_is_invalid() {
        let mut storage = MemoryStorage::default();
        let mut persisted = open(&Options::new("list"), &mut storage).unwrap();
        persisted.relays = ["nowhere", RELAY].map(str::to_owned).into();
        block_on(storage.write(Arc::new(persisted.replace()))).unwrap();
        let reopened = open(&Options::new("list"), &mut storage).unwrap();
        assert_eq!(
            (reopened.secret, reopened.relays),
            (persisted.secret, vec![RELAY.to_owned()])
        );
    }

    #[test]
    fn refuses_another_secret_for_a_stored_name() {
        let (ours, theirs) = (Secret::new([1; 32]), Secret::new([2; 32]));
        let mut storage = MemoryStorage::default();
        let options = Options::new("list").secret(ours.clone());
        let joined = open(&options, &mut storage).unwrap();
        assert_eq!(joined.secret, ours);
        assert_eq!(open(&options, &mut storage), Ok(joined.clone()));
        assert_eq!(open(&Options::new("list").secret(theirs), &mut storage), other_store());
        assert_eq!(
            open(&Options::new("list"), &mut storage),
            Ok(joined),
            "nothing was changed"
        );
    }

    #[test]
    fn refuses_stored_data_without_a_secret() {
        let mut storage = MemoryStorage::default();
        let vectors = include_str!("../../core/tests/vectors/disk.json");
        let mut vectors: BTreeMap<String, String> = serde_json::from_str(vectors).unwrap();
        assert!(vectors.remove("0000").is_some(), "the membership record");
        let mut stored = Transaction::default();
        for (key, record) in vectors {
            stored.changes.insert(bytes(&key), Some(bytes(&record)));
        }
        block_on(storage.write(Arc::new(stored))).unwrap();
        let explicit = Options::new("list").secret(Secret::new([1; 32]));
        for options in [explicit, Options::new("list")] {
            let refused = open(&options, &mut storage);
            assert!(matches!(refused, Err(OpenError::Unreadable { .. })), "{refused:?}");
        }
    }
}
