//! Looks up the members of all processes.

use std::{io, net::SocketAddr};

use bytes::Bytes;
use libp2p::PeerId;

use super::database::Database;
use crate::rendezvous::{Found, Search};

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

#[derive(Clone, Debug)]
pub(super) struct Directory {
    database: Database,
    own_address: String,
}

impl Directory {
    pub(super) fn new(database: Database, own_address: SocketAddr) -> Self {
        let own_address = own_address.to_string();
        Self { database, own_address }
    }

    /// Returns all other members under a namespace, or a sample. It takes no cookie: rows commit
    /// in another order than they are numbered, and a device asks only while it lacks links.
    pub(super) async fn discover(
        &self,
        Search {
            member,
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
            .database
            .query(DISCOVER, &[&namespace.as_bytes(), &member, &limit, &start])
            .await?;
        let found = rows.iter().map(|row| Found {
            namespace: namespace.clone(),
            record: Bytes::copy_from_slice(row.get(0)),
            seconds: row.get::<_, i64>(1).cast_unsigned(),
        });
        Ok(found.collect())
    }

    /// Returns the address of the other process at which a peer has its newest reservation.
    pub(super) async fn process_of(&self, peer: PeerId) -> io::Result<Option<String>> {
        let rows = self
            .database
            .query(PROCESS_OF, &[&peer.to_bytes(), &self.own_address])
            .await?;
        Ok(rows.first().map(|row| row.get(0)))
    }
}
