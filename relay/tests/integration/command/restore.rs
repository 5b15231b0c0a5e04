//! The operator's day by `docs/alerts.md`: objects are lost, and a backup or a writer has them.

use std::{fs, path::Path};

use gossipstore_core::{files::Reference, replica::Write, testing::noise};
use gossipstore_net::{Handle, MailboxState};
use tempfile::TempDir;

use super::{
    RelayProcess,
    admission::until,
    assert_start_fails, command_with_data,
    devices::{device, put_file, read_file, until_in_mailbox},
};

const STORE: &str = "diary";
const LENGTH: usize = 300_000;

/// A relay whose writer has saved a long value and a file.
struct Day {
    data: TempDir,
    relay: Option<RelayProcess>,
    port: u16,
    writer: Handle,
    file: Reference,
}

impl Day {
    async fn begin() -> Self {
        let data = tempfile::tempdir().unwrap();
        let relay = RelayProcess::alone(data.path(), &[]);
        let port = relay.port();
        let writer = device(&format!("ws://127.0.0.1:{port}"), STORE);
        let write = Write::Put {
            key: "text".into(),
            value: noise("text", LENGTH).into(),
            context: None,
        };
        writer.transact(vec![write]).await.unwrap();
        let file = put_file(&writer, "photo", &noise("photo", LENGTH)).await;
        until_in_mailbox(&writer).await;
        Self {
            data,
            relay: Some(relay),
            port,
            writer,
            file,
        }
    }

    fn stop(&mut self) {
        assert_eq!(self.relay.take().unwrap().stop("-TERM").0, Some(0));
    }

    fn start(&mut self) -> &RelayProcess {
        let address = format!("127.0.0.1:{}", self.port);
        (self.relay).insert(RelayProcess::alone(self.data.path(), &["--listen-ws", &address]))
    }

    fn open(&self) -> Handle {
        device(&format!("ws://127.0.0.1:{}", self.port), STORE)
    }

    /// Returns the exit code and the output of `--verify`.
    fn verify(&self) -> (Option<i32>, String) {
        let output = command_with_data(self.data.path(), &["--verify"]).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    }

    /// Deletes all objects, and returns a function that restores them.
    fn lose_objects(&self) -> Box<dyn FnOnce()> {
        #[cfg(feature = "cluster")]
        if super::is_on_cluster() {
            use super::cluster::{bucket_objects, query, send_to_bucket};
            let paths = bucket_objects(&self.data).into_iter();
            let backup = Vec::from_iter(paths.map(|path| (send_to_bucket("GET", &path, &[]), path)));
            (backup.iter()).for_each(|(_, path)| drop(send_to_bucket("DELETE", path, &[])));
            // The sweep would come within a day.
            query(&self.data, "UPDATE mailboxes SET due = now()");
            return Box::new(move || {
                (backup.iter()).for_each(|(bytes, path)| drop(send_to_bucket("PUT", path, bytes)))
            });
        }
        let entries = |folder: &Path| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        let outer = entries(&self.data.path().join("mailboxes")).filter(|path| path.is_dir());
        let files = outer.flat_map(|path| entries(&path)).flat_map(|path| entries(&path));
        let objects = files.filter(|path| !path.ends_with("index"));
        let backup = Vec::from_iter(objects.map(|path| (fs::read(&path).unwrap(), path)));
        backup.iter().for_each(|(_, path)| fs::remove_file(path).unwrap());
        Box::new(move || backup.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap()))
    }

    async fn assert_complete(&self, store: &Handle) {
        until_in_mailbox(store).await;
        assert!(*store.get("text").await.unwrap().unwrap() == *noise("text", LENGTH));
        assert!(read_file(store, self.file).await == noise("photo", LENGTH));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sweep_raises_the_alert_and_a_waiting_newcomer_gets_everything_after_the_restore() {
    let mut day = Day::begin().await;
    day.writer.close().await;
    day.stop();
    let restore = day.lose_objects();
    day.start().until("/metrics", "damaged_mailboxes_total 1\n");
    let newcomer = day.open();
    let status = until(&newcomer, |status| status.mailboxes[0].state == MailboxState::Waiting).await;
    assert!(status.mailboxes[0].error.as_ref().unwrap().contains("cannot be read"));

    day.stop();
    let (code, output) = day.verify();
    assert!(code == Some(1) && output.starts_with("damaged "), "{output}");
    restore();
    let intact = "mailboxes: 1 intact, 0 damaged, 0 replaced, 0 unreadable\n";
    assert_eq!(day.verify(), (Some(0), intact.into()));
    day.start();
    day.assert_complete(&newcomer).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_backup_a_writer_repairs_after_the_verification() {
    let mut day = Day::begin().await;
    day.stop();
    until(&day.writer, |status| status.mailboxes[0].state != MailboxState::Saved).await;
    drop(day.lose_objects());
    assert_eq!(day.verify().0, Some(1));
    day.start();
    until_in_mailbox(&day.writer).await;
    day.writer.close().await;
    day.assert_complete(&day.open()).await;

    day.stop();
    let (code, output) = day.verify();
    assert!(code == Some(0) && output.starts_with("replaced "), "{output}");
}

#[test]
fn a_verification_of_the_wrong_folder_fails_and_creates_nothing() {
    let data = tempfile::tempdir().unwrap();
    assert_start_fails(&["--verify", "--data", data.path().to_str().unwrap()], "relay.key");
    assert_eq!(fs::read_dir(data.path()).unwrap().count(), 0);
}
