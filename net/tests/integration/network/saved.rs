//! Whose copy counts for `saved` and `pending`.

use gossipstore_net::{
    MailboxState, Opening, Options, Secret, SyncState, open_stored, storage::RedbStorage, summarize,
};

use super::{
    mailbox::{open, spawn_sync, start, until_saved, until_states},
    support::{Member, RunningRelay, random_text},
};

#[tokio::test]
async fn a_member_in_memory_is_no_copy_beside_a_full_mailbox() {
    let relay =
        RunningRelay::start_with_mailboxes(|options| options.mailboxes.as_mut().unwrap().mailbox_bytes = 50_000).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("writer");
    let writer = Member::stored("mailbox", &relay, &file).await;
    spawn_sync(&writer);
    let bot = open(&relay);
    writer.put("large", &random_text(100_000)).await;
    until_states(&writer, &[MailboxState::Waiting]).await;
    writer.until_in_sync_with(1).await;
    assert_eq!(bot.len(), 1);
    assert_eq!(writer.handle.status().sync, SyncState::Blocked);
    writer.close().await;
    assert_eq!(pending_in(&file).await, 1);

    let writer = Member::stored("mailbox", &relay, &file).await;
    let _with_disk = Member::stored("mailbox", &relay, &folder.path().join("other")).await;
    writer.until_status("a copy", |status| status.pending == 0).await;
}

#[tokio::test]
async fn a_store_of_the_same_process_is_no_copy_beside_a_full_mailbox() {
    let relay =
        RunningRelay::start_with_mailboxes(|options| options.mailboxes.as_mut().unwrap().mailbox_bytes = 50_000).await;
    let folder = tempfile::tempdir().unwrap();
    let writer = Member::stored("mailbox", &relay, &folder.path().join("writer")).await;
    spawn_sync(&writer);
    let storage = storage_at(&folder.path().join("beside")).await;
    let options = Options::new("mailbox").secret(Secret::from_name("mailbox"));
    let beside = Member::run(open_stored(options, storage).await.unwrap());
    super::local::link(&writer, &beside);
    writer.put("large", &random_text(100_000)).await;
    until_states(&writer, &[MailboxState::Waiting]).await;
    writer.until_in_sync_with(1).await;
    let status = writer.handle.status();
    assert_eq!((beside.len(), status.pending, status.sync), (1, 1, SyncState::Blocked));
}

#[tokio::test]
async fn a_new_relay_voids_the_confirmations_although_the_store_never_loads() {
    let [former, new] = [start().await, start().await];
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("writer");
    let writer = Member::stored("mailbox", &former, &file).await;
    spawn_sync(&writer);
    writer.put_many(0..200, "value").await;
    until_saved(&writer).await;
    writer.close().await;
    assert_eq!(pending_in(&file).await, 0);

    let options = Options::new("mailbox").relays([&new.address]);
    let opening = Opening::begin(options, Box::new(storage_at(&file).await)).await;
    drop(opening.unwrap());
    assert_eq!(pending_in(&file).await, 200);

    let writer = Member::run(
        open_stored(Options::new("mailbox"), storage_at(&file).await)
            .await
            .unwrap(),
    );
    assert_eq!(writer.handle.status().pending, 200);
    spawn_sync(&writer);
    until_saved(&writer).await;
    writer.close().await;
    assert_eq!(pending_in(&file).await, 0);
}

async fn pending_in(file: &std::path::Path) -> usize {
    let summary = summarize("mailbox", Box::new(storage_at(file).await)).await;
    summary.unwrap().unwrap().pending
}

/// Opens a file as soon as the tasks of its closed store have ended.
async fn storage_at(file: &std::path::Path) -> RedbStorage {
    let opened = async {
        loop {
            match RedbStorage::open(file) {
                Ok(storage) => return storage,
                Err(_) => tokio::task::yield_now().await,
            }
        }
    };
    tokio::time::timeout(super::support::TIMEOUT, opened).await.unwrap()
}
