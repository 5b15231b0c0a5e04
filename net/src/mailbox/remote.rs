//! The mailbox at one address. The first task that needs it identifies its relay.

use std::{
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::{
    TryFutureExt as _,
    future::{Either, select},
};
use gossipstore_core::{
    files::Reference,
    mailbox::{Action, Descriptor, Packs},
    roster::Change,
};
use libp2p::PeerId;

use super::{client::Client, route::Route, sync_error::SyncError};
use crate::{
    line::Lane,
    relay_view::{Mailbox, Question},
    storage::Pending,
};

/// How long a change of a role waits for the events of packs.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a question is asked while the list changes, as when a key pack is replaced between the
/// list and its download.
const QUESTION_ATTEMPTS_MAX: usize = 4;

/// Cheap to clone.
#[derive(Clone)]
pub(super) struct RemoteMailbox {
    pub(super) route: Arc<Route>,
    /// The peer id in the address, if it has one.
    pinned: Option<PeerId>,
    relay: Arc<Mutex<Relay>>,
}

/// The known facts about the relay at the address.
enum Relay {
    Unknown,
    /// It has named its key. A client belongs to one key, so that nothing which it has learned from
    /// one relay can decide on a request to another.
    Identified(Client),
    WithoutMailboxes,
}

impl RemoteMailbox {
    #[cfg_attr(
        target_arch = "wasm32",
        allow(clippy::arc_with_non_send_sync, reason = "a tab has one thread")
    )]
    pub(super) fn new(route: Route, pinned: Option<PeerId>) -> Self {
        Self {
            route: route.into(),
            pinned,
            relay: Arc::new(Mutex::new(Relay::Unknown)),
        }
    }

    /// Returns the mailbox for other tasks than the one that keeps it up to date.
    #[cfg_attr(
        target_arch = "wasm32",
        allow(clippy::arc_with_non_send_sync, reason = "a tab has one thread")
    )]
    pub(super) fn share(&self) -> Arc<dyn Mailbox> {
        Arc::new(self.clone())
    }

    /// Returns the client, if the relay is identified.
    pub(super) fn client(&self) -> Option<Client> {
        match &*self.relay() {
            Relay::Identified(client) => Some(client.clone()),
            Relay::Unknown | Relay::WithoutMailboxes => None,
        }
    }

    /// Returns the client. The first call asks the relay for its key.
    pub(super) async fn connect(&self) -> Result<Client, SyncError> {
        if let Some(client) = self.client() {
            return Ok(client);
        }
        let answer = self.route.send(Lane::Question, 0, &mut || None).await;
        let mut relay = self.relay();
        // Another task may have been faster. All of them must use one key.
        if let Relay::Identified(client) = &*relay {
            return Ok(client.clone());
        }
        let foreign = "the answer is not that of a relay of this version; a sign-in page may be in the way";
        let answer = answer?;
        let descriptor = Descriptor::decode(&answer).ok_or_else(|| SyncError::foreign(foreign, answer.len()))?;
        let peer = PeerId::from_bytes(&descriptor.peer_id()).ok();
        let peer = peer
            .filter(|peer| self.pinned.is_none_or(|pinned| pinned == *peer))
            .ok_or_else(|| SyncError::foreign("the relay has another peer id than its address names", 0))?;
        if !descriptor.has_mailboxes {
            *relay = Relay::WithoutMailboxes;
            return Err(SyncError::foreign("this relay keeps no mailboxes", 0));
        }
        let client = Client::new(Arc::clone(&self.route), descriptor, peer);
        *relay = Relay::Identified(client.clone());
        Ok(client)
    }

    /// Drops the client, and with it all that its visits have found.
    pub(super) fn forget(&self) {
        self.route.take_has_answered();
        *self.relay() = Relay::Unknown;
    }

    /// Notes that the relay keeps no mailboxes.
    pub(super) fn set_missing(&self) {
        *self.relay() = Relay::WithoutMailboxes;
    }

    fn relay(&self) -> MutexGuard<'_, Relay> {
        self.relay.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Mailbox for RemoteMailbox {
    fn url(&self) -> &str {
        &self.route.line.url
    }

    fn exists(&self) -> bool {
        !matches!(*self.relay(), Relay::WithoutMailboxes)
    }

    fn read(&self, file: Reference, part: u32) -> Pending<Option<Vec<u8>>> {
        let mailbox = self.clone();
        Box::pin(async move {
            let client = mailbox.connect().await.ok()?;
            let (id, range) = (file.id(), file.sealed_range(part));
            let read = |offset, length| Action::Read { id, offset, length };
            let bytes = file
                .key
                .open(part, client.download_parts(range.clone(), &read).await.ok()??);
            if bytes.is_none() {
                let (offset, length) = (range.start, (range.end - range.start) as usize);
                client.request(Action::Verify { id, offset, length }, 0).await.ok()?;
                client.doubt_files();
            }
            bytes
        })
    }

    fn ask(&self, question: Question) -> Pending<Result<Packs, String>> {
        let mailbox = self.clone();
        let asked = async move {
            let client = mailbox.connect().await?;
            for _ in 0..QUESTION_ATTEMPTS_MAX {
                match answer(&client, &question).await {
                    Err(error) if error.is_conflict() => {}
                    answer => return answer,
                }
            }
            Err(SyncError::PacksKeepChanging)
        };
        Box::pin(asked.map_err(|error: SyncError| error.to_string()))
    }
}

async fn answer(client: &Client, question: &Question) -> Result<Packs, SyncError> {
    match question {
        Question::Log(operation) => client.merge_logs(*operation).await.map(|()| Packs::default()),
        Question::Headers => {
            if !client.store.settings().is_log_only {
                read_briefly(client, client.last_packs()).await;
            }
            client.list_headers().await
        }
        Question::Packs(change) => list_with_notice(client, change).await,
    }
}

/// Returns the packs that the policy of a change has to list (PROTOCOL.md, "Notices").
///
/// The first list merges the relay's log, which shows the writers that the change demotes. After
/// the notice they cannot replace the packs of others. The second list has any packs that they have
/// added or merged before the notice.
async fn list_with_notice(client: &Client, change: &Change) -> Result<Packs, SyncError> {
    let mut listed = client.list(client.last_packs()).await?;
    let impact = client
        .store
        .read_roster(|roster, now| roster.preview(change, now))
        .unwrap_or_default();
    if !impact.demoted.is_empty() {
        client.request(Action::Notice(impact.demoted), 0).await?;
        listed = client.list(Some(listed)).await?;
    }
    Ok(read_briefly(client, Some(listed.clone())).await.unwrap_or(listed))
}

/// Reads the missing packs for at most `READ_TIMEOUT`, before a removal or a rekey.
///
/// No notice restrains a newcomer that this log does not know yet, or a holder of this member's
/// former key. Either may still replace valid packs with a pack that becomes void. If this device
/// has read their events, it can upload them again.
async fn read_briefly(client: &Client, listed: Option<Packs>) -> Option<Packs> {
    match select(pin!(client.read_missing(listed)), client.store.sleep(READ_TIMEOUT)).await {
        Either::Left((read, _)) => read.ok(),
        Either::Right(_) => None,
    }
}
