//! Parses the URL of the database as libpq does (PostgreSQL's manual, "Connection Strings").
//!
//! It differs in one way: a server on another machine has to show a trusted certificate, unless
//! `sslmode` is `disable`. No error quotes a value, which may be a part of the password.

use std::{collections::BTreeMap, net::IpAddr, path::PathBuf};

use percent_encoding::percent_decode_str;
use tokio_postgres::{
    Config,
    config::{SslMode, TargetSessionAttrs},
};

const NO_URL: &str = "it is no URL such as postgresql://user:password@host/name?sslmode=require; check for stray \
    quotes, and percent-encode the password";

/// The host of a URL without one, as in Debian's libpq.
const DEFAULT_HOST: &str = "/var/run/postgresql";

/// The options that mean the same to the client.
const PASSED_ON: [&str; 11] = [
    "user",
    "password",
    "dbname",
    "options",
    "sslnegotiation",
    "channel_binding",
    "connect_timeout",
    "tcp_user_timeout",
    "keepalives",
    "keepalives_idle",
    "keepalives_interval",
];

/// The options that the relay decides itself, or that change nothing for it.
const IGNORED: [&str; 6] = [
    "application_name",
    "fallback_application_name",
    "client_encoding",
    "load_balance_hosts",
    "sslcompression",
    "target_session_attrs",
];

pub(super) struct DatabaseUrl {
    /// One for each host.
    pub(super) hosts: Vec<Config>,
    pub(super) tls: TlsSettings,
}

pub(super) struct TlsSettings {
    /// A PEM file with the authorities. `None` for those of the system.
    pub(super) roots: Option<PathBuf>,
    /// Whether the certificate has to name the host.
    pub(super) checks_name: bool,
    pub(super) sends_name: bool,
    /// The PEM files with the relay's own certificate and key.
    pub(super) identity: Option<[PathBuf; 2]>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Encryption {
    Never,
    /// In libpq's mode `prefer`, an impostor could decline TLS, and ask for the password.
    BeyondThisMachine,
    Always,
}

type Options = BTreeMap<String, String>;

impl DatabaseUrl {
    /// # Errors
    /// The reason, with its remedy.
    pub(super) fn parse(url: &str) -> Result<Self, String> {
        let mut options = options_of(url).ok_or(NO_URL)?;
        options.retain(|name, value| !value.is_empty() && !IGNORED.contains(&&**name));
        let (encryption, tls) = take_tls(&mut options)?;
        let [names, addresses, ports] =
            ["host", "hostaddr", "port"].map(|name| options.remove(name).unwrap_or_default());
        let [names, addresses, ports] = [&names, &addresses, &ports].map(|list| Vec::from_iter(list.split(',')));
        let count = names.len().max(addresses.len());
        if ![1, count].contains(&ports.len())
            || [&names, &addresses]
                .iter()
                .any(|list| **list != [""] && list.len() < count)
        {
            return Err("it has different numbers of hosts, addresses and ports".into());
        }
        let common = client_options(options)?;
        let host = |at: usize| {
            let [name, address, port] = [&names, &addresses, &ports].map(|list| *list.get(at).unwrap_or(&list[0]));
            config_of(&common, name, address, port, encryption)
        };
        let hosts = (0..count).map(host).collect::<Result<_, _>>()?;
        Ok(Self { hosts, tls })
    }
}

/// Returns all parts of a URL under the names of their options. The query overrides the others.
fn options_of(url: &str) -> Option<Options> {
    let rest = url.strip_prefix("postgresql://").or(url.strip_prefix("postgres://"))?;
    // A password may have a `/` or a `?`. After both, the `@` belongs to the query.
    let is_in_query = |before: &str| before.split_once('/').is_some_and(|(_, path)| path.contains('?'));
    let (credentials, rest) = rest
        .split_once('@')
        .filter(|(before, _)| !is_in_query(before))
        .unwrap_or(("", rest));
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, name) = rest.split_once('/').unwrap_or((rest, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) = authority.split(',').map(host_and_port).collect::<Option<_>>()?;
    let [hosts, ports] = [hosts, ports].map(|list| list.join(","));
    let parts = [
        ("user", user),
        ("password", password),
        ("dbname", name),
        ("host", &hosts),
        ("port", &ports),
    ];
    let query = query.split('&').filter(|pair| !pair.is_empty());
    let decode = |text| percent_decode_str(text).decode_utf8().ok().map(String::from);
    let mut options = Options::new();
    for pair in parts
        .into_iter()
        .map(Some)
        .chain(query.map(|pair| pair.split_once('=')))
    {
        // libpq takes this option of JDBC.
        let (name, value) = pair.map(|pair| {
            if pair == ("ssl", "true") {
                ("sslmode", "require")
            } else {
                pair
            }
        })?;
        options.insert(decode(name)?, decode(value)?);
    }
    Some(options)
}

fn host_and_port(text: &str) -> Option<(&str, &str)> {
    match text.strip_prefix('[').map(|text| text.split_once(']')) {
        Some(Some((host, ""))) => Some((host, "")),
        Some(Some((host, port))) => Some((host, port.strip_prefix(':')?)),
        Some(None) => None,
        None => Some(text.split_once(':').unwrap_or((text, ""))),
    }
}

fn take_tls(options: &mut Options) -> Result<(Encryption, TlsSettings), String> {
    let roots = options.remove("sslrootcert");
    let has_system_roots = roots.as_deref() == Some("system");
    let roots = roots.filter(|_| !has_system_roots).map(PathBuf::from);
    let mode = options.remove("sslmode");
    let encryption = match mode.as_deref() {
        Some("disable") => Encryption::Never,
        None if has_system_roots => Encryption::Always,
        None | Some("allow" | "prefer") => Encryption::BeyondThisMachine,
        // Anybody can get a certificate from a public authority.
        Some("verify-ca") if roots.is_none() => {
            return Err("sslmode=verify-ca needs sslrootcert=<the PEM file of the server's authority>".into());
        }
        Some("require" | "verify-ca" | "verify-full") => Encryption::Always,
        Some(_) => return Err(invalid("sslmode")),
    };
    if options.remove("gssencmode").is_some_and(|mode| mode == "require") {
        return Err("the relay has no GSSAPI; use TLS in place of gssencmode=require".into());
    }
    let identity = match ["sslcert", "sslkey"].map(|name| options.remove(name)) {
        [Some(certificate), Some(key)] => Some([certificate.into(), key.into()]),
        [None, None] => None,
        _ => return Err("give both sslcert and sslkey, or neither".into()),
    };
    let settings = TlsSettings {
        roots,
        checks_name: mode.as_deref() != Some("verify-ca"),
        sends_name: options.remove("sslsni").is_none_or(|value| value != "0"),
        identity,
    };
    Ok((encryption, settings))
}

/// Returns the remaining options in the client's notation.
fn client_options(options: Options) -> Result<String, String> {
    let convert = |(name, value): (String, String)| {
        let known = match &*name {
            "keepalives_count" | "keepalives_retries" => "keepalives_retries",
            name if PASSED_ON.contains(&name) => name,
            // Any other text may be the end of a password with an `@`.
            name if name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_') => {
                return Err(format!("the relay does not know the option {name}; remove it"));
            }
            _ => return Err(NO_URL.into()),
        };
        let option = format!("{known}='{}' ", value.replace('\\', r"\\").replace('\'', r"\'"));
        option.parse::<Config>().map_err(|_| invalid(&name))?;
        Ok(option)
    };
    options.into_iter().map(convert).collect()
}

fn config_of(common: &str, name: &str, address: &str, port: &str, encryption: Encryption) -> Result<Config, String> {
    let mut config: Config = common.parse().map_err(|_| NO_URL)?;
    let first =
        |texts: [&'_ str; 2]| String::from(texts.into_iter().find(|text| !text.is_empty()).unwrap_or(DEFAULT_HOST));
    config.host(first([name, address]));
    if !address.is_empty() {
        config.hostaddr(address.parse().map_err(|_| invalid("hostaddr"))?);
    }
    if !port.is_empty() {
        config.port(port.parse().map_err(|_| invalid("port"))?);
    }
    let target = first([address, name]);
    let is_local = target == "localhost" || target.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let is_plain = target.starts_with('/')
        || encryption == Encryption::Never
        || encryption == Encryption::BeyondThisMachine && is_local;
    config
        .ssl_mode(if is_plain { SslMode::Disable } else { SslMode::Require })
        .application_name("gossipstore-relay")
        .target_session_attrs(TargetSessionAttrs::ReadWrite);
    Ok(config)
}

fn invalid(option: &str) -> String {
    format!("its {option} is invalid; check that, and percent-encode the password")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_machine_needs_tls_unless_the_url_turns_that_off() {
        use SslMode::{Disable, Require};
        for (url, modes) in [
            ("postgresql://relay:a,b?c@db.internal/relay", &[Require][..]),
            ("postgres://one:5433,[::1]:5434?sslmode=prefer", &[Require, Disable]),
            ("postgres://db.internal?sslmode=allow", &[Require]),
            ("postgres://localhost/relay?sslmode=verify-full", &[Require]),
            ("postgres://localhost/relay?sslrootcert=system", &[Require]),
            ("postgres://localhost/relay?hostaddr=192.0.2.1", &[Require]),
            ("postgres://localhost/relay?host=db.internal,/tmp", &[Require, Disable]),
            ("postgres://db.internal/relay?sslmode=disable", &[Disable]),
        ] {
            let hosts = DatabaseUrl::parse(url).unwrap().hosts;
            assert_eq!(Vec::from_iter(hosts.iter().map(Config::get_ssl_mode)), modes, "{url}");
        }
    }

    #[test]
    fn reads_a_password_wherever_it_stands() {
        for (url, password) in [
            ("postgres://relay:a/b+c@db/relay", "a/b+c"),
            ("postgres://relay:%40%27%5C%20@db/relay", r"@'\ "),
            ("postgres://db/relay?user=a@b&password=c@d", "c@d"),
        ] {
            let hosts = DatabaseUrl::parse(url).unwrap().hosts;
            assert_eq!(hosts[0].get_password(), Some(password.as_bytes()), "{url}");
        }
    }

    #[test]
    fn an_error_names_the_option_and_no_value() {
        for (rest, reason) in [
            ("db?no=hunter2", "the option no;"),
            ("db?sslmode=hunter2", "its sslmode"),
            ("db?connect_timeout=hunter2", "its connect_timeout"),
            ("db?sslmode=verify-ca&sslrootcert=system", "needs sslrootcert"),
            ("db?sslkey=hunter2", "both sslcert and sslkey"),
            ("a,b,c?port=1,2", "different numbers"),
            ("relay:a@b:hunter2@db", "its port"),
            ("relay:a@b?hunter2=c@db", "percent-encode"),
        ] {
            let error = DatabaseUrl::parse(&format!("postgres://{rest}")).err().unwrap();
            assert!(error.contains(reason) && !error.contains("hunter2"), "{rest}: {error}");
        }
    }
}
