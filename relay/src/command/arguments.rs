//! The command line.

use std::{
    net::{SocketAddr, ToSocketAddrs as _},
    path::PathBuf,
};

use clap::{ArgAction, ArgGroup, Parser, ValueEnum, builder::RangedU64ValueParser};
use gossipstore_relay::{AddressRange, AllowedOrigin, Limits, MailboxOptions, TokenKeys, TokenOptions};
use gossipstore_relay_protocol::relay_url;
use libp2p::{Multiaddr, multiaddr::Protocol};
use rustls_acme::acme::LETS_ENCRYPT_PRODUCTION_DIRECTORY;

/// Upper limit of every option that counts something. No machine serves so many; the limit catches
/// typing errors.
const COUNT_MAX: u64 = 1_000_000;

/// A relay for GossipStore: the members of a store find each other here, and connect through the
/// relay until they have a direct path.
///
/// When it has started, the relay prints an address and the code that passes it to a store. For
/// scripts, there is also a line `listening on <multiaddress>` for each address. The relay cannot
/// read the data that it forwards and stores.
///
/// Each option can also be set in the environment, such as GOSSIPSTORE_RELAY_MAX_CIRCUITS=100, with
/// commas between repeated values, or in the file of --config. Flags override the environment, and
/// both override the file.
#[derive(Parser, Debug)]
#[command(version, group = ArgGroup::new("token_keys").requires("token_audience"))]
pub(crate) struct Arguments {
    /// A TOML file with options under the names of their flags, such as `max-circuits = 100`.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,

    /// The address on which to accept WebSocket connections, as <IP>:<PORT>. 0.0.0.0 accepts them
    /// from all networks, 127.0.0.1 from this machine only. Port 0 selects a free port. May be
    /// repeated. [default: 0.0.0.0:9091; with --domain, port 443 of all networks]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) listen_ws: Vec<SocketAddr>,

    /// The folder with everything that the relay keeps: its key, mailboxes and certificate. Each
    /// relay needs its own. [default: the folder of --identity, or else gossipstore in
    /// $XDG_STATE_HOME, ~/.local/state, ~/Library/Application Support or %LOCALAPPDATA%]
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<PathBuf>,

    /// The file with the relay's private key, created if missing. [default: relay.key in the folder
    /// of --data]
    ///
    /// The relay's addresses contain an id that is derived from this key. Links and invitations
    /// that name the relay stop working if the key changes.
    #[arg(long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,

    /// Generate a new key and do not store it. Links that name this relay stop working when the
    /// process ends. The relay then keeps no mailboxes, unless --data names a folder for them.
    #[arg(long, conflicts_with = "identity")]
    pub(crate) ephemeral_identity: bool,

    /// The URL at which clients reach the relay from other machines, such as
    /// wss://relay.example.org for a proxy that adds TLS. May be repeated. A multiaddress works,
    /// too.
    ///
    /// If given, the relay announces only these addresses to members, and not the ones on which it
    /// listens.
    #[arg(long, value_name = "URL", value_parser = external_address)]
    pub(crate) external: Vec<Multiaddr>,

    /// The address of a reverse proxy in front of this relay, as <IP> or <NETWORK>/<PREFIX>, such
    /// as 127.0.0.1 or 10.0.0.0/8. May be repeated.
    ///
    /// The relay limits the resources of each client address. Behind a proxy it sees only the
    /// proxy's address, so that a single client can exhaust the relay: WITHOUT THIS OPTION THERE IS
    /// NO PROTECTION PER CLIENT. With this option, the relay reads the client's address from the
    /// proxy's X-Forwarded-For header (nginx: proxy_set_header X-Forwarded-For
    /// $proxy_add_x_forwarded_for) or from the PROXY protocol, version 1 or 2 (HAProxy:
    /// send-proxy-v2). It ignores X-Forwarded-For headers from other addresses, and closes their
    /// connections if they send the PROXY protocol.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) trusted_proxy: Vec<AddressRange>,

    /// The header that trusted proxies set to the client's address, in place of X-Forwarded-For:
    /// Fly-Client-IP on Fly.io, X-Real-IP on Railway.
    #[arg(long, value_name = "NAME", requires = "trusted_proxy")]
    pub(crate) client_address_header: Option<hyper::header::HeaderName>,

    /// The UDP address of the STUN server, which lets browsers behind routers connect directly.
    /// [default: port 3478 of all networks, unless the relay serves only this machine]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) listen_stun: Option<SocketAddr>,

    /// Run no STUN server.
    #[arg(long, conflicts_with = "listen_stun")]
    pub(crate) no_stun: bool,

    /// The relay's name in DNS, such as relay.example.org. The relay then speaks TLS.
    ///
    /// Without --tls-cert, it gets and renews a certificate from Let's Encrypt, whose terms of
    /// service you accept by that. Port 443 of the name must lead to the relay.
    #[arg(long, value_name = "NAME", value_parser = domain, help_heading = "TLS")]
    pub(crate) domain: Option<String>,

    /// A PEM file with the certificate chain. The relay reads it again when it changes.
    #[arg(long, value_name = "FILE", requires_all = ["tls_key", "domain"], help_heading = "TLS")]
    pub(crate) tls_cert: Option<PathBuf>,

    /// A PEM file with the private key of --tls-cert.
    #[arg(long, value_name = "FILE", requires = "tls_cert", help_heading = "TLS")]
    pub(crate) tls_key: Option<PathBuf>,

    /// An address for notices of the certificate authority.
    #[arg(long, value_name = "EMAIL", requires = "domain", help_heading = "TLS")]
    pub(crate) acme_email: Option<String>,

    /// The ACME directory of the certificate authority.
    #[arg(long, value_name = "URL", default_value = LETS_ENCRYPT_PRODUCTION_DIRECTORY, help_heading = "TLS")]
    pub(crate) acme_directory: String,

    /// A PEM file with the root certificates for --acme-directory, if the authority is private.
    #[arg(long, value_name = "FILE", requires = "domain", help_heading = "TLS")]
    pub(crate) acme_roots: Option<PathBuf>,

    /// An origin whose pages may use the relay, such as https://app.example.org or
    /// https://*.example.org. May be repeated. [default: all]
    ///
    /// This keeps out other web sites. Programs other than browsers pass; tokens keep out those.
    #[arg(long, value_name = "ORIGIN", help_heading = "Admission")]
    pub(crate) allow_origin: Vec<AllowedOrigin>,

    /// Admit only clients with a JWT that is signed with this secret (HS256). May be repeated while
    /// a secret is replaced.
    ///
    /// A comma separates two secrets. Set it in the environment or the file: other users of this
    /// machine can see flags.
    #[arg(long, value_name = "TEXT", group = "token_keys", help_heading = "Admission")]
    pub(crate) token_secret: Vec<String>,

    /// Admit only clients with a JWT that is signed for the public key in this PEM file: RSA,
    /// P-256, P-384 or Ed25519. May be repeated while a key is replaced.
    #[arg(long, value_name = "FILE", group = "token_keys", help_heading = "Admission")]
    pub(crate) token_key: Vec<PathBuf>,

    /// Admit only clients with a JWT that is signed for a key at this address, such as
    /// https://login.example.org/.well-known/jwks.json. The relay follows changes of the keys.
    #[arg(long, value_name = "URL", group = "token_keys", help_heading = "Admission")]
    pub(crate) token_jwks: Option<String>,

    /// The audience of tokens: the value that their claim `aud` must have.
    #[arg(long, value_name = "TEXT", requires = "token_keys", help_heading = "Admission")]
    pub(crate) token_audience: Option<String>,

    /// The value that the claim `iss` of tokens must have. [default: any]
    #[arg(long, value_name = "TEXT", requires = "token_keys", help_heading = "Admission")]
    pub(crate) token_issuer: Option<String>,

    /// Maximum number of connections of one subject at one address. A subject is the user in a
    /// token's claim `sub`.
    #[arg(long, value_name = "COUNT", default_value_t = tokens().subject_connections, value_parser = count(), help_heading = "Admission")]
    pub(crate) max_subject_connections: usize,

    /// Maximum size of all that one subject has stored, in MiB. Further uploads are refused.
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = (mailboxes().subject_bytes / (1024 * 1024)) as u32,
        help_heading = "Admission"
    )]
    pub(crate) max_subject_mib: u32,

    /// Maximum traffic of one subject in a day, in MiB: with mailboxes, and sent through circuits.
    ///
    /// Each read of the storage counts as 4 KiB, and each write as 64 KiB. Beyond the limit,
    /// requests are refused and circuits slow down. The allowance returns evenly.
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = (tokens().subject_bytes_per_day / (1024 * 1024)) as u32,
        value_parser = clap::value_parser!(u32).range(1..),
        help_heading = "Admission"
    )]
    pub(crate) max_subject_mib_per_day: u32,

    /// The bearer token for /subjects, which lists the use of each subject and deletes its
    /// mailboxes, and for `gossipstore take-down`. Set it in the environment or the file.
    #[arg(long, value_name = "TEXT", help_heading = "Admission")]
    pub(crate) admin_secret: Option<String>,

    /// Forward data between any two peers. By default, the relay connects two peers only if both
    /// have registered or searched under the same namespace, as members of one store do.
    #[arg(long)]
    pub(crate) carry_any: bool,

    /// Maximum number of reservations: members that can be reached through the relay at the same
    /// time.
    ///
    /// When all are taken, the relay refuses further requests, unless one address holds at least
    /// two more than the newcomer's: that address then loses its newest reservation. The relay
    /// accepts twice as many connections.
    #[arg(long, value_name = "COUNT", default_value_t = Limits::default().reservations, value_parser = count(), help_heading = "Limits")]
    pub(crate) max_reservations: usize,

    /// Maximum number of circuits at the same time. A circuit connects two members through the
    /// relay.
    ///
    /// When all are taken, the relay refuses further circuits, unless one address holds at least
    /// two more than the newcomer's: the newest circuit of that address is then closed. Each
    /// circuit needs 16 KiB of memory, and up to 512 KiB more while its members do not read the
    /// data.
    #[arg(long, value_name = "COUNT", default_value_t = Limits::default().circuits, value_parser = count(), help_heading = "Limits")]
    pub(crate) max_circuits: usize,

    /// Maximum number of circuits of one member, including those that others open to it. Further
    /// circuits are refused.
    #[arg(long, value_name = "COUNT", default_value_t = Limits::default().circuits_per_peer, value_parser = count(), help_heading = "Limits")]
    pub(crate) max_circuits_per_peer: usize,

    /// Maximum number of connections from one IPv4 address or one IPv6 /64 network. Further
    /// connections are refused. Connections from this machine are not limited.
    ///
    /// Other limits per address follow from this one: the same number of reservations, four times
    /// as many circuits and 64 times as many registrations. An IPv6 /48 network may use four times
    /// as much as a /64 network. With tokens, each subject at an address has limits of its own.
    #[arg(long, value_name = "COUNT", default_value_t = Limits::default().connections_per_address, value_parser = count(), help_heading = "Limits")]
    pub(crate) max_connections_per_address: usize,

    /// Maximum duration of a circuit, in minutes. The relay then closes it, and the members open a
    /// new one automatically.
    #[arg(
        long,
        value_name = "MINUTES",
        default_value_t = (Limits::default().circuit_duration.as_secs() / 60) as u32,
        value_parser = clap::value_parser!(u32).range(1..=60 * 24 * 365),
        help_heading = "Limits"
    )]
    pub(crate) max_circuit_minutes: u32,

    /// Maximum amount of data in one circuit, in MiB, both directions together. The relay then
    /// closes it, and the members open a new one automatically.
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = (Limits::default().circuit_bytes / (1024 * 1024)) as u32,
        value_parser = clap::value_parser!(u32).range(1..),
        help_heading = "Limits"
    )]
    pub(crate) max_circuit_mib: u32,

    /// Rate limit for each end of a circuit, in KiB per second.
    ///
    /// The first 32 seconds' worth passes at full speed. After that, the relay reads more slowly;
    /// it drops no data.
    #[arg(
        long,
        value_name = "KIB",
        default_value_t = (Limits::default().circuit_bytes_per_second / 1024) as u32,
        value_parser = clap::value_parser!(u32).range(1..),
        help_heading = "Limits"
    )]
    pub(crate) max_circuit_kib_per_second: u32,

    /// Rate limit for everything that one address sends through its circuits, in KiB per second.
    /// Its downloads from mailboxes have the same limit.
    ///
    /// The first 32 seconds' worth passes at full speed. After that, the relay reads more slowly;
    /// it drops no data. Connections from this machine are not limited.
    #[arg(
        long,
        value_name = "KIB",
        default_value_t = (Limits::default().address_bytes_per_second / 1024) as u32,
        value_parser = clap::value_parser!(u32).range(1..),
        help_heading = "Limits"
    )]
    pub(crate) max_address_kib_per_second: u32,

    /// Keep no mailboxes. By default, the relay keeps an encrypted copy of each store for members
    /// who are never online at the same time.
    #[arg(long, help_heading = "Mailboxes")]
    pub(crate) no_mailboxes: bool,

    /// Maximum size of one mailbox without its files, in MiB. Further uploads are refused.
    ///
    /// A mailbox is up to twice as large as its store. Unfinished uploads may take as much again,
    /// and so may packs that were replaced in the last ten minutes.
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = (mailboxes().mailbox_bytes / (1024 * 1024)) as u32,
        value_parser = clap::value_parser!(u32).range(1..),
        help_heading = "Mailboxes"
    )]
    pub(crate) max_mailbox_mib: u32,

    /// Maximum size of the files of one mailbox, in MiB. Further files are refused, and other
    /// writes go on.
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = (mailboxes().files_bytes / (1024 * 1024)) as u32,
        help_heading = "Mailboxes"
    )]
    pub(crate) max_files_mib: u32,

    /// Maximum size of all mailboxes, in MiB. Further uploads are refused.
    ///
    /// The relay also refuses uploads that would leave less than 1 GiB of the disk free, or less
    /// than a tenth of a smaller disk.
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = (mailboxes().total_bytes / (1024 * 1024)) as u32,
        value_parser = clap::value_parser!(u32).range(1..),
        help_heading = "Mailboxes"
    )]
    pub(crate) max_mailboxes_mib: u32,

    /// Time after which a mailbox that no member has read is deleted, in days. Members who come
    /// back later upload their data again. The minimum is 2, because the relay records visits once
    /// a day. Without this, a mailbox is deleted only if the relay is full and no member has read
    /// it for 90 days, the oldest first.
    #[arg(
        long,
        value_name = "DAYS",
        value_parser = clap::value_parser!(u32).range(2..=36_500),
        help_heading = "Mailboxes"
    )]
    pub(crate) mailbox_days: Option<u32>,

    /// Run as one process of a cluster, on this PostgreSQL database:
    /// postgresql://<USER>:<PASSWORD>@<HOST>/<NAME>.
    ///
    /// All processes with the same key file, database and bucket are one relay, behind any load
    /// balancer. The relay creates and upgrades its tables, in the schema `gossipstore`. Set this
    /// in the environment or the file: other users of this machine can see flags.
    #[arg(long, value_name = "URL", requires = "bucket", conflicts_with_all = ["no_mailboxes", "ephemeral_identity"], help_heading = "Cluster")]
    pub(crate) database: Option<String>,

    /// The S3-compatible bucket for the large objects of a cluster, as s3://<BUCKET>/<PREFIX>.
    ///
    /// The variables AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL give
    /// the access.
    #[arg(long, value_name = "URL", value_parser = bucket, requires = "database", help_heading = "Cluster")]
    pub(crate) bucket: Option<String>,

    /// The TCP address at which the other processes reach this one, as <HOST>:<PORT>. Use the
    /// machine's address or name in their private network. Port 0 selects a free port.
    #[arg(long, value_name = "ADDRESS", value_parser = cluster_address, requires = "database", help_heading = "Cluster")]
    pub(crate) listen_cluster: Option<SocketAddr>,

    /// Copy the mailboxes from the folder of --data into an empty cluster, and exit. Stop the relay
    /// first. If this is interrupted, the same command continues.
    #[arg(long, requires = "database", help_heading = "Cluster")]
    pub(crate) import: bool,

    /// Compare all stored objects with their checksums, print the damaged mailboxes, and exit. Run
    /// this after a restore, so that writers upload what is missing. Stop a single relay first; a
    /// cluster may run. The exit code is 1 if a mailbox is damaged or cannot be read.
    #[arg(long, conflicts_with_all = ["import", "no_mailboxes", "ephemeral_identity"])]
    pub(crate) verify: bool,

    /// Show the metrics at /metrics to everyone. By default, only this machine can read them.
    #[arg(long)]
    pub(crate) public_metrics: bool,

    /// Time for which the relay goes on after SIGTERM while /readyz fails, in seconds. A load
    /// balancer needs it to notice.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    pub(crate) drain_seconds: u16,

    /// The format of the log on standard error.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(crate) log_format: LogFormat,

    /// Log more: -v adds requests and their results, -vv adds network events. The variable
    /// RUST_LOG, if set, overrides -v and -q.
    #[arg(short, long, action = ArgAction::Count, conflicts_with = "quiet")]
    pub(crate) verbose: u8,

    /// Log errors only. The relay still prints its addresses.
    #[arg(short, long)]
    pub(crate) quiet: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum LogFormat {
    Text,
    /// One object in each line.
    Json,
}

/// Returns the default limits for mailboxes.
fn mailboxes() -> MailboxOptions {
    MailboxOptions::new(PathBuf::new())
}

/// Returns the default limits for subjects.
fn tokens() -> TokenOptions {
    TokenOptions::new(TokenKeys::Files(Vec::new()), String::new())
}

fn bucket(text: &str) -> Result<String, &'static str> {
    let is_url = text
        .strip_prefix("s3://")
        .is_some_and(|path| path.starts_with(char::is_alphanumeric));
    is_url
        .then(|| text.into())
        .ok_or("give a URL such as s3://bucket/prefix")
}

fn cluster_address(text: &str) -> Result<SocketAddr, String> {
    let address = text.to_socket_addrs().map_err(|error| error.to_string())?.next();
    let address = address.filter(|address| !address.ip().is_unspecified());
    address.ok_or_else(|| {
        "the other processes dial this address, so give that of this machine, such as 10.0.0.5:9092".into()
    })
}

fn count() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=COUNT_MAX)
}

fn domain(text: &str) -> Result<String, &'static str> {
    let is_name = !text.is_empty()
        && text
            .chars()
            .all(|char| char.is_ascii_alphanumeric() || "-.".contains(char));
    is_name
        .then(|| text.to_ascii_lowercase())
        .ok_or("give only the name, such as relay.example.org")
}

pub(super) fn external_address(text: &str) -> Result<Multiaddr, String> {
    let address = relay_url::to_multiaddress(text).unwrap_or_else(|| Ok(text.to_owned()))?;
    let address: Multiaddr = address
        .parse()
        .map_err(|error| format!("not a URL such as wss://relay.example.org, and no valid multiaddress: {error}"))?;
    if address.is_empty() {
        return Err("the address is empty; give the address of the proxy, or omit the option".into());
    }
    if address
        .iter()
        .any(|part| matches!(part, Protocol::P2p(_) | Protocol::P2pCircuit))
    {
        return Err("remove /p2p and everything after it; the relay adds its identity itself".into());
    }
    Ok(address)
}
