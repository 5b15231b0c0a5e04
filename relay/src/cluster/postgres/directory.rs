//! Looks up the members of all processes.

use std::{
    collections::HashMap,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use bytes::Bytes;
use tokio::{sync::Semaphore, time::timeout};
use tokio_postgres::Row;

use super::database::{Database, Parameters, TIMEOUT};
use crate::{
    circuits::Call,
    rendezvous::{Found, Search},
    source::{Site, Source},
};

/// Takes the peers from `$4` on, and then those before it. Peer ids are random, so those that
/// follow a random one are a sample of members of all ages, and the index finds them without a
/// scan. A peer that has just moved has two rows.
const DISCOVER: &str = "
    (SELECT DISTINCT ON (peer) record, seconds FROM registrations
        WHERE namespace = $1 AND peer <> $2 AND peer >= $4 ORDER BY peer LIMIT $3)
    UNION ALL
    (SELECT DISTINCT ON (peer) record, seconds FROM registrations
        WHERE namespace = $1 AND peer <> $2 AND peer < $4 ORDER BY peer LIMIT $3)
    LIMIT $3";

const PROCESS_OF: &str = "
    SELECT address FROM reservations JOIN processes ON id = process
    WHERE peer = $1 AND address <> $2 ORDER BY since DESC LIMIT 1";

/// The most queries of one site that wait for a connection or have one. So the sites take turns,
/// and a flood delays only its own.
const QUERIES_PER_SITE: usize = 2;

#[derive(Clone, Debug)]
pub(super) struct Directory {
    database: Database,
    turns: Arc<Mutex<HashMap<Site, Weak<Semaphore>>>>,
    own_address: String,
}

impl Directory {
    pub(super) fn new(database: Database, own_address: SocketAddr) -> Self {
        let own_address = own_address.to_string();
        Self {
            database,
            turns: Arc::default(),
            own_address,
        }
    }

    /// Returns all other members under a namespace, or a sample. It takes no cookie: rows commit
    /// in another order than they are numbered, and a device asks only while it lacks links.
    pub(super) async fn discover(
        &self,
        Search {
            member,
            source,
            namespace,
            limit,
        }: Search,
    ) -> io::Result<Vec<Found>> {
        let member = member.to_bytes();
        // A peer id ends with the 32 bytes of its key, or of that key's hash.
        let mut start = member.clone();
        getrandom::fill(&mut start[member.len().saturating_sub(32)..]).map_err(io::Error::other)?;
        let limit = limit as i64;
        let rows = self
            .query(source, DISCOVER, &[&namespace.as_bytes(), &member, &limit, &start])
            .await?;
        let found = rows.iter().map(|row| Found {
            namespace: namespace.clone(),
            record: Bytes::copy_from_slice(row.get(0)),
            seconds: row.get::<_, i64>(1).cast_unsigned(),
        });
        Ok(found.collect())
    }

    /// Returns the address of the other process at which the callee has its newest reservation.
    pub(super) async fn process_of(&self, call: &Call) -> io::Result<Option<String>> {
        let rows = self
            .query(call.source, PROCESS_OF, &[&call.to.to_bytes(), &self.own_address])
            .await?;
        Ok(rows.first().map(|row| row.get(0)))
    }

    async fn query(&self, source: Source, statement: &str, parameters: Parameters<'_>) -> io::Result<Vec<Row>> {
        let turns = self.turns_of(source.site());
        let _turn = timeout(TIMEOUT, turns.acquire()).await?;
        self.database.query(statement, parameters).await
    }

    fn turns_of(&self, site: Site) -> Arc<Semaphore> {
        let mut all = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(turns) = all.get(&site).and_then(Weak::upgrade) {
            return turns;
        }
        // The table grows only while more sites are waiting.
        if all.len() == all.capacity() {
            all.retain(|_, turns| turns.strong_count() > 0);
        }
        let turns = Arc::new(Semaphore::new(QUERIES_PER_SITE));
        all.insert(site, Arc::downgrade(&turns));
        turns
    }
}
