//! The provider records that this relay stores for Kademlia.
//!
//! libp2p's `MemoryStore` takes 3 KB for each key, and keeps expired records until somebody asks
//! for them. So it would fill up with abandoned stores.

use std::{
    borrow::Cow,
    collections::HashMap,
    iter,
    num::NonZeroUsize,
    time::{Duration, Instant},
};

use libp2p::{
    PeerId,
    kad::{
        KBucketKey, ProviderRecord, Record, RecordKey,
        store::{Error, RecordStore, Result},
    },
};

/// The number of relays that store each provider record. Kademlia's usual 20 are for networks whose
/// nodes come and go all the time.
pub(super) const REPLICATION_FACTOR: NonZeroUsize = NonZeroUsize::new(8).unwrap();

/// Lifetime of a record. Its relay renews it every hour.
pub(super) const RECORD_TTL: Duration = Duration::from_secs(3 * 60 * 60);

/// Interval at which expired records are removed.
const PURGE_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// Maximum number of stores. Each takes less than 1 KB.
const KEYS_MAX: usize = 250_000;

#[derive(Debug, Default)]
pub(super) struct Providers {
    records: HashMap<RecordKey, Vec<ProviderRecord>>,
    purge_at: Option<Instant>,
}

impl RecordStore for Providers {
    type RecordsIter<'a> = iter::Empty<Cow<'a, Record>>;
    type ProvidedIter<'a> = iter::Empty<Cow<'a, ProviderRecord>>;

    fn add_provider(&mut self, mut record: ProviderRecord) -> Result<()> {
        let now = Instant::now();
        if self.purge_at.is_none_or(|at| at <= now) {
            self.purge_at = Some(now + PURGE_INTERVAL);
            self.records
                .retain(|_, records| records.iter().any(|record| !record.is_expired(now)));
        }
        if self.records.len() >= KEYS_MAX && !self.records.contains_key(&record.key) {
            return Err(Error::MaxProvidedKeys);
        }
        // The relay's own records expire, too, so a deleted mailbox needs no message.
        record.expires = Some(now + RECORD_TTL);
        let key = KBucketKey::new(record.key.clone());
        let records = self.records.entry(record.key.clone()).or_default();
        records.retain(|other| other.provider != record.provider && !other.is_expired(now));
        records.reserve_exact(1);
        records.push(record);
        // An answer has room for this many, and members need the nearest.
        records.sort_by_cached_key(|record| key.distance(&KBucketKey::from(record.provider)));
        records.truncate(REPLICATION_FACTOR.get());
        Ok(())
    }

    fn providers(&self, key: &RecordKey) -> Vec<ProviderRecord> {
        self.records.get(key).cloned().unwrap_or_default()
    }

    fn remove_provider(&mut self, key: &RecordKey, provider: &PeerId) {
        if let Some(records) = self.records.get_mut(key) {
            records.retain(|record| record.provider != *provider);
        }
    }

    /// Kademlia needs these only to renew them, which the sweep of the mailboxes does instead.
    fn provided(&self) -> Self::ProvidedIter<'_> {
        iter::empty()
    }

    // A cluster stores no values.

    fn get(&self, _: &RecordKey) -> Option<Cow<'_, Record>> {
        None
    }

    fn put(&mut self, _: Record) -> Result<()> {
        Err(Error::MaxRecords)
    }

    fn remove(&mut self, _: &RecordKey) {}

    fn records(&self) -> Self::RecordsIter<'_> {
        iter::empty()
    }
}
