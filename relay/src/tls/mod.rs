//! TLS without a proxy: the certificate comes from `files`, or from a certificate authority by
//! `acme`. A new certificate applies to new connections; the others go on.

mod acme;
mod files;

use std::{io, path::PathBuf, sync::Arc};

use rustls::{ServerConfig, crypto::CryptoProvider, pki_types::CertificateDer};
use rustls_acme::acme::ACME_TLS_ALPN_NAME;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

pub use self::acme::AcmeOptions;
use crate::metrics::Metrics;

/// The source of the relay's certificate.
#[derive(Clone, Debug)]
pub enum TlsOptions {
    /// PEM files, which are read again when they change.
    Files {
        /// The relay's certificate, followed by the intermediate ones.
        chain: PathBuf,
        /// The private key.
        key: PathBuf,
    },
    /// A certificate authority, which also renews the certificate.
    Acme(AcmeOptions),
}

/// Returns the acceptor for connections. Adds a task that keeps its certificate up to date.
pub(crate) fn start(options: &TlsOptions, metrics: &Arc<Metrics>, tasks: &mut JoinSet<()>) -> io::Result<TlsAcceptor> {
    let certificates = match options {
        TlsOptions::Files { chain, key } => files::start(chain.clone(), key.clone(), Arc::clone(metrics), tasks)?,
        TlsOptions::Acme(options) => acme::start(options, Arc::clone(metrics), tasks)?,
    };
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_no_client_auth()
        .with_cert_resolver(certificates);
    config.alpn_protocols = vec![b"http/1.1".into(), ACME_TLS_ALPN_NAME.into()];
    Ok(Arc::new(config).into())
}

/// Publishes the end of the relay's own certificate, or 0 if it has none.
fn report_expiry(certificate: Option<&CertificateDer<'_>>, metrics: &Metrics) {
    let parsed = certificate.and_then(|bytes| x509_parser::parse_x509_certificate(bytes).ok());
    metrics.set_certificate_expiry(parsed.map_or(0, |(_, parsed)| parsed.validity().not_after.timestamp()));
}

/// Returns the authorities for the relay's own requests by HTTPS: Mozilla's, and those of the
/// system or of `SSL_CERT_FILE`.
pub(crate) fn https_roots() -> Vec<CertificateDer<'static>> {
    let system = rustls_native_certs::load_native_certs();
    for error in system.errors {
        tracing::warn!("some of the system's certificate authorities are not used: {error}");
    }
    [webpki_root_certs::TLS_SERVER_ROOT_CERTS, &system.certs].concat()
}

/// Returns the cryptography for all TLS of the relay.
#[expect(deprecated, reason = "ring has no post-quantum key exchange; see docs/security.md")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
