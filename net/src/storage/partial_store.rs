//! Reading keys and rows of a store that is still being loaded.

use futures::lock::Mutex;
use gossipstore_core::{
    disk::{PointRead, PointReader, Preview, PreviewVersion},
    id::{MemberId, StoreId},
    replica::{Value, ValueRef},
    store::Totals,
    sync::Progress,
    time::Timestamp,
};

use crate::{
    error::{OpenError, damaged},
    member_list::MemberList,
    status,
    status::{
        Access, Confirmation, FilesStatus, Refusals, RelayStatus, Status, StorageKind, StorageStatus, SyncState,
        TabRole, saving::OwnWrites,
    },
    storage::{Record, StorageReader},
};

/// A store that is still being loaded. Keys and rows can be read, and the totals are known. Reads
/// return the stored state, which is current because nothing can be written before loading ends.
#[derive(Debug)]
pub struct PartialStore {
    pub(crate) store: StoreId,
    pub(crate) me: MemberId,
    pub(crate) access: Access,
    pub(crate) has_arrived: bool,
    pub(crate) members: MemberList,
    pub(crate) point_reader: PointReader,
    pub(crate) totals: Totals,
    pub(crate) version: PreviewVersion,
    /// See `Opener::hidden_until`.
    pub(crate) hidden_until: Timestamp,
    /// The number of own events without a confirmed copy.
    pub(crate) unconfirmed: u64,
    pub(crate) synced_at: Option<Timestamp>,
    pub(crate) confirmation: Option<Confirmation>,
    pub(crate) backlog: Option<Progress>,
    pub(crate) reader: Box<dyn StorageReader>,
    /// The bytes that queries have read. Its lock lets one run at a time.
    pub(crate) queried_bytes: Mutex<u64>,
    pub(crate) kind: StorageKind,
    pub(crate) files: FilesStatus,
    pub(crate) relays: Vec<RelayStatus>,
    pub(crate) is_disconnected: bool,
}

impl PartialStore {
    /// Returns the value of a key.
    ///
    /// # Errors
    /// Fails if an entry of the key has an expiry, if its value is not on the disk, or if the
    /// stored data cannot be read. The caller should then read the key again after loading.
    pub async fn get(&self, key: &str) -> Result<Option<Value>, OpenError> {
        let page = self.last(&PointReader::page_key(key)).await?;
        let page = page.as_ref().map(|(record_key, record)| (&record_key[..], &record[..]));
        match self.point_reader.read(key, page)? {
            PointRead::Value(value) => Ok(value),
            PointRead::Expiring => Err(damaged(&"a key that expires is read after loading")),
            PointRead::Evicted(value_ref) => self.large_value(&value_ref).await.map(Some),
        }
    }

    pub(super) async fn large_value(&self, value_ref: &ValueRef) -> Result<Value, OpenError> {
        let found = self.last(&value_ref.record_key()).await?;
        let value = found.and_then(|(record_key, record)| value_ref.read((&record_key, &record)).ok()?);
        value.ok_or_else(|| damaged(&"a value is missing"))
    }

    /// Returns the bytes of [`Handle::save_preview`](crate::Handle::save_preview), unless the data
    /// has changed or expired since.
    ///
    /// # Errors
    /// Fails if the storage cannot be read.
    pub async fn preview(&self) -> Result<Option<[Vec<u8>; 2]>, OpenError> {
        let [base, patch] = Preview::record_keys();
        let (base, patch) = futures::future::join(self.last(&base), self.last(&patch)).await;
        let [base, patch] = [base?, patch?].map(|found| found.unwrap_or_default().1);
        Ok(Preview::read([&base, &patch], &self.version, self.hidden_until).map(|records| records.map(Into::into)))
    }

    async fn last(&self, upto: &[u8]) -> Result<Option<Record>, OpenError> {
        self.reader.last(upto).await.map_err(OpenError::Unreachable)
    }

    /// Returns the id of the store, like [`Handle::store`](crate::Handle::store).
    pub fn store(&self) -> StoreId {
        self.store
    }

    /// Returns the id of this member, like [`Handle::me`](crate::Handle::me).
    pub fn me(&self) -> MemberId {
        self.me
    }

    /// Returns the members, like [`Members::list`](crate::Members::list).
    pub fn members(&self) -> MemberList {
        self.members.clone()
    }

    /// Returns the number of entries and their total size.
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Returns the status of the store before its network is started.
    pub fn status(&self) -> Status {
        let status = Status {
            sync: SyncState::Checking,
            partial: self.backlog.map(Into::into),
            arrived: self.has_arrived || self.relays.is_empty(),
            synced_at: self.synced_at.map(|at| at.0),
            outdated: false,
            near_limit: None,
            tab: TabRole::Leader,
            access: self.access,
            invitation_refused: None,
            writes_rejected: false,
            network: status::network(self.is_disconnected, [].into_iter(), &self.relays, &[]),
            disconnected: self.is_disconnected,
            peers: Vec::new(),
            storage: StorageStatus {
                kind: self.kind,
                persisted: false,
                used_bytes: self.totals.bytes,
                missing: 0,
                unsaved: 0,
                quota_bytes: None,
                problem: None,
                lost: None,
            },
            relays: self.relays.clone(),
            mailboxes: Vec::new(),
            files: self.files.clone(),
            pending: 0,
            confirmation: self.confirmation.clone(),
            refused: Refusals::default(),
        };
        status.with_sync(OwnWrites {
            uncopied: usize::try_from(self.unconfirmed).unwrap_or(usize::MAX),
            ..OwnWrites::default()
        })
    }
}
