//! Runs work on many mailboxes. One that fails does not keep the others from their turn.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    Mailboxes,
    access::Access,
    index::StoredIndex,
    mailbox::{Mailbox, Mode},
    refusal::Refusal,
};
use crate::storage::{Catalog, Found, Listing, Name, ObjectId};

/// Work on each mailbox, which gets the objects that a listing has found there.
pub(super) trait ScanWork<T>:
    Fn(&Mailboxes, &mut Mailbox, &[ObjectId]) -> Result<Option<T>, Refusal> + Clone + Send + Sync + 'static
{
}

impl<T, F> ScanWork<T> for F where
    F: Fn(&Mailboxes, &mut Mailbox, &[ObjectId]) -> Result<Option<T>, Refusal> + Clone + Send + Sync + 'static
{
}

/// The outcome of a visit to many mailboxes.
#[derive(Debug)]
pub(super) struct Scan<T> {
    pub(super) results: Vec<T>,
    /// The mailboxes and the outer folders that had to be skipped: their first bytes and paths.
    pub(super) unreadable: Vec<(u8, String)>,
}

impl Mailboxes {
    /// Runs work on all mailboxes. Only in a folder, it gets their objects.
    pub(super) async fn scan_all<T: Send + 'static>(
        self: &Arc<Self>,
        now: u64,
        work: impl ScanWork<T>,
    ) -> Result<Scan<T>, Refusal> {
        match self.ledger.catalog.clone() {
            Catalog::Listing(listing) => self.scan(&listing, None, now, work).await,
            Catalog::Queries(queries) => {
                let names = self.run(Mode::Read, move |_| Ok(queries.mailboxes()?)).await?;
                let mut scan = Scan::default();
                self.visit_named(names, now, work, &mut scan).await.map(|()| scan)
            }
        }
    }

    /// Runs work on the mailboxes whose names begin with some bytes, or else on all.
    pub(super) async fn scan<T: Send + 'static>(
        self: &Arc<Self>,
        listing: &Arc<dyn Listing>,
        first_bytes: Option<Vec<u8>>,
        now: u64,
        work: impl ScanWork<T>,
    ) -> Result<Scan<T>, Refusal> {
        let mut counted = self.ledger.counted.names();
        let first_bytes = match first_bytes {
            Some(first_bytes) => BTreeSet::from_iter(first_bytes),
            None => {
                let listing = Arc::clone(listing);
                let stored = self.run(Mode::Read, move |_| Ok(listing.first_bytes()?));
                stored.await?.into_iter().chain(counted.keys().copied()).collect()
            }
        };
        let mut scan = Scan::default();
        for first_byte in first_bytes {
            let listing = Arc::clone(listing);
            let found = match self.run(Mode::Read, move |_| Ok(listing.list(first_byte)?)).await {
                Ok(found) => found,
                Err(Refusal::Stopping) => return Err(Refusal::Stopping),
                Err(_) => {
                    scan.unreadable.push((first_byte, format!("{first_byte:02x}")));
                    continue;
                }
            };
            // The operator may have removed a mailbox that is still counted. A visit corrects that.
            let mut unlisted = counted.remove(&first_byte).unwrap_or_default();
            found.iter().for_each(|(name, _)| _ = unlisted.remove(name));
            self.visit_found(found, now, work.clone(), &mut scan).await?;
            self.visit_named(Vec::from_iter(unlisted), now, work.clone(), &mut scan)
                .await?;
        }
        Ok(scan)
    }

    /// Runs work on these mailboxes, without a listing of their objects, and adds to `scan`.
    pub(super) async fn visit_named<T: Send + 'static>(
        self: &Arc<Self>,
        names: Vec<Name>,
        now: u64,
        work: impl ScanWork<T>,
        scan: &mut Scan<T>,
    ) -> Result<(), Refusal> {
        let found = names.into_iter().map(|name| (name, Ok(Vec::new()))).collect();
        self.visit_found(found, now, work, scan).await
    }

    /// Fails only if the relay stops.
    async fn visit_found<T: Send + 'static>(
        self: &Arc<Self>,
        found: Vec<Found>,
        now: u64,
        work: impl ScanWork<T>,
        scan: &mut Scan<T>,
    ) -> Result<(), Refusal> {
        for (name, listed) in found {
            let (access, work) = (Access::of_operator(name, now), work.clone());
            let visit = async {
                let listed = Arc::new(listed?);
                let work = move |mailboxes: &Self, mailbox: &mut Mailbox| work(mailboxes, mailbox, &listed);
                self.update(&access, work).await
            };
            match visit.await {
                Ok(result) => scan.results.extend(result),
                Err(Refusal::Stopping) => return Err(Refusal::Stopping),
                Err(_) => scan.unreadable.push((name.as_bytes()[0], name.to_string())),
            }
        }
        Ok(())
    }
}

/// Returns whether a listed mailbox has any contents.
///
/// # Errors
/// [`Refusal::Damaged`] if nothing says what its objects are. They stay, because the operator may
/// have a backup of the index, or may be restoring it right now.
pub(super) fn has_contents(mailbox: &Mailbox) -> Result<bool, Refusal> {
    match mailbox.blobs.stored {
        // It may have been deleted since the listing.
        StoredIndex::Missing if mailbox.blobs.list()?.is_empty() => Ok(false),
        StoredIndex::Missing | StoredIndex::Damaged(_) => Err(Refusal::Damaged),
        StoredIndex::Intact(..) => Ok(mailbox.size() > 0),
    }
}

impl<T> Default for Scan<T> {
    fn default() -> Self {
        Self {
            results: Vec::new(),
            unreadable: Vec::new(),
        }
    }
}
