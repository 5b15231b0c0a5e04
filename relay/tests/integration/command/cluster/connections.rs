//! The ways to the database: its URLs beside `psql`, TLS, and poolers.

use std::{fs, path::Path, process::Command};

use super::{
    Postgres, database_of,
    parts::{Pooler, program},
    query,
    storage::assert_fails,
};
use crate::command::{RelayProcess, certificates::Authority, command_with_data, mailboxes::Mailbox};

/// The certificate of the server names `localhost`, and not its address.
const URLS: [(&str, Verdict); 22] = [
    ("postgres@localhost:PORT/NAME", Both(14)),
    ("postgres@localhost:PORT/NAME?ssl=true&sslrootcert=ca.pem", Both(14)),
    ("postgres@localhost:PORT/NAME?sslmode=allow", Both(14)),
    (
        "postgres@localhost:PORT/NAME?sslmode=verify-full&sslrootcert=ca.pem",
        Both(14),
    ),
    (
        "postgres@localhost:PORT/NAME?sslmode=verify-full&sslrootcert=system",
        Both(16),
    ),
    (
        "postgres@localhost:PORT/NAME?sslrootcert=system&sslnegotiation=direct",
        Both(17),
    ),
    (
        "postgres@127.0.0.1:PORT/NAME?sslmode=verify-ca&sslrootcert=ca.pem",
        Both(14),
    ),
    (
        "postgres@localhost:PORT/NAME?hostaddr=127.0.0.1&sslmode=verify-full&sslrootcert=ca.pem&sslsni=0",
        Both(14),
    ),
    (
        "postgres@127.0.0.1:1,127.0.0.1:PORT/NAME?target_session_attrs=primary",
        Both(14),
    ),
    ("/NAME?user=postgres&host=SOCKETS&port=PORT&sslmode=require", Both(14)),
    ("127.0.0.1/other?user=postgres&port=PORT&dbname=NAME", Both(14)),
    (
        "postgres@127.0.0.1:PORT/NAME?gssencmode=disable&client_encoding=utf8&keepalives_count=3",
        Both(14),
    ),
    (
        "postgres@127.0.0.1:PORT/NAME?options=-c%20search_path%3Dpublic&application_name=a+b",
        Both(14),
    ),
    (
        "secret:hunter2%40%2F%27@localhost:PORT/NAME?sslmode=require&sslrootcert=ca.pem&channel_binding=require",
        Both(14),
    ),
    (
        "certified@localhost:PORT/NAME?sslmode=require&sslrootcert=ca.pem&sslcert=client.pem&sslkey=client.key",
        Both(14),
    ),
    (
        "certified@localhost:PORT/NAME?sslmode=require&sslrootcert=ca.pem",
        Neither("certificate"),
    ),
    ("secret:hunter2@localhost:PORT/NAME", Neither("password")),
    (
        "postgres@127.0.0.1:PORT/NAME?sslmode=verify-full&sslrootcert=ca.pem",
        Neither("sslmode=verify-ca"),
    ),
    (
        "postgres@127.0.0.1:PORT/NAME?sslmode=verify-ca&sslrootcert=stranger/ca.pem",
        Neither("add sslrootcert"),
    ),
    (
        "postgres@localhost:PORT/NAME?sslmode=verify-ca&sslrootcert=system",
        Neither("needs sslrootcert"),
    ),
    (
        "postgres@localhost:PORT/NAME?pool_size=5",
        Neither("the option pool_size"),
    ),
    (
        "postgres@127.0.0.1:PORT/NAME?sslmode=require&sslrootcert=ca.pem",
        OnlyPsql("sslmode=verify-ca"),
    ),
];

#[derive(Clone, Copy)]
enum Verdict {
    /// With the first version of PostgreSQL that knows the URL.
    Both(u32),
    /// These two with the reason that the relay gives.
    Neither(&'static str),
    OnlyPsql(&'static str),
}
use Verdict::{Both, Neither, OnlyPsql};

#[test]
fn the_relay_takes_the_urls_that_psql_takes() {
    let data = tempfile::tempdir().unwrap();
    let folder = data.path();
    let authority = Authority::new(folder);
    authority.issue("server", "localhost");
    authority.issue("client", "certified");
    Authority::new(&folder.join("stranger"));
    let postgres = start_with_tls(folder);
    let version: u32 = postgres.query("postgres", "SHOW server_version_num").parse().unwrap();
    for (url, verdict) in URLS {
        let url = format!("postgresql://{url}")
            .replace("PORT", &postgres.port.to_string())
            .replace("NAME", &database_of(folder))
            .replace("SOCKETS", postgres.folder().to_str().unwrap());
        let mut relay = command_with_data(folder, &[&format!("--database={url}")]);
        let mut psql = Command::new(program("psql"));
        psql.args(["-Xwq", "--command=SELECT", &url]);
        for command in [&mut relay, &mut psql] {
            command.current_dir(folder).env("SSL_CERT_FILE", "ca.pem");
        }
        println!("{url}");
        match verdict {
            // An older server cannot begin with TLS. The other options are the client's.
            Both(first) if version / 10_000 < first && url.contains("direct") => continue,
            Both(_) => drop(RelayProcess::spawn(&mut relay)),
            Neither(reason) | OnlyPsql(reason) => assert_fails(&mut relay, reason),
        }
        let is_taken = match verdict {
            Both(first) => version / 10_000 >= first,
            other => matches!(other, OnlyPsql(_)),
        };
        let output = psql.output().unwrap();
        assert_eq!(output.status.success(), is_taken, "{output:?}");
    }
    assert_eq!(tables_in_public(&data), "0");
}

#[tokio::test]
async fn a_pooler_in_session_mode_works() {
    for settings in ["", "ignore_startup_parameters = options"] {
        let data = tempfile::tempdir().unwrap();
        let pooler = Pooler::start(&format!("pool_mode = session\n{settings}"));
        let start = || RelayProcess::alone(data.path(), &[&pooler.argument(data.path())]);
        let relay = start();
        Mailbox::at(&relay, 1).await.put(1, None, &[]).await.unwrap();
        drop(relay);
        assert_eq!(Mailbox::at(&start(), 1).await.list().await, [1]);
        assert_eq!(tables_in_public(&data), "0");
    }
}

#[test]
fn a_pooler_without_sessions_is_refused_by_name() {
    for settings in [
        "pool_mode = transaction",
        "pool_mode = statement",
        "pool_mode = transaction\nserver_round_robin = 1",
    ] {
        let (data, pooler) = (tempfile::tempdir().unwrap(), Pooler::start(settings));
        // The second start finds the server's connections of the first.
        for _ in 0..2 {
            let mut relay = command_with_data(data.path(), &[&pooler.argument(data.path())]);
            assert_fails(&mut relay, "use its session mode");
        }
        assert_eq!(query(&data, "SELECT to_regnamespace('gossipstore')"), "");
    }
}

fn tables_in_public(data: &tempfile::TempDir) -> String {
    query(data, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'")
}

fn start_with_tls(data: &Path) -> Postgres {
    let mut postgres = Postgres::own_for(data);
    postgres.query(
        "postgres",
        "CREATE USER secret SUPERUSER PASSWORD 'hunter2@/'''; CREATE USER certified SUPERUSER",
    );
    postgres.query("postgres", "CHECKPOINT");
    postgres.kill();
    for name in ["ca.pem", "server.pem", "server.key"] {
        postgres.write_file(name, &fs::read_to_string(data.join(name)).unwrap());
    }
    let tls = "ssl = on\nssl_ca_file = 'ca.pem'\nssl_cert_file = 'server.pem'\nssl_key_file = 'server.key'";
    postgres.write_file("postgresql.auto.conf", tls);
    let access = "host all secret all scram-sha-256\nhostssl all certified all cert\nhost all postgres all trust\n\
        local all postgres trust";
    postgres.write_file("pg_hba.conf", access);
    postgres.start();
    postgres
}
