//! Reads and writes the membership logs of mailboxes, with a cache of the evaluated ones.

use std::{
    collections::HashMap,
    io, mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use blake3::Hash;
use gossipstore_relay_protocol::members::{Identity, Log, Names};

use super::{blob::Blobs, index::Damaged, mailbox::Mailbox};

/// How many bytes of encoded logs each half of the cache holds. An evaluated log takes about five
/// times as many.
const CACHED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The overhead that is added to the length of a log, in bytes.
const ENTRY_BYTES: usize = 512;

/// The logs that were used last, by the hash in their index. So an entry is never out of date.
#[derive(Debug, Default)]
pub(super) struct Logs(Mutex<Cache>);

#[derive(Debug, Default)]
struct Cache {
    recent: HashMap<Hash, Arc<Log>>,
    recent_bytes: usize,
    /// `recent` replaces these when it is full.
    previous: HashMap<Hash, Arc<Log>>,
}

impl Logs {
    /// Returns the log of a mailbox. A new mailbox has an empty one.
    pub(super) fn read(&self, mailbox: &Mailbox, store: Identity) -> io::Result<Result<Arc<Log>, Damaged>> {
        let Ok(hash) = Hash::from_slice(&mailbox.index().log_hash) else {
            return Ok(Ok(Arc::new(Log::new(store))));
        };
        let mut cache = self.lock();
        if let Some(log) = cache.recent.get(&hash) {
            return Ok(Ok(Arc::clone(log)));
        }
        let previous = cache.previous.remove(&hash);
        drop(cache);
        let Some(log) = previous.map_or_else(|| load(mailbox, hash, store), |log| Ok(Some(log)))? else {
            let Blobs { journal, name, .. } = &mailbox.blobs;
            journal.report_damage(*name, "its membership log cannot be read");
            return Ok(Err(Damaged));
        };
        self.insert(hash, &log);
        Ok(Ok(log))
    }

    /// Returns whether [`Self::read`] would have to load and evaluate the log.
    pub(super) fn needs_loading(&self, mailbox: &Mailbox) -> bool {
        let cache = self.lock();
        let is_cached = |hash| cache.recent.contains_key(&hash) || cache.previous.contains_key(&hash);
        Hash::from_slice(&mailbox.index().log_hash).is_ok_and(|hash| !is_cached(hash))
    }

    /// Returns whether a log is the one that the index names.
    pub(super) fn is_named(mailbox: &Mailbox, log: &Log) -> bool {
        hash_of(mailbox, &log.encode(&[], Names::Included)) == mailbox.index().log_hash[..]
    }

    pub(super) fn write(&self, mailbox: &mut Mailbox, log: &Arc<Log>) -> io::Result<()> {
        let bytes = log.encode(&[], Names::Included);
        let hash = hash_of(mailbox, &bytes);
        self.insert(hash, log);
        mailbox.remember_writers(log);
        mailbox.set_log(log.store(), &bytes, hash)
    }

    fn insert(&self, hash: Hash, log: &Arc<Log>) {
        let (bytes, mut cache) = (log.bytes() + ENTRY_BYTES, self.lock());
        if cache.recent_bytes + bytes > CACHED_BYTES_MAX {
            cache.previous = mem::take(&mut cache.recent);
            cache.recent_bytes = 0;
        }
        cache.recent_bytes += bytes;
        cache.recent.insert(hash, Arc::clone(log));
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn load(mailbox: &Mailbox, hash: Hash, store: Identity) -> io::Result<Option<Arc<Log>>> {
    let Ok(bytes) = mailbox.blobs.read(&mailbox.index().log)? else {
        return Ok(None);
    };
    let log = (hash_of(mailbox, &bytes) == hash).then(|| Log::decode(store, &bytes).ok());
    Ok(log.flatten().map(Arc::new))
}

/// The name of the mailbox is part of the hash, because it stands for the store.
fn hash_of(mailbox: &Mailbox, log: &[u8]) -> Hash {
    blake3::keyed_hash(mailbox.blobs.name.as_bytes(), log)
}
