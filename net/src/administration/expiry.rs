//! Reports the invitations that expire. That changes the list of members, but not the log.

use std::time::Duration;

use futures::future::select;
use gossipstore_core::{roster::Roster, time::Timestamp};

use super::Members;

/// The longest time between two looks at the expiry dates. The clock may jump.
const CHECK_INTERVAL: Duration = Duration::from_mins(10);

impl Members {
    /// Reports each invitation that expires. It never ends.
    pub(crate) async fn maintain(self) {
        let mut count = self.store.read_roster(times_left).len();
        loop {
            let changed = self.store.members_changed();
            let times = self.store.read_roster(times_left);
            if std::mem::replace(&mut count, times.len()) != count {
                self.store.notify_members_changed();
            }
            match times.into_iter().min() {
                Some(left) => drop(select(changed, self.store.sleep(left.min(CHECK_INTERVAL))).await),
                None => changed.await,
            }
        }
    }
}

/// Returns the time that is left for each usable invitation that expires.
fn times_left(roster: &Roster, now: Timestamp) -> Vec<Duration> {
    let seconds = roster.seconds(now);
    let invitations = roster.log().invitations().iter();
    let usable = invitations.filter(|invitation| invitation.is_usable(seconds) && invitation.terms.expires < u64::MAX);
    usable
        .map(|invitation| Duration::from_secs(invitation.terms.expires - seconds))
        .collect()
}
