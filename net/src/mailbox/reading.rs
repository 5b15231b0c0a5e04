//! Reads packs: each is replayed to the replica as a session with a guest.
//!
//! A session becomes visible at its end, so all that it brings is in memory until then. Therefore a
//! long pack is read twice: for its events, and for the values that did not fit.

use std::sync::Arc;

use gossipstore_core::{
    causality::VersionVector,
    files::{CHUNK_BYTES, Reference},
    id::Peer,
    mailbox::{Action, PART_BYTES_MAX, Pack, Packs},
    replica::{Input, Replica},
    wire::WireError,
};

use super::{client::Client, sync_error::SyncError};
use crate::{error::StoreError, files::FileWriter, replica::SharedReplica, runtime::yield_now::YieldNow};

/// How many bytes of values may wait for the disk before more are read.
const UNSAVED_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// What a pass over a pack takes.
enum Pass<'a> {
    /// Its events. The bytes are copied into a spool, if there is one.
    Events(&'a mut Option<FileWriter>),
    /// The values that were deferred, from the spool or else from the relay.
    Values(Option<Reference>),
}

impl Client {
    /// Asks for the list, and reads all packs with events or values that are missing here.
    pub(super) async fn read_missing(&self, previous: Option<Packs>) -> Result<Packs, SyncError> {
        let mut packs = self.list(previous).await?;
        let _reading = Reading::begin(&self.store);
        while let Some(pack) = self.store.read(|replica| packs.next_to_read(replica.vector()).cloned()) {
            match self.read(&packs, &pack).await {
                // The checksum of the answers has shown that the relay stores these very bytes.
                Err(SyncError::Invalid(_) | SyncError::Refused) => packs.mark_damaged(pack.id),
                Err(SyncError::Incomplete) => packs.mark_void(pack.id),
                read => read?,
            }
        }
        // An earlier read was interrupted, or the member that deferred them has left.
        while let Some(pack) = self
            .next_with_values(&packs)
            .filter(|_| !self.is_fetching_from_member())
        {
            match self.pass(&packs, &pack, Pass::Values(None)).await {
                Err(SyncError::Invalid(_)) => packs.mark_damaged(pack.id),
                read => read?,
            }
            self.visits().searched.push(pack.id);
        }
        packs.drop_bytes();
        if packs.is_complete() && !self.is_writer() {
            let vector = Arc::new(packs.vector().clone());
            self.store.try_feed(Input::MailboxRead { vector })?;
        }
        self.visits()
            .searched
            .retain(|id| packs.ids().any(|listed| listed == *id));
        Ok(packs)
    }

    async fn read(&self, packs: &Packs, pack: &Pack) -> Result<(), SyncError> {
        let bytes_max = self.store.read(|replica| replica.config().replay_bytes_max);
        let mut spool = self.new_spool().filter(|_| pack.length > bytes_max as u64);
        self.pass(packs, pack, Pass::Events(&mut spool)).await?;
        let has_deferred = |replica: &Replica| {
            replica
                .store()
                .deferred_between(&pack.since, &pack.vector)
                .next()
                .is_some()
        };
        if let Some(spool) = &mut spool
            && self.store.read(has_deferred)
            && let Ok(file) = spool.finish().await
        {
            self.pass(packs, pack, Pass::Values(Some(file))).await?;
            self.visits().searched.push(pack.id);
        }
        Ok(())
    }

    fn next_with_values(&self, packs: &Packs) -> Option<Pack> {
        let searched = self.visits().searched.clone();
        let next = |replica: &Replica| {
            packs
                .with_deferred_values(replica.store())
                .find(|pack| !searched.contains(&pack.id))
                .cloned()
        };
        self.store.read(next)
    }

    fn is_fetching_from_member(&self) -> bool {
        self.store.has_writers() && self.store.read(Replica::is_fetching)
    }

    async fn pass(&self, packs: &Packs, pack: &Pack, mut pass: Pass<'_>) -> Result<(), SyncError> {
        let name = (pack.length > PART_BYTES_MAX as u64).then(|| self.relay.peer.to_string());
        let replay = Replay::begin(&self.store, name)?;
        let (peer, since) = (replay.peer, Arc::clone(&pack.since));
        self.wait_for_disk().await;
        self.store.feed_import(match pass {
            Pass::Events(_) => Input::Replay { peer, since },
            Pass::Values(_) => Input::ReplayValues { peer, since },
        });
        let mut reader = packs.reader(pack);
        let mut yield_now = YieldNow::default();
        let mut offset = 0;
        while !reader.is_complete() {
            // A session with a member can be resumed.
            let is_applied = || self.store.read(|replica| replica.vector().dominates(&pack.vector));
            if matches!(pass, Pass::Events(_)) && offset > 0 && (self.store.is_receiving() || is_applied()) {
                return Err(SyncError::Postponed);
            }
            let bytes = match &pass {
                _ if offset == pack.length => return Err(WireError::Truncated.into()),
                Pass::Values(Some(file)) => self.read_spool(file, (offset / CHUNK_BYTES as u64) as u32).await?,
                _ => self.download(pack, offset).await?,
            };
            offset += bytes.len() as u64;
            let mut frames = Vec::new();
            reader.push(&bytes, &mut frames)?;
            for frame in frames {
                self.store.feed_import(Input::Received { peer, frame });
                // Answers to the guest, which does not need them.
                self.store.import_frames(peer)?;
                yield_now.wait().await;
            }
            match &mut pass {
                Pass::Values(_) => self.wait_for_disk().await,
                // Without a spool, the second pass downloads the pack again.
                Pass::Events(spool) => {
                    if let Some(writer) = spool
                        && writer.write(&bytes).await.is_err()
                    {
                        **spool = None;
                    }
                }
            }
        }
        replay.finish(&pack.vector).await
    }

    async fn download(&self, pack: &Pack, offset: u64) -> Result<Vec<u8>, SyncError> {
        let length = (pack.length - offset).min(PART_BYTES_MAX as u64) as usize;
        let bytes = match &pack.bytes {
            Some(bytes) => bytes.clone(),
            None => self.request(Action::Get { id: pack.id, offset }, length).await?,
        };
        (bytes.len() == length).then_some(bytes).ok_or(SyncError::WrongLength)
    }

    /// Waits while the disk is behind, because values stay in memory until it has them.
    async fn wait_for_disk(&self) {
        let has_room = |replica: &Replica| replica.is_durable() || replica.store().pinned_bytes() <= UNSAVED_BYTES_MAX;
        // A device whose disk fails can still read.
        let _ = self.store.until_stored(has_room).await;
    }
}

/// Lets readers wait for the values of a mailbox, until this is dropped.
struct Reading<'a>(&'a SharedReplica);

impl<'a> Reading<'a> {
    fn begin(store: &'a SharedReplica) -> Self {
        store.set_reading_mailbox(true);
        Self(store)
    }
}

impl Drop for Reading<'_> {
    fn drop(&mut self) {
        self.0.set_reading_mailbox(false);
    }
}

/// The guest that replays a pack. It leaves when this is dropped.
struct Replay<'a> {
    store: &'a SharedReplica,
    peer: Peer,
}

impl<'a> Replay<'a> {
    fn begin(store: &'a SharedReplica, name: Option<String>) -> Result<Self, SyncError> {
        let peer = store.begin_import(name)?;
        Ok(Self { store, peer })
    }

    /// Waits until the replica has merged the pack.
    async fn finish(self, vector: &VersionVector) -> Result<(), SyncError> {
        let is_merged = |replica: &Replica| replica.vector().dominates(vector);
        self.store
            .until(|replica| is_merged(replica) || !replica.has_work())
            .await?;
        match self.store.read(is_merged) {
            true => Ok(()),
            _ if self.store.is_closing() => Err(StoreError::Closed.into()),
            _ if self.store.has_refused(self.peer) => Err(SyncError::Refused),
            _ => Err(SyncError::Incomplete),
        }
    }
}

impl Drop for Replay<'_> {
    fn drop(&mut self) {
        self.store.end_import(self.peer);
    }
}
