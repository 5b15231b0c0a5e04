//! Counters and gauges for monitoring, in the OpenMetrics format. They contain no addresses and no
//! peer ids.

use prometheus_client::{
    encoding::{EncodeLabelSet, text::encode},
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::{Registry, Unit},
};

use crate::refusals::RefusalKind;

/// The metrics of a relay.
#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    connections: Gauge,
    reservations: Gauge,
    circuits: Gauge,
    registrations: Gauge,
    refusals: Family<RefusalLabels, Counter>,
    pub(crate) stun_requests: Counter,
    mailboxes: Gauge,
    mailbox_bytes: Gauge,
    mailbox_requests: Family<RequestLabels, Counter>,
}

/// The numbers of things that exist at the moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Counts {
    pub(crate) connections: usize,
    pub(crate) reservations: usize,
    pub(crate) circuits: usize,
    pub(crate) registrations: usize,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, EncodeLabelSet)]
struct RefusalLabels {
    kind: &'static str,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, EncodeLabelSet)]
struct RequestLabels {
    kind: &'static str,
    status: u16,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::with_prefix("gossipstore_relay");
        let mut gauge = |name: &str, help: &str| {
            let gauge = Gauge::default();
            registry.register(name, help, gauge.clone());
            gauge
        };
        let connections = gauge("connections", "Connected members");
        let reservations = gauge("reservations", "Members that can be reached through the relay");
        let circuits = gauge("circuits", "Connections between two members through the relay");
        let registrations = gauge("registrations", "Registrations of members under a namespace");
        let mailboxes = gauge("mailboxes", "Mailboxes in the storage");
        let stun_requests = Counter::default();
        registry.register("stun_requests", "Answered STUN requests", stun_requests.clone());
        let mailbox_bytes = Gauge::default();
        registry.register_with_unit("mailbox", "Size of all mailboxes", Unit::Bytes, mailbox_bytes.clone());
        let refusals = Family::default();
        registry.register("refusals", "Refused requests of members", refusals.clone());
        let mailbox_requests = Family::default();
        registry.register("mailbox_requests", "Requests to mailboxes", mailbox_requests.clone());
        Self {
            registry,
            connections,
            reservations,
            circuits,
            registrations,
            refusals,
            stun_requests,
            mailboxes,
            mailbox_bytes,
            mailbox_requests,
        }
    }
}

impl Metrics {
    /// Returns all metrics as text.
    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a string does not fail.
        let _ = encode(&mut text, &self.registry);
        text
    }

    pub(crate) fn set_counts(&self, counts: Counts) {
        self.connections.set(gauge_value(counts.connections));
        self.reservations.set(gauge_value(counts.reservations));
        self.circuits.set(gauge_value(counts.circuits));
        self.registrations.set(gauge_value(counts.registrations));
    }

    pub(crate) fn set_mailboxes(&self, count: usize, bytes: u64) {
        self.mailboxes.set(gauge_value(count));
        self.mailbox_bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
    }

    pub(crate) fn count_refusal(&self, kind: RefusalKind) {
        let kind = kind.name();
        self.refusals.get_or_create(&RefusalLabels { kind }).inc();
    }

    /// Counts a request to a mailbox by its kind, such as `list`. It is `unknown` if it was refused
    /// before its kind was known.
    pub(crate) fn count_request(&self, kind: &'static str, status: u16) {
        self.mailbox_requests
            .get_or_create(&RequestLabels { kind, status })
            .inc();
    }
}

pub(crate) fn gauge_value(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
