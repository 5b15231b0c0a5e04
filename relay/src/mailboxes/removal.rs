//! Deletes data at the operator's request: that of a subject, or one reported mailbox.

use std::{collections::BTreeSet, sync::Arc};

use serde::Serialize;

use super::{
    Mailboxes,
    access::Access,
    journal::Cause,
    mailbox::{Mailbox, Mode},
    refusal::Refusal,
    scan::{Scan, has_contents},
    seconds_now,
};
use crate::storage::{Catalog, Name, ObjectId};

/// The outcome of [`Mailboxes::remove_subject`].
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SubjectRemoval {
    pub(crate) deleted_mailboxes: usize,
    /// Those that it has used, and that others may need.
    pub(crate) kept_mailboxes: usize,
    /// The paths of mailboxes that may have data of it.
    pub(crate) unreadable: Vec<String>,
}

/// The outcome of [`Mailboxes::take_down`].
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Takedown {
    mailbox: String,
    deleted_bytes: u64,
    /// The subject that has created it.
    creator: Option<String>,
    /// The subjects that have stored bytes in it.
    uploaders: BTreeSet<String>,
}

#[derive(PartialEq)]
enum Outcome {
    Deleted,
    Kept,
}

impl Mailboxes {
    /// Deletes the mailboxes that only this subject needs, and removes its name from the others.
    /// Its bytes there stay, and count for nobody.
    pub(crate) async fn remove_subject(self: &Arc<Self>, subject: &str) -> Result<SubjectRemoval, Refusal> {
        let subject = Arc::<str>::from(subject);
        let searched = Arc::clone(&subject);
        let remove = move |mailboxes: &Self, mailbox: &mut Mailbox, _: &[ObjectId]| match has_contents(mailbox)?
            && mailbox.knows_subject(&subject)
        {
            true => mailboxes.remove_from(mailbox, &subject).map(Some),
            false => Ok(None),
        };
        let now = self.clock.at(seconds_now()).latest;
        let scan = match self.ledger.catalog.clone() {
            Catalog::Listing(listing) => self.scan(&listing, None, now, remove).await?,
            Catalog::Queries(queries) => {
                let names = self.run(Mode::Read, move |_| Ok(queries.mailboxes_of(&searched)?));
                let mut scan = Scan::default();
                self.visit_named(names.await?, now, remove, &mut scan).await?;
                scan
            }
        };
        let count = |wanted| scan.results.iter().filter(|outcome| **outcome == wanted).count();
        Ok(SubjectRemoval {
            deleted_mailboxes: count(Outcome::Deleted),
            kept_mailboxes: count(Outcome::Kept),
            unreadable: scan.unreadable.into_iter().map(|(_, path)| path).collect(),
        })
    }

    /// Deletes a mailbox, and leaves a mark that refuses all requests to it.
    pub(crate) async fn take_down(self: &Arc<Self>, name: Name) -> Result<Takedown, Refusal> {
        let take_down = move |_: &Self, mailbox: &mut Mailbox| {
            let index = mailbox.index();
            let subjects = index.charges.iter().map(|charge| charge.subject.clone());
            let takedown = Takedown {
                mailbox: name.to_string(),
                deleted_bytes: mailbox.size(),
                creator: Some(index.creator.clone()).filter(|creator| !creator.is_empty()),
                uploaders: subjects.filter(|subject| !subject.is_empty()).collect(),
            };
            mailbox.delete(Cause::TakenDown)?;
            Ok(takedown)
        };
        let access = Access::of_operator(name, self.clock.at(seconds_now()).latest);
        self.update(&access, take_down).await
    }

    fn remove_from(&self, mailbox: &mut Mailbox, subject: &str) -> Result<Outcome, Refusal> {
        let store = mailbox.store_id()?.ok_or(Refusal::Damaged)?;
        // Without the log, nothing says who still writes there.
        let log = self.logs.read(mailbox, store)?.map_err(|_| Refusal::Damaged)?;
        if mailbox.is_only_for(subject, &log) {
            mailbox.delete(Cause::Subject)?;
            return Ok(Outcome::Deleted);
        }
        mailbox.release(subject, &log);
        Ok(Outcome::Kept)
    }
}
