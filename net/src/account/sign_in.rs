//! The steps of a sign-in that wait for the mailboxes.

use std::{pin::pin, time::Duration};

use futures::future::select;
use gossipstore_core::account::Root;

use super::{Account, AccountError};
use crate::status::{MailboxState, Status};

/// How long a first sign-in waits after the mailboxes have failed. One more attempt fits in.
const RETRY_TIME: Duration = Duration::from_secs(5);

/// How long a later sign-in waits for the logs of the mailboxes.
const LOG_TIME: Duration = Duration::from_secs(3);

/// How long a first one waits for the hints, once the log has brought the
/// list. The wait is limited because a thief may have filled the mailboxes with junk.
const HINTS_TIME: Duration = Duration::from_secs(10);

/// The proof with which a device signs in for the first time.
#[derive(Clone, Copy, Debug)]
pub enum FirstSignIn<'a> {
    /// The root of an account that exists.
    Root(&'a Root),
    /// The root of an account that is created unless it exists.
    Create(&'a Root),
    /// The keys from a device that is signed in. The store was opened with them.
    Link,
}

impl Account {
    /// Completes the first sign-in of a device. That is the case when the list has arrived, and for
    /// a new account when a mailbox has it. After an error, the caller deletes this store.
    ///
    /// # Errors
    /// Fails if the mailboxes cannot be used, or if the storage refuses the keys.
    pub async fn sign_in_first(&self, proof: FirstSignIn<'_>) -> Result<(), AccountError> {
        let has_list = |status: &Status| is_read(status) || self.is_complete();
        self.store.wait_until(&has_list, None).await;
        self.store.wait_until(&is_read, Some(HINTS_TIME)).await;
        let is_new = !self.is_complete();
        match proof {
            FirstSignIn::Create(root) => self.take_keys(root).await?,
            // No note has arrived. `take_keys` would write a sentinel, and `is_complete` takes any
            // note as proof that the list has arrived. The account would then look empty.
            FirstSignIn::Root(_) if is_new => {}
            FirstSignIn::Root(root) => self.take_keys(root).await?,
            FirstSignIn::Link => {}
        }
        let creates = is_new && matches!(proof, FirstSignIn::Create(_));
        // A thief may have damaged the data of an account, so only the log counts: it has the list.
        let is_done = |status: &Status| {
            status.relays.is_empty() || self.is_complete() && (!creates || has_mailbox(status, MailboxState::Saved))
        };
        let is_at_rest = |status: &Status| {
            let is_busy = has_mailbox(status, MailboxState::Reading) || has_mailbox(status, MailboxState::Saving);
            is_done(status) || !is_busy
        };
        // Wait for the running attempt, allow time for a retry to begin, and wait for that one.
        self.store.wait_until(&is_at_rest, None).await;
        self.store.wait_until(&is_done, Some(RETRY_TIME)).await;
        self.store.wait_until(&is_at_rest, None).await;
        let status = self.store.status();
        if is_done(&status) {
            return Ok(());
        }
        let reason = status.mailboxes.into_iter().find_map(|mailbox| mailbox.error);
        Err(AccountError::Unreachable(
            reason.unwrap_or_else(|| "no mailbox has the account".into()),
        ))
    }

    /// Gives a device that has the account its present keys. That is durable when this returns. It
    /// first asks the mailboxes briefly for a later lock-out, and also works offline.
    ///
    /// # Errors
    /// Fails if the root is another account's, or if the storage refuses the keys.
    pub async fn sign_in(&self, root: &Root) -> Result<(), AccountError> {
        self.check_root(root)?;
        select(pin!(self.handle.members().merge_logs()), self.store.sleep(LOG_TIME)).await;
        self.take_keys(root).await
    }
}

fn is_read(status: &Status) -> bool {
    !has_mailbox(status, MailboxState::Reading)
}

fn has_mailbox(status: &Status, state: MailboxState) -> bool {
    status.mailboxes.iter().any(|mailbox| mailbox.state == state)
}
