//! A relay on a bucket: its requests, and the writes that survive when it is killed.

use std::{env, path::Path, time::Duration};

use futures::future::join_all;
use gossipstore_net::{FileWriter, Handle, MailboxState};
use serde_json::{Value, json};

use crate::{POLL_PERIOD, Relay, STORES_EACH, TOKEN_SECRET, User, device, put, sum_metric, until};

const WRITERS: usize = 20;
const FILE_BYTES: usize = 10 * 1024 * 1024;

/// The bucket's server counts a request only after its answer.
const COUNT_DELAY: Duration = Duration::from_millis(500);

/// Returns the figures. The variables of `scripts/s3.mjs` name the bucket.
pub(crate) async fn measure() -> Value {
    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("relay.key");
    let relay = start_relay(&key);
    let requests = count_requests(&relay).await;
    let polls = count_polls(&relay).await;
    let acknowledged = write_until_killed(relay).await;
    let lost = count_lost(&acknowledged, &start_relay(&key)).await;
    json!({
        "requests": requests,
        "getsPerStoreHour": polls,
        "acknowledged": acknowledged.iter().sum::<usize>(),
        "lost": lost,
    })
}

/// Starts a relay that has nothing but its key.
fn start_relay(key: &Path) -> Relay {
    let storage = env::var("GOSSIPSTORE_TEST_STORAGE").expect("run `npm run bench -- bucket`");
    let mut arguments = vec!["--no-stun", "--token-audience=relay", "--token-secret", TOKEN_SECRET];
    arguments.extend(["--identity", key.to_str().unwrap(), "--storage", &storage]);
    Relay::start_with(&arguments)
}

async fn until_saved(store: &Handle) {
    until(store, |status| {
        status.pending == 0 && status.mailboxes[0].state == MailboxState::Saved
    })
    .await;
}

/// Returns the GETs and PUTs that the bucket's server counts during some work.
async fn requests_of(work: impl Future) -> [u64; 2] {
    let host = env::var("GOSSIPSTORE_TEST_S3_METRICS").unwrap();
    let count =
        || ["GET", "PUT"].map(|kind| sum_metric(&host, "SeaweedFS_s3_request_total", &format!("type=\"{kind}\"")));
    let before = count();
    work.await;
    tokio::time::sleep(COUNT_DELAY).await;
    let after = count();
    [after[0] - before[0], after[1] - before[1]]
}

/// Counts the requests of single actions.
async fn count_requests(relay: &Relay) -> Value {
    let open = || User::new("counted").open("counted", relay);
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

/// Returns the GETs an hour that one store of an idle device causes.
async fn count_polls(relay: &Relay) -> f64 {
    let stores = device(0, relay).await;
    let [gets, _] = requests_of(tokio::time::sleep(POLL_PERIOD)).await;
    join_all(stores.iter().map(Handle::close)).await;
    gets as f64 / STORES_EACH as f64 * 3_600.0 / POLL_PERIOD.as_secs_f64()
}

/// Kills a relay while devices write. Returns for each the number of acknowledged writes.
async fn write_until_killed(relay: Relay) -> Vec<usize> {
    let stores = Vec::from_iter((0..WRITERS).map(|number| writer(number, &relay)));
    join_all(stores.iter().map(until_saved)).await;
    let mut acknowledged = vec![0; WRITERS];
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

fn writer(number: usize, relay: &Relay) -> Handle {
    let name = format!("writer {number}");
    User::new(&name).open(&name, relay)
}

/// Returns how many acknowledged writes a new device does not find.
async fn count_lost(acknowledged: &[usize], replacement: &Relay) -> usize {
    let mut lost = 0;
    for (number, count) in acknowledged.iter().enumerate() {
        let store = writer(number, replacement);
        until_saved(&store).await;
        for write in 0..*count {
            let value = store.get(&write.to_string()).await.unwrap();
            lost += usize::from(value.as_deref() != Some(&[write as u8; 100]));
        }
    }
    lost
}
