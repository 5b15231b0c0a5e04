//! Counts the connections and the traffic of each subject, in memory. The processes of a cluster
//! share the traffic.
//!
//! A *subject* is the user that a token names in its claim `sub`. An *account* is here the set of
//! counters of one subject. It is unrelated to the accounts that list a person's stores.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use super::{denial::Denial, options::TokenOptions};
use crate::{
    source::Source,
    token_bucket::{Rate, TokenBucket},
};

/// Number of accounts from which on the idle ones are removed.
const PRUNE_THRESHOLD: usize = 1_024;

/// The accounts of all subjects that have used the relay lately.
#[derive(Debug)]
pub(crate) struct Accounts {
    connections_max: usize,
    pub(crate) traffic: Rate,
    accounts: Mutex<HashMap<Arc<str>, Arc<Account>>>,
}

#[derive(Debug)]
pub(crate) struct Account {
    pub(crate) subject: Arc<str>,
    /// Stands for the subject in the limit of uploaded bytes.
    pub(crate) source: Source,
    /// The bytes of its circuits and of its requests to mailboxes.
    pub(crate) traffic: Arc<Mutex<TokenBucket>>,
    /// The source of each connection, which holds a clone.
    connections: Mutex<Vec<Arc<Source>>>,
    connections_max: usize,
}

/// Counts as one connection of an account.
#[derive(Debug)]
pub(super) struct Permit(#[expect(dead_code, reason = "its clones are counted")] Arc<Source>);

impl Accounts {
    pub(crate) fn new(options: &TokenOptions) -> Self {
        let burst = options.subject_bytes_per_day;
        Self {
            connections_max: options.subject_connections,
            traffic: Rate {
                burst,
                per_second: burst.div_ceil(24 * 60 * 60).max(1),
            },
            accounts: Mutex::default(),
        }
    }

    pub(crate) fn open(&self, subject: &Arc<str>, now: Instant) -> Arc<Account> {
        let mut accounts = lock(&self.accounts);
        if accounts.len() >= PRUNE_THRESHOLD && accounts.len() == accounts.capacity() && !accounts.contains_key(subject)
        {
            // Make room before the table grows. Removing an account resets its limits, so it stays
            // while a connection or a request holds it, and until its traffic allowance is full.
            accounts.retain(|_, account| Arc::strong_count(account) > 1 || !lock(&account.traffic).is_full(now));
        }
        let new = || {
            Arc::new(Account {
                subject: Arc::clone(subject),
                source: Source::subject(subject),
                traffic: Arc::new(Mutex::new(TokenBucket::new(self.traffic, now))),
                connections: Mutex::default(),
                connections_max: self.connections_max,
            })
        };
        Arc::clone(accounts.entry(Arc::clone(subject)).or_insert_with(new))
    }

    pub(crate) fn all(&self) -> Vec<Arc<Account>> {
        lock(&self.accounts).values().cloned().collect()
    }
}

impl Account {
    pub(crate) fn connections(&self) -> usize {
        self.open_connections().len()
    }

    pub(super) fn take_permit(&self, holder: Source) -> Result<Permit, Denial> {
        let (mut connections, max) = (self.open_connections(), self.connections_max);
        if connections.iter().filter(|source| ***source == holder).count() >= max {
            return Err(Denial::TooManyConnections { max });
        }
        let source = Arc::new(holder);
        connections.push(Arc::clone(&source));
        Ok(Permit(source))
    }

    fn open_connections(&self) -> MutexGuard<'_, Vec<Arc<Source>>> {
        let mut connections = lock(&self.connections);
        connections.retain(|source| Arc::strong_count(source) > 1);
        connections
    }

    /// Counts bytes, even beyond the limit.
    pub(crate) fn charge(&self, bytes: usize, now: Instant) {
        lock(&self.traffic).take(bytes as u64, now);
    }

    /// Returns whether the limit allows more bytes.
    pub(crate) fn has_traffic_left(&self, now: Instant) -> bool {
        lock(&self.traffic).try_take_all(0, now)
    }

    /// Returns how many bytes of the daily limit are used.
    pub(crate) fn traffic_bytes(&self, now: Instant) -> u64 {
        lock(&self.traffic).used(now)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
