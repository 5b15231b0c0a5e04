//! Files and long packs: their way through mailboxes and between members, and its cost.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use gossipstore_core::{
    files::{CHUNK_BYTES, Reference},
    mailbox::{Action, Part, Request},
    replica::Write,
};
use gossipstore_net::{
    FileLimit, FileWriter, MailboxState, Options, Secret, StoreError, SyncState, mailbox::EraseError,
};

use super::{
    local::link,
    mailbox::{open, spawn_sync, start, until_saved, until_states, visit},
    mailbox_faults::{Proxy, listed_bytes, refusal},
    support::{Member, RunningRelay, TIMEOUT, random_text},
};

const MB: usize = 1_000_000;

fn contents(seed: u8, length: usize) -> Vec<u8> {
    (0..length).map(|at| (at % 251) as u8 ^ seed).collect()
}

fn options(relay: &RunningRelay, files: FileLimit) -> Options {
    Options {
        files,
        ..Options::new("mailbox")
            .secret(Secret::from_name("mailbox"))
            .relays([&relay.address])
    }
}

impl Member {
    pub(super) async fn add_file(&self, key: &str, bytes: &[u8]) -> Reference {
        let mut writer = FileWriter::new(self.handle.files()).unwrap();
        writer.write(bytes).await.unwrap();
        let file = writer.finish().await.unwrap();
        writer.keep();
        self.refer_to(key, &file).await;
        file
    }

    async fn refer_to(&self, key: &str, file: &Reference) {
        let (key, value, context) = (key.into(), file.encode("", "", 0).into(), None);
        self.handle
            .transact(vec![Write::Put { key, value, context }])
            .await
            .unwrap();
    }

    pub(super) async fn read_file(&self, file: Reference) -> Result<Vec<u8>, StoreError> {
        let mut bytes = Vec::new();
        for chunk in 0..file.chunks() {
            bytes.extend(self.handle.files().read(file, chunk, false).await?);
        }
        Ok(bytes)
    }

    async fn until_nothing_is_pending(&self) {
        self.until_status("no pending write", |status| status.pending == 0)
            .await;
    }

    fn sync_through(&self, proxy: &Proxy) -> tokio::task::JoinHandle<()> {
        tokio::spawn(self.handle.mailboxes(proxy.clone()).run())
    }
}

/// Returns a proxy that counts the bytes of requests, and refuses long parts that begin after the
/// offset `limit`. Parts may overtake each other, so a limit on their sum would leave gaps.
fn counting(limit: usize) -> (Proxy, Arc<AtomicUsize>) {
    let sent = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&sent);
    let proxy = Proxy::new(move |request| {
        let offset = match Request::decode(request).unwrap().0.action {
            Action::Put(Part { offset, .. }) | Action::Write { offset, .. } => offset,
            _ => 0,
        };
        if request.len() > 10_000 && offset as usize > limit {
            return refusal(502, "the line is down".into());
        }
        counted.fetch_add(request.len(), Relaxed);
        None
    });
    (proxy, sent)
}

#[tokio::test]
async fn files_of_all_lengths_reach_a_member_who_is_alone_and_are_uploaded_once() {
    let (relay, (proxy, sent)) = (start().await, counting(usize::MAX));
    let author = proxy.open(&relay);
    let lengths = [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES];
    let mut files = Vec::new();
    for length in lengths {
        files.push(author.add_file(&length.to_string(), &contents(1, length)).await);
    }
    author.refer_to("copy", &files[5]).await;
    author.until_nothing_is_pending().await;
    author.kill().await;
    assert!(sent.load(Relaxed) < lengths.iter().sum::<usize>() + 20_000);

    let reader = visit(&relay).await;
    assert_eq!((reader.len(), reader.handle.status().files.bytes), (7, 0));
    for (file, length) in files.into_iter().zip(lengths) {
        assert!(reader.read_file(file).await.unwrap() == contents(1, length));
    }
}

#[tokio::test]
async fn the_upload_of_a_file_holds_back_no_write_and_resumes_after_a_crash() {
    let (relay, folder) = (start().await, tempfile::tempdir().unwrap());
    let (proxy, sent) = counting(2 * MB);
    let author = Member::stored("mailbox", &relay, &folder.path().join("disk")).await;
    let task = author.sync_through(&proxy);
    let file = author.add_file("file", &contents(2, 5 * MB)).await;
    author
        .until_status("the failure", |status| status.sync == SyncState::Blocked)
        .await;
    author.put("small", "write").await;
    author
        .until_status("the small write", |status| {
            status.pending == 1 && status.mailboxes[0].missing_files == 1
        })
        .await;
    assert_eq!(author.handle.status().mailboxes[0].state, MailboxState::Waiting);
    fs::copy(folder.path().join("disk"), folder.path().join("crashed")).unwrap();
    task.abort();
    author.kill().await;

    let (proxy, resent) = counting(usize::MAX);
    let author = Member::stored("mailbox", &relay, &folder.path().join("crashed")).await;
    assert_eq!(author.handle.status().files.pending_bytes, file.size);
    author.sync_through(&proxy);
    author.until_nothing_is_pending().await;
    author.kill().await;
    assert!(sent.load(Relaxed) + resent.load(Relaxed) < 5 * MB + 20_000);
    assert!(visit(&relay).await.read_file(file).await.unwrap() == contents(2, 5 * MB));
}

#[tokio::test]
async fn the_upload_of_a_long_pack_resumes_after_a_crash() {
    let (relay, folder) = (start().await, tempfile::tempdir().unwrap());
    let (proxy, sent) = counting(2 * MB);
    let author = Member::stored("mailbox", &relay, &folder.path().join("disk")).await;
    author.put_many(0..5, &random_text(MB)).await;
    let task = author.sync_through(&proxy);
    until_states(&author, &[MailboxState::Waiting]).await;
    task.abort();
    fs::copy(folder.path().join("disk"), folder.path().join("crashed")).unwrap();
    author.kill().await;

    let (proxy, resent) = counting(usize::MAX);
    let author = Member::stored("mailbox", &relay, &folder.path().join("crashed")).await;
    author.sync_through(&proxy);
    until_saved(&author).await;
    assert_eq!(author.handle.status().files.bytes, 0);
    author.kill().await;
    assert!(sent.load(Relaxed) > 2 * MB && sent.load(Relaxed) + resent.load(Relaxed) < 5 * MB * 9 / 10);
    assert_eq!(visit(&relay).await.len(), 5);
}

#[tokio::test]
async fn a_small_write_costs_little_and_a_mailbox_of_dead_values_shrinks() {
    let (relay, (proxy, sent)) = (start().await, counting(usize::MAX));
    let author = proxy.open(&relay);
    author.put_many(0..20, &random_text(MB / 4)).await;
    until_saved(&author).await;
    let before = sent.load(Relaxed);
    author.put("small", "write").await;
    until_saved(&author).await;
    assert!(sent.load(Relaxed) - before < 4_000);

    for key in 1..20 {
        author.delete(&format!("key {key:05}")).await;
    }
    until_saved(&author).await;
    // No event tells of a merge.
    let has_merged = async {
        while listed_bytes(&relay).await > MB as u64 / 3 {
            tokio::time::sleep(TIMEOUT / 1_000).await;
        }
    };
    tokio::time::timeout(TIMEOUT, has_merged).await.expect("a merge");
    author.kill().await;
    assert_eq!(visit(&relay).await.len(), 2);
}

#[tokio::test]
async fn a_full_mailbox_for_files_holds_back_neither_writes_nor_smaller_files() {
    let relay =
        RunningRelay::start_with_mailboxes(|options| options.mailboxes.as_mut().unwrap().files_bytes = MB as u64).await;
    let (author, _) = Member::subscribed_with(options(&relay, FileLimit::Bytes(0)));
    spawn_sync(&author);
    let large = author.add_file("large", &contents(3, 2 * MB)).await;
    author.add_file("first", &contents(4, 600_000)).await;
    author.put("small", "write").await;
    // Only the file that the mailbox has is evicted.
    let is_blocked = |status: &gossipstore_net::Status| status.sync == SyncState::Blocked && status.pending == 1;
    author
        .until_status("the refusal", |status| {
            is_blocked(status) && status.files.bytes < 2_100_000
        })
        .await;
    assert!(author.handle.status().files.problem.unwrap().contains("no room") && author.handle.files().has_all(&large));

    // Garbage makes room at once.
    author.delete("large").await;
    author.delete("first").await;
    let second = author.add_file("second", &contents(5, 600_000)).await;
    author.until_nothing_is_pending().await;
    author.kill().await;
    assert!(visit(&relay).await.read_file(second).await.unwrap() == contents(5, 600_000));
    assert!(relay.files().values().map(Vec::len).sum::<usize>() < 700_000);
}

#[tokio::test]
async fn a_member_that_keeps_all_files_fetches_them_and_serves_others_without_a_mailbox() {
    let relay = RunningRelay::start().await;
    let (author, _) = Member::subscribed_with(options(&relay, FileLimit::Bytes(0)));
    let (keeper, _) = Member::subscribed_with(options(&relay, FileLimit::All));
    let file = author.add_file("file", &contents(6, 2 * MB)).await;
    author.until_nothing_is_pending().await;
    assert!(keeper.handle.files().has_all(&file) && author.handle.files().has_all(&file));
    author.kill().await;
    let reader = Member::open("mailbox", &[]);
    assert_eq!(reader.read_file(file).await, Err(StoreError::FileUnavailable));
    link(&reader, &keeper);
    reader.until_in_sync_with(1).await;
    assert!(reader.read_file(file).await.unwrap() == contents(6, 2 * MB));
}

#[tokio::test]
async fn the_chunks_of_a_damaged_backup_give_way_to_the_right_ones() {
    let bytes = contents(8, 2 * MB);
    let file = Member::open("mailbox", &[]).add_file("file", &bytes).await;
    let member = Member::open("mailbox", &[]);
    let files = member.handle.files();
    let add_all = async |bytes: &[u8]| {
        let mut hashes = Vec::new();
        for (chunk, bytes) in (0..).zip(bytes.chunks(CHUNK_BYTES)) {
            hashes.extend(files.add_chunk(file, chunk, bytes.into()).await?.0);
        }
        Ok::<_, StoreError>(hashes)
    };
    // The first restore is interrupted before it can compare the hash of the file.
    add_all(&contents(9, 2 * MB)).await.unwrap();
    let mut writer = FileWriter::of(files.clone(), &file);
    for piece in bytes.chunks(100_000) {
        writer.write(piece).await.unwrap();
    }
    writer.finish().await.unwrap();
    assert!(member.read_file(file).await.unwrap() == bytes);
    // Now the index is here, and shows each wrong chunk at once.
    assert_eq!(add_all(&contents(9, 2 * MB)).await, Err(StoreError::FileDamaged));
    assert!(member.read_file(file).await.unwrap() == bytes);
}

#[tokio::test]
async fn no_read_returns_the_wrong_bytes_of_a_member_or_a_relay() {
    let relay = start().await;
    let author = open(&relay);
    let file = author.add_file("file", &contents(7, 2 * MB)).await;
    author.until_nothing_is_pending().await;
    author.kill().await;

    // A member knows the key, so it can store other bytes under the same id, and seal them
    // properly.
    let liar = Member::open("mailbox", &[]);
    for chunk in 0..file.chunks() {
        let wrong = vec![0; file.part_len(chunk).unwrap()];
        liar.handle.files().add_chunk(file, chunk, wrong).await.unwrap();
    }
    let sealed = |chunk: u32| {
        file.key.seal(
            chunk,
            contents(7, 2 * MB)[chunk as usize * CHUNK_BYTES..][..CHUNK_BYTES].into(),
        )
    };
    let mut flipped = sealed(2);
    flipped[0] ^= 1;
    for (right, wrong) in [
        (sealed(1), file.key.seal(1, vec![0; CHUNK_BYTES])),
        (sealed(2), flipped),
    ] {
        let mut places = relay.files().into_iter().filter_map(|(path, stored)| {
            Some((
                stored.windows(32).position(|start| *start == right[..32])?,
                stored,
                path,
            ))
        });
        let (at, mut stored, path) = places.next().unwrap();
        stored.splice(at..at + wrong.len(), wrong);
        fs::write(path, stored).unwrap();
    }

    let reader = visit(&relay).await;
    link(&reader, &liar);
    reader.until_in_sync_with(1).await;
    for (chunk, expected) in contents(7, 2 * MB).chunks(CHUNK_BYTES).enumerate() {
        let read = reader.handle.files().read(file, chunk as u32, false).await;
        assert!(
            read.ok().as_deref() == (![1, 2].contains(&chunk)).then_some(expected),
            "chunk {chunk}"
        );
    }
}

#[tokio::test]
async fn a_mailbox_is_not_erased_while_it_may_have_the_only_copy_of_a_file() {
    let relay = start().await;
    let writer = Member::open("mailbox", &[&relay]);
    let mailboxes = spawn_sync(&writer);
    let file = writer.add_file("photo", b"bytes").await;
    until_saved(&writer).await;
    mailboxes.flush().await;
    writer.close().await;
    let other = Member::open("mailbox", &[&relay]);
    let mailboxes = spawn_sync(&other);
    assert!(matches!(
        mailboxes.erase(false).await,
        Err(EraseError::FilesMissing { files: 1 })
    ));
    assert_eq!(other.read_file(file).await.unwrap(), b"bytes");
    mailboxes.erase(false).await.unwrap();
}
