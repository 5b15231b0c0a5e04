//! Counters and gauges for monitoring, in the OpenMetrics format. They contain no addresses and no
//! peer ids. `deploy/alerts.yml` has the alert rules, and `docs/alerts.md` their remedies.

use std::time::Duration;

use prometheus_client::{
    encoding::text::encode,
    metrics::{
        counter::Counter,
        family::Family,
        gauge::Gauge,
        histogram::{Histogram, exponential_buckets},
        info::Info,
    },
    registry::{Metric, Registry},
};

use crate::refusals::Refusals;

/// The names and the values of some labels.
type Labels<const N: usize> = [(&'static str, &'static str); N];

/// The metrics of a relay.
#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    pub(crate) connections: Gauge,
    pub(crate) reservations: Gauge,
    pub(crate) circuits: Gauge,
    pub(crate) registrations: Gauge,
    pub(crate) stun_requests: Counter,
    pub(crate) refusals: Refusals,
    limits: Family<Labels<1>, Gauge>,
    certificate_expiry: Family<Labels<0>, Gauge>,
    pub(crate) mailboxes: Gauge,
    pub(crate) mailbox_bytes: Gauge,
    mailbox_requests: Family<[(&'static str, String); 2], Counter>,
    deletions: Family<Labels<1>, Counter>,
    pub(crate) damaged_mailboxes: Counter,
    pub(crate) unreadable_mailboxes: Gauge,
    pub(crate) clock_offset: Gauge,
    storage_seconds: Family<Labels<1>, Histogram>,
    storage_errors: Family<Labels<1>, Counter>,
    pub(crate) storage_read_bytes: Counter,
    pub(crate) storage_written_bytes: Counter,
    disk_bytes: Family<Labels<1>, Gauge>,
}

/// A kind of call to the storage.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Operation {
    Read,
    Write,
    Delete,
    List,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::with_prefix("gossipstore_relay");
        let version = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
        registry.register("build", "The version of the relay", version);
        // From 1 ms to 16 s.
        let storage_seconds: Family<_, _> =
            Family::new_with_constructor(|| Histogram::new(exponential_buckets(0.001, 4.0, 8)));
        registry.register(
            "storage_seconds",
            "Time of calls to the storage",
            storage_seconds.clone(),
        );
        let all = &mut registry;
        let metrics = Self {
            connections: add(all, "connections", "Connected members"),
            reservations: add(all, "reservations", "Members that can be reached through the relay"),
            circuits: add(all, "circuits", "Connections between two members through the relay"),
            registrations: add(all, "registrations", "Registrations of members under a namespace"),
            stun_requests: add(all, "stun_requests", "Answered STUN requests"),
            refusals: Refusals::new(add(all, "refusals", "Refused connections and requests")),
            limits: add(all, "limit", "The highest permitted value of the metric `of`"),
            certificate_expiry: add(
                all,
                "certificate_expiry_seconds",
                "End of the certificate since 1970, or 0",
            ),
            mailboxes: add(all, "mailboxes", "Mailboxes in the storage"),
            mailbox_bytes: add(all, "mailbox_bytes", "Size of all mailboxes"),
            mailbox_requests: add(all, "mailbox_requests", "Requests to mailboxes"),
            deletions: add(all, "deletions", "Deleted mailboxes, files, packs and objects"),
            damaged_mailboxes: add(all, "damaged_mailboxes", "Mailboxes in which damage was found"),
            unreadable_mailboxes: add(all, "unreadable_mailboxes", "Mailboxes that the last sweep had to skip"),
            clock_offset: add(all, "clock_offset_seconds", "Lead of the clock over the confirmed time"),
            storage_seconds,
            storage_errors: add(all, "storage_errors", "Failed calls to the storage"),
            storage_read_bytes: add(all, "storage_read_bytes", "Bytes read from the storage"),
            storage_written_bytes: add(all, "storage_written_bytes", "Bytes written to the storage"),
            disk_bytes: add(
                all,
                "disk_bytes",
                "Size of the disk, and the part that the relay may still fill",
            ),
            registry,
        };
        // Prometheus sees no increase in a series that begins with its first event.
        for operation in [Operation::Read, Operation::Write, Operation::Delete, Operation::List] {
            drop(metrics.storage_errors.get_or_create(&operation.labels()));
        }
        metrics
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

    /// Publishes the limit for the metric of this name.
    pub(crate) fn set_limit(&self, of: &'static str, limit: impl TryInto<i64>) {
        set(&self.limits.get_or_create(&[("of", of)]), limit);
    }

    /// Publishes the end of the certificate, in seconds since 1970. Without TLS there is no value.
    pub(crate) fn set_certificate_expiry(&self, time: i64) {
        self.certificate_expiry.get_or_create(&[]).set(time);
    }

    pub(crate) fn set_disk(&self, free_bytes: u64, all_bytes: u64) {
        set(&self.disk_bytes.get_or_create(&[("part", "free")]), free_bytes);
        set(&self.disk_bytes.get_or_create(&[("part", "all")]), all_bytes);
    }

    /// Counts a request to a mailbox by its kind, such as `list`. It is `unknown` if it was refused
    /// before its kind was known.
    pub(crate) fn count_request(&self, kind: &'static str, status: u16) {
        let labels = [("kind", kind.into()), ("status", status.to_string())];
        self.mailbox_requests.get_or_create(&labels).inc();
    }

    pub(crate) fn count_deletions(&self, kind: &'static str, count: usize) {
        self.deletions.get_or_create(&[("kind", kind)]).inc_by(count as u64);
    }

    pub(crate) fn time_storage(&self, operation: Operation, elapsed: Duration) {
        let seconds = self.storage_seconds.get_or_create(&operation.labels());
        seconds.observe(elapsed.as_secs_f64());
    }

    pub(crate) fn count_storage_error(&self, operation: Operation) {
        self.storage_errors.get_or_create(&operation.labels()).inc();
    }
}

impl Operation {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Delete => "delete",
            Self::List => "list",
        }
    }

    fn labels(self) -> Labels<1> {
        [("operation", self.name())]
    }
}

/// Sets a gauge to a count.
pub(crate) fn set(gauge: &Gauge, count: impl TryInto<i64>) {
    gauge.set(count.try_into().unwrap_or(i64::MAX));
}

fn add<M: Metric + Clone + Default>(registry: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    registry.register(name, help, metric.clone());
    metric
}
