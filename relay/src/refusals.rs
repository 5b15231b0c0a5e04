//! Counters of refused requests, which the relay logs for its operator.

use std::{fmt, mem, time::Duration};

/// Interval at which the counters are logged, unless all are zero.
pub(crate) const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// A kind of request that the relay can refuse.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum RefusalKind {
    Connection,
    /// A token or an origin.
    Admission,
    Reservation,
    Circuit,
    /// A registration or discovery request.
    Request,
}

impl RefusalKind {
    /// Returns the name in the metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Connection => "connection",
            Self::Admission => "admission",
            Self::Reservation => "reservation",
            Self::Circuit => "circuit",
            Self::Request => "request",
        }
    }
}

/// How often each kind of limit was reached since the last log line.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Refusals {
    /// Refused connections.
    pub(crate) connections: u64,
    /// Refused tokens and origins.
    pub(crate) admissions: u64,
    /// Refused reservations.
    pub(crate) reservations: u64,
    /// Refused circuits.
    pub(crate) circuits: u64,
    /// Refused registration and discovery requests.
    pub(crate) requests: u64,
}

impl Refusals {
    pub(crate) fn count(&mut self, kind: RefusalKind) {
        *match kind {
            RefusalKind::Connection => &mut self.connections,
            RefusalKind::Admission => &mut self.admissions,
            RefusalKind::Reservation => &mut self.reservations,
            RefusalKind::Circuit => &mut self.circuits,
            RefusalKind::Request => &mut self.requests,
        } += 1;
    }

    /// Returns the counters and resets them. Returns `None` if all are zero.
    pub(crate) fn take(&mut self) -> Option<Self> {
        let taken = mem::take(self);
        (taken != Self::default()).then_some(taken)
    }
}

impl fmt::Display for Refusals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            connections,
            admissions,
            reservations,
            circuits,
            requests,
        } = self;
        write!(
            f,
            "{connections} connections, {admissions} admissions, {reservations} reservations, {circuits} circuits, {requests} requests"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn taking_the_counters_resets_them() {
        let mut refused = Refusals::default();
        assert_eq!(refused.take(), None);
        refused.circuits = 2;
        let taken = refused.take().expect("something was refused");
        assert_eq!(
            taken.to_string(),
            "0 connections, 0 admissions, 0 reservations, 2 circuits, 0 requests"
        );
        assert_eq!(refused.take(), None);
    }
}
