//! Reads packs: downloads the chunks that the replica lacks, and replays them.
//!
//! A *span* is a run of adjacent chunks that are downloaded together. The *window* is the four
//! spans that are being downloaded. A *segment* is the chunks that become visible together.
//!
//! After an interruption, the window and the span that was being stored are downloaded again. So is
//! the beginning of a segment of up to 2 bundles, because such a segment is not stored on the disk.
//! On a slow line a span is one bundle, so at most 896 KiB are repeated. On a fast one, the window
//! is the line's.

use std::{collections::VecDeque, ops::Range, pin::pin, sync::Arc};

use futures::future::{Either, OptionFuture, select};
use gossipstore_core::{
    mailbox::{Action, PART_BYTES_MAX, Pack, PackId, Packs},
    pack::{Chunk, PackReader, Span},
    replica::{Input, Replay, Replica},
    sync::SessionError,
};

use super::{client::Client, pipeline::Pipeline, sync_error::SyncError};
use crate::{
    line::{Direction, LONG_REQUESTS_MAX},
    replica::{
        replays::{LEASE_TIME, Lease},
        stored_stage,
    },
    runtime::yield_now::YieldNow,
};

/// How often a pack is read whose stage is discarded before its end, as after a failed session.
const ATTEMPTS_MAX: usize = 3;

/// The reading of the packs of one list. Until this is dropped, a read of a deferred value waits,
/// because a pack may bring the value.
struct Reading<'a> {
    client: &'a Client,
    /// `None` if there are so few bytes that another source may bring them, too.
    lease: Option<Lease<'a>>,
    /// The `Roster::revocations` with which the packs are valid.
    revocations: u64,
    /// The length of a segment whose bundles are not stored.
    short_bytes: u64,
}

impl Client {
    /// Asks for the list, and reads all packs with events or values that are missing here.
    pub(super) async fn read_missing(&self, previous: Option<Packs>) -> Result<Packs, SyncError> {
        let mut packs = self.list(previous).await?;
        if self.store.read_roster(|roster, _| roster.log().needs_newer_version()) {
            return Err(SyncError::Outdated);
        }
        let reading = Reading::begin(self, &packs)?;
        stored_stage::settled(&self.store).await;
        while let Some(pack) = self.store.read(|replica| packs.next_to_read(replica.vector()).cloned()) {
            match reading.read(&packs, &pack).await {
                // The relay has signed its answers, so the bytes were not changed in transit, and
                // the fault is taken to be in the stored pack.
                Err(SyncError::Invalid(_) | SyncError::Refused(_)) => packs.mark_damaged(pack.id),
                Ok(()) if !self.store.read(|replica| replica.vector().dominates(&pack.vector)) => {
                    packs.mark_void(pack.id)
                }
                read => read?,
            }
        }
        // Applied entries may still lack their values: the disk had no room for their bundles or
        // has lost them, or the member that deferred them is no longer linked. Search each pack
        // once for them.
        while !self.store.read(Replica::is_fetching)
            && let Some(pack) = self.next_to_search(&packs)
        {
            match reading.read(&packs, &pack).await {
                Err(SyncError::Invalid(_) | SyncError::Refused(_)) => packs.mark_damaged(pack.id),
                read => read?,
            }
            self.visits().searched.push(pack.id);
        }
        packs.drop_bytes();
        if self.next_to_search(&packs).is_none()
            && self
                .store
                .read(|replica| replica.awaits_values() && packs.lack_missing_values(replica.store()))
        {
            self.store.try_feed(Input::ValuesNotFound)?;
        }
        if self.is_writer() {
            let searched = self.visits().searched.clone();
            self.store
                .read(|replica| packs.mark_lacking(replica.store(), &searched));
        }
        if packs.is_complete() && !self.is_writer() {
            let vector = Arc::new(packs.vector().clone());
            self.store.try_feed(Input::MailboxRead { vector })?;
        }
        self.visits()
            .searched
            .retain(|id| packs.ids().any(|listed| listed == *id));
        Ok(packs)
    }

    /// Returns bytes of a pack. `included` is the pack, if it came with the list.
    pub(super) async fn download(
        &self,
        id: PackId,
        included: Option<&[u8]>,
        range: Range<u64>,
    ) -> Result<Vec<u8>, SyncError> {
        if let Some(bytes) = included.and_then(|pack| pack.get(range.start as usize..range.end as usize)) {
            return Ok(bytes.into());
        }
        let get = |offset, length| Action::Get { id, offset, length };
        self.download_parts(range, &get).await?.ok_or(SyncError::WrongLength)
    }

    /// Returns a pack that may have values which the store misses, and was not searched for them.
    pub(super) fn next_to_search(&self, packs: &Packs) -> Option<Pack> {
        let losses = self.store.read(|replica| replica.store().loss_count());
        let searched = {
            let visits = &mut *self.visits();
            if std::mem::replace(&mut visits.searched_at_loss, losses) != losses {
                visits.searched.clear();
            }
            visits.searched.clone()
        };
        self.store
            .read(|replica| packs.next_to_search(replica.store(), &searched).cloned())
    }
}

impl<'a> Reading<'a> {
    fn begin(client: &'a Client, packs: &Packs) -> Result<Self, SyncError> {
        let store = &*client.store;
        let bundle_bytes = store.read(|replica| replica.config().bundle_bytes) as u64;
        let lengths = store.read(|replica| packs.unread_lengths(replica.vector()));
        let is_long = lengths.iter().fold(0, |sum, length| length.saturating_add(sum)) > 2 * bundle_bytes;
        if is_long || lengths.len() > 1 && store.read(is_newcomer) {
            let vector = Arc::new(packs.vector().clone());
            store.try_feed(Input::Backlog { vector })?;
        }
        store.set_replaying(true);
        Ok(Self {
            client,
            lease: is_long.then(|| Lease::new(store)),
            revocations: store.read_roster(|roster, _| roster.revocations()),
            short_bytes: 2 * bundle_bytes,
        })
    }

    async fn read(&self, packs: &Packs, pack: &Pack) -> Result<(), SyncError> {
        let mut reader = packs.reader(pack)?;
        let range = reader.index_range();
        let index = reader.read_index(&self.download(pack, range.clone()).await?);
        self.report_damage(pack, range, index.map_err(SyncError::from)).await?;
        for _ in 0..ATTEMPTS_MAX {
            match self.read_spans(pack, reader.clone()).await {
                Err(SyncError::Refused(SessionError::NotStaged)) => {}
                read => return read,
            }
        }
        Err(SyncError::Refused(SessionError::NotStaged))
    }

    /// Replays each span while the next ones are being downloaded.
    async fn read_spans(&self, pack: &Pack, mut reader: PackReader) -> Result<(), SyncError> {
        let store = &self.client.store;
        let mut downloads = Pipeline::default();
        let mut spans = VecDeque::new();
        let mut arrived: Option<(Span, Vec<u8>)> = None;
        loop {
            // One span is being stored while the window is being downloaded. Each has at least one
            // chunk.
            let window = self.client.route.line.window(Direction::Down);
            let span_bytes = (window / LONG_REQUESTS_MAX).min(PART_BYTES_MAX) as u64;
            while downloads.len() < LONG_REQUESTS_MAX
                && let Some(span) = store.read(|replica| reader.next_span(Some(replica), span_bytes))
            {
                downloads.push(0, Box::pin(self.download(pack, span.bytes.clone())));
                spans.push_back(span);
            }
            if let Some((span, bytes)) = arrived.take() {
                let replay = async {
                    let replayed = self.replay(&reader, &span, &bytes).await;
                    self.report_damage(pack, span.bytes.clone(), replayed).await
                };
                downloads.during(replay).await?;
            }
            match spans.pop_front().zip(downloads.next().await) {
                Some((span, bytes)) => arrived = Some((span, bytes?)),
                None => return Ok(()),
            }
        }
    }

    /// Passes the result of reading a range on. If its bytes are wrong, the relay is told first, so
    /// that writers learn of the damage also from a reader.
    async fn report_damage(
        &self,
        pack: &Pack,
        range: Range<u64>,
        read: Result<(), SyncError>,
    ) -> Result<(), SyncError> {
        if let Err(SyncError::Invalid(_)) = read {
            self.client.verify(pack.id, range).await?;
        }
        read
    }

    /// Holds the lease for as long as the download makes progress, however slow it is.
    async fn download(&self, pack: &Pack, range: Range<u64>) -> Result<Vec<u8>, SyncError> {
        let mut download = pin!(self.client.download(pack.id, pack.bytes.as_deref(), range));
        while self.lease.as_ref().is_none_or(Lease::renew) {
            if let Either::Left((bytes, _)) = select(&mut download, self.client.store.sleep(LEASE_TIME / 2)).await {
                return bytes;
            }
        }
        Err(SyncError::Postponed)
    }

    async fn replay(&self, reader: &PackReader, span: &Span, bytes: &[u8]) -> Result<(), SyncError> {
        let Client { store, peer, .. } = self.client;
        let mut yield_now = YieldNow::default();
        let mut written = None;
        for at in span.chunks.clone() {
            if store.read_roster(|roster, _| roster.revocations()) != self.revocations {
                return Err(SyncError::LogChanged);
            }
            let replay = match reader.read_chunk(span, bytes, at)? {
                Chunk::Bundle {
                    bundle,
                    text,
                    segment_length,
                } => {
                    if segment_length > self.short_bytes {
                        written = store.with_files_and_replica(|files, replica, now| {
                            files.save_bundle(text, bundle.contents.clone(), replica, now)
                        });
                    }
                    Replay::Bundle(bundle)
                }
                Chunk::Session(recording) => {
                    // The stored stage is read as soon as its events are visible.
                    OptionFuture::from(written.take()).await;
                    Replay::Session(recording)
                }
            };
            store
                .replay(replay, Some(peer.to_string()))
                .await?
                .map_err(SyncError::Refused)?;
            yield_now.wait().await;
        }
        OptionFuture::from(written).await;
        stored_stage::settled(store).await;
        if self.lease.is_some() || store.read(|replica| replica.store().missing_count() > 0) {
            store.wait_for_disk().await;
        }
        Ok(())
    }
}

impl Drop for Reading<'_> {
    fn drop(&mut self) {
        self.client.store.set_replaying(false);
    }
}

/// Returns whether a replica has no events of other devices.
fn is_newcomer(replica: &Replica) -> bool {
    replica.vector().len() <= replica.store().own_authors().len()
}
