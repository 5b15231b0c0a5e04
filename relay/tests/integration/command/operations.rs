//! Configuration, logs, health checks and metrics.

use std::{fs, net::UdpSocket, process::Command, time::Duration};

use super::{EPHEMERAL, RelayProcess, assert_start_fails, command};

#[test]
fn flags_override_the_environment_and_both_the_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let options =
        "listen-ws = ['127.0.0.1:0']\nephemeral-identity = true\nno-stun = true\nverbose = 1\nmax-circuits = 5";
    fs::write(&file, format!("{options}\nexternal = 'wss://file'")).unwrap();
    let mut command = command(&["--config", file.path().to_str().unwrap()]);
    let hosts = |command: &mut _| {
        let (_, printed, _) = RelayProcess::spawn(command).stop_and_read("-TERM");
        let lines = printed
            .lines()
            .filter_map(|line| line.strip_prefix("reachable at /dns/")?.split('/').next());
        lines.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(hosts(&mut command), "file");
    assert_eq!(
        hosts(command.env("GOSSIPSTORE_RELAY_EXTERNAL", "wss://one,wss://two")),
        "one two"
    );
    assert_eq!(hosts(command.args(["--external", "wss://flag"])), "flag");
    fs::write(&file, format!("{options}\npublic-metrics = true")).unwrap();
    let relay = RelayProcess::spawn(command.env("GOSSIPSTORE_RELAY_PUBLIC_METRICS", "false"));
    assert!(
        relay
            .get("/metrics", "X-Forwarded-For: 203.0.113.9\r\n")
            .contains("403")
    );
}

#[test]
fn empty_variables_and_switches_that_are_off_count_as_not_set() {
    let mut command = command(&[
        "--listen-ws=127.0.0.1:0",
        "--ephemeral-identity",
        "--listen-stun=127.0.0.1:0",
    ]);
    for (name, value) in [
        ("NO_STUN", "false"),
        ("DOMAIN", ""),
        ("MAX_CIRCUITS", ""),
        ("QUIET", ""),
        ("NO_SUCH_OPTION", ""),
    ] {
        command.env(format!("GOSSIPSTORE_RELAY_{name}"), value);
    }
    assert_eq!(RelayProcess::spawn(&mut command).stop("-TERM").0, Some(0));
}

/// Returns a command with these variables, whose names lack the prefix.
fn command_with_variables(arguments: &[&str], variables: &[(&str, &str)]) -> Command {
    let mut command = command(arguments);
    for (name, value) in variables {
        command.env(format!("GOSSIPSTORE_RELAY_{name}"), value);
    }
    command
}

#[test]
fn refuses_unknown_variables_by_name() {
    let old_cluster = [
        ("STORAGE", "s3://bucket"),
        ("PEER", "127.0.0.1:9092"),
        ("CLUSTER_SECRET", "hidden"),
        ("LISTEN_CLUSTER", "127.0.0.1:0"),
    ];
    for (variables, names) in [
        (&[("MAX_CIRCUIT", "1")][..], "GOSSIPSTORE_RELAY_MAX_CIRCUIT"),
        (&[("PORT", "9091")], "GOSSIPSTORE_RELAY_PORT"),
        (&[("NAME", "relay")], "GOSSIPSTORE_RELAY_NAME"),
        (
            &old_cluster,
            "GOSSIPSTORE_RELAY_CLUSTER_SECRET, GOSSIPSTORE_RELAY_PEER, GOSSIPSTORE_RELAY_STORAGE",
        ),
    ] {
        // The start fails for this file, too, so that a missing check cannot make the test hang.
        let output = command_with_variables(&["--config=missing.toml"], variables)
            .output()
            .unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{log}");
        assert!(
            log.contains(&format!("no option for {names} in the environment")),
            "{log}"
        );
        assert!(log.contains("CHANGELOG.md") && !log.contains("hidden"), "{log}");
    }
}

#[test]
fn prints_its_help_despite_an_unknown_variable() {
    let output = command_with_variables(&["--help"], &[("STORAGE", "s3://bucket")])
        .output()
        .unwrap();
    assert!(output.status.success());
    assert!(String::from_utf8(output.stdout).unwrap().contains("--database"));
}

#[test]
fn starts_with_the_variables_that_kubernetes_and_docker_set_for_services() {
    let variables = [
        ("SERVICE_HOST", "127.0.0.1"),
        ("SERVICE_PORT", "9090"),
        ("SERVICE_PORT_WEB_SOCKET", "9090"),
        ("PORT", "tcp://127.0.0.1:9090"),
        ("PORT_9090_TCP", "tcp://127.0.0.1:9090"),
        ("PORT_9090_TCP_PROTO", "tcp"),
        ("PORT_9090_TCP_PORT", "9090"),
        ("PORT_3478_UDP_ADDR", "127.0.0.1"),
        ("METRICS_SERVICE_HOST", "127.0.0.1"),
        ("METRICS_PORT", "tcp://127.0.0.1:9100"),
        ("NAME", "/second/gossipstore-relay"),
        ("ENV_GOSSIPSTORE_RELAY_DATA", "/data"),
    ];
    let relay = RelayProcess::spawn(&mut command_with_variables(&EPHEMERAL, &variables));
    assert_eq!(relay.stop("-TERM").0, Some(0));
}

#[test]
fn reports_an_invalid_configuration_in_one_line() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("relay.toml");
    for (text, reason) in [
        ("max-circuit = 1", "no option `max-circuit`"),
        ("\ndomain = relay", "line 2"),
        ("max-circuits = 1.5", "whole number"),
        (
            "token-secret = 'the secret of the backend in this test'\ntoken-audience = 'relay'\nadmin-secret = 'short'",
            "openssl rand",
        ),
        (
            "domain = 'a.example'\ntls-cert = 'none.pem'\ntls-key = 'none.pem'",
            "none.pem",
        ),
    ] {
        fs::write(&file, text).unwrap();
        assert_start_fails(
            &[
                "-q",
                "--data",
                folder.path().to_str().unwrap(),
                "--config",
                file.to_str().unwrap(),
            ],
            reason,
        );
    }
}

#[test]
fn logs_json() {
    let (_, log) = RelayProcess::start(&["--log-format", "json"]).stop("-TERM");
    let lines: Vec<serde_json::Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(lines.last().unwrap()["message"], "stopping");
}

#[test]
fn a_draining_relay_is_healthy_but_not_ready() {
    let relay = RelayProcess::start(&["--drain-seconds", "600"]);
    assert!(relay.get("/readyz", "").starts_with("HTTP/1.1 200"));
    relay.signal("-TERM");
    relay.until("/readyz", "HTTP/1.1 503");
    assert!(relay.get("/healthz", "").starts_with("HTTP/1.1 200"));
}

#[test]
fn only_this_machine_reads_the_metrics_unless_they_are_public() {
    let through_proxy = |arguments| RelayProcess::start(arguments).get("/metrics", "X-Forwarded-For: 203.0.113.9\r\n");
    assert!(through_proxy(&[]).starts_with("HTTP/1.1 403"));
    assert!(through_proxy(&["--public-metrics"]).starts_with("HTTP/1.1 200"));
    let relay = RelayProcess::start(&[]);
    for header in [
        "X-Real-IP: 203.0.113.9",
        "Host: relay.example.org",
        "Origin: https://example.org",
    ] {
        assert!(
            relay
                .get("/metrics", &format!("{header}\r\n"))
                .starts_with("HTTP/1.1 403"),
            "{header}"
        );
    }
    let answer = relay.get("/metrics", "Host: [::1]:9091\r\n");
    assert!(answer.starts_with("HTTP/1.1 200") && !answer.contains("access-control-allow-origin"));
}

#[test]
fn answers_and_counts_stun_requests() {
    let client = UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let relay = RelayProcess::start(&["--listen-stun", &address.to_string()]);
    client.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
    for request in [&[0xff; 2_000][..], b"", b"\0\x01\0\0\x21\x12\xa4\x42transaction1"] {
        client.send_to(request, address).unwrap();
    }
    let mut response = [0; 100];
    assert_eq!(client.recv(&mut response).unwrap(), 32);
    assert_eq!(
        response[26..28],
        (client.local_addr().unwrap().port() ^ 0x2112).to_be_bytes()
    );
    relay.until("/metrics", "stun_requests_total 1\n");
}

#[test]
fn the_dashboard_shows_every_metric_and_the_alerts_use_no_others() {
    let dashboard = include_str!("../../../deploy/grafana.json");
    serde_json::from_str::<serde_json::Value>(dashboard).unwrap();
    let data = tempfile::tempdir().unwrap();
    // The address of a domain needs a known port.
    let free = std::net::TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    let relay = RelayProcess::spawn(
        command(&[
            "--domain=relay.test",
            "--acme-directory=https://127.0.0.1:1",
            "--no-stun",
        ])
        .arg(format!("--listen-ws={}", free.unwrap()))
        .arg("--data")
        .arg(data.path()),
    );
    relay.request("POST", "/mailbox", "");
    relay.until("/metrics", r#"disk_bytes{part="all"}"#);
    let metrics = relay.get("/metrics", "");
    let names = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    assert_eq!(
        names.filter(|name| !dashboard.contains(name)).collect::<Vec<_>>(),
        [""; 0]
    );
    for text in [dashboard, include_str!("../../../deploy/alerts.yml")] {
        let words = text.split(|char: char| !char.is_ascii_alphanumeric() && char != '_');
        for name in words.filter(|word| word.starts_with("gossipstore_relay_")) {
            let is_series = |line: &str| line.split([' ', '{']).next() == Some(name);
            assert!(metrics.lines().any(is_series), "{name} in {metrics}");
        }
    }
}
