//! Opens connections to PostgreSQL: its URL, TLS, and the choice among several hosts.

use std::{error::Error as _, io, sync::Arc};

use futures::{StreamExt as _, stream::FuturesUnordered};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, pem::PemObject as _},
};
use tokio_postgres::{
    Client, Config, Connection, Socket,
    config::{Host, SslMode, TargetSessionAttrs},
    tls::TlsStream,
};
use tokio_postgres_rustls::MakeRustlsConnect;

/// An answer is a promise that a write is durable, whatever the server's default is. The statements
/// rely on a row's condition being checked again after a wait for its lock. The timeouts end the
/// statements that this side has given up, which would otherwise use up the server's connections.
const SETTINGS: &str = "-c search_path=gossipstore -c synchronous_commit=on \
    -c default_transaction_isolation=read\\ committed -c statement_timeout=120s -c lock_timeout=5s -c jit=off";

/// It does not quote the URL, which has the password.
const INVALID_URL: &str = "--database is no URL such as postgresql://user:password@host/name?sslmode=require; check \
    for stray quotes and unknown options, and percent-encode the password";

#[derive(Clone)]
pub(super) struct Connector {
    /// One for each host of the URL.
    hosts: Arc<[Config]>,
    tls: MakeRustlsConnect,
}

impl Connector {
    pub(super) fn new(url: &str) -> io::Result<Self> {
        let (urls, authority) = split(url).ok_or_else(|| io::Error::other(INVALID_URL))?;
        let hosts = urls.iter().map(|url| url.parse().map(with_settings));
        let hosts = hosts
            .collect::<Result<_, _>>()
            .map_err(|_| io::Error::other(INVALID_URL))?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match authority {
            Some(path) => CertificateDer::pem_file_iter(&path)
                .and_then(Iterator::collect)
                .map_err(|error| io::Error::other(format!("cannot read sslrootcert {path}: {error}")))?,
            // A database without TLS needs no certificates, so their lack is no error here.
            None => rustls_native_certs::load_native_certs().certs,
        });
        let tls = ClientConfig::builder_with_provider(crate::tls::provider())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let tls = MakeRustlsConnect::new(tls);
        Ok(Self { hosts, tls })
    }

    /// Connects to the host that takes writes. All are tried at once, because a former primary may
    /// accept the connection and then hang. The caller has to poll the connection.
    ///
    /// # Errors
    /// The reason of each host.
    pub(super) async fn connect(
        &self,
    ) -> Result<(Client, Connection<Socket, impl TlsStream + Send + Unpin + use<>>), String> {
        let mut attempts = FuturesUnordered::from_iter(self.hosts.iter().map(|host| host.connect(self.tls.clone())));
        let mut reasons = Vec::new();
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(connected) => return Ok(connected),
                Err(error) => reasons.push(describe(&error)),
            }
        }
        Err(reasons.join("; "))
    }
}

/// Returns the message of an error with its cause. The details that a server adds are left out,
/// because they quote rows.
pub(super) fn describe(error: &tokio_postgres::Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(error), _) => error.message().into(),
        (None, Some(cause)) => format!("{error}: {cause}"),
        (None, None) => error.to_string(),
    }
}

/// Returns a URL for each host, and the value of `sslrootcert`, which the client does not know.
fn split(url: &str) -> Option<(Vec<String>, Option<String>)> {
    let rest = url.strip_prefix("postgresql://").or(url.strip_prefix("postgres://"))?;
    let (user, rest) = rest.split_at(rest.find('@').map_or(0, |at| at + 1));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (hosts, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (authority, options): (Vec<_>, Vec<_>) = query.split('&').partition(|pair| pair.starts_with("sslrootcert="));
    // The client verifies the certificate and the name in each mode that has TLS.
    let options = options.join("&").replace("sslmode=verify-full", "sslmode=require");
    let urls = hosts
        .split(',')
        .map(|host| format!("postgresql://{user}{host}{path}?{options}"));
    let authority = authority
        .last()
        .and_then(|pair| form_urlencoded::parse(pair.as_bytes()).next());
    Some((urls.collect(), authority.map(|(_, path)| path.into())))
}

fn with_settings(mut config: Config) -> Config {
    // In this mode an impostor could decline TLS, and ask for the password.
    if config.get_ssl_mode() == SslMode::Prefer {
        let is_local = config.get_hosts().iter().all(is_local) && config.get_hostaddrs().is_empty();
        config.ssl_mode(if is_local { SslMode::Disable } else { SslMode::Require });
    }
    let options = format!("{} {SETTINGS}", config.get_options().unwrap_or_default());
    config
        .options(options)
        .application_name("gossipstore-relay")
        .target_session_attrs(TargetSessionAttrs::ReadWrite);
    config
}

fn is_local(host: &Host) -> bool {
    match host {
        Host::Tcp(name) => name == "localhost" || name.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback()),
        #[cfg(unix)]
        Host::Unix(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_machine_needs_tls_unless_the_url_turns_that_off() {
        for (url, modes) in [
            ("postgresql://relay:a,b?c@db.internal/relay", &[SslMode::Require][..]),
            (
                "postgres://one:5433,[::1]:5434?sslmode=prefer",
                &[SslMode::Require, SslMode::Disable],
            ),
            ("postgres://localhost/relay?sslmode=verify-full", &[SslMode::Require]),
            ("postgres://db.internal/relay?sslmode=disable", &[SslMode::Disable]),
        ] {
            let hosts = Connector::new(url).unwrap().hosts;
            assert_eq!(Vec::from_iter(hosts.iter().map(Config::get_ssl_mode)), modes, "{url}");
        }
    }
}
