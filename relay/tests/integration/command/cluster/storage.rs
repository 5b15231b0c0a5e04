//! Mailboxes in the database and the bucket: failures, cleanups, the start, and the import.

use std::{
    io::{Read as _, Write as _},
    net::{Shutdown, TcpListener, TcpStream},
    process::Command,
    sync::{Arc, Mutex},
    thread,
};

use gossipstore_core::mailbox::{Action, PackId};
use tempfile::TempDir;

use super::{
    Postgres, bucket_objects, device,
    parts::{eventually, with_clock},
    query, start, until_in_mailbox,
};
use crate::command::{
    ANY_PORT, RelayProcess,
    admission::{self, put, subjects, token},
    command, command_with_data,
    mailboxes::{Mailbox, get},
};

/// A connection to the bucket that fails after some messages, in either direction. So a request is
/// lost, or arrives and its answer is lost.
struct Outage {
    endpoint: String,
    plan: Arc<Mutex<Plan>>,
}

impl Outage {
    fn start() -> Self {
        let server = std::env::var("AWS_ENDPOINT")
            .expect("run `npm run gate -- cluster`")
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
        *self.plan.lock().unwrap() = Plan {
            passed,
            lost,
            refusal: None,
        };
    }

    /// Answers the downloads whose request contains `pattern` in place of the bucket.
    fn refuse(&self, pattern: &'static str, status: u16, body: &str) {
        self.refuse_method("GET ", pattern, status, body);
    }

    fn refuse_method(&self, method: &'static str, pattern: &'static str, status: u16, body: &str) {
        let length = body.len();
        let answer = format!("HTTP/1.1 {status} Refused\r\nContent-Length: {length}\r\n\r\n{body}");
        self.plan.lock().unwrap().refusal = Some((method, pattern, answer));
    }
}

/// How many more messages are passed on, and how many are lost after those.
#[derive(Default)]
struct Plan {
    passed: u128,
    lost: u128,
    refusal: Option<(&'static str, &'static str, String)>,
}

impl Plan {
    fn answer_to(&self, message: &[u8]) -> Option<String> {
        let (method, pattern, answer) = self.refusal.as_ref()?;
        let download = str::from_utf8(message.strip_prefix(method.as_bytes())?).ok()?;
        download.contains(pattern).then(|| answer.clone())
    }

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
        let answer = plan.lock().unwrap().answer_to(&buffer[..count]);
        if let Some(answer) = answer {
            let _ = from.write_all(answer.as_bytes());
        } else if plan.lock().unwrap().loses_next() || to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}

fn count_in_bucket(data: &TempDir) -> usize {
    bucket_objects(data).len()
}

/// Lets a process sweep while all clocks are so many days ahead. Calls must be two days apart, or
/// the relay would not trust its clock.
fn sweep_after(days: u64, data: &TempDir, postgres: &Postgres) {
    postgres.set_days_ahead(days);
    let clock = data.path().join("clock");
    std::fs::write(&clock, format!("+{days}d")).unwrap();
    let mut command = command_with_data(data.path(), &["--mailbox-days", "90"]);
    // The bucket would refuse a signature of that time.
    with_clock(&mut command, &clock).env("AWS_SKIP_SIGNATURE", "true");
    let relay = RelayProcess::spawn(&mut command);
    let due = "SELECT (SELECT count(*) FROM mailboxes WHERE due < now()) + (SELECT count(*) FROM garbage WHERE due < now() + interval '2 hours')";
    eventually(|| query(data, due) == "0");
    // This waits for the last commit.
    assert_eq!(relay.stop("-TERM").0, Some(0));
}

#[tokio::test]
async fn an_outage_of_the_bucket_at_any_point_loses_no_pack_and_leaves_no_object_behind() {
    let (data, outage) = (tempfile::tempdir().unwrap(), Outage::start());
    let postgres = Postgres::own_for(data.path());
    let relay = RelayProcess::spawn(command_with_data(data.path(), &["-q"]).env("AWS_ENDPOINT", &outage.endpoint));
    let mailbox = Mailbox::at(&relay, 1).await;
    let observer = RelayProcess::alone(data.path(), &["-q"]);
    let observed = Mailbox::at(&observer, 1).await;
    let mut outcomes = [0; 2];
    // One lost message makes the relay retry, and many make it give up.
    let plans = [1, u128::MAX]
        .into_iter()
        .flat_map(|lost| (0..16).map(move |passed| (passed, lost)));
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
    let listed = observed.list().await;
    drop((relay, observer));

    assert!(count_in_bucket(&data) > 20);
    (1..=10).for_each(|step| sweep_after(2 * step, &data, &postgres));
    let rows = query(
        &data,
        "SELECT (SELECT count(*) FROM objects), (SELECT count(*) FROM garbage)",
    );
    assert_eq!((count_in_bucket(&data), &*rows), (1, "1|0"));
    postgres.set_days_ahead(0);
    let relay = RelayProcess::alone(data.path(), &[]);
    assert_eq!(Mailbox::at(&relay, 1).await.list().await, listed);
}

#[tokio::test]
async fn only_the_code_for_a_missing_object_counts_as_its_loss() {
    let (data, outage) = (tempfile::tempdir().unwrap(), Outage::start());
    let relay = RelayProcess::spawn(command_with_data(data.path(), &["-q"]).env("AWS_ENDPOINT", &outage.endpoint));
    let mailbox = Mailbox::at(&relay, 1).await;
    mailbox.put(1, None, &[]).await.unwrap();
    for body in ["", "<h1>Not Found</h1>", "<Error><Code>NoSuchBucket</Code></Error>"] {
        outage.refuse("/", 404, body);
        let read = mailbox.send(get(PackId(1_u128.to_be_bytes()))).await;
        assert_eq!(read.map(|bytes| bytes.len()), Err(Some(500)), "{body}");
    }
    outage.set(0, 0);
    assert_eq!(mailbox.list().await, [1]);
}

#[test]
fn a_process_does_not_start_with_a_bucket_that_calls_a_missing_object_forbidden() {
    let (data, outage) = (tempfile::tempdir().unwrap(), Outage::start());
    outage.refuse("never-written", 403, "<Error><Code>AccessDenied</Code></Error>");
    let mut command = command_with_data(data.path(), &[]);
    assert_fails(command.env("AWS_ENDPOINT", &outage.endpoint), "grant s3:ListBucket");
}

#[tokio::test]
async fn a_mailbox_at_rest_is_left_alone_until_it_expires() {
    let data = tempfile::tempdir().unwrap();
    let postgres = Postgres::own_for(data.path());
    let relay = RelayProcess::with_data(data.path(), &[]);
    Mailbox::at(&relay, 1).await.put_whole(1, &[], &[1; 20_000], b"").await;
    drop(relay);
    let days_until_due = || {
        query(
            &data,
            "SELECT round(extract(epoch FROM due - now()) / 86400) FROM mailboxes",
        )
    };
    assert_eq!(days_until_due(), "1");
    sweep_after(2, &data, &postgres);
    assert_eq!((days_until_due(), count_in_bucket(&data)), ("30".into(), 1));
    for step in 2..=48 {
        sweep_after(2 * step, &data, &postgres);
    }
    let rows = "SELECT (SELECT count(*) FROM mailboxes), sum(mailboxes), sum(bytes) FROM totals";
    assert_eq!((&*query(&data, rows), count_in_bucket(&data)), ("0|0|0", 0));
}

#[tokio::test]
async fn processes_that_write_at_once_keep_all_that_each_acknowledges() {
    let (processes, _data) = start(&["-q"]);
    let upload = async |(process, first): (&RelayProcess, u128)| {
        let (mailbox, mut acknowledged) = (Mailbox::at(process, 1).await, Vec::new());
        for pack in first..first + 20 {
            acknowledged.extend(mailbox.put(pack, None, &[]).await.map(|()| pack));
        }
        acknowledged
    };
    let acknowledged = futures::future::join_all(processes.iter().zip([1, 21, 41]).map(upload)).await;
    let listed = Mailbox::at(&processes[0], 1).await.list().await;
    for packs in acknowledged {
        assert!(
            !packs.is_empty() && packs.iter().all(|pack| listed.contains(pack)),
            "{listed:?}"
        );
    }
}

#[tokio::test]
async fn quotas_hold_across_processes_and_for_the_first_request_after_a_start() {
    for limit in ["--max-subject-mib=1", "--max-mailboxes-mib=1"] {
        let (relay, data) = admission::start(&[limit]);
        let mut stored = 0;
        for (access, process) in (1..=60).zip(relay.processes().cycle()) {
            if let Ok(mailbox) = Mailbox::with_token(process, access, Some(&token("ann"))).await {
                stored += usize::from(mailbox.put(1, None, &[]).await.is_ok());
            }
        }
        // Each takes 68 KiB.
        assert_eq!(stored, 15, "{limit}");
        drop(relay);
        let relay = RelayProcess::alone(data.path(), &[&admission::ARGUMENTS[..], &[limit]].concat());
        let mailbox = Mailbox::with_token(&relay, 1, Some(&token("ann"))).await.unwrap();
        assert_eq!(mailbox.put(2, None, &[]).await, Err(Some(507)), "{limit}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_traffic_at_one_process_counts_at_the_others() {
    let (relay, _data) = admission::start(&["--max-subject-mib-per-day=2"]);
    let [busy, idle] = [0, 1].map(|number| &relay.siblings[number]);
    let traffic_at = |process| subjects(process, "GET", "?subject=ann")[0]["trafficBytes"].as_u64();
    let mailbox = Mailbox::with_token(busy, 1, Some(&token("ann"))).await.unwrap();
    while mailbox.send(Action::Notice(Vec::new())).await != Err(Some(429)) {}
    eventually(|| traffic_at(idle) > Some(2_000_000));
    // Its own bucket would last for 500 such requests.
    let mut requests = 0;
    while Mailbox::with_token(idle, 1, Some(&token("ann"))).await.err() != Some(Some(429)) {
        tokio::time::sleep(std::time::Duration::from_millis(250)).await;
        requests += 1;
        assert!(requests < 200);
    }
}

#[tokio::test]
#[expect(clippy::await_holding_lock, reason = "the lock makes the bucket hang")]
async fn short_edits_go_on_while_many_uploads_wait_for_a_hanging_bucket() {
    let (data, outage) = (tempfile::tempdir().unwrap(), Outage::start());
    let relay = RelayProcess::spawn(command_with_data(data.path(), &["-q"]).env("AWS_ENDPOINT", &outage.endpoint));
    let mailboxes = futures::future::join_all((0..=70).map(|access| Mailbox::at(&relay, access))).await;
    let _hanging = outage.plan.lock().unwrap();
    let uploads = mailboxes[1..].iter().map(|mailbox| Box::pin(mailbox.put(1, None, &[])));
    // The others fail only after their timeout, and with another status.
    let (first, _, _waiting) = futures::future::select_all(uploads).await;
    assert_eq!(first, Err(Some(503)));
    mailboxes[0].put_whole(1, &[], b"pack", b"").await;
}

#[track_caller]
pub(super) fn assert_fails(command: &mut Command, reason: &str) {
    let output = command.output().unwrap();
    let log = String::from_utf8(output.stderr).unwrap();
    assert!(
        output.status.code() == Some(2) && log.contains(reason) && !log.contains("hunter2"),
        "{log}"
    );
}

#[test]
fn a_process_with_a_wrong_setting_does_not_start_and_names_the_remedy() {
    let ([relay, ..], data) = start(&[]);
    let with = |arguments: &[&str]| command_with_data(data.path(), arguments);
    let key = data.path().join("other.key");
    let identity = format!("--identity={}", key.display());
    assert_fails(&mut with(&[&identity]), "a cluster never generates one");
    assert!(!key.exists());
    gossipstore_relay::Identity::load_or_create(&key).unwrap();
    assert_fails(&mut with(&[&identity]), relay.identity());
    for (argument, reason) in [
        (
            "--database=postgresql://relay:hunter2@127.0.0.1:1/relay",
            "check --database",
        ),
        (
            "--database=postgresql://relay:hunter2@127.0.0.1/relay?no=such",
            "the option no;",
        ),
        (
            "--database='postgresql://relay:hunter2@db/relay?sslmode=require'",
            "stray quotes",
        ),
        (
            "--database=postgresql://relay:hunter2@db/relay?sslrootcert=missing.pem",
            "missing.pem",
        ),
        ("--bucket=s3://test/another", "not that of this database"),
        ("--listen-cluster=0.0.0.0:9092", "the other processes dial this address"),
    ] {
        assert_fails(&mut with(&[argument]), reason);
    }
    let domain = ["--domain=relay.example.org", "--external=wss://relay.example.org"];
    assert_fails(&mut with(&domain), "let the load balancer end TLS");
    assert_fails(
        with(&[]).env_remove("GOSSIPSTORE_RELAY_LISTEN_CLUSTER"),
        "--listen-cluster",
    );
    assert_fails(with(&[]).env("AWS_ENDPOINT", "http://127.0.0.1:1"), "AWS_ENDPOINT_URL");
    assert_fails(
        with(&[]).env("AWS_SECRET_ACCESS_KEY", "hunter2"),
        "AWS_SECRET_ACCESS_KEY",
    );
}

#[test]
fn a_process_with_another_database_than_the_buckets_does_not_start() {
    let ([_relay, ..], data) = start(&[]);
    let staging = tempfile::tempdir().unwrap();
    let [(_, url), ..] = super::settings(&Postgres::shared(), staging.path());
    let mut command = command_with_data(data.path(), &[&format!("--database={url}")]);
    for _ in 0..2 {
        assert_fails(&mut command, "the bucket belongs to another database");
    }
    // The bucket of an earlier release does not name its database.
    let [_, (_, bucket), _] = super::settings(&Postgres::shared(), data.path());
    super::send_to_bucket(
        "DELETE",
        &format!("{}/database", bucket.replace("s3:/", "/buckets")),
        &[],
    );
    let clock = data.path().join("clock");
    std::fs::write(&clock, "+5m").unwrap();
    assert_fails(
        with_clock(&mut command, &clock),
        "the bucket belongs to another database",
    );
    RelayProcess::alone(data.path(), &[]);
}

#[test]
fn a_start_writes_no_object_that_an_earlier_one_has_written() {
    let (data, outage) = (tempfile::tempdir().unwrap(), Outage::start());
    RelayProcess::alone(data.path(), &[]);
    // R2 takes one write a second to a key (developers.cloudflare.com/r2/platform/limits).
    outage.refuse_method("PUT ", "/database", 429, "");
    RelayProcess::spawn(command_with_data(data.path(), &[]).env("AWS_ENDPOINT", &outage.endpoint));
}

#[tokio::test]
#[expect(clippy::await_holding_lock, reason = "the lock makes the bucket hang")]
async fn a_process_that_waits_for_its_bucket_does_not_hold_up_the_start_of_another() {
    let (data, outage) = (tempfile::tempdir().unwrap(), Outage::start());
    let hanging = outage.plan.lock().unwrap();
    let mut waiting = command_with_data(data.path(), &[]);
    let mut waiting = waiting.env("AWS_ENDPOINT", &outage.endpoint).spawn().unwrap();
    eventually(|| query(&data, "SELECT to_regclass('relay')") == "relay");
    let relay = RelayProcess::alone(data.path(), &[]);
    Mailbox::at(&relay, 1).await.put(1, None, &[]).await.unwrap();
    assert_eq!(waiting.try_wait().unwrap(), None);
    waiting.kill().unwrap();
    waiting.wait().unwrap();
    drop(hanging);
}

#[tokio::test]
async fn processes_start_together_on_an_empty_database_and_on_the_tables_of_a_later_release() {
    let data = tempfile::tempdir().unwrap();
    let mut commands = [(); 3].map(|()| command_with_data(data.path(), &[]));
    thread::scope(|scope| {
        commands
            .iter_mut()
            .for_each(|command| _ = scope.spawn(|| RelayProcess::spawn(command)))
    });
    query(
        &data,
        "INSERT INTO migrations SELECT max(number) + 1 FROM migrations; ALTER TABLE mailboxes ADD later text; ALTER TABLE objects ADD later text; ALTER TABLE shares ADD later text",
    );
    let relay = RelayProcess::alone(data.path(), &admission::ARGUMENTS);
    let mailbox = Mailbox::with_token(&relay, 1, Some(&token("ann"))).await.unwrap();
    mailbox.put(1, None, &[]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_import_continues_and_the_cluster_serves_the_mailboxes_of_the_folder() {
    let (data, outage) = (tempfile::tempdir().unwrap(), Outage::start());
    let single = |more| {
        RelayProcess::spawn(
            command(&ANY_PORT)
                .args::<&[&str], _>(more)
                .arg("--data")
                .arg(data.path()),
        )
    };
    let relay = single(&[]);
    let store = device(&relay.address, "store");
    put(&store, "key").await;
    until_in_mailbox(&store).await;
    store.close().await;
    drop(relay);
    let relay = single(&admission::ARGUMENTS);
    for access in 1..=20 {
        let mailbox = Mailbox::with_token(&relay, access, Some(&token("ann"))).await.unwrap();
        mailbox.put(access.into(), None, &[]).await.unwrap();
    }
    let stored =
        |relay| ["storedBytes", "mailboxes"].map(|field| subjects(relay, "GET", "?subject=ann")[0][field].clone());
    let before = stored(&relay);
    let import = || command_with_data(data.path(), &["--import"]);
    assert_fails(&mut import(), "another relay uses this folder");
    let size = |relay: &RelayProcess| {
        let metrics = relay.get("/metrics", "");
        metrics
            .lines()
            .find(|line| line.starts_with("gossipstore_relay_mailbox_bytes"))
            .unwrap()
            .to_owned()
    };
    let size_before = size(&relay);
    relay.signal("-KILL");

    outage.set(30, u128::MAX);
    assert_fails(import().env("AWS_ENDPOINT", &outage.endpoint), "mailbox ");
    assert_fails(&mut command_with_data(data.path(), &[]), "an import has not finished");
    // This stands for a mailbox that the relay has deleted since.
    query(&data, "INSERT INTO mailboxes VALUES (sha256(''), 0, 4096, now(), '')");
    let output = import().output().unwrap();
    assert!(
        output.status.success() && output.stdout.starts_with(b"imported 21 mailboxes"),
        "{output:?}"
    );
    assert_fails(&mut import(), "has mailboxes already");

    let cluster = RelayProcess::with_data(data.path(), &admission::ARGUMENTS);
    assert_eq!(stored(&cluster), before);
    cluster.until("/metrics", &size_before);
    for access in 1..=20 {
        let mailbox = Mailbox::with_token(&cluster, access, Some(&token("ann")))
            .await
            .unwrap();
        assert_eq!(mailbox.list().await, [u128::from(access)]);
    }
    let open = RelayProcess::alone(data.path(), &[]);
    let store = device(&open.address, "store");
    until_in_mailbox(&store).await;
    assert!(store.get("key").await.unwrap().is_some());
}
