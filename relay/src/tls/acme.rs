//! A certificate by ACME (RFC 8555). The authority checks the domain on port 443, with the
//! challenge TLS-ALPN-01 (RFC 8737), so the relay needs no other port.

use std::{
    io,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use futures::StreamExt as _;
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, pem::PemObject as _},
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use rustls_acme::{
    AcmeConfig, CertCache as _, EventError, EventOk, ResolvesServerCertAcme, caches::DirCache, is_tls_alpn_challenge,
};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{files::read_certificates, https_roots, provider, report_expiry};
use crate::{folder, metrics::Metrics};

/// Time for one order. It usually takes a few seconds.
const ORDER_TIMEOUT: Duration = Duration::from_mins(5);

/// The pause after a failure doubles. Let's Encrypt allows five failed validations, and one more
/// each 12 minutes (letsencrypt.org/docs/rate-limits).
const FIRST_PAUSE: Duration = Duration::from_mins(1);
const PAUSE_MAX: Duration = Duration::from_hours(4);

/// The least pause after the authority has named a rate limit.
const LIMITED_PAUSE: Duration = Duration::from_mins(15);

/// Stands for the time until the renewal of a certificate that could not be stored.
const UNKNOWN_RENEWAL_DELAY: Duration = Duration::from_hours(60 * 24);

/// The options for a certificate by ACME.
#[derive(Clone, Debug)]
pub struct AcmeOptions {
    /// The name in the certificate.
    pub domain: String,
    /// The URL of the authority's directory.
    pub directory: String,
    /// A PEM file with the root certificates for that URL. `None` for the usual ones.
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
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &options.roots {
        Some(path) => read_certificates(path)?,
        None => https_roots(),
    });
    let client = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?;
    report_expiry(None, &metrics);
    let renewal = Renewal {
        options: options.clone(),
        client: Arc::new(client.with_root_certificates(roots).with_no_client_auth()),
        resolvers: Arc::default(),
        metrics,
        failures: 0,
    };
    let resolvers = Arc::clone(&renewal.resolvers);
    tasks.spawn(renewal.run());
    Ok(resolvers)
}

/// The schedule of orders. The library has no deadlines, and retries after a second, so its state
/// is dropped at each failure.
struct Renewal {
    options: AcmeOptions,
    client: Arc<ClientConfig>,
    resolvers: Arc<Resolvers>,
    metrics: Arc<Metrics>,
    /// The failed orders since the last certificate.
    failures: u32,
}

/// Each state of the library has a resolver of its own.
#[derive(Debug, Default)]
struct Resolvers {
    of_challenges: Mutex<Option<Arc<ResolvesServerCertAcme>>>,
    /// The last one that has had a certificate.
    of_clients: Mutex<Option<Arc<ResolvesServerCertAcme>>>,
}

impl Renewal {
    async fn run(mut self) {
        loop {
            let reason = self.until_failure().await;
            let pause = pause_after(self.failures, reason.contains("urn:ietf:params:acme:error:rateLimited"));
            self.failures = self.failures.saturating_add(1);
            tracing::warn!(
                "got no certificate, and will try again in {} min; check that {} leads to this machine and that \
                 port 443 is open: {reason}",
                pause.as_secs() / 60,
                self.options.domain,
            );
            sleep(pause).await;
        }
    }

    /// Orders certificates when they are due. Returns the reason of the first failure.
    async fn until_failure(&mut self) -> String {
        let AcmeOptions { domain, email, .. } = &self.options;
        let mut state = AcmeConfig::new_with_provider([domain], provider())
            .directory(&self.options.directory)
            .contact(email.iter().map(|email| format!("mailto:{email}")))
            .cache(DirCache::new(self.options.folder.clone()))
            .client_tls_config(Arc::clone(&self.client))
            .state();
        *lock(&self.resolvers.of_challenges) = Some(state.resolver());
        let mut until_due = Duration::ZERO;
        loop {
            let Ok(Some(event)) = timeout(until_due.saturating_add(ORDER_TIMEOUT), state.next()).await else {
                return "the authority does not answer".into();
            };
            if let Ok(EventOk::DeployedCachedCert | EventOk::DeployedNewCert) = event {
                *lock(&self.resolvers.of_clients) = Some(state.resolver());
                until_due = UNKNOWN_RENEWAL_DELAY;
            }
            if let Ok(EventOk::DeployedCachedCert | EventOk::CertCacheStore) = event {
                until_due = self.read_stored().await.unwrap_or(UNKNOWN_RENEWAL_DELAY);
            }
            match event {
                Ok(EventOk::DeployedCachedCert) => tracing::info!("using the stored certificate for {domain}"),
                Ok(EventOk::AccountCacheStore) => tracing::info!("requesting a certificate for {domain}"),
                Ok(EventOk::CertCacheStore) => tracing::info!("got a new certificate for {domain}"),
                Ok(EventOk::DeployedNewCert) => self.failures = 0,
                Err(error @ (EventError::Order(_) | EventError::NewCertParse(_))) => return error.to_string(),
                Err(error) => tracing::warn!("cannot read or store the certificate: {error}"),
            }
        }
    }

    /// Reports the end of the stored certificate, and returns the time until its renewal. A
    /// resolver shows its certificate only to a handshake.
    async fn read_stored(&self) -> Option<Duration> {
        let AcmeOptions {
            domain,
            directory,
            folder,
            ..
        } = &self.options;
        let pem = DirCache::new(folder)
            .load_cert(std::slice::from_ref(domain), directory)
            .await;
        let certificate = pem
            .ok()
            .flatten()
            .and_then(|pem| CertificateDer::from_pem_slice(&pem).ok());
        report_expiry(certificate.as_ref(), &self.metrics);
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate.as_ref()?).ok()?;
        let [start, end] = [parsed.validity().not_before, parsed.validity().not_after].map(|time| time.timestamp());
        let due = UNIX_EPOCH + Duration::from_secs((end - (end - start) / 3).try_into().ok()?);
        Some(due.duration_since(SystemTime::now()).unwrap_or_default())
    }
}

impl ResolvesServerCert for Resolvers {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let resolver = match is_tls_alpn_challenge(&hello) {
            true => lock(&self.of_challenges).clone(),
            false => lock(&self.of_clients).clone(),
        };
        resolver?.resolve(hello)
    }
}

/// Returns the pause after a failed order that has followed so many others.
fn pause_after(failures: u32, is_limited: bool) -> Duration {
    let pause = FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(failures));
    pause.clamp(if is_limited { LIMITED_PAUSE } else { FIRST_PAUSE }, PAUSE_MAX)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use tokio::{task::spawn_blocking, time::Instant};

    use super::*;

    /// Returns the seconds between the first orders at an authority that stays silent, or hangs up.
    async fn intervals(is_silent: bool) -> Vec<u64> {
        let (folder, authority) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
        let options = AcmeOptions {
            domain: "relay.test".into(),
            directory: format!("https://{}", authority.local_addr().unwrap()),
            roots: None,
            email: None,
            folder: folder.path().into(),
        };
        let mut tasks = JoinSet::new();
        start(&options, Arc::default(), &mut tasks).unwrap();
        authority.set_nonblocking(true).unwrap();
        let (mut times, mut open) = (Vec::new(), Vec::<TcpStream>::new());
        // The paused clock stands still during a blocking call, in which the library's threads
        // work.
        for _ in 0..400 {
            spawn_blocking(|| std::thread::sleep(Duration::from_millis(20)))
                .await
                .unwrap();
            if let Ok((socket, _)) = authority.accept() {
                times.push(Instant::now());
                open.extend(is_silent.then_some(socket));
            }
            if times.len() == 3 {
                break;
            }
            sleep(Duration::from_secs(5)).await;
        }
        times.windows(2).map(|pair| (pair[1] - pair[0]).as_secs()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn orders_again_after_a_silent_authority() {
        assert_eq!(intervals(true).await.len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn waits_for_minutes_after_a_failure() {
        let intervals = intervals(false).await;
        assert!(intervals[0] >= 60 && intervals[1] >= 120, "{intervals:?}");
    }

    #[test]
    fn stays_within_five_failures_and_one_more_in_twelve_minutes() {
        let mut time = Duration::ZERO;
        for failures in 0..100 {
            assert!(u64::from(failures) < 5 + time.as_secs() / (12 * 60));
            time += pause_after(failures, false);
        }
        assert!(pause_after(0, true) > Duration::from_mins(12));
    }
}
