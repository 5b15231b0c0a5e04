//! The contract of mailboxes: their rules, limits and crashes. It holds for a folder, and for
//! three processes with round robin in `npm run gate -- cluster`.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant, SystemTime},
};

use gossipstore_core::{
    mailbox::{
        AccessKey, Action, AnswerHash, CLOCK_TOLERANCE, Descriptor, FileId, ListHead, ListQuery, Listed, Listing,
        LogOffer, NewSummary, PART_BYTES_MAX, PackId, Part, Request, STATUS_OUTDATED, Wait, read_list,
    },
    membership::{
        Body, Draft, Enrollment, Keys, LoggedInvitation, OperationId, Role, Secret, Statement, Table, Terms, Value,
    },
};
use gossipstore_net::mailbox::{Download, HttpClient as _, NativeHttpClient};
use gossipstore_relay_protocol::admission::with_token;

use super::RelayProcess;

/// The size of a part in these tests. Each pack has three.
const PART_BYTES: usize = 20_000;

/// The HTTP status of a refusal, or `None` without an answer.
type Refused = Option<u16>;

pub(super) struct Mailbox {
    http: NativeHttpClient,
    /// Those of all processes, which get the requests in turn.
    urls: Vec<String>,
    turn: AtomicUsize,
    relay: Descriptor,
    access: u8,
    /// The keys of the store's owner.
    keys: Keys,
    pub(super) token: Option<String>,
}

fn owner() -> Keys {
    gossipstore_net::Membership::of_owner(Secret::new([1; 32]), "list").keys()
}

fn id(number: u128) -> PackId {
    PackId(number.to_be_bytes())
}

impl Mailbox {
    /// Returns a mailbox that has the log of its store.
    pub(super) async fn at(relay: &RelayProcess, access: u8) -> Self {
        Self::with_token(relay, access, None).await.unwrap()
    }

    pub(super) async fn with_token(relay: &RelayProcess, access: u8, token: Option<&str>) -> Result<Self, Refused> {
        let token = token.map(str::to_owned);
        let http = NativeHttpClient::default();
        let url = |process: &RelayProcess| format!("http://127.0.0.1:{}/mailbox", process.port());
        let urls = Vec::from_iter(relay.processes().map(url));
        let descriptor = http.send(&urls[0], None, Download::new(100)).await;
        let mailbox = Self {
            keys: owner(),
            relay: Descriptor::decode(&descriptor.map_err(|error| error.status)?).unwrap(),
            http,
            urls,
            turn: AtomicUsize::new(access.into()),
            access,
            token,
        };
        let key = mailbox.keys.join(None, mailbox.keys.identity());
        let offer = LogOffer {
            ids: Vec::new(),
            operations: key.bytes(),
        };
        mailbox.send(Action::List(ListQuery::default(), Some(offer))).await?;
        Ok(mailbox)
    }

    fn request<'a>(&self, action: Action<'a>) -> Request<'a> {
        Request {
            access: AccessKey([self.access; 32]),
            store: self.keys.identity(),
            signer: self.keys.identity(),
            time: SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs(),
            action,
        }
    }

    pub(super) async fn send(&self, action: Action<'_>) -> Result<Vec<u8>, Refused> {
        self.post(self.request(action).encode(&self.keys.pair.signing)).await
    }

    async fn post(&self, request: Vec<u8>) -> Result<Vec<u8>, Refused> {
        let hash = AnswerHash::new(&request);
        let body = with_token(self.token.as_deref(), request);
        let url = &self.urls[self.turn.fetch_add(1, Ordering::Relaxed) % self.urls.len()];
        let answer = self.http.send(url, Some(&body), Download::new(1 << 24)).await;
        Ok(hash
            .verify(answer.map_err(|error| error.status)?, &self.relay.key)
            .unwrap())
    }

    #[cfg(feature = "cluster")]
    pub(super) async fn wait(&self, wait: Wait) -> gossipstore_core::mailbox::Hints {
        let answer = self
            .http
            .send(&self.urls[0], Some(&wait.encode()), Download::new(1_000))
            .await;
        gossipstore_core::mailbox::Hints::decode(&answer.unwrap()).unwrap()
    }

    pub(super) async fn erase(&self) {
        let digest = self.list().await.into_iter().map(id).collect();
        self.send(Action::Erase(digest)).await.unwrap();
    }

    /// Stores a pack of one part that builds on nothing.
    pub(super) async fn put_whole(&self, pack: u128, replaces: &[u128], bytes: &[u8], summary: &[u8]) {
        let listing = Listing {
            parent: None,
            key_pack: None,
            replaces: replaces.iter().copied().map(id).collect(),
            summary: NewSummary::of(summary),
        };
        let part = Part {
            id: id(pack),
            offset: 0,
            listing: Some(listing),
            bytes,
        };
        self.send(Action::Put(part)).await.unwrap();
    }

    /// Sends a request on a new connection, and returns that without reading from it.
    pub(super) fn send_unread(&self, relay: &RelayProcess, action: Action<'_>, headers: &str) -> TcpStream {
        let request = self.request(action).encode(&self.keys.pair.signing);
        let body = with_token(self.token.as_deref(), request);
        let head = format!(
            "POST /mailbox HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {}\r\n{headers}\r\n",
            body.len()
        );
        let mut socket = TcpStream::connect(("127.0.0.1", relay.port())).unwrap();
        socket.write_all(&[head.as_bytes(), &body].concat()).unwrap();
        socket
    }

    pub(super) async fn put(&self, pack: u128, parent: Option<u128>, replaces: &[u128]) -> Result<(), Refused> {
        for index in 0..3 {
            let listing = Listing {
                parent: parent.map(id),
                key_pack: None,
                replaces: replaces.iter().copied().map(id).collect(),
                summary: NewSummary::of(b"summary"),
            };
            let part = Part {
                id: id(pack),
                offset: index * PART_BYTES as u64,
                listing: (index == 2).then_some(listing),
                bytes: &[pack as u8; PART_BYTES],
            };
            self.send(Action::Put(part)).await?;
        }
        Ok(())
    }

    /// Returns the listed packs. Checks that each is complete, and follows its parent.
    pub(super) async fn list(&self) -> Vec<u128> {
        let mut packs = Vec::new();
        let answer = self.send(list_all()).await.unwrap();
        for pack in packs_in(&answer) {
            assert!(
                pack.parent
                    .is_none_or(|parent| packs.contains(&u128::from_be_bytes(parent.0)))
            );
            let bytes = self.send(get(pack.id)).await.unwrap();
            assert!(bytes == [pack.id.0[15]; 3 * PART_BYTES] && pack.summary == b"summary");
            packs.push(u128::from_be_bytes(pack.id.0));
        }
        packs
    }
}

pub(super) fn list_all() -> Action<'static> {
    Action::List(
        ListQuery {
            included_bytes_max: 4_096,
            ..ListQuery::default()
        },
        None,
    )
}

pub(super) fn get(id: PackId) -> Action<'static> {
    Action::Get {
        id,
        offset: 0,
        length: PART_BYTES_MAX,
    }
}

fn packs_in(answer: &[u8]) -> Vec<Listed<'_>> {
    let items = read_list(ListHead::split(answer).unwrap().1).unwrap();
    items.into_iter().map(|item| item.whole().unwrap()).collect()
}

#[tokio::test]
async fn the_id_of_a_pack_cannot_be_listed_with_another_summary() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    mailbox.put_whole(1, &[], &[1; 3 * PART_BYTES], b"first").await;
    assert_eq!(mailbox.put(1, None, &[]).await, Err(Some(409)));
    mailbox.put(2, None, &[1]).await.unwrap();
    assert_eq!(mailbox.put(1, None, &[]).await, Err(Some(409)), "it is still readable");
    assert_eq!(mailbox.list().await, [2]);
}

#[tokio::test]
async fn the_parent_of_a_listed_pack_stays_listed() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    for (pack, parent) in [(1, None), (2, Some(1)), (2, Some(1))] {
        mailbox.put(pack, parent, &[]).await.unwrap();
    }
    for (pack, parent, replaces) in [(3, Some(9), &[][..]), (4, Some(2), &[2]), (5, None, &[1])] {
        assert_eq!(mailbox.put(pack, parent, replaces).await, Err(Some(STATUS_OUTDATED)));
    }
    assert_eq!(mailbox.list().await, [1, 2]);
    mailbox.put(6, None, &[1, 2]).await.unwrap();
    assert_eq!(mailbox.list().await, [6]);
    let replaced = get(id(1));
    assert!(mailbox.send(replaced.clone()).await.is_ok(), "a reader is not cut off");
    assert_eq!(
        Mailbox::at(&relay, 2).await.send(replaced).await,
        Err(Some(STATUS_OUTDATED)),
        "a stranger"
    );
}

#[tokio::test]
async fn a_request_needs_the_signature_of_its_signer_and_the_present_time() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    mailbox.put(1, None, &[]).await.unwrap();
    let (erase, stranger) = (
        mailbox.request(Action::Erase([id(1)].into_iter().collect())),
        gossipstore_net::Membership::of_owner(Secret::new([2; 32]), "list").keys(),
    );
    let at = |time| Request { time, ..erase.clone() }.encode(&mailbox.keys.pair.signing);
    for request in [
        erase.encode(&stranger.pair.signing),
        Request {
            signer: stranger.identity(),
            ..erase.clone()
        }
        .encode(&stranger.pair.signing),
        at(erase.time - CLOCK_TOLERANCE - 1),
        at(erase.time + 2 * CLOCK_TOLERANCE),
    ] {
        assert_eq!(mailbox.post(request).await, Err(Some(403)));
    }
    assert_eq!(mailbox.list().await, [1]);
}

#[tokio::test]
async fn a_malformed_log_is_refused_and_changes_nothing() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    let offer = LogOffer {
        ids: Vec::new(),
        operations: b"junk",
    };
    let listed = mailbox.send(Action::List(ListQuery::default(), Some(offer))).await;
    assert_eq!(listed, Err(Some(400)));
    mailbox.put(1, None, &[]).await.unwrap();
}

#[tokio::test]
async fn a_killed_relay_loses_no_acknowledged_pack() {
    let data = tempfile::tempdir().unwrap();
    let mut acknowledged = None;
    let mut next = 1;
    for round in 0..100 {
        let relay = RelayProcess::with_data(data.path(), &[]);
        let mailbox = Mailbox::at(&relay, 1).await;
        // Each pack builds on all earlier ones, or replaces them.
        let mut listed = mailbox.list().await;
        assert!(listed.last().copied() >= acknowledged, "round {round}");
        let mut running = Some(relay);
        let mut killer = None;
        loop {
            next += 1;
            let replaces = if next % 4 == 0 {
                std::mem::take(&mut listed)
            } else {
                Vec::new()
            };
            match mailbox.put(next, listed.last().copied(), &replaces).await {
                Ok(()) => acknowledged = Some(next),
                Err(status) => break assert_eq!(status, None),
            }
            listed.push(next);
            if let Some(relay) = running.take() {
                // SIGKILL at another point of the following uploads in each round.
                killer = Some(std::thread::spawn(move || {
                    std::thread::sleep(Duration::from_micros(round * 137));
                    drop(relay);
                }));
            }
        }
        killer.unwrap().join().unwrap();
    }
}

#[tokio::test]
async fn files_grow_resume_and_survive_a_restart_until_the_mailbox_is_erased() {
    let data = tempfile::tempdir().unwrap();
    let (id, bytes) = (
        FileId([1; 16]),
        Vec::from_iter((0..300_000_u32).map(|at| (at % 251) as u8)),
    );
    let write = |range: std::ops::Range<usize>| Action::Write {
        id,
        offset: range.start as u64,
        total: 300_000,
        bytes: &bytes[range],
    };
    let read = |offset, length| Action::Read { id, offset, length };
    let relay = RelayProcess::with_data(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    mailbox.send(write(0..100_000)).await.unwrap();
    assert_eq!(mailbox.send(write(100_001..200_000)).await, Err(Some(STATUS_OUTDATED)));
    mailbox.send(write(50_000..200_000)).await.unwrap();
    drop(relay);

    let relay = RelayProcess::with_data(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    assert_eq!(mailbox.send(read(150_000, 100_000)).await.unwrap(), b"");
    mailbox.send(write(200_000..300_000)).await.unwrap();
    drop(relay);

    let relay = RelayProcess::with_data(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    assert!(mailbox.send(read(99_999, 150_000)).await.unwrap() == bytes[99_999..249_999]);
    mailbox.erase().await;
    assert_eq!(mailbox.send(read(0, 1)).await.unwrap(), b"");
    // The log and the index.
    relay.until("/metrics", &format!("mailbox_bytes {}\n", 2 * 4_096));
}

#[tokio::test]
async fn a_new_key_beside_old_mailboxes_is_refused() {
    // A cluster generates no key.
    if super::is_on_cluster() {
        return;
    }
    let (data, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (key, backup) = (data.path().join("relay.key"), other.path().join("backup"));
    drop(RelayProcess::with_data(data.path(), &[]));
    // Without mailboxes, nothing is lost with a key.
    fs::remove_file(&key).unwrap();
    let relay = RelayProcess::with_data(data.path(), &[]);
    Mailbox::at(&relay, 1).await.put(1, None, &[]).await.unwrap();
    let owner = relay.identity().to_owned();
    assert!(
        relay
            .stop("-TERM")
            .1
            .contains(&format!("created the new identity {owner}"))
    );
    let assert_refused = |reason: &str| {
        let output = super::command_with_data(data.path(), &[]).output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(2) && log.contains(reason), "{log}");
    };

    fs::rename(&key, &backup).unwrap();
    assert_refused(&owner);
    assert!(!key.exists());
    drop(RelayProcess::with_data(other.path(), &[]));
    fs::rename(other.path().join("relay.key"), &key).unwrap();
    assert_refused(&owner);
    fs::remove_file(&key).unwrap();
    if fs::remove_file(data.path().join("mailboxes/relay")).is_ok() {
        assert_refused("restore its relay.key");
    }

    fs::rename(&backup, &key).unwrap();
    let relay = RelayProcess::with_data(data.path(), &[]);
    assert_eq!(Mailbox::at(&relay, 1).await.list().await, [1]);
}

#[tokio::test]
async fn refusals_and_deletions_are_counted_and_logged() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::alone(data.path(), &["--max-mailboxes-mib", "1"]);
    let mailbox = Mailbox::at(&relay, 1).await;
    let mut refused = 0;
    for pack in 1..=20 {
        refused += usize::from(mailbox.put(pack, None, &[]).await == Err(Some(507)));
    }
    assert_eq!(mailbox.post(b"junk".into()).await, Err(Some(400)));
    mailbox.erase().await;
    let metrics = relay.get("/metrics", "");
    let log = relay.stop("-TERM").1;
    for line in [
        &format!(r#"refusals_total{{kind="relay_full"}} {refused}"#),
        r#"deletions_total{kind="erased"} 1"#,
        r#"limit{of="mailbox_bytes"} 1048576"#,
    ] {
        assert!(metrics.contains(line), "{line} in {metrics}");
    }
    for text in [
        "--max-mailboxes-mib; raise it",
        &format!("refused in the last minute: 1 invalid, {refused} relay_full"),
        "deleted the contents of a mailbox",
    ] {
        assert_eq!(log.matches(text).count(), 1, "{text} in {log}");
    }
}

#[tokio::test]
async fn waits_leave_connections_for_uploads() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &["--max-reservations=4"]);
    let mailbox = Mailbox::at(&relay, 1).await;
    let watches = Vec::new();
    let wait = Wait { age: 0, watches }.encode();
    let send = || mailbox.http.send(&mailbox.urls[0], Some(&wait), Download::new(100));
    let (refused, _, _held) = futures::future::select_all([(); 5].map(|()| send())).await;
    assert_eq!(refused.unwrap_err().status, Some(429));
    mailbox.put(1, None, &[]).await.unwrap();
}

#[tokio::test]
async fn a_full_mailbox_can_be_merged() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &["--max-mailbox-mib", "1"]);
    let mailbox = Mailbox::at(&relay, 1).await;
    for pack in 1..50 {
        let expected = if pack <= 17 { Ok(()) } else { Err(Some(507)) };
        assert_eq!(mailbox.put(pack, None, &[]).await, expected);
    }
    mailbox.put(50, None, &mailbox.list().await).await.unwrap();
    assert_eq!(mailbox.list().await, [50]);
}

#[tokio::test]
async fn a_mailbox_lists_up_to_256_packs() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    for pack in 1..=256 {
        mailbox.put_whole(pack, &[], b"pack", b"").await;
    }
    assert_eq!(mailbox.put(257, None, &[]).await, Err(Some(507)));
    mailbox.put(258, None, &[1]).await.unwrap();
}

#[tokio::test]
async fn the_files_of_a_mailbox_have_up_to_their_size() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &["--max-files-mib", "1"]);
    for (access, total, expected) in [(1, 1 << 20, Ok(())), (2, (1 << 20) + 1, Err(Some(507)))] {
        let write = Action::Write {
            id: FileId([1; 16]),
            offset: 0,
            total,
            bytes: &[7; 100_000],
        };
        let mailbox = Mailbox::at(&relay, access).await;
        assert_eq!(mailbox.send(write).await.map(drop), expected);
    }
}

#[tokio::test]
async fn a_mailbox_above_a_lowered_limit_takes_a_new_key_pack() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    for pack in 1..30 {
        mailbox.put(pack, None, &[]).await.unwrap();
    }
    mailbox.put_whole(30, &[], b"keys", b"").await;
    drop(relay);
    let relay = RelayProcess::with_data(data.path(), &["--max-mailbox-mib", "1"]);
    let mailbox = Mailbox::at(&relay, 1).await;
    mailbox.put_whole(31, &[30], b"new keys", b"").await;
    assert_eq!(mailbox.put(32, None, &[31]).await, Err(Some(507)));
}

#[tokio::test]
async fn replaced_packs_take_no_more_room_than_a_mailbox() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &["--max-mailbox-mib", "1"]);
    let mailbox = Mailbox::at(&relay, 1).await;
    for pack in 1..=20 {
        mailbox.put_whole(pack + 1, &[pack], &[7; 400_000], b"").await;
    }
    // One listed pack, two replaced ones, the log and the folder.
    relay.until("/metrics", &format!("mailbox_bytes {}\n", 3 * 401_408 + 2 * 4_096));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn clients_that_do_not_read_a_long_list_hold_little_memory() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::alone(data.path(), &[]);
    let mailbox = Mailbox::at(&relay, 1).await;
    let summary = Vec::from_iter((0..1 << 20).map(|at: u32| (at % 251) as u8));
    for pack in 1..=12 {
        mailbox.put_whole(pack, &[], b"pack", &summary).await;
    }
    let list = mailbox.send(list_all()).await.unwrap();
    let list = packs_in(&list);
    assert!(
        list.len() == 12
            && list
                .iter()
                .all(|pack| pack.summary == summary && pack.pack == Some(b"pack"))
    );
    let stall = || {
        let sockets = [(); 100].map(|()| mailbox.send_unread(&relay, list_all(), ""));
        assert!(sockets.iter().all(|socket| socket.peek(&mut [0]).unwrap() == 1));
        // The relay reads on until the buffers of all sockets are full. Then two more whole lists
        // add the same to its reads.
        let read_list = || {
            let before = relay.metric("storage_read_bytes_total");
            let mut reader = mailbox.send_unread(&relay, list_all(), "");
            reader.read_to_end(&mut Vec::new()).unwrap();
            relay.metric("storage_read_bytes_total") - before
        };
        assert!((0..100).any(|_| read_list() == read_list()));
        sockets
    };
    // In a cluster, a fixed number of downloads may hold more.
    let _first = stall();
    let before = super::peak_memory(relay.child.id());
    let sockets = stall();
    let each = (super::peak_memory(relay.child.id()) - before) / sockets.len() as u64;
    assert!(each < 500, "{each} KiB per connection");
    let list = mailbox.send(list_all()).await.unwrap();
    assert!(packs_in(&list).iter().all(|pack| pack.summary == summary));
}

#[tokio::test]
async fn downloads_of_another_address_or_of_a_foreign_page_are_throttled() {
    let data = tempfile::tempdir().unwrap();
    let arguments = ["--trusted-proxy=127.0.0.1", "--max-address-kib-per-second=16"];
    let relay = RelayProcess::with_data(data.path(), &arguments);
    let mailbox = Mailbox::at(&relay, 1).await;
    // The burst of 32 seconds, and one more second.
    let pack = vec![7; 33 * 16 * 1024];
    mailbox.put_whole(1, &[], &pack, b"").await;
    for header in ["X-Forwarded-For: 203.0.113.9\r\n", "Origin: https://example.org\r\n"] {
        let started_at = Instant::now();
        let mut socket = mailbox.send_unread(&relay, get(id(1)), header);
        assert!(socket.read_to_end(&mut Vec::new()).unwrap() > pack.len());
        // A lower bound, which a busy machine cannot break.
        assert!(started_at.elapsed() >= Duration::from_secs(1), "{header}");
    }
}

#[tokio::test]
async fn a_log_counts_against_the_limit_of_the_relay_with_a_reserve_for_revocations() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &["--max-mailboxes-mib", "1"]);
    let keys = owner();
    let terms = Terms {
        role: Role::Writer,
        uses: 1,
        expires: u64::MAX,
    };
    let open = Statement::open(&LoggedInvitation::new(
        keys.identity(),
        [0; 16],
        terms,
        keys.pair.public,
    ));
    let closed = Statement::new(open.enrollment, Value::Closed);
    let mut refused = Vec::new();
    let others = (2..6).map(|access| (access, 220, &open));
    for (access, kib, statement) in
        others.chain([(1, 80, &open), (1, 150, &open), (1, 250, &closed), (1, 150, &closed)])
    {
        let mut table = Table::default();
        for member in 1..kib * 1024 / 17_u128 {
            table.insert(Statement::new(
                Enrollment::uninvited(OperationId(member.to_be_bytes())),
                Value::Removed,
            ));
        }
        table.insert(statement.clone());
        let policy =
            Draft::new(keys.identity(), Body::Policy(table, Vec::new())).sign(&keys.pair.signing, keys.identity());
        let offer = LogOffer {
            ids: Vec::new(),
            operations: policy.bytes(),
        };
        let answer = Mailbox::at(&relay, access)
            .await
            .send(Action::List(ListQuery::default(), Some(offer)))
            .await
            .unwrap();
        refused.push(ListHead::split(&answer).unwrap().0.lacks_room);
    }
    assert_eq!(refused, [false, false, false, false, false, true, true, false]);
}
