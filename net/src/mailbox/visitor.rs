//! Reaches the relays for a visitor with a public link. It has no libp2p connections, so a first
//! request takes the place of one: its answer names the relay, and tells its time.

use std::{sync::Arc, time::Duration};

use futures::{
    StreamExt as _,
    future::{Either, select},
};
use gossipstore_core::{
    mailbox::{Action, ListHead, ListQuery},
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
            match identify(Arc::clone(&store), Arc::clone(&http), address.clone()).await {
                Ok((Relay { peer, .. }, time)) => {
                    store.set_relay_times(vec![time]);
                    store.wake_node();
                    store.update_relay(&address, |relay| {
                        relay.state = RelayState::Connected;
                        relay.error = None;
                        relay.refused = false;
                        relay.peer = pinned.or(Some(peer));
                        relay.services = Some(Services {
                            has_mailboxes: true,
                            ..Services::default()
                        });
                    });
                }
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

/// Asks the relay at an address for its identity and its time.
pub(super) async fn identify(
    store: Arc<SharedReplica>,
    http: Arc<dyn HttpClient>,
    address: String,
) -> Result<(Relay, Timestamp), HttpError> {
    let invalid = || HttpError::no_response("the relay has sent invalid data");
    let relay =
        |peer: Option<&[u8]>, is_in_cluster| Relay::at(&address, PeerId::from_bytes(peer?).ok()?, is_in_cluster);
    // The access key of this request names no mailbox.
    let client = Client::new(store, http, relay(Some(&[0, 0]), false).ok_or_else(invalid)?);
    let answer = client.request(Action::List(ListQuery::default(), None), 0).await?;
    let (head, _) = ListHead::split(&answer).map_err(|_| invalid())?;
    let time = Timestamp(head.time.saturating_mul(1_000));
    Ok((relay(head.denied_by, head.is_in_cluster).ok_or_else(invalid)?, time))
}
