//! The handle of an open store, with which callers read, write and subscribe.

mod backups;
mod local_records;
mod queries;

use std::{future::Future, ops::Range, sync::Arc};

use gossipstore_core::{
    id::{Dot, MemberId, PresenceHost, PresenceId, StoreId},
    membership::Membership,
    presence::PresenceDiff,
    replica::{Command, Input, Key, Outcome, Replica, RequestId, Value, ValueRef, ValueState, Write, WriteBatch},
    rows::RowKey,
    time::Timestamp,
    wire::PRESENCE_BYTES_MAX,
};

pub use self::backups::{Exported, RestoreOptions};
use crate::{
    administration::Members,
    error::{Ended, StoreError},
    files::Files,
    mailbox::{HttpClient, Mailboxes},
    options::Token,
    replica::{
        Executed, SharedReplica,
        events::{Events, WatchedPrefixes},
        local_peers::LocalConnection,
        trace::TracedMessage,
    },
    status::Status,
    storage::PendingFor,
    storage::{
        MaybeSend, StorageError,
        reads::{Read, Values},
    },
};

/// An open store. Cheap to clone: all clones refer to the same store. Natively it can be sent to
/// other threads.
///
/// Reads and writes work without a network, and also while the [`crate::Node`] is not being polled.
/// Data is exchanged with others only while it is polled.
#[derive(Clone, Debug)]
pub struct Handle {
    replica: Arc<SharedReplica>,
    name: Arc<str>,
}

impl Handle {
    pub(crate) fn new(replica: Arc<SharedReplica>, name: String) -> Self {
        Self {
            replica,
            name: name.into(),
        }
    }

    /// Returns the id of the store. It is the same for all members, regardless of the name that the
    /// store has on each device.
    pub fn store(&self) -> StoreId {
        self.read(Replica::id)
    }

    /// Returns the id of this member. It is the same on all devices with its secret.
    pub fn me(&self) -> MemberId {
        self.read(Replica::member)
    }

    /// Returns the secrets that make this device a member; see
    /// [`Options::recovery`](crate::Options::recovery).
    pub fn membership(&self) -> Membership {
        self.replica.read_roster(|roster, _| roster.portable_membership())
    }

    /// Returns the access to members and invitations.
    pub fn members(&self) -> Members {
        Members::new(Arc::clone(&self.replica), Arc::clone(&self.name))
    }

    /// Returns the generation of this member's present keys.
    pub fn generation(&self) -> u64 {
        self.replica.read_roster(|roster, _| roster.keys().generation())
    }

    pub(crate) fn shared(&self) -> &Arc<SharedReplica> {
        &self.replica
    }

    /// Applies all the writes as one transaction: every replica shows all of them or none.
    ///
    /// The command is executed before this returns, so the next [`Handle::read`] sees its result.
    /// The future resolves when the transaction is durable. The write happens even if the future is
    /// not awaited.
    pub fn transact(&self, writes: Vec<Write>) -> impl Future<Output = Result<(), StoreError>> + 'static {
        self.command(Command::write(writes))
    }

    /// Deletes every key. Otherwise like [`Handle::transact`].
    pub fn clear(&self) -> impl Future<Output = Result<(), StoreError>> + 'static {
        self.command(Command::Clear)
    }

    /// Executes a command, like [`Handle::transact`] and [`Handle::clear`].
    pub fn command(&self, command: Command) -> impl Future<Output = Result<(), StoreError>> + 'static {
        self.replica.command(command, None)
    }

    /// Executes a command at most once, even if the caller repeats it. A caller that gets no answer
    /// sends the command again under the same request id, possibly to another process that has
    /// opened the same storage since. To make that safe, the transaction is gossiped only when it
    /// is durable, not at once as with [`Handle::command`].
    pub fn call(&self, call: RequestId, command: Command) -> impl Future<Output = Result<(), StoreError>> + 'static {
        self.replica.command(command, Some(call))
    }

    /// Writes rows and keys as one transaction, after reading the values that it needs from the
    /// storage. Resolves when the transaction is durable.
    ///
    /// # Errors
    /// Fails if the storage cannot be read, or like [`Handle::transact`].
    pub async fn write(&self, mut batch: WriteBatch) -> Result<Outcome, StoreError> {
        if let Some(values) = self.load_for(&mut batch) {
            batch.values.extend(values.await?);
        }
        let (executed, durable) = self.submit(batch, None);
        durable.await?;
        Ok(executed.await.map(|executed| executed.outcome).unwrap_or_default())
    }

    /// The first step of [`Handle::write`]: reads [`WriteBatch::values`]. `None` if the batch needs
    /// no value from the storage.
    pub fn load_for(
        &self,
        batch: &mut WriteBatch,
    ) -> Option<impl Future<Output = Result<Vec<(Dot, Value)>, StorageError>> + use<>> {
        let evicted = self.read(|replica| {
            let evicted = batch.evicted_values(replica.store());
            if !evicted.is_empty() {
                // The batch must not supersede writes of others that arrive during the read.
                batch.view = Some(replica.causal_view(&batch.operations));
            }
            evicted
        });
        (!evicted.is_empty()).then(|| self.load(evicted))
    }

    /// The second step of [`Handle::write`]; with a request id, as in [`Handle::call`]. The first
    /// future resolves when the batch is visible: with `None` if it has failed as a whole. The
    /// second resolves when it is durable.
    pub fn submit(
        &self,
        batch: WriteBatch,
        request: Option<RequestId>,
    ) -> (
        impl Future<Output = Option<Executed>> + use<>,
        impl Future<Output = Result<(), StoreError>> + use<>,
    ) {
        self.replica.write(batch, request)
    }

    /// Returns a future that resolves when all commands are executed, so that a read sees them.
    /// `None` if they are. Long commands, and those that arrive during a long merge, take turns.
    pub fn executed(&self) -> Option<impl Future<Output = ()> + use<>> {
        self.replica.executed()
    }

    /// Returns the rows of a collection with a value or a file that this device has written or
    /// imported, and that has no copy yet, in the order of their ids. The rule is that of
    /// [`Status::pending`](crate::Status::pending).
    pub fn unsent_rows(&self, collection: &str) -> Vec<RowKey> {
        self.replica.unsent_rows(collection)
    }

    /// Stores bytes that the next opening reads while it loads, unless a key under `prefixes` has
    /// changed: see [`PartialStore::preview`](crate::PartialStore::preview). Without a `base`, the
    /// last one stays. Each commit writes the `patch` again.
    pub fn save_preview(&self, prefixes: Vec<String>, base: Option<Vec<u8>>, patch: Vec<u8>) {
        self.replica
            .with_disk(|disk, replica| disk.save_preview(prefixes, base, patch, replica.store()));
    }

    /// Returns the keys changed under the prefixes of [`Self::save_preview`] since. `None`
    /// if they are too many, if one of them has expired, or if this opening has saved no preview.
    pub fn preview_changes(&self) -> Option<Vec<Key>> {
        self.replica
            .with_disk(|disk, replica| disk.preview_changes(replica.store()))
    }

    /// Checks that a stored record is the patch of the present state. Returns the offset of the
    /// saved bytes in it, and the times on this device's clock between which it counts.
    pub fn check_preview(&self, record: &[u8]) -> Option<(usize, Range<Timestamp>)> {
        self.replica
            .with_disk(|disk, replica| disk.check_preview(record, replica))
    }

    /// Returns the access to the bytes of files.
    pub fn files(&self) -> Files {
        Files::new(Arc::clone(&self.replica))
    }

    /// Returns the encrypted copies of this store at its relays. They are read and updated while
    /// [`Mailboxes::run`] is polled. `http` sends the requests.
    pub fn mailboxes(&self, http: impl HttpClient) -> Mailboxes {
        Mailboxes::new(Arc::clone(&self.replica), http)
    }

    /// Links this store with another one of this process, which must have the same
    /// [`Handle::store`], for tests without a relay. They check their roles and exchange data as
    /// over a network while the returned future is polled: until [`LocalConnection::end`], or until
    /// one of them is closed.
    ///
    /// # Errors
    /// Fails if one of the stores is closed.
    pub fn connect(&self, other: &Handle) -> Result<(LocalConnection, impl Future<Output = ()> + use<>), StoreError> {
        let connection = LocalConnection::new([&self.replica, &other.replica].map(Arc::clone))?;
        let exchange = connection.clone().exchange();
        Ok((connection, exchange))
    }

    /// Ends the [`crate::Node`] at once because another process has taken over the storage. Writes
    /// that are not durable yet, and later ones, fail with [`Ended::Superseded`].
    pub fn supersede(&self) {
        self.replica.abort(Ended::Superseded);
    }

    /// Returns how often the visible data has changed since the store was opened. A reader knows by
    /// it whether a [`NodeEvent::Changed`](crate::NodeEvent::Changed) event is older than data that
    /// it has read.
    pub fn revision(&self) -> u64 {
        self.replica.revision()
    }

    /// Returns a future that resolves when everything that is visible now is durable, or the
    /// storage has failed. `None` if that is so already.
    ///
    /// # Errors
    /// Fails if the store ends first.
    pub fn durable(&self) -> Option<impl Future<Output = Result<(), StoreError>> + use<>> {
        self.replica.durable()
    }

    /// Calls `read` with the replica and returns its result. Everything that `read` sees belongs to
    /// one consistent state.
    ///
    /// The replica is locked during the call. Calling any method of this handle inside `read`
    /// causes a deadlock.
    pub fn read<T>(&self, read: impl FnOnce(&Replica) -> T) -> T {
        self.replica.read(read)
    }

    /// Calls `read` with the replica and with access to values that may not be in memory.
    /// Everything that `read` sees in its last call belongs to one consistent state. It is called
    /// again after missing values were read from the storage. Values that the storage does not hold
    /// either are fetched from linked members. They count as lost if no member has them.
    pub fn read_values<T: MaybeSend + 'static>(
        &self,
        mut read: impl FnMut(&Replica, &mut Values) -> T + MaybeSend + 'static,
    ) -> Read<T> {
        let mut values = Values::default();
        if let Some(result) = self.replica.try_read(&mut read, &mut values) {
            return Read::Now(result);
        }
        let replica = Arc::clone(&self.replica);
        Read::Later(Box::pin(async move {
            loop {
                load_missing(&replica, &mut values).await?;
                // The replica may have changed in the meantime, so this call may need further
                // values.
                if let Some(result) = replica.try_read(&mut read, &mut values) {
                    return Ok(result);
                }
            }
        }))
    }

    /// Returns the value of a key, which is the sum if the key is a counter.
    ///
    /// # Errors
    /// Fails if the storage cannot be read or has lost the value.
    pub fn get(&self, key: &str) -> impl Future<Output = Result<Option<Value>, StoreError>> + use<> {
        let key = Key::from(key);
        let lost = StoreError::ValueLost { key: key.clone() };
        let read = self.read_values(move |replica, values| {
            let (dot, body) = replica.winner(&key)?;
            Some(values.get(dot, &key, body))
        });
        async move { read.resolve().await?.map(|value| value.ok_or(lost)).transpose() }
    }

    /// Reads values of a [`NodeEvent::Changed`](crate::NodeEvent::Changed) event that are not in
    /// memory. Replaced values stay in the storage only for a short while; values that are gone are
    /// left out of the result.
    ///
    /// # Errors
    /// Fails if the storage cannot be read.
    pub fn load(&self, refs: Vec<ValueRef>) -> impl Future<Output = Result<Vec<(Dot, Value)>, StorageError>> + use<> {
        let loaded = self.replica.load(refs);
        async move {
            let found = |(value_ref, value): (ValueRef, Option<Value>)| Some((value_ref.dot, value?));
            Ok(loaded.await?.into_iter().filter_map(found).collect())
        }
    }

    /// Returns the events from this call on, and at last the reason why the store has ended. Each
    /// call makes an independent subscriber.
    pub fn events(&self) -> Events {
        self.replica.subscribe(None)
    }

    /// As [`Handle::events`], for a subscriber that only needs the changes of keys under these
    /// prefixes, and of keys in conflict. [`Events::take_unwatched`] tells whether there were
    /// others.
    pub fn events_under(&self, watched: &WatchedPrefixes) -> Events {
        self.replica.subscribe(Some(watched.clone()))
    }

    /// Publishes the presence value of a tab (or of another user of the store) to all linked
    /// members, or with `None` that it has left. It is never stored. Others read it with
    /// [`Handle::presences`], for as long as this store is open and linked.
    ///
    /// # Errors
    /// Fails if the value is longer than [`PRESENCE_BYTES_MAX`], or if the store is closed.
    pub fn set_presence(&self, id: PresenceId, value: Option<Value>) -> Result<(), StoreError> {
        let bytes = value.as_ref().map_or(0, |value| value.len());
        if bytes > PRESENCE_BYTES_MAX {
            return Err(StoreError::PresenceTooLarge { bytes });
        }
        self.replica.try_feed(Input::SetPresence { id, value })
    }

    /// Restores presences that another opening of this store on this device knew a moment ago. They
    /// count for some seconds, until their tabs renew them. `former` is the id of that opening if
    /// it has ended; see [`Presences::host`](gossipstore_core::presence::Presences::host).
    ///
    /// # Errors
    /// Fails if the store is closed.
    pub fn restore_presences(
        &self,
        presences: Vec<(PresenceId, MemberId, Value)>,
        former: Option<PresenceHost>,
    ) -> Result<(), StoreError> {
        self.replica.try_feed(Input::RestorePresences { presences, former })
    }

    /// Returns the presences that have changed since an earlier call. `since` is `changes` of that
    /// call's result, or 0 to get all.
    pub fn presences(&self, since: u64) -> PresenceDiff {
        self.read(|replica| replica.presences().diff_since(since))
    }

    /// Returns the current status of the node: peers, relays and storage.
    pub fn status(&self) -> Status {
        self.replica.status()
    }

    /// Begins or ends a trace of all messages. Each then causes
    /// [`NodeEvent::StatusChanged`](crate::NodeEvent::StatusChanged).
    pub fn set_tracing(&self, is_on: bool) {
        self.replica.with_trace(|trace| trace.set_on(is_on));
    }

    /// Returns the traced messages since the last call, at most the last 4,096.
    pub fn take_trace(&self) -> Vec<TracedMessage> {
        self.replica.with_trace(|trace| trace.take())
    }

    /// Reports that the network has changed or is back, or that the machine has resumed. The node
    /// then checks at once whether its connections still work, and retries immediately instead of
    /// waiting for the backoff. Without this call it notices some seconds later.
    pub fn network_changed(&self) {
        self.replica
            .with_relays(|relays| relays.update_settings(|settings| settings.network_changes += 1));
    }

    /// Switches the network off or on again. While it is off, the node has no connection to a relay
    /// or a member, and uses no mailbox. Later writes stay here. Links by [`Self::connect`] remain.
    pub fn set_disconnected(&self, is_disconnected: bool) {
        self.replica
            .with_relays(|relays| relays.set_disconnected(is_disconnected));
    }

    /// Sets the token for the relays, or the reason why there is none, which the status shows. A
    /// failure does not take the last token away. Call it again before the token expires.
    pub fn set_token(&self, token: Result<Token, String>) {
        self.replica.with_relays(|relays| relays.set_token(token));
    }

    /// Replaces the STUN and TURN servers for new connections, such as before their credentials
    /// expire. That applies to all stores that share this one's connections.
    pub fn set_ice_servers(&self, servers: Vec<crate::IceServer>) {
        self.replica.with_relays(|relays| relays.set_ice_servers(servers));
    }

    /// Returns the last event written here. Once this store is closed, one other opening of the
    /// same storage may continue from it as the same author; see
    /// [`Options::resume_from`](method@crate::Options::resume_from). `None` if nothing was
    /// written or if a write is not durable yet.
    pub fn last_event(&self) -> Option<Dot> {
        self.read(|replica| replica.last_event().filter(|_| replica.is_durable()))
    }

    /// Closes the store: unregisters from the relays, closes the connections and ends the
    /// [`crate::Node`]. Later writes fail with [`Ended::Closed`]; reads still return the last
    /// state. Resolves when the node has ended. Calling it again has no effect.
    pub fn close(&self) -> impl Future<Output = ()> + 'static {
        self.replica.close()
    }
}

/// Loads the values that a read has missed: from the storage, or else from linked members.
fn load_missing<'a>(
    replica: &'a Arc<SharedReplica>,
    values: &'a mut Values,
) -> PendingFor<'a, Result<(), StorageError>> {
    Box::pin(async move {
        let mut not_stored = Vec::new();
        for (value_ref, value) in replica.load(std::mem::take(&mut values.missing)).await? {
            if value.is_some() {
                values.read.insert(value_ref.dot, value);
            } else {
                not_stored.push(value_ref.dot);
            }
        }
        if not_stored.is_empty() {
            return Ok(());
        }
        replica.fetch(not_stored.clone()).await;
        // Fetched values are in memory, or back in the storage.
        replica.read(|replica| not_stored.retain(|dot| replica.value_state(dot).is_some_and(ValueState::is_missing)));
        for dot in not_stored {
            values.read.insert(dot, None);
        }
        Ok(())
    })
}
