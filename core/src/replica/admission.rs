//! Rate limit for the new authors that peers bring.
//!
//! Every version vector names each author for ever, so useless authors cost all members memory and
//! time. A session or a transaction can name any number of them for 18 bytes each. Therefore one
//! peer may bring at most a tenth of the free author slots per hour. So some slots are always left
//! for members that write.
//!
//! The quota accumulates while a peer keeps trying. If an honest member accepted authors from
//! several hostile ones, it can pass them on within hours, and the two replicas do not differ for
//! ever.

use core::time::Duration;

use super::Replica;
use crate::{id::Peer, mutation::Mutation, ordered::OrderedMap, sync::SessionError, time::Timestamp};

/// One peer may use one in this many of the free author slots per [`PERIOD`].
const QUOTA_DIVISOR: usize = 10;

const PERIOD: Duration = Duration::from_secs(60 * 60);

/// A replica that knows at most this many authors beside its own is new to the store. It accepts
/// all authors that its first session brings, but leaves one slot in [`RESERVE_DIVISOR`] free.
const NEWCOMER_AUTHORS_MAX: usize = 16;

/// One in this many author slots is never used by a newcomer's first session.
const RESERVE_DIVISOR: usize = 100;

/// The rate limits of the peers that brought new authors lately. All gossip shares one limit,
/// because honest members forward it.
#[derive(Debug, Default)]
pub(super) struct Admission {
    quotas: OrderedMap<Option<Peer>, Quota>,
}

#[derive(Debug)]
struct Quota {
    since: Timestamp,
    last_tried: Timestamp,
    /// How many authors were accepted since then.
    admitted: usize,
}

impl Quota {
    fn new(now: Timestamp) -> Self {
        Self {
            since: now,
            last_tried: now,
            admitted: 0,
        }
    }

    /// Returns how many authors the peer may have brought by now, if `free` slots are free.
    fn allowed(&self, free: usize) -> usize {
        let hours = self.last_tried.0.saturating_sub(self.since.0) / PERIOD.as_millis() as u64;
        // The slots that the peer has used were free at the start.
        let hourly = ((free + self.admitted) / QUOTA_DIVISOR).max(1);
        hourly.saturating_mul(1 + usize::try_from(hours).unwrap_or(usize::MAX))
    }
}

impl Replica {
    /// Charges `new` authors to the rate limit of a peer. `None` stands for gossip.
    ///
    /// # Errors
    /// [`SessionError::TooManyAuthors`] if that exceeds the limit. The caller must then apply
    /// nothing of the session or transaction.
    pub(super) fn admit_authors(&mut self, peer: Option<Peer>, new: usize, now: Timestamp) -> Result<(), SessionError> {
        if new == 0 || self.config.mutated.is(Mutation::AuthorsUnlimited) {
            return Ok(());
        }
        let known = self.store.vector().len();
        let max = self.config.authors_max;
        let free = max.saturating_sub(known);
        let quotas = &mut self.admission.quotas;
        quotas.retain(|_, quota| now < quota.last_tried + PERIOD);
        let others = known.saturating_sub(self.store.own_authors().len());
        if peer.is_some() && others <= NEWCOMER_AUTHORS_MAX && new <= free.saturating_sub(max / RESERVE_DIVISOR) {
            return Ok(());
        }
        let quota = quotas.entry(peer).or_insert_with(|| Quota::new(now));
        quota.last_tried = now;
        if new > free || quota.admitted + new > quota.allowed(free) {
            return Err(SessionError::TooManyAuthors);
        }
        quota.admitted += new;
        Ok(())
    }

    /// Whether the store has no slot for another author.
    pub(super) fn is_out_of_authors(&self) -> bool {
        self.store.vector().len() >= self.config.authors_max
    }
}
