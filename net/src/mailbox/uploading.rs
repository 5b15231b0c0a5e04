//! Uploads packs with the events that a mailbox lacks.

use futures_timer::Delay;
use gossipstore_core::{
    budget::Budget,
    causality::VersionVector,
    mailbox::{Action, Listing, PART_BYTES_MAX, PackId, Packs, Part, Recorder, Upload},
    replica::Replica,
};

use super::{
    HttpError,
    client::{Client, POLL_INTERVAL},
    sync_error::SyncError,
};
use crate::runtime::{random::random_bytes, yield_now::YieldNow};

/// The HTTP status "Content Too Large".
const STATUS_TOO_LONG: u16 = 413;

/// How many events are recorded before yielding: a few milliseconds of work.
const EVENTS_PER_STEP: usize = 4_000;

/// The longest request that a closing page can still send. Browsers allow 64 KiB for all requests
/// together.
const LAST_REQUEST_BYTES_MAX: usize = 60_000;

/// How many bytes of the newest packs such a request repeats; see [`Packs::plan_last`].
const REPEATED_BYTES_MAX: u64 = 8 * 1024;

impl Client {
    /// Uploads one pack, if the mailbox lacks events. Returns the new list.
    pub(super) async fn upload_missing(&self, mut packs: Packs) -> Result<Packs, SyncError> {
        let mut has_all_values = self.store.read(|replica| replica.store().deferred_count() == 0);
        loop {
            match self.upload(&mut packs, has_all_values).await {
                Err(SyncError::ValueLost) if has_all_values => has_all_values = false,
                uploaded => return uploaded.map(|()| packs),
            }
        }
    }

    async fn upload(&self, packs: &mut Packs, has_all_values: bool) -> Result<(), SyncError> {
        let id = pack_id()?;
        let plan = |replica: &Replica| packs.plan(id, replica.vector(), has_all_values);
        let Some(upload) = self.store.read(plan) else {
            return Ok(());
        };
        let mut recorder = self.store.read(|replica| packs.record(&upload, replica.store()));
        let mut yield_now = YieldNow::default();
        let mut offset = 0;
        let vector = loop {
            let step = |replica: &Replica| match replica.store() {
                store if packs.would_lack_values(store) && replica.is_fetching() => Err(SyncError::Postponed),
                store if packs.would_lack_values(store) => Err(SyncError::ValuesMissing),
                store => Ok(recorder.step(store, &mut Budget::of(EVENTS_PER_STEP))),
            };
            if let Some(vector) = self.store.read(step)? {
                break vector;
            }
            let missing = recorder.take_loads();
            if !missing.is_empty() {
                let loaded = self.store.load(missing).await.map_err(SyncError::Storage)?.into_iter();
                let values: Vec<_> = loaded.map(|(value_ref, value)| (value_ref.dot, value)).collect();
                if !upload.replaces.is_empty() && values.iter().any(|(_, value)| value.is_none()) {
                    return Err(SyncError::ValueLost);
                }
                recorder.supply(values);
            }
            while recorder.buffered_bytes() >= PART_BYTES_MAX {
                self.put(&upload, &mut offset, recorder.take(), None).await?;
            }
            yield_now.wait().await;
        };
        let summary = packs.summary(&upload, &vector).ok_or(SyncError::TooManyAuthors)?;
        self.wait_until_ungated().await?;
        let bytes = recorder.take();
        self.put(&upload, &mut offset, bytes, Some(&summary)).await?;
        packs.on_uploaded(upload, vector, offset);
        Ok(())
    }

    /// Waits until the recorded requests of other tabs are durable. After a crash they would be
    /// executed again, so they must not leave the device before.
    async fn wait_until_ungated(&self) -> Result<(), SyncError> {
        let gated = |replica: &Replica| replica.last_change().filter(|_| replica.is_output_gated());
        let Some(batch) = self.store.read(gated) else {
            return Ok(());
        };
        while self
            .store
            .read(|replica| replica.is_output_gated() && !replica.has_persisted(batch))
        {
            self.store.check_storage()?;
            Delay::new(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Uploads the next bytes of a pack. With its summary, the pack is complete.
    async fn put(
        &self,
        upload: &Upload,
        offset: &mut u64,
        bytes: Vec<u8>,
        mut summary: Option<&[u8]>,
    ) -> Result<(), SyncError> {
        let mut rest = &bytes[..];
        while !rest.is_empty() || summary.is_some() {
            let room = self.line.part_bytes();
            let bytes = &rest[..rest.len().min(room)];
            let last = summary.filter(|summary| rest.is_empty() || rest.len() + summary.len() <= room);
            let part = Part {
                id: upload.id,
                offset: *offset,
                listing: last.map(|summary| listing(upload, summary)),
                bytes,
            };
            match self.request(Action::Put(part), 0).await {
                Err(HttpError {
                    status: Some(STATUS_TOO_LONG),
                    ..
                }) => {
                    if bytes.is_empty() || !self.line.shrink_below(bytes.len() + last.map_or(0, <[u8]>::len)) {
                        return Err(SyncError::TooLong);
                    }
                }
                stored => {
                    stored?;
                    *offset += bytes.len() as u64;
                    rest = &rest[bytes.len()..];
                    summary = summary.filter(|_| last.is_none());
                }
            }
        }
        Ok(())
    }

    /// Returns the request that uploads all missing events, if they fit one.
    pub(super) fn last_request(&self, packs: &Packs, replica: &Replica) -> Option<Vec<u8>> {
        // A withheld write is of another tab, which takes over, and uploads everything.
        if replica.is_output_gated() || packs.would_lack_values(replica.store()) {
            return None;
        }
        [REPEATED_BYTES_MAX, 0].into_iter().find_map(|repeated_max| {
            let upload = packs.plan_last(pack_id().ok()?, replica.vector(), repeated_max);
            let mut recorder = packs.record(&upload, replica.store());
            let summary = packs.summary(&upload, &record_at_once(&mut recorder, replica)?)?;
            let request = self.encode(Action::Put(Part {
                id: upload.id,
                offset: 0,
                listing: Some(listing(&upload, &summary)),
                bytes: &recorder.take(),
            }));
            (request.len() <= LAST_REQUEST_BYTES_MAX).then_some(request)
        })
    }
}

/// Records a pack in one step. Returns `None` if it gets too long, or if a value is not in memory.
fn record_at_once(recorder: &mut Recorder, replica: &Replica) -> Option<VersionVector> {
    loop {
        let vector = recorder.step(replica.store(), &mut Budget::of(EVENTS_PER_STEP));
        if vector.is_some() {
            return vector;
        }
        if recorder.buffered_bytes() > LAST_REQUEST_BYTES_MAX || !recorder.take_loads().is_empty() {
            return None;
        }
    }
}

fn listing<'a>(upload: &Upload, summary: &'a [u8]) -> Listing<'a> {
    Listing {
        parent: upload.parent,
        replaces: upload.replaces.clone(),
        summary,
    }
}

fn pack_id() -> Result<PackId, SyncError> {
    random_bytes().map(PackId).map_err(|_| SyncError::NoRandomness)
}
