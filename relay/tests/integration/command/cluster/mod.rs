//! What only a cluster has, on real PostgreSQL, SeaweedFS, HAProxy and PgBouncer:
//! `npm run gate -- cluster`.

mod bucket;
mod clocks;
mod connections;
mod faults;
mod parts;
mod sockets;
mod storage;

use gossipstore_net::Handle;
use tempfile::TempDir;

use self::parts::database_of;
pub(super) use self::{
    bucket::{bucket_objects, send_to_bucket},
    parts::{Postgres, settings},
};
use super::{
    RelayProcess,
    devices::{device, linked_device, until_in_mailbox},
};

/// Starts three processes. Each device gets to them by its own address.
fn start(arguments: &[&str]) -> ([RelayProcess; 3], TempDir) {
    let data = tempfile::tempdir().unwrap();
    ([(); 3].map(|()| RelayProcess::alone(data.path(), arguments)), data)
}

/// Runs statements in the database of a cluster.
pub(super) fn query(data: &TempDir, statements: &str) -> String {
    Postgres::of(data.path()).query(&database_of(data.path()), statements)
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
