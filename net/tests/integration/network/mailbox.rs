//! Members that are never online together exchange their data through the copies at a relay.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use gossipstore_core::{
    cache::Limits,
    mailbox::{Action, Request, STATUS_OUTDATED},
};
use gossipstore_net::{
    MailboxState, Options, Secret,
    mailbox::{Download, HttpClient, HttpError, Mailboxes, NativeHttpClient},
    storage::Pending,
};

use super::support::{Member, RunningRelay, random_text};

pub(super) async fn start() -> RunningRelay {
    RunningRelay::start_with_mailboxes(|_| {}).await
}

pub(super) fn spawn_sync(member: &Member) -> Mailboxes {
    let mailboxes = member.handle.mailboxes(NativeHttpClient::default());
    tokio::spawn(mailboxes.clone().run());
    mailboxes
}

pub(super) fn open(relay: &RunningRelay) -> Member {
    let member = Member::open("mailbox", &[relay]);
    spawn_sync(&member);
    member
}

/// Opens a member, and waits until it has read the copy.
pub(super) async fn visit(relay: &RunningRelay) -> Member {
    let member = open(relay);
    until_saved(&member).await;
    member
}

pub(super) async fn until_saved(member: &Member) {
    until_states(member, &[MailboxState::Saved]).await;
}

pub(super) async fn until_states(member: &Member, states: &[MailboxState]) {
    member
        .until_status(&format!("{states:?}"), |status| {
            status.mailboxes.iter().map(|copy| &copy.state).eq(states)
        })
        .await;
}

#[tokio::test]
async fn a_member_who_is_alone_reads_what_others_have_left() {
    let relay = start().await;
    let first = open(&relay);
    first.put_many(0..1_000, "value").await;
    let large = "large ".repeat(400_000);
    first.put("large", &large).await;
    until_saved(&first).await;
    first.close().await;

    let second = open(&relay);
    second.until("everything", |member| member.len() == 1_001).await;
    assert_eq!(second.get("large").as_deref(), Some(&*large));
    second.put("large", "small").await;
    second.delete("key 00000").await;
    until_saved(&second).await;
    second.close().await;

    let third = open(&relay);
    third
        .until("the change", |member| member.get("large").as_deref() == Some("small"))
        .await;
    assert_eq!(third.len(), 1_000);
    assert!(third.handle.status().peers.is_empty());
    third.close().await;
}

#[tokio::test]
async fn the_last_write_of_a_closing_page_arrives_and_does_not_return_after_its_deletion() {
    let relay = start().await;
    let folder = tempfile::tempdir().unwrap();
    let [file, final_copy] = ["file", "at the end"].map(|name| folder.path().join(name));
    let first = Member::stored("mailbox", &relay, &file).await;
    let mailboxes = first.handle.mailboxes(NativeHttpClient::default());
    let task = tokio::spawn(mailboxes.clone().run());
    until_saved(&first).await;
    assert!(mailboxes.last_requests().is_empty());
    task.abort();
    first.put("last", "words").await;
    assert_eq!(first.handle.status().pending, 1);
    // A page that closes stores nothing after this.
    fs::copy(&file, &final_copy).unwrap();
    let [(url, request)] = mailboxes.last_requests().try_into().unwrap();
    assert!(mailboxes.last_requests().is_empty(), "only once");
    NativeHttpClient::default()
        .send(&url, Some(&request), Download::new(100))
        .await
        .unwrap();
    first.kill().await;

    let second = visit(&relay).await;
    assert_eq!(second.get("last").as_deref(), Some("words"));
    second.delete("last").await;
    until_saved(&second).await;
    second.close().await;

    let first = Member::stored("mailbox", &relay, &final_copy).await;
    spawn_sync(&first);
    until_saved(&first).await;
    assert_eq!(first.get("last"), None);
}

#[tokio::test]
async fn a_closing_page_sends_thousands_of_short_writes() {
    let relay = start().await;
    let member = Member::open("mailbox", &[&relay]);
    let mailboxes = member.handle.mailboxes(NativeHttpClient::default());
    let task = tokio::spawn(mailboxes.clone().run());
    until_saved(&member).await;
    task.abort();
    member.put_many(0..4_100, "").await;
    assert_eq!(mailboxes.last_requests().len(), 1);
}

#[tokio::test]
async fn a_closing_page_sends_nothing_while_its_store_is_disconnected() {
    let relay = start().await;
    let member = Member::open("mailbox", &[&relay]);
    let mailboxes = spawn_sync(&member);
    until_saved(&member).await;
    member.handle.set_disconnected(true);
    member.put("draft", "private").await;
    assert!(mailboxes.last_requests().is_empty());
}

#[tokio::test]
async fn writes_stay_pending_after_an_offline_opening_until_a_mailbox_has_acknowledged_them() {
    let relay = start().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    let member = Member::stored("mailbox", &relay, &file).await;
    let task = tokio::spawn(member.handle.mailboxes(NativeHttpClient::default()).run());
    member.put("uploaded", "value").await;
    until_saved(&member).await;
    task.abort();
    // No live entry remains of this author.
    member.delete("uploaded").await;
    member.close().await;

    let member = Member::stored("mailbox", &relay, &file).await;
    let mailboxes = member.handle.mailboxes(NativeHttpClient::default());
    assert_eq!(member.handle.status().pending, 1);
    tokio::spawn(mailboxes.run());
    until_saved(&member).await;
    member.close().await;

    let member = Member::stored("mailbox", &relay, &file).await;
    let _unread = member.handle.mailboxes(NativeHttpClient::default());
    assert_eq!(member.handle.status().pending, 0);
}

#[tokio::test]
async fn a_full_mailbox_is_a_state_and_its_writes_stay_pending() {
    let relay =
        RunningRelay::start_with_mailboxes(|options| options.mailboxes.as_mut().unwrap().mailbox_bytes = 50_000).await;
    let member = visit(&relay).await;
    member.put("large", &random_text(100_000)).await;
    until_states(&member, &[MailboxState::Waiting]).await;
    let status = member.handle.status();
    assert_eq!(status.pending, 1);
    assert!(status.mailboxes[0].error.as_ref().unwrap().contains("full"));
    member.delete("large").await;
    until_saved(&member).await;
    assert_eq!(member.handle.status().pending, 0);
}

#[tokio::test]
async fn each_relay_with_mailboxes_keeps_a_copy() {
    use MailboxState::{Saved, Waiting};
    let [without, first, second, third] = [RunningRelay::start().await, start().await, start().await, start().await];
    let member = Member::open("mailbox", &[&without, &first, &second, &third]);
    spawn_sync(&member);
    until_states(&member, &[Saved, Saved, Saved]).await;
    first.stop().await;
    member.put("key", "value").await;
    until_states(&member, &[Waiting, Saved, Saved]).await;
    assert_eq!(member.handle.status().pending, 0);
    member.close().await;
    assert_eq!(visit(&second).await.len(), 1);
    assert_eq!(visit(&third).await.len(), 1);
}

#[tokio::test]
async fn an_erased_copy_is_gone_until_the_next_write() {
    let relay = start().await;
    let member = Member::open("mailbox", &[&relay]);
    let mailboxes = spawn_sync(&member);
    member.put("key", &random_text(10_000)).await;
    until_saved(&member).await;
    mailboxes.erase(false).await.unwrap();
    assert!(mailboxes.last_requests().is_empty() && member.handle.status().mailboxes.is_empty());
    // Only the membership log stays, and it lies in the index.
    let left = relay.files().into_iter().filter(|(path, _)| !path.ends_with("lock"));
    let left = Vec::from_iter(left.map(|(path, bytes)| (path, bytes.len())));
    assert!(
        matches!(&left[..], [(path, ..2_000)] if path.ends_with("index")),
        "{left:?}"
    );
    member.put("later", "value").await;
    until_saved(&member).await;
    member.close().await;
    assert_eq!(visit(&relay).await.len(), 2, "the next write uploads a new copy");
}

#[tokio::test]
async fn uploads_go_on_after_an_erasure_that_was_given_up() {
    let relay = start().await;
    let member = Member::open("mailbox", &[&relay]);
    let mailboxes = spawn_sync(&member);
    member.put("key", "value").await;
    until_saved(&member).await;
    let is_paused = member.until_status("the erasure", |status| status.mailboxes.is_empty());
    tokio::select! {
        biased;
        _ = is_paused => {}
        _ = mailboxes.erase(false) => panic!("the erasure has ended unseen"),
    }
    member.put("later", "value").await;
    until_saved(&member).await;
}

/// Gives one answer to all requests for packs, and counts them.
struct Withholding {
    response: Result<Vec<u8>, HttpError>,
    attempts: Arc<AtomicUsize>,
}

impl HttpClient for Withholding {
    fn send(&self, url: &str, body: Option<&[u8]>, download: Download) -> Pending<Result<Vec<u8>, HttpError>> {
        let action = body.and_then(|body| Some(Request::decode(body).ok()?.0.action));
        if !matches!(action, Some(Action::Get { .. })) {
            return NativeHttpClient::default().send(url, body, download);
        }
        self.attempts.fetch_add(1, Ordering::Relaxed);
        Box::pin(std::future::ready(self.response.clone()))
    }
}

#[tokio::test]
async fn withheld_data_costs_few_requests_and_arrives_when_members_meet() {
    let gone = HttpError {
        status: Some(STATUS_OUTDATED),
        reason: "gone".into(),
    };
    // After an answer without a signature, the part is repeated once and shortened three times.
    for (response, expected) in [(Err(gone), 6), (Ok(Vec::new()), 5), (Ok("<h1>Log in</h1>".into()), 5)] {
        let relay = start().await;
        let author = Member::open("mailbox", &[&relay]);
        author.put("large", &random_text(100_000)).await;
        spawn_sync(&author).flush().await;
        author.close().await;

        let victim = Member::open("mailbox", &[&relay]);
        let attempts = Arc::default();
        tokio::spawn(
            victim
                .handle
                .mailboxes(Withholding {
                    response,
                    attempts: Arc::clone(&attempts),
                })
                .run(),
        );
        until_states(&victim, &[MailboxState::Waiting]).await;
        assert_eq!(attempts.load(Ordering::Relaxed), expected);
        let _other = open(&relay);
        victim.until("the withheld entry", |victim| victim.len() == 1).await;
    }
}

#[tokio::test]
async fn a_member_uploads_no_entries_whose_values_it_still_lacks() {
    let relay = start().await;
    let author = Member::open("mailbox", &[]);
    for n in 0..100 {
        author.put(&n.to_string(), &format!("{n:02}").repeat(50_000)).await;
    }
    // This ends all sync points, so the store arrives in one step.
    author.put("0", "changed").await;
    let options = Options::new("mailbox")
        .secret(Secret::from_name("mailbox"))
        .relays([&relay.address]);
    // The first session brings only 1 MiB of values.
    let (newcomer, _) = Member::subscribed_with(options.cache(Limits::new(None, Some(1 << 20)).unwrap()));
    let (link, exchange) = newcomer.handle.connect(&author.handle).unwrap();
    tokio::select! {
        () = exchange => unreachable!(),
        () = newcomer.until("all keys", |member| member.len() == 100) => link.end(),
    }
    spawn_sync(&newcomer).flush().await;
    assert!(
        newcomer.handle.status().mailboxes[0]
            .error
            .as_ref()
            .unwrap()
            .contains("yet to arrive")
    );
    newcomer.close().await;
    assert_eq!(visit(&relay).await.len(), 0);
}
