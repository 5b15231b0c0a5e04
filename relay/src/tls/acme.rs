//! A certificate by ACME (RFC 8555). The authority checks the domain on port 443, with the
//! challenge TLS-ALPN-01 (RFC 8737), so the relay needs no other port.

use std::{io, path::PathBuf, sync::Arc};

use futures::StreamExt as _;
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, pem::PemObject as _},
    server::ResolvesServerCert,
};
use rustls_acme::{AcmeConfig, CertCache as _, EventError, EventOk, caches::DirCache};
use tokio::task::JoinSet;

use super::{files::read_certificates, provider, report_expiry};
use crate::{folder, metrics::Metrics};

/// The options for a certificate by ACME.
#[derive(Clone, Debug)]
pub struct AcmeOptions {
    /// The name in the certificate.
    pub domain: String,
    /// The URL of the authority's directory.
    pub directory: String,
    /// A PEM file with the root certificates for that URL. `None` for those of Mozilla.
    pub roots: Option<PathBuf>,
    /// The address for notices of the authority.
    pub email: Option<String>,
    /// The folder for the account's key and the certificate.
    pub folder: PathBuf,
}

/// Adds a task that gets the certificate, and renews it after two thirds of its lifetime.
pub(super) fn start(
    options: &AcmeOptions,
    metrics: Arc<Metrics>,
    tasks: &mut JoinSet<()>,
) -> io::Result<Arc<dyn ResolvesServerCert>> {
    folder::create(&options.folder)?;
    let mut config = AcmeConfig::new_with_provider([&options.domain], provider())
        .directory(&options.directory)
        .contact(options.email.iter().map(|email| format!("mailto:{email}")))
        .cache(DirCache::new(options.folder.clone()));
    if let Some(path) = &options.roots {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(read_certificates(path)?);
        let client = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?;
        config = config.client_tls_config(Arc::new(client.with_root_certificates(roots).with_no_client_auth()));
    }
    let mut state = config.state();
    let resolver = state.resolver();
    let AcmeOptions {
        domain,
        directory,
        folder,
        ..
    } = options.clone();
    report_expiry(None, &metrics);
    tasks.spawn(async move {
        while let Some(event) = state.next().await {
            // The resolver shows its certificate only to a handshake.
            if let Ok(EventOk::DeployedCachedCert | EventOk::CertCacheStore) = event {
                let stored = DirCache::new(&folder)
                    .load_cert(std::slice::from_ref(&domain), &directory)
                    .await;
                let certificate = stored
                    .ok()
                    .flatten()
                    .and_then(|pem| CertificateDer::from_pem_slice(&pem).ok());
                report_expiry(certificate.as_ref(), &metrics);
            }
            match event {
                Ok(EventOk::DeployedCachedCert) => tracing::info!("using the stored certificate for {domain}"),
                Ok(EventOk::AccountCacheStore) => tracing::info!("requesting a certificate for {domain}"),
                Ok(EventOk::CertCacheStore) => tracing::info!("got a new certificate for {domain}"),
                Ok(EventOk::DeployedNewCert) => {}
                Err(EventError::Order(error)) => tracing::warn!(
                    "got no certificate, and will try again; check that {domain} leads to this machine and that \
                     port 443 is open: {error}"
                ),
                Err(error) => tracing::warn!("cannot read or store the certificate: {error}"),
            }
        }
    });
    Ok(resolver)
}
