//! Tests of the command `gossipstore-relay` as its users run it: addresses, key file, signals and
//! exit codes. Every test runs the real binary.

#![cfg(unix)]

mod admission;
mod certificates;
#[cfg(feature = "cluster")]
mod cluster;
mod devices;
mod mailboxes;
mod operations;
mod removal;
mod restore;

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::{Child, ChildStdout, Command, Output, Stdio},
    time::Duration,
};

const ANY_PORT: [&str; 2] = ["--listen-ws", "127.0.0.1:0"];

/// Arguments of most tests. They leave no key file behind.
const EPHEMERAL: [&str; 3] = ["--listen-ws", "127.0.0.1:0", "--ephemeral-identity"];

fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_gossipstore-relay"));
    command
        .args(arguments)
        .env_remove("RUST_LOG")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Returns whether the tests run on clusters, as `npm run gate -- cluster` does.
fn is_on_cluster() -> bool {
    cfg!(feature = "cluster") && std::env::var_os("GOSSIPSTORE_TEST_BUCKET").is_some()
}

/// On clusters, the folder has only the key, and stands for a database and a prefix of the bucket.
fn command_with_data(data: &Path, arguments: &[&str]) -> Command {
    let mut command = command(&ANY_PORT);
    command.arg("--data").arg(data).args(arguments);
    #[cfg(feature = "cluster")]
    if is_on_cluster() {
        command.envs(cluster::settings(&cluster::Postgres::of(data), data));
    }
    command
}

/// A relay process that has printed its first address.
struct RelayProcess {
    child: Child,
    /// Standard output after the first line.
    output: BufReader<ChildStdout>,
    address: String,
    /// The other processes of its cluster.
    siblings: Vec<RelayProcess>,
}

impl RelayProcess {
    fn start(arguments: &[&str]) -> Self {
        Self::spawn(&mut command(&[&EPHEMERAL, arguments].concat()))
    }

    fn spawn(command: &mut Command) -> Self {
        let mut child = command.spawn().unwrap();
        let mut line = String::new();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        output.read_line(&mut line).unwrap();
        let address = line
            .trim_end()
            .strip_prefix("listening on ")
            .unwrap_or_else(|| panic!("not an address: {line}"));
        Self {
            address: address.to_owned(),
            child,
            output,
            siblings: Vec::new(),
        }
    }

    fn identity(&self) -> &str {
        self.address.rsplit_once("/p2p/").unwrap().1
    }

    fn port(&self) -> u16 {
        self.address.split('/').nth(4).unwrap().parse().unwrap()
    }

    /// Starts a relay with a data folder. On clusters, it has three processes.
    fn with_data(data: &Path, arguments: &[&str]) -> Self {
        let mut relay = Self::alone(data, arguments);
        if is_on_cluster() {
            relay.siblings = Vec::from([(); 2].map(|()| Self::alone(data, arguments)));
        }
        relay
    }

    /// Starts one process, for the limits, the metrics and the log that each has by itself.
    fn alone(data: &Path, arguments: &[&str]) -> Self {
        Self::spawn(&mut command_with_data(data, arguments))
    }

    fn processes(&self) -> impl Iterator<Item = &Self> + Clone {
        [self].into_iter().chain(&self.siblings)
    }

    /// Returns the whole answer to a GET request. Each of the `headers` ends with a line break.
    fn get(&self, path: &str, headers: &str) -> String {
        self.request("GET", path, headers)
    }

    fn request(&self, method: &str, path: &str, headers: &str) -> String {
        let mut socket = TcpStream::connect(("127.0.0.1", self.port())).unwrap();
        let host = if headers.contains("Host:") {
            ""
        } else {
            "Host: localhost\r\n"
        };
        write!(
            socket,
            "{method} {path} HTTP/1.1\r\n{host}Connection: close\r\n{headers}\r\n"
        )
        .unwrap();
        std::io::read_to_string(socket).unwrap()
    }

    #[cfg(target_os = "linux")]
    fn metric(&self, name: &str) -> u64 {
        let metrics = self.get("/metrics", "");
        let prefix = format!("gossipstore_relay_{name} ");
        metrics
            .lines()
            .find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
            .unwrap()
    }

    /// Repeats a GET request until its answer contains a text.
    fn until(&self, path: &str, text: &str) {
        for _ in 0..3_000 {
            if self.get(path, "").contains(text) {
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        panic!("no `{text}` in {}", self.get(path, ""));
    }

    fn signal(&self, signal: &str) {
        let kill = Command::new("kill")
            .args([signal, &self.child.id().to_string()])
            .status();
        assert!(kill.unwrap().success());
    }

    /// Sends a signal and waits until the process ends. Returns its exit code and its output on
    /// standard error.
    fn stop(self, signal: &str) -> (Option<i32>, String) {
        let (code, _, log) = self.stop_and_read(signal);
        (code, log)
    }

    /// Like [`Self::stop`], but also returns the output that follows the first address.
    fn stop_and_read(mut self, signal: &str) -> (Option<i32>, String, String) {
        self.signal(signal);
        let status = self.child.wait().unwrap();
        let mut log = String::new();
        self.child.stderr.take().unwrap().read_to_string(&mut log).unwrap();
        let mut printed = String::new();
        self.output.read_to_string(&mut printed).unwrap();
        (status.code(), printed, log)
    }
}

impl Drop for RelayProcess {
    fn drop(&mut self) {
        // This fails if the process has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Checks that a start with these arguments fails: one line on standard error with the reason, no
/// address on standard output, exit code 2.
fn assert_start_fails(arguments: &[&str], reason: &str) {
    let Output { status, stdout, stderr } = command(arguments).output().unwrap();
    let log = String::from_utf8(stderr).unwrap();
    assert_eq!(status.code(), Some(2), "{log}");
    assert!(log.contains(reason), "{log}");
    assert!(
        log.starts_with("gossipstore-relay: ") && log.trim_end().lines().count() == 1,
        "{log}"
    );
    assert!(stdout.is_empty());
}

#[test]
fn prints_an_address_that_can_be_connected_to() {
    let relay = RelayProcess::start(&[]);
    let expected = format!("/ip4/127.0.0.1/tcp/{}/ws/p2p/{}", relay.port(), relay.identity());
    assert_eq!(relay.address, expected);
    assert!(relay.identity().starts_with("12D3KooW"));
    TcpStream::connect(("127.0.0.1", relay.port())).unwrap();
}

#[test]
fn prints_all_listening_and_external_addresses() {
    let external = ["--external", "wss://relay.example.org"];
    let mut child = command(&[&EPHEMERAL[..], &ANY_PORT, &external, &["--quiet"]].concat())
        .spawn()
        .unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    let lines = output.by_ref().lines().take(3).map(Result::unwrap).collect::<Vec<_>>();
    let relay = RelayProcess {
        address: lines[0].strip_prefix("listening on ").unwrap().to_owned(),
        child,
        output,
        siblings: Vec::new(),
    };
    assert!(lines[1].starts_with("listening on /ip4/127.0.0.1/tcp/") && lines[1] != lines[0]);
    assert_eq!(
        lines[2],
        format!(
            "reachable at /dns/relay.example.org/tcp/443/wss/p2p/{}",
            relay.identity()
        )
    );
    let silent = (Some(0), String::new(), String::new());
    assert_eq!(relay.stop_and_read("-TERM"), silent, "quiet");
}

#[test]
fn prints_an_address_to_type_and_code_to_paste() {
    let relay = RelayProcess::start(&[]);
    let port = relay.port();
    let (_, printed, _) = relay.stop_and_read("-TERM");
    assert!(
        printed.contains(&format!("relays: ['ws://localhost:{port}']")),
        "{printed}"
    );
}

#[test]
fn exits_successfully_on_sigint_and_sigterm() {
    for signal in ["-INT", "-TERM"] {
        let relay = RelayProcess::start(&[]);
        let (code, log) = relay.stop(signal);
        assert_eq!(code, Some(0), "{log}");
        assert!(log.contains("stopping"), "{log}");
    }
}

#[test]
fn stores_the_identity_in_a_private_file() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("relay.key");
    let start = || {
        RelayProcess::spawn(&mut command(
            &[&ANY_PORT[..], &["--identity", file.to_str().unwrap()]].concat(),
        ))
    };

    let first = start();
    let identity = first.identity().to_owned();
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(
        fs::read_dir(folder.path()).unwrap().count(),
        2,
        "only the key and the folder for mailboxes, and no temporary file"
    );
    assert_eq!(first.stop("-TERM").0, Some(0));

    let key = fs::read(&file).unwrap();
    assert_eq!(start().identity(), identity);
    assert_eq!(fs::read(&file).unwrap(), key);
    assert_ne!(RelayProcess::start(&[]).identity(), identity);
}

#[test]
fn stores_the_identity_in_the_users_state_folder_by_default() {
    let home = tempfile::tempdir().unwrap();
    let state = home.path().join("state");
    let cases = [
        ("XDG_STATE_HOME", &state, state.join("gossipstore/relay.key")),
        (
            "HOME",
            &home.path().to_owned(),
            home.path().join(".local/state/gossipstore/relay.key"),
        ),
    ];
    for (variable, folder, file) in cases {
        let mut command = command(&ANY_PORT);
        command.env_remove("XDG_STATE_HOME").env(variable, folder);
        let first = RelayProcess::spawn(&mut command);
        let identity = first.identity().to_owned();
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        let (_, log) = first.stop("-TERM");
        assert!(log.contains(file.to_str().unwrap()), "{log}");
        assert_eq!(RelayProcess::spawn(&mut command).identity(), identity);
    }
}

#[test]
fn rejects_an_identity_that_another_relay_uses() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("relay.key");
    let arguments = [&ANY_PORT[..], &["--identity", file.to_str().unwrap()]].concat();
    let first = RelayProcess::spawn(&mut command(&arguments));
    assert_start_fails(&arguments, "another relay uses the identity file");
    drop(first);
    RelayProcess::spawn(&mut command(&arguments));
}

#[test]
fn warns_if_other_users_can_read_the_identity() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("relay.key");
    let arguments = [&ANY_PORT[..], &["--identity", file.to_str().unwrap()]].concat();
    for (mode, warns) in [(0o600, false), (0o640, true), (0o604, true), (0o400, false)] {
        if mode != 0o600 {
            fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
        }
        let (_, log) = RelayProcess::spawn(&mut command(&arguments)).stop("-TERM");
        assert_eq!(log.contains("chmod 600"), warns, "{mode:o}: {log}");
    }
}

#[test]
fn reports_a_port_in_use_in_one_line() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let relay = RelayProcess::start(&[]);
    for port in [taken.local_addr().unwrap().port(), relay.port()] {
        let address = format!("127.0.0.1:{port}");
        assert_start_fails(
            &["--ephemeral-identity", "--listen-ws", &address],
            &format!("cannot listen on {address}: the address is in use"),
        );
    }
}

#[test]
fn reports_an_address_of_another_machine_in_one_line() {
    // The address is from a block that is reserved for documentation, so no machine has it.
    assert_start_fails(
        &["--ephemeral-identity", "--listen-ws", "192.0.2.1:9091"],
        "cannot listen on 192.0.2.1:9091",
    );
}

#[test]
fn reports_an_unusable_key_file_in_one_line_and_does_not_change_it() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let text = |path: &Path| path.to_str().unwrap().to_owned();
    let assert_start_fails =
        |file: &Path, reason: &str| assert_start_fails(&[&ANY_PORT[..], &["--identity", &text(file)]].concat(), reason);

    for bytes in [&b""[..], b"no key", &[8, 1, 18, 64, 1, 2, 3]] {
        fs::write(path("corrupt"), bytes).unwrap();
        assert_start_fails(&path("corrupt"), "does not contain a libp2p key");
        assert_eq!(fs::read(path("corrupt")).unwrap(), bytes);
    }
    assert_start_fails(folder.path(), "cannot read the identity file");
    assert_start_fails(&path("no such folder/relay.key"), "cannot create the identity file");
}

#[test]
fn invalid_arguments_exit_with_2_and_name_the_argument() {
    for (arguments, named) in [
        (&["--listen-ws", "localhost"][..], "--listen-ws"),
        (
            &["--external", "https://relay.example.org"],
            "use wss://relay.example.org",
        ),
        (&["--external", "relay.example.org"], "not a URL such as wss://"),
        (
            &[
                "--external",
                "/ip4/1.2.3.4/tcp/1/ws/p2p/12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X",
            ],
            "remove /p2p",
        ),
        (&["--external", ""], "the address is empty"),
        (&["--max-circuit-minutes", "0"], "--max-circuit-minutes"),
        (&["--max-reservations", "0"], "--max-reservations"),
        (&["--max-reservations", "1000001"], "--max-reservations"),
        (&["--max-circuits", "0"], "--max-circuits"),
        (&["--max-circuits-per-peer", "0"], "--max-circuits-per-peer"),
        (&["--trusted-proxy", "proxy.example.org"], "--trusted-proxy"),
        (&["--trusted-proxy", "10.0.0.0/33"], "such as 10.0.0.0/8"),
        (&["--identity", "relay.key", "--ephemeral-identity"], "--identity"),
        (&["--no-such-thing"], "--no-such-thing"),
    ] {
        let output = command(arguments).output().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{log}");
        assert!(log.contains(named), "{log}");
        assert!(output.stdout.is_empty());
    }
}

/// Returns the peak memory of a process, in KiB.
#[cfg(target_os = "linux")]
fn peak_memory(process: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

/// Opens a WebSocket, with additional request headers, and reads the response.
fn websocket(relay: &RelayProcess, headers: &str) -> TcpStream {
    let mut socket = TcpStream::connect(("127.0.0.1", relay.port())).unwrap();
    socket.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
    let request = format!(
        "GET / HTTP/1.1\r\nHost: relay\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n{headers}\r\n"
    );
    socket.write_all(request.as_bytes()).unwrap();
    let mut response = Vec::new();
    while !response.ends_with(b"\r\n\r\n") {
        let mut byte = [0];
        socket.read_exact(&mut byte).unwrap();
        response.push(byte[0]);
    }
    assert!(response.starts_with(b"HTTP/1.1 101"));
    socket
}

/// Returns the header of a binary, final and masked message whose payload is never sent.
#[cfg(target_os = "linux")]
fn announcement(length: u64) -> Vec<u8> {
    [&[0x82, 0xff][..], &length.to_be_bytes(), &[0; 4]].concat()
}

#[cfg(target_os = "linux")]
#[test]
fn closes_connections_that_announce_a_too_large_message_without_allocating_it() {
    let relay = RelayProcess::start(&[]);
    let mut socket = websocket(&relay, "");
    socket.write_all(&announcement(200 * 1024 * 1024)).unwrap();
    // The relay may also close the connection with a reset.
    let _ = socket.read_to_end(&mut Vec::new());
    let peak = peak_memory(relay.child.id());
    assert!(peak < 100 * 1024, "{peak} KiB");
}

#[cfg(target_os = "linux")]
#[test]
fn announced_messages_allocate_no_memory_before_their_payload_arrives() {
    let relay = RelayProcess::start(&[]);
    drop(websocket(&relay, ""));
    let before = peak_memory(relay.child.id());
    let sockets = (0..400).map(|_| {
        let mut socket = websocket(&relay, "");
        socket.write_all(&announcement(512 * 1024)).unwrap();
        socket
    });
    let sockets = sockets.collect::<Vec<_>>();
    // The relay answers this request after it has read from all or nearly all of the other sockets.
    drop(websocket(&relay, ""));
    let each = (peak_memory(relay.child.id()) - before) / sockets.len() as u64;
    assert!(each < 40, "{each} KiB per connection");
}

#[test]
fn closes_connections_that_send_only_frames_without_data() {
    let relay = RelayProcess::start(&[]);
    let [ping, empty] = [0x89, 0x82].map(|first| [first, 0x80, 0, 0, 0, 0]);
    for frame in [ping, empty] {
        let mut socket = websocket(&relay, "");
        // 60 MB are more than the buffers of the sockets hold, so this fails once it is closed.
        assert!((0..1_000).any(|_| socket.write_all(&frame.repeat(10_000)).is_err()));
    }
}

#[test]
fn warns_once_about_a_proxy_that_is_not_trusted() {
    for (trusted, warnings) in [(&[][..], 1), (&["--trusted-proxy", "127.0.0.0/8"], 0)] {
        let relay = RelayProcess::start(trusted);
        for _ in 0..3 {
            websocket(&relay, "X-Forwarded-For: 203.0.113.9\r\n");
        }
        let (_, log) = relay.stop("-TERM");
        assert_eq!(log.matches("--trusted-proxy 127.0.0.1").count(), warnings, "{log}");
    }
}
