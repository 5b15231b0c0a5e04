//! Requests to the mailbox at one relay.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::Ordering::Relaxed},
    time::Duration,
};

use gossipstore_core::{
    files::FileId,
    mailbox::{
        AccessKey, Action, AnswerHash, CLOCK_TOLERANCE, Descriptor, FilesDigest, Keyring, KnownList, ListDigest,
        ListHead, ListQuery, PackId, PackName, Packs, Request, STATUS_OUTDATED,
    },
    membership::{Identity, LogDigest, PublicKey},
    roster::{RelayLog, Roster},
    time::Timestamp,
    wire::{WireError, bytes::Reader},
};
use libp2p::PeerId;

use super::{retry::Retry, route::Route, sync_error::SyncError};
use crate::{error::StoreError, line::Lane, replica::SharedReplica};

/// A request that moves more bytes is a long one.
const SHORT_BYTES_MAX: usize = 16 * 1024;

const FOREIGN: &str = "the answer is damaged or not the relay's own; a proxy or a sign-in page may be in the way";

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
    /// The [`ListHead::tag`] of the last answer.
    pub(super) tag: u64,
    /// The digest of the files in the last list.
    pub(super) listed_files: FilesDigest,
    /// The digest that the files of the mailbox have if its answers about them still hold.
    pub(super) files: FilesDigest,
    /// Whether the mailbox has shown another digest, or damage, since it was last asked about them.
    pub(super) are_files_outdated: bool,
    pub(super) files_retry: Retry,
    /// Whether the last upload of a pack has failed, and that of a file.
    pub(super) has_failed_upload: [bool; 2],
    /// Until when uploads wait for the receipt of a cutoff, while one is missing.
    pub(super) receipt_awaited_until: Option<Timestamp>,
    /// The packs that it was asked to verify.
    pub(super) suspects: Vec<PackId>,
    /// The end of the pause after which damaged packs are read again, and its length.
    pub(super) damage_pause: Option<(Timestamp, Duration)>,
    /// Whether the last list had a damaged pack, and whether packs were recalled since the damage
    /// began or its pause has ended.
    pub(super) has_lost_packs: bool,
    pub(super) has_recalled: bool,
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
            .set_relay_time(&self.route.line.url, Timestamp(time.saturating_mul(1_000)));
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

    /// Notes that the answers about files may be outdated. The mailbox is not saved until new ones.
    pub(super) fn doubt_files(&self) {
        self.visits().are_files_outdated = true;
        self.store
            .with_files(|files, _, _| files.doubt_copies(&self.route.line.url));
    }

    /// Sends a FILES request. Returns the digest of all files, and how many bytes the mailbox has
    /// of each of these.
    pub(super) async fn name_files(
        &self,
        ids: &[FileId],
        all_of: Option<ListDigest>,
    ) -> Result<(FilesDigest, Vec<u64>), SyncError> {
        let ids = Vec::from(ids);
        let count = ids.len();
        let answer = self.request(Action::Files { ids, all_of }, 4 * count).await?;
        let mut reader = Reader::new(&answer);
        let mut next = || reader.varint().map_err(WireError::from);
        Ok((
            FilesDigest(next()?),
            (0..count).map(|_| next()).collect::<Result<_, _>>()?,
        ))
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
            match self.request(erase, 0).await {
                Err(error) if error.is_conflict() => {}
                erased => return erased.map(drop),
            }
        }
        Err(SyncError::PacksKeepChanging)
    }

    /// Sends a request. `answer_bytes` is the expected length of its answer, if that is more than a
    /// few bytes. Only an answer or a refusal with the relay's signature counts as its word.
    pub(super) async fn request(&self, action: Action<'_>, answer_bytes: usize) -> Result<Vec<u8>, SyncError> {
        let (lane, bytes) = lane_of(&action, answer_bytes);
        let mut hash = AnswerHash::new(&[]);
        let mut encode = || {
            let request = self.encode(action.clone());
            hash = AnswerHash::new(&request);
            Some(request)
        };
        let answer = match self.route.send(lane, bytes, &mut encode).await {
            Ok(answer) => {
                let bytes = bytes.max(answer.len());
                let verified = hash.verify(answer, &self.relay.key);
                Ok(verified.ok_or_else(|| SyncError::foreign(FOREIGN, bytes))?)
            }
            Err(SyncError::Unanswered { error, bytes }) => {
                let status = error.status.unwrap_or_default();
                let reason = match hash.verify_refusal(status, &error.reason, &self.relay.key) {
                    Some(reason) => reason.into(),
                    // HTTP allows it no body. It only makes the device read the list again.
                    None if status == STATUS_OUTDATED => String::new(),
                    None => return Err(SyncError::Unanswered { error, bytes }),
                };
                Err(SyncError::Declined { status, reason, bytes })
            }
            Err(error) => return Err(error),
        };
        self.route.has_answered.store(true, Relaxed);
        answer
    }

    /// Encodes and signs a request.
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
        request.encode(&key)
    }

    fn access_key(&self) -> AccessKey {
        let peer = self.relay.peer_id();
        self.store
            .read_roster(|roster, _| roster.membership().discovery.mailbox_access(&peer))
    }
}

/// Returns the lane of a request, and the bytes that it moves there.
fn lane_of(action: &Action<'_>, answer_bytes: usize) -> (Lane, usize) {
    let (short, sent_bytes) = match action {
        Action::Read { .. } => return (Lane::FileDownload, answer_bytes),
        Action::Write { bytes, .. } => return (Lane::FileUpload, bytes.len()),
        Action::Put(part) => {
            let summary_bytes = part.listing.as_ref().map_or(0, |listing| listing.summary.bytes().len());
            (Lane::Write, part.bytes.len() + summary_bytes)
        }
        Action::Prepare { listing, .. } => (Lane::Question, listing.summary.bytes().len()),
        Action::Files { ids, .. } => (Lane::Question, size_of_val(&ids[..])),
        Action::List(_, Some(offer)) => (Lane::Question, size_of_val(&offer.ids[..]) + offer.operations.len()),
        _ => (Lane::Question, 0),
    };
    match sent_bytes.max(answer_bytes) {
        ..=SHORT_BYTES_MAX => (short, 0),
        bytes if bytes == sent_bytes => (Lane::PackUpload, bytes),
        bytes => (Lane::PackDownload, bytes),
    }
}
