//! A certificate in PEM files that another program renews.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use rustls::{
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{self, PemObject as _},
    },
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use tokio::{sync::watch, task::JoinSet};

use super::report_expiry;
use crate::metrics::Metrics;

/// Interval at which the files are read. Unlike notifications, this also works for symbolic links
/// and mounted secrets.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct LatestCertificate(watch::Receiver<Arc<CertifiedKey>>);

impl ResolvesServerCert for LatestCertificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.0.borrow()))
    }
}

/// Reads the certificate. Adds a task that replaces it whenever the files contain a new, valid one.
pub(super) fn start(
    chain: PathBuf,
    key: PathBuf,
    metrics: Arc<Metrics>,
    tasks: &mut JoinSet<()>,
) -> io::Result<Arc<dyn ResolvesServerCert>> {
    let (latest, receiver) = watch::channel(read(&chain, &key)?);
    report_expiry(latest.borrow().cert.first(), &metrics);
    tasks.spawn(async move {
        let mut has_warned = false;
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let read = read(&chain, &key);
            let had_warned = std::mem::replace(&mut has_warned, read.is_err());
            match read {
                Ok(new) if new.cert != latest.borrow().cert => {
                    report_expiry(new.cert.first(), &metrics);
                    latest.send_replace(new);
                    tracing::info!("using the new certificate");
                }
                Err(error) if !had_warned => tracing::warn!("keeping the previous certificate: {error}"),
                _ => {}
            }
        }
    });
    Ok(Arc::new(LatestCertificate(receiver)))
}

/// Reads all certificates of a PEM file: at least one.
pub(super) fn read_certificates(path: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect)
        .and_then(|all: Vec<_>| {
            if all.is_empty() {
                Err(pem::Error::NoItemsFound)
            } else {
                Ok(all)
            }
        })
        .map_err(|error| {
            io::Error::other(format!(
                "cannot read a PEM certificate from {}: {error}",
                path.display()
            ))
        })
}

fn read(chain: &Path, key: &Path) -> io::Result<Arc<CertifiedKey>> {
    let certificates = read_certificates(chain)?;
    let private = PrivateKeyDer::from_pem_file(key)
        .map_err(|error| io::Error::other(format!("cannot read a PEM key from {}: {error}", key.display())))?;
    CertifiedKey::from_der(certificates, private, &super::provider())
        .map(Arc::new)
        .map_err(|error| {
            io::Error::other(format!(
                "{} is not the key of {}: {error}",
                key.display(),
                chain.display()
            ))
        })
}
