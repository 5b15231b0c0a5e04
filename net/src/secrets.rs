//! The membership record: the secrets of this member, and the relays. It is read from the
//! storage, or created at the first opening and made durable before anything else is written.

use std::sync::Arc;

use futures::future::try_join3;
use gossipstore_core::{
    disk::StoredMembership,
    membership::{MEMBER_NAME_BYTES_MAX, Membership, Secret},
    roster::Roster,
};

use crate::{
    error::{OpenError, system_error},
    options::Options,
    storage::{Storage, StorageError},
    sync_history::SyncRecord,
    transport::address,
};

/// How often the record is read again after another process has written it in the meantime, or
/// after the connection to the storage was lost. Another process writes it only once.
const ATTEMPTS_MAX: usize = 8;

/// Returns the membership for a store that is in memory only.
pub(crate) fn in_memory(options: &Options) -> Result<StoredMembership, OpenError> {
    resolve(options, None)
}

/// Returns the membership of a stored store, and the one that the storage had before, if any. The
/// record is durable when this returns.
pub(crate) async fn load_or_create(
    options: &Options,
    storage: &mut dyn Storage,
) -> Result<(StoredMembership, Option<Membership>), OpenError> {
    for _ in 0..ATTEMPTS_MAX {
        let found = load(storage).await?;
        let before = found.as_ref().map(|found| found.membership.clone());
        let resolved = resolve(options, found)?;
        let transaction = match &before {
            Some(stored) if *stored == resolved.membership => return Ok((resolved, before)),
            Some(stored) => {
                let mut transaction = StoredMembership::replace(&resolved.membership);
                // In the same transaction, because the process may end before the store has loaded.
                if has_left_relay(&stored.relays, &resolved.membership.relays) {
                    let record = SyncRecord::load(&*storage.reader())
                        .await
                        .map_err(OpenError::Unreachable)?;
                    transaction.merge(record.leave_relay());
                }
                transaction
            }
            None => StoredMembership::insert(&resolved.membership, &resolved.roster),
        };
        match storage.write(Arc::new(transaction)).await {
            Ok(()) => return Ok((resolved, before)),
            // Another process has written the record, or possibly this transaction was carried out:
            // read again.
            Err(StorageError::Superseded | StorageError::Disconnected { .. }) => {}
            // Only the relays would change, so opening can continue. Later writes report
            // the problem.
            Err(_) if before.is_some() => return Ok((resolved, before)),
            Err(error) => return Err(OpenError::StorageUnavailable(error)),
        }
    }
    Err(OpenError::StorageUnavailable(StorageError::Superseded))
}

/// Returns whether other relays replace one that may have confirmed writes. An opening without
/// relays has forgotten the earlier ones, but not their confirmations.
pub(crate) fn has_left_relay(former: &[String], relays: &[String]) -> bool {
    !relays.is_empty() && (former.is_empty() || former.iter().any(|relay| !address::is_listed(relays, relay)))
}

/// Returns the membership of a stored store, or `None` if the storage is empty.
pub(crate) async fn load(storage: &mut dyn Storage) -> Result<Option<StoredMembership>, OpenError> {
    let reader = storage.reader();
    let [state, last, roster] = StoredMembership::keys().map(|key| reader.last(&key));
    let records: [_; 3] = try_join3(state, last, roster)
        .await
        .map_err(OpenError::Unreachable)?
        .into();
    let records = records
        .each_ref()
        .map(|record| record.as_ref().map(|(key, record)| (&key[..], &record[..])));
    Ok(StoredMembership::read(records)?)
}

/// Determines the membership from the stored record, its recovery copy and the options.
fn resolve(options: &Options, found: Option<StoredMembership>) -> Result<StoredMembership, OpenError> {
    if options.name.is_empty() {
        return Err(OpenError::EmptyName);
    } else if options
        .member_name
        .as_ref()
        .is_some_and(|name| name.len() > MEMBER_NAME_BYTES_MAX)
    {
        return Err(OpenError::MemberNameTooLong);
    }
    // A membership fits unless an option names another member or another store.
    let fits = |known: &Membership| {
        options
            .secret
            .as_ref()
            .is_none_or(|secret| Some(secret) == known.secret())
            && options
                .membership
                .as_ref()
                .is_none_or(|given| given.is_same_member(known))
            && options
                .invitation
                .as_ref()
                .is_none_or(|invitation| known.matches(invitation))
    };
    let mut stored = match found {
        Some(found) if fits(&found.membership) => found,
        // The data under this name belongs to another store, or to another member. Replacing the
        // record would lose the only secret that can upload it.
        Some(_) => {
            return Err(OpenError::NameTaken {
                name: options.name.clone(),
            });
        }
        None => {
            // The storage is empty, perhaps because the browser has cleared it. A membership from
            // an account or from the recovery copy lets the device come back as the same member.
            let recovered = options.membership.clone().or(options.recovery.clone().filter(fits));
            // The store is new if the caller says so, or if there is no membership, secret or
            // invitation. Otherwise its log may exist, and the device has to get it first.
            let is_new =
                options.is_new_store || recovered.is_none() && options.secret.is_none() && options.invitation.is_none();
            StoredMembership {
                membership: recovered.map_or_else(|| create(options), Ok)?,
                roster: if is_new {
                    Roster::record_of_new_store()
                } else {
                    Vec::new()
                },
            }
        }
    };
    let relays = &mut stored.membership.relays;
    if let Some(requested) = &options.relays {
        // Invalid relays are refused before they are stored.
        address::parse(requested)?;
        relays.clone_from(requested);
    } else if address::parse(relays).is_err() {
        // Another version may have stored relay addresses that this version does not support.
        *relays = valid_relays(std::mem::take(relays));
    }
    Ok(stored)
}

fn create(options: &Options) -> Result<Membership, OpenError> {
    let random = || {
        options
            .environment
            .random_bytes()
            .map(Secret::new)
            .map_err(|error| system_error(&error))
    };
    let secret = options.secret.clone().map_or_else(random, Ok)?;
    Ok(match &options.invitation {
        Some(invitation) => {
            address::parse(options.relays.as_ref().unwrap_or(&invitation.relays))?;
            Membership::by_invitation(secret, invitation.clone())
        }
        None => Membership::of_owner(secret, &options.name),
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use futures::executor::block_on;
    use gossipstore_core::{
        disk::Transaction,
        membership::{Invitation, Role},
        roster::Roster,
        time::Timestamp,
    };

    use super::*;
    use crate::storage::MemoryStorage;

    const RELAY: &str = "/ip4/127.0.0.1/tcp/4001/ws/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X";

    fn open(options: &Options, storage: &mut MemoryStorage) -> Result<Membership, OpenError> {
        block_on(load_or_create(options, storage)).map(|(stored, _)| stored.membership)
    }

    fn invitation(owner: u8, role: Role) -> Invitation {
        let now = Timestamp::default();
        let mut roster = Roster::open(Membership::of_owner(Secret::new([owner; 32]), "list"), &[], None, now).unwrap();
        let ticket = roster
            .invite(roster.default_terms(role, now), [role as u8; 16], now)
            .unwrap();
        roster.invitation_for("list", ticket)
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
        assert_eq!((&alone.source, alone.relays.len()), (&first.source, 0));
        assert_eq!(open(&Options::new("list"), &mut storage), Ok(alone));
        let another = open(&Options::new("list"), &mut MemoryStorage::default()).unwrap();
        assert_ne!(another.source, first.source);
        assert_ne!(in_memory(&Options::new("list")), in_memory(&Options::new("list")));
    }

    #[test]
    fn restores_the_member_of_the_recovery_copy_when_nothing_is_stored() {
        let recovery = open(
            &Options::join(invitation(1, Role::Writer)).relays([RELAY]),
            &mut MemoryStorage::default(),
        )
        .unwrap();
        let options = Options {
            recovery: Some(recovery.clone()),
            ..Options::new("list")
        };
        let mut storage = MemoryStorage::default();
        for is_new in [true, false] {
            let (reopened, before) = block_on(load_or_create(&options, &mut storage)).unwrap();
            assert_eq!((&reopened.membership, before.is_none()), (&recovery, is_new));
        }
        // A secret in the options, an invitation to another store and a stored membership all take
        // precedence.
        let explicit = Secret::new([2; 32]);
        assert_eq!(
            in_memory(&options.clone().secret(explicit.clone()))
                .unwrap()
                .membership
                .secret(),
            Some(&explicit)
        );
        let elsewhere = Options {
            invitation: Some(invitation(2, Role::Writer)),
            ..options.clone()
        };
        assert_ne!(in_memory(&elsewhere).unwrap().membership.source, recovery.source);
        let mut storage = MemoryStorage::default();
        let stored = open(&Options::new("list"), &mut storage).unwrap();
        assert_eq!(open(&options, &mut storage), Ok(stored));
    }

    #[test]
    fn a_member_keeps_its_secret_and_refuses_invitations_to_other_stores() {
        let mut storage = MemoryStorage::default();
        let first = open(&Options::join(invitation(1, Role::Writer)), &mut storage).unwrap();
        assert_eq!(
            open(&Options::join(invitation(1, Role::Reader)), &mut storage),
            Ok(first)
        );
        assert_eq!(
            open(&Options::join(invitation(2, Role::Writer)), &mut storage),
            other_store()
        );
        let diverted = Invitation {
            discovery: invitation(2, Role::Writer).discovery,
            ..invitation(1, Role::Writer)
        };
        assert_eq!(open(&Options::join(diverted), &mut storage), other_store());
    }

    #[test]
    fn only_the_first_invitation_sets_the_relays() {
        let mut storage = MemoryStorage::default();
        let mut join = |relay: &str| {
            let relays = vec![relay.to_owned()];
            let options = Options::join(Invitation {
                relays,
                ..invitation(1, Role::Writer)
            });
            open(&options, &mut storage).map(|membership| membership.relays)
        };
        assert!(matches!(join("nowhere"), Err(OpenError::InvalidRelayAddress { .. })));
        assert_eq!(join(RELAY).unwrap(), [RELAY]);
        assert_eq!(join("wss://other.test").unwrap(), [RELAY]);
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
        block_on(storage.write(Arc::new(StoredMembership::replace(&persisted)))).unwrap();
        let reopened = open(&Options::new("list"), &mut storage).unwrap();
        assert_eq!(
            (reopened.source, reopened.relays),
            (persisted.source, vec![RELAY.to_owned()])
        );
    }

    #[test]
    fn refuses_another_secret_for_a_stored_name() {
        let (ours, theirs) = (Secret::new([1; 32]), Secret::new([2; 32]));
        let mut storage = MemoryStorage::default();
        let options = Options::new("list").secret(ours.clone());
        let joined = open(&options, &mut storage).unwrap();
        assert_eq!(joined.secret(), Some(&ours));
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
        let vectors = include_str!("../../core/tests/vectors/disk-12.json");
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
            assert!(matches!(refused, Err(OpenError::Damaged { .. })), "{refused:?}");
        }
    }
}
