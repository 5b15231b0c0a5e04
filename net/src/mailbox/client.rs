//! Requests to the mailbox at one relay.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::future::{Either, select};
use futures_timer::Delay;
use gossipstore_core::{
    mailbox::{Action, AnswerChecksum, ListFlags, PackId, Packs, Request},
    membership::{Secret, relay_url},
    wire::WireError,
};
use libp2p::PeerId;
use web_time::Instant;

use super::{HttpClient, HttpError, line::Line, sync_error::SyncError};
use crate::{
    replica::SharedReplica,
    status::{RelayState, RelayStatus},
    transport::address::{self, RelayAddress},
};

/// The longest answer in bytes: a list with 32 summaries of the greatest length.
const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The HTTP status "Content Too Large".
const STATUS_TOO_LONG: u16 = 413;

/// How long a cluster may search before it answers.
const LOCATE_TIME: Duration = Duration::from_secs(15);

/// The most relays that are taken from one answer of a cluster.
const LOCATED_MAX: usize = 4;

/// The interval at which a visit checks on work of the replica.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The access to the mailbox at a connected relay.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) store: Arc<SharedReplica>,
    pub(super) secret: Secret,
    pub(super) http: Arc<dyn HttpClient>,
    pub(super) relay: Relay,
    pub(super) line: Arc<Line>,
    pub(super) visits: Arc<Mutex<Visits>>,
}

/// What the visits over one connection have found.
#[derive(Default)]
pub(super) struct Visits {
    /// The list after the last step, for the work beside the steps.
    pub(super) packs: Option<Arc<Packs>>,
    /// Whether the mailbox had files at the last list.
    pub(super) has_files: bool,
    /// The packs that were searched for deferred values.
    pub(super) searched: Vec<PackId>,
}

/// A connected relay that keeps mailboxes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Relay {
    /// The URL of its mailboxes.
    pub(super) url: String,
    pub(super) peer: PeerId,
    pub(super) is_in_cluster: bool,
}

impl Relay {
    /// Returns `None` if the relay is not connected, or keeps no mailboxes.
    pub(super) fn new(status: &RelayStatus) -> Option<Self> {
        let services = status.services.filter(|services| services.has_mailboxes)?;
        let peer = status.peer.filter(|_| status.state == RelayState::Connected)?;
        let address = status.address.trim();
        let url = relay_url::from_multiaddress(address).unwrap_or_else(|| address.into());
        // `ws` becomes `http`, and `wss` becomes `https`.
        let url = format!("http{}/mailbox", url.get(2..)?.trim_end_matches('/'));
        Some(Self {
            url,
            peer,
            is_in_cluster: services.is_in_cluster,
        })
    }
}

impl Client {
    /// Returns the list. Packs that were damaged in the previous one stay marked.
    pub(super) async fn list(&self, previous: Option<Packs>) -> Result<Packs, SyncError> {
        let response = self
            .request(Action::List(previous.as_ref().map(Packs::digest)), 0)
            .await?;
        let (flags, list) = ListFlags::split(&response).map_err(WireError::from)?;
        self.visits().has_files = flags.has_files;
        match previous {
            Some(previous) if flags.is_unchanged => Ok(previous),
            previous => {
                let mut packs = Packs::read(self.secret.mailbox_key(), list)?;
                previous
                    .iter()
                    .flat_map(Packs::damaged)
                    .for_each(|id| packs.mark_damaged(id));
                Ok(packs)
            }
        }
    }

    pub(super) fn visits(&self) -> MutexGuard<'_, Visits> {
        self.visits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends bytes in as many requests as the line needs. `action` makes one from its offset in the
    /// bytes, its share of them, and whether it is the last. `tail` more bytes go with the last
    /// one.
    pub(super) async fn send<'a>(
        &self,
        bytes: &'a [u8],
        tail: usize,
        action: &(dyn Fn(u64, &'a [u8], bool) -> Action<'a> + Sync),
    ) -> Result<(), SyncError> {
        let mut rest = bytes;
        loop {
            let room = self.line.part_bytes();
            let (share, is_last) = (
                &rest[..rest.len().min(room)],
                rest.is_empty() || rest.len() + tail <= room,
            );
            match self
                .request(action((bytes.len() - rest.len()) as u64, share, is_last), 0)
                .await
            {
                Err(error) if error.status == Some(STATUS_TOO_LONG) => {
                    if share.is_empty() || !self.line.shrink_below(share.len() + if is_last { tail } else { 0 }) {
                        return Err(SyncError::TooLong);
                    }
                }
                Ok(_) if is_last => return Ok(()),
                Ok(_) => rest = &rest[share.len()..],
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Returns the other relays of the cluster that serve this store, each with its identity,
    /// which the handshake verifies.
    pub(super) async fn locate(&self) -> Result<Vec<RelayAddress>, SyncError> {
        let response = self.request(Action::Locate(self.secret.locator()), 0).await?;
        let relay = |line| {
            Some(RelayAddress {
                peer: Some(address::parse_one(line).ok()?.peer?),
                ..address::parse_one(&relay_url::from_multiaddress(line)?).ok()?
            })
        };
        let lines = str::from_utf8(&response).unwrap_or_default().lines();
        Ok(lines.take(LOCATED_MAX).filter_map(relay).collect())
    }

    pub(super) async fn erase(&self) -> Result<(), HttpError> {
        self.request(Action::Erase, 0).await.map(drop)
    }

    /// Sends a request. Returns the answer, if it is intact and the relay's own.
    /// `answer_bytes` is its expected length, if that is more than a few bytes.
    pub(super) async fn request(&self, action: Action<'_>, answer_bytes: usize) -> Result<Vec<u8>, HttpError> {
        let search_time = if matches!(action, Action::Locate(_)) {
            LOCATE_TIME
        } else {
            Duration::ZERO
        };
        let request = self.encode(action);
        let checksum = AnswerChecksum::new(&request);
        let timeout = self.line.timeout(request.len() + answer_bytes) + search_time;
        let started_at = Instant::now();
        let response = self.http.post(&self.relay.url, request, RESPONSE_BYTES_MAX, timeout);
        let response = select(response, Delay::new(timeout)).await;
        self.line.on_ended(started_at.elapsed(), timeout);
        let Either::Left((response, _)) = response else {
            return Err(HttpError::no_response("the relay did not answer in time"));
        };
        let foreign = "the answer is damaged or not the relay's own; a proxy or a sign-in page may be in the way";
        let answer = response.map_err(HttpError::sanitized)?;
        checksum.verify(answer).ok_or_else(|| HttpError::no_response(foreign))
    }

    pub(super) fn encode(&self, action: Action<'_>) -> Vec<u8> {
        let access = self.secret.mailbox_access(&self.relay.peer.to_bytes());
        Request { access, action }.encode()
    }
}
