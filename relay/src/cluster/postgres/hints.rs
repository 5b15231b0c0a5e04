//! Sends the changes of mailboxes to all other processes, by NOTIFY.
//!
//! A transaction that notifies takes a lock of the whole server until its commit. So the changes
//! travel in batches, outside the transactions that make them. A process that is killed loses its
//! last batch. Devices then get that change by their slow poll.

use std::{fmt::Write as _, io, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream};
use tokio::{
    sync::oneshot,
    task::JoinSet,
    time::{Instant, sleep},
};
use tokio_postgres::{AsyncMessage, Client};

use super::database::{Database, RECONNECT_DELAY, TIMEOUT, unavailable, within};
use crate::mailboxes::{Change, Changes, seconds_now};

const SEND_INTERVAL: Duration = Duration::from_millis(100);

/// The usual time from a commit until all processes know of it.
const LAG: Duration = Duration::from_millis(150);

/// An idle connection is tried at this interval, because a dead one would miss changes in silence.
const PING_INTERVAL: Duration = Duration::from_secs(2);

/// A change is three numbers of 16 hexadecimal digits, and a payload has less than 8,000 bytes.
const CHANGE_DIGITS: usize = 48;
const CHANGES_PER_PAYLOAD: usize = 160;
const PAYLOADS_PER_BATCH_MAX: usize = 100;

/// Listens, and adds the task that sends and receives.
pub(super) async fn start(database: &Database, changes: Arc<Changes>, tasks: &mut JoinSet<()>) -> io::Result<()> {
    changes.share(LAG);
    let database = database.clone();
    let (listens, is_listening) = oneshot::channel();
    tasks.spawn(async move {
        let mut first = Some(listens);
        let mut batch = Vec::new();
        loop {
            let on_listening = || match first.take() {
                Some(first) => drop(first.send(Ok(()))),
                None => changes.on_gap(seconds_now()),
            };
            let Err(error) = exchange(&database, &changes, &mut batch, on_listening).await;
            match first.take() {
                Some(first) => return drop(first.send(Err(error))),
                None => tracing::debug!(%error, "the connection for hints is lost"),
            }
            sleep(RECONNECT_DELAY).await;
        }
    });
    is_listening.await.map_err(io::Error::other)?
}

/// Runs one connection until it fails. `batch` keeps the changes that it could not send.
async fn exchange(
    database: &Database,
    changes: &Changes,
    batch: &mut Vec<Change>,
    on_listening: impl FnOnce(),
) -> io::Result<!> {
    let (client, mut connection) = database.connect().await?;
    let receive = async {
        let mut messages = stream::poll_fn(|cx| connection.poll_message(cx));
        while let Some(Ok(message)) = messages.next().await {
            // This process gets its own changes, too. Those are never newer than what it has.
            if let AsyncMessage::Notification(notification) = message {
                changes.on_received(decode(notification.payload()), seconds_now());
            }
        }
        Err(unavailable("the connection is closed"))
    };
    let send = async {
        // A notification need not be durable.
        within(
            TIMEOUT,
            client.batch_execute("SET synchronous_commit = off; LISTEN gossipstore"),
        )
        .await?;
        on_listening();
        send_regularly(&client, changes, batch).await
    };
    tokio::select! {
        result = receive => result,
        result = send => result,
    }
}

async fn send_regularly(client: &Client, changes: &Changes, batch: &mut Vec<Change>) -> io::Result<!> {
    let notify = "SELECT pg_notify('gossipstore', payload) FROM unnest($1::text[]) AS payload";
    let notify = within(TIMEOUT, client.prepare(notify)).await?;
    let mut sent_at = Instant::now();
    loop {
        sleep(SEND_INTERVAL).await;
        batch.extend(changes.take_unsent(PAYLOADS_PER_BATCH_MAX * CHANGES_PER_PAYLOAD - batch.len()));
        if !batch.is_empty() || sent_at.elapsed() >= PING_INTERVAL {
            let payloads = Vec::from_iter(batch.chunks(CHANGES_PER_PAYLOAD).map(encode));
            within(TIMEOUT, client.execute(&notify, &[&payloads])).await?;
            batch.clear();
            sent_at = Instant::now();
        }
    }
}

fn encode(changes: &[Change]) -> String {
    let mut payload = String::new();
    for Change { tag, state, revision } in changes {
        // Writing to a string does not fail.
        let _ = write!(payload, "{tag:016x}{state:016x}{revision:016x}");
    }
    payload
}

fn decode(payload: &str) -> impl Iterator<Item = Change> {
    (0..payload.len() / CHANGE_DIGITS).filter_map(|at| {
        let number =
            |field: usize| u64::from_str_radix(payload.get(at * CHANGE_DIGITS + 16 * field..)?.get(..16)?, 16).ok();
        Some(Change {
            tag: number(0)?,
            state: number(1)?,
            revision: number(2)?,
        })
    })
}
