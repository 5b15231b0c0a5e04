//! A cluster: relays of one operator that tell members where the others of their store are.
//!
//! The relays form a private Kademlia network (libp2p specifications `kad-dht` and `pnet`). A relay
//! that keeps a store's mailbox is a *provider* of the store's locator. A member asks any relay for
//! the providers, and uses them beside its own: it registers there and updates their mailboxes. So
//! no data and no circuit passes between relays, and there is no state to agree on.

mod node;
mod providers;
#[cfg(test)]
mod simulation;
mod transport;

use std::{
    collections::HashMap,
    fmt,
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use futures::{StreamExt as _, future::ready, stream};
use gossipstore_relay_protocol::mailbox::Locator;
use libp2p::{Multiaddr, PeerId, kad::KBucketKey};
use tokio::sync::{Semaphore, mpsc, oneshot};

use self::node::Command;
pub(crate) use self::{node::Commands, transport::start};
use crate::source::{Site, Source};

/// The least number of relays that serve a store.
const COPIES: usize = 2;

/// The most providers that a member is told. All members get those nearest to the locator, so they
/// meet however many providers there are.
const PROVIDERS_MAX: usize = 4;

/// Maximum number of lookups at the same time, in total and per address, and the time for one,
/// including its wait.
const LOOKUPS_MAX: usize = 16;
const LOOKUPS_PER_ADDRESS: usize = 4;
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);

/// The options of a relay in a cluster.
#[derive(Clone)]
pub struct ClusterOptions {
    /// The address on which the relay accepts TCP connections of other relays.
    pub listen: SocketAddr,
    /// Other relays as `host:port`. One is enough to find all.
    pub peers: Vec<String>,
    /// The secret that all relays of the cluster share.
    pub secret: String,
}

impl fmt::Debug for ClusterOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterOptions")
            .field("listen", &self.listen)
            .field("peers", &self.peers)
            .finish_non_exhaustive()
    }
}

/// The handle of this relay's node in the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Cluster {
    local: PeerId,
    /// Bounded by the lookups in progress and by the mailboxes on the disk.
    commands: mpsc::UnboundedSender<Command>,
    lookups: Arc<Semaphore>,
    /// The places of each address with a lookup in progress.
    lookups_by_site: Arc<Mutex<HashMap<Site, Weak<Semaphore>>>>,
}

impl Cluster {
    /// Returns a handle, and the commands for [`start`].
    pub(crate) fn new(local: PeerId) -> (Self, Commands) {
        let (commands, received) = mpsc::unbounded_channel();
        let lookups = Arc::new(Semaphore::new(LOOKUPS_MAX));
        (
            Self {
                local,
                commands,
                lookups,
                lookups_by_site: Arc::default(),
            },
            received,
        )
    }

    /// Announces in the background that this relay serves a store. Repeat it every hour.
    pub(crate) fn announce(&self, locator: Locator) {
        // This fails only while the relay stops.
        let _ = self.commands.send(Command::Announce(locator));
    }

    /// Returns the addresses of the other running relays for a store. `is_provider` is whether this
    /// relay keeps its mailbox. Returns `None` after a timeout.
    pub(crate) async fn locate(&self, locator: Locator, is_provider: bool, source: Source) -> Option<Vec<Multiaddr>> {
        let own_places = self.places_of(source);
        let lookup = async {
            let _own_permit = own_places.acquire().await.ok()?;
            let _permit = self.lookups.acquire().await.ok()?;
            if is_provider {
                self.announce(locator);
            }
            let providers = self.request(|reply| Command::Providers(locator, reply)).await?;
            let mut relays = self.nearest_running(locator, providers.clone(), PROVIDERS_MAX).await;
            let missing = COPIES.saturating_sub(relays.len() + usize::from(is_provider));
            if missing > 0 {
                // Two first members that ask different relays at once get the same nearest one.
                let mut others = self.request(|reply| Command::Nearest(locator.0.into(), reply)).await?;
                others.retain(|peer| !providers.contains(peer));
                relays.extend(self.nearest_running(locator, others, missing).await);
            }
            Some(relays)
        };
        tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await.ok()?
    }

    /// Returns the places for the lookups of an address, so that it cannot take those of all.
    fn places_of(&self, source: Source) -> Arc<Semaphore> {
        let mut sites = self.lookups_by_site.lock().unwrap_or_else(PoisonError::into_inner);
        sites.retain(|_, places| places.strong_count() > 0);
        let count = if source.is_local() {
            LOOKUPS_MAX
        } else {
            LOOKUPS_PER_ADDRESS
        };
        let known = sites.get(&source.site()).and_then(Weak::upgrade);
        let places = known.unwrap_or_else(|| Arc::new(Semaphore::new(count)));
        sites.insert(source.site(), Arc::downgrade(&places));
        places
    }

    /// Returns the addresses of up to `count` running relays of a list, nearest first.
    async fn nearest_running(&self, locator: Locator, mut peers: Vec<PeerId>, count: usize) -> Vec<Multiaddr> {
        let key = KBucketKey::new(locator.0.to_vec());
        peers.retain(|peer| *peer != self.local);
        peers.sort_by_cached_key(|peer| key.distance(&KBucketKey::from(*peer)));
        peers.dedup();
        let addresses = stream::iter(peers).map(|peer| self.address(peer)).buffered(count);
        addresses.filter_map(ready).take(count).collect().await
    }

    /// Returns the address at which members reach a relay, or `None` if it does not run.
    async fn address(&self, peer: PeerId) -> Option<Multiaddr> {
        if let Some(address) = self.request(|reply| Command::Address(peer, reply)).await {
            return Some(address);
        }
        // The search for a peer ends with a connection to it.
        self.request(|reply| Command::Nearest(peer.to_bytes(), reply)).await?;
        self.request(|reply| Command::Address(peer, reply)).await
    }

    async fn request<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (reply, response) = oneshot::channel();
        self.commands.send(command(reply)).ok()?;
        response.await.ok()
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn one_address_cannot_take_the_lookups_of_all() {
        // Nobody answers the commands, so every lookup that has started stays in progress.
        let (cluster, commands) = Cluster::new(PeerId::random());
        let locate = |host: u8| {
            let source = Source::from(IpAddr::from([203, 0, 113, host]));
            let mut lookup = Box::pin(cluster.locate(Locator([host; 32]), false, source));
            assert!(lookup.as_mut().now_or_never().is_none());
            lookup
        };
        let _flood = [1; 2 * LOOKUPS_MAX].map(locate);
        assert_eq!(commands.len(), LOOKUPS_PER_ADDRESS);
        let _other = locate(2);
        assert_eq!(commands.len(), LOOKUPS_PER_ADDRESS + 1);
    }
}
