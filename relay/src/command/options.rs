//! Turns the arguments into the options of a relay, with defaults that depend on the machine.

use std::{
    env, fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    path::{Path, PathBuf},
    time::Duration,
};

use gossipstore_relay::{
    AcmeOptions, AdmissionOptions, ClusterOptions, Identity, Limits, MailboxOptions, Options, Storage, TlsOptions,
    TokenKeys, TokenOptions,
};

use super::arguments::{Arguments, external_address};

/// Name of the identity file in the data folder.
const IDENTITY_FILE: &str = "relay.key";

const MIB: u64 = 1024 * 1024;

const WS_PORT: u16 = 9091;
const WSS_PORT: u16 = 443;
const STUN_PORT: u16 = 3478;

/// Minimum length of the admin secret, so that it cannot be guessed.
const SECRET_CHARS_MIN: usize = 24;

/// Returns the options, or an error as a single line of text.
pub(crate) fn options(arguments: &Arguments) -> Result<Options, String> {
    let data = data_folder(arguments);
    let listen_ws = listen_ws(arguments);
    let external = match &arguments.domain {
        Some(domain) if arguments.external.is_empty() => {
            let url = format!("wss://{domain}:{}", listen_ws[0].port());
            vec![external_address(&url).map_err(|error| format!("cannot be reached at {url}: {error}"))?]
        }
        _ => arguments.external.clone(),
    };
    let is_private = external.is_empty() && listen_ws.iter().all(|address| address.ip().is_loopback());
    if arguments.database.is_some() && arguments.listen_cluster.is_none() {
        return Err(
            "--database needs --listen-cluster: the address at which the other processes reach this one".into(),
        );
    }
    let storage = cluster(arguments).map(Storage::Cluster);
    let storage = storage.or(data.clone().map(Storage::Folder));
    Ok(Options {
        tls: tls(arguments, data.as_deref())?,
        admission: admission(arguments)?,
        identity: identity(arguments, data.as_deref())?,
        stun: match arguments.listen_stun {
            None if !arguments.no_stun && !is_private => default_stun(),
            explicit => explicit,
        },
        listen_ws,
        external,
        trusted_proxies: arguments.trusted_proxy.clone(),
        client_address_header: arguments.client_address_header.as_ref().map(ToString::to_string),
        carries_any: arguments.carry_any,
        limits: Limits {
            reservations: arguments.max_reservations,
            circuits: arguments.max_circuits,
            circuits_per_peer: arguments.max_circuits_per_peer,
            connections_per_address: arguments.max_connections_per_address,
            circuit_duration: Duration::from_mins(arguments.max_circuit_minutes.into()),
            circuit_bytes: u64::from(arguments.max_circuit_mib) * MIB,
            circuit_bytes_per_second: u64::from(arguments.max_circuit_kib_per_second) * 1024,
            address_bytes_per_second: u64::from(arguments.max_address_kib_per_second) * 1024,
            ..Limits::default()
        },
        mailboxes: storage
            .filter(|_| !arguments.no_mailboxes)
            .map(|storage| MailboxOptions {
                storage,
                subject_bytes: u64::from(arguments.max_subject_mib) * MIB,
                mailbox_bytes: u64::from(arguments.max_mailbox_mib) * MIB,
                files_bytes: u64::from(arguments.max_files_mib) * MIB,
                total_bytes: u64::from(arguments.max_mailboxes_mib) * MIB,
                deadline: arguments
                    .mailbox_days
                    .map(|days| Duration::from_hours(u64::from(days) * 24)),
            }),
        public_metrics: arguments.public_metrics,
        drain: Duration::from_secs(arguments.drain_seconds.into()),
    })
}

/// Returns the folder, the cluster and the key for --import.
pub(crate) fn import_options(arguments: &Arguments) -> Result<(PathBuf, ClusterOptions, Identity), String> {
    let data = data_folder(arguments).ok_or("--import needs the folder of the relay; name it with --data")?;
    let cluster = cluster(arguments).ok_or("--import needs --database and --bucket")?;
    let identity = identity(arguments, Some(&data))?;
    Ok((data, cluster, identity))
}

/// Returns the storage and the key for --verify.
pub(crate) fn verify_options(arguments: &Arguments) -> Result<(Storage, Identity), String> {
    let data = data_folder(arguments);
    let storage = cluster(arguments)
        .map(Storage::Cluster)
        .or(data.clone().map(Storage::Folder));
    let storage = storage.ok_or("--verify needs the folder of the relay; name it with --data")?;
    Ok((storage, identity(arguments, data.as_deref())?))
}

fn cluster(arguments: &Arguments) -> Option<ClusterOptions> {
    Some(ClusterOptions {
        database: arguments.database.clone()?,
        bucket: arguments.bucket.clone()?,
        // An import and a verification do not listen.
        listen: arguments.listen_cluster.unwrap_or((Ipv4Addr::LOCALHOST, 0).into()),
    })
}

/// Returns the addresses for members: at least one.
fn listen_ws(arguments: &Arguments) -> Vec<SocketAddr> {
    if !arguments.listen_ws.is_empty() {
        return arguments.listen_ws.clone();
    }
    if arguments.domain.is_none() {
        return vec![(Ipv4Addr::UNSPECIFIED, WS_PORT).into()];
    }
    // Certificate authorities prefer the IPv6 address of a domain.
    let ipv6 = has_ipv6().then_some((Ipv6Addr::UNSPECIFIED, WSS_PORT).into());
    [(Ipv4Addr::UNSPECIFIED, WSS_PORT).into()]
        .into_iter()
        .chain(ipv6)
        .collect()
}

/// Returns the default address for STUN, or `None` if it is taken: the relay works without.
fn default_stun() -> Option<SocketAddr> {
    // Except on Windows, an IPv6 socket serves IPv4, too.
    let any: IpAddr = if has_ipv6() && !cfg!(windows) {
        Ipv6Addr::UNSPECIFIED.into()
    } else {
        Ipv4Addr::UNSPECIFIED.into()
    };
    UdpSocket::bind((any, STUN_PORT))
        .and_then(|socket| socket.local_addr())
        .inspect_err(|error| {
            tracing::warn!("no STUN server on UDP port {STUN_PORT}: {error}; choose another with --listen-stun")
        })
        .ok()
}

fn has_ipv6() -> bool {
    UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
}

fn tls(arguments: &Arguments, data: Option<&Path>) -> Result<Option<TlsOptions>, String> {
    if let (Some(chain), Some(key)) = (arguments.tls_cert.clone(), arguments.tls_key.clone()) {
        return Ok(Some(TlsOptions::Files { chain, key }));
    }
    let Some(domain) = arguments.domain.clone() else {
        return Ok(None);
    };
    if arguments.database.is_some() {
        // The authority's challenge would reach any of the processes.
        return Err(
            "a cluster cannot get a certificate; let the load balancer end TLS and give --external, or give --tls-cert"
                .into(),
        );
    }
    // Authorities limit how often they issue a certificate for one name.
    let data = data.ok_or("--domain needs a folder for the certificate; choose one with --data")?;
    Ok(Some(TlsOptions::Acme(AcmeOptions {
        domain,
        directory: arguments.acme_directory.clone(),
        roots: arguments.acme_roots.clone(),
        email: arguments.acme_email.clone(),
        folder: data.join("acme"),
    })))
}

fn admission(arguments: &Arguments) -> Result<AdmissionOptions, String> {
    let admin_secret = arguments.admin_secret.as_deref();
    if admin_secret.is_some_and(|secret| secret.len() < SECRET_CHARS_MIN) {
        return Err(format!(
            "--admin-secret needs at least {SECRET_CHARS_MIN} characters; make one with `openssl rand -hex 32`"
        ));
    }
    let keys = match &arguments.token_jwks {
        Some(url) => TokenKeys::Jwks(url.clone()),
        _ if !arguments.token_secret.is_empty() => TokenKeys::Secrets(arguments.token_secret.clone()),
        _ => TokenKeys::Files(arguments.token_key.clone()),
    };
    Ok(AdmissionOptions {
        origins: arguments.allow_origin.clone(),
        // The parser ensures that the audience and the keys come together.
        tokens: arguments.token_audience.clone().map(|audience| TokenOptions {
            keys,
            audience,
            issuer: arguments.token_issuer.clone(),
            subject_connections: arguments.max_subject_connections,
            subject_bytes_per_day: u64::from(arguments.max_subject_mib_per_day) * MIB,
        }),
        admin_secret: admin_secret.map(|secret| blake3::hash(secret.as_bytes())),
    })
}

/// Returns the folder with everything that the relay keeps: the one that the arguments name, that
/// of the identity file, or else the default one. Returns `None` if the relay keeps nothing, or if
/// its user has no home folder.
fn data_folder(arguments: &Arguments) -> Option<PathBuf> {
    if let Some(data) = &arguments.data {
        return Some(data.clone());
    }
    if arguments.ephemeral_identity {
        return None;
    }
    let Some(file) = &arguments.identity else {
        return Some(state_folder()?.join("gossipstore"));
    };
    match file.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => Some(folder.to_owned()),
        _ => Some(PathBuf::from(".")),
    }
}

/// Returns the folder in which this platform's programs keep their state.
fn state_folder() -> Option<PathBuf> {
    let folder = |variable| {
        env::var_os(variable)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    folder("XDG_STATE_HOME").or_else(|| match env::consts::OS {
        "windows" => folder("LOCALAPPDATA"),
        "macos" => Some(folder("HOME")?.join("Library/Application Support")),
        _ => Some(folder("HOME")?.join(".local/state")),
    })
}

/// Returns the identity that the arguments select, and logs the path of its file.
fn identity(arguments: &Arguments, data: Option<&Path>) -> Result<Identity, String> {
    if arguments.ephemeral_identity {
        return Ok(Identity::fresh());
    }
    let path = match &arguments.identity {
        Some(path) => path.clone(),
        None => {
            let data = data.ok_or(
                "there is no home folder for the relay's data; choose a folder with --data, or use a temporary \
                 identity with --ephemeral-identity",
            )?;
            // If this fails, `Identity::load_or_create` fails as well, and its error names the
            // file.
            if !arguments.verify {
                let _ = fs::create_dir_all(data);
            }
            data.join(IDENTITY_FILE)
        }
    };
    let identity = match arguments.database.is_some() || arguments.verify {
        true => Identity::load(&path),
        false => Identity::load_or_create(&path),
    };
    let identity = identity.map_err(|error| error.to_string())?;
    let (peer, path) = (identity.peer_id(), path.display());
    match identity.is_new() {
        true => tracing::info!("created the new identity {peer} in {path}; keep a copy of that file"),
        false => tracing::info!("the identity is stored in {path}"),
    }
    Ok(identity)
}
