//! Wrong clocks in a process and in the database.

use std::fs;

use super::{
    Postgres,
    parts::{eventually, with_clock},
    query,
    storage::assert_fails,
};
use crate::command::{
    RelayProcess,
    admission::{self, subjects, token},
    command_with_data,
    mailboxes::Mailbox,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_with_a_wrong_clock_serves_no_mailbox_until_that_is_corrected() {
    let data = tempfile::tempdir().unwrap();
    let clock = data.path().join("clock");
    let command = || {
        let mut command = command_with_data(data.path(), &[]);
        with_clock(&mut command, &clock).env("AWS_SKIP_SIGNATURE", "true");
        command
    };
    fs::write(&clock, "-60").unwrap();
    assert_fails(&mut command(), "seconds behind it");
    fs::write(&clock, "+0").unwrap();
    let relay = RelayProcess::spawn(&mut command());
    let mailbox = Mailbox::at(&relay, 1).await;
    fs::write(&clock, "+91d").unwrap();
    relay.until("/readyz", "its clock differs");
    assert_eq!(mailbox.put(1, None, &[]).await, Err(Some(503)));
    fs::write(&clock, "+0").unwrap();
    relay.until("/readyz", "200 OK");
    mailbox.put(1, None, &[]).await.unwrap();
    assert!(relay.stop("-TERM").1.contains("seconds ahead of it"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_clock_of_the_database_has_no_lasting_effect() {
    let data = tempfile::tempdir().unwrap();
    let postgres = Postgres::own_for(data.path());
    let relay = RelayProcess::alone(data.path(), &admission::ARGUMENTS);
    let mailbox = Mailbox::with_token(&relay, 1, Some(&token("ann"))).await.unwrap();
    eventually(|| query(&data, "SELECT count(*) FROM traffic") == "1");
    postgres.set_days_ahead(91);
    relay.until("/readyz", "its clock differs");
    // A process writes such times until its next heartbeat.
    query(
        &data,
        "UPDATE traffic SET full_at = now() + interval '1 second', counted_at = now();
        UPDATE mailboxes SET due = now(); UPDATE processes SET heartbeat = now();
        INSERT INTO garbage SELECT name, decode(repeat('0', 32), 'hex'), now() FROM mailboxes",
    );
    postgres.set_days_ahead(0);
    relay.until("/readyz", "200 OK");
    let ahead = "SELECT due FROM mailboxes UNION SELECT due FROM garbage UNION SELECT heartbeat FROM processes";
    let ahead = format!("SELECT count(*) FROM ({ahead}) AS times WHERE due > now() + interval '31 days'");
    assert_eq!(query(&data, &ahead), "0");
    mailbox.put(1, None, &[]).await.unwrap();
    eventually(|| query(&data, "SELECT full_at < now() + interval '1 hour' FROM traffic") == "t");
    assert!(subjects(&relay, "GET", "?subject=ann")[0]["trafficBytes"].as_u64() < Some(10_000_000));
    mailbox.put(2, None, &[]).await.unwrap();
}
