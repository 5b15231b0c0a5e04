//! Faults that only a bucket has. `npm run gate -- s3` starts a server for these tests.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use tempfile::TempDir;

use super::{RelayProcess, command_with_data, mailboxes::Mailbox};

/// A connection to the bucket that fails after some messages, in either direction. So a request is
/// lost, or arrives and its answer is lost.
struct Outage {
    endpoint: String,
    plan: Arc<Mutex<Plan>>,
}

impl Outage {
    fn start() -> Self {
        let server = std::env::var("AWS_ENDPOINT")
            .expect("run `npm run gate -- s3`")
            .replace("http://", "");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let outage = Self {
            endpoint: format!("http://{}", listener.local_addr().unwrap()),
            plan: Arc::default(),
        };
        let plan = Arc::clone(&outage.plan);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let server = TcpStream::connect(&server).unwrap();
                for (from, to) in [(&client, &server), (&server, &client)] {
                    from.set_nodelay(true).unwrap();
                    let (from, to, plan) = (from.try_clone().unwrap(), to.try_clone().unwrap(), Arc::clone(&plan));
                    thread::spawn(move || forward(from, to, &plan));
                }
            }
        });
        outage
    }

    fn set(&self, passed: u128, lost: u128) {
        *self.plan.lock().unwrap() = Plan { passed, lost };
    }
}

/// How many more messages are passed on, and how many are lost after those.
#[derive(Default)]
struct Plan {
    passed: u128,
    lost: u128,
}

impl Plan {
    fn loses_next(&mut self) -> bool {
        let is_lost = self.passed == 0 && self.lost > 0;
        self.passed = self.passed.saturating_sub(1);
        self.lost -= u128::from(is_lost);
        is_lost
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream, plan: &Mutex<Plan>) {
    let mut buffer = vec![0; 1 << 20];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        if plan.lock().unwrap().loses_next() || to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}

/// Returns the folder of a new machine that has only the key of another relay.
fn machine_with_key_of(other: &TempDir) -> TempDir {
    let data = tempfile::tempdir().unwrap();
    fs::copy(other.path().join("relay.key"), data.path().join("relay.key")).unwrap();
    data
}

#[tokio::test]
async fn a_new_machine_with_the_key_takes_over() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &[]);
    Mailbox::at(&relay, 1).await.put(1, None, &[]).await.unwrap();
    drop(relay);
    let replacement = machine_with_key_of(&data);
    assert!(!data.path().join("mailboxes").exists());
    drop(data);
    let relay = RelayProcess::with_data(replacement.path(), &[]);
    assert_eq!(Mailbox::at(&relay, 1).await.list().await, [1]);
}

#[tokio::test]
async fn an_outage_at_any_point_loses_no_acknowledged_pack() {
    let (data, outage) = (tempfile::tempdir().unwrap(), Outage::start());
    let relay = RelayProcess::spawn(command_with_data(data.path(), &["-q"]).env("AWS_ENDPOINT", &outage.endpoint));
    let mailbox = Mailbox::at(&relay, 1).await;
    let observer_data = machine_with_key_of(&data);
    let observer = RelayProcess::with_data(observer_data.path(), &["-q"]);
    let observed = Mailbox::at(&observer, 1).await;
    let mut outcomes = [0; 2];
    // One lost message makes the relay retry, and many make it give up.
    let plans = [1, u128::MAX]
        .into_iter()
        .flat_map(|lost| (0..30).map(move |passed| (passed, lost)));
    for (pack, (passed, lost)) in (1..).zip(plans) {
        let listed = observed.list().await;
        outage.set(passed, lost);
        let is_acknowledged = mailbox.put(pack, None, &listed).await.is_ok();
        outage.set(0, 0);
        outcomes[usize::from(is_acknowledged)] += 1;
        // `list` also checks the bytes of each pack.
        let now = observed.list().await;
        assert!(
            now == [pack] || !is_acknowledged && now == listed,
            "pack {pack}: {now:?}"
        );
    }
    assert!(outcomes[0] > 0 && outcomes[1] > 0, "{outcomes:?}");
}

#[tokio::test]
async fn two_relays_on_one_prefix_keep_all_that_either_acknowledges() {
    let data = tempfile::tempdir().unwrap();
    let first = RelayProcess::with_data(data.path(), &["-q"]);
    let second_data = machine_with_key_of(&data);
    let second = RelayProcess::with_data(second_data.path(), &["-q"]);
    let mailboxes = [Mailbox::at(&first, 1).await, Mailbox::at(&second, 1).await];
    let upload = async |mailbox: &Mailbox, packs: std::ops::Range<u128>| {
        let mut acknowledged = Vec::new();
        for pack in packs {
            acknowledged.extend(mailbox.put(pack, None, &[]).await.map(|()| pack));
        }
        acknowledged
    };
    let (one, other) = tokio::join!(upload(&mailboxes[0], 1..25), upload(&mailboxes[1], 25..50));
    assert!(!one.is_empty() && !other.is_empty());
    for mailbox in &mailboxes {
        let listed = mailbox.list().await;
        assert!(one.iter().chain(&other).all(|pack| listed.contains(pack)), "{listed:?}");
    }
    mailboxes[0].erase().await;
    assert_eq!(mailboxes[1].list().await.len(), 0);
}

#[test]
fn an_unreachable_or_missing_bucket_stops_the_start_and_is_named() {
    let data = tempfile::tempdir().unwrap();
    for (variable, value) in [
        ("AWS_ENDPOINT", "http://127.0.0.1:1"),
        ("AWS_SECRET_ACCESS_KEY", "a wrong secret"),
    ] {
        let output = command_with_data(data.path(), &[])
            .env(variable, value)
            .output()
            .unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(
            output.status.code() == Some(2) && log.contains("s3://") && !log.contains("a wrong secret"),
            "{log}"
        );
    }
}
