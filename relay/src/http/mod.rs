//! The relay's HTTP service: mailboxes, health checks and metrics.
//!
//! A reverse proxy may put a prefix before each path. So only the end of the path counts.

mod body;
mod response;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use gossipstore_relay_protocol::mailbox::{Action, Request as MailboxRequest};
use hyper::{Method, Request, Response, StatusCode, body::Incoming};

pub(crate) use self::response::{Body, invalid_websocket};
use crate::{
    limits::Limits,
    mailboxes::{Mailboxes, Refusal, Reply},
    metrics::Metrics,
    site_buckets::SiteBuckets,
    source::Source,
    tasks::{Permit, SlotPool},
    token_bucket::Rate,
};

/// Maximum number of large request bodies in memory at the same time, in total and per address.
/// Each takes up to 2 MiB.
const LARGE_BODIES_MAX: usize = 128;
const LARGE_BODIES_PER_ADDRESS: usize = 32;

/// Rate limit for the requests of one address to mailboxes. A member that keeps writing sends about
/// one in a second.
const REQUEST_RATE: Rate = Rate {
    burst: 4_096,
    per_second: 256,
};

const ABOUT: &str = "\
This is a GossipStore relay. The members of a store find each other here.

To use it, pass its URL to a store, with ws:// instead of http://, or wss:// instead of https://:

  const store = await GossipStore.open('shopping', { relays: ['wss://relay.example.org'] });
";

/// The state that all HTTP requests share.
#[derive(Debug)]
pub(crate) struct Http {
    mailboxes: Option<Mailboxes>,
    metrics: Arc<Metrics>,
    has_public_metrics: bool,
    is_stopping: AtomicBool,
    large_bodies: SlotPool,
    requests: SiteBuckets,
    /// The bytes of replies from mailboxes.
    downloads: Arc<SiteBuckets>,
}

/// The client that sent a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Client<'a> {
    pub(crate) source: Source,
    /// Whether the client runs on the relay's machine. False for clients of a proxy there, and for
    /// pages of other sites.
    pub(crate) is_local: bool,
    pub(crate) permit: &'a Permit,
}

impl Http {
    pub(crate) fn new(
        mailboxes: Option<Mailboxes>,
        metrics: Arc<Metrics>,
        has_public_metrics: bool,
        limits: &Limits,
    ) -> Self {
        Self {
            mailboxes,
            metrics,
            has_public_metrics,
            is_stopping: AtomicBool::new(false),
            large_bodies: SlotPool::new(LARGE_BODIES_MAX, LARGE_BODIES_PER_ADDRESS),
            requests: SiteBuckets::new(REQUEST_RATE),
            downloads: Arc::new(SiteBuckets::new(limits.address_rate())),
        }
    }

    /// Reports from now on that the relay is not ready.
    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Waits until no request writes to the disk.
    pub(crate) async fn close(&self) {
        if let Some(mailboxes) = &self.mailboxes {
            mailboxes.close().await;
        }
    }

    pub(crate) async fn respond(&self, request: Request<Incoming>, client: Client<'_>) -> Response<Body> {
        let path = request.uri().path();
        let is_get = matches!(*request.method(), Method::GET | Method::HEAD);
        match path.rsplit('/').next().unwrap_or_default() {
            _ if request.method() == Method::OPTIONS => response::preflight(),
            "mailbox" if request.method() == Method::POST => self.mailbox(request, client).await,
            "mailbox" => response::text(StatusCode::METHOD_NOT_ALLOWED, "send requests to mailboxes with POST"),
            "healthz" if is_get => response::text(StatusCode::OK, "ok"),
            "readyz" if is_get => self.readiness(),
            "metrics" if is_get && (client.is_local || self.has_public_metrics) => response::metrics(&self.metrics),
            "metrics" if is_get => response::text(
                StatusCode::FORBIDDEN,
                "metrics are only for the relay's machine; start the relay with --public-metrics to change that",
            ),
            "" if is_get => response::text(StatusCode::OK, ABOUT),
            _ => response::text(StatusCode::NOT_FOUND, "a GossipStore relay has no such page"),
        }
    }

    fn readiness(&self) -> Response<Body> {
        match self.is_stopping.load(Ordering::Relaxed) {
            false => response::text(StatusCode::OK, "ready"),
            true => response::text(StatusCode::SERVICE_UNAVAILABLE, "stopping"),
        }
    }

    async fn mailbox(&self, request: Request<Incoming>, client: Client<'_>) -> Response<Body> {
        let Some(mailboxes) = &self.mailboxes else {
            return response::text(StatusCode::NOT_FOUND, "this relay keeps no mailboxes");
        };
        let mut kind = "unknown";
        let result = self.handle_mailbox(mailboxes, request, client, &mut kind).await;
        let response = match result {
            Ok(reply) => {
                let downloads = Arc::clone(&self.downloads);
                let source = client.source;
                response::stream(reply, move |bytes| downloads.take(source, bytes as u64, Instant::now()))
            }
            Err(refusal) if refusal.status().is_success() => {
                tracing::debug!(%refusal, "a member has an outdated list");
                response::empty(refusal.status())
            }
            Err(refusal) => {
                if let Refusal::Disk(error) = &refusal {
                    tracing::warn!(%error, "cannot use a mailbox");
                }
                response::text(refusal.status(), &refusal.to_string())
            }
        };
        self.metrics.count_request(kind, response.status().as_u16());
        response
    }

    async fn handle_mailbox(
        &self,
        mailboxes: &Mailboxes,
        request: Request<Incoming>,
        client: Client<'_>,
        kind: &mut &'static str,
    ) -> Result<Reply, Refusal> {
        // A proxy sends the requests of many clients through one connection.
        client.permit.try_move_to(client.source).map_err(|_| Refusal::Busy)?;
        if !self.requests.try_take(client.source, 1, Instant::now()) {
            return Err(Refusal::Busy);
        }
        let (bytes, _slot) = body::read(request.into_body(), &self.large_bodies, client).await?;
        *kind = match MailboxRequest::decode(&bytes)?.0.action {
            Action::List(..) => "list",
            Action::Files { .. } => "files",
            Action::Read { .. } => "read",
            Action::Write { .. } => "write",
            Action::Get { .. } => "get",
            Action::Put(_) => "put",
            Action::Erase => "erase",
            Action::Locate(_) => "locate",
        };
        mailboxes.respond(bytes, client.source).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stopping_relay_is_not_ready() {
        let http = Http::new(None, Arc::default(), false, &Limits::default());
        assert_eq!(http.readiness().status(), StatusCode::OK);
        http.stop();
        assert_eq!(http.readiness().status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}
