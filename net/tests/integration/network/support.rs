//! Helpers to start relays and members and to wait for conditions.

use std::{
    collections::BTreeMap,
    fs, io,
    net::SocketAddr,
    path::PathBuf,
    pin::pin,
    sync::{
        Arc, Once,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};

use futures::channel::oneshot;
use gossipstore_core::{
    causality::Context,
    id::Digest,
    replica::{Change, Write},
    testing::noise,
    time::Timestamp,
};
use gossipstore_net::{
    Endpoints, Environment, Events, Handle, Node, NodeEvent, Options, RelayState, Secret, SimulatedSystem, Status,
    open, open_stored, storage::RedbStorage,
};
use gossipstore_relay::{Identity, Limits, MailboxOptions, Relay};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::watch,
    task::JoinHandle,
};

/// The timeout for every condition. It is far longer than needed, so only a failure reaches it.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

/// Keeps members on a busy machine from replacing a connection whose ping is answered late.
const STALL_FACTOR: u32 = 10;

/// Returns the options of a member of a store, all of whose members have one secret.
fn options_of(store: &str, relays: impl IntoIterator<Item = impl Into<String>>) -> Options {
    let mut options = Options::new(store).secret(Secret::from_name(store)).relays(relays);
    options.environment = Environment::default().with_stall_factor(STALL_FACTOR);
    options
}

/// Returns a virtual clock that shows the real time. It stands still until the test advances it.
pub(crate) fn virtual_clock() -> Arc<SimulatedSystem> {
    let now = UNIX_EPOCH.elapsed().unwrap().as_millis();
    SimulatedSystem::new([0; 32], Timestamp(now as u64))
}

/// Advances a virtual clock at about the real speed until `work` is done. `work` may let it jump.
pub(crate) async fn with_running_clock<T>(clock: &SimulatedSystem, work: impl Future<Output = T>) -> T {
    const STEP: Duration = Duration::from_millis(10);
    let mut work = pin!(work);
    loop {
        match tokio::time::timeout(STEP, &mut work).await {
            Ok(result) => return result,
            Err(_) => clock.advance(STEP),
        }
    }
}

/// A running relay.
pub(crate) struct RunningRelay {
    pub(crate) address: String,
    identity: Identity,
    pub(crate) socket: SocketAddr,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
    /// The folder of a relay with mailboxes.
    data: Option<TempDir>,
}

impl RunningRelay {
    pub(crate) async fn start() -> Self {
        Self::start_as(Identity::fresh(), Limits::default(), "127.0.0.1:0".parse().unwrap()).await
    }

    pub(crate) async fn start_as(identity: Identity, limits: Limits, socket: SocketAddr) -> Self {
        Self::start_with(gossipstore_relay::Options {
            limits,
            ..gossipstore_relay::Options::new(socket, identity)
        })
        .await
    }

    /// Starts a relay that also carries connections of peers that are not members.
    pub(crate) async fn start_for_strangers() -> Self {
        Self::start_with(gossipstore_relay::Options {
            carries_any: true,
            ..gossipstore_relay::Options::new("127.0.0.1:0".parse().unwrap(), Identity::fresh())
        })
        .await
    }

    /// Starts a relay that keeps mailboxes, until the end of the test.
    pub(crate) async fn start_with_mailboxes(change: impl FnOnce(&mut gossipstore_relay::Options)) -> Self {
        let data = tempfile::tempdir().unwrap();
        let mut options = gossipstore_relay::Options::new("127.0.0.1:0".parse().unwrap(), Identity::fresh());
        options.mailboxes = Some(MailboxOptions::new(data.path().into()));
        change(&mut options);
        Self {
            data: Some(data),
            ..Self::start_with(options).await
        }
    }

    async fn start_with(options: gossipstore_relay::Options) -> Self {
        log();
        let (identity, socket) = (options.identity.clone(), options.listen_ws[0]);
        let relay = Relay::start(options).await.unwrap();
        let address = relay.addresses()[0].to_string();
        let port = address.split('/').nth(4).unwrap().parse().unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        let task = tokio::spawn(relay.run(async {
            let _ = stopped.await;
        }));
        Self {
            address,
            identity,
            socket: SocketAddr::new(socket.ip(), port),
            stop,
            task,
            data: None,
        }
    }

    /// Returns the files that the relay has stored, with their contents.
    ///
    /// The relay sweeps while it runs, so even without a request it may be replacing an index or
    /// deleting an object. The unfinished index and the deleted object are left out.
    pub(crate) fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        let mut paths = vec![self.data.as_ref().expect("a relay with mailboxes").path().to_owned()];
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            } else if !["index.new", "relay"].iter().any(|name| path.ends_with(name)) {
                match fs::read(&path) {
                    Ok(bytes) => _ = files.insert(path, bytes),
                    Err(error) => assert_eq!(error.kind(), io::ErrorKind::NotFound, "{path:?}"),
                }
            }
        }
        files
    }

    /// Returns the path of the largest of the [`Self::files`].
    pub(crate) fn largest_file(&self) -> PathBuf {
        self.files().into_iter().max_by_key(|(_, bytes)| bytes.len()).unwrap().0
    }

    /// Stops the relay. Returns the settings for a restart.
    pub(crate) async fn stop(self) -> StoppedRelay {
        self.stop.send(()).unwrap();
        self.task.await.unwrap();
        StoppedRelay {
            identity: self.identity,
            socket: self.socket,
        }
    }
}

/// A relay that can be started again with the same identity and address.
pub(crate) struct StoppedRelay {
    identity: Identity,
    pub(crate) socket: SocketAddr,
}

impl StoppedRelay {
    pub(crate) async fn start(self) -> RunningRelay {
        RunningRelay::start_as(self.identity, Limits::default(), self.socket).await
    }
}

/// A connection to a relay that can be interrupted without either end being notified.
pub(crate) struct Proxy {
    /// The address at which the relay can be reached through this connection.
    pub(crate) address: String,
    forwarding: watch::Sender<bool>,
    /// The bytes of both directions.
    pub(crate) bytes: Arc<AtomicU64>,
    pub(crate) connections: Arc<AtomicU64>,
}

impl Proxy {
    pub(crate) async fn start(relay: &RunningRelay) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let address = relay
            .address
            .replace(&format!("/{}/", relay.socket.port()), &format!("/{port}/"));
        let (forwarding, is_forwarding) = watch::channel(true);
        let socket = relay.socket;
        let bytes = Arc::<AtomicU64>::default();
        let counted = bytes.clone();
        let connections = Arc::<AtomicU64>::default();
        let accepted = connections.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                accepted.fetch_add(1, Ordering::Relaxed);
                let (is_forwarding, counted) = (is_forwarding.clone(), counted.clone());
                tokio::spawn(async move {
                    let server = TcpStream::connect(socket).await.unwrap();
                    let (client, server) = (client.into_split(), server.into_split());
                    let upstream = forward(client.0, server.1, is_forwarding.clone(), &counted);
                    let downstream = forward(server.0, client.1, is_forwarding, &counted);
                    // When one direction ends, both end.
                    tokio::select! { () = upstream => {}, () = downstream => {} }
                });
            }
        });
        Self {
            address,
            forwarding,
            bytes,
            connections,
        }
    }

    pub(crate) fn pause(&self) {
        self.forwarding.send(false).unwrap();
    }

    pub(crate) fn resume(&self) {
        self.forwarding.send(true).unwrap();
    }
}

async fn forward(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut is_forwarding: watch::Receiver<bool>,
    bytes: &AtomicU64,
) {
    let mut buffer = [0; 16 * 1024];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        bytes.fetch_add(count as u64, Ordering::Relaxed);
        if is_forwarding.wait_for(|forwarding| *forwarding).await.is_err()
            || to.write_all(&buffer[..count]).await.is_err()
        {
            return;
        }
    }
}

/// An open store with a running node.
pub(crate) struct Member {
    pub(crate) handle: Handle,
    task: JoinHandle<()>,
}

impl Member {
    pub(crate) fn open(store: &str, relays: &[&RunningRelay]) -> Self {
        Self::open_at(store, relays.iter().map(|relay| relay.address.clone()))
    }

    pub(crate) fn open_at(store: &str, relays: impl IntoIterator<Item = String>) -> Self {
        Self::subscribed_at(store, relays.into_iter().collect()).0
    }

    /// Opens a member and returns all its events from the start. Subscribing later could miss the
    /// first synchronisation.
    pub(crate) fn subscribed(store: &str, relay: &RunningRelay) -> (Self, Events) {
        Self::subscribed_at(store, vec![relay.address.clone()])
    }

    fn subscribed_at(store: &str, relays: Vec<String>) -> (Self, Events) {
        Self::subscribed_with(options_of(store, relays))
    }

    pub(crate) fn subscribed_with(options: Options) -> (Self, Events) {
        log();
        let (node, handle) = open(options).unwrap();
        let events = handle.events();
        let task = tokio::spawn(node.run());
        (Self { handle, task }, events)
    }

    /// Opens a member whose timers follow a [`virtual_clock`].
    pub(crate) fn open_with_clock(store: &str, relay: &str, clock: &Arc<SimulatedSystem>) -> Self {
        let mut options = options_of(store, [relay]);
        options.environment = Environment::from(Arc::clone(clock)).with_stall_factor(STALL_FACTOR);
        Self::subscribed_with(options).0
    }

    /// Opens a member that shares its connections with the other stores of a device.
    pub(crate) fn open_on(device: &Endpoints, store: &str, relay: &str) -> Self {
        let (node, handle) = open(options_of(store, [relay])).unwrap();
        Self::run((node.sharing(device), handle))
    }

    /// Opens a member whose data is in a file.
    pub(crate) async fn stored(store: &str, relay: &RunningRelay, file: &std::path::Path) -> Self {
        let options = options_of(store, [&relay.address]);
        Self::run(open_stored(options, RedbStorage::open(file).unwrap()).await.unwrap())
    }

    pub(crate) fn run((node, handle): (Node, Handle)) -> Self {
        Self {
            handle,
            task: tokio::spawn(node.run()),
        }
    }

    pub(crate) async fn put(&self, key: &str, value: &str) {
        self.handle.transact(vec![put(key, value, None)]).await.unwrap();
    }

    pub(crate) async fn put_many(&self, keys: std::ops::Range<usize>, value: &str) {
        for key in keys {
            self.put(&format!("key {key:05}"), value).await;
        }
    }

    pub(crate) async fn delete(&self, key: &str) {
        self.handle
            .transact(vec![Write::Delete {
                key: key.into(),
                context: None,
            }])
            .await
            .unwrap();
    }

    pub(crate) fn get(&self, key: &str) -> Option<String> {
        self.handle.read(|replica| {
            let value = replica.get(key)?.loaded()?;
            Some(String::from_utf8(value.to_vec()).unwrap())
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.handle.read(|replica| replica.len())
    }

    /// Returns all values of a key, sorted, and the context that supersedes them.
    pub(crate) fn siblings(&self, key: &str) -> (Vec<String>, Context) {
        let siblings = self.handle.read(|replica| replica.siblings(key));
        let mut values = siblings
            .values
            .iter()
            .map(|sibling| String::from_utf8(sibling.value.loaded().unwrap().to_vec()).unwrap())
            .collect::<Vec<_>>();
        values.sort();
        (values, siblings.context)
    }

    pub(crate) fn digest(&self) -> Digest {
        self.handle.read(|replica| replica.digest())
    }

    /// Waits until a condition is met.
    pub(crate) async fn until(&self, description: &str, mut condition: impl FnMut(&Self) -> bool) {
        // Subscribe before the first check, so that no event is missed.
        let mut events = self.handle.events();
        let waited = tokio::time::timeout(TIMEOUT, async {
            while !condition(self) {
                events.next().await.expect("the node is running");
            }
        });
        if waited.await.is_err() {
            panic!(
                "timed out while waiting for: {description}\n{:#?}",
                self.handle.status()
            );
        }
    }

    /// Waits until the status meets a condition.
    pub(crate) async fn until_status(&self, description: &str, condition: impl Fn(&Status) -> bool) {
        self.until(description, |member| condition(&member.handle.status()))
            .await;
    }

    /// Waits until the first relay has granted a reservation.
    pub(crate) async fn until_reserved(&self) {
        self.until_status("a reservation", |status| {
            status.relays[0].state == RelayState::Connected
        })
        .await;
    }

    /// Waits until the member has this number of peers, all known to hold the same data.
    pub(crate) async fn until_in_sync_with(&self, count: usize) {
        self.until_status(&format!("being in sync with {count}"), |status| {
            status.peers.len() == count && status.peers.iter().all(|peer| peer.in_sync)
        })
        .await;
    }

    /// Ends the node without a shutdown, like a crash.
    pub(crate) async fn kill(self) {
        self.task.abort();
        assert!(self.task.await.unwrap_err().is_cancelled());
    }

    /// Closes the store and waits until its node has ended.
    pub(crate) async fn close(self) {
        self.handle.close().await;
        tokio::time::timeout(TIMEOUT, self.task)
            .await
            .expect("a closed node ends")
            .unwrap();
    }
}

/// Returns a write of a text value.
pub(crate) fn put(key: &str, value: &str, context: Option<Context>) -> Write {
    Write::Put {
        key: key.into(),
        value: value.as_bytes().into(),
        context,
    }
}

/// Returns the next batch of changes.
pub(crate) async fn next_changes(events: &mut Events) -> Vec<Change> {
    let changes = async {
        loop {
            if let NodeEvent::Changed { changes, .. } = events.next().await.expect("the node is running") {
                return changes;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, changes).await.expect("a change event")
}

/// Prints the log of the nodes if RUST_LOG is set.
fn log() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .with_test_writer()
            .init();
    });
}

/// Returns a text that compression shortens only by an eighth.
pub(crate) fn random_text(length: usize) -> String {
    noise("text", length)
        .into_iter()
        .map(|byte| char::from(byte % 128))
        .collect()
}
