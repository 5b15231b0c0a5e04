//! The requests that other tasks make to a connected mailbox.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::future::{Either, select};
use gossipstore_core::{
    files::Reference,
    mailbox::{Action, Packs},
    membership::OperationId,
    mutation::Mutation,
    roster::Change,
};

use super::{client::Client, sync_error::SyncError};
use crate::{replica::mailboxes::ConnectedMailbox, storage::Pending};

/// How long a change of a role waits for the events of packs.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

impl ConnectedMailbox for Client {
    fn url(&self) -> &str {
        &self.relay.url
    }

    fn read(&self, file: Reference, part: u32) -> Pending<Option<Vec<u8>>> {
        let (client, range) = (self.clone(), file.sealed_range(part));
        Box::pin(async move {
            let (id, offset, length) = (file.id(), range.start, (range.end - range.start) as usize);
            let sealed = client.request(Action::Read { id, offset, length }, length).await;
            let bytes = file.key.open(part, sealed.ok().filter(|sealed| !sealed.is_empty())?);
            if bytes.is_none() && !client.store.mutated().is(Mutation::DamagedFileUnreported) {
                client.request(Action::Verify { id, offset, length }, 0).await.ok()?;
                client.visits().damaged_files.insert(id);
                client.store.with_files(|files, _, _| files.notify());
            }
            bytes
        })
    }

    fn read_packs(&self) -> Pending<Result<(), String>> {
        let client = self.clone();
        let previous = self.visits().packs.as_deref().cloned();
        Box::pin(async move {
            client
                .read_missing(previous)
                .await
                .map(drop)
                .map_err(|error| error.to_string())
        })
    }

    fn list_packs(&self, change: Change) -> Pending<Option<Packs>> {
        let client = self.clone();
        Box::pin(async move {
            let previous = client.visits().packs.as_deref().cloned();
            let mut listed = client.list(previous).await.ok()?;
            let impact = client
                .store
                .read_roster(|roster, now| roster.preview(&change, now))
                .unwrap_or_default();
            if !impact.demoted.is_empty() && !client.store.mutated().is(Mutation::RemovalWithoutNotice) {
                client.request(Action::Notice(impact.demoted), 0).await.ok()?;
                listed = client.list(Some(listed)).await.ok()?;
            }
            // Unknown newcomers and the own former key get no notice, and may replace these packs.
            // Then this device uploads their events again.
            let reading = pin!(client.read_missing(Some(listed.clone())));
            Some(match select(reading, client.store.sleep(READ_TIMEOUT)).await {
                Either::Left((Ok(read), _)) => read,
                _ => listed,
            })
        })
    }

    fn merge_logs(&self, operation: Option<OperationId>) -> Pending<Option<()>> {
        let client = self.clone();
        Box::pin(async move {
            let previous = client.visits().packs.as_deref().cloned();
            let has_answered = matches!(client.list(previous).await, Ok(_) | Err(SyncError::Denied(_)));
            let has_it = client.with_relay_log(|log, roster, _| operation.is_none_or(|id| log.has(&id, roster)));
            (has_answered && has_it.ok()?).then_some(())
        })
    }
}

impl Client {
    #[cfg_attr(
        target_arch = "wasm32",
        allow(clippy::arc_with_non_send_sync, reason = "a tab has one thread")
    )]
    pub(super) fn into_connected(self) -> Arc<dyn ConnectedMailbox> {
        Arc::new(self)
    }
}
