//! The HTTP client of native processes.

use std::{sync::Arc, time::Duration};

use ureq::{Agent, tls::TlsConfig};

use super::{HttpClient, HttpError};
use crate::storage::Pending;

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
        let send = move || {
            let timeout = Some(timeout);
            let response = match body {
                Some(body) => agent.post(url).config().timeout_global(timeout).build().send(&body[..]),
                None => agent.get(url).config().timeout_global(timeout).build().call(),
            };
            let mut response = response.map_err(HttpError::no_response)?;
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
        Box::pin(async {
            tokio::task::spawn_blocking(send)
                .await
                .map_err(HttpError::no_response)?
        })
    }
}
