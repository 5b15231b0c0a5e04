//! The idempotency log: which requests of other tabs were executed, so that a retry is not executed
//! twice.
//!
//! All tabs of a browser profile send their writes to one of them, the leader. When the leader
//! dies, neither the next leader nor the sender knows which of the unanswered requests were
//! executed. Therefore each request has an id, which is stored in the same batch as its changes. A
//! retry of a request that is already stored is answered but not executed again. The log also has
//! the refusals, so that this answer equals the first one.

use alloc::{collections::VecDeque, vec::Vec};

use super::{Refusal, RefusalKind};

/// The id of a client, that is, of a tab that sends requests: a number drawn at random.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ClientId(pub u64);

/// The id of a request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId {
    /// The client that sent the request.
    pub client: ClientId,
    /// The number of the request. A client sends its requests in the order of their numbers.
    pub n: u64,
}

/// How far the numbers of a client's requests may run ahead of its oldest unanswered one. The log
/// remembers this many earlier requests of each client, one bit each.
pub const REQUEST_WINDOW: u64 = 64;

/// The maximum number of clients in the log: more than the number of tabs that anybody has open and
/// writing. Beyond it, the client whose last request is the oldest is evicted.
pub const CLIENTS_MAX: usize = 256;

/// The idempotency log: the requests that were executed lately.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IdempotencyLog {
    /// The clients, sorted by their last request, the latest at the end.
    clients: VecDeque<ClientWindow>,
}

/// The executed requests of one client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ClientWindow {
    pub(crate) client: ClientId,
    /// The greatest number among the executed requests.
    pub(crate) last: u64,
    /// Bit k - 1 is set if the request with the number `last` - k was executed.
    pub(crate) earlier: u64,
    /// The numbers of the requests in the window that have refusals, each with those.
    pub(crate) refused: Vec<(u64, Vec<Refusal>)>,
}

impl IdempotencyLog {
    /// Returns whether a request was executed. Requests more than [`REQUEST_WINDOW`] numbers
    /// before the client's last one count as executed: they were answered, so a client does not
    /// retry them.
    pub fn contains(&self, request: &RequestId) -> bool {
        let window = self.clients.iter().find(|window| window.client == request.client);
        window.is_some_and(|window| window.contains(request.n))
    }

    /// Returns the refusals of a request, or `None` if it has yet to be executed.
    ///
    /// A request that a later one has passed was refused while nothing could be logged. It stays
    /// refused, because it would now overwrite the later one.
    pub fn refusals(&self, request: &RequestId) -> Option<Vec<Refusal>> {
        let window = self.clients.iter().find(|window| window.client == request.client)?;
        if !window.contains(request.n) {
            let kind = RefusalKind::NotStored;
            return (request.n < window.last).then(|| [Refusal { operations: 0..0, kind }].into());
        }
        let refused = window.refused.iter().find(|(n, _)| *n == request.n);
        Some(refused.map_or_default(|(_, refusals)| refusals.clone()))
    }

    /// Records that a request was executed, apart from its refusals.
    pub fn insert(&mut self, request: RequestId, refusals: &[Refusal]) {
        let RequestId { client, n } = request;
        let at = self.clients.iter().rposition(|window| window.client == client);
        let before = at.and_then(|at| self.clients.remove(at));
        let mut window = before.unwrap_or(ClientWindow {
            client,
            last: n,
            earlier: 0,
            refused: Vec::new(),
        });
        window.insert(n);
        // A journal is replayed over a log that may have some of its requests already.
        let oldest = window.last.saturating_sub(REQUEST_WINDOW);
        window.refused.retain(|(other, _)| *other >= oldest && *other != n);
        if n >= oldest && !refusals.is_empty() {
            window.refused.push((n, refusals.into()));
        }
        self.clients.push_back(window);
        if self.clients.len() > CLIENTS_MAX {
            self.clients.pop_front();
        }
    }

    /// Iterates over the clients, the one whose last request is the oldest first.
    pub(crate) fn clients(&self) -> impl ExactSizeIterator<Item = &ClientWindow> {
        self.clients.iter()
    }

    /// Adds a client whose last request is later than those of all clients in the log.
    pub(crate) fn push(&mut self, window: ClientWindow) {
        self.clients.push_back(window);
    }
}

impl ClientWindow {
    fn contains(&self, n: u64) -> bool {
        match self.last.checked_sub(n) {
            None => false,
            Some(0) => true,
            Some(back) if back <= REQUEST_WINDOW => self.earlier & (1 << (back - 1)) != 0,
            Some(_) => true,
        }
    }

    fn insert(&mut self, n: u64) {
        let bit = |back: u64| 1_u64.checked_shl(back as u32 - 1).unwrap_or(0);
        if let Some(ahead) = n.checked_sub(self.last) {
            if ahead > 0 {
                // Move the window, and set the bit of the number that was the last one.
                let shifted = u32::try_from(ahead)
                    .ok()
                    .and_then(|ahead| self.earlier.checked_shl(ahead));
                let last = if ahead <= REQUEST_WINDOW { bit(ahead) } else { 0 };
                self.earlier = shifted.unwrap_or(0) | last;
                self.last = n;
            }
        } else if let back = self.last - n
            && back <= REQUEST_WINDOW
        {
            self.earlier |= bit(back);
        }
    }
}

#[cfg(test)]
mod tests {
    //! Compares the log with a set that remembers all requests.

    use alloc::collections::BTreeSet;

    use super::*;

    const CLIENT: ClientId = ClientId(7);

    fn request(n: u64) -> RequestId {
        RequestId { client: CLIENT, n }
    }

    #[test]
    fn knows_exactly_the_executed_requests_of_the_window() {
        let orders: [&[u64]; 6] = [
            &[1, 2, 3, 4, 5],
            &[5, 3, 1],
            &[1, 65, 64, 3],
            &[1, 66, 2, 40],
            &[10, 1_000, 990, 936],
            &[u64::MAX - 1, u64::MAX],
        ];
        for order in orders {
            let (mut log, mut all) = (IdempotencyLog::default(), BTreeSet::new());
            for n in order {
                log.insert(request(*n), &[]);
                all.insert(*n);
                let last = all.last().copied().unwrap_or_default();
                for n in last.saturating_sub(REQUEST_WINDOW)..=last.saturating_add(3) {
                    assert_eq!(log.contains(&request(n)), all.contains(&n), "{n} after {order:?}");
                }
            }
        }
    }

    #[test]
    fn treats_requests_before_the_window_as_executed() {
        let mut log = IdempotencyLog::default();
        log.insert(request(100), &[]);
        assert!(!log.contains(&request(36)));
        assert!(log.contains(&request(35)));
    }

    #[test]
    fn evicts_the_client_with_the_oldest_last_request() {
        let mut log = IdempotencyLog::default();
        let of = |client| RequestId {
            client: ClientId(client),
            n: 1,
        };
        for client in 0..CLIENTS_MAX as u64 {
            log.insert(of(client), &[]);
        }
        log.insert(RequestId { n: 2, ..of(0) }, &[]);
        log.insert(of(1_000), &[]);
        assert_eq!(log.clients().len(), CLIENTS_MAX);
        assert!(log.contains(&of(0)));
        assert!(!log.contains(&of(1)));
        assert!(log.contains(&of(1_000)));
    }
}
