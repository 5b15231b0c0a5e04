//! The relay's HTTP service: mailboxes, health checks, metrics and the operator's requests.
//!
//! A reverse proxy may put a prefix before each path. So only the end of the path counts.

mod admin;
mod body;
mod response;

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use gossipstore_relay_protocol::{
    admission::{PREFIX_BYTES_MAX, split_token},
    mailbox::{Action, AnswerHash, Descriptor, Request as MailboxRequest, WAIT_TIME, Wait},
    members::PublicKey,
};
use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming,
    header::{HeaderValue, ORIGIN},
};

use self::body::{BODY_BYTES_MAX, BodyReader, LARGE_BYTES};
pub(crate) use self::response::Body;
use crate::{
    admission::{Account, Admission, Denial},
    cluster::Cluster,
    mailboxes::{Mailboxes, Payer, Refusal, seconds_now},
    metrics::Metrics,
    site_buckets::SiteBuckets,
    source::Source,
    tasks::{Permit, SlotGuard, SlotPool},
    token_bucket::Rate,
};

/// Maximum number of large request bodies in memory at the same time, in total and per address.
/// Each takes up to 2 MiB.
const LARGE_BODIES_MAX: usize = 128;
const LARGE_BODIES_PER_ADDRESS: usize = 32;

/// A reply is read from the storage in short chunks, except for a membership log, which is whole in
/// memory. From the first of these lengths on, it counts as a large body. From the second on, it
/// needs one of fewer slots, because it may have 10 MB and anybody may ask for it.
const LARGE_REPLY_BYTES: usize = 256 * 1024;
const HUGE_REPLY_BYTES: usize = 2 * 1024 * 1024;
const HUGE_REPLIES_MAX: usize = 16;
const HUGE_REPLIES_PER_ADDRESS: usize = 4;

/// Rate limit for the requests of one address or subject to mailboxes. A member that keeps writing
/// sends about one in a second.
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
    /// The key of the relay's peer id.
    key: PublicKey,
    mailboxes: Option<Arc<Mailboxes>>,
    cluster: Option<Arc<dyn Cluster>>,
    admission: Arc<Admission>,
    admin_secret: Option<blake3::Hash>,
    metrics: Arc<Metrics>,
    has_public_metrics: bool,
    is_stopping: AtomicBool,
    large_bodies: SlotPool,
    huge_replies: SlotPool,
    /// Each wait holds a connection. They get half of those, so that uploads find one.
    waits: SlotPool,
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

#[derive(Clone, Copy, Debug)]
pub(crate) struct HttpOptions {
    pub(crate) key: PublicKey,
    /// The hash of the bearer token for `/subjects` and `/mailboxes`.
    pub(crate) admin_secret: Option<blake3::Hash>,
    pub(crate) has_public_metrics: bool,
    /// The bytes that one address or subject may get from mailboxes.
    pub(crate) download_rate: Rate,
    /// The most connections for HTTP requests.
    pub(crate) connections: usize,
    pub(crate) connections_per_address: usize,
}

impl Http {
    pub(crate) fn new(
        mailboxes: Option<Arc<Mailboxes>>,
        cluster: Option<Arc<dyn Cluster>>,
        admission: Arc<Admission>,
        metrics: Arc<Metrics>,
        options: HttpOptions,
    ) -> Self {
        Self {
            mailboxes,
            cluster,
            admission,
            key: options.key,
            admin_secret: options.admin_secret,
            metrics,
            has_public_metrics: options.has_public_metrics,
            is_stopping: AtomicBool::new(false),
            large_bodies: SlotPool::new(LARGE_BODIES_MAX, LARGE_BODIES_PER_ADDRESS),
            huge_replies: SlotPool::new(HUGE_REPLIES_MAX, HUGE_REPLIES_PER_ADDRESS),
            waits: SlotPool::new(options.connections / 2, options.connections_per_address.div_ceil(2)),
            requests: SiteBuckets::new(REQUEST_RATE),
            downloads: Arc::new(SiteBuckets::new(options.download_rate)),
        }
    }

    /// Reports from now on that the relay is not ready.
    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Waits until no request writes to the storage.
    pub(crate) async fn close(&self) {
        if let Some(mailboxes) = &self.mailboxes {
            mailboxes.close().await;
        }
    }

    pub(crate) fn check_origin(&self, request: &Request<Incoming>) -> Result<(), Denial> {
        self.admission
            .check_origin(request.headers().get(ORIGIN).map(HeaderValue::as_bytes))
    }

    pub(crate) async fn respond(&self, request: Request<Incoming>, client: Client<'_>) -> Response<Body> {
        let path = request.uri().path();
        let is_get = matches!(*request.method(), Method::GET | Method::HEAD);
        let response = match path.rsplit('/').next().unwrap_or_default() {
            _ if request.method() == Method::OPTIONS => response::preflight(),
            "mailbox" if is_get || request.method() == Method::POST => self.mailbox(request, client).await,
            "mailbox" => response::text(StatusCode::METHOD_NOT_ALLOWED, "send requests to mailboxes with POST"),
            "healthz" if is_get => response::text(StatusCode::OK, "ok"),
            "readyz" if is_get => self.readiness(),
            "metrics" if is_get && (client.is_local || self.has_public_metrics) => response::metrics(&self.metrics),
            "metrics" if is_get => {
                self.metrics.refusals.count("metrics");
                response::text(
                    StatusCode::FORBIDDEN,
                    "metrics are only for the relay's machine; start the relay with --public-metrics to change that",
                )
            }
            "subjects" | "mailboxes" => self.admin(&request.into_parts().0).await,
            "" if is_get => response::text(StatusCode::OK, ABOUT),
            _ => response::text(StatusCode::NOT_FOUND, "a GossipStore relay has no such page"),
        };
        // Idle connections must not keep new clients out.
        match client.permit.is_crowded() {
            true => response::closing(response),
            false => response,
        }
    }

    /// Refuses a request for a WebSocket whose headers are invalid.
    pub(crate) fn refuse_websocket(&self, error: &dyn fmt::Display) -> Response<Body> {
        self.metrics.refusals.count("invalid");
        response::invalid_websocket(error)
    }

    /// Counts a refusal, and returns its response.
    fn refuse(&self, refusal: &Refusal, text: &str) -> Response<Body> {
        let is_first = self.metrics.refusals.count(refusal.kind());
        match refusal.warning() {
            Some(warning) if is_first => tracing::warn!("{warning}"),
            _ => tracing::debug!(kind = refusal.kind(), "refused a request"),
        }
        response::refusal(refusal.status(), text)
    }

    fn readiness(&self) -> Response<Body> {
        if self.is_stopping.load(Ordering::Relaxed) {
            response::text(StatusCode::SERVICE_UNAVAILABLE, "stopping")
        } else if self.cluster.as_ref().is_some_and(|cluster| !cluster.is_available()) {
            // Anybody may ask, so the server's own words are only in the log.
            response::text(
                StatusCode::SERVICE_UNAVAILABLE,
                "the database is unavailable, or its clock differs; see the log",
            )
        } else {
            response::text(StatusCode::OK, "ready")
        }
    }

    async fn mailbox(&self, request: Request<Incoming>, client: Client<'_>) -> Response<Body> {
        if request.method() != Method::POST {
            // It needs no admission: a WebSocket's handshake shows the key to anybody, too.
            self.metrics.count_request("identify", StatusCode::OK.as_u16());
            let descriptor = Descriptor {
                key: self.key,
                has_mailboxes: self.mailboxes.is_some(),
            };
            return response::bytes(descriptor.encode());
        }
        let Some(mailboxes) = &self.mailboxes else {
            return response::text(StatusCode::NOT_FOUND, "this relay keeps no mailboxes");
        };
        let (mut kind, mut hash) = ("unknown", None);
        let result = self
            .handle_mailbox(mailboxes, request, client, &mut kind, &mut hash)
            .await;
        let response = result.unwrap_or_else(|refusal| match hash {
            Some(hash) => self.refuse(&refusal, &mailboxes.sign_refusal(hash, &refusal)),
            None => self.refuse(&refusal, &refusal.to_string()),
        });
        self.metrics.count_request(kind, response.status().as_u16());
        response
    }

    /// Sets `kind` and `hash` as soon as the whole request has arrived.
    async fn handle_mailbox(
        &self,
        mailboxes: &Arc<Mailboxes>,
        request: Request<Incoming>,
        client: Client<'_>,
        kind: &mut &'static str,
        hash: &mut Option<AnswerHash>,
    ) -> Result<Response<Body>, Refusal> {
        // A proxy sends the requests of many clients through one connection.
        client.permit.try_move_to(client.source).map_err(|_| Refusal::Busy)?;
        let origin = self.check_origin(&request);
        let mut body = BodyReader::new(request.into_body())?;
        // Read first: a browser shows no answer that comes before the end of a short request.
        body.exceeds(PREFIX_BYTES_MAX).await?;
        let (token, rest) = split_token(&body.bytes);
        let prefix = body.bytes.len() - rest.len();
        let ticket = origin.and_then(|()| self.admission.check_token(token, client.source));
        let ticket = ticket.map_err(Refusal::Denied)?;
        let source = ticket.as_ref().map_or(client.source, |ticket| ticket.holder);
        let account = ticket.map(|ticket| ticket.account);
        client.permit.try_move_to(source).map_err(|_| Refusal::Busy)?;
        if !self.requests.try_take(source, 1, Instant::now()) {
            return Err(Refusal::Busy);
        }
        let is_over = |account: &Arc<Account>| !account.has_traffic_left(Instant::now());
        let is_over_traffic = account.as_ref().is_some_and(is_over);
        let is_large = body.exceeds(LARGE_BYTES).await?;
        if is_over_traffic && is_large {
            return Err(Refusal::OverTraffic);
        }
        // The slot is kept while the body is in memory.
        let slot = is_large.then(|| client.permit.acquire_slot(&self.large_bodies, source));
        let slot = slot.transpose().map_err(|_| Refusal::Busy)?;
        let is_too_long = body.exceeds(BODY_BYTES_MAX).await;
        if let Some(account) = account.as_ref().filter(|_| !is_over_traffic) {
            account.charge(body.bytes.len(), Instant::now());
        }
        if is_too_long? {
            return Err(Refusal::TooLong);
        }
        let mut bytes = body.bytes;
        bytes.drain(..prefix);
        if let Some(wait) = Wait::decode(&bytes) {
            *kind = "wait";
            let slot = client.permit.acquire_slot(&self.waits, source);
            let _slot = slot.map_err(|_| Refusal::Busy)?;
            return Ok(response::bytes(mailboxes.changes.wait(wait, WAIT_TIME).await.encode()));
        }
        let action = MailboxRequest::decode(&bytes)?.0.action;
        *hash = Some(AnswerHash::new(&bytes));
        *kind = match action {
            Action::List(..) => "list",
            Action::Files { .. } => "files",
            Action::Prepare { .. } => "prepare",
            Action::Read { .. } => "read",
            Action::Verify { .. } => "verify",
            Action::Write { .. } => "write",
            Action::Get { .. } => "get",
            Action::Put(_) => "put",
            Action::Notice(_) => "notice",
            Action::Recall => "recall",
            Action::Erase(_) => "erase",
        };
        if is_over_traffic {
            return Err(Refusal::OverTraffic);
        }
        let payer = Payer {
            source,
            account: account.clone(),
            is_guest: false,
        };
        let reply = mailboxes.respond(bytes, payer, seconds_now()).await?;
        drop(slot);
        let slot = self.slot_for_reply(reply.first.len(), client.permit, source)?;
        let downloads = Arc::clone(&self.downloads);
        Ok(response::stream(reply, slot, move |bytes| {
            let now = Instant::now();
            account.iter().for_each(|account| account.charge(bytes, now));
            downloads.take(source, bytes as u64, now)
        }))
    }

    fn slot_for_reply(&self, bytes: usize, permit: &Permit, source: Source) -> Result<Option<SlotGuard>, Refusal> {
        let pool = match bytes {
            ..LARGE_REPLY_BYTES => return Ok(None),
            LARGE_REPLY_BYTES..HUGE_REPLY_BYTES => &self.large_bodies,
            HUGE_REPLY_BYTES.. => &self.huge_replies,
        };
        permit.acquire_slot(pool, source).map(Some).map_err(|_| Refusal::Busy)
    }
}

#[cfg(test)]
mod tests {
    use std::{future::poll_fn, net::IpAddr};

    use super::*;
    use crate::tasks::Tasks;

    fn http() -> Http {
        let options = HttpOptions {
            key: PublicKey([0; 32]),
            admin_secret: None,
            has_public_metrics: false,
            download_rate: REQUEST_RATE,
            connections: 40,
            connections_per_address: 40,
        };
        Http::new(None, None, Arc::default(), Arc::default(), options)
    }

    #[tokio::test]
    async fn one_address_holds_only_a_few_long_logs_in_memory() {
        let source = Source::from(IpAddr::from([198, 51, 100, 7]));
        for (bytes, expected) in [(100_000, 40), (1_000_000, 32), (10_000_000, 4)] {
            let http = Arc::new(http());
            let mut tasks = Tasks::new(40, 40);
            for http in std::iter::repeat_n(http, 40) {
                let ask = move |permit| async move { http.slot_for_reply(bytes, &permit, source).ok() };
                tasks.spawn(source, ask).unwrap();
            }
            let mut slots = Vec::new();
            for _ in 0..40 {
                slots.extend(poll_fn(|cx| tasks.poll_join_next(cx)).await);
            }
            assert_eq!(slots.len(), expected);
        }
    }

    #[test]
    fn a_stopping_relay_is_not_ready() {
        let http = http();
        assert_eq!(http.readiness().status(), StatusCode::OK);
        http.stop();
        assert_eq!(http.readiness().status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}
