//! Reaches the relays for a visitor with a public link. It has no libp2p connections, so a first
//! request takes the place of one: its answer names the relay, and tells its time.

use std::{sync::Arc, time::Duration};

use futures::{
    StreamExt as _,
    future::{Either, select},
};
use gossipstore_core::{
    mailbox::{Action, ListHead},
    time::Timestamp,
};
use gossipstore_relay_protocol::admission::STATUS_REFUSED;
use libp2p::PeerId;

use super::{
    HttpClient, HttpError,
    client::{Client, Relay},
};
use crate::{
    replica::{SharedReplica, events::WatchedPrefixes},
    status::{RelayState, RelayStatus, Services},
};

/// The pause after a failure. It is that between two visits, so an outage adds no requests.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Keeps the status of the relay with this position up to date, until the store is closed.
pub(super) async fn connect(store: Arc<SharedReplica>, http: Arc<dyn HttpClient>, position: usize) -> Option<()> {
    let mut events = store.subscribe(Some(WatchedPrefixes::default()));
    let pinned = store.relays().get(position)?.peer;
    loop {
        let RelayStatus { address, state, .. } = store.relays().into_iter().nth(position)?;
        let settings = store.settings();
        if settings.is_online() && state != RelayState::Connected {
            // The access key of this request names no mailbox.
            let relay = Relay::at(&address, PeerId::from_bytes(&[0, 0]).ok()?, false)?;
            match identify(&Client::new(Arc::clone(&store), Arc::clone(&http), relay)).await {
                Ok(peer) => store.update_relay(&address, |relay| {
                    relay.state = RelayState::Connected;
                    (relay.error, relay.refused) = (None, false);
                    relay.peer = pinned.or(Some(peer));
                    relay.services = Some(Services {
                        has_mailboxes: true,
                        ..Services::default()
                    });
                }),
                Err(error) => {
                    store.update_relay(&address, |relay| {
                        relay.fail(&error.reason);
                        relay.refused = error.status == Some(STATUS_REFUSED);
                    });
                    let mut pause = store.sleep(RETRY_DELAY);
                    while store.settings() == settings
                        && matches!(select(events.next(), &mut pause).await, Either::Left((Some(_), _)))
                    {
                    }
                }
            }
            continue;
        }
        events.next().await?;
    }
}

async fn identify(client: &Client) -> Result<PeerId, HttpError> {
    let answer = client.request(Action::List(None, None), 0).await?;
    let invalid = || HttpError::no_response("the relay has sent invalid data");
    let (head, _) = ListHead::split(&answer).map_err(|_| invalid())?;
    let peer = head
        .denied_by
        .and_then(|peer| PeerId::from_bytes(peer).ok())
        .ok_or_else(invalid)?;
    client
        .store
        .set_relay_times(vec![Timestamp(head.time.saturating_mul(1_000))]);
    client.store.wake_node();
    Ok(peer)
}
