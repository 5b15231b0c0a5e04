//! Lets the members back in that have left, and have joined again by another invitation.
//!
//! A witness has attested the new join. But a leave counts until its enrollment is removed, which
//! only an admin can do. So each running device of an admin does that by itself.

use std::time::Duration;

use futures::future::select;
use gossipstore_core::roster::Change;

use super::Members;

/// The first and the longest delay after a failure, such as a mailbox that does not answer.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(5);
const RETRY_DELAY_MAX: Duration = Duration::from_mins(10);

impl Members {
    /// Readmits each member that returns. It never ends.
    pub(crate) async fn readmit_returning(self) {
        let mut delay = RETRY_DELAY_MIN;
        loop {
            let changed = self.store.members_changed();
            let mut has_failed = false;
            for member in self.store.read_roster(|roster, _| roster.returning()) {
                if let Err(error) = self.apply(Change::Readmit(member), false).await {
                    tracing::info!(%member, %error, "a member that returns is not let in yet");
                    has_failed = true;
                }
            }
            if has_failed {
                select(changed, self.store.sleep(delay)).await;
                delay = RETRY_DELAY_MAX.min(2 * delay);
            } else {
                delay = RETRY_DELAY_MIN;
                changed.await;
            }
        }
    }
}
