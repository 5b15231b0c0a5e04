//! The command `gossipstore-relay`: parses the options, starts the relay and stops it on a signal.

mod command;

use std::{
    io::{self, IsTerminal as _, Write as _},
    process::ExitCode,
};

use gossipstore_relay::Relay;
use libp2p::{Multiaddr, multiaddr::Protocol};
use tracing_subscriber::EnvFilter;

use crate::command::{
    arguments::{Arguments, LogFormat},
    options::{import_options, options, verify_options},
    sources,
    usage::usage,
};

/// Exit code of a failed start, the same as for usage errors.
const EXIT_NOT_STARTED: u8 = 2;

fn main() -> ExitCode {
    let arguments = match sources::read() {
        Ok(arguments) => arguments,
        Err(error) => return exit_with_error(&error),
    };
    log_to_stderr(&arguments);
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => return exit_with_error(&format!("cannot start the runtime: {error}")),
    };
    let outcome = if arguments.verify {
        runtime.block_on(verify(&arguments))
    } else if arguments.import {
        runtime.block_on(import(&arguments)).map(|()| ExitCode::SUCCESS)
    } else {
        runtime.block_on(serve(arguments)).map(|()| ExitCode::SUCCESS)
    };
    outcome.unwrap_or_else(|error| exit_with_error(&error))
}

/// Starts the relay, prints its addresses and serves until SIGINT or SIGTERM. Returns an error as a
/// single line of text.
async fn serve(arguments: Arguments) -> Result<(), String> {
    // Install the signal handlers before the addresses are printed: a script may send a signal as
    // soon as it has read them.
    let stop = stop_signal().map_err(|error| format!("cannot listen for signals: {error}"))?;
    let options = options(&arguments)?;
    // In a cluster, a circuit may need a connection to another process.
    let tunnels = arguments.database.as_ref().map_or(0, |_| options.limits.circuits);
    raise_file_limit(options.limits.files() + tunnels);
    let external = options.external.clone();
    let relay = Relay::start(options).await.map_err(|error| error.to_string())?;
    print_addresses(&relay, &external, arguments.quiet)
        .map_err(|error| format!("cannot print the addresses: {error}"))?;
    relay
        .run(async {
            stop.await;
            tracing::info!("stopping");
        })
        .await;
    Ok(())
}

async fn import(arguments: &Arguments) -> Result<(), String> {
    let (data, cluster, identity) = import_options(arguments)?;
    let count = Relay::import(&data, &cluster, &identity).await;
    let count = count.map_err(|error| error.to_string())?;
    writeln!(
        io::stdout(),
        "imported {count} mailboxes; start the processes of the cluster"
    )
    .map_err(|error| format!("cannot print the result: {error}"))
}

/// Prints a line for each mailbox that is not intact, and then the numbers.
async fn verify(arguments: &Arguments) -> Result<ExitCode, String> {
    let (storage, identity) = verify_options(arguments)?;
    let found = Relay::verify(&storage, &identity).await;
    let found = found.map_err(|error| error.to_string())?;
    let groups = [
        ("damaged", &found.damaged),
        ("replaced", &found.replaced),
        ("unreadable", &found.unreadable),
    ];
    let lines = groups.map(|(state, names)| String::from_iter(names.iter().map(|name| format!("{state} {name}\n"))));
    let counts = groups.map(|(state, names)| format!("{} {state}", names.len()));
    let (lines, counts) = (lines.concat(), counts.join(", "));
    writeln!(io::stdout(), "{lines}mailboxes: {} intact, {counts}", found.intact)
        .map_err(|error| format!("cannot print the result: {error}"))?;
    Ok(match found.damaged.is_empty() && found.unreadable.is_empty() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    })
}

#[cfg(unix)]
fn stop_signal() -> io::Result<impl Future<Output = Option<()>>> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            signal = interrupt.recv() => signal,
            signal = terminate.recv() => signal,
        }
    })
}

#[cfg(windows)]
fn stop_signal() -> io::Result<impl Future<Output = Option<()>>> {
    let mut interrupt = tokio::signal::windows::ctrl_c()?;
    Ok(async move { interrupt.recv().await })
}

/// Raises the limit of open files to `needed`, as far as the system allows. Without free file
/// descriptors no client can connect, regardless of the relay's own limits.
fn raise_file_limit(needed: usize) {
    let needed = needed as u64;
    match rlimit::increase_nofile_limit(needed) {
        Ok(allowed) if allowed < needed => tracing::warn!(
            "this process may open {allowed} files, but its limits need {needed}: raise the hard limit \
             (LimitNOFILE in systemd, --ulimit nofile in Docker), or lower --max-reservations"
        ),
        Ok(_) => {}
        Err(error) => tracing::warn!("cannot read the limit of open files: {error}"),
    }
}

/// Prints one line for each address: `listening on` for the addresses of this machine, `reachable
/// at` for the external ones. Then prints how to use the relay.
fn print_addresses(relay: &Relay, external: &[Multiaddr], is_quiet: bool) -> io::Result<()> {
    let mut out = io::stdout().lock();
    for address in relay.addresses() {
        writeln!(out, "listening on {address}")?;
    }
    for address in external {
        writeln!(
            out,
            "reachable at {}",
            address.clone().with(Protocol::P2p(relay.peer_id()))
        )?;
    }
    if let Some(usage) = usage(relay.public_address()).filter(|_| !is_quiet) {
        writeln!(out, "{usage}")?;
    }
    out.flush()
}

fn log_to_stderr(arguments: &Arguments) {
    let level = match (arguments.quiet, arguments.verbose) {
        (true, _) => "error",
        // The libraries warn for each stream that they refuse, so a client could flood the log.
        (_, 0) => "warn,libp2p=off,yamux=off,gossipstore_relay=info",
        (_, 1) => "info,gossipstore_relay=debug",
        _ => "debug,gossipstore_relay=trace",
    };
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(level));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(io::stderr)
        .with_target(false);
    match arguments.log_format {
        LogFormat::Text => log.with_ansi(io::stderr().is_terminal()).init(),
        LogFormat::Json => log.json().flatten_event(true).init(),
    }
}

fn exit_with_error(error: &str) -> ExitCode {
    // If standard error is closed, there is no other place to report to.
    let _ = writeln!(io::stderr(), "gossipstore-relay: {error}");
    ExitCode::from(EXIT_NOT_STARTED)
}
