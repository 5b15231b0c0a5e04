//! Mailboxes behind faulty lines and proxies, on damaged disks, and with a hostile member's packs.

use std::{
    fs,
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use gossipstore_core::{
    budget::Budget,
    causality::VersionVector,
    id::AuthorId,
    mailbox::{
        Action, AnswerHash, Keyring, ListHead, ListQuery, Listing, LogOffer, NewSummary, PackId, Packs, Part, Request,
        Wait, read_list,
    },
    membership::{Membership, Names, PublicKey},
    pack::Export,
    roster::Roster,
    testing::Driver,
    time::Timestamp,
};
use gossipstore_net::{
    MailboxState::Waiting,
    Secret, Status, SyncState,
    mailbox::{Download, HttpClient, HttpError, NativeHttpClient},
    storage::Pending,
};
use libp2p::PeerId;

use super::{
    mailbox::{open, spawn_sync, start, until_saved, until_states, visit},
    support::{Member, RunningRelay, random_text},
};

type Answer = Result<Vec<u8>, HttpError>;
type Tamper = dyn Fn(&mut Vec<u8>) -> Option<Answer> + Send + Sync;

/// A proxy that may change or answer each request, and change each answer.
#[derive(Clone)]
pub(super) struct Proxy {
    on_request: Arc<Tamper>,
    on_answer: fn(&mut Vec<u8>),
    pub(super) is_faulty: Arc<AtomicBool>,
}

impl Proxy {
    pub(super) fn new(on_request: impl Fn(&mut Vec<u8>) -> Option<Answer> + Send + Sync + 'static) -> Self {
        Self {
            on_request: Arc::new(on_request),
            on_answer: |_| {},
            is_faulty: Arc::new(true.into()),
        }
    }

    pub(super) fn open(&self, relay: &RunningRelay) -> Member {
        let member = Member::open("mailbox", &[relay]);
        tokio::spawn(member.handle.mailboxes(self.clone()).run());
        member
    }
}

impl HttpClient for Proxy {
    fn send(&self, url: &str, body: Option<&[u8]>, download: Download) -> Pending<Answer> {
        let is_faulty = self.is_faulty.load(Relaxed);
        let mut body = body.map(Vec::from);
        if let Some(answer) = body
            .as_mut()
            .filter(|body| is_faulty && Wait::decode(body).is_none())
            .and_then(|body| (self.on_request)(body))
        {
            return Box::pin(std::future::ready(answer));
        }
        let answer = NativeHttpClient::default().send(url, body.as_deref(), download);
        let on_answer = self.on_answer;
        Box::pin(async move {
            let mut answer = answer.await?;
            if is_faulty {
                on_answer(&mut answer);
            }
            Ok(answer)
        })
    }
}

pub(super) fn refusal(status: u16, reason: String) -> Option<Answer> {
    let status = Some(status);
    Some(Err(HttpError { status, reason }))
}

fn is_upload(request: &[u8]) -> bool {
    matches!(Request::decode(request).unwrap().0.action, Action::Put(_))
}

/// Uploads 1,000 entries and leaves. Returns a backup of them.
async fn fill(relay: &RunningRelay) -> Vec<u8> {
    let author = Member::open("mailbox", &[relay]);
    author.put_many(0..999, "value").await;
    author.put("large", &random_text(20_000)).await;
    spawn_sync(&author).flush().await;
    let backup = author.handle.export().await.unwrap();
    author.close().await;
    backup
}

#[tokio::test]
async fn only_an_intact_upload_that_the_relay_has_answered_counts() {
    type Fault = fn(&mut Vec<u8>) -> Option<Answer>;
    let faults: [Fault; 3] = [
        |request| is_upload(request).then(|| Ok("<h1>Sign in</h1>".into())),
        |request| is_upload(request).then(|| Ok(Vec::new())),
        |request| request.get_mut(3_000).map(|byte| *byte ^= 1).and(None),
    ];
    let run = async |fault| {
        let (relay, proxy) = (start().await, Proxy::new(fault));
        let member = proxy.open(&relay);
        member.put("key", &random_text(5_000)).await;
        until_states(&member, &[Waiting]).await;
        member
            .until_status("being blocked", |status| status.sync == SyncState::Blocked)
            .await;
        assert_eq!(member.handle.status().pending, 1);
        proxy.is_faulty.store(false, Relaxed);
        until_saved(&member).await;
        member.kill().await;
        assert_eq!(visit(&relay).await.len(), 1);
    };
    futures::future::join_all(faults.map(run)).await;
}

#[tokio::test]
async fn a_damaged_or_foreign_download_destroys_nothing() {
    let faults: [fn(&mut Vec<u8>); 3] = [
        |answer| answer.get_mut(5_000).into_iter().for_each(|byte| *byte ^= 1),
        |answer| answer.get_mut(40).into_iter().for_each(|byte| *byte ^= 1),
        Vec::clear,
    ];
    let run = async |on_answer| {
        let relay = start().await;
        fill(&relay).await;
        let proxy = Proxy {
            on_answer,
            ..Proxy::new(|_| None)
        };
        let newcomer = proxy.open(&relay);
        newcomer.put("new", "value").await;
        until_states(&newcomer, &[Waiting]).await;
        proxy.is_faulty.store(false, Relaxed);
        until_saved(&newcomer).await;
        assert_eq!(newcomer.len(), 1_001);
    };
    futures::future::join_all(faults.map(run)).await;
}

#[tokio::test]
async fn uploads_stay_within_the_limit_of_a_proxy() {
    for (limit, refusals) in [(1 << 20, 0), (100_000, 3)] {
        let relay = start().await;
        let refused = Arc::new(Mutex::new(0));
        let counted = Arc::clone(&refused);
        let proxy = Proxy::new(move |request| {
            *counted.lock().unwrap() += usize::from(request.len() > limit);
            refusal(413, String::new()).filter(|_| request.len() > limit)
        });
        let member = Member::open("mailbox", &[&relay]);
        member.put("large", &random_text(2_500_000)).await;
        let mailboxes = member.handle.mailboxes(proxy);
        tokio::spawn(mailboxes.clone().run());
        mailboxes.flush().await;
        member.kill().await;
        assert_eq!(*refused.lock().unwrap(), refusals);
        assert_eq!(visit(&relay).await.get("large").unwrap().len(), 2_500_000);
    }
}

#[tokio::test]
async fn the_text_of_a_refusal_is_shortened_and_has_no_control_characters() {
    let relay = start().await;
    let member = Proxy::new(|_| refusal(500, "\x1b[2J\nforged ".repeat(100_000))).open(&relay);
    until_states(&member, &[Waiting]).await;
    let error = member.handle.status().mailboxes.remove(0).error.unwrap();
    assert!(error.len() < 300 && !error.contains(char::is_control), "{error:.300}");
}

#[tokio::test]
async fn a_rotten_cut_or_lost_pack_is_reported_and_kept_until_a_member_with_its_data_replaces_it() {
    let damages: [fn(&Path); 3] = [
        |path| {
            let mut bytes = fs::read(path).unwrap();
            bytes[100] ^= 1;
            fs::write(path, bytes).unwrap();
        },
        |path| fs::write(path, "cut").unwrap(),
        |path| fs::remove_file(path).unwrap(),
    ];
    futures::future::join_all(damages.map(assert_reported_and_replaced)).await;
}

async fn assert_reported_and_replaced(damage: fn(&Path)) {
    let relay = start().await;
    let backup = fill(&relay).await;
    let path = relay.largest_file();
    assert!(!path.ends_with("index"));
    damage(&path);

    let newcomer = open(&relay);
    newcomer.put("new", "value").await;
    let is_uploaded = |status: &gossipstore_net::Status| status.pending == 0 && status.mailboxes[0].state == Waiting;
    newcomer.until_status("the upload beside the damage", is_uploaded).await;
    assert!(
        newcomer.handle.status().mailboxes[0]
            .error
            .as_ref()
            .unwrap()
            .contains("eraseMailbox")
    );
    newcomer.close().await;

    // The author has no reason to read the pack, and learns of the damage from the newcomer's.
    let author = Member::open("mailbox", &[&relay]);
    author.handle.import(backup).await.unwrap();
    spawn_sync(&author).flush().await;
    author.close().await;
    assert_eq!(visit(&relay).await.len(), 1_001);
}

#[tokio::test]
async fn a_member_with_a_stored_list_replaces_a_header_that_a_newcomer_has_found_rotten() {
    let relay = start().await;
    let folder = tempfile::tempdir().unwrap();
    let disk = folder.path().join("disk");
    let author = Member::stored("mailbox", &relay, &disk).await;
    // So many authors put the header into an object of its own.
    for seed in 0..=u8::MAX {
        let mut other = Driver::new(seed);
        other.set(&seed.to_string(), "value");
        let backup = Export::new(other.replica.id(), other.replica.store(), &mut |_| None).finish();
        author.handle.import(backup).await.unwrap();
    }
    spawn_sync(&author).flush().await;
    author.close().await;
    let owner = Membership::of_owner(Secret::from_name("mailbox"), "mailbox");
    let answer = request(&relay, &owner, Action::List(ListQuery::default(), None))
        .await
        .unwrap();
    let last = read_list(ListHead::split(&answer).unwrap().1).unwrap().pop().unwrap();
    let summary = last.whole().unwrap().summary;
    let (path, mut header) = relay.files().into_iter().find(|(_, bytes)| bytes == summary).unwrap();
    header[2_000] ^= 1;
    fs::write(path, header).unwrap();

    let newcomer = open(&relay);
    until_states(&newcomer, &[Waiting]).await;
    newcomer.close().await;
    let author = Member::stored("mailbox", &relay, &disk).await;
    spawn_sync(&author).flush().await;
    author.close().await;
    assert_eq!(visit(&relay).await.len(), 256);
}

#[tokio::test]
async fn members_repair_a_mailbox_whose_index_is_cut_or_lost() {
    let damages: [fn(&Path); 2] = [
        |path| fs::write(path, "cut").unwrap(),
        |path| fs::remove_file(path).unwrap(),
    ];
    for damage in damages {
        let relay = start().await;
        let backup = fill(&relay).await;
        damage(&relay.largest_file().with_file_name("index"));

        let newcomer = open(&relay);
        newcomer.put("new", "value").await;
        until_saved(&newcomer).await;
        newcomer.close().await;

        let author = Member::open("mailbox", &[&relay]);
        author.handle.import(backup).await.unwrap();
        spawn_sync(&author).flush().await;
        author.close().await;
        assert_eq!(visit(&relay).await.len(), 1_001);
    }
}

/// Uploads a pack whose summary names an event that it does not have. It is a valid empty session,
/// or else garbage.
async fn upload_false_pack(relay: &RunningRelay, is_sealed: bool) {
    let owner = Membership::of_owner(Secret::from_name("mailbox"), "mailbox");
    let roster = Roster::open(owner.clone(), &[], None, Timestamp::default()).unwrap();
    let (log, mut keyring) = (roster.log(), Keyring::default());
    let operations = &log.encode(&[], Names::Included);
    let offer = LogOffer {
        ids: Vec::new(),
        operations,
    };
    request(relay, &owner, Action::List(ListQuery::default(), Some(offer)))
        .await
        .unwrap();
    let mut packs = Packs::new(&[], &keyring, log);
    let mut rotation = packs.rotate(PackId([6; 16]), &[6; 32], log, 0);
    let (bytes, header) = rotation.step(roster.keys(), log).unwrap();
    request(relay, &owner, put_whole(rotation.id(), &bytes, &header))
        .await
        .unwrap();
    packs.on_rotated(rotation, &mut keyring);
    packs.choose_key(log, 0);

    let mut claimed = VersionVector::new();
    claimed.advance(AuthorId([7; 16]), 1);
    let upload = packs
        .plan(PackId([7; 16]), &claimed, true, roster.keys().identity())
        .unwrap();
    let (mut recorded, bytes) = Member::open("mailbox", &[]).handle.read(|replica| {
        let mut recorder = upload.record(replica);
        let recorded = recorder.step(replica.store(), &mut Budget::unlimited());
        (recorded.unwrap(), recorder.take())
    });
    recorded.vector = claimed;
    let header = upload.seal(recorded, roster.keys(), log.store()).header;
    let bytes = if is_sealed { bytes } else { vec![3; bytes.len()] };
    request(relay, &owner, put_whole(upload.id, &bytes, &header))
        .await
        .unwrap();
}

/// Returns the action that stores a pack which builds on nothing.
pub(super) fn put_whole<'a>(id: PackId, bytes: &'a [u8], summary: &'a [u8]) -> Action<'a> {
    let listing = Some(Listing {
        parent: None,
        key_pack: None,
        replaces: Vec::new(),
        summary: NewSummary::of(summary),
    });
    Action::Put(Part {
        id,
        offset: 0,
        listing,
        bytes,
    })
}

/// Returns the bytes of all packs that a newcomer would read.
pub(super) async fn listed_bytes(relay: &RunningRelay) -> u64 {
    let owner = Membership::of_owner(Secret::from_name("mailbox"), "mailbox");
    let answer = request(relay, &owner, Action::List(ListQuery::default(), None))
        .await
        .unwrap();
    read_list(ListHead::split(&answer).unwrap().1)
        .unwrap()
        .into_iter()
        .map(|item| item.whole().unwrap().length)
        .sum()
}

/// Sends any request in the name of a member. Fails with the status of a refusal.
pub(super) async fn request(relay: &RunningRelay, member: &Membership, action: Action<'_>) -> Result<Vec<u8>, u16> {
    let parts = Vec::from_iter(relay.address.split('/'));
    let peer = parts.last().unwrap().parse::<PeerId>().unwrap();
    let url = format!("http://127.0.0.1:{}/mailbox", parts[4]);
    let keys = member.keys();
    let request = Request {
        access: member.discovery.mailbox_access(&peer.to_bytes()),
        store: member.first_owner(),
        signer: keys.identity(),
        time: std::time::UNIX_EPOCH.elapsed().unwrap().as_secs(),
        action,
    };
    let request = request.encode(&keys.pair.signing);
    let hash = AnswerHash::new(&request);
    let answer = NativeHttpClient::default()
        .send(&url, Some(&request), Download::new(1 << 24))
        .await;
    let key = PublicKey(*peer.to_bytes().last_chunk().unwrap());
    Ok(hash
        .verify(answer.map_err(|error| error.status.unwrap())?, &key)
        .unwrap())
}

#[tokio::test]
async fn a_false_pack_does_not_block_the_writes_of_others() {
    for is_sealed in [true, false] {
        let relay = start().await;
        upload_false_pack(&relay, is_sealed).await;
        let ben = open(&relay);
        ben.put("key", "value").await;
        ben.until_status("the upload", |status| status.pending == 0).await;
        ben.kill().await;
        let cat = open(&relay);
        cat.until("Ben's write", |cat| cat.len() == 1).await;
        if is_sealed {
            until_saved(&cat).await;
        }
    }
}

#[tokio::test]
async fn an_address_that_passes_the_connection_on_does_not_switch_the_other_off() {
    struct Withholding(&'static str);
    impl HttpClient for Withholding {
        fn send(&self, url: &str, body: Option<&[u8]>, download: Download) -> Pending<Answer> {
            match url.contains(self.0) {
                true => Box::pin(std::future::pending()),
                false => NativeHttpClient::default().send(url, body, download),
            }
        }
    }
    let relay = start().await;
    fill(&relay).await;
    let hosts = ["127.0.0.1", "localhost"];
    for hostile in hosts {
        let member = Member::open_at(
            "mailbox",
            hosts.map(|host| format!("ws://{host}:{}", relay.socket.port())),
        );
        let is_doubled = |status: &Status| status.relays.iter().any(|relay| relay.error.is_some());
        member.until_status("one connection", is_doubled).await;
        tokio::spawn(member.handle.mailboxes(Withholding(hostile)).run());
        member
            .until_status("the data", |status| status.storage.used_bytes > 0)
            .await;
        member.close().await;
    }
}
