//! The command `gossipstore`: a member of a store for servers and scripts (`docs/command-line.md`).

mod account;
mod arguments;
mod backup;
mod files;
mod json;
mod member;
mod members;
mod output;
mod rows;
mod token;

use std::{
    error::Error,
    io::{self, Write as _},
    process::ExitCode,
};

use clap::Parser as _;
use futures::StreamExt as _;
use gossipstore_core::replica::{Key, Operation, Restored, Scan, Write};
use gossipstore_net::{Handle, NodeEvent, RestoreOptions, is_watched};

use crate::{
    arguments::{Arguments, Command, RowsCommand},
    backup::Backup,
    member::{Member, describe, summary},
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const EXIT_NO_VALUE: u8 = 1;
const EXIT_FAILED: u8 = 2;

fn main() -> ExitCode {
    let outcome = tokio::runtime::Runtime::new().map_err(Into::into).and_then(|runtime| {
        let outcome = runtime.block_on(run(Arguments::parse()));
        // A request to a relay that does not answer must not delay the exit.
        runtime.shutdown_background();
        outcome
    });
    outcome.unwrap_or_else(|error| match error.downcast_ref::<io::Error>() {
        // The reader of the output has seen enough, as in `gossipstore watch | head`.
        Some(error) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        _ => {
            eprintln!("gossipstore: {error}");
            EXIT_FAILED.into()
        }
    })
}

async fn run(mut arguments: Arguments) -> Result<ExitCode> {
    match &mut arguments.command {
        Command::Replicate { link } => {
            arguments.invitation = link.take().or(arguments.invitation);
            arguments.file.get_or_insert("gossipstore.redb".into());
        }
        Command::Join { link } => arguments.invitation = link.take().or(arguments.invitation),
        Command::Set { json, .. } | Command::Rows(RowsCommand::Update { json, .. }) if json == "-" => {
            *json = io::read_to_string(io::stdin())?
        }
        _ => {}
    }
    if let Command::ReplicateAccount(account) = &arguments.command {
        let mut device = account::Device::open(&arguments, account).await?;
        let outcome = tokio::select! {
            biased;
            Ok(()) = stop_signal() => if account.fill_mailboxes { Err("interrupted".into()) } else { Ok(()) },
            outcome = device.run(account) => outcome,
        };
        device.close().await;
        return outcome.map(|()| ExitCode::SUCCESS);
    }
    let member = Member::open(&arguments).await?;
    let runs_until_signal = matches!(arguments.command, Command::Replicate { .. } | Command::Watch { .. });
    let outcome = tokio::select! {
        biased;
        Ok(()) = stop_signal() => if runs_until_signal { Ok(ExitCode::SUCCESS) } else { Err("interrupted".into()) },
        outcome = execute(arguments.command, &member) => outcome,
    };
    member.close().await;
    outcome
}

async fn execute(command: Command, member: &Member) -> Result<ExitCode> {
    let store = &member.store;
    match command {
        Command::Replicate { .. } => report_status(store).await,
        Command::ReplicateAccount(_) => unreachable!("it opens no single member"),
        Command::Join { .. } => {
            member.sync_log().await?;
            if let Some(refusal) = store.status().invitation_refused {
                return Err(describe(refusal).into());
            }
            writeln!(io::stdout(), "{}", store.membership().to_text())?;
        }
        Command::FillMailboxes => member.fill_mailboxes(None).await?,
        Command::Members(command) => members::execute(command, member).await?,
        Command::Get { key } => {
            member.sync().await?;
            let Some(value) = store.get(&key).await? else {
                return Ok(EXIT_NO_VALUE.into());
            };
            writeln!(io::stdout(), "{}", json::decode(&value))?;
        }
        Command::Set { key, json, expiry } => {
            let value = serde_json::from_str(&json)
                .map_err(|error| format!("the value is not JSON ({error}); write a text as '\"milk\"'"))?;
            let put = Write::Put {
                key: key.into(),
                value: json::encode(value).into(),
                context: None,
            };
            member.sync_before_write().await?;
            member.write(expiry.apply_to(Operation::Key(put))).await?;
        }
        Command::Delete { key } => {
            let delete = Write::Delete {
                key: key.into(),
                context: None,
            };
            member.sync_before_write().await?;
            member.write(Operation::Key(delete)).await?;
        }
        Command::Rows(command) => return rows::execute(command, member).await,
        Command::List { prefix } => {
            member.sync().await?;
            print_entries(store, keys_under(store, &prefix)).await?;
        }
        Command::Watch { prefix } => {
            member.sync().await?;
            watch(store, &prefix).await?;
        }
        Command::Files(command) => return files::execute(command, member).await,
        Command::Export {
            backup,
            no_files,
            skip_missing_files,
            allow_partial,
        } => {
            member.sync().await?;
            if member.is_blank() {
                return Err("no mailbox and no member has data of this store; no backup was written".into());
            }
            check_complete(store, allow_partial)?;
            backup::export(store, &backup, !no_files, skip_missing_files).await?;
        }
        Command::Import { backup } => {
            let mut backup = Backup::open(&backup)?;
            member.sync_before_write().await?;
            backup.add_files(store).await?;
            store.import(backup.snapshot()?).await?;
            backup.add_files(store).await?;
            member.sync_after_write().await?;
        }
        Command::Restore {
            backup,
            keep_new_keys,
            from_other_store,
            allow_partial,
        } => {
            let mut backup = Backup::open(&backup)?;
            member.sync_before_write().await?;
            check_complete(store, allow_partial)?;
            backup.add_files(store).await?;
            let options = RestoreOptions {
                keeps_new: keep_new_keys,
                accepts_other_store: from_other_store,
                began: None,
            };
            let Restored {
                written,
                deleted,
                edited,
            } = store.restore(backup.snapshot()?, options).await?;
            backup.add_files(store).await?;
            writeln!(
                io::stdout(),
                "{}",
                serde_json::json!({ "written": written, "deleted": deleted, "unreverted": edited.len() })
            )?;
            member.sync_after_write().await?;
        }
        Command::Status => {
            let synced = member.sync().await;
            writeln!(io::stdout(), "{}", serde_json::to_string_pretty(&store.status())?)?;
            synced?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn check_complete(store: &Handle, allows_partial: bool) -> Result<()> {
    let status = store.status();
    if (status.partial.is_some() || !status.arrived) && !allows_partial {
        return Err("the store has not arrived in full; try again later, or pass --allow-partial".into());
    }
    Ok(())
}

async fn watch(store: &Handle, prefix: &str) -> Result<()> {
    let mut events = store.events();
    print_entries(store, keys_under(store, prefix)).await?;
    while let Some(event) = events.next().await {
        if let NodeEvent::Changed { changes, .. } = event {
            let keys = changes.into_iter().map(|change| change.key);
            print_entries(store, keys.filter(|key| is_watched(&[prefix.into()], key)).collect()).await?;
        }
    }
    Ok(())
}

fn keys_under(store: &Handle, prefix: &str) -> Vec<Key> {
    let scan = Scan {
        prefix,
        ..Scan::default()
    };
    store.read(|replica| replica.scan(&scan).map(|item| item.key.clone()).collect())
}

async fn print_entries(store: &Handle, keys: Vec<Key>) -> Result<()> {
    for key in keys {
        let mut line = serde_json::json!({ "key": &*key });
        if let Some(value) = store.get(&key).await? {
            line["value"] = json::decode(&value);
        }
        writeln!(io::stdout(), "{line}")?;
    }
    Ok(())
}

/// Prints a line whenever connections or problems change.
async fn report_status(store: &Handle) {
    let mut events = store.events();
    let mut last = String::new();
    loop {
        let line = summary(&store.status());
        if line != last {
            eprintln!("{} keys; {line}", store.read(|replica| replica.store().len()));
            last = line;
        }
        match events.next().await {
            Some(NodeEvent::SiblingsDropped { key, values }) => {
                eprintln!("{key:?} had too many concurrent values; the oldest {values} were dropped");
            }
            Some(_) => {}
            None => return,
        }
    }
}

async fn stop_signal() -> io::Result<()> {
    #[cfg(unix)]
    {
        let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
        tokio::select! {
            interrupted = tokio::signal::ctrl_c() => interrupted,
            _ = terminate.recv() => Ok(()),
        }
    }
    #[cfg(not(unix))]
    tokio::signal::ctrl_c().await
}
