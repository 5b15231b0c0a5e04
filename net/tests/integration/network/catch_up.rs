//! Members that were away catch up in one session, and interrupted sessions leave no partial data.

use gossipstore_core::cache::Limits;
use gossipstore_net::{Events, NodeEvent, Options, Secret};

use super::support::{Member, RunningRelay, TIMEOUT, next_changes, put};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_member_receives_everything_in_one_change() {
    let relay = RunningRelay::start().await;
    let old = Member::open("newcomer", &[&relay]);
    old.put_many(0..1_000, "value").await;

    let (new, mut events) = Member::subscribed("newcomer", &relay);
    assert_eq!(next_changes(&mut events).await.len(), 1_000);
    assert_eq!(new.len(), 1_000);
    new.until_in_sync_with(1).await;
    old.until_in_sync_with(1).await;
}

/// Runs on one thread, as in a tab, where one long task blocks all others.
#[tokio::test]
async fn answers_callers_while_a_large_store_is_synchronised() {
    const KEYS: usize = 50_000;
    let relay = RunningRelay::start().await;
    let old = Member::open("large", &[&relay]);
    for first in (0..KEYS).step_by(1_000) {
        let writes = (first..first + 1_000).map(|key| put(&format!("key {key:05}"), &format!("value {key}"), None));
        old.handle.transact(writes.collect()).await.unwrap();
    }

    let (new, events) = Member::subscribed("large", &relay);
    let mut completed = 0;
    let synced = tokio::time::timeout(TIMEOUT, async {
        until_progress(events).await;
        while new.len() < KEYS {
            new.put(&format!("meanwhile {completed}"), "value").await;
            completed += 1;
            // Merging a session causes no events between its steps, so yield to let the node
            // continue.
            tokio::task::yield_now().await;
        }
    });
    synced.await.expect("the large store is synchronised");
    assert!(
        completed > 1,
        "{completed} writes were answered during the synchronisation"
    );
    old.until("what was written meanwhile", |member| member.len() == new.len())
        .await;
    new.until_in_sync_with(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_returning_member_receives_all_missed_writes_in_one_change() {
    let relay = RunningRelay::start().await;
    let home = Member::open("away", &[&relay]);
    let away = Member::open("away", &[&relay]);
    home.put_many(0..200, "old").await;
    home.until_in_sync_with(1).await;
    away.until("the first values", |member| member.len() == 200).await;

    let stopped = relay.stop().await;
    for member in [&home, &away] {
        member
            .until_status("being apart", |status| status.peers.is_empty())
            .await;
    }
    home.put_many(150..300, "new").await;
    home.delete("key 00000").await;

    let mut events = away.handle.events();
    let relay = stopped.start().await;
    assert_eq!(next_changes(&mut events).await.len(), 151, "150 values and a removal");
    assert_eq!((away.len(), away.get("key 00000")), (299, None));
    away.until_in_sync_with(1).await;
    relay.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_member_sees_all_keys_first_and_reads_wait_for_values() {
    let relay = RunningRelay::start().await;
    let old = Member::open("larger than memory", &[&relay]);
    fill(&old).await;
    // This ends all sync points, so the store arrives in one step.
    old.put("key 0", "changed").await;
    let options = Options::new("larger than memory")
        .secret(Secret::from_name("larger than memory"))
        .relays([relay.address.clone()])
        .cache(Limits::new(None, Some(1024 * 1024)).unwrap());
    let (new, mut events) = Member::subscribed_with(options);
    let changes = next_changes(&mut events).await;
    let lengths = changes.iter().filter_map(|change| {
        let value = change.current.as_ref().expect("nothing is deleted");
        Some(value.value.loaded()?.len())
    });
    assert_eq!(changes.len(), 256);
    assert!(
        lengths.sum::<usize>() <= 2 << 20,
        "the budget of 1 MiB, and the values in flight"
    );
    let value = new.handle.get("key 255").await.unwrap().expect("the key is there");
    assert_eq!(&value[..], "255 ".repeat(8 * 1024).as_bytes());
    let exported = new.handle.export().await.unwrap();
    assert_eq!(
        gossipstore_core::testing::Driver::new(1).import(&exported),
        Ok(()),
        "an export has all values"
    );
    new.until_status("having all values", |status| status.storage.missing == 0)
        .await;
    new.until_in_sync_with(1).await;
    old.until_in_sync_with(1).await;
}

/// Writes 8 MiB of distinct values, so that a session takes many turns.
async fn fill(member: &Member) {
    for key in 0..256 {
        member
            .put(&format!("key {key}"), &format!("{key} ").repeat(8 * 1024))
            .await;
    }
}

async fn until_progress(mut events: Events) {
    while !matches!(
        events.next().await.expect("the node is running"),
        NodeEvent::Progress { .. }
    ) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sender_killed_during_a_session_leaves_no_partial_data() {
    let relay = RunningRelay::start().await;
    let sender = Member::open("sender killed", &[&relay]);
    let bystander = Member::open("sender killed", &[&relay]);
    fill(&sender).await;
    bystander.until_in_sync_with(1).await;
    bystander.close().await;
    sender
        .until_status("being alone", |status| status.peers.is_empty())
        .await;

    let (receiver, events) = Member::subscribed("sender killed", &relay);
    until_progress(events).await;
    sender.kill().await;
    receiver
        .until_status("being alone", |status| status.peers.is_empty())
        .await;
    assert!(
        matches!(receiver.len(), 0 | 256),
        "expected all keys or none, not {}",
        receiver.len()
    );
    receiver.put("still", "alive").await;

    // Another member with the same data completes the synchronisation.
    let other = Member::open("sender killed", &[&relay]);
    fill(&other).await;
    receiver.until("everything", |member| member.len() == 257).await;
    receiver.until_in_sync_with(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_killed_during_a_session_does_not_affect_the_sender() {
    let relay = RunningRelay::start().await;
    let sender = Member::open("receiver killed", &[&relay]);
    fill(&sender).await;
    let (receiver, events) = Member::subscribed("receiver killed", &relay);
    until_progress(events).await;
    receiver.kill().await;
    sender
        .until_status("being alone", |status| status.peers.is_empty())
        .await;

    let next = Member::open("receiver killed", &[&relay]);
    next.until("everything", |member| member.len() == 256).await;
    next.until_in_sync_with(1).await;
}
