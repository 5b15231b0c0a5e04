//! A cluster: equal processes with one key, which a device takes for one relay.
//!
//! The processes agree on nothing among themselves. PostgreSQL has all shared state, and a bucket
//! the large objects of mailboxes. This file is the interface to the rest of the relay. Only the
//! feature `cluster` compiles its implementation, `postgres`.

#![cfg_attr(
    not(feature = "cluster"),
    expect(dead_code, reason = "only `postgres` uses the other side")
)]

#[cfg(feature = "cluster")]
mod postgres;

use std::{fmt, io, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use libp2p::{PeerId, swarm::ConnectionId};
use tokio::{sync::mpsc, task::JoinSet};

#[cfg(feature = "cluster")]
pub(crate) use self::postgres::{import, join, storage};
use crate::{
    admission::Admission,
    circuits::{Call, Pipe},
    identity::Identity,
    mailboxes::Changes,
    rendezvous::{self, Found, Search},
    storage::Objects,
};

/// The other processes, as this one sees them. Its memory stays the truth about its own members.
pub(crate) trait Cluster: fmt::Debug + Send + Sync {
    /// Shares changes of this process's reservations and registrations, in the background.
    fn publish(&self, reservations: Vec<(PeerId, Option<ConnectionId>)>, registrations: Vec<rendezvous::Change>);

    /// Resolves when the other processes can see all that was published before the call.
    fn flush(&self) -> BoxFuture<'static, io::Result<()>>;

    /// Returns the registrations at all processes, or a random sample if they exceed the limit.
    fn discover(&self, search: Search) -> BoxFuture<'static, io::Result<Vec<Found>>>;

    /// Opens a tunnel to the process with the callee's newest reservation. `namespaces` are the
    /// hashes of the caller's.
    fn tunnel(&self, call: Call, namespaces: Vec<u64>) -> BoxFuture<'static, io::Result<Pipe>>;

    /// Returns the time until the daily allowance is full again, for one subject or for all.
    fn traffic(&self, only: Option<String>) -> BoxFuture<'static, io::Result<Vec<(String, Duration)>>>;

    /// Returns whether the database has taken the last heartbeat.
    fn is_available(&self) -> bool;

    /// Removes the members of this process from the shared state.
    fn leave(&self) -> BoxFuture<'static, ()>;
}

/// A message from another process.
pub(crate) enum Event {
    /// See [`Cluster::tunnel`].
    Tunnel {
        call: Box<Call>,
        namespaces: Vec<u64>,
        tunnel: Pipe,
    },
    /// The member of this connection has a newer reservation there.
    Superseded(ConnectionId),
}

/// The parts of this process that work with the others.
pub(crate) struct Process<'a> {
    pub(crate) identity: &'a Identity,
    pub(crate) admission: &'a Arc<Admission>,
    pub(crate) changes: &'a Arc<Changes>,
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) tasks: &'a mut JoinSet<()>,
}

/// A process that has joined.
pub(crate) struct Joined {
    pub(crate) cluster: Arc<dyn Cluster>,
    pub(crate) storage: Arc<dyn Objects>,
}

#[cfg(not(feature = "cluster"))]
pub(crate) async fn join(
    _: &crate::ClusterOptions,
    _: &mut Process<'_>,
) -> Result<Joined, crate::mailboxes::ClaimError> {
    Err(io::Error::other(NOT_BUILT).into())
}

#[cfg(not(feature = "cluster"))]
pub(crate) async fn import(
    _: &crate::ClusterOptions,
    _: &Identity,
    _: &std::path::Path,
) -> Result<usize, crate::mailboxes::ClaimError> {
    Err(io::Error::other(NOT_BUILT).into())
}

#[cfg(not(feature = "cluster"))]
pub(crate) async fn storage(
    _: &crate::ClusterOptions,
    _: &Identity,
) -> Result<Arc<dyn Objects>, crate::mailboxes::ClaimError> {
    Err(io::Error::other(NOT_BUILT).into())
}

#[cfg(not(feature = "cluster"))]
const NOT_BUILT: &str = "this relay was built without `--features cluster`";
