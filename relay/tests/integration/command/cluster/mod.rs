//! What only a cluster has, on real PostgreSQL, SeaweedFS and HAProxy: `npm run gate -- cluster`.

mod faults;
mod parts;
mod sockets;
mod storage;

use gossipstore_net::{Handle, MailboxState, Options, Secret, mailbox::NativeHttpClient};
use tempfile::TempDir;

use self::parts::database_of;
pub(super) use self::parts::{Postgres, settings};
use super::{RelayProcess, admission::until};

/// Starts three processes. Each device gets to them by its own address.
fn start(arguments: &[&str]) -> ([RelayProcess; 3], TempDir) {
    let data = tempfile::tempdir().unwrap();
    ([(); 3].map(|()| RelayProcess::alone(data.path(), arguments)), data)
}

/// Runs statements in the database of a cluster on the shared server.
fn query(data: &TempDir, statements: &str) -> String {
    Postgres::shared().query(&database_of(data.path()), statements)
}

/// Opens a device that can get writes only over a link.
fn linked_device(url: &str, store: &str) -> Handle {
    let options = Options::new(store).secret(Secret::from_name(store)).relays([url]);
    let (node, store) = gossipstore_net::open(options).unwrap();
    tokio::spawn(node.run());
    store
}

fn device(url: &str, store: &str) -> Handle {
    let store = linked_device(url, store);
    tokio::spawn(store.mailboxes(NativeHttpClient::default()).run());
    store
}

async fn until_in_mailbox(store: &Handle) {
    let is_saved = |state: Option<MailboxState>| state == Some(MailboxState::Saved);
    until(store, |status| {
        status.pending == 0 && is_saved(status.mailboxes.first().map(|mailbox| mailbox.state))
    })
    .await;
}

/// Writes a key at one device, and waits until the other has it.
async fn pass_write([writer, reader]: &[Handle; 2], key: &str) {
    let mut events = reader.events();
    super::admission::put(writer, key).await;
    while reader.get(key).await.unwrap().is_none() {
        let event = tokio::time::timeout(crate::members::client::TIMEOUT, events.next()).await;
        assert!(event.is_ok(), "no {key}: {:#?}", [writer.status(), reader.status()]);
    }
}
