//! The HTTP client of native processes.

use std::{sync::Arc, time::Duration};

use gossipstore_core::{
    mailbox::Descriptor,
    membership::{Invitation, OperationId},
};
use ureq::{Agent, Body, http::Response, tls::TlsConfig};

use super::{HttpClient, HttpError};
use crate::{storage::Pending, transport::address};

/// The longest answer to an operator's request, which may name a thousand subjects.
const REPORT_BYTES_MAX: usize = 1024 * 1024;

/// Sends requests over HTTP and HTTPS, on the blocking threads of tokio.
#[derive(Clone, Debug)]
pub struct NativeHttpClient(Agent);

impl Default for NativeHttpClient {
    fn default() -> Self {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = Agent::config_builder()
            .tls_config(
                TlsConfig::builder()
                    .unversioned_rustls_crypto_provider(provider)
                    .build(),
            )
            .http_status_as_error(false)
            .max_redirects(0)
            // The WebSocket to the same relay uses no proxy either.
            .proxy(None);
        Self(config.build().into())
    }
}

impl NativeHttpClient {
    /// Asks a relay, as its operator, to delete the mailbox of an invitation's store for good.
    /// Returns the relay's report, which is JSON.
    ///
    /// # Errors
    /// If the address is invalid, or the relay does not answer or refuses the secret. Without an
    /// answer, the mailbox may have been deleted or not. The call can be repeated.
    pub async fn take_down(
        &self,
        relay: &str,
        invitation: &Invitation,
        admin_secret: &str,
        timeout: Duration,
    ) -> Result<Vec<u8>, HttpError> {
        address::parse(&[relay.into()]).map_err(HttpError::no_response)?;
        let url = address::mailbox_url(relay);
        let descriptor = Descriptor::decode(&self.send(&url, None, REPORT_BYTES_MAX, timeout).await?);
        let descriptor = descriptor.ok_or_else(|| HttpError::no_response("this is no relay of this version"))?;
        let access = invitation.discovery.mailbox_access(&descriptor.peer_id());
        let name = access.mailbox_name(OperationId(invitation.store.0));
        let request = self
            .0
            .delete(format!("{}mailboxes?name={name}", url.trim_end_matches("mailbox")));
        let request = request.header("Authorization", format!("Bearer {admin_secret}"));
        read(REPORT_BYTES_MAX, move || {
            request.config().timeout_global(Some(timeout)).build().call()
        })
        .await
    }
}

impl HttpClient for NativeHttpClient {
    fn send(
        &self,
        url: &str,
        body: Option<Vec<u8>>,
        bytes_max: usize,
        timeout: Duration,
    ) -> Pending<Result<Vec<u8>, HttpError>> {
        let agent = self.0.clone();
        let url = url.to_owned();
        Box::pin(read(bytes_max, move || {
            let timeout = Some(timeout);
            match body {
                Some(body) => agent.post(url).config().timeout_global(timeout).build().send(&body[..]),
                None => agent.get(url).config().timeout_global(timeout).build().call(),
            }
        }))
    }
}

/// Sends a request on a blocking thread, and returns the body of a successful answer.
async fn read(
    bytes_max: usize,
    send: impl FnOnce() -> Result<Response<Body>, ureq::Error> + Send + 'static,
) -> Result<Vec<u8>, HttpError> {
    let exchange = move || {
        let mut response = send().map_err(HttpError::no_response)?;
        let body = response.body_mut().with_config().limit(bytes_max as u64).read_to_vec();
        let body = body.map_err(HttpError::no_response)?;
        match response.status().as_u16() {
            200 => Ok(body),
            status => Err(HttpError {
                status: Some(status),
                reason: match response.body().mime_type() {
                    Some("text/plain") => String::from_utf8_lossy(&body).into(),
                    // A proxy answers with a whole page.
                    _ => format!("the answer has status {status}"),
                },
            }),
        }
    };
    tokio::task::spawn_blocking(exchange)
        .await
        .map_err(HttpError::no_response)?
}
