//! Shows that neither a relay nor an observer of the network learns anything about a store except
//! sizes and times.
//!
//! Method: two members exchange 1,000 entries and a file that contain a random text, through a
//! relay with full logging. The test then searches for this text, the store's name and its secret
//! in the log, in the recorded traffic, in the relay's memory and in its mailbox files.
//!
//! A second test proves that this search works: two peers exchange unencrypted data through the
//! same relay, and the search finds it.

#![allow(unreachable_code, reason = "`derive(NetworkBehaviour)` forwards events of type `!`")]
#![cfg(target_os = "linux")]

use std::{
    collections::hash_map::RandomState,
    fs::File,
    hash::{BuildHasher as _, Hasher as _},
    io::{BufRead as _, BufReader, Read as _},
    os::unix::fs::FileExt as _,
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex},
    thread::JoinHandle,
    time::Duration,
};

use futures::{AsyncReadExt as _, AsyncWriteExt as _, StreamExt as _};
use gossipstore_core::{
    id::PresenceId,
    membership::Secret,
    replica::{Value, Write},
};
use gossipstore_net::{FileWriter, Handle, Options, mailbox::NativeHttpClient, open};
use libp2p::{
    Multiaddr, PeerId, Swarm, Transport as _,
    core::{transport::OrTransport, upgrade::Version},
    identity::Keypair,
    multiaddr::Protocol,
    noise, plaintext, relay,
    rendezvous::{self, Namespace},
    swarm::{Config, NetworkBehaviour, StreamProtocol, SwarmEvent},
    tcp, websocket, yamux,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
};

/// Timeout of every step. It is far longer than any step takes, so only a failure reaches it.
const TIMEOUT: Duration = Duration::from_mins(1);

const ENTRIES: usize = 1_000;

/// Returns a random text that occurs nowhere else.
fn canary() -> String {
    let random = || RandomState::new().build_hasher().finish();
    format!("canary-{:016x}{:016x}", random(), random())
}

/// A relay with full logging, behind a proxy that records all traffic.
struct ObservedRelay {
    relay: Child,
    log: JoinHandle<Vec<u8>>,
    wire: Arc<Mutex<Vec<u8>>>,
    /// The address of the recording proxy.
    address: Multiaddr,
}

/// Everything that was observed of the peers that used the relay.
struct Capture {
    log: Vec<u8>,
    wire: Vec<u8>,
    memory: Vec<u8>,
}

impl ObservedRelay {
    async fn start(arguments: &[&str]) -> Self {
        let mut relay = Command::new(env!("CARGO_BIN_EXE_gossipstore-relay"))
            .args(["--listen-ws", "127.0.0.1:0", "--ephemeral-identity"])
            .args(arguments)
            .env("RUST_LOG", "trace")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(relay.stdout.as_mut().unwrap())
            .read_line(&mut line)
            .unwrap();
        let listening: Multiaddr = line.trim_end().strip_prefix("listening on ").unwrap().parse().unwrap();
        let mut stderr = relay.stderr.take().unwrap();
        let log = std::thread::spawn(move || {
            let mut log = Vec::new();
            stderr.read_to_end(&mut log).unwrap();
            log
        });

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let own = Protocol::Tcp(listener.local_addr().unwrap().port());
        let port = listening.iter().find_map(|part| match part {
            Protocol::Tcp(port) => Some(port),
            _ => None,
        });
        let address = listening.replace(1, |_| Some(own)).unwrap();
        let wire = Arc::<Mutex<Vec<u8>>>::default();
        let recorded = Arc::clone(&wire);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let server = TcpStream::connect(("127.0.0.1", port.unwrap())).await.unwrap();
                let ((from_client, to_client), (from_server, to_server)) = (client.into_split(), server.into_split());
                tokio::spawn(forward(from_client, to_server, Arc::clone(&recorded)));
                tokio::spawn(forward(from_server, to_client, Arc::clone(&recorded)));
            }
        });
        Self {
            relay,
            log,
            wire,
            address,
        }
    }

    fn peer(&self) -> PeerId {
        match self.address.iter().last() {
            Some(Protocol::P2p(peer)) => peer,
            _ => panic!("the address has no peer id"),
        }
    }

    /// Returns a copy of all writable memory of the relay.
    fn memory(&self) -> Vec<u8> {
        let process = format!("/proc/{}", self.relay.id());
        let memory = File::open(format!("{process}/mem")).unwrap();
        let maps = std::fs::read_to_string(format!("{process}/maps")).unwrap();
        let mut dump = Vec::new();
        for line in maps.lines() {
            let mut parts = line.split_whitespace();
            let (range, access) = (parts.next().unwrap(), parts.next().unwrap());
            if !access.starts_with("rw") {
                continue;
            }
            let (from, to) = range.split_once('-').unwrap();
            let [from, to] = [from, to].map(|at| u64::from_str_radix(at, 16).unwrap());
            let mut region = vec![0; usize::try_from(to - from).unwrap()];
            // Some regions belong to the kernel and cannot be read.
            if memory.read_exact_at(&mut region, from).is_ok() {
                dump.extend(region);
            }
        }
        dump
    }

    fn end(mut self, memory: Vec<u8>) -> Capture {
        self.relay.kill().unwrap();
        self.relay.wait().unwrap();
        Capture {
            log: self.log.join().unwrap(),
            wire: std::mem::take(&mut self.wire.lock().unwrap()),
            memory,
        }
    }
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, recorded: Arc<Mutex<Vec<u8>>>) {
    let mut buffer = [0; 16 * 1024];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        recorded.lock().unwrap().extend(&buffer[..count]);
        if to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}

fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    haystack.windows(needle.len()).any(|window| window == needle)
}

/// Opens a store that uses the relay, and runs its node.
fn member(name: &str, secret: &Secret, relay: &Multiaddr) -> Handle {
    let options = Options::new(name).secret(secret.clone()).relays([relay.to_string()]);
    let (node, handle) = open(options).unwrap();
    tokio::spawn(node.run());
    handle
}

async fn until_in_sync(store: &Handle) {
    let mut events = store.events();
    let in_sync = async {
        while !matches!(&store.status().peers[..], [peer] if peer.in_sync) {
            events.next().await.expect("the node has stopped");
        }
    };
    tokio::time::timeout(TIMEOUT, in_sync)
        .await
        .expect("the members did not connect");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relay_and_the_network_learn_nothing_about_a_store() {
    let (text, name) = (canary(), canary());
    let mut bytes = [0; 32];
    bytes.copy_from_slice(&canary().as_bytes()[7..]);
    let secret = Secret::new(bytes);
    let data = tempfile::tempdir().unwrap();
    let observed = ObservedRelay::start(&["--data", data.path().to_str().unwrap()]).await;
    let [ann, ben] = [(); 2].map(|()| member(&name, &secret, &observed.address));
    let put = |n: usize| Write::Put {
        key: format!("{text}/{n}").as_str().into(),
        value: format!("{n} {text}").into_bytes().into(),
        context: None,
    };
    // The first half is sent in a session, the second half by gossip.
    ann.transact((0..ENTRIES / 2).map(put).collect()).await.unwrap();
    until_in_sync(&ben).await;
    for n in ENTRIES / 2..ENTRIES {
        ann.transact(vec![put(n)]).await.unwrap();
    }
    let mut events = ben.events();
    let synced = async {
        while ben.read(|replica| replica.len()) < ENTRIES {
            events.next().await.expect("the node has stopped");
        }
    };
    tokio::time::timeout(TIMEOUT, synced)
        .await
        .expect("some entries did not arrive");
    // Presence must stay private as well.
    let message = Value::from(format!("I am {text}").into_bytes());
    ann.set_presence(PresenceId(1), Some(message)).unwrap();
    let known = async {
        while ben.presences(0).present.is_empty() {
            events.next().await.expect("the node has stopped");
        }
    };
    tokio::time::timeout(TIMEOUT, known)
        .await
        .expect("the presence did not arrive");
    // A file has the text as its name, its type and its contents. It passes the circuit and the
    // mailbox.
    let mut writer = FileWriter::new(ann.files()).unwrap();
    writer.write(text.repeat(20_000).as_bytes()).await.unwrap();
    let file = writer.finish().await.unwrap();
    writer.keep();
    let (key, value, context) = ("file".into(), file.encode(&text, &text, 0).into(), None);
    ann.transact(vec![Write::Put { key, value, context }]).await.unwrap();
    assert!(
        ben.files()
            .read(file, 0, true)
            .await
            .unwrap()
            .starts_with(text.as_bytes())
    );
    let mailboxes = ann.mailboxes(NativeHttpClient::default());
    tokio::spawn(mailboxes.clone().run());
    mailboxes.flush().await;
    let mut events = ann.events();
    let uploaded = async {
        while ann.status().pending > 0 {
            events.next().await.expect("the node has stopped");
        }
    };
    tokio::time::timeout(TIMEOUT, uploaded)
        .await
        .expect("the file was not uploaded");
    let disk = contents(data.path());
    assert!(
        disk.len() > ENTRIES * text.len() / 16 + file.size as usize,
        "the mailbox was not filled"
    );
    let memory = observed.memory();
    ann.close().await;
    ben.close().await;
    let capture = observed.end(memory);

    let topics = secret.discovery(&name).namespace_key();
    // The relay has to know the namespaces. Finding them shows that the search covers the right
    // data. Two days are checked, because midnight may have passed.
    let now = unix_seconds();
    let names = [now, now - 24 * 60 * 60].map(|time| topics.namespace_at(time));
    let known = |bytes| names.iter().any(|name| contains(bytes, name.as_bytes()));
    assert!(known(&capture.log), "the log does not contain the registrations");
    assert!(known(&capture.memory), "the memory was not read");
    assert!(contains(&capture.wire, b"HTTP/1.1 101"), "the traffic was not recorded");
    assert!(
        capture.wire.len() > 2 * ENTRIES * text.len(),
        "the data took another path"
    );
    for (source, bytes) in [
        ("log", &capture.log),
        ("wire", &capture.wire),
        ("memory", &capture.memory),
        ("disk", &disk),
    ] {
        assert!(
            !contains(bytes, text.as_bytes()),
            "the {source} contains the text of the entries"
        );
        assert!(
            !contains(bytes, name.as_bytes()),
            "the {source} contains the store's name"
        );
        assert!(
            !contains(bytes, secret.bytes()),
            "the {source} contains the store secret"
        );

        assert!(
            !contains(bytes, &file.key.0),
            "the {source} contains the key of the file"
        );
    }
}

/// Returns the names and the contents of all files below a folder.
///
/// The running relay may rename a file between the listing and the read. Its bytes are then under a
/// name that was not listed, so the whole folder is read again.
fn contents(folder: &std::path::Path) -> Vec<u8> {
    const ATTEMPTS_MAX: usize = 100;

    fn read(path: &std::path::Path) -> std::io::Result<Vec<u8>> {
        if !path.is_dir() {
            return Ok([path.as_os_str().as_encoded_bytes(), &std::fs::read(path)?].concat());
        }
        let files = std::fs::read_dir(path)?.map(|entry| read(&entry?.path()));
        Ok(files.collect::<Result<Vec<_>, _>>()?.concat())
    }

    let has_vanished = |error: &std::io::Error| error.kind() == std::io::ErrorKind::NotFound;
    let mut attempts = (0..ATTEMPTS_MAX).map(|_| read(folder));
    let complete = attempts.find(|result| !result.as_ref().is_err_and(has_vanished));
    complete.expect("the folder comes to rest").unwrap()
}

fn unix_seconds() -> u64 {
    let since = std::time::SystemTime::UNIX_EPOCH.elapsed();
    since.expect("the clock is before 1970").as_secs()
}

#[derive(NetworkBehaviour)]
struct Plaintext {
    relay: relay::client::Behaviour,
    registrar: rendezvous::client::Behaviour,
    stream: libp2p_stream::Behaviour,
}

const PLAINTEXT: StreamProtocol = StreamProtocol::new("/open/1");

/// Returns a peer that encrypts its connection to the relay, as it must, but not its data for other
/// peers inside a circuit.
fn plaintext_swarm() -> Swarm<Plaintext> {
    let keypair = Keypair::generate_ed25519();
    let (circuits, relay) = relay::client::new(keypair.public().to_peer_id());
    let sockets = websocket::Config::new(tcp::tokio::Transport::new(tcp::Config::default()))
        .upgrade(Version::V1Lazy)
        .authenticate(noise::Config::new(&keypair).unwrap())
        .multiplex(yamux::Config::default())
        .boxed();
    let circuits = circuits
        .upgrade(Version::V1Lazy)
        .authenticate(plaintext::Config::new(&keypair))
        .multiplex(yamux::Config::default())
        .boxed();
    let transport = OrTransport::new(circuits, sockets)
        .map(|either, _| either.into_inner())
        .boxed();
    let behaviour = Plaintext {
        relay,
        registrar: rendezvous::client::Behaviour::new(keypair.clone()),
        stream: libp2p_stream::Behaviour::new(),
    };
    let config = Config::with_tokio_executor().with_idle_connection_timeout(TIMEOUT);
    Swarm::new(transport, behaviour, keypair.public().to_peer_id(), config)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_search_finds_unencrypted_data() {
    let (text, name) = (canary(), canary());
    let observed = ObservedRelay::start(&["--carry-any"]).await;
    let circuit = observed.address.clone().with(Protocol::P2pCircuit);
    let mut ben = plaintext_swarm();
    let target = *ben.local_peer_id();
    let mut streams = ben.behaviour().stream.new_control().accept(PLAINTEXT).unwrap();
    ben.listen_on(circuit.clone()).unwrap();
    let registered = async {
        loop {
            match ben.select_next_some().await {
                SwarmEvent::NewListenAddr { address, .. } => {
                    ben.add_external_address(address);
                    let (namespace, relay) = (Namespace::new(name.clone()).unwrap(), observed.peer());
                    ben.behaviour_mut().registrar.register(namespace, relay, None).unwrap();
                }
                SwarmEvent::Behaviour(PlaintextEvent::Registrar(rendezvous::client::Event::Registered { .. })) => break,
                _ => {}
            }
        }
    };
    tokio::time::timeout(TIMEOUT, registered)
        .await
        .expect("the registration failed");
    tokio::spawn(async move { while ben.next().await.is_some() {} });

    let mut ann = plaintext_swarm();
    let mut control = ann.behaviour().stream.new_control();
    ann.dial(circuit.with(Protocol::P2p(target))).unwrap();
    let connected = async {
        while !matches!(ann.select_next_some().await, SwarmEvent::ConnectionEstablished { peer_id, .. } if peer_id == target)
        {
        }
    };
    tokio::time::timeout(TIMEOUT, connected)
        .await
        .expect("the peers did not connect");
    tokio::spawn(async move { while ann.next().await.is_some() {} });
    let mut sent = control.open_stream(target, PLAINTEXT).await.unwrap();
    let message = (0..ENTRIES).map(|n| format!("{text}/{n} {text}")).collect::<String>();
    let (length, read) = (message.len(), async {
        let (_, mut stream) = streams.next().await.unwrap();
        let mut received = vec![0; message.len()];
        stream.read_exact(&mut received).await.unwrap();
        (received, stream)
    });
    let written = async {
        sent.write_all(message.as_bytes()).await.unwrap();
        sent.flush().await.unwrap();
    };
    let ((received, _stream), ()) = tokio::time::timeout(TIMEOUT, futures::future::join(read, written))
        .await
        .expect("the data did not arrive");
    assert_eq!(received.len(), length);
    let memory = observed.memory();
    let capture = observed.end(memory);
    assert!(
        contains(&capture.memory, text.as_bytes()),
        "the memory does not contain the text"
    );
    assert!(
        contains(&capture.memory, name.as_bytes()),
        "the memory does not contain the name"
    );
    assert!(
        contains(&capture.log, name.as_bytes()),
        "the log does not contain the name"
    );
}
