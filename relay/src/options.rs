//! The options of a relay, and the errors that keep it from starting.

use std::{io, net::SocketAddr, time::Duration};

use libp2p::Multiaddr;

use crate::{
    admission::AdmissionOptions, identity::Identity, limits::Limits, listener::AddressRange, mailboxes::MailboxOptions,
    storage::Storage, tls::TlsOptions,
};

/// The configuration of a relay.
#[derive(Clone, Debug)]
pub struct Options {
    /// Addresses on which the relay accepts WebSocket connections. Port 0 selects a free port.
    pub listen_ws: Vec<SocketAddr>,
    /// The relay's key pair, which determines its peer id.
    pub identity: Identity,
    /// Addresses at which the relay can be reached from other machines, without `/p2p`: for
    /// instance, those of a proxy that adds TLS. If there are any, the relay announces only these
    /// to members.
    pub external: Vec<Multiaddr>,
    /// Reverse proxies from which the relay accepts the client's address, in an `X-Forwarded-For`
    /// header or in the PROXY protocol. All clients behind any other proxy count as one client.
    pub trusted_proxies: Vec<AddressRange>,
    /// A header that those proxies set to one address, and that takes the place of
    /// `X-Forwarded-For`.
    pub client_address_header: Option<String>,
    /// Whether any two peers may open a circuit. If false, both must have registered or searched
    /// under a common namespace.
    pub carries_any: bool,
    /// The conditions for using the relay.
    pub admission: AdmissionOptions,
    /// Limits beyond which the relay refuses, closes or throttles.
    pub limits: Limits,
    /// Where and how the relay keeps mailboxes. `None` turns them off.
    pub mailboxes: Option<MailboxOptions>,
    /// Whether `/metrics` answers all clients. If false, it answers only this machine.
    pub public_metrics: bool,
    /// The source of a certificate. With one, clients on other machines must use TLS.
    pub tls: Option<TlsOptions>,
    /// The UDP address of the STUN server. `None` turns it off.
    pub stun: Option<SocketAddr>,
    /// Time for which a stopping relay still serves while `/readyz` fails.
    pub drain: Duration,
}

impl Options {
    /// Returns options for a relay that listens on one address, with the default limits and
    /// without mailboxes.
    pub fn new(listen_ws: SocketAddr, identity: Identity) -> Self {
        Self {
            listen_ws: vec![listen_ws],
            identity,
            external: Vec::new(),
            trusted_proxies: Vec::new(),
            client_address_header: None,
            carries_any: false,
            admission: AdmissionOptions::default(),
            limits: Limits::default(),
            mailboxes: None,
            public_metrics: false,
            tls: None,
            stun: None,
            drain: Duration::ZERO,
        }
    }
}

/// The reason why a relay did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The relay cannot listen on an address: another program uses it, or it belongs to another
    /// machine.
    #[error("cannot listen on {address}: {}", explain_listen(error))]
    Listen {
        /// The address from the options.
        address: SocketAddr,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The options contain no address to listen on.
    #[error("no address to listen on; give at least one")]
    NoAddress,
    /// The relay cannot keep mailboxes in its storage.
    #[error("{}", explain_mailboxes(storage, error))]
    Mailboxes {
        /// The storage from the options.
        storage: Storage,
        /// The error of the storage, or that another relay uses the folder.
        error: io::Error,
    },
    /// The storage has mailboxes of another key. Nothing was changed.
    #[error(
        "{storage} has mailboxes of another key{}, which no member would find; restore its relay.key, or \
         give this relay an empty place with --data or --database",
        owner.as_ref().map_or_default(|owner| format!(" ({owner})"))
    )]
    OtherKey {
        /// The storage from the options.
        storage: Storage,
        /// The peer id of that key, unless the storage has lost its record.
        owner: Option<String>,
    },
    /// The keys for tokens cannot be read.
    #[error("cannot verify tokens: {error}")]
    Tokens {
        /// The reason, with the path or the URL.
        error: io::Error,
    },
    /// The certificate or its key cannot be used.
    #[error("cannot set up TLS: {error}")]
    Tls {
        /// The reason, with the path of the file.
        error: io::Error,
    },
    /// The transport could not be set up.
    #[error("cannot set up the transport: {error}")]
    Transport {
        /// The underlying error.
        error: io::Error,
    },
}

fn explain_listen(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::AddrInUse => "the address is in use; stop the other program or choose another port".into(),
        io::ErrorKind::PermissionDenied => "ports below 1024 need root or the capability CAP_NET_BIND_SERVICE".into(),
        _ => error.to_string(),
    }
}

fn explain_mailboxes(storage: &Storage, error: &io::Error) -> String {
    match storage {
        Storage::Cluster(_) => format!("cannot use the cluster: {}", error.to_string().replace('\n', " ")),
        Storage::Folder(data) => format!(
            "cannot keep mailboxes in {}: {error}; choose another folder with --data, or turn mailboxes off with \
             --no-mailboxes",
            data.display()
        ),
    }
}
