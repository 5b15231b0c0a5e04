//! Waits for changes in all mailboxes on a line (PROTOCOL.md, "Hints").

use std::{pin::pin, sync::Arc, time::Duration};

use futures::future::{Either, select};
use gossipstore_core::mailbox::{Hints, Wait};

use super::{retry::Retry, route::Route, sync_error::SyncError};
use crate::line::Lane;

/// The pause before a request with new mailboxes, so that stores which open together share one.
const DEBOUNCE: Duration = Duration::from_secs(1);

/// The pause after an answer. It bounds the requests that a busy store causes.
const THROTTLE: Duration = Duration::from_millis(500);

/// A request that ends sooner without a hint has failed. One that a proxy ends later has done its
/// work.
const WAIT_TIME_MIN: Duration = Duration::from_secs(5);

/// How many failures in a row are repeated without a backoff. The line repeats no request for
/// hints, and a balancer may pass several of them to its dead servers.
const QUICK_RETRIES: u32 = 3;

/// The pause between two polls of a page that may not hold a connection. With the writer's
/// debounce, a change still arrives within three seconds.
const POLL_INTERVAL: Duration = Duration::from_millis(1_500);

/// The age in a poll. No relay remembers so many seconds, so it answers at once.
const POLL_AGE: u64 = u32::MAX as u64;

/// The answer to a poll cannot tell whether the relay has forgotten changes. After a longer gap in
/// seconds, the stores assume that.
const POLL_GAP_MAX: u64 = 10;

/// Sends one request after the other, until it is dropped. `socket` is the address of the relay, if
/// its WebSocket is connected.
pub(super) async fn run(route: Arc<Route>, socket: Option<String>) {
    let Route { store, line, .. } = &*route;
    let mut retry = Retry::default();
    let mut quick_retries = 0;
    let mut has_failed = false;
    let mut known_at = store.now();
    let mut pause = DEBOUNCE;
    loop {
        store.sleep(pause).await;
        let reservation = match socket {
            Some(_) => None,
            None => route.reserve().await,
        };
        let is_poll = socket.is_none() && reservation.is_none();
        let (watches, outdated) = line.watches();
        let sent_at = store.now();
        // A relay that restarts ends the WebSocket, and then all stores read their mailboxes
        // anyway.
        let age = socket.as_ref().map_or((sent_at.0 - known_at.0) / 1_000, |_| 0);
        let has_gap = has_failed || age > POLL_GAP_MAX;
        let age = if is_poll { POLL_AGE } else { age };
        let wait = Wait { age, watches }.encode();
        let ask = async {
            match &socket {
                Some(relay) => store
                    .with_relays(|relays| relays.wait_at_socket(relay, wait))
                    .await
                    .ok(),
                None => route.send(Lane::Hints, 0, &mut || Some(wait.clone())).await.ok(),
            }
        };
        let Either::Left((answer, _)) = select(pin!(ask), outdated).await else {
            pause = DEBOUNCE;
            continue;
        };
        let hints = answer.as_deref().and_then(Hints::decode);
        let has_waited = sent_at + WAIT_TIME_MIN <= store.now();
        match has_waited || hints.as_ref().is_some_and(|hints| *hints != Hints::default()) {
            true => {
                retry = Retry::default();
                quick_retries = 0;
            }
            false if answer.is_none() && quick_retries < QUICK_RETRIES => quick_retries += 1,
            false => retry.on_failed(
                SyncError::foreign("", answer.map_or(0, |page| page.len())).pause_max(),
                store,
            ),
        }
        pause = retry
            .left(store.now())
            .max(if is_poll { POLL_INTERVAL } else { THROTTLE });
        // Without a WebSocket, this is the first sign of an outage. A read shows it in each status.
        let is_first_failure = !std::mem::replace(&mut has_failed, hints.is_none()) && has_failed;
        if is_first_failure && socket.is_none() {
            line.on_hints(&Hints::UNKNOWN);
        }
        if let Some(mut hints) = hints {
            hints.is_unknown &= !is_poll || has_gap;
            known_at = store.now();
            line.on_hints(&hints);
        }
    }
}
