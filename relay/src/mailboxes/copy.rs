//! Copies all mailboxes from a folder to another storage.

use std::{
    collections::HashSet,
    io::{self, Read as _},
    sync::Arc,
};

use super::{
    blob::Blobs,
    index::{self, Index, StoredIndex},
    journal::Journal,
    mailbox::{Mailbox, Mode},
    record::{self, ClaimError, Record},
    seconds_now,
};
use crate::{
    identity::Identity,
    storage::{Folder, Listing as _, Name, ObjectId, Objects, Summary},
};

/// The number of mailboxes that are copied at the same time.
const THREADS: usize = 8;

/// A folder that belongs to the relay's key. Its lock keeps a relay from changing it.
#[derive(Debug)]
pub(crate) struct Original {
    folder: Arc<Folder>,
    record: Record,
}

impl Original {
    pub(crate) fn claim(folder: Arc<Folder>, identity: &Identity) -> Result<Self, ClaimError> {
        let record = record::claim(&*folder, &Arc::clone(&folder).catalog(), identity, seconds_now())?;
        Ok(Self { folder, record })
    }

    /// Copies each mailbox that `to` lacks or has in another state, so a second call resumes the
    /// first. Nothing else may use `to`. Returns the names of all mailboxes. Blocks.
    pub(crate) fn copy_to(&self, to: &dyn Objects) -> io::Result<HashSet<Name>> {
        let from = &self.folder;
        let first_bytes = from.first_bytes()?;
        let mut names = HashSet::new();
        for (done, &first_byte) in (1..).zip(&first_bytes) {
            let found = from.list(first_byte)?.into_iter().map(|(name, ids)| Ok((name, ids?)));
            let found: Vec<_> = found.collect::<io::Result<_>>()?;
            let copy_all = |part: &[(Name, Vec<ObjectId>)]| {
                part.iter().try_for_each(|(name, ids)| {
                    let named = |error: io::Error| io::Error::new(error.kind(), format!("mailbox {name}: {error}"));
                    copy(from, to, *name, ids).map_err(named)
                })
            };
            std::thread::scope(|scope| {
                let parts = found.chunks(found.len().div_ceil(THREADS).max(1));
                let threads = Vec::from_iter(parts.map(|part| scope.spawn(move || copy_all(part))));
                threads
                    .into_iter()
                    .try_for_each(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            })?;
            names.extend(found.iter().map(|(name, _)| *name));
            tracing::info!("copied {} mailboxes, {} %", names.len(), 100 * done / first_bytes.len());
        }
        to.write_record(index::encode(&self.record))?;
        Ok(names)
    }
}

/// Copies the objects and then the index, so an equal index shows a complete copy.
fn copy(from: &Arc<Folder>, to: &dyn Objects, name: Name, ids: &[ObjectId]) -> io::Result<()> {
    let journal = Arc::new(Journal::new(Arc::default()));
    let stored = StoredIndex::read(&**from, name)?;
    let index = match stored.intact() {
        Some(index) => index::encode_once(index),
        None if ids.is_empty() && stored.version().is_none() => return Ok(()),
        // It stays damaged, so that its objects are kept, and its members make a new index.
        None => {
            journal.report_damage(name, "its index cannot be read");
            Vec::new()
        }
    };
    let version = match to.read_index(name)? {
        Some((copied, _)) if copied == index => return Ok(()),
        Some((_, version)) => version,
        None => to.swap_index(name, None, index::encode_once(&Index::default()), &Summary::default())?,
    };
    for &id in ids {
        let mut bytes = Vec::new();
        let mut object = from.open(name, id, 0..u64::MAX)?.ok_or(io::ErrorKind::NotFound)?;
        object.read_to_end(&mut bytes)?;
        to.put(name, id, bytes)?;
    }
    let blobs = Blobs {
        storage: Arc::clone(from) as _,
        journal,
        name,
        account: None,
        stored,
    };
    let summary = Mailbox::new(blobs, Mode::Read, 0).summary();
    to.swap_index(name, Some(&version), index, &summary).map(drop)
}
