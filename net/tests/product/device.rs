//! A device: its clocks, its disk, and the real node that runs while the app is open.

use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc},
};

use futures::{
    FutureExt as _,
    channel::oneshot,
    executor::{LocalPool, block_on},
    task::LocalSpawnExt as _,
};
use gossipstore_core::{
    mailbox::{self, Action, Wait},
    time::Timestamp,
};
use gossipstore_net::{
    Endpoints, Handle, Options, SimulatedNode, SimulatedSystem,
    mailbox::{Download, HttpClient, HttpError, Mailboxes, Reservation},
    open_stored,
    storage::Pending,
};

use crate::disk::Disk;

pub struct Device {
    pub options: Options,
    pub system: Arc<SimulatedSystem>,
    pub disk: Disk,
    pub is_online: bool,
    pub line: Line,
    /// Devices with the same one are stores of one page.
    pub page: Endpoints,
    /// Whether it sleeps: it runs nothing, and only its wall clock goes on.
    pub is_asleep: bool,
    /// `None` while the app is closed. Dropping it is a crash.
    pub app: Option<App>,
}

/// The bytes that have passed the network connection of a device.
#[derive(Clone, Copy, Debug, Default)]
pub struct Line {
    pub requests: usize,
    pub uploaded: usize,
    pub downloaded: usize,
    pub from_members: usize,
    /// After so many further bytes, the device goes offline.
    pub bytes_left: Option<usize>,
    /// The speed in each direction, if bytes take time.
    pub bytes_per_ms: Option<usize>,
    /// Until when earlier uploads and downloads occupy the line, in microseconds since 1970.
    pub busy_until: [u64; 2],
    /// If set, members send nothing while earlier bytes occupy the line for more milliseconds.
    pub link_buffer_ms: Option<u64>,
    /// The requests for hints by HTTP. They do not count as `requests`.
    pub waits: usize,
    /// Whether the requests for hints get no answer.
    pub loses_hints: bool,
    /// Whether only members can be reached, and no mailbox.
    pub blocks_requests: bool,
    /// Whether only mailboxes can be reached, and no member.
    pub blocks_sockets: bool,
    /// Whether other tabs hold all connections that may wait for hints, from the next opening on.
    pub is_crowded: bool,
}

pub struct App {
    pub tasks: LocalPool,
    pub store: Handle,
    pub node: SimulatedNode,
    pub mailboxes: Mailboxes,
    pub requests: mpsc::Receiver<Request>,
    /// Its relays, each with the time since which it is connected.
    pub relays: BTreeMap<usize, Option<u64>>,
    /// Whether it has received a list of a mailbox.
    pub has_listed: bool,
}

pub struct Request {
    pub relay: usize,
    /// `None` for a GET.
    pub body: Option<Vec<u8>>,
    pub download: Download,
    pub reply: oneshot::Sender<Result<Vec<u8>, HttpError>>,
}

impl Request {
    pub fn action(&self) -> Option<Action<'_>> {
        Some(mailbox::Request::decode(self.body.as_ref()?).ok()?.0.action)
    }

    pub fn wait(&self) -> Option<Wait> {
        Wait::decode(self.body.as_ref()?)
    }
}

impl Device {
    pub fn new(options: Options, seed: [u8; 32], now: u64) -> Self {
        let system = SimulatedSystem::new(seed, Timestamp(now));
        Self {
            options: Options {
                environment: Arc::clone(&system).into(),
                ..options
            },
            system,
            disk: Disk::default(),
            is_online: true,
            line: Line::default(),
            page: Endpoints::default(),
            is_asleep: false,
            app: None,
        }
    }

    pub fn open(&mut self, relays: &[usize]) {
        let options = self.options.clone().relays(relays.iter().copied().map(address_of));
        let (node, store) = block_on(open_stored(options, self.disk.clone())).expect("the store opens");
        let mut node = node.sharing(&self.page);
        let (sender, requests) = mpsc::channel();
        let app = App {
            tasks: LocalPool::new(),
            node: node.simulate(Arc::clone(&self.system)),
            mailboxes: store.mailboxes(Http(sender, self.line.is_crowded)),
            store,
            requests,
            relays: relays.iter().map(|relay| (*relay, None)).collect(),
            has_listed: false,
        };
        app.tasks.spawner().spawn_local(node.run()).unwrap();
        app.tasks.spawner().spawn_local(app.mailboxes.clone().run()).unwrap();
        self.app = Some(app);
    }
}

pub fn address_of(relay: usize) -> String {
    format!("wss://{relay}.relay.test")
}

/// Returns the relay at an address or a URL.
pub fn number_of(address: &str) -> usize {
    address.split(['/', '.']).find_map(|part| part.parse().ok()).unwrap()
}

/// With [`Line::is_crowded`].
struct Http(mpsc::Sender<Request>, bool);

impl HttpClient for Http {
    fn send(&self, url: &str, body: Option<&[u8]>, download: Download) -> Pending<Result<Vec<u8>, HttpError>> {
        let relay = number_of(url);
        let (reply, answer) = oneshot::channel();
        let body = body.map(Vec::from);
        self.0
            .send(Request {
                relay,
                body,
                download,
                reply,
            })
            .unwrap();
        Box::pin(answer.map(|answer| answer.map_err(HttpError::no_response)?))
    }

    fn reserve(&self, _: &str) -> Pending<Option<Reservation>> {
        Box::pin(std::future::ready((!self.1).then(|| Box::new(()) as Reservation)))
    }
}
