//! Compares all objects of mailboxes with their checksums, and sets or clears their marks.

use std::sync::Arc;

use futures::{StreamExt as _, stream};

use super::{
    Mailboxes,
    access::Access,
    mailbox::{Condition, Mailbox},
    refusal::Refusal,
    scan::has_contents,
};
use crate::storage::{Name, ObjectId};

/// How many mailboxes are read at the same time.
const MAILBOXES_AT_ONCE: usize = 8;

/// The outcome of [`Relay::verify`](crate::Relay::verify). It names mailboxes as the log does.
#[derive(Debug, Default)]
pub struct Verification {
    /// The number of mailboxes without damage.
    pub intact: usize,
    /// The mailboxes with missing or wrong objects. They are marked, so that writers repair them.
    pub damaged: Vec<String>,
    /// The mailboxes whose damaged packs members have replaced. A restore still lists those again.
    pub replaced: Vec<String>,
    /// The mailboxes and the outer folders that could not be verified.
    pub unreadable: Vec<String>,
}

impl Mailboxes {
    /// Verifies all mailboxes. `now` is the time in seconds since 1970.
    pub(super) async fn verify(self: &Arc<Self>, now: u64) -> Result<Verification, Refusal> {
        let now = self.clock.at(now).latest;
        let name =
            |_: &Self, mailbox: &mut Mailbox, _: &[ObjectId]| Ok(has_contents(mailbox)?.then_some(mailbox.blobs.name));
        let scan = self.scan_all(now, name).await?;
        let mut verification = Verification {
            unreadable: scan.unreadable.into_iter().map(|(_, path)| path).collect(),
            ..Verification::default()
        };
        let verify = |name: Name| async move { (name.to_string(), self.verify_mailbox(name, now).await) };
        let mut results = stream::iter(scan.results).map(verify).buffered(MAILBOXES_AT_ONCE);
        while let Some((name, condition)) = results.next().await {
            match condition {
                Ok(Condition::Intact) => verification.intact += 1,
                Ok(Condition::Replaced) => verification.replaced.push(name),
                Ok(Condition::Damaged) => verification.damaged.push(name),
                Err(_) => verification.unreadable.push(name),
            }
        }
        Ok(verification)
    }

    /// Reads the objects without the lock, so that members go on writing meanwhile.
    pub(super) async fn verify_mailbox(self: &Arc<Self>, name: Name, now: u64) -> Result<Condition, Refusal> {
        let access = Access::of_operator(name, now);
        let find = |_: &Self, mailbox: &mut Mailbox| Ok(mailbox.find_suspects()?);
        let suspects = Arc::new(self.read(&access, find).await?);
        let mark = move |_: &Self, mailbox: &mut Mailbox| {
            Ok(mailbox.verify(&|id, is_marked| is_marked || suspects.contains(&id))?)
        };
        self.update(&access, mark).await
    }
}
