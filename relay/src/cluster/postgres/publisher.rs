//! Keeps the rows of this process equal to its memory: its heartbeat, its reservations and its
//! registrations.
//!
//! One task writes all changes, in batches. After any failure it writes everything again under a
//! new id, so it never has to know which rows have survived. The rows of a silent process are
//! deleted by the others. The heartbeat also decides whether the database counts as available.

use std::{
    collections::{HashMap, HashSet},
    hash::Hash,
    io, mem,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use libp2p::{PeerId, swarm::ConnectionId};
use tokio::{
    sync::{Notify, oneshot},
    task::JoinSet,
    time::{Instant, sleep, timeout_at},
};

use super::{
    clock,
    database::{Database, RECONNECT_DELAY, SYNC_STANDBY, random_id, unavailable},
    tunnels::Tunnels,
};
use crate::rendezvous::{self, Namespace};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

const OUTAGE_LOG_INTERVAL: Duration = Duration::from_secs(30);

/// Time after an outage in which all processes have written their rows again: a heartbeat to notice
/// it, and a new connection.
const RECOVERY_TIME: Duration = Duration::from_secs(3);

/// The most rows of one statement, so that it ends long before the next heartbeat is missed.
const BATCH_ROWS_MAX: usize = 4_096;

/// Also deletes the processes that have missed three heartbeats, and so their other rows.
const HEARTBEAT: &str = "
    WITH silent AS (
        DELETE FROM processes WHERE id IN (
            SELECT id FROM processes WHERE heartbeat < now() - interval '6 seconds' AND id <> $1 FOR UPDATE SKIP LOCKED
        )
    )
    UPDATE processes SET heartbeat = now() WHERE id = $1 RETURNING id";

/// A null number removes a row. Returns the older reservations of the same peers at other
/// processes. Their order depends on no clock but the database's.
const WRITE_RESERVATIONS: &str = "
    WITH changed AS (SELECT * FROM unnest($2::bytea[], $3::bigint[], $4::float8[]) AS changed (peer, number, age)),
    removed AS (
        DELETE FROM reservations
        WHERE process = $1 AND peer = ANY (ARRAY (SELECT peer FROM changed WHERE number IS NULL))
    ),
    added AS (
        INSERT INTO reservations (peer, process, number, since)
        SELECT peer, $1, number, now() - make_interval(secs => age) FROM changed WHERE number IS NOT NULL
        ON CONFLICT (peer, process) DO UPDATE SET number = excluded.number, since = excluded.since
        RETURNING peer, since
    )
    SELECT address, peer, number FROM added JOIN reservations AS old USING (peer) JOIN processes ON id = process
    WHERE old.since < added.since AND address <> $5";

/// A null record removes a row.
const WRITE_REGISTRATIONS: &str = "
    WITH changed AS (
        SELECT * FROM unnest($2::bytea[], $3::bytea[], $4::bytea[], $5::bigint[])
        AS changed (namespace, peer, record, seconds)
    ),
    removed AS (
        DELETE FROM registrations AS old USING changed
        WHERE (old.namespace, old.peer, old.process) = (changed.namespace, changed.peer, $1) AND changed.record IS NULL
    )
    INSERT INTO registrations (namespace, peer, process, record, seconds)
    SELECT namespace, peer, $1, record, seconds FROM changed WHERE record IS NOT NULL
    ON CONFLICT (namespace, peer, process) DO UPDATE SET record = excluded.record, seconds = excluded.seconds";

#[derive(Debug)]
pub(super) struct Publisher {
    /// The database of the other parts, whose availability this one sets.
    shared: Database,
    database: Database,
    address: String,
    tunnels: Tunnels,
    state: Mutex<State>,
    has_work: Notify,
}

#[derive(Debug)]
struct State {
    /// That of this process's row.
    id: i64,
    reservations: Mirror<PeerId, Reservation>,
    /// The record and the lifetime of each.
    registrations: Mirror<(Namespace, PeerId), (Bytes, Duration)>,
    next_number: i64,
    /// They wait until all changes are written. Dropping them reports a failure.
    flushes: Vec<oneshot::Sender<()>>,
    /// Until then, the rows of other processes may still be missing after an outage.
    complete_at: Instant,
}

#[derive(Clone, PartialEq, Debug)]
struct Reservation {
    connection: ConnectionId,
    number: i64,
    since: Instant,
}

/// The rows that a table should have, and the keys of those that it does not have so yet.
#[derive(Debug)]
struct Mirror<K, V> {
    rows: HashMap<K, V>,
    dirty: HashSet<K>,
}

impl Publisher {
    /// Announces this process, and adds the task that keeps its rows.
    pub(super) async fn start(
        database: &Database,
        address: SocketAddr,
        tunnels: Tunnels,
        tasks: &mut JoinSet<()>,
    ) -> io::Result<Arc<Self>> {
        let publisher = Arc::new(Self {
            shared: database.clone(),
            database: database.probe(),
            address: address.to_string(),
            tunnels,
            state: Mutex::new(State {
                id: 0,
                reservations: Mirror::new(),
                registrations: Mirror::new(),
                // An earlier process at this address has used other numbers.
                next_number: random_id()?,
                flushes: Vec::new(),
                complete_at: Instant::now(),
            }),
            has_work: Notify::new(),
        });
        publisher.announce().await?;
        tasks.spawn(Arc::clone(&publisher).run());
        Ok(publisher)
    }

    pub(super) fn publish(
        &self,
        reservations: Vec<(PeerId, Option<ConnectionId>)>,
        registrations: Vec<rendezvous::Change>,
    ) {
        let state = &mut *self.lock();
        for (peer, connection) in reservations {
            state.next_number = state.next_number.wrapping_add(1);
            let reservation = connection.map(|connection| Reservation {
                connection,
                number: state.next_number,
                since: Instant::now(),
            });
            state.reservations.set(peer, reservation);
        }
        for change in registrations {
            state.registrations.set((change.namespace, change.member), change.entry);
        }
        if !self.shared.is_available() {
            // Everything is written afterwards. Until then, the keys of ended rows must not pile
            // up.
            state.reservations.dirty.clear();
            state.registrations.dirty.clear();
        }
        self.has_work.notify_one();
    }

    pub(super) fn flush(&self) -> impl Future<Output = io::Result<()>> + use<> {
        let (flush, flushed) = oneshot::channel();
        let state = &mut *self.lock();
        state.flushes.extend(self.shared.is_available().then_some(flush));
        self.has_work.notify_one();
        async {
            flushed
                .await
                .map_err(|_| unavailable("it has missed the last heartbeat"))
        }
    }

    pub(super) fn complete_at(&self) -> Instant {
        self.lock().complete_at
    }

    /// Returns the connection of a reservation, unless it has ended or moved.
    pub(super) fn connection_of(&self, peer: PeerId, number: i64) -> Option<ConnectionId> {
        let state = self.lock();
        let reservation = state.reservations.rows.get(&peer)?;
        (reservation.number == number).then_some(reservation.connection)
    }

    pub(super) async fn leave(&self) {
        let id = self.lock().id;
        // If this fails, the other processes delete the row in a few seconds.
        let _ = self.shared.query("DELETE FROM processes WHERE id = $1", &[&id]).await;
    }

    async fn run(self: Arc<Self>) {
        loop {
            let Err(error) = self.write_regularly().await;
            {
                let state = &mut *self.lock();
                self.shared.set_available(false);
                state.flushes.clear();
            }
            tracing::error!(
                %error,
                "the database is unavailable: mailboxes answer 503, and no new links are made; existing links go on"
            );
            let mut logged_at = Instant::now();
            while let Err(error) = self.announce().await {
                // The reason may change: a server can return from a restart with a wrong clock.
                if logged_at.elapsed() >= OUTAGE_LOG_INTERVAL {
                    tracing::warn!(%error, "still waiting for the database");
                    logged_at = Instant::now();
                }
                sleep(RECONNECT_DELAY).await;
            }
            self.lock().complete_at = Instant::now() + RECOVERY_TIME;
            tracing::info!("the database is available again");
        }
    }

    /// Adds a new row for this process, and marks all its other rows as missing.
    async fn announce(&self) -> io::Result<()> {
        clock::check_and_repair(&self.database).await?;
        let id = random_id()?;
        let insert = "INSERT INTO processes (id, address) VALUES ($1, $2)";
        self.database.query(insert, &[&id, &self.address]).await?;
        let state = &mut *self.lock();
        state.id = id;
        state.reservations.mark_all_dirty();
        state.registrations.mark_all_dirty();
        self.shared.set_available(true);
        self.has_work.notify_one();
        Ok(())
    }

    async fn write_regularly(&self) -> io::Result<!> {
        let id = self.lock().id;
        loop {
            let heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
            while Instant::now() < heartbeat_at && timeout_at(heartbeat_at, self.has_work.notified()).await.is_ok() {
                self.write_batch(id).await?;
            }
            clock::check(&self.database).await?;
            // The other statements change only unlogged tables, which would hide that writes hang.
            self.database.query(SYNC_STANDBY, &[]).await?;
            if self.database.query(HEARTBEAT, &[&id]).await?.is_empty() {
                return Err(unavailable("it has restarted, or this process was silent for too long"));
            }
        }
    }

    async fn write_batch(&self, id: i64) -> io::Result<()> {
        let (reservations, registrations, flushes) = {
            let state = &mut *self.lock();
            let reservations = state.reservations.take_dirty();
            let registrations = state.registrations.take_dirty();
            if state.reservations.dirty.is_empty() && state.registrations.dirty.is_empty() {
                (reservations, registrations, mem::take(&mut state.flushes))
            } else {
                self.has_work.notify_one();
                (reservations, registrations, Vec::new())
            }
        };
        // A member can be reached before it can be found.
        if !reservations.is_empty() {
            self.write_reservations(id, &reservations).await?;
        }
        if !registrations.is_empty() {
            let namespaces = Vec::from_iter(registrations.iter().map(|((namespace, _), _)| namespace.as_bytes()));
            let peers = Vec::from_iter(registrations.iter().map(|((_, peer), _)| peer.to_bytes()));
            let entries = registrations.iter().map(|(_, entry)| entry.as_ref());
            let records = Vec::from_iter(entries.clone().map(|entry| entry.map(|(record, _)| &record[..])));
            let seconds = Vec::from_iter(entries.map(|entry| entry.map(|(_, time)| time.as_secs().cast_signed())));
            self.database
                .query(WRITE_REGISTRATIONS, &[&id, &namespaces, &peers, &records, &seconds])
                .await?;
        }
        // This fails if the request has ended in the meantime.
        flushes.into_iter().for_each(|flush| _ = flush.send(()));
        Ok(())
    }

    async fn write_reservations(&self, id: i64, changed: &[(PeerId, Option<Reservation>)]) -> io::Result<()> {
        let peers = Vec::from_iter(changed.iter().map(|(peer, _)| peer.to_bytes()));
        let rows = changed.iter().map(|(_, row)| row.as_ref());
        let numbers = Vec::from_iter(rows.clone().map(|row| row.map(|row| row.number)));
        let ages = Vec::from_iter(rows.map(|row| row.map(|row| row.since.elapsed().as_secs_f64())));
        let superseded = self
            .database
            .query(WRITE_RESERVATIONS, &[&id, &peers, &numbers, &ages, &self.address])
            .await?;
        for row in superseded {
            self.tunnels.supersede(row.get(0), row.get(1), row.get(2));
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Clone + Eq + Hash, V: Clone + PartialEq> Mirror<K, V> {
    fn new() -> Self {
        Self {
            rows: HashMap::new(),
            dirty: HashSet::new(),
        }
    }

    /// Sets or removes a row. The renewal of an equal one writes nothing.
    fn set(&mut self, key: K, row: Option<V>) {
        if self.rows.get(&key) == row.as_ref() {
            return;
        }
        match row {
            Some(row) => self.rows.insert(key.clone(), row),
            None => self.rows.remove(&key),
        };
        self.dirty.insert(key);
    }

    fn mark_all_dirty(&mut self) {
        self.dirty = self.rows.keys().cloned().collect();
    }

    fn take_dirty(&mut self) -> Vec<(K, Option<V>)> {
        let keys = self.dirty.extract_if(|_| true).take(BATCH_ROWS_MAX);
        keys.map(|key| (key.clone(), self.rows.get(&key).cloned())).collect()
    }
}
