//! The membership logs of the mailboxes: a file in each folder, and a cache of the evaluated ones.

use std::{
    collections::HashMap,
    fs::{self, File},
    io::{self, Write as _},
    mem,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use gossipstore_relay_protocol::members::{Identity, Log};

use super::name::Name;
use crate::folder;

pub(super) const LOG_FILE: &str = "log";

/// A log is written under this name first, so that a crash leaves the old one.
const NEW_LOG_FILE: &str = "log.new";

/// How many bytes of encoded logs each half of the cache holds. An evaluated log takes about five
/// times as many.
const CACHED_BYTES_MAX: usize = 8 * 1024 * 1024;

/// What a log counts beside its bytes.
const ENTRY_BYTES: usize = 512;

/// The logs that were used last. The caller of each method holds the mailbox's lock.
#[derive(Debug, Default)]
pub(super) struct Logs(Mutex<Cache>);

#[derive(Debug, Default)]
struct Cache {
    recent: HashMap<Name, Arc<Log>>,
    recent_bytes: usize,
    /// `recent` replaces these when it is full.
    previous: HashMap<Name, Arc<Log>>,
}

impl Logs {
    /// Returns the log of a mailbox. A missing or damaged one is empty, and members send it again.
    pub(super) fn read(&self, name: Name, mailbox: &Path, store: Identity) -> io::Result<Arc<Log>> {
        let mut cache = self.lock();
        if let Some(log) = cache.recent.get(&name) {
            return Ok(Arc::clone(log));
        }
        let previous = cache.previous.remove(&name);
        drop(cache);
        let log = match previous.map_or_else(|| load(mailbox, store), |log| Ok(Some(log)))? {
            Some(log) => log,
            None => return Ok(Arc::new(Log::new(store))),
        };
        self.insert(name, &log);
        Ok(log)
    }

    /// Stores a log durably.
    pub(super) fn write(&self, name: Name, mailbox: &Path, log: &Arc<Log>) -> io::Result<()> {
        let new_folders = if mailbox.exists() { 1 } else { 4 };
        folder::create(mailbox)?;
        let (bytes, path) = (log.encode(&[], true), mailbox.join(NEW_LOG_FILE));
        let mut file = File::create(&path)?;
        file.write_all(&[&bytes[..], blake3::hash(&bytes).as_bytes()].concat())?;
        file.sync_all()?;
        self.forget(name);
        fs::rename(path, mailbox.join(LOG_FILE))?;
        mailbox.ancestors().take(new_folders).try_for_each(folder::sync)?;
        self.insert(name, log);
        Ok(())
    }

    /// Drops a log from the cache, because its file is about to change.
    pub(super) fn forget(&self, name: Name) {
        let mut cache = self.lock();
        cache.recent.remove(&name);
        cache.previous.remove(&name);
    }

    fn insert(&self, name: Name, log: &Arc<Log>) {
        let (bytes, mut cache) = (log.bytes() + ENTRY_BYTES, self.lock());
        if cache.recent_bytes + bytes > CACHED_BYTES_MAX {
            cache.previous = mem::take(&mut cache.recent);
            cache.recent_bytes = 0;
        }
        cache.recent_bytes += bytes;
        cache.recent.insert(name, Arc::clone(log));
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads the file: the operations, and their BLAKE3 hash.
fn load(mailbox: &Path, store: Identity) -> io::Result<Option<Arc<Log>>> {
    let bytes = match fs::read(mailbox.join(LOG_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        bytes => bytes?,
    };
    let intact = bytes
        .split_last_chunk()
        .filter(|(operations, hash)| blake3::hash(operations) == **hash);
    let log = intact.and_then(|(operations, _)| Log::decode(store, operations).ok());
    if log.is_none() {
        tracing::warn!(folder = %mailbox.display(), "the membership log of a mailbox is damaged");
    }
    Ok(log.map(Arc::new))
}
