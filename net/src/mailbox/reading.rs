//! Reads packs: each is replayed to the replica as a session with a guest.

use std::sync::Arc;

use futures_timer::Delay;
use gossipstore_core::{
    causality::VersionVector,
    id::Peer,
    mailbox::{Action, PART_BYTES_MAX, Pack, Packs},
    replica::{Input, Replica},
    wire::WireError,
};

use super::{
    client::{Client, POLL_INTERVAL},
    sync_error::SyncError,
};
use crate::{replica::SharedReplica, runtime::yield_now::YieldNow};

impl Client {
    /// Asks for the list, and reads all packs with events that are missing here. Packs that
    /// were damaged in the previous list are not downloaded again.
    pub(super) async fn read_missing(&self, previous: Option<Packs>) -> Result<Packs, SyncError> {
        let mut packs = self.list().await?;
        previous
            .iter()
            .flat_map(Packs::damaged)
            .for_each(|id| packs.mark_damaged(id));
        while let Some(pack) = self.store.read(|replica| packs.next_to_read(replica.vector()).cloned()) {
            match self.read(&packs, &pack).await {
                // The checksum of the answers has shown that the relay stores these very bytes.
                Err(SyncError::Invalid(_) | SyncError::Refused) => packs.mark_damaged(pack.id),
                Err(SyncError::Incomplete) => packs.mark_void(pack.id),
                read => read?,
            }
        }
        packs.drop_bytes();
        Ok(packs)
    }

    async fn read(&self, packs: &Packs, pack: &Pack) -> Result<(), SyncError> {
        let replay = Replay::begin(&self.store, &pack.since)?;
        let mut reader = packs.reader(pack);
        let mut yield_now = YieldNow::default();
        let mut offset = 0;
        let mut inline_bytes = pack.bytes.clone();
        while !reader.is_complete() {
            // A session with a member needs less memory than a long pack, and can be resumed.
            let is_applied = || self.store.read(|replica| replica.vector().dominates(&pack.vector));
            if offset > 0 && (self.store.is_receiving() || is_applied()) {
                return Err(SyncError::Postponed);
            }
            let length = (pack.length - offset).min(PART_BYTES_MAX as u64) as usize;
            let bytes = match inline_bytes.take() {
                Some(bytes) => bytes,
                None => self.request(Action::Get { id: pack.id, offset }, length).await?,
            };
            if bytes.len() != length {
                return Err(SyncError::WrongLength);
            }
            if bytes.is_empty() {
                return Err(WireError::Truncated.into());
            }
            offset += bytes.len() as u64;
            let mut frames = Vec::new();
            reader.push(&bytes, &mut frames)?;
            for frame in frames {
                let peer = replay.peer;
                self.store.feed_import(Input::Received { peer, frame });
                yield_now.wait().await;
            }
        }
        replay.finish(&pack.vector).await
    }
}

/// The guest that replays a pack. It leaves when this is dropped.
struct Replay<'a> {
    store: &'a SharedReplica,
    peer: Peer,
}

impl<'a> Replay<'a> {
    fn begin(store: &'a SharedReplica, since: &Arc<VersionVector>) -> Result<Self, SyncError> {
        let peer = store.begin_import()?;
        let since = Arc::clone(since);
        store.feed_import(Input::Replay { peer, since });
        Ok(Self { store, peer })
    }

    /// Waits until the replica has merged the pack.
    async fn finish(self, vector: &VersionVector) -> Result<(), SyncError> {
        loop {
            // Answers to the guest, which does not need them.
            self.store.import_frames(self.peer)?;
            let has_merged = |replica: &Replica| (replica.vector().dominates(vector), replica.has_work());
            match self.store.read(has_merged) {
                (true, _) => return Ok(()),
                (false, false) if self.store.import_failed(self.peer) => return Err(SyncError::Refused),
                (false, false) => return Err(SyncError::Incomplete),
                (false, true) => Delay::new(POLL_INTERVAL).await,
            }
        }
    }
}

impl Drop for Replay<'_> {
    fn drop(&mut self) {
        self.store.end_import(self.peer);
    }
}
