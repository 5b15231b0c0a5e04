//! The admission of connections, as a state machine that is given the time.
//!
//! A member sends its token and its first requests at once, to save a round trip. So the requests
//! of a connection wait here until it is admitted. It is closed if that takes too long, and when
//! its last token expires.

use std::{
    collections::{BTreeSet, HashMap},
    mem,
    sync::Arc,
    time::{Duration, SystemTime},
};

use libp2p::swarm::ConnectionId;

use super::{
    Admission,
    accounts::{Account, Permit},
    denial::Denial,
};
use crate::source::Source;

/// Time in which a new connection must be admitted.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(10);

/// How many requests of a connection may wait. Members send up to 16 at a time, and a reservation.
const WAITING_MAX: usize = 32;

/// The open connections. `R` is a request.
#[derive(Debug)]
pub(crate) struct Gate<R> {
    admission: Arc<Admission>,
    connections: HashMap<ConnectionId, Connection<R>>,
    deadlines: BTreeSet<(SystemTime, ConnectionId)>,
}

/// A connection that is admitted from now on.
#[derive(Debug)]
pub(crate) struct Admitted<R> {
    /// Its subject, or else its address.
    pub(crate) source: Source,
    pub(crate) account: Option<Arc<Account>>,
    pub(crate) requests: Vec<R>,
}

#[derive(Debug)]
struct Connection<R> {
    address: Source,
    deadline: Option<SystemTime>,
    state: State<R>,
}

#[derive(Debug)]
enum State<R> {
    /// Its origin is not allowed, so no token can admit it. It stays open until its deadline, so
    /// that the member can read the reason.
    Barred(Denial, Vec<R>),
    Waiting(Vec<R>),
    Admitted(Option<(Arc<Account>, Permit)>),
}

impl<R> Gate<R> {
    pub(crate) fn new(admission: Arc<Admission>) -> Self {
        Self {
            admission,
            connections: HashMap::new(),
            deadlines: BTreeSet::new(),
        }
    }

    /// Handles a new connection. `barred` is the reason if its origin is not allowed.
    pub(crate) fn on_connected(
        &mut self,
        id: ConnectionId,
        address: Source,
        barred: Option<Denial>,
        now: SystemTime,
    ) -> Option<Admitted<R>> {
        let state = match barred {
            Some(denial) => State::Barred(denial, Vec::new()),
            None if self.admission.accounts().is_some() => State::Waiting(Vec::new()),
            None => State::Admitted(None),
        };
        let is_admitted = matches!(state, State::Admitted(_));
        self.connections.insert(
            id,
            Connection {
                address,
                deadline: None,
                state,
            },
        );
        self.set_deadline(id, (!is_admitted).then_some(now + ADMISSION_TIMEOUT));
        is_admitted.then(|| Admitted {
            source: address,
            account: None,
            requests: Vec::new(),
        })
    }

    pub(crate) fn on_closed(&mut self, id: ConnectionId) {
        self.set_deadline(id, None);
        self.connections.remove(&id);
    }

    /// Handles a token. The first valid one admits the connection until the token expires. A later
    /// one must have the same subject, and can only extend that time.
    ///
    /// Returns `None` if the connection was admitted before. A refused token changes neither the
    /// state of the connection nor its deadline.
    pub(crate) fn on_token(&mut self, id: ConnectionId, token: &[u8]) -> Result<Option<Admitted<R>>, Denial> {
        let Some(connection) = self.connections.get_mut(&id) else {
            return Err(Denial::Expired);
        };
        if let State::Barred(denial, _) = &connection.state {
            return Err(denial.clone());
        }
        let Some(ticket) = self.admission.check_token(token, connection.address)? else {
            return Ok(None);
        };
        let (admitted, deadline) = match &mut connection.state {
            State::Waiting(requests) => {
                let (permit, requests) = (ticket.account.take_permit(ticket.holder)?, mem::take(requests));
                connection.state = State::Admitted(Some((Arc::clone(&ticket.account), permit)));
                (
                    Some(Admitted {
                        source: ticket.holder,
                        account: Some(ticket.account),
                        requests,
                    }),
                    None,
                )
            }
            State::Admitted(Some((account, _))) if Arc::ptr_eq(account, &ticket.account) => (None, connection.deadline),
            _ => return Err(Denial::OtherSubject),
        };
        self.set_deadline(id, deadline.max(Some(ticket.expires)));
        Ok(admitted)
    }

    /// Returns a request if its connection is admitted. Otherwise it waits, or is dropped.
    pub(crate) fn pass(&mut self, id: ConnectionId, request: R) -> Option<R> {
        match &mut self.connections.get_mut(&id)?.state {
            State::Admitted(_) => return Some(request),
            // The requests of a barred connection are kept too, although they never run. Dropping
            // one ends its stream, and the member could see that error before the real reason,
            // which is in the answer to its token.
            State::Waiting(requests) | State::Barred(_, requests) if requests.len() < WAITING_MAX => {
                requests.push(request)
            }
            State::Waiting(_) | State::Barred(..) => {}
        }
        None
    }

    /// Returns a connection that has to be closed. No more of its requests pass.
    pub(crate) fn pop_expired(&mut self, now: SystemTime) -> Option<ConnectionId> {
        let &(_, id) = self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?;
        self.on_closed(id);
        Some(id)
    }

    fn set_deadline(&mut self, id: ConnectionId, deadline: Option<SystemTime>) {
        let Some(connection) = self.connections.get_mut(&id) else {
            return;
        };
        if let Some(before) = mem::replace(&mut connection.deadline, deadline) {
            self.deadlines.remove(&(before, id));
        }
        self.deadlines.extend(deadline.map(|deadline| (deadline, id)));
    }
}
