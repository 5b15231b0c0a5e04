//! Closes the invitations that are used up or expired. Until an admin has done so, a relay or a
//! writer with modified software could still let somebody in by them.

use std::time::Duration;

use futures::future::select;
use gossipstore_core::{membership::LoggedInvitation, roster::Roster, time::Timestamp};

use super::Members;

/// The pause after an attempt, and the longest time between two looks at the expiry dates.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10 * 60);

/// How long after its expiry an invitation waits for a mailbox that does not answer.
const OVERDUE_SECONDS: u64 = 24 * 60 * 60;

impl Members {
    /// Closes finished invitations, and reports those that expire. It never ends.
    pub(crate) async fn maintain(self) {
        let (mut delay, mut open) = (RETRY_DELAY, self.store.read_roster(open_expiries).len());
        loop {
            let changed = self.store.members_changed();
            let (expiries, is_due) = self
                .store
                .read_roster(|roster, now| (open_expiries(roster, now), !roster.finished_invitations(now).is_empty()));
            if std::mem::replace(&mut open, expiries.len()) != open {
                self.store.notify_members_changed();
            }
            let pause = if is_due {
                self.close_finished(delay == RETRY_DELAY_MAX).await;
                let next = (delay * 2).min(RETRY_DELAY_MAX);
                Some(std::mem::replace(&mut delay, next))
            } else {
                delay = RETRY_DELAY;
                expiries.into_iter().min().map(|left| left.min(RETRY_DELAY_MAX))
            };
            match pause {
                Some(pause) => drop(select(changed, self.store.sleep(pause)).await),
                None => changed.await,
            }
        }
    }

    /// Newcomers that are unknown here lose their roles. So all mailboxes have to answer, or else a
    /// writer.
    /// After a long wait one mailbox is enough, or a failing relay could keep invitations open.
    async fn close_finished(&self, has_waited: bool) {
        let reading = self.read_mailboxes(None).await;
        // This fails only if the store is closed.
        let _ = self.store.update_roster(|roster, now| {
            let is_old = |invitation: &&LoggedInvitation| {
                invitation.terms.expires < roster.seconds(now).saturating_sub(OVERDUE_SECONDS)
            };
            let is_overdue = has_waited || roster.finished_invitations(now).iter().any(is_old);
            let is_informed = match reading.lists.len() {
                0 => reading.count == 0 && roster.is_level_with_writer(),
                answers => answers == reading.count || is_overdue,
            };
            if is_informed {
                roster.close_finished(&reading.valid_packs(), now);
            }
        });
    }
}

/// Returns the time that is left for each open invitation that expires.
fn open_expiries(roster: &Roster, now: Timestamp) -> Vec<Duration> {
    let (seconds, invitations) = (roster.seconds(now), roster.log().invitations().iter());
    let open = invitations.filter(|invitation| invitation.is_open(seconds) && invitation.terms.expires < u64::MAX);
    open.map(|invitation| Duration::from_secs(invitation.terms.expires - seconds))
        .collect()
}
