//! A cluster of three processes on PostgreSQL and SeaweedFS: its recovery, its cost for each
//! request, and how that grows with the number of mailboxes.

use std::{
    env, fs,
    time::{Duration, Instant, SystemTime},
};

use futures::future::join_all;
use gossipstore_core::{
    mailbox::{AccessKey, Action, ListQuery, Listing, LogOffer, NewSummary, PackId, PackName, Part, Request},
    membership::Keys,
};
use gossipstore_net::{
    FileWriter, Handle, MailboxState, Membership, Options, Secret,
    mailbox::{Download, HttpClient as _, Mailboxes, NativeHttpClient},
};
use gossipstore_relay_protocol::admission::with_token;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    DIVISOR, POLL_PERIOD, Relay, STORES_EACH, TIMEOUT, TOKEN_SECRET, User,
    client::Client,
    device,
    parts::{Balancer, Postgres, database_of, settings},
    percentiles, put, sum_metric, until,
};

const PAIRS: usize = 20;
const KILLS: usize = 3;
const EDITS: usize = 500 / DIVISOR;
const FILE_BYTES: usize = 10 * 1024 * 1024;

/// The mailboxes that get requests. The others are copies of their rows under other names.
const PROBES: usize = 1_000 / DIVISOR;
const SIZES: [usize; 2] = [10_000 / DIVISOR, 1_000_000 / DIVISOR];
const STARTS: usize = 9;

/// The bucket's server counts a request only after its answer.
const COUNT_DELAY: Duration = Duration::from_millis(500);

struct Cluster {
    postgres: Postgres,
    data: TempDir,
}

/// A mailbox with a key pack, a snapshot, and a short pack that each edit replaces.
struct Probe {
    keys: Keys,
    user: User,
    /// The id of its newest pack.
    newest: u128,
}

/// Returns the figures.
pub(crate) async fn measure() -> Value {
    json!({
        "meetAgainSeconds": meet_again().await,
        "devices": measure_devices().await,
        "sizes": measure_sizes().await,
    })
}

impl Cluster {
    fn new() -> Self {
        Self {
            postgres: Postgres::own(),
            data: tempfile::tempdir().unwrap(),
        }
    }

    fn start_process(&self, needs_tokens: bool) -> Relay {
        let flag = |(name, value): (&str, String)| {
            let name = name.trim_start_matches("GOSSIPSTORE_RELAY_");
            format!("--{}={value}", name.to_lowercase().replace('_', "-"))
        };
        let settings = settings(&self.postgres, self.data.path()).map(flag);
        let mut arguments = vec![
            "--no-stun",
            "--max-mailboxes-mib=1000000",
            "--data",
            self.data.path().to_str().unwrap(),
        ];
        arguments.extend(settings.iter().map(String::as_str));
        if needs_tokens {
            arguments.extend(["--token-audience=relay", "--token-secret", TOKEN_SECRET]);
        }
        Relay::start_with(&arguments)
    }

    fn query(&self, statements: &str) -> String {
        self.postgres.query(&database_of(self.data.path()), statements)
    }

    fn number(&self, statement: &str) -> f64 {
        self.query(statement).parse().unwrap()
    }

    /// Returns the bytes of the write-ahead log, and the microseconds of the server's processor
    /// time, for each of `count` steps of some work.
    async fn cost_of(&self, count: usize, work: impl Future) -> [f64; 2] {
        let position = || self.number("SELECT pg_current_wal_insert_lsn() - '0/0'");
        let time_of = |id: &String| {
            let times = fs::read_to_string(format!("/proc/{id}/schedstat")).ok()?;
            times.split(' ').next()?.parse::<f64>().ok()
        };
        let start = position();
        let before = Vec::from_iter(self.postgres.process_ids().into_iter().map(|id| (time_of(&id), id)));
        work.await;
        let spent = |id: &String| {
            let before = before.iter().find(|(_, other)| other == id).and_then(|(time, _)| *time);
            Some(time_of(id)? - before.unwrap_or(0.0))
        };
        let nanoseconds: f64 = self.postgres.process_ids().iter().filter_map(spent).sum();
        [position() - start, nanoseconds / 1e3].map(|sum| sum / count as f64)
    }
}

/// Returns for each kill of a process how long the slowest pair takes for its next write.
async fn meet_again() -> Vec<f64> {
    let cluster = Cluster::new();
    let mut seconds = Vec::new();
    for round in 0..KILLS {
        let mut processes = Vec::from([(); 3].map(|()| cluster.start_process(false)));
        let port = |number: usize| processes[number].host.rsplit(':').next().unwrap().parse().unwrap();
        let balancer = Balancer::start([0, 1, 2].map(port));
        let open = |number| {
            let name = format!("pair {round} {number}");
            let options = Options::new(&name).secret(Secret::from_name(&name));
            let (node, store) = gossipstore_net::open(options.relays([balancer.url()])).unwrap();
            tokio::spawn(node.run());
            store
        };
        let pairs = Vec::from_iter((0..PAIRS).map(|number| [open(number), open(number)]));
        join_all(pairs.iter().map(|pair| pass_write(pair, "before"))).await;
        // Devices take a connection for stable after five seconds.
        tokio::time::sleep(Duration::from_secs(6)).await;
        assert!(processes[0].metric("circuits") > 0);
        let start = Instant::now();
        processes.remove(0);
        join_all(pairs.iter().map(|pair| pass_write(pair, "after"))).await;
        seconds.push(start.elapsed().as_secs_f64());
        join_all(pairs.iter().flatten().map(Handle::close)).await;
    }
    seconds
}

async fn pass_write([writer, reader]: &[Handle; 2], key: &str) {
    let mut events = reader.events();
    put(writer, key, vec![1]).await;
    while reader.get(key).await.unwrap().is_none() {
        tokio::time::timeout(TIMEOUT, events.next()).await.unwrap().unwrap();
    }
}

fn random_bytes(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    getrandom::fill(&mut bytes).unwrap();
    bytes
}

async fn until_saved(store: &Handle) {
    until(store, |status| {
        status.pending == 0 && status.mailboxes[0].state == MailboxState::Saved
    })
    .await;
}

/// Returns the PUTs that the bucket's server counts during some work.
async fn puts_of(work: impl Future) -> u64 {
    let host = env::var("GOSSIPSTORE_TEST_S3_METRICS").unwrap();
    let count = || sum_metric(&host, "SeaweedFS_s3_request_total", "type=\"PUT\"");
    let before = count();
    work.await;
    tokio::time::sleep(COUNT_DELAY).await;
    count() - before
}

/// Measures what real devices cost the database and the bucket.
async fn measure_devices() -> Value {
    let cluster = Cluster::new();
    let processes = [(); 3].map(|()| cluster.start_process(true));
    // Each edit is uploaded by itself, without the pause in which a device collects more.
    let edit = async |(store, mailboxes): &(Handle, Mailboxes), number: usize| {
        put(store, &format!("key {number}"), random_bytes(60)).await;
        mailboxes.flush().await;
        until_saved(store).await;
    };
    let mut figures = json!({});
    for (name, writers) in [("oneWriter", 1), ("twoWriters", 2)] {
        let stores = Vec::from_iter(
            processes[..writers]
                .iter()
                .map(|process| User::new(name).open_with_mailboxes(name, process)),
        );
        join_all(stores.iter().map(|(store, _)| until_saved(store))).await;
        let requests = || {
            processes
                .iter()
                .map(|process| process.metric("mailbox_requests"))
                .sum::<u64>()
        };
        let before = requests();
        let mut wal = 0.0;
        let puts = puts_of(async {
            let edits = async {
                for number in 0..EDITS {
                    edit(&stores[number % writers], number).await;
                }
            };
            [wal, _] = cluster.cost_of(EDITS, edits).await;
        });
        let puts = puts.await as f64 / EDITS as f64;
        figures[name] =
            json!({ "walBytes": wal, "puts": puts, "requests": (requests() - before) as f64 / EDITS as f64 });
        join_all(stores.iter().map(|(store, _)| store.close())).await;
    }

    let store = User::new("file").open("file", &processes[0]);
    until_saved(&store).await;
    figures["filePuts"] = puts_of(async {
        let mut writer = FileWriter::new(store.files()).unwrap();
        writer.write(&vec![0; FILE_BYTES]).await.unwrap();
        let reference = writer.finish().await.unwrap().encode("", "", 0);
        writer.keep();
        put(&store, "file", reference).await;
        until_saved(&store).await;
    })
    .await
    .into();
    store.close().await;

    let idle = device(0, &processes[0]).await;
    let before = processes[0].metric("mailbox_requests");
    tokio::time::sleep(POLL_PERIOD).await;
    let polls = (processes[0].metric("mailbox_requests") - before) as f64 / STORES_EACH as f64;
    figures["pollsPerStoreHour"] = (polls * 3_600.0 / POLL_PERIOD.as_secs_f64()).into();
    join_all(idle.iter().map(Handle::close)).await;
    figures
}

/// Measures single requests and the start, for each number of mailboxes.
async fn measure_sizes() -> Vec<Value> {
    let cluster = Cluster::new();
    let processes = [(); 3].map(|()| cluster.start_process(true));
    let http = NativeHttpClient::default();
    let mut probes = Vec::new();
    for number in 0..PROBES {
        probes.push(Probe::create(number, &http, &processes[number % 3]).await);
    }
    // Each process gets the log of each mailbox into its cache.
    for (probe, process) in probes
        .iter()
        .flat_map(|probe| processes.iter().map(move |process| (probe, process)))
    {
        probe.poll(&http, process).await;
    }
    let mut figures = Vec::new();
    for size in SIZES {
        fill(&cluster, size);
        let (mut polls, mut edits) = (Vec::new(), Vec::new());
        let poll_all = async {
            for (probe, process) in probes.iter().zip(processes.iter().cycle()) {
                let start = Instant::now();
                probe.poll(&http, process).await;
                polls.push(start.elapsed());
            }
        };
        let [_, poll_micros] = cluster.cost_of(PROBES, poll_all).await;
        // Each edit is then the first since a checkpoint, which writes whole pages to the log.
        let mut costs = [0.0; 2];
        for part in probes.chunks_mut(PROBES / 10) {
            cluster.query("CHECKPOINT");
            let edit_all = async {
                for (probe, process) in part.iter_mut().zip(processes.iter().cycle()) {
                    let start = Instant::now();
                    probe.edit(&http, process).await;
                    edits.push(start.elapsed());
                }
            };
            let cost = cluster.cost_of(PROBES, edit_all).await;
            costs = [costs[0] + cost[0], costs[1] + cost[1]];
        }
        let starts = (0..STARTS).map(|_| {
            let start = Instant::now();
            let _process = cluster.start_process(true);
            start.elapsed()
        });
        figures.push(json!({
            "mailboxes": size,
            "pollMillis": percentiles(polls),
            "editMillis": percentiles(edits),
            "startMillis": percentiles(starts.collect()),
            "pollMicros": poll_micros,
            "editMicros": costs[1],
            "coldWalBytes": costs[0],
            "searchMicros": time_searches(&cluster).await,
            "bytesPerMailbox": cluster.number("SELECT pg_database_size(current_database())") / size as f64,
        }));
    }
    figures
}

/// Adds copies of the probes' rows until there are so many mailboxes, each of its own subject.
fn fill(cluster: &Cluster, size: usize) {
    let rounds = (size - cluster.number("SELECT count(*) FROM mailboxes") as usize) / PROBES;
    cluster.query(&format!(
        "SET session_replication_role = replica;
        CREATE TEMPORARY TABLE copies AS
            SELECT name AS original, sha256(name || int8send({size} * 1000::bigint + round)) AS name
            FROM shares, generate_series(1, {rounds}) AS round WHERE subject LIKE 'user %';
        INSERT INTO mailboxes SELECT copies.name, version, bytes, due, index FROM copies JOIN mailboxes ON mailboxes.name = original;
        INSERT INTO objects SELECT copies.name, id, bytes FROM copies JOIN objects ON objects.name = original;
        INSERT INTO shares SELECT copies.name, md5(copies.name), bytes, true FROM copies JOIN shares ON shares.name = original"
    ));
    cluster.query("VACUUM ANALYZE");
    cluster.query("CHECKPOINT");
}

/// Returns the server's microseconds for a search in a store with two members.
async fn time_searches(cluster: &Cluster) -> f64 {
    let process = cluster.start_process(false);
    let [mut member, mut seeker] = [(); 2].map(|()| Client::new(&process.address));
    member.connect().await;
    member.register_default("store").await;
    seeker.connect().await;
    seeker.find("store").await;
    let searches = async {
        for _ in 0..PROBES {
            seeker.find("store").await;
        }
    };
    cluster.cost_of(PROBES, searches).await[1]
}

impl Probe {
    async fn create(number: usize, http: &NativeHttpClient, process: &Relay) -> Self {
        let name = format!("user {number}");
        let mut probe = Self {
            keys: Membership::of_owner(Secret::from_name(&name), "list").keys(),
            user: User::new(&name),
            newest: 0,
        };
        let join = probe.keys.join(None, probe.keys.identity());
        let offer = LogOffer {
            ids: Vec::new(),
            operations: join.bytes(),
        };
        probe
            .send(http, process, Action::List(ListQuery::default(), Some(offer)))
            .await;
        for bytes in [300, 2_000, 400] {
            probe.put(http, process, bytes, Vec::new()).await;
        }
        probe
    }

    /// Asks for the list, as a device that has all packs.
    async fn poll(&self, http: &NativeHttpClient, process: &Relay) {
        let known = [1, 2, self.newest].map(|id| PackName::of(PackId(id.to_be_bytes()), None));
        let query = ListQuery {
            known: known.into(),
            ..ListQuery::default()
        };
        self.send(http, process, Action::List(query, None)).await;
    }

    async fn edit(&mut self, http: &NativeHttpClient, process: &Relay) {
        self.put(http, process, 400, vec![PackId(self.newest.to_be_bytes())])
            .await;
    }

    async fn put(&mut self, http: &NativeHttpClient, process: &Relay, length: usize, replaces: Vec<PackId>) {
        self.newest += 1;
        let bytes = random_bytes(length + 250);
        let (summary, bytes) = bytes.split_at(250);
        let listing = Listing {
            parent: None,
            key_pack: None,
            replaces,
            summary: NewSummary::of(summary),
        };
        let part = Part {
            id: PackId(self.newest.to_be_bytes()),
            offset: 0,
            listing: Some(listing),
            bytes,
        };
        self.send(http, process, Action::Put(part)).await;
    }

    async fn send(&self, http: &NativeHttpClient, process: &Relay, action: Action<'_>) {
        let request = Request {
            access: AccessKey([1; 32]),
            store: self.keys.identity(),
            signer: self.keys.identity(),
            time: SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs(),
            action,
        };
        let body = with_token(Some(&self.user.jwt), request.encode(&self.keys.pair.signing));
        let url = format!("http://{}/mailbox", process.host);
        http.send(&url, Some(&body), Download::new(1 << 20)).await.unwrap();
    }
}
