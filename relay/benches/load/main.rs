//! Puts the relay under load, on Linux. Prints JSON for `npm run bench -- relay`.
//!
//! The relay is a process of its own. Its clients are real members: each reserves, registers,
//! searches and pings like a tab. `GOSSIPSTORE_RELAY` may name another build of the relay. With the
//! argument `stores`, each client has many stores. `cluster` measures three processes on
//! PostgreSQL.

#[expect(dead_code, reason = "the tests use the rest")]
#[path = "../../tests/integration/members/client.rs"]
mod client;
#[cfg(feature = "cluster")]
mod cluster;
#[cfg(feature = "cluster")]
#[expect(dead_code, reason = "the tests use the rest")]
#[path = "../../tests/integration/command/cluster/parts.rs"]
mod parts;

use std::{
    io::{BufRead as _, BufReader, Write as _},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use futures::{StreamExt as _, stream};
use gossipstore_core::replica::Write;
use gossipstore_net::{
    Endpoints, Handle, MailboxState, Options, RelayState, Secret, Status, Token,
    mailbox::{Mailboxes, NativeHttpClient},
    open,
};
use jsonwebtoken::{EncodingKey, Header};
use libp2p::{Multiaddr, PeerId};
use serde_json::{Value, json};

/// Divides the load in a debug build, which only checks that the benchmark runs.
const DIVISOR: usize = if cfg!(debug_assertions) { 50 } else { 1 };
const IDLE: usize = 5_000 / DIVISOR;
const CIRCUITS: usize = 200 / DIVISOR;
const WRITE_BYTES: usize = 4_000;
const WRITE_INTERVAL: Duration = Duration::from_millis(200);
const NEWCOMERS: usize = 600 / DIVISOR;
const NEWCOMER_INTERVAL: Duration = Duration::from_millis(100);
const DEVICES: usize = 5_000 / DIVISOR;
const STORES_EACH: usize = 20;
/// The time in which each store of such a device polls its mailbox once.
const POLL_PERIOD: Duration = Duration::from_secs(240 / DIVISOR as u64);
const TOKEN_SECRET: &str = "the secret of the backend in this bench";
const TIMEOUT: Duration = Duration::from_mins(1);

struct Relay {
    process: Child,
    host: String,
    address: (Multiaddr, PeerId),
}

impl Relay {
    fn start() -> Self {
        Self::start_with(&["--ephemeral-identity"])
    }

    fn start_with(arguments: &[&str]) -> Self {
        let built = env!("CARGO_BIN_EXE_gossipstore-relay");
        let mut process = Command::new(std::env::var_os("GOSSIPSTORE_RELAY").unwrap_or(built.into()))
            .args(["--listen-ws=127.0.0.1:0", "--max-reservations=6000", "-q"])
            .args(arguments)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let line = BufReader::new(process.stdout.as_mut().unwrap())
            .lines()
            .next()
            .unwrap()
            .unwrap();
        Self {
            process,
            address: (
                line.rsplit(' ').next().unwrap().parse().unwrap(),
                line.rsplit('/').next().unwrap().parse().unwrap(),
            ),
            host: format!("127.0.0.1:{}", line.split('/').nth(4).unwrap()),
        }
    }

    fn proc(&self, file: &str) -> String {
        std::fs::read_to_string(format!("/proc/{}/{file}", self.process.id())).unwrap()
    }

    /// Returns the highest resident memory so far.
    fn megabytes(&self) -> u64 {
        let status = self.proc("status");
        let kibibytes = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1);
        kibibytes.unwrap().parse::<u64>().unwrap() * 1_024 / 1_000_000
    }

    /// Returns the processor time so far, in hundredths of a second.
    fn ticks(&self) -> f64 {
        self.proc("stat")
            .split(' ')
            .skip(13)
            .take(2)
            .map(|ticks| ticks.parse::<f64>().unwrap())
            .sum()
    }

    /// Returns the sum of a metric over all its labels.
    fn metric(&self, name: &str) -> u64 {
        sum_metric(&self.host, &format!("gossipstore_relay_{name}"), "")
    }

    fn url(&self) -> String {
        format!("ws://{}", self.host)
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Returns the sum of the lines of a server's metrics that begin with a name and have a label.
fn sum_metric(host: &str, name: &str, label: &str) -> u64 {
    let mut socket = std::net::TcpStream::connect(host).unwrap();
    socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let text = std::io::read_to_string(socket).unwrap();
    let lines = text
        .lines()
        .filter(|line| line.starts_with(name) && line.contains(label));
    lines
        .map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap() as u64)
        .sum()
}

/// Opens a member, and waits for its reservation at the first relay.
async fn member(store: String, relays: &[&Relay]) -> Handle {
    let urls = relays.iter().map(|relay| relay.url());
    let (node, store) = open(Options::new(&store).secret(Secret::from_name(&store)).relays(urls)).unwrap();
    tokio::spawn(node.run());
    until(&store, |status| status.relays[0].state == RelayState::Connected).await;
    store
}

async fn until(store: &Handle, condition: impl Fn(&Status) -> bool) {
    let mut events = store.events();
    while !condition(&store.status()) {
        let event = tokio::time::timeout(TIMEOUT, events.next()).await;
        assert!(event.is_ok(), "no progress: {:#?}", store.status());
    }
}

async fn put(store: &Handle, key: &str, value: Vec<u8>) {
    store
        .transact(vec![Write::Put {
            key: key.into(),
            value: value.into(),
            context: None,
        }])
        .await
        .unwrap();
}

/// Links two members, of which one keeps writing. Returns the other.
async fn circuit(number: usize, relay: &Relay) -> Handle {
    let writer = member(format!("pair {number}"), &[relay]).await;
    let reader = member(format!("pair {number}"), &[relay]).await;
    until(&reader, |status| !status.peers.is_empty()).await;
    tokio::spawn(async move {
        let mut next = tokio::time::interval(WRITE_INTERVAL);
        for byte in (0..=u8::MAX).cycle() {
            next.tick().await;
            put(&writer, "key", vec![byte; WRITE_BYTES]).await;
        }
    });
    reader
}

/// Returns how long a write takes after SIGTERM to one of two relays, for the slowest of 40 pairs.
async fn drain() -> Duration {
    let [mut stopping, staying] = [Relay::start(), Relay::start()];
    let mut pairs = Vec::new();
    for number in 0..40 {
        let writer = member(format!("pair {number}"), &[&stopping, &staying]).await;
        let reader = member(format!("pair {number}"), &[&stopping, &staying]).await;
        until(&reader, |status| !status.peers.is_empty()).await;
        pairs.push((writer, reader));
    }
    assert!(stopping.metric("circuits") > 0);
    let start = Instant::now();
    Command::new("kill")
        .arg(stopping.process.id().to_string())
        .status()
        .unwrap();
    stopping.process.wait().unwrap();
    for (writer, reader) in &pairs {
        put(writer, "key", vec![1]).await;
        until(reader, |status| status.storage.used_bytes > 0).await;
    }
    let elapsed = start.elapsed();
    futures::future::join_all(
        pairs
            .iter()
            .flat_map(|(writer, reader)| [writer.close(), reader.close()]),
    )
    .await;
    elapsed
}

/// Returns how long newcomers take to connect, and then to get a reservation. They have their own
/// runtime, so that they wait for the relay and not for the tasks of the other members.
#[tokio::main(flavor = "current_thread")]
async fn time_newcomers(relay: &Relay) -> (Vec<Duration>, Vec<Duration>) {
    let mut times = Vec::new();
    for _ in 0..NEWCOMERS {
        tokio::time::sleep(NEWCOMER_INTERVAL).await;
        let mut newcomer = client::Client::new(&relay.address);
        let dialled = Instant::now();
        newcomer.connect().await;
        let connected = Instant::now();
        newcomer.reserve().await.unwrap();
        times.push((connected - dialled, connected.elapsed()));
    }
    times.into_iter().unzip()
}

/// A user with a token, whose stores share their connections.
struct User {
    jwt: String,
    endpoints: Endpoints,
    http: NativeHttpClient,
}

impl User {
    fn new(subject: &str) -> Self {
        let claims = json!({ "sub": subject, "aud": "relay", "exp": u32::MAX });
        let key = EncodingKey::from_secret(TOKEN_SECRET.as_bytes()).unwrap();
        Self {
            jwt: jsonwebtoken::encode(&Header::default(), &claims, &key).unwrap(),
            endpoints: Endpoints::default(),
            http: NativeHttpClient::default(),
        }
    }

    fn open(&self, name: &str, relay: &Relay) -> Handle {
        self.open_with_mailboxes(name, relay).0
    }

    fn open_with_mailboxes(&self, name: &str, relay: &Relay) -> (Handle, Mailboxes) {
        let options = Options {
            needs_token: true,
            ..Options::new(name).secret(Secret::from_name(name))
        };
        let (node, store) = open(options.relays([relay.url()])).unwrap();
        store.set_token(Token::new(&self.jwt, ""));
        tokio::spawn(node.sharing(&self.endpoints).run());
        let mailboxes = store.mailboxes(self.http.clone());
        tokio::spawn(mailboxes.clone().run());
        (store, mailboxes)
    }
}

/// Opens the stores of one user, and waits until the mailbox of each has a write.
async fn device(number: usize, relay: &Relay) -> Vec<Handle> {
    let user = User::new(&format!("user {number}"));
    let mut stores = Vec::new();
    for index in 0..STORES_EACH {
        let store = user.open(&format!("{number}/{index}"), relay);
        put(&store, "key", vec![1; 100]).await;
        stores.push(store);
    }
    for store in &stores {
        until(store, |status| {
            status.pending == 0 && status.mailboxes[0].state == MailboxState::Saved
        })
        .await;
    }
    stores
}

/// Measures a relay with tokens and mailboxes, whose users have many stores open.
async fn many_stores() -> Value {
    let data = tempfile::tempdir().unwrap();
    let folder = data.path().to_str().unwrap();
    let relay = Relay::start_with(&[
        "--data",
        folder,
        "--no-stun",
        "--token-secret",
        TOKEN_SECRET,
        "--token-audience=relay",
    ]);
    let devices = stream::iter(0..DEVICES).map(|number| device(number, &relay));
    let devices: Vec<_> = devices.buffer_unordered(16).collect().await;
    let ticks = relay.ticks();
    tokio::time::sleep(POLL_PERIOD).await;
    let is_served =
        |store: &&Handle| store.status().relays[0].error.is_none() && store.status().mailboxes[0].error.is_none();
    json!({
        "megabytes": relay.megabytes(),
        "processorPercent": (relay.ticks() - ticks) / POLL_PERIOD.as_secs_f64(),
        "unserved": DEVICES * STORES_EACH - devices.iter().flatten().filter(is_served).count(),
        "refusals": relay.metric("refusals"),
        "mailboxBytes": relay.metric("mailbox_bytes") / (DEVICES * STORES_EACH) as u64,
    })
}

fn percentiles(mut times: Vec<Duration>) -> Value {
    times.sort();
    let millis = |percent: usize| times[times.len() * percent / 100].as_secs_f64() * 1e3;
    json!({ "p50": millis(50), "p99": millis(99) })
}

#[tokio::main]
async fn main() {
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    if std::env::args().any(|argument| argument == "stores") {
        println!("{}", many_stores().await);
        // Closing so many stores takes minutes.
        std::process::exit(0);
    }
    #[cfg(feature = "cluster")]
    if std::env::args().any(|argument| argument == "cluster") {
        println!("{}", cluster::measure().await);
        std::process::exit(0);
    }
    let drain_time = drain().await;

    let relay = Relay::start();
    let relays = [&relay];
    let idle = stream::iter(0..IDLE).map(|number| member(format!("idle {number}"), &relays));
    idle.buffer_unordered(8).count().await;
    // Each member searches and pings several times.
    tokio::time::sleep(Duration::from_secs(60 / DIVISOR as u64)).await;
    let idle_megabytes = relay.megabytes();

    let readers: Vec<_> = stream::iter(0..CIRCUITS)
        .then(|number| circuit(number, &relay))
        .collect()
        .await;
    let received = || {
        readers
            .iter()
            .flat_map(|reader| reader.status().peers)
            .map(|peer| peer.bytes_in as f64)
            .sum::<f64>()
    };
    let bytes = received();
    let ticks = relay.ticks();
    let start = Instant::now();
    let (connecting, reserving) = std::thread::scope(|scope| scope.spawn(|| time_newcomers(&relay)).join().unwrap());
    let seconds = start.elapsed().as_secs_f64();
    let rate = (received() - bytes) / seconds / CIRCUITS as f64 / 1_000.0;
    let figures = json!({
        "drainSeconds": drain_time.as_secs_f64(),
        "idleMegabytes": idle_megabytes,
        "peakMegabytes": relay.megabytes(),
        "processorPercent": (relay.ticks() - ticks) / seconds,
        "circuitKilobytesPerSecond": rate,
        "refusals": relay.metric("refusals"),
        "connectMillis": percentiles(connecting),
        "reserveMillis": percentiles(reserving),
    });
    println!("{figures}");
}
