//! Follows the status of one store of an account.

use std::time::Duration;

use futures::future::OptionFuture;
use gossipstore_net::{Account, AccountStore, Ended, Handle, MailboxState, Network, Sighting, Status};
use tokio::time::{Instant, sleep_until};

use crate::{member::summary, terminal};

/// How long a store has to be out of reach before that is reported. A retry fits in.
const REPORT_DELAY: Duration = Duration::from_secs(5);

/// Reports whether a store is being replicated, and records its present state in the account.
/// Returns when the store has ended.
pub(super) async fn watch(account: Account, listed: AccountStore, store: Handle) -> Ended {
    let mut events = store.events();
    let mut recorded = Sighting::default();
    let mut reported = None;
    let mut lost_at = None;
    loop {
        let sighting = Sighting::of(&store, &listed);
        let is_news = sighting != recorded;
        // After a failure, the next event tries again.
        if is_news && account.record(listed.slot, sighting.clone()).await.is_ok() {
            recorded = sighting;
        }
        let status = store.status();
        let has_source = has_source(&status);
        lost_at = (has_source == Some(false)).then(|| lost_at.unwrap_or_else(Instant::now));
        let report_at = lost_at.map(|at| at + REPORT_DELAY);
        if has_source.is_some() && has_source != reported && report_at.is_none_or(|at| at <= Instant::now()) {
            reported = has_source;
            match has_source {
                Some(true) => terminal::log(format!("replicating {:?}", listed.name)),
                _ => terminal::warn(format!("{:?} cannot be reached: {}", listed.name, summary(&status))),
            }
        }
        let pause = OptionFuture::from(report_at.filter(|_| has_source != reported).map(sleep_until));
        tokio::select! {
            Some(()) = pause => {}
            event = events.next() => if let Err(ended) = event { return ended },
        }
    }
}

/// Returns whether the store has arrived, and a mailbox or a member keeps it up to date. `None`
/// while the first contact is under way.
fn has_source(status: &Status) -> Option<bool> {
    let has_mailbox = |state| status.mailboxes.iter().any(|mailbox| mailbox.state == state);
    // A mailbox that is full can still be read.
    let is_connected = !matches!(status.network, Network::Offline | Network::Connecting);
    if status.arrived && status.access.is_reader() && is_connected {
        return Some(true);
    }
    let is_busy = has_mailbox(MailboxState::Reading) || status.network == Network::Connecting;
    (!is_busy).then_some(false)
}
