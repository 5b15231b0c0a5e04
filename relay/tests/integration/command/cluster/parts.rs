//! The servers around a cluster, for its tests and its bench. `scripts/cluster-services.mjs` sets
//! the variables that name them.

use std::{
    env, fs,
    net::{TcpListener, TcpStream},
    os::unix::{
        fs::{PermissionsExt as _, chown},
        process::CommandExt as _,
    },
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU16, Ordering},
    thread,
    time::Duration,
};

use gossipstore_relay::Identity;
use tempfile::TempDir;

/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;

/// Names the server of a cluster that has its own.
const PORT_FILE: &str = "postgres-port";

pub(crate) struct Postgres {
    pub(crate) port: u16,
    /// `None` for the server that all tests share.
    own: Option<(TempDir, Option<Child>)>,
}

/// HAProxy, with the configuration that the project ships.
pub(crate) struct Balancer {
    process: Child,
    pub(crate) port: u16,
}

/// PgBouncer in front of the shared server.
pub(crate) struct Pooler {
    process: Child,
    port: u16,
    _folder: TempDir,
}

/// Gives a program a clock whose offset, such as `+2d`, is in a file. The program `faketime` would
/// stand between the test and its signals.
pub(crate) fn with_clock<'a>(command: &'a mut Command, file: &Path) -> &'a mut Command {
    let library = Command::new("faketime")
        .args(["-f", "+0", "printenv", "LD_PRELOAD"])
        .output();
    command
        .env("LD_PRELOAD", String::from_utf8(library.unwrap().stdout).unwrap().trim())
        .env("FAKETIME_TIMESTAMP_FILE", file)
        .envs([("FAKETIME_NO_CACHE", "1"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")])
}

/// Returns the variables for a process of the cluster that a folder stands for. The first call
/// creates its key and its database.
pub(crate) fn settings(postgres: &Postgres, data: &Path) -> [(&'static str, String); 3] {
    let name = database_of(data);
    if !data.join("relay.key").exists() {
        Identity::load_or_create(&data.join("relay.key")).unwrap();
    }
    if fs::create_dir(data.join(&name)).is_ok() {
        postgres.query("postgres", &format!("CREATE DATABASE {name}"));
    }
    let database = format!("postgresql://postgres@127.0.0.1:{}/{name}", postgres.port);
    [
        ("GOSSIPSTORE_RELAY_DATABASE", database),
        (
            "GOSSIPSTORE_RELAY_BUCKET",
            format!("{}/{name}", variable("GOSSIPSTORE_TEST_BUCKET")),
        ),
        ("GOSSIPSTORE_RELAY_LISTEN_CLUSTER", "127.0.0.1:0".into()),
    ]
}

pub(crate) fn database_of(data: &Path) -> String {
    format!(
        "test_{}",
        &blake3::hash(data.as_os_str().as_encoded_bytes()).to_hex()[..16]
    )
}

/// Returns a port below those that the system hands out, so it stays free during a restart.
pub(crate) fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(10_000);
    let ports = std::iter::repeat_with(|| NEXT.fetch_add(1, Ordering::Relaxed));
    ports
        .take(2_000)
        .find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
        .unwrap()
}

/// Waits for up to a minute until a condition holds, for which there is no event.
#[track_caller]
pub(crate) fn eventually(mut condition: impl FnMut() -> bool) {
    for _ in 0..3_000 {
        if condition() {
            return;
        }
        thread::sleep(Duration::from_millis(20));
    }
    panic!("timed out");
}

impl Postgres {
    pub(crate) fn shared() -> Self {
        Self {
            port: variable("GOSSIPSTORE_TEST_POSTGRES_PORT").parse().unwrap(),
            own: None,
        }
    }

    /// Returns the server of the cluster that a folder stands for.
    pub(crate) fn of(data: &Path) -> Self {
        match fs::read_to_string(data.join(PORT_FILE)) {
            Ok(port) => Self {
                port: port.parse().unwrap(),
                own: None,
            },
            Err(_) => Self::shared(),
        }
    }

    /// Starts a server for the cluster that a folder stands for.
    pub(crate) fn own_for(data: &Path) -> Self {
        let postgres = Self::own();
        fs::write(data.join(PORT_FILE), postgres.port.to_string()).unwrap();
        postgres
    }

    pub(crate) fn folder(&self) -> &Path {
        self.own.as_ref().unwrap().0.path()
    }

    /// Writes a file that only the server can read.
    pub(crate) fn write_file(&self, name: &str, text: &str) {
        let (path, new) = (self.folder().join(name), self.folder().join("new"));
        fs::write(&new, text).unwrap();
        fs::set_permissions(&new, fs::Permissions::from_mode(0o600)).unwrap();
        if is_root() {
            chown(&new, Some(NOBODY), Some(NOBODY)).unwrap();
        }
        fs::rename(new, path).unwrap();
    }

    pub(crate) fn set_days_ahead(&self, days: u64) {
        self.write_file("clock", &format!("+{days}d"));
    }

    /// Starts a server that only the caller uses.
    pub(crate) fn own() -> Self {
        let folder = tempfile::tempdir().unwrap();
        if is_root() {
            chown(folder.path(), Some(NOBODY), Some(NOBODY)).unwrap();
        }
        let options = [
            "--pgdata=.",
            "--username=postgres",
            "--auth=trust",
            "--no-locale",
            "--encoding=UTF8",
            "--no-sync",
        ];
        assert!(
            server_command("initdb", folder.path())
                .args(options)
                .status()
                .unwrap()
                .success()
        );
        let mut postgres = Self {
            port: free_port(),
            own: Some((folder, None)),
        };
        postgres.set_days_ahead(0);
        postgres.start();
        postgres
    }

    pub(crate) fn start(&mut self) {
        let (folder, process) = self.own.as_mut().unwrap();
        let port = format!("--port={}", self.port);
        let sockets = format!("--unix_socket_directories={}", folder.path().display());
        let mut server = server_command("postgres", folder.path());
        with_clock(&mut server, &folder.path().join("clock"));
        server.args(["-D.", &port, "--listen_addresses=127.0.0.1", &sockets]);
        let mut is_ready = Command::new(program("pg_isready"));
        is_ready.args(["--quiet", "--host=127.0.0.1", "--username=postgres", &port]);
        eventually(|| {
            // It exits as long as a killed process of the last run has the shared memory.
            if process
                .as_mut()
                .is_none_or(|process| process.try_wait().unwrap().is_some())
            {
                *process = Some(server.spawn().unwrap());
            }
            is_ready.status().unwrap().success()
        });
    }

    /// Returns the ids of all processes of the server, the first one first.
    pub(crate) fn process_ids(&self) -> Vec<String> {
        let Some((_, Some(process))) = &self.own else {
            return Vec::new();
        };
        let id = process.id().to_string();
        let children = fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap_or_default();
        [&*id]
            .into_iter()
            .chain(children.split_whitespace())
            .map(String::from)
            .collect()
    }

    /// Sends a signal to all its processes. Some may have ended since they were listed.
    pub(crate) fn signal(&self, signal: &str) {
        let mut kill = Command::new("kill");
        kill.arg(signal)
            .args(self.process_ids())
            .stderr(Stdio::null())
            .status()
            .unwrap();
    }

    pub(crate) fn kill(&mut self) {
        self.signal("-KILL");
        if let Some(mut process) = self.own.as_mut().and_then(|(_, process)| process.take()) {
            process.wait().unwrap();
        }
    }

    /// Runs statements in the relay's schema, and returns the rows as text.
    pub(crate) fn query(&self, database: &str, statements: &str) -> String {
        let url = format!("postgresql://postgres@127.0.0.1:{}/{database}", self.port);
        let mut psql = Command::new(program("psql"));
        psql.env("PGOPTIONS", "-c search_path=gossipstore");
        let output = psql.args(["-XAtq", "--command", statements, &url]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap().trim().into()
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        if let Some((_, Some(process))) = &mut self.own {
            // This signal lets it remove its shared memory. A frozen server has to wake for it.
            let id = process.id().to_string();
            let _ = Command::new("kill").args(["-QUIT", &id]).status();
            self.signal("-CONT");
        }
        if let Some((_, Some(process))) = &mut self.own {
            let _ = process.wait();
        }
    }
}

impl Balancer {
    pub(crate) fn start(relays: [u16; 3]) -> Self {
        let port = free_port();
        let relays = (1..)
            .zip(relays)
            .map(|(number, port)| (format!("RELAY_{number}"), format!("127.0.0.1:{port}")));
        let mut haproxy = Command::new("haproxy");
        haproxy.args([
            "-q",
            "-db",
            "-f",
            concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/haproxy.cfg"),
        ]);
        haproxy
            .env("LISTEN", format!("127.0.0.1:{port}"))
            .env_remove("CERTIFICATE")
            .envs(relays);
        let process = haproxy.spawn().unwrap();
        let balancer = Self { process, port };
        eventually(|| TcpStream::connect(("127.0.0.1", port)).is_ok());
        balancer
    }

    pub(crate) fn url(&self) -> String {
        format!("ws://127.0.0.1:{}", self.port)
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Pooler {
    pub(crate) fn start(settings: &str) -> Self {
        let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
        fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let settings = format!(
            "[databases]\n* = host=127.0.0.1 port={} user=postgres\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {port}\nunix_socket_dir =\nauth_type = any\n{settings}\n",
            Postgres::shared().port
        );
        fs::write(folder.path().join("pgbouncer.ini"), settings).unwrap();
        let mut command = Command::new("pgbouncer");
        command.current_dir(&folder).stderr(Stdio::null());
        command.args(is_root().then_some("--user=nobody"));
        let pooler = Self {
            process: command.arg("pgbouncer.ini").spawn().unwrap(),
            port,
            _folder: folder,
        };
        eventually(|| TcpStream::connect(("127.0.0.1", port)).is_ok());
        pooler
    }

    /// Returns the argument for the cluster that a folder stands for.
    pub(crate) fn argument(&self, data: &Path) -> String {
        format!(
            "--database=postgresql://postgres@127.0.0.1:{}/{}",
            self.port,
            database_of(data)
        )
    }
}

impl Drop for Pooler {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn variable(name: &str) -> String {
    env::var(name).expect("run `npm run gate -- cluster`, or `npm run bench -- cluster`")
}

pub(crate) fn program(name: &str) -> PathBuf {
    Path::new(&variable("GOSSIPSTORE_POSTGRES")).join(name)
}

fn server_command(name: &str, folder: &Path) -> Command {
    let mut command = Command::new(program(name));
    command.current_dir(folder).stdout(Stdio::null()).stderr(Stdio::null());
    if is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command
}

fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt as _;

    fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}
