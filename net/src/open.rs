//! Opening a store: validate the options, load the replica and start the node.

use std::sync::Arc;

use futures::{
    FutureExt as _,
    future::{join, select},
};
use gossipstore_core::{
    disk::{DiskReader, PreviewVersion, Sizes, StoragePlanner, StoredMembership},
    files::Catalog,
    id::{Dot, StoreId},
    membership::Secret,
    replica::{Opened, Opener, Replica},
    time::Timestamp,
};

use crate::{
    error::OpenError,
    file_state::FileState,
    handle::Handle,
    member_list::MemberList,
    node::{Node, start},
    options::Options,
    replica::{SharedReplica, simulated_node::SimulatedNode},
    runtime::{clock::Clock, simulated_system::SimulatedSystem},
    secrets,
    status::{FilesStatus, StorageKind},
    storage::{
        SealedStorage, Storage, loading::Loading, partial_store::PartialStore, takeover::take_over,
        writer::StorageWriter,
    },
    sync_history::{Imported, SyncRecord},
    validated_options::ValidatedOptions,
};

/// Opens a store. Returns the node, a future that does the network and storage work, and the handle
/// to use the store with.
///
/// The data is in memory only and ends with this process. [`open_stored`] saves it.
///
/// The store can be read and written as soon as this returns. To exchange data with others, the
/// node has to be spawned: natively on a tokio runtime, inside which `open` has to be called too,
/// and in a tab with `wasm_bindgen_futures::spawn_local`.
///
/// # Errors
/// Fails if an option is invalid or the system provides no random bytes. Unreachable relays are not
/// an error: the status reports them, and the node retries them for as long as it runs.
pub fn open(options: Options) -> Result<(Node, Handle), OpenError> {
    let membership = secrets::in_memory(&options)?;
    let mut clock = Clock::new(&options.environment);
    let validated = ValidatedOptions::new(options, membership, clock.now())?;
    let replica = Replica::new(validated.config(), clock.now());
    Ok(start(validated, replica, clock, None))
}

/// Opens a store in memory for a simulation. `seed` takes the place of the system's randomness, so
/// each replica needs another one. The returned future has to be spawned.
///
/// # Errors
/// Fails like [`open`].
#[cfg_attr(
    target_arch = "wasm32",
    allow(clippy::arc_with_non_send_sync, reason = "a tab has one thread")
)]
pub fn open_simulated(
    mut options: Options,
    seed: [u8; 32],
    now: Timestamp,
) -> Result<(SimulatedNode, impl Future<Output = ()>, Handle), OpenError> {
    let system = SimulatedSystem::new(seed, now);
    options.environment = Arc::clone(&system).into();
    let clock = Clock::new(&options.environment);
    options
        .secret
        .get_or_insert_with(|| Secret::new(blake3::derive_key("gossipstore 1 simulated member", &seed)));
    let membership = secrets::in_memory(&options)?;
    let validated = ValidatedOptions::new(options, membership, now)?.seeded(seed);
    let replica = Replica::new(validated.config(), now);
    let replica = Arc::new(SharedReplica::new(
        replica,
        validated.roster,
        clock,
        Default::default(),
        FileState::new(Catalog::default(), validated.files, None),
        Vec::new(),
    ));
    let node = SimulatedNode::new(Arc::clone(&replica), system);
    let handle = Handle::new(replica, validated.name);
    let upkeep = futures::future::join(handle.files().maintain(), handle.members().readmit_returning());
    let tasks = select(Box::pin(node.clone().run()), Box::pin(upkeep));
    Ok((node, tasks.map(drop), handle))
}

/// Opens a store like [`open`], with its data loaded from `storage` and saved there.
///
/// # Errors
/// Fails like [`open`], and also if the stored data cannot be read.
pub async fn open_stored(options: Options, storage: impl Storage) -> Result<(Node, Handle), OpenError> {
    Opening::begin(options, Box::new(storage)).await?.finish().await
}

/// The state of a store that is not open.
#[derive(Clone, PartialEq, Eq, Debug, serde::Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
pub struct Summary {
    /// The number of writes, files and changes of members that exist only on this device.
    pub pending: usize,
    /// The relays that the store was last opened with.
    pub relays: Vec<String>,
}

/// Reads the state of the store with this name, without writing. It loads the data only if
/// there are unsent files, or if the last opening has ended while it changed the relays.
/// Returns `None` if the storage is empty.
///
/// # Errors
/// Fails if the stored data cannot be read, also because the store is open and is being written to.
pub async fn summarize(name: &str, mut storage: Box<dyn Storage>) -> Result<Option<Summary>, OpenError> {
    let Some(membership) = secrets::load(&mut *storage).await? else {
        return Ok(None);
    };
    let relays = membership.membership.relays.clone();
    let Opening {
        loading,
        mut catalog,
        validated,
        mut writer,
        history,
        ..
    } = Opening::read_journal(Options::new(name), membership, storage).await?;
    let mut events = loading.opening().unconfirmed();
    let mut others = usize::from(validated.roster.has_unsent_change());
    // Only the entries tell which files are still in use.
    if (history.has_left_relay || catalog.is_damaged() || catalog.unsent().next().is_some())
        && let Some(Opened { replica, .. }) = loading.finish(writer.storage()).await?
    {
        catalog.rebuild(replica.store().files().map(|entry| entry.file), Timestamp::default());
        if history.has_left_relay {
            let own = replica.store().own_authors().iter();
            events = own.map(|(author, _)| replica.vector().get(&author)).sum();
            catalog.on_mailboxes_erased();
        }
        others += catalog.unsent().filter(|(id, _)| replica.store().refers_to(id)).count();
    }
    Ok(Some(Summary {
        pending: usize::try_from(events).unwrap_or(usize::MAX).saturating_add(others),
        relays,
    }))
}

/// A store that is being loaded from its storage. The membership record and the journal are read
/// already. Use it to read single keys while the rest loads; otherwise call [`open_stored`], which
/// does all steps.
pub struct Opening {
    validated: ValidatedOptions,
    resume_from: Option<Dot>,
    clock: Clock,
    writer: StorageWriter,
    kind: StorageKind,
    loading: Loading,
    catalog: Catalog,
    is_new: bool,
    history: SyncRecord,
}

impl std::fmt::Debug for Opening {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Opening")
            .field("kind", &self.kind)
            .finish_non_exhaustive()
    }
}

impl Opening {
    /// Starts to open a store: reads its membership record and its journal.
    ///
    /// # Errors
    /// Fails like [`open_stored`].
    pub async fn begin(options: Options, storage: Box<dyn Storage>) -> Result<Self, OpenError> {
        let mut storage = SealedStorage::wrap(storage, options.storage_key.as_ref(), &options.name);
        let mut is_new = false;
        if options.takes_over {
            // The other process may write until it is fenced, so nothing that is read before the
            // fence is kept. But a disk with a fence and without a membership would be invalid.
            if secrets::load(&mut *storage).await?.is_none() {
                is_new = secrets::load_or_create(&options, &mut *storage).await?.1.is_none();
            }
            take_over(&mut *storage, StoreId::from_name(&options.name)).await?;
        }
        let (membership, before) = secrets::load_or_create(&options, &mut *storage).await?;
        let relays = &membership.membership.relays;
        let has_left_relay = before
            .as_ref()
            .is_some_and(|before| secrets::has_left_relay(&before.relays, relays));
        let mut opening = Self::read_journal(options, membership, storage).await?;
        opening.is_new = is_new || before.is_none();
        // A full disk may have refused the record.
        opening.history.has_left_relay |= has_left_relay;
        Ok(opening)
    }

    async fn read_journal(
        options: Options,
        membership: StoredMembership,
        storage: Box<dyn Storage>,
    ) -> Result<Self, OpenError> {
        let resume_from = options.resume_from;
        let kind = storage.kind();
        let mut clock = Clock::new(&options.environment);
        let validated = ValidatedOptions::new(options, membership, clock.now())?;
        let sizes = Sizes::for_limits(&validated.cache);
        // The planner for an empty storage. `finish` replaces it if there are records.
        let planner = StoragePlanner::new(validated.disk_id, sizes);
        let mut writer = StorageWriter::new(storage, planner, clock.environment().clone());
        let opener = Opener::new(
            validated.stored_config(),
            clock.now(),
            DiskReader::new(validated.disk_id, sizes),
        );
        let reader = writer.storage().reader();
        let (loading, history) = join(Loading::begin(writer.storage(), opener), SyncRecord::load(&*reader)).await;
        let mut loading = loading?;
        Ok(Self {
            validated,
            resume_from,
            clock,
            writer,
            kind,
            catalog: loading.take_catalog(),
            loading,
            is_new: false,
            history: history.map_err(OpenError::Unreachable)?,
        })
    }

    /// Returns the id of the store, which is the same for all its members.
    pub fn store(&self) -> StoreId {
        self.validated.roster.membership().store
    }

    /// Returns whether the storage was empty.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Returns a view that can read single keys before everything is loaded. Returns `None` if
    /// the storage has no commit yet, or if only the loaded store can tell what is unsent.
    pub fn partial_store(&mut self) -> Option<PartialStore> {
        if self.history.has_left_relay || self.catalog.is_damaged() {
            return None;
        }
        let (point_reader, totals) = self.loading.point_reader()?;
        let digest = self.loading.opening().vector().digest();
        Some(PartialStore {
            store: self.store(),
            me: self.validated.roster.me(),
            access: self.validated.roster.access().into(),
            has_arrived: self.validated.roster.has_arrived(),
            members: MemberList::of(&self.validated.roster, self.clock.now()),
            point_reader,
            totals,
            version: PreviewVersion::new(digest, totals),
            hidden_until: self.loading.opening().hidden_until(),
            unconfirmed: self.loading.opening().unconfirmed(),
            synced_at: self.history.synced_at,
            confirmation: self
                .history
                .confirmation(|| digest, &self.validated.roster.membership().relays),
            backlog: self.loading.opening().backlog(),
            reader: self.writer.storage().reader(),
            queried_bytes: 0.into(),
            kind: self.kind,
            files: FilesStatus::while_loading(&self.catalog),
            relays: self.validated.initial_relay_status(),
            is_disconnected: self.validated.is_disconnected,
        })
    }

    /// Loads the rest and starts the node.
    ///
    /// # Errors
    /// Fails like [`open_stored`].
    pub async fn finish(mut self) -> Result<(Node, Handle), OpenError> {
        let reader = self.writer.storage().reader();
        let (opened, imported) = join(self.loading.finish(self.writer.storage()), Imported::load(&*reader)).await;
        let opened = opened?;
        let imported = imported.map_err(OpenError::Unreachable)?;
        let totals = opened.as_ref().and_then(|opened| opened.totals).unwrap_or_default();
        let replica = match opened {
            Some(Opened {
                mut replica, planner, ..
            }) => {
                if let Some(last) = self.resume_from {
                    replica.resume_after(last);
                }
                self.writer.set_planner(planner);
                replica
            }
            None => Replica::new(self.validated.stored_config(), self.clock.now()),
        };
        let referenced = replica.store().files().map(|entry| entry.file);
        self.catalog.rebuild(referenced, self.clock.now());
        let stored = Some((self.writer, self.catalog, totals));
        let (node, handle) = start(self.validated, replica, self.clock, stored);
        handle.shared().restore_history(self.history, imported);
        Ok((node, handle))
    }
}
