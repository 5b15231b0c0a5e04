//! Requests to the mailbox at one relay.

use std::{sync::Arc, time::Duration};

use futures::future::{Either, select};
use futures_timer::Delay;
use gossipstore_core::{
    mailbox::{Action, Packs, Request},
    membership::{Secret, relay_url},
};
use libp2p::PeerId;

use super::{HttpClient, HttpError, sync_error::SyncError};
use crate::{
    replica::SharedReplica,
    status::{RelayState, RelayStatus},
    transport::address::{self, RelayAddress},
};

/// The timeout of a request. A part of a pack takes so long at 70 kbit/s.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// The longest answer in bytes: a list with 32 summaries of the greatest length.
const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The most relays that are taken from one answer of a cluster.
const LOCATED_MAX: usize = 4;

/// The interval at which a visit checks on work of the replica.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The access to the mailbox at a connected relay.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) store: Arc<SharedReplica>,
    pub(super) secret: Secret,
    pub(super) http: Arc<dyn HttpClient>,
    pub(super) relay: Relay,
}

/// A connected relay that keeps mailboxes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Relay {
    /// The URL of its mailboxes.
    pub(super) url: String,
    pub(super) peer: PeerId,
    pub(super) is_in_cluster: bool,
}

impl Relay {
    /// Returns `None` if the relay is not connected, or keeps no mailboxes.
    pub(super) fn new(status: &RelayStatus) -> Option<Self> {
        let services = status.services.filter(|services| services.has_mailboxes)?;
        let peer = status.peer.filter(|_| status.state == RelayState::Connected)?;
        let address = status.address.trim();
        let url = relay_url::from_multiaddress(address).unwrap_or_else(|| address.into());
        // `ws` becomes `http`, and `wss` becomes `https`.
        let url = format!("http{}/mailbox", url.get(2..)?.trim_end_matches('/'));
        Some(Self {
            url,
            peer,
            is_in_cluster: services.is_in_cluster,
        })
    }
}

impl Client {
    pub(super) async fn list(&self) -> Result<Packs, SyncError> {
        let response = self.request(Action::List).await?;
        Ok(Packs::read(self.secret.mailbox_key(), &response)?)
    }

    /// Returns the other relays of the cluster that serve this store, each with its identity.
    pub(super) async fn locate(&self) -> Result<Vec<(PeerId, RelayAddress)>, SyncError> {
        let response = self.request(Action::Locate(self.secret.locator())).await?;
        let relay = |line| {
            let url = relay_url::from_multiaddress(line)?;
            Some((address::parse_one(line).ok()?.peer?, address::parse_one(&url).ok()?))
        };
        let lines = str::from_utf8(&response).unwrap_or_default().lines();
        Ok(lines.take(LOCATED_MAX).filter_map(relay).collect())
    }

    pub(super) async fn erase(&self) -> Result<(), HttpError> {
        self.request(Action::Erase).await.map(drop)
    }

    pub(super) async fn request(&self, action: Action<'_>) -> Result<Vec<u8>, HttpError> {
        let response = self.http.post(&self.relay.url, self.encode(action), RESPONSE_BYTES_MAX);
        match select(response, Delay::new(REQUEST_TIMEOUT)).await {
            Either::Left((response, _)) => response,
            Either::Right(_) => Err(HttpError::no_response("the relay did not answer in time")),
        }
    }

    pub(super) fn encode(&self, action: Action<'_>) -> Vec<u8> {
        let access = self.secret.mailbox_access(&self.relay.peer.to_bytes());
        Request { access, action }.encode()
    }
}
