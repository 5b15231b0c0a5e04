//! Connects the replica and the storage writer.

use std::future::poll_fn;

use gossipstore_core::{
    replica::{Command, Input, Replica},
    time::Timestamp,
};

use super::Node;
use crate::{replica::disk::DiskState, storage::writer::StorageWriter};

impl Node {
    /// Passes new batches to the storage writer, which plans the next transaction. A long one is
    /// prepared in several turns.
    pub(super) fn persist(&mut self, now: Timestamp) {
        if self.replica.with_disk(|disk, _| disk.has_lost_updates()) && !self.replica.phase().is_closing() {
            return;
        }
        let preview = self.replica.with_disk(DiskState::take_preview);
        let Some(writer) = &mut self.writer else { return };
        if let Some(preview) = preview {
            writer.set_preview(preview, self.replica.with_disk(|disk, _| disk.take_batches()));
        }
        if writer.takes_files()
            && let Some(transaction) = self.replica.with_files(|files, _, now| files.take_transaction(now))
        {
            writer.write_files(transaction);
        }
        if !self
            .replica
            .with_disk(|disk, replica| writer.plan(disk.take_batches(), replica.store(), now))
        {
            self.yield_now.request();
        }
    }

    /// Puts back the updates that own edits of deleted documents build on, while the disk has them.
    pub(super) async fn put_back_lost_updates(&mut self) {
        while let Some(lost) = self.replica.with_disk(|disk, _| disk.take_lost_updates()) {
            let loaded = self.replica.load(lost.evicted_values()).await;
            let loaded = loaded.unwrap_or_else(|error| {
                tracing::warn!(%error, "the text that an edit of a deleted row builds on was not read");
                Vec::new()
            });
            // Nobody waits for the result: the status tells of a storage that fails.
            drop(
                self.replica
                    .command(Command::Write(lost.into_batch(&loaded).into()), None),
            );
            self.yield_now.request();
        }
    }

    /// Waits until all writes are durable and no transaction is running, or until the storage
    /// fails.
    pub(super) async fn flush_storage(&mut self) {
        // Otherwise a closed store would count files as unsent that a mailbox has just confirmed.
        self.replica.with_files(|files, _, _| files.flush_catalog());
        self.writer.iter_mut().for_each(StorageWriter::begin_closing);
        // A preview may wait although all writes are durable.
        self.persist(self.replica.now());
        loop {
            let has_work = |writer: &StorageWriter| writer.is_writing() || writer.has_preview();
            if !self.writer.as_ref().is_some_and(has_work)
                && !self.replica.with_files(|files, _, _| files.has_work())
                && self.replica.read(Replica::is_durable)
            {
                return;
            }
            self.persist(self.replica.now());
            if self.yield_now.is_requested() {
                self.yield_now.wait().await;
                continue;
            }
            let waits_for_step =
                |writer: &StorageWriter| self.replica.read(|replica| writer.waits_for_step(replica.store()));
            if self.writer.as_ref().is_some_and(waits_for_step) {
                self.replica.feed(Input::FinishStep);
                continue;
            }
            let Some(writer) = self.writer.as_mut().filter(|writer| writer.is_busy()) else {
                return;
            };
            let event = poll_fn(|cx| writer.poll(cx, || self.replica.now())).await;
            self.replica.on_storage(event);
        }
    }
}
