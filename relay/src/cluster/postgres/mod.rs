//! The cluster on PostgreSQL and a bucket. `migrations/` has the tables.
//!
//! * `database` with its `connector`, and `bucket` are the two clients, and `setup` prepares both.
//! * `storage` keeps the mailboxes there, and `garbage` deletes from the bucket.
//! * The `publisher` writes who is connected to this process, and the `directory` reads that of
//!   all. `tunnels` carry circuits between processes.
//! * `clock` compares the time of this process with the database's.
//! * `hints` shares the changes of mailboxes, and `traffic` the daily use of subjects.

mod bucket;
mod clock;
mod connector;
mod database;
mod database_tls;
mod database_url;
mod directory;
mod garbage;
mod hints;
mod publisher;
mod setup;
mod storage;
mod traffic;
mod tunnels;

use std::{io, path::Path, sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use libp2p::{PeerId, swarm::ConnectionId};
use tokio::net::TcpListener;

use self::{
    bucket::Bucket, database::Database, directory::Directory, publisher::Publisher, setup::Purpose,
    storage::PostgresStorage, tunnels::Tunnels,
};
use super::{Cluster, Joined, Process};
use crate::{
    circuits::{Call, Pipe},
    identity::Identity,
    mailboxes::{ClaimError, Original},
    rendezvous::{self, Found, Search},
    storage::{ClusterOptions, Folder, Objects},
};

/// The connections of one process. Each use has its own, so that a flood of one kind of request
/// holds up no other. The publisher and the hints have one more each.
const MAILBOX_CONNECTIONS: usize = 8;
const DIRECTORY_CONNECTIONS: usize = 2;

#[derive(Debug)]
struct PostgresCluster {
    database: Database,
    directory: Directory,
    publisher: Arc<Publisher>,
    tunnels: Tunnels,
}

/// Prepares the database and the bucket, opens the inner port, and announces this process.
pub(crate) async fn join(options: &ClusterOptions, process: &mut Process<'_>) -> Result<Joined, ClaimError> {
    let Process {
        identity,
        admission,
        changes,
        events,
        tasks,
    } = process;
    let listener = TcpListener::bind(options.listen).await;
    let listener =
        listener.map_err(|error| io::Error::other(format!("--listen-cluster {}: {error}", options.listen)))?;
    let address = listener.local_addr()?;
    let (database, bucket) = open(options, identity, Purpose::Serve).await?;
    let tunnels = Tunnels::new(identity);
    let publisher = Publisher::start(&database, address, tunnels.clone(), tasks).await?;
    hints::start(&database, Arc::clone(changes), tasks).await?;
    let find_reservation = {
        let publisher = Arc::clone(&publisher);
        move |peer, number| publisher.connection_of(peer, number)
    };
    tasks.spawn(tunnels.clone().serve(listener, events.clone(), find_reservation));
    tasks.spawn(garbage::collect_regularly(database.clone(), bucket.clone()));
    tasks.spawn(traffic::share_regularly(database.clone(), Arc::clone(admission)));
    tracing::info!("the other processes of the cluster reach this one at {address}");
    let cluster = PostgresCluster {
        directory: Directory::new(database.with_own_pool(DIRECTORY_CONNECTIONS), address),
        database: database.clone(),
        publisher,
        tunnels,
    };
    Ok(Joined {
        cluster: Arc::new(cluster),
        storage: Arc::new(PostgresStorage::new(database, bucket)),
    })
}

/// Copies the mailboxes in the data folder of a single relay. Returns their number.
pub(crate) async fn import(options: &ClusterOptions, identity: &Identity, data: &Path) -> Result<usize, ClaimError> {
    let folder =
        Folder::open_existing(data).map_err(|error| io::Error::other(format!("{}: {error}", data.display())))?;
    let folder = Arc::new(folder);
    // The database must not be claimed for a key that the folder refuses.
    let original = Original::claim(folder, identity)?;
    let (database, bucket) = open(options, identity, Purpose::Import).await?;
    let storage = PostgresStorage::new(database.clone(), bucket);
    let copy = tokio::task::spawn_blocking(move || {
        let names = original.copy_to(&storage)?;
        // The relay may have run since an interrupted import, and have deleted some.
        storage.retain(&names).map(|()| names.len())
    });
    let count = copy.await.map_err(io::Error::other)??;
    setup::finish_import(&database).await?;
    Ok(count)
}

/// Opens the mailboxes for a program that serves no devices.
pub(crate) async fn storage(options: &ClusterOptions, identity: &Identity) -> Result<Arc<dyn Objects>, ClaimError> {
    let (database, bucket) = open(options, identity, Purpose::Serve).await?;
    Ok(Arc::new(PostgresStorage::new(database, bucket)))
}

async fn open(
    options: &ClusterOptions,
    identity: &Identity,
    purpose: Purpose,
) -> Result<(Database, Bucket), ClaimError> {
    // The bucket's client uses the default provider. This fails if the process has chosen one.
    let _ = Arc::unwrap_or_clone(crate::tls::provider()).install_default();
    let database = Database::new(&options.database, MAILBOX_CONNECTIONS)?;
    let bucket = Bucket::new(&options.bucket)?;
    setup::prepare(&database, &bucket, identity, purpose).await?;
    Ok((database, bucket))
}

impl Cluster for PostgresCluster {
    fn publish(&self, reservations: Vec<(PeerId, Option<ConnectionId>)>, registrations: Vec<rendezvous::Change>) {
        self.publisher.publish(reservations, registrations);
    }

    fn flush(&self) -> BoxFuture<'static, io::Result<()>> {
        self.publisher.flush().boxed()
    }

    fn discover(&self, search: Search) -> BoxFuture<'static, io::Result<Vec<Found>>> {
        let directory = self.directory.clone();
        let complete_at = self.publisher.complete_at();
        Box::pin(async move {
            tokio::time::sleep_until(complete_at).await;
            directory.discover(search).await
        })
    }

    fn tunnel(&self, call: Call, namespaces: Vec<u64>) -> BoxFuture<'static, io::Result<Pipe>> {
        let directory = self.directory.clone();
        let tunnels = self.tunnels.clone();
        Box::pin(async move {
            let address = directory.process_of(&call).await?.ok_or(io::ErrorKind::NotFound)?;
            tunnels.open(&address, call, namespaces).await
        })
    }

    fn traffic(&self, only: Option<String>) -> BoxFuture<'static, io::Result<Vec<(String, Duration)>>> {
        traffic::read(self.database.clone(), only).boxed()
    }

    fn is_available(&self) -> bool {
        self.database.is_available()
    }

    fn leave(&self) -> BoxFuture<'static, ()> {
        let publisher = Arc::clone(&self.publisher);
        Box::pin(async move { publisher.leave().await })
    }
}
