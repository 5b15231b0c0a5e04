//! Origins and tokens, on each way into the relay, and the quotas of subjects.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};

use gossipstore_core::{
    mailbox::{Action, ListQuery},
    replica::Write,
};
use gossipstore_net::{
    Endpoints, Handle, Options, RelayState, Secret, Status, SyncState, Token, mailbox::NativeHttpClient,
};
use gossipstore_relay_protocol::admission::{PREFIX_BYTES_MAX, with_token};
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Value, json};

use super::{RelayProcess, assert_start_fails, mailboxes::Mailbox};

const SECRET: &str = "the secret of the backend in this test";
const ADMIN: &str = "the secret of the operator in this test";

pub(super) const ARGUMENTS: [&str; 5] = [
    "--token-secret",
    SECRET,
    "--token-audience=relay",
    "--admin-secret",
    ADMIN,
];

/// An Ed25519 key pair (RFC 8410, section 10), and the public key as a JSON Web Key's `x`.
const PRIVATE_KEY: &str = "MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC";
const PUBLIC_KEY: &str = "MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=";
const PUBLIC_X: &str = "Gb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE";

fn pem(kind: &str, base64: &str) -> String {
    format!("-----BEGIN {kind} KEY-----\n{base64}\n-----END {kind} KEY-----\n")
}

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

fn claims(subject: &str) -> Value {
    json!({ "sub": subject, "aud": "relay", "exp": now() + 600 })
}

fn sign(claims: &Value, secret: &str) -> String {
    jsonwebtoken::encode(
        &Header::default(),
        claims,
        &EncodingKey::from_secret(secret.as_bytes()).unwrap(),
    )
    .unwrap()
}

fn sign_with_private_key(key_id: &str) -> String {
    let header = Header {
        kid: Some(key_id.into()),
        ..Header::new(Algorithm::EdDSA)
    };
    let key = EncodingKey::from_ed_pem(pem("PRIVATE", PRIVATE_KEY).as_bytes()).unwrap();
    jsonwebtoken::encode(&header, &claims("ann"), &key).unwrap()
}

pub(super) fn token(subject: &str) -> String {
    sign(&claims(subject), SECRET)
}

pub(super) fn start(more: &[&str]) -> (RelayProcess, tempfile::TempDir) {
    let data = tempfile::tempdir().unwrap();
    (RelayProcess::with_data(data.path(), &[&ARGUMENTS, more].concat()), data)
}

fn member(relay: &RelayProcess, store: &str, token: Option<&str>, device: &Endpoints) -> Handle {
    let store = member_without_mailbox(relay, store, token, device);
    tokio::spawn(store.mailboxes(NativeHttpClient::default()).run());
    store
}

fn member_without_mailbox(relay: &RelayProcess, store: &str, token: Option<&str>, device: &Endpoints) -> Handle {
    let options = Options {
        needs_token: token.is_some(),
        ..Options::new(store)
    };
    let options = options.secret(Secret::from_name(store)).relays([&relay.address]);
    let (node, store) = gossipstore_net::open(options).unwrap();
    token.into_iter().for_each(|token| set_token(&store, token));
    tokio::spawn(node.sharing(device).run());
    store
}

pub(super) fn set_token(store: &Handle, token: &str) {
    store.set_token(Token::new(token, "the user"));
}

pub(super) async fn put(store: &Handle, key: &str) {
    let write = Write::Put {
        key: key.into(),
        value: vec![1].into(),
        context: None,
    };
    store.transact(vec![write]).await.unwrap();
}

pub(super) async fn until(store: &Handle, condition: impl Fn(&Status) -> bool) -> Status {
    let mut events = store.events();
    while !condition(&store.status()) {
        let event = tokio::time::timeout(Duration::from_mins(1), events.next()).await;
        event
            .unwrap_or_else(|_| panic!("timed out: {:#?}", store.status()))
            .unwrap();
    }
    store.status()
}

async fn refusal(store: &Handle) -> String {
    until(store, |status| status.relays[0].refused)
        .await
        .relays
        .remove(0)
        .error
        .unwrap()
}

pub(super) async fn until_saved(store: &Handle) {
    until(store, |status| {
        status.sync == SyncState::Saved && status.relays[0].state == RelayState::Connected
    })
    .await;
}

/// Returns the answer of `/subjects`, as soon as the relay has measured its mailboxes.
pub(super) fn subjects(relay: &RelayProcess, method: &str, query: &str) -> Value {
    let answers = std::iter::repeat_with(|| {
        std::thread::sleep(Duration::from_millis(10));
        relay.request(
            method,
            &format!("/subjects{query}"),
            &format!("Authorization: Bearer {ADMIN}\r\n"),
        )
    });
    let answer = answers
        .take(6_000)
        .find(|answer| !answer.contains("measuring"))
        .unwrap();
    serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_tokens_are_refused_on_each_way_in_with_their_remedy_and_appear_in_no_log() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let data = tempfile::tempdir().unwrap();
    let arguments = ["--token-secret", SECRET, "--token-audience=relay", "-v"];
    let mut command = super::command_with_data(data.path(), &arguments);
    let relay = RelayProcess::spawn(command.env("RUST_LOG", "trace").stderr(log.reopen().unwrap()));
    let with = |claim: &str, value: Value| {
        let mut claims = claims("ann");
        claims[claim] = value;
        claims.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        Some(sign(&claims, SECRET))
    };
    let valid = token("ann");
    let [header, payload, signature] = <[_; 3]>::try_from(Vec::from_iter(valid.split('.'))).unwrap();
    // {"alg":"none"}
    let none = "eyJhbGciOiJub25lIn0";
    let cases = [
        (None, "pass `token`"),
        (with("exp", json!(now() - 1)), "has expired"),
        (with("exp", Value::Null), "`exp`"),
        (with("sub", Value::Null), "`sub`"),
        (with("aud", Value::Null), "`aud`"),
        (with("aud", json!("another service")), "another audience"),
        (with("nbf", json!(now() + 500)), "not valid yet"),
        (Some(sign(&claims("ann"), &SECRET.to_uppercase())), "no key"),
        (Some(sign_with_private_key("one")), "no key"),
        (
            Some(format!(
                "{header}.{}.{signature}",
                token("ben").split('.').nth(1).unwrap()
            )),
            "no key",
        ),
        (Some(format!("{header}.{payload}.")), "no key"),
        (Some(format!("{none}.{payload}.")), "not a signed JWT"),
        (Some(format!("{none}.{payload}.{signature}")), "not a signed JWT"),
    ];
    let friend = member(&relay, "list", Some(&valid), &Endpoints::default());
    put(&friend, "private").await;
    until_saved(&friend).await;
    for (token, reason) in &cases {
        let token = token.as_deref();
        assert_eq!(
            Mailbox::with_token(&relay, 1, token).await.err(),
            Some(Some(401)),
            "{reason}"
        );
        let store = member_without_mailbox(&relay, "list", token, &Endpoints::default());
        let error = refusal(&store).await;
        assert!(error.contains(reason), "{error}");
        put(&store, "local").await;
        assert_eq!((store.get("private").await.unwrap(), store.status().pending), (None, 1));
        store.close().await;
    }
    assert_eq!(
        (friend.get("local").await.unwrap(), friend.status().peers.len()),
        (None, 0)
    );
    let metrics = relay.get("/metrics", "");
    assert!(metrics.contains("reservations 1\n"), "{metrics}");

    let log = fs::read_to_string(log.path()).unwrap() + &metrics + &format!("{friend:?} {:?}", friend.status());
    assert!(log.contains("not admitted") && !log.contains(SECRET));
    let parts = cases
        .iter()
        .flat_map(|(token, _)| token)
        .chain([&valid])
        .flat_map(|token| token.split('.').skip(1));
    assert!(parts.filter(|part| !part.is_empty()).all(|part| !log.contains(part)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_ends_with_its_token_unless_that_is_renewed() {
    let (relay, _data) = start(&[]);
    let short = |subject| sign(&json!({ "sub": subject, "aud": "relay", "exp": now() + 4 }), SECRET);
    let [renewed, lapsed] =
        ["ann", "ben"].map(|subject| member(&relay, subject, Some(&short(subject)), &Endpoints::default()));
    until_saved(&renewed).await;
    set_token(&renewed, &token("ann"));
    assert!(refusal(&lapsed).await.contains("expired"));
    assert_eq!(renewed.status().relays[0].state, RelayState::Connected);

    put(&lapsed, "meanwhile").await;
    set_token(&lapsed, &token("ben"));
    until_saved(&lapsed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_count_by_subject_and_not_by_store() {
    let (relay, _data) = start(&["--max-subject-connections=2"]);
    let (ann, device) = (token("ann"), Endpoints::default());
    let mut stores = Vec::from_iter(["a", "b", "c"].map(|store| member(&relay, store, Some(&ann), &device)));
    stores.push(member(&relay, "d", Some(&ann), &Endpoints::default()));
    for store in &stores {
        until_saved(store).await;
    }
    let third = member(&relay, "e", Some(&ann), &Endpoints::default());
    assert!(refusal(&third).await.contains("--max-subject-connections"));
    until_saved(&member(&relay, "f", Some(&token("ben")), &Endpoints::default())).await;
    stores[3].close().await;
    until_saved(&third).await;
}

#[tokio::test]
async fn a_subject_fills_only_its_own_quota_also_after_a_restart_and_can_be_deleted() {
    let (relay, data) = start(&["--max-subject-mib=1"]);
    let at = async |relay: &RelayProcess, access, subject| {
        Mailbox::with_token(relay, access, Some(&token(subject))).await.unwrap()
    };
    let [common, own] = [at(&relay, 1, "ben").await, at(&relay, 2, "ben").await];
    common.put(1, None, &[]).await.unwrap();
    let ben = subjects(&relay, "GET", "?subject=ben")[0]["storedBytes"].clone();

    // Ann writes to a mailbox of Ben, and to one of her own.
    for access in [1, 3] {
        let (mailbox, mut stored) = (at(&relay, access, "ann").await, 0);
        while mailbox.put(stored + 2, None, &[]).await != Err(Some(507)) {
            stored += 1;
        }
        assert_eq!(stored, 8, "half of the quota");
    }
    assert_eq!(subjects(&relay, "GET", "?subject=ben")[0]["storedBytes"], ben);
    own.put(1, None, &[]).await.unwrap();

    drop(relay);
    let arguments = [&ARGUMENTS[..], &["--max-subject-mib=1"]].concat();
    let relay = RelayProcess::with_data(data.path(), &arguments);
    let rows = subjects(&relay, "GET", "");
    assert_eq!([&rows[0]["subject"], &rows[1]["subject"]], ["ann", "ben"]);
    assert_eq!(at(&relay, 3, "ann").await.put(99, None, &[]).await, Err(Some(507)));

    for headers in [
        "",
        "Authorization: Bearer wrong\r\n",
        &format!("Authorization: Bearer {}\r\n", token("ann")),
    ] {
        assert!(
            relay
                .request("DELETE", "/subjects?subject=ben", headers)
                .starts_with("HTTP/1.1 401")
        );
    }
    assert_eq!(
        subjects(&relay, "DELETE", "?subject=ann"),
        json!({ "deletedMailboxes": 1, "keptMailboxes": 1, "unreadable": [] })
    );
    assert_eq!(
        subjects(&relay, "GET", "?subject=ann")[0]["storedBytes"]
            .as_u64()
            .unwrap_or(0),
        0
    );
    assert_eq!(at(&relay, 3, "ann").await.list().await.len(), 0);
    assert_eq!(at(&relay, 1, "ben").await.list().await.len(), 9);
}

#[tokio::test]
async fn a_holder_of_a_token_uses_up_no_connections_of_another() {
    let (relay, _data) = start(&["--trusted-proxy=127.0.0.1"]);
    let mailbox = Mailbox::with_token(&relay, 1, Some(&token("ann"))).await.unwrap();
    let status_for = |address: &str| {
        let list = Action::List(ListQuery::default(), None);
        let mut socket = mailbox.send_unread(&relay, list, &format!("X-Forwarded-For: {address}\r\n"));
        let mut head = [0; 12];
        socket.read_exact(&mut head).unwrap();
        String::from_utf8_lossy(&head[9..]).into_owned()
    };
    // Each of these requests names the subject, and never ends.
    let start = with_token(mailbox.token.as_deref(), vec![0; PREFIX_BYTES_MAX]);
    let head =
        "POST /mailbox HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: 203.0.113.9\r\nContent-Length: 50000\r\n\r\n";
    let mut held = Vec::new();
    while status_for("203.0.113.9") == "200" {
        assert!(held.len() < 400, "the thief has no limit");
        let mut socket = TcpStream::connect(("127.0.0.1", relay.port())).unwrap();
        socket.write_all(&[head.as_bytes(), &start].concat()).unwrap();
        held.push(socket);
    }
    assert_eq!(status_for("203.0.113.10"), "200");
}

#[tokio::test]
async fn traffic_counts_by_subject() {
    let (mut relay, _data) = start(&["--max-subject-mib-per-day=1"]);
    relay.siblings.clear();
    let mut mailbox = Mailbox::with_token(&relay, 1, Some(&token("ann"))).await.unwrap();
    mailbox.put(1, None, &[]).await.unwrap();
    let get = super::mailboxes::get(gossipstore_core::mailbox::PackId(1_u128.to_be_bytes()));
    let mut downloads = 0;
    while mailbox.send(get.clone()).await != Err(Some(429)) {
        downloads += 1;
        assert!(downloads < 20);
    }
    mailbox.token = Some(token("ben"));
    assert_eq!(mailbox.list().await, [1]);
}

#[tokio::test]
async fn tiny_writes_use_up_the_traffic_of_a_subject() {
    let (mut relay, _data) = start(&["--max-subject-mib-per-day=2"]);
    relay.siblings.clear();
    let mailbox = Mailbox::with_token(&relay, 1, Some(&token("ann"))).await.unwrap();
    let mut writes = 0;
    while mailbox.send(Action::Notice(Vec::new())).await != Err(Some(429)) {
        writes += 1;
        assert!(writes <= 2 * 1024 / 64);
    }
    assert!(subjects(&relay, "GET", "")[0]["trafficBytes"].as_u64().unwrap() > 2_000_000);
}

#[tokio::test]
async fn tokens_of_the_old_and_the_new_secret_are_admitted_during_a_rotation() {
    let new = "the next secret of the backend in this test";
    let data = tempfile::tempdir().unwrap();
    let mut command = super::command_with_data(data.path(), &["--token-audience=relay"]);
    let relay = RelayProcess::spawn(command.env("GOSSIPSTORE_RELAY_TOKEN_SECRET", format!("{new},{SECRET}")));
    for (secret, is_admitted) in [(SECRET, true), (new, true), (ADMIN, false)] {
        let mailbox = Mailbox::with_token(&relay, 1, Some(&sign(&claims("ann"), secret))).await;
        assert_eq!(mailbox.is_ok(), is_admitted, "{secret}");
    }
}

#[tokio::test]
async fn a_public_key_admits_its_tokens_and_is_no_secret_for_others() {
    let data = tempfile::tempdir().unwrap();
    let (file, public_key) = (data.path().join("key.pem"), pem("PUBLIC", PUBLIC_KEY));
    fs::write(&file, &public_key).unwrap();
    let relay = RelayProcess::with_data(
        data.path(),
        &["--token-key", file.to_str().unwrap(), "--token-audience=relay"],
    );
    assert!(
        Mailbox::with_token(&relay, 1, Some(&sign_with_private_key("any")))
            .await
            .is_ok()
    );
    // Key confusion (RFC 8725, section 2.1).
    let confused = sign(&claims("ann"), &public_key);
    assert_eq!(
        Mailbox::with_token(&relay, 1, Some(&confused)).await.err(),
        Some(Some(401))
    );
}

#[tokio::test]
async fn a_key_set_behind_a_private_authority_is_read_with_the_systems_certificates() {
    use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};

    let data = tempfile::tempdir().unwrap();
    super::certificates::Authority::new(data.path()).issue("server", "localhost");
    let certificate = CertificateDer::from_pem_file(data.path().join("server.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_file(data.path().join("server.key")).unwrap();
    #[expect(deprecated, reason = "the relay has only ring")]
    let tls = rustls::ServerConfig::builder().with_no_client_auth();
    let tls = Arc::new(tls.with_single_cert(vec![certificate], key).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("https://localhost:{}/jwks.json", listener.local_addr().unwrap().port());
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let mut socket = rustls::StreamOwned::new(rustls::ServerConnection::new(Arc::clone(&tls)).unwrap(), socket);
            let _ = socket.read(&mut [0; 4096]);
            let body = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": PUBLIC_X }] }).to_string();
            let _ = write!(
                socket,
                "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
        }
    });
    let arguments = ["--token-jwks", &url, "--token-audience=relay"];
    assert_start_fails(&[&super::EPHEMERAL[..], &arguments].concat(), "cannot read the keys");
    let mut command = super::command_with_data(data.path(), &arguments);
    let relay = RelayProcess::spawn(command.env("SSL_CERT_FILE", data.path().join("ca.pem")));
    let token = sign_with_private_key("any");
    assert!(Mailbox::with_token(&relay, 1, Some(&token)).await.is_ok());
}

#[tokio::test]
async fn a_key_set_is_read_again_when_a_token_names_a_new_key() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/jwks.json", listener.local_addr().unwrap());
    let key_id = Arc::new(Mutex::new("old"));
    let served = Arc::clone(&key_id);
    std::thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let _ = socket.read(&mut [0; 4096]);
            let key = json!({ "kty": "OKP", "crv": "Ed25519", "x": PUBLIC_X, "kid": *served.lock().unwrap() });
            let body = json!({ "keys": [{ "kty": "unknown" }, key] }).to_string();
            let _ = write!(
                socket,
                "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
                body.len()
            );
        }
    });
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &["--token-jwks", &url, "--token-audience=relay"]);
    let is_admitted = async |key_id| {
        Mailbox::with_token(&relay, 1, Some(&sign_with_private_key(key_id)))
            .await
            .is_ok()
    };
    assert!(is_admitted("old").await);
    *key_id.lock().unwrap() = "new";
    for attempt in 0.. {
        if is_admitted("new").await {
            break;
        }
        assert!(attempt < 1_000);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(!is_admitted("old").await);
}

#[tokio::test]
async fn pages_of_other_origins_get_no_mailbox() {
    let data = tempfile::tempdir().unwrap();
    let relay = RelayProcess::with_data(data.path(), &["--allow-origin=https://app.example.org"]);
    let mailbox = Mailbox::at(&relay, 1).await;
    for (origin, status) in [
        ("https://app.example.org", "200"),
        ("https://evil.example.org", "401"),
        ("null", "401"),
    ] {
        let socket = mailbox.send_unread(
            &relay,
            Action::List(ListQuery::default(), None),
            &format!("Origin: {origin}\r\n"),
        );
        let mut head = [0; 12];
        (&socket).read_exact(&mut head).unwrap();
        assert!(head.ends_with(status.as_bytes()), "{origin}");
    }
}

#[test]
fn unusable_keys_stop_the_start_and_name_the_remedy() {
    for (option, reason) in [
        ("--token-secret=short", "openssl rand"),
        ("--token-key=/no/such/file", "/no/such/file"),
        ("--token-jwks=http://127.0.0.1:1/jwks.json", "cannot read the keys"),
        ("--token-jwks=http://192.0.2.1/jwks.json", "https"),
    ] {
        assert_start_fails(
            &[&super::EPHEMERAL[..], &[option, "--token-audience=relay"]].concat(),
            reason,
        );
    }
}
