//! The endpoints of a page or process, and the choice of one for a store.

use std::{
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use futures::channel::{mpsc, oneshot};
use gossipstore_core::id::StoreId;

use crate::{
    limits::STORES_MAX, line::Lines, options::IceServer, replica::SharedReplica, transport::address::RelayAddress,
};

/// The network endpoints that stores share; see [`Node::sharing`](crate::Node::sharing). Cheap to
/// clone.
///
/// An endpoint has one peer id, one connection to each relay and one link to each other device.
/// Mostly one endpoint serves all stores. Another one is started for other relays or ICE servers,
/// for the token of another user, for a second replica of a store, and after 256 stores. It ends
/// with its last store.
///
/// The requests of all these stores to the mailboxes at one relay share one queue.
#[derive(Clone, Debug, Default)]
pub struct Endpoints {
    running: Arc<Mutex<Vec<Running>>>,
    pub(crate) lines: Lines,
}

#[derive(Debug)]
struct Running {
    profile: Profile,
    /// The relays of all its stores. A stranger's store must not add an address, which could be a
    /// proxy to the relay of the others.
    relays: Vec<RelayAddress>,
    stores: Vec<StoreId>,
    /// Dropping it ends the endpoint. At most one arrival of each store waits here.
    arrivals: mpsc::UnboundedSender<Arrival>,
}

/// The settings that all stores of an endpoint share.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Profile {
    /// The STUN and TURN servers of the options. Without them, the relays serve as STUN servers.
    pub(super) ice: Option<Vec<IceServer>>,
    /// The user that relays charge for the connections.
    pub(super) subject: Option<Arc<str>>,
}

/// A store that needs a driver.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) replica: Arc<SharedReplica>,
    pub(super) relays: Vec<RelayAddress>,
    pub(super) permit: Permit,
    /// Dropped when the store has left.
    pub(super) left: oneshot::Sender<()>,
}

/// The place of a store at an endpoint. Dropping it frees that.
#[derive(Debug)]
pub(super) struct Permit {
    endpoints: Endpoints,
    endpoint: mpsc::UnboundedSender<Arrival>,
    store: StoreId,
}

impl Endpoints {
    /// Sends a store to an endpoint. `start` runs a new one. The receiver resolves when the store
    /// has left it.
    pub(super) fn assign(
        &self,
        replica: &Arc<SharedReplica>,
        relays: &[RelayAddress],
        profile: Profile,
        start: impl FnOnce(Profile, mpsc::UnboundedReceiver<Arrival>) -> io::Result<()>,
    ) -> io::Result<oneshot::Receiver<()>> {
        let store = replica.read(|replica| replica.id());
        let is_within = |some: &[RelayAddress], all: &[RelayAddress]| {
            some.iter().all(|one| all.iter().any(|other| one.is_equivalent(other)))
        };
        let fits = |endpoint: &Running| {
            endpoint.profile == profile
                && is_within(relays, &endpoint.relays)
                && is_within(&endpoint.relays, relays)
                && endpoint.stores.len() < STORES_MAX
                && !endpoint.stores.contains(&store)
        };
        let mut all = self.lock();
        let index = match all.iter().position(fits) {
            Some(index) => index,
            None => {
                let (arrivals, receiver) = mpsc::unbounded();
                start(profile.clone(), receiver)?;
                all.push(Running {
                    profile,
                    relays: relays.into(),
                    stores: Vec::new(),
                    arrivals,
                });
                all.len() - 1
            }
        };
        all[index].stores.push(store);
        let endpoint = all[index].arrivals.clone();
        drop(all);
        let (left, has_left) = oneshot::channel();
        let permit = Permit {
            endpoints: self.clone(),
            endpoint: endpoint.clone(),
            store,
        };
        let arrival = Arrival {
            replica: Arc::clone(replica),
            relays: relays.into(),
            permit,
            left,
        };
        endpoint
            .unbounded_send(arrival)
            .map_err(|_| io::Error::other("the runtime has stopped"))?;
        Ok(has_left)
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Running>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.endpoints.lock().retain_mut(|endpoint| {
            if endpoint.arrivals.same_receiver(&self.endpoint) {
                endpoint.stores.retain(|store| *store != self.store);
            }
            !endpoint.stores.is_empty()
        });
    }
}
