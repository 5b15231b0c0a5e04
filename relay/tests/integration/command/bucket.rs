//! Faults that only a bucket has. `npm run gate -- s3` starts a server for these tests.

use std::{
    fs,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use gossipstore_core::{replica::Write, testing::noise};
use gossipstore_net::{FileWriter, Handle, MailboxState, Options, Secret, mailbox::NativeHttpClient};
use tempfile::TempDir;

use super::{
    RelayProcess,
    admission::{put, until},
    command_with_data,
    mailboxes::Mailbox,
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

/// Returns the folder of a new machine that has only the key and the settings of another relay.
fn machine_with_key_of(other: &TempDir) -> TempDir {
    let data = tempfile::tempdir().unwrap();
    for file in ["relay.key", "prefix"] {
        fs::copy(other.path().join(file), data.path().join(file)).unwrap();
    }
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

/// Starts a proxy that gives each request to the next of these ports that accepts it.
fn round_robin(ports: Arc<Mutex<[u16; 3]>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("ws://{}", listener.local_addr().unwrap());
    let pass_on = |client: TcpStream, mut server: TcpStream| -> io::Result<()> {
        let mut request = BufReader::new(client.try_clone()?);
        let mut head = String::new();
        while request.read_line(&mut head)? > 2 {}
        // The next request then needs a new connection.
        if !head.contains("websocket") {
            head = head.replacen("\r\n", "\r\nConnection: close\r\n", 1);
        }
        server.write_all(head.as_bytes())?;
        let mut upstream = server.try_clone()?;
        thread::spawn(move || io::copy(&mut request, &mut upstream));
        let _ = io::copy(&mut server, &mut &client);
        client.shutdown(Shutdown::Both)
    };
    thread::spawn(move || {
        for (turn, client) in listener.incoming().flatten().enumerate() {
            let ports = *ports.lock().unwrap();
            let server = (turn..turn + 3).find_map(|at| TcpStream::connect(("127.0.0.1", ports[at % 3])).ok());
            thread::spawn(move || server.map(|server| pass_on(client, server)));
        }
    });
    url
}

fn device(url: &str, store: &str) -> Handle {
    let options = Options::new(store).secret(Secret::from_name(store)).relays([url]);
    let (node, store) = gossipstore_net::open(options).unwrap();
    tokio::spawn(node.run());
    tokio::spawn(store.mailboxes(NativeHttpClient::default()).run());
    store
}

async fn until_in_mailbox(store: &Handle) {
    until(store, |status| {
        status.pending == 0
            && status
                .mailboxes
                .first()
                .is_some_and(|mailbox| mailbox.state == MailboxState::Saved)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_processes_behind_a_round_robin_proxy_save_a_long_file_and_survive_kills() {
    const STORES: usize = 4;
    let first = tempfile::tempdir().unwrap();
    drop(RelayProcess::with_data(first.path(), &["-q"]));
    let machines = [machine_with_key_of(&first), machine_with_key_of(&first), first];
    let start = |machine: usize| RelayProcess::with_data(machines[machine].path(), &["-q"]);
    let mut processes = [0, 1, 2].map(start);
    let ports = Arc::new(Mutex::new(processes.each_ref().map(RelayProcess::port)));
    let url = round_robin(Arc::clone(&ports));
    let stores = Vec::from_iter((0..STORES).map(|number| device(&url, &number.to_string())));

    let bytes = noise("file", 12_000_000);
    let mut writer = FileWriter::new(stores[0].files()).unwrap();
    writer.write(&bytes).await.unwrap();
    let file = writer.finish().await.unwrap();
    writer.keep();
    let reference = Write::Put {
        key: "file".into(),
        value: file.encode("", "", 0).into(),
        context: None,
    };
    stores[0].transact(vec![reference]).await.unwrap();
    until_in_mailbox(&stores[0]).await;
    for process in &processes {
        assert!(process.get("/metrics", "").contains(r#"{kind="write",status="200"}"#));
    }

    // Each store writes all the time. A process is killed after every third write of the first.
    let mut saved = [0; STORES];
    let (progress, mut rounds) = tokio::sync::mpsc::unbounded_channel();
    let write = async |(number, count): (usize, &mut usize)| loop {
        put(&stores[number], &count.to_string()).await;
        until_in_mailbox(&stores[number]).await;
        *count += 1;
        if number == 0 && count.is_multiple_of(3) {
            progress.send(()).unwrap();
        }
    };
    let kill = async {
        for machine in [0, 1, 2, 0] {
            rounds.recv().await;
            processes[machine].signal("-KILL");
            rounds.recv().await;
            processes[machine] = start(machine);
            ports.lock().unwrap()[machine] = processes[machine].port();
        }
    };
    tokio::select! {
        _ = futures::future::join_all(saved.iter_mut().enumerate().map(write)) => {}
        () = kill => {}
    }
    for process in &processes {
        assert!(process.get("/metrics", "").contains("damaged_mailboxes_total 0\n"));
        process.signal("-KILL");
    }
    stores.iter().for_each(|store| store.set_disconnected(true));

    let survivor = start(0);
    for (number, count) in saved.into_iter().enumerate() {
        let store = device(&survivor.address, &number.to_string());
        until_in_mailbox(&store).await;
        assert!(count > 0);
        for key in 0..count {
            assert!(
                store.get(&key.to_string()).await.unwrap().is_some(),
                "store {number}, write {key}"
            );
        }
        if number == 0 {
            let files = store.files();
            let mut read = Vec::new();
            for chunk in 0..file.chunks() {
                let chunk = tokio::time::timeout(Duration::from_secs(60), files.read(file, chunk, false));
                read.extend(chunk.await.unwrap().unwrap());
            }
            assert!(read == bytes);
        }
    }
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
