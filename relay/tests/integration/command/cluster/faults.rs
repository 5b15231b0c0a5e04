//! Kills, freezes and restarts behind the real load balancer, while devices write.

use std::{
    io::Write as _,
    net::TcpStream,
    sync::atomic::{AtomicUsize, Ordering},
};

use crate::command::devices::{put_file, read_file};
use futures::future::join_all;
use gossipstore_core::testing::noise;
use gossipstore_net::Handle;
use tempfile::TempDir;
use tokio::{sync::watch, task::block_in_place};

use super::{
    Postgres, device, linked_device,
    parts::{Balancer, eventually, free_port},
    pass_write, settings, until_in_mailbox,
};
use crate::command::{
    RelayProcess,
    admission::put,
    command,
    mailboxes::{Mailbox, list_all},
};

const WRITERS: usize = 4;

struct Cluster {
    balancer: Balancer,
    processes: [Option<RelayProcess>; 3],
    ports: [u16; 3],
    postgres: Postgres,
    data: TempDir,
}

impl Cluster {
    fn start(postgres: Postgres) -> Self {
        let ports = [(); 3].map(|()| free_port());
        let mut cluster = Self {
            balancer: Balancer::start(ports),
            processes: Default::default(),
            ports,
            postgres,
            data: tempfile::tempdir().unwrap(),
        };
        (0..3).for_each(|number| cluster.start_process(number));
        cluster.until_balanced();
        cluster
    }

    fn start_process(&mut self, number: usize) {
        let listen = format!("--listen-ws=127.0.0.1:{}", self.ports[number]);
        let mut command = command(&[&listen, "--drain-seconds=3", "--trusted-proxy=127.0.0.1", "--data"]);
        command
            .arg(self.data.path())
            .envs(settings(&self.postgres, self.data.path()));
        self.processes[number] = Some(RelayProcess::spawn(&mut command));
    }

    fn process(&self, number: usize) -> &RelayProcess {
        self.processes[number].as_ref().unwrap()
    }

    /// Waits until each process has had a request through the balancer.
    fn until_balanced(&self) {
        eventually(|| {
            self.get("/mailbox");
            (0..3).all(|number| self.process(number).get("/metrics", "").contains(r#"kind="identify""#))
        });
    }

    fn get(&self, path: &str) -> String {
        let mut socket = TcpStream::connect(("127.0.0.1", self.balancer.port)).unwrap();
        write!(socket, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
        let mut answer = Vec::new();
        std::io::copy(&mut socket, &mut answer).unwrap();
        String::from_utf8_lossy(&answer).into()
    }
}

/// Stores that write all the time, and count the writes that are in their mailboxes.
struct Writers {
    stores: Vec<Handle>,
    saved: Vec<watch::Receiver<usize>>,
}

impl Writers {
    fn start(url: &str) -> Self {
        let stores = Vec::from_iter((0..WRITERS).map(|number| device(url, &number.to_string())));
        let write = |store: &Handle| {
            let (store, (count, saved)) = (store.clone(), watch::channel(0));
            tokio::spawn(async move {
                loop {
                    let number = *count.borrow();
                    put(&store, &number.to_string()).await;
                    until_in_mailbox(&store).await;
                    count.send_replace(number + 1);
                }
            });
            saved
        };
        let saved = stores.iter().map(write).collect();
        Self { stores, saved }
    }

    /// Waits until each store has saved two more writes.
    async fn progress(&mut self) {
        let counts = Vec::from_iter(self.saved.iter().map(|saved| *saved.borrow()));
        for (saved, before) in self.saved.iter_mut().zip(counts) {
            saved.wait_for(|count| *count >= before + 2).await.unwrap();
        }
    }

    /// Cuts the stores off, so that none can upload a lost write again. Returns their counts.
    fn stop(self) -> Vec<usize> {
        let counts = self.saved.iter().map(|saved| *saved.borrow()).collect();
        self.stores.iter().for_each(|store| store.set_disconnected(true));
        counts
    }
}

async fn assert_none_is_lost(url: &str, counts: Vec<usize>) {
    for (number, count) in counts.into_iter().enumerate() {
        let store = device(url, &number.to_string());
        until_in_mailbox(&store).await;
        for key in 0..count {
            assert!(
                store.get(&key.to_string()).await.unwrap().is_some(),
                "store {number}, write {key}"
            );
        }
        store.close().await;
    }
}

async fn linked_pairs(url: &str, count: usize) -> Vec<[Handle; 2]> {
    let pairs = (0..count).map(|number| [(); 2].map(|()| linked_device(url, &format!("pair {number}"))));
    let pairs = Vec::from_iter(pairs);
    pass_writes(&pairs).await;
    pairs
}

async fn pass_writes(pairs: &[[Handle; 2]]) {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    let key = NEXT.fetch_add(1, Ordering::Relaxed).to_string();
    join_all(pairs.iter().map(|pair| pass_write(pair, &key))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_file_is_saved_in_parts_by_all_processes_and_read_back() {
    let cluster = Cluster::start(Postgres::shared());
    let store = device(&cluster.balancer.url(), "file");
    let bytes = noise("file", 12_000_000);
    let file = put_file(&store, "file", &bytes).await;
    until_in_mailbox(&store).await;
    store.close().await;
    for number in 0..3 {
        assert!(
            cluster
                .process(number)
                .get("/metrics", "")
                .contains(r#"{kind="write",status="200"}"#)
        );
    }
    assert!(cluster.get("/metrics").contains("403"));

    let store = device(&cluster.balancer.url(), "file");
    until_in_mailbox(&store).await;
    assert!(read_file(&store, file).await == bytes);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kill_of_each_process_loses_no_saved_write_and_pairs_meet_again() {
    let mut cluster = Cluster::start(Postgres::shared());
    let url = cluster.balancer.url();
    let pairs = linked_pairs(&url, 20).await;
    let mut writers = Writers::start(&url);
    for number in 0..3 {
        writers.progress().await;
        cluster.processes[number] = None;
        tokio::join!(writers.progress(), pass_writes(&pairs));
        block_in_place(|| {
            cluster.start_process(number);
            cluster.until_balanced();
        });
    }
    assert!((0..3).all(|number| {
        cluster
            .process(number)
            .get("/metrics", "")
            .contains("damaged_mailboxes_total 0\n")
    }));
    cluster.processes = Default::default();
    let counts = writers.stop();
    cluster.start_process(0);
    assert_none_is_lost(&cluster.process(0).address, counts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_blocks_nobody_and_fails_no_request() {
    let mut cluster = Cluster::start(Postgres::shared());
    let url = cluster.balancer.url();
    let pairs = linked_pairs(&url, 20).await;
    let mut writers = Writers::start(&url);
    for number in 0..3 {
        writers.progress().await;
        block_in_place(|| {
            let process = cluster.processes[number].take().unwrap();
            let stopping = std::thread::spawn(|| process.stop("-TERM"));
            while !stopping.is_finished() {
                assert!(cluster.get("/mailbox").contains(" 200 "));
                std::thread::sleep(std::time::Duration::from_millis(20));
            }
            assert_eq!(stopping.join().unwrap().0, Some(0));
            cluster.start_process(number);
            cluster.until_balanced();
        });
        tokio::join!(writers.progress(), pass_writes(&pairs));
    }
    assert_none_is_lost(&url, writers.stop()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_database_mailboxes_answer_503_links_go_on_and_no_saved_write_is_lost() {
    let mut cluster = Cluster::start(Postgres::own());
    let url = cluster.balancer.url();
    let pairs = linked_pairs(&url, 6).await;
    let mailbox = Mailbox::at(cluster.process(0), 1).await;
    let waiting = linked_device(&url, "late");
    for is_frozen in [false, true] {
        let mut writers = Writers::start(&url);
        writers.progress().await;
        match is_frozen {
            true => cluster.postgres.signal("-STOP"),
            false => cluster.postgres.kill(),
        }
        assert_eq!(mailbox.put(1, None, &[]).await, Err(Some(503)));
        let counts = writers.stop();
        block_in_place(|| {
            (0..3).for_each(|number| cluster.process(number).until("/readyz", "the database is unavailable"));
            // The balancer has given up on readiness, and passes requests to the processes again.
            eventually(|| (0..20).all(|_| cluster.get("/readyz").contains("the database is unavailable")));
        });
        pass_writes(&pairs).await;

        block_in_place(|| {
            match is_frozen {
                true => cluster.postgres.signal("-CONT"),
                false => cluster.postgres.start(),
            }
            (0..3).for_each(|number| cluster.process(number).until("/readyz", "200 OK"));
        });
        assert_none_is_lost(&url, counts).await;
        // The crash has emptied the table of registrations. This one is found without a renewal.
        let pair = [waiting.clone(), linked_device(&url, "late")];
        pass_write(&pair, &is_frozen.to_string()).await;
        pair[1].close().await;
    }
    let log = cluster.processes[0].take().unwrap().stop("-TERM").1;
    for text in [
        "the database is unavailable: mailboxes answer 503",
        "the database is available again",
    ] {
        assert_eq!(log.matches(text).count(), 2, "{text} in {log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_confirmed_while_a_synchronous_standby_is_away_also_after_a_crash() {
    let mut cluster = Cluster::start(Postgres::own());
    let mailbox = Mailbox::at(cluster.process(0), 1).await;
    let set_standby = |postgres: &Postgres, name: &str| {
        postgres.query(
            "postgres",
            &format!("ALTER SYSTEM SET synchronous_standby_names = '{name}'"),
        );
        postgres.query("postgres", "SELECT pg_reload_conf()");
    };
    set_standby(&cluster.postgres, "away");
    block_in_place(|| cluster.process(0).until("/readyz", "the database is unavailable"));
    assert_eq!(mailbox.put(1, None, &[]).await, Err(Some(503)));

    // The server now shows the commits that had been waiting. Not even a read may pass.
    cluster.postgres.kill();
    cluster.postgres.start();
    let waiting = "SELECT count(*) > 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' OR wait_event_type = 'Lock'";
    block_in_place(|| eventually(|| cluster.postgres.query("postgres", waiting) == "t"));
    assert_eq!(mailbox.send(list_all()).await, Err(Some(503)));
    set_standby(&cluster.postgres, "");
    block_in_place(|| cluster.process(0).until("/readyz", "200 OK"));
    mailbox.put(1, None, &[]).await.unwrap();
}

#[tokio::test]
async fn a_host_that_hangs_does_not_hide_the_next_one_of_the_url() {
    let (data, hanging) = (
        tempfile::tempdir().unwrap(),
        std::net::TcpListener::bind("127.0.0.1:0").unwrap(),
    );
    let [(_, url), ..] = settings(&Postgres::shared(), data.path());
    let url = url.replace('@', &format!("@{},", hanging.local_addr().unwrap()));
    let relay = RelayProcess::alone(data.path(), &[&format!("--database={url}")]);
    Mailbox::at(&relay, 1).await.put(1, None, &[]).await.unwrap();
}
