//! Requests to the mailbox at one relay.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::future::{Either, select};
use gossipstore_core::{
    files::FileId,
    mailbox::{Action, AnswerChecksum, CLOCK_TOLERANCE, Keyring, KnownList, PackId, PackName, Packs, Request},
    membership::{DiscoverySecret, Identity, LogDigest, PublicKey, relay_url},
    ordered::OrderedSet,
    roster::{RelayLog, Roster},
    time::Timestamp,
};
use gossipstore_relay_protocol::admission;
use libp2p::PeerId;

use super::{HttpClient, HttpError, line::Line, sync_error::SyncError};
use crate::{
    error::StoreError,
    options::Token,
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

/// A relay reports whole seconds, and its answer takes time. A smaller difference is none.
const CLOCK_NOISE_SECONDS: u64 = 5;

/// The access to the mailbox at a connected relay.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) store: Arc<SharedReplica>,
    secret: DiscoverySecret,
    http: Arc<dyn HttpClient>,
    pub(super) relay: Relay,
    line: Arc<Line>,
    visits: Arc<Mutex<Visits>>,
}

/// What the visits over one connection have found.
#[derive(Default)]
pub(super) struct Visits {
    pub(super) log: RelayLog,
    /// Whether the two logs were merged once.
    pub(super) has_merged_logs: bool,
    /// `None` until it is read from the disk.
    pub(super) list: Option<StoredList>,
    pub(super) keyring: Keyring,
    /// By how much the relay's clock is ahead.
    pub(super) ahead_seconds: Option<i64>,
    /// The list after the last step, for the work beside the steps.
    pub(super) packs: Option<Arc<Packs>>,
    /// Whether the mailbox had files at the last list.
    pub(super) has_files: bool,
    /// The files of which it has sent damaged bytes since it was last asked about them.
    pub(super) damaged_files: OrderedSet<FileId>,
    /// The packs that it was asked to verify.
    pub(super) suspects: Vec<PackId>,
    /// The packs that were searched for deferred values.
    pub(super) searched: Vec<PackId>,
}

/// The packs that a device knows, and the part of that on its disk.
#[derive(Default)]
pub(super) struct StoredList {
    pub(super) known: KnownList,
    /// The packs in the long and in the short record.
    pub(super) saved: [Vec<PackName>; 2],
    pub(super) saved_log: LogDigest,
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
    ///
    /// Addresses with one identity share a connection, but each is asked for its mailbox: a hostile
    /// relay can pass the connection on to an honest one, and answer for the mailbox itself.
    pub(super) fn new(status: &RelayStatus, all: &[RelayStatus]) -> Option<Self> {
        let peer = status.peer?;
        let connected = all
            .iter()
            .find(|relay| relay.peer == Some(peer) && relay.state == RelayState::Connected)?;
        let services = connected.services.filter(|services| services.has_mailboxes)?;
        Self::at(&status.address, peer, services.is_in_cluster)
    }

    pub(super) fn at(address: &str, peer: PeerId, is_in_cluster: bool) -> Option<Self> {
        let address = address.trim();
        let url = relay_url::from_multiaddress(address).unwrap_or_else(|| address.into());
        // `ws` becomes `http`, and `wss` becomes `https`.
        let url = format!("http{}/mailbox", url.get(2..)?.trim_end_matches('/'));
        Some(Self {
            url,
            peer,
            is_in_cluster,
        })
    }
}

impl Client {
    pub(super) fn new(store: Arc<SharedReplica>, http: Arc<dyn HttpClient>, relay: Relay) -> Self {
        let secret = store.read_roster(|roster, _| roster.membership().discovery.clone());
        Self {
            store,
            secret,
            http,
            relay,
            line: Arc::default(),
            visits: Arc::default(),
        }
    }

    /// Calls `change` with what is known about the relay's log, the roster and the time.
    pub(super) fn with_relay_log<T>(
        &self,
        change: impl FnOnce(&mut RelayLog, &mut Roster, Timestamp) -> T,
    ) -> Result<T, StoreError> {
        let log = &mut self.visits().log;
        self.store.update_roster(|roster, now| change(log, roster, now))
    }

    /// Returns the keys that let the relay stamp joins in this mailbox. The peer id of an Ed25519
    /// key ends with that key.
    pub(super) fn door_keys(&self) -> Option<[PublicKey; 2]> {
        let peer = self.relay.peer.to_bytes();
        Some([*peer.last_chunk()?, self.secret.mailbox_access(&peer).0].map(PublicKey))
    }

    /// Returns the member or public link that signs the requests.
    pub(super) fn signer(&self) -> Identity {
        self.store.read_roster(|roster, _| roster.requester().0)
    }

    /// Returns the present key of the [`Self::signer`].
    pub(super) fn signer_key(&self) -> PublicKey {
        self.store.read_roster(|roster, _| roster.requester().1.public.signing)
    }

    pub(super) fn is_writer(&self) -> bool {
        self.store.read_roster(|roster, _| roster.is_writer())
    }

    /// Takes the relay's time, in seconds since 1970. Returns whether the last request may have had
    /// a wrong one.
    pub(super) fn set_time(&self, time: u64) -> bool {
        let ahead = time
            .cast_signed()
            .saturating_sub((self.store.now().0 / 1_000).cast_signed());
        let ahead = if ahead.unsigned_abs() <= CLOCK_NOISE_SECONDS {
            0
        } else {
            ahead
        };
        let before = self.visits().ahead_seconds.replace(ahead);
        before.unwrap_or(0).abs_diff(ahead) > CLOCK_TOLERANCE / 2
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
        // The relay serves the store in its cluster only if it knows this member as a writer.
        let has_merged_logs = self.visits().has_merged_logs;
        if !has_merged_logs
            && let Err(error) = self.list(None).await
            && !matches!(error, SyncError::Denied(_))
        {
            return Err(error);
        }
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
        let started_at = self.store.environment().uptime();
        let response = self.http.post(&self.relay.url, request, RESPONSE_BYTES_MAX, timeout);
        let response = select(response, self.store.sleep(timeout)).await;
        self.line
            .on_ended(self.store.environment().uptime().saturating_sub(started_at), timeout);
        let Either::Left((response, _)) = response else {
            return Err(HttpError::no_response("the relay did not answer in time"));
        };
        let foreign = "the answer is damaged or not the relay's own; a proxy or a sign-in page may be in the way";
        let answer = response.map_err(HttpError::sanitized)?;
        checksum.verify(answer).ok_or_else(|| HttpError::no_response(foreign))
    }

    /// Encodes and signs a request, and adds the token.
    pub(super) fn encode(&self, action: Action<'_>) -> Vec<u8> {
        let ahead = self.visits().ahead_seconds.unwrap_or(0);
        let (signer, key, store, now) = self.store.read_roster(|roster, now| {
            let (signer, keys) = roster.requester();
            (signer, keys.signing.clone(), roster.log().store(), now)
        });
        let access = self.secret.mailbox_access(&self.relay.peer.to_bytes());
        let time = (now.0 / 1_000).saturating_add_signed(ahead);
        let request = Request {
            access,
            store,
            signer,
            time,
            action,
        };
        admission::with_token(
            self.store.settings().token.as_ref().map(Token::text),
            request.encode(&key),
        )
    }
}
