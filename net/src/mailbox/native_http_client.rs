//! The HTTP client of native processes.

use gossipstore_core::{
    mailbox::Descriptor,
    membership::{Invitation, OperationId},
};
use http_body_util::{BodyExt as _, Full};
use hyper::{
    Method, Request, StatusCode,
    body::Bytes,
    header::{AUTHORIZATION, CONTENT_TYPE},
    http::request::Builder,
};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::{TokioExecutor, TokioTimer},
};

use crate::{
    line::{Download, HttpClient, HttpError},
    storage::Pending,
    transport::{address, dial_error::root_cause},
};

/// The longest answer to an operator's request, which may name a thousand subjects.
const REPORT_BYTES_MAX: usize = 1024 * 1024;

/// Sends requests over HTTP and HTTPS, on tokio. Like the WebSocket to the same relay, it uses no
/// proxy.
#[derive(Clone, Debug)]
pub struct NativeHttpClient(Client<HttpsConnector<HttpConnector>, Full<Bytes>>);

impl Default for NativeHttpClient {
    fn default() -> Self {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        #[expect(deprecated, reason = "ring has no post-quantum key exchange; see docs/security.md")]
        let tls = HttpsConnectorBuilder::new().with_provider_and_webpki_roots(rustls::crypto::ring::default_provider());
        let tls = tls.expect("ring supports the default versions of TLS");
        let connector = tls.https_or_http().enable_http1().wrap_connector(tcp);
        Self(
            Client::builder(TokioExecutor::new())
                .pool_timer(TokioTimer::new())
                .build(connector),
        )
    }
}

impl NativeHttpClient {
    /// Asks a relay, as its operator, to delete the mailbox of an invitation's store for good.
    /// Returns the relay's report, which is JSON. It has no timeout.
    ///
    /// # Errors
    /// If the address is invalid, or the relay does not answer or refuses the secret. Without an
    /// answer, the mailbox may have been deleted or not. The call can be repeated.
    pub async fn take_down(
        &self,
        relay: &str,
        invitation: &Invitation,
        admin_secret: &str,
    ) -> Result<Vec<u8>, HttpError> {
        address::parse(&[relay.into()]).map_err(HttpError::no_response)?;
        let url = address::mailbox_url(relay);
        let descriptor = Descriptor::decode(&self.send(&url, None, Download::new(REPORT_BYTES_MAX)).await?);
        let descriptor = descriptor.ok_or_else(|| HttpError::no_response("this is no relay of this version"))?;
        let access = invitation.discovery.mailbox_access(&descriptor.peer_id());
        let name = access.mailbox_name(OperationId(invitation.store.0));
        let request = Request::delete(format!("{}mailboxes?name={name}", url.trim_end_matches("mailbox")));
        let request = request.header(AUTHORIZATION, format!("Bearer {admin_secret}"));
        self.clone()
            .exchange(request, Vec::new(), Download::new(REPORT_BYTES_MAX))
            .await
    }

    async fn exchange(self, request: Builder, body: Vec<u8>, download: Download) -> Result<Vec<u8>, HttpError> {
        let request = request.body(body.into()).map_err(HttpError::no_response)?;
        let response = self.0.request(request).await;
        let (head, mut body) = response
            .map_err(|error| HttpError::no_response(root_cause(&error)))?
            .into_parts();
        let mut bytes = Vec::new();
        while let Some(frame) = body.frame().await.transpose().map_err(HttpError::no_response)? {
            bytes.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
            download.set_received(bytes.len());
            if bytes.len() > download.bytes_max {
                return Err(HttpError::no_response("the response of the relay is too long"));
            }
        }
        let kind = head.headers.get(CONTENT_TYPE);
        let reason = match head.status {
            StatusCode::OK => return Ok(bytes),
            _ if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain")) => {
                String::from_utf8_lossy(&bytes).into()
            }
            // A proxy answers with a whole page.
            status => format!("the answer has status {}", status.as_u16()),
        };
        let status = Some(head.status.as_u16());
        Err(HttpError { status, reason })
    }
}

impl HttpClient for NativeHttpClient {
    fn send(&self, url: &str, body: Option<&[u8]>, download: Download) -> Pending<Result<Vec<u8>, HttpError>> {
        let request = Request::builder().method(body.map_or(Method::GET, |_| Method::POST));
        Box::pin(
            self.clone()
                .exchange(request.uri(url), body.unwrap_or_default().into(), download),
        )
    }
}
