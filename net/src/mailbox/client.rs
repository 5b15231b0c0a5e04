//! Requests to the mailbox at one relay.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossipstore_core::{
    files::FileId,
    mailbox::{
        AccessKey, Action, AnswerHash, CLOCK_TOLERANCE, Descriptor, Keyring, KnownList, ListHead, ListQuery, PackId,
        PackName, Packs, Request,
    },
    membership::{Identity, LogDigest, PublicKey},
    ordered::OrderedSet,
    roster::{RelayLog, Roster},
    time::Timestamp,
    wire::WireError,
};
use gossipstore_relay_protocol::admission;
use libp2p::PeerId;

use super::{HttpError, route::Route, sync_error::SyncError};
use crate::{error::StoreError, options::Token, replica::SharedReplica};

/// The HTTP status "Content Too Large".
const STATUS_TOO_LONG: u16 = 413;

/// How often an erasure is tried while other members add packs.
const ERASE_ATTEMPTS_MAX: usize = 5;

/// A relay reports whole seconds, and its answer takes time. A smaller difference is none.
const CLOCK_NOISE_SECONDS: u64 = 5;

/// The access to the mailbox of a relay whose key is known. Cheap to clone.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) store: Arc<SharedReplica>,
    pub(super) route: Arc<Route>,
    pub(super) relay: Descriptor,
    pub(super) peer: PeerId,
    visits: Arc<Mutex<Visits>>,
}

/// The state that a client keeps between its requests. A *step* is one read or upload, and a
/// *visit* is a read with the upload after it (see the parent module).
#[derive(Default)]
pub(super) struct Visits {
    pub(super) log: RelayLog,
    /// Whether the membership logs of this device and of the relay were merged at least once.
    pub(super) has_merged_logs: bool,
    /// `None` until it is read from the disk.
    pub(super) list: Option<StoredList>,
    pub(super) keyring: Keyring,
    /// By how much the relay's clock is ahead.
    pub(super) ahead_seconds: Option<i64>,
    /// The list of packs after the last step. Tasks that run in parallel with the steps, such as
    /// file uploads, read it here.
    pub(super) packs: Option<Arc<Packs>>,
    /// Whether the mailbox had files at the last list.
    pub(super) has_files: bool,
    /// The files of which it has sent damaged bytes since it was last asked about them.
    pub(super) damaged_files: OrderedSet<FileId>,
    /// The packs that it was asked to verify.
    pub(super) suspects: Vec<PackId>,
    /// The packs that were searched for missing values, and the store's count of losses then.
    pub(super) searched: Vec<PackId>,
    pub(super) searched_at_loss: u64,
}

/// The packs that a device knows, and the part of that on its disk.
#[derive(Default)]
pub(super) struct StoredList {
    pub(super) known: KnownList,
    /// The names of the packs in the two records on the disk: first the record with the long list
    /// items, then the one with the short items. A record is written again only if it has changed.
    pub(super) saved: [Vec<PackName>; 2],
    pub(super) saved_log: LogDigest,
}

impl Client {
    pub(super) fn new(route: Arc<Route>, relay: Descriptor, peer: PeerId) -> Self {
        Self {
            store: Arc::clone(&route.store),
            route,
            relay,
            peer,
            visits: Arc::default(),
        }
    }

    /// Calls `change` with the known state of the relay's log, the roster and the time.
    pub(super) fn with_relay_log<T>(
        &self,
        change: impl FnOnce(&mut RelayLog, &mut Roster, Timestamp) -> T,
    ) -> Result<T, StoreError> {
        let log = &mut self.visits().log;
        self.store.update_roster(|roster, now| change(log, roster, now))
    }

    /// Returns the relay's key and the access key of this mailbox. The relay attests a join only if
    /// the invitation names both as witnesses.
    pub(super) fn witness_keys(&self) -> [PublicKey; 2] {
        [self.relay.key, PublicKey(self.access_key().0)]
    }

    /// Returns the list after the last step.
    pub(super) fn last_packs(&self) -> Option<Packs> {
        self.visits().packs.as_deref().cloned()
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

    /// Takes the relay's time, in seconds since 1970. Later requests carry that time. Returns
    /// whether the known offset has changed so much that the relay may have denied the last request
    /// for its timestamp.
    pub(super) fn set_time(&self, time: u64) -> bool {
        self.store
            .set_relay_time(&self.route.url, Timestamp(time.saturating_mul(1_000)));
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

    /// Sends bytes in one or more requests, and retries with shorter ones after status 413.
    /// `action` builds a request from an offset in `bytes`, the slice at that offset, and whether
    /// it is the last. `tail` is the length of further data that `action` adds to the last request.
    pub(super) async fn send<'a>(
        &self,
        bytes: &'a [u8],
        tail: usize,
        action: &(dyn Fn(u64, &'a [u8], bool) -> Action<'a> + Sync),
    ) -> Result<(), SyncError> {
        let mut rest = bytes;
        loop {
            let room = self.route.line.part_bytes();
            let (share, is_last) = (
                &rest[..rest.len().min(room)],
                rest.is_empty() || rest.len() + tail <= room,
            );
            match self
                .request(action((bytes.len() - rest.len()) as u64, share, is_last), 0)
                .await
            {
                Err(error) if error.status == Some(STATUS_TOO_LONG) => {
                    if share.is_empty()
                        || !self
                            .route
                            .line
                            .shrink_below(share.len() + if is_last { tail } else { 0 })
                    {
                        return Err(SyncError::TooLong);
                    }
                }
                Ok(_) if is_last => return Ok(()),
                Ok(_) => rest = &rest[share.len()..],
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Deletes the packs and the files. It reads none of them, because they may be junk.
    pub(super) async fn erase(&self) -> Result<(), SyncError> {
        let query = ListQuery {
            abridges: true,
            ..ListQuery::default()
        };
        for _ in 0..ERASE_ATTEMPTS_MAX {
            let answer = self.request(Action::List(query.clone(), None), 0).await?;
            let (head, items) = ListHead::split(&answer).map_err(WireError::from)?;
            self.set_time(head.time);
            let list = KnownList::default().decode_next(items)?;
            let erase = Action::Erase(list.listed().iter().map(|listed| listed.id).collect());
            match self.request(erase, 0).await.map_err(SyncError::from) {
                Err(error) if error.is_conflict() => {}
                erased => return erased.map(drop),
            }
        }
        Err(SyncError::PacksKeepChanging)
    }

    /// Sends a request. Returns the answer, if the relay has signed it.
    /// `answer_bytes` is its expected length, if that is more than a few bytes.
    pub(super) async fn request(&self, action: Action<'_>, answer_bytes: usize) -> Result<Vec<u8>, HttpError> {
        let request = self.encode(action);
        let hash = AnswerHash::new(&request);
        let answer = self.route.send(Some(request), answer_bytes).await?;
        let foreign = "the answer is damaged or not the relay's own; a proxy or a sign-in page may be in the way";
        let answer = hash.verify(answer, &self.relay.key);
        answer
            .inspect(|_| self.route.line.on_answered())
            .ok_or_else(|| HttpError::no_response(foreign))
    }

    /// Encodes and signs a request, and adds the token.
    pub(super) fn encode(&self, action: Action<'_>) -> Vec<u8> {
        let ahead = self.visits().ahead_seconds.unwrap_or(0);
        let (signer, key, store, now) = self.store.read_roster(|roster, now| {
            let (signer, keys) = roster.requester();
            (signer, keys.signing.clone(), roster.log().store(), now)
        });
        let time = (now.0 / 1_000).saturating_add_signed(ahead);
        let request = Request {
            access: self.access_key(),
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

    fn access_key(&self) -> AccessKey {
        let peer = self.relay.peer_id();
        self.store
            .read_roster(|roster, _| roster.membership().discovery.mailbox_access(&peer))
    }
}
