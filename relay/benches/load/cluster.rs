//! Three relays as a cluster on one bucket. One is killed under load, and one is added.
//!
//! Beside the devices with many stores, two kinds of members check the promises. Those of a *pair*
//! know different relays. A *sole writer* uses only the relay that is killed, and never comes back.

use std::{
    env,
    net::TcpListener,
    path::Path,
    time::{Duration, Instant},
};

use futures::{StreamExt as _, future::join_all, stream};
use gossipstore_core::id::PresenceId;
use gossipstore_net::{FileWriter, Handle, MailboxState, Status, mailbox::Referrals};
use serde_json::{Value, json};

use crate::{DIVISOR, POLL_PERIOD, Relay, STORES_EACH, TOKEN_SECRET, User, device, put, sum_metric, until};

const PAIRS: usize = 20;
const SOLE_WRITERS: usize = 20;
/// How many stores of the devices a newcomer reads through the added relay.
const SAMPLED_STORES: usize = 100 / DIVISOR;
const FILE_BYTES: usize = 10 * 1024 * 1024;

/// Longer than the ten minutes after which a member asks the cluster again.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30 * 60);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the figures. The variables of `scripts/s3.mjs` name the bucket.
pub(crate) async fn measure(device_count: usize) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let mut peers = Vec::new();
    let mut start = |key: &str| start_relay(&folder.path().join(key), &mut peers);
    let relays = ["a", "b", "c"].map(&mut start);
    time_until(|| relays.iter().all(|relay| relay.metric("cluster_peers") == 2)).await;
    let requests = count_requests(&relays[0]).await;

    let open = |number| {
        device(
            number,
            vec![&relays[number % 3], &relays[(number + 1) % 3]],
            referrals(),
        )
    };
    let devices = stream::iter(0..device_count).map(open).buffer_unordered(4);
    let stores: Vec<Handle> = devices.concat().await;
    time_until(|| stores.iter().all(|store| copies(&store.status(), "") >= 2)).await;
    let idle = measure_idle(&relays, stores.len()).await;

    let [killed, second, third] = relays;
    let dead = killed.url();
    let pairs = join_all((0..PAIRS).map(|number| pair(number, [&killed, [&second, &third][number % 2]]))).await;
    let acknowledged = write_until_killed(killed).await;
    let killed_at = Instant::now();
    join_all(pairs.iter().map(meet_again)).await;
    let meeting_time = killed_at.elapsed();
    time_until(|| stores.iter().all(|store| copies(&store.status(), &dead) >= 2)).await;
    let copying_time = killed_at.elapsed();

    let added = start("d");
    let joining_time = time_until(|| added.metric("cluster_peers") >= 2).await;
    let unread = count_unread(&stores, device_count, &added).await;
    let lost = count_lost(&acknowledged, &start("a")).await;
    json!({
        "requests": requests,
        "idle": idle,
        "survivorMegabytes": second.megabytes().max(third.megabytes()),
        "refusals": second.metric("refusals") + third.metric("refusals"),
        "meetingSeconds": meeting_time.as_secs_f64(),
        "copyingSeconds": copying_time.as_secs_f64(),
        "joiningSeconds": joining_time.as_secs_f64(),
        "unread": unread,
        "acknowledged": acknowledged.iter().sum::<usize>(),
        "lost": lost,
    })
}

/// Starts a relay that has nothing but its key, and adds its address to `peers`.
fn start_relay(key: &Path, peers: &mut Vec<String>) -> Relay {
    let address = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .to_string();
    let storage = env::var("GOSSIPSTORE_TEST_STORAGE").expect("run `npm run bench -- cluster`");
    let mut arguments = vec!["--no-stun", "--token-audience=relay", "--token-secret", TOKEN_SECRET];
    arguments.extend(["--identity", key.to_str().unwrap(), "--storage", &storage]);
    arguments.extend([
        "--cluster-secret=the secret of the cluster in this bench",
        "--listen-cluster",
        &address,
    ]);
    arguments.extend(peers.iter().flat_map(|peer| ["--peer", peer]));
    let relay = Relay::start_with(&arguments);
    peers.push(address);
    relay
}

fn referrals() -> Referrals {
    Referrals::new(["127.0.0.1"])
}

/// Returns the number of complete mailboxes, except at the relay `dead`.
fn copies(status: &Status, dead: &str) -> usize {
    let running = status.mailboxes.iter().filter(|copy| copy.relay != dead);
    running.filter(|copy| copy.state == MailboxState::Saved).count()
}

async fn until_saved(store: &Handle) {
    until(store, |status| status.pending == 0 && copies(status, "") > 0).await;
}

async fn time_until(condition: impl Fn() -> bool) -> Duration {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < RECOVERY_TIMEOUT, "the cluster does not recover");
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    start.elapsed()
}

/// Returns the GETs and PUTs that the bucket's server counts during some work.
async fn requests_of(work: impl Future) -> [u64; 2] {
    let host = env::var("GOSSIPSTORE_TEST_S3_METRICS").unwrap();
    let count =
        || ["GET", "PUT"].map(|kind| sum_metric(&host, "SeaweedFS_s3_request_total", &format!("type=\"{kind}\"")));
    let before = count();
    work.await;
    // The server counts a request after its answer.
    tokio::time::sleep(CHECK_INTERVAL).await;
    let after = count();
    [after[0] - before[0], after[1] - before[1]]
}

/// Counts the requests of single actions at one relay.
async fn count_requests(relay: &Relay) -> Value {
    let open = || User::new("counted").open("counted", &[relay], Referrals::default());
    let store = open();
    let write = async |byte| {
        put(&store, "key", vec![byte; 100]).await;
        until_saved(&store).await;
    };
    let creation = requests_of(write(1)).await;
    let small_write = requests_of(write(2)).await;
    let opening = requests_of(async {
        let other = open();
        until_saved(&other).await;
        other.close().await;
    })
    .await;
    let file = requests_of(async {
        let mut writer = FileWriter::new(store.files()).unwrap();
        writer.write(&vec![0; FILE_BYTES]).await.unwrap();
        let reference = writer.finish().await.unwrap().encode("", "", 0);
        writer.keep();
        put(&store, "file", reference).await;
        until_saved(&store).await;
    })
    .await;
    store.close().await;
    json!({ "creation": creation, "smallWrite": small_write, "opening": opening, "file": file })
}

async fn measure_idle(relays: &[Relay], store_count: usize) -> Value {
    let ticks = || relays.iter().map(Relay::ticks).sum::<f64>();
    let before = ticks();
    let [gets, _] = requests_of(tokio::time::sleep(POLL_PERIOD)).await;
    let seconds = POLL_PERIOD.as_secs_f64();
    json!({
        "megabytes": relays.iter().map(Relay::megabytes).max(),
        "processorPercent": (ticks() - before) / seconds / relays.len() as f64,
        "copies": relays.iter().map(|relay| relay.metric("mailboxes")).sum::<u64>() as f64 / store_count as f64,
        "getsPerStoreHour": gets as f64 / store_count as f64 * 3_600.0 / seconds,
    })
}

/// Opens one store at two relays, and waits until its members have met.
async fn pair(number: usize, relays: [&Relay; 2]) -> [Handle; 2] {
    let name = format!("pair {number}");
    let members = relays.map(|relay| User::new(&name).open(&name, &[relay], referrals()));
    for member in &members {
        until(member, |status| !status.peers.is_empty() && copies(status, "") >= 2).await;
    }
    members
}

/// Waits for a new presence, which only a link carries, and no mailbox.
async fn meet_again([one, other]: &[Handle; 2]) {
    let id = PresenceId(1);
    one.set_presence(id, Some(vec![1].into())).unwrap();
    time_until(|| other.presences(0).present.contains(&id)).await;
}

/// Kills a relay while the sole writers write. Returns for each the number of acknowledged writes.
async fn write_until_killed(relay: Relay) -> Vec<usize> {
    let stores = Vec::from_iter((0..SOLE_WRITERS).map(|number| sole_writer(number, &relay)));
    join_all(stores.iter().map(until_saved)).await;
    let mut acknowledged = vec![0; SOLE_WRITERS];
    let write = async |(store, count): (&Handle, &mut usize)| {
        while *count < 10 {
            put(store, &count.to_string(), vec![*count as u8; 100]).await;
            until_saved(store).await;
            *count += 1;
        }
    };
    // The first writer that finishes leaves the others in the middle of a write.
    futures::future::select_all(stores.iter().zip(&mut acknowledged).map(write).map(Box::pin)).await;
    drop(relay);
    stores.iter().for_each(|store| store.set_disconnected(true));
    acknowledged
}

fn sole_writer(number: usize, relay: &Relay) -> Handle {
    let name = format!("sole writer {number}");
    User::new(&name).open(&name, &[relay], Referrals::default())
}

/// Returns how many acknowledged writes a new device does not find.
async fn count_lost(acknowledged: &[usize], replacement: &Relay) -> usize {
    let mut lost = 0;
    for (number, count) in acknowledged.iter().enumerate() {
        let store = sole_writer(number, replacement);
        until_saved(&store).await;
        for write in 0..*count {
            let value = store.get(&write.to_string()).await.unwrap();
            lost += usize::from(value.as_deref() != Some(&[write as u8; 100]));
        }
    }
    lost
}

/// Returns how many stores a device that knows only one relay cannot read, while nobody is online.
async fn count_unread(stores: &[Handle], device_count: usize, relay: &Relay) -> usize {
    stores.iter().for_each(|store| store.set_disconnected(true));
    let read = async |sample| {
        let name = format!("{}/{}", sample * device_count / SAMPLED_STORES, sample % STORES_EACH);
        let store = User::new(&name).open(&name, &[relay], referrals());
        until(&store, |status| copies(status, "") >= status.mailboxes.len().max(2)).await;
        usize::from(store.get("key").await.unwrap().as_deref() != Some(&[1; 100]))
    };
    let unread: Vec<_> = stream::iter(0..SAMPLED_STORES).map(read).buffered(8).collect().await;
    unread.iter().sum()
}
