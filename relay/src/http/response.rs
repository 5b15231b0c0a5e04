//! The responses of the HTTP service. Pages of all origins may read them, except those for
//! operators.

use std::{fmt, io, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http_body_util::{BodyExt as _, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    Response, StatusCode,
    body::Frame,
    header::{
        ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
        ACCESS_CONTROL_MAX_AGE, CACHE_CONTROL, CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, HeaderName, HeaderValue,
        X_CONTENT_TYPE_OPTIONS,
    },
};

use crate::{
    mailboxes::{Remainder, Reply},
    metrics::Metrics,
    tasks::SlotGuard,
};

/// The body of a response.
pub(crate) type Body = UnsyncBoxBody<Bytes, io::Error>;

const RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");

/// The length of the frames of a long chunk.
const FRAME_BYTES: usize = 64 * 1024;

const TEXT: &str = "text/plain; charset=utf-8";
const BINARY: &str = "application/octet-stream";

/// Returns a short text.
pub(super) fn text(status: StatusCode, text: &str) -> Response<Body> {
    respond(status, TEXT, full_body(format!("{}\n", text.trim_end()).into()))
}

/// Returns a few bytes.
pub(super) fn bytes(bytes: Vec<u8>) -> Response<Body> {
    respond(StatusCode::OK, BINARY, full_body(bytes.into()))
}

pub(super) fn refusal(status: StatusCode, reason: &str) -> Response<Body> {
    match status {
        StatusCode::RESET_CONTENT => empty(status),
        _ => text(status, reason),
    }
}

fn empty(status: StatusCode) -> Response<Body> {
    respond(status, TEXT, Body::default())
}

pub(super) fn invalid_websocket(error: &dyn fmt::Display) -> Response<Body> {
    let reason = format!("invalid request for a WebSocket: {error}");
    closing(text(StatusCode::BAD_REQUEST, &reason))
}

/// Lets the connection end after a response.
pub(super) fn closing(mut response: Response<Body>) -> Response<Body> {
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Answers the question of a browser whether a page may send a request.
pub(super) fn preflight() -> Response<Body> {
    let mut response = empty(StatusCode::NO_CONTENT);
    let headers = response.headers_mut();
    headers.remove(CONTENT_TYPE);
    for (name, value) in [
        (ACCESS_CONTROL_ALLOW_METHODS, "GET, POST"),
        (ACCESS_CONTROL_ALLOW_HEADERS, "content-type"),
        // Browsers remember the answer for at most a day.
        (ACCESS_CONTROL_MAX_AGE, "86400"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

pub(super) fn metrics(metrics: &Metrics) -> Response<Body> {
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    private(kind, metrics.text())
}

pub(super) fn json(text: String) -> Response<Body> {
    private("application/json", text + "\n")
}

/// Returns a response that pages of other origins cannot read.
fn private(kind: &'static str, text: String) -> Response<Body> {
    let mut response = respond(StatusCode::OK, kind, full_body(text.into()));
    response.headers_mut().remove(ACCESS_CONTROL_ALLOW_ORIGIN);
    response.headers_mut().remove(RESOURCE_POLICY);
    response
}

/// Returns a reply from a mailbox, which is read while it is sent. `throttle` returns how long a
/// chunk of so many bytes has to wait. `slot` is kept until the first chunk has left the memory.
pub(super) fn stream(
    reply: Reply,
    slot: Option<SlotGuard>,
    throttle: impl Fn(usize) -> Duration + Send + 'static,
) -> Response<Body> {
    let first = match slot {
        None => vec![reply.first],
        // hyper takes a frame whole, and may copy it. With short frames, it takes the next one only
        // when the client has read.
        Some(slot) => {
            let whole = Bytes::from_owner(Held {
                bytes: reply.first,
                _slot: slot,
            });
            whole.chunks(FRAME_BYTES).map(|frame| whole.slice_ref(frame)).collect()
        }
    };
    let chunks = stream::iter(first).map(Ok).chain(stream::try_unfold(reply.rest, next));
    let frames = chunks.and_then(move |chunk| {
        let delay = throttle(chunk.len());
        async move {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            Ok(Frame::data(chunk))
        }
    });
    let body = StreamBody::new(frames).boxed_unsync();
    let mut response = respond(StatusCode::OK, BINARY, body);
    if let Some(length) = reply.length {
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
    }
    response
}

/// Bytes that occupy a slot for as long as a part of them is in use.
struct Held {
    bytes: Bytes,
    _slot: SlotGuard,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

type Rest = Option<Box<Remainder>>;

async fn next(rest: Rest) -> io::Result<Option<(Bytes, Rest)>> {
    let Some(rest) = rest else { return Ok(None) };
    let read = tokio::task::spawn_blocking(move || rest.next());
    read.await.map_err(io::Error::other)?.map(Some)
}

fn full_body(bytes: Bytes) -> Body {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}

fn respond(status: StatusCode, kind: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    for (name, value) in [
        (ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (RESOURCE_POLICY, "cross-origin"),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CONTENT_TYPE, kind),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}
