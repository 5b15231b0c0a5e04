//! The limits on new bytes: of a mailbox, of a subject, of an address, and of the whole relay.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Instant,
};

use tokio::sync::Notify;

use super::{ledger::Ledger, options::MailboxOptions, refusal::Refusal};
use crate::{
    admission::Account,
    site_buckets::SiteBuckets,
    source::Source,
    storage::{Objects, Stored},
    token_bucket::Rate,
};

const GIB: u64 = 1024 * 1024 * 1024;

/// Bytes that one address or subject may upload: 2 GiB at once, then 2 GiB a day. 400 people in one
/// building can upload a store of 5 MB each.
const UPLOAD_RATE: Rate = Rate {
    burst: 2 * GIB,
    per_second: 2 * GIB / (24 * 60 * 60),
};

/// The cost of the objects that one address, or one subject there, may have written: 16 GiB at
/// once, then as much a day. Appending a byte rewrites a short piece and a table of files, and adds
/// nothing to the size of a mailbox, so no other limit sees that.
const PUT_RATE: Rate = Rate {
    burst: 16 * GIB,
    per_second: 16 * GIB / (24 * 60 * 60),
};

/// A membership log that takes a right away may exceed the quota of a subject by so many bytes. It
/// may exceed the limit of the relay by so many bytes plus 1/64 of that limit.
const REVOCATION_RESERVE: u64 = 64 * 1024;

/// The sender of a request.
#[derive(Clone, Debug)]
pub(crate) struct Payer {
    pub(crate) source: Source,
    /// The counters of its token's subject. `None` if the relay needs no tokens.
    pub(crate) account: Option<Arc<Account>>,
    /// Whether another subject has created the mailbox. It is known once that is read.
    pub(crate) is_guest: bool,
}

/// The growth that a request asks for, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Growth {
    /// The size that is compared with the limit for one mailbox.
    pub(super) mailbox: u64,
    pub(super) added: u64,
    /// By so many bytes, the request may exceed the quota of its subject. Usually these are the
    /// bytes that the new ones replace, or may replace when their upload ends.
    pub(super) credit: u64,
    /// Whether the mailbox does not grow. That is allowed above its limit and that of the subject.
    pub(super) is_exempt: bool,
}

#[derive(Debug)]
pub(super) struct Quota {
    options: MailboxOptions,
    storage: Arc<dyn Objects>,
    ledger: Arc<Ledger>,
    uploads: SiteBuckets,
    puts: SiteBuckets,
    /// The most bytes that a request has found no room for, since the last [`Self::shortage`].
    refused_bytes: AtomicU64,
    on_refused: Notify,
}

impl Payer {
    /// Returns the subject of the token, or nothing.
    pub(super) fn subject(&self) -> &str {
        self.account.as_ref().map_or("", |account| &account.subject)
    }
}

impl Growth {
    pub(super) fn of(added: u64) -> Self {
        Self {
            added,
            ..Self::default()
        }
    }
}

impl Quota {
    pub(super) fn new(options: MailboxOptions, storage: Arc<dyn Objects>, ledger: Arc<Ledger>) -> Self {
        Self {
            options,
            storage,
            ledger,
            uploads: SiteBuckets::new(UPLOAD_RATE),
            puts: SiteBuckets::new(PUT_RATE),
            refused_bytes: AtomicU64::new(0),
            on_refused: Notify::new(),
        }
    }

    /// Checks all limits for new bytes, and counts them as uploaded. Requests that run at the same
    /// time may together exceed the limits of a subject and of the relay by a few MiB each.
    pub(super) fn admit(&self, growth: Growth, payer: &Payer) -> Result<(), Refusal> {
        self.check(growth, payer)?;
        self.charge(growth.added, payer)
    }

    /// Checks that there is room for bytes that may follow.
    pub(super) fn check(&self, growth: Growth, payer: &Payer) -> Result<(), Refusal> {
        let MailboxOptions {
            mailbox_bytes: max,
            total_bytes,
            ..
        } = self.options;
        if growth.mailbox > max && !growth.is_exempt {
            return Err(Refusal::MailboxFull { max });
        }
        let (stored, totals) = self.ledger.usage(payer.subject())?;
        self.check_subject(growth, payer, stored)?;
        if totals.bytes.saturating_add(growth.added) > total_bytes {
            return Err(self.note_shortage(growth.added, Refusal::RelayFull));
        }
        self.check_disk(growth.added)
    }

    /// Like [`Self::admit`], with a reserve: a full quota must not keep a removal out.
    pub(super) fn admit_revocation(&self, added: u64, payer: &Payer) -> Result<(), Refusal> {
        let (stored, totals) = self.ledger.usage(payer.subject())?;
        let growth = Growth {
            credit: REVOCATION_RESERVE,
            ..Growth::of(added)
        };
        self.check_subject(growth, payer, stored)?;
        let max = self.options.total_bytes;
        match totals.bytes.saturating_add(added) > max.saturating_add(max / 64 + REVOCATION_RESERVE) {
            true => Err(self.note_shortage(added, Refusal::RelayFull)),
            false => self.check_disk(added).and_then(|()| self.charge(added, payer)),
        }
    }

    /// Checks that the sender's earlier changes leave room for another one.
    pub(super) fn check_puts(&self, payer: &Payer) -> Result<(), Refusal> {
        let has_room = self.puts.try_take(payer.source, 0, Instant::now());
        has_room.then_some(()).ok_or(Refusal::OverQuota)
    }

    pub(super) fn charge_puts(&self, cost: u64, payer: &Payer) {
        self.puts.take(payer.source, cost, Instant::now());
    }

    /// Waits until a request finds the relay or its disk full. Returns the bytes that it needs.
    pub(super) async fn shortage(&self) -> u64 {
        self.on_refused.notified().await;
        self.refused_bytes.swap(0, Ordering::Relaxed)
    }

    /// Returns how many bytes have to be deleted, so that the relay has room for so many new ones.
    pub(super) fn lacking(&self, added: u64) -> Result<u64, Refusal> {
        let total = self.ledger.usage("")?.1.bytes.saturating_add(added);
        let on_disk = self.storage.room()?.map_or(0, |room| room.lacking(added));
        Ok(total.saturating_sub(self.options.total_bytes).max(on_disk))
    }

    fn note_shortage(&self, added: u64, refusal: Refusal) -> Refusal {
        self.refused_bytes.fetch_max(added.max(1), Ordering::Relaxed);
        self.on_refused.notify_one();
        refusal
    }

    fn check_subject(&self, growth: Growth, payer: &Payer, stored: Stored) -> Result<(), Refusal> {
        let max = self.options.subject_bytes;
        let fits = |used: u64, max: u64| used.saturating_add(growth.added) <= max.saturating_add(growth.credit);
        // A device also uploads the writes of other members, and its subject is charged for them,
        // because the relay cannot tell whose they are. So a member of a shared store could use up
        // another member's quota. To limit that, all mailboxes that a subject has not created get
        // half of its quota together.
        let has_room = fits(stored.bytes, max) && (!payer.is_guest || fits(stored.guest_bytes, max / 2));
        match payer.account.is_none() || growth.is_exempt || has_room {
            true => Ok(()),
            false => Err(Refusal::SubjectFull { max }),
        }
    }

    fn check_disk(&self, added: u64) -> Result<(), Refusal> {
        match self.storage.room()?.is_some_and(|room| room.free_bytes < added.max(1)) {
            true => Err(self.note_shortage(added, Refusal::LowDisk)),
            false => Ok(()),
        }
    }

    /// Checks the rate of the sender's uploads.
    fn charge(&self, added: u64, payer: &Payer) -> Result<(), Refusal> {
        let source = payer.account.as_ref().map_or(payer.source, |account| account.source);
        match self.uploads.try_take(source, added, Instant::now()) {
            true => Ok(()),
            false => Err(Refusal::OverQuota),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn an_allowance_returns_within_a_day_and_not_much_sooner() {
        const HOUR: Duration = Duration::from_hours(1);
        for rate in [UPLOAD_RATE, PUT_RATE] {
            let buckets = SiteBuckets::new(rate);
            let start = Instant::now();
            let take_all = |hours| buckets.try_take(Source::subject("ann"), rate.burst, start + hours * HOUR);
            assert_eq!([0, 23, 25].map(take_all), [true, false, true]);
        }
    }
}
