//! The command `gossipstore`: a member of a store for servers and scripts (`docs/command-line.md`).

// `terminal` prints all text.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod account;
mod arguments;
mod backup;
mod files;
mod invitation;
mod json;
mod member;
mod members;
mod output;
mod query;
mod rows;
mod stop_signal;
mod takedown;
mod terminal;
mod token;

use std::{error::Error, io, process::ExitCode};

use gossipstore_core::replica::{Key, Operation, Restored, Scan, Write};
use gossipstore_net::{Handle, NodeEvent, RestoreOptions, is_watched};

use crate::{
    arguments::{Arguments, Command, RowsCommand},
    backup::Backup,
    member::{Member, check_access, describe, summary},
    stop_signal::StopSignal,
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const EXIT_NO_VALUE: u8 = 1;
const EXIT_FAILED: u8 = 2;

const INTERRUPTED: &str = "interrupted";

fn main() -> ExitCode {
    let arguments = match Arguments::read() {
        Ok(arguments) => arguments,
        Err(message) => {
            message.lines().for_each(terminal::log);
            return EXIT_FAILED.into();
        }
    };
    let prints_list = arguments.command.prints_list();
    let outcome = tokio::runtime::Runtime::new().map_err(Into::into).and_then(|runtime| {
        let outcome = runtime.block_on(run(arguments));
        // A request to a relay that does not answer must not delay the exit. Each `Member` has
        // closed its file by now.
        runtime.shutdown_background();
        outcome
    });
    outcome.unwrap_or_else(|error| match error.downcast_ref::<io::Error>() {
        // The reader of the list has seen enough, as in `gossipstore watch | head`.
        Some(error) if prints_list && error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        _ => {
            terminal::warn(error);
            EXIT_FAILED.into()
        }
    })
}

async fn run(mut arguments: Arguments) -> Result<ExitCode> {
    match &mut arguments.command {
        Command::Replicate { .. } => {
            arguments.file.get_or_insert("gossipstore.redb".into());
        }
        Command::Set { json, .. } | Command::Rows(RowsCommand::Update { json, .. }) if json == "-" => {
            *json = io::read_to_string(io::stdin())?
        }
        _ => {}
    }
    if let Command::TakeDown { admin_secret, .. } = &arguments.command {
        return takedown::run(&invitation::read_stdin()?, admin_secret, &arguments)
            .await
            .map(|()| ExitCode::SUCCESS);
    }
    let invitation = match arguments.command {
        Command::ReplicateAccount(_) => None,
        _ => invitation::read(&arguments.command)?,
    };
    // From here on a signal does not kill the process, which would leave its files open.
    let mut stop = StopSignal::listen()?;
    if let Command::ReplicateAccount(account) = &arguments.command {
        let opened = stop.unless_raised(account::Device::open(&arguments, account)).await;
        let mut device = opened.ok_or(INTERRUPTED)??;
        let outcome = stop.unless_raised(device.run(account)).await;
        let closed = device.close().await;
        match outcome {
            Some(outcome) => outcome?,
            None if account.fill_mailboxes => return Err(INTERRUPTED.into()),
            None => {}
        }
        return closed.map(|()| ExitCode::SUCCESS);
    }
    let member = Member::open(&arguments, invitation).await?;
    let runs_until_signal = matches!(arguments.command, Command::Replicate { .. } | Command::Watch { .. });
    let outcome = stop.unless_raised(execute(arguments.command, &member)).await;
    let closed = member.close().await;
    let code = match outcome {
        Some(outcome) => outcome?,
        None if runs_until_signal => ExitCode::SUCCESS,
        None => return Err(INTERRUPTED.into()),
    };
    closed.map(|()| code)
}

async fn execute(command: Command, member: &Member) -> Result<ExitCode> {
    let store = &member.store;
    match command {
        Command::Replicate { .. } => match report_status(store).await? {},
        Command::ReplicateAccount(_) | Command::TakeDown { .. } => unreachable!("it opens no single member"),
        Command::Join { .. } => {
            member.sync_log().await?;
            if let Some(refusal) = store.status().invitation_refused {
                return Err(describe(refusal).into());
            }
            terminal::print(store.membership().to_text())?;
        }
        Command::FillMailboxes => member.fill_mailboxes(None).await?,
        Command::Members(command) => members::execute(command, member).await?,
        Command::Get { key } => {
            member.sync().await?;
            let Some(value) = store.get(&key).await? else {
                return Ok(EXIT_NO_VALUE.into());
            };
            terminal::print(json::decode(&value))?;
        }
        Command::Set { key, json, expiry } => {
            let value = json::parse(&json).and_then(|value| json::encode(&value));
            let value = value.map_err(|error| format!("the value is refused: {error}. Write a text as '\"milk\"'"))?;
            let put = Write::Put {
                key: key.into(),
                value: value.into(),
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
            match watch(store, &prefix).await? {}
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
            member.warn_of_unread_mailboxes().await?;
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
                ..RestoreOptions::default()
            };
            let Restored {
                written,
                deleted,
                edited,
            } = store.restore(backup.snapshot()?, options).await?;
            backup.add_files(store).await?;
            terminal::print(serde_json::json!({ "written": written, "deleted": deleted, "unreverted": edited.len() }))?;
            member.sync_after_write().await?;
        }
        Command::Status => {
            let synced = member.sync().await;
            terminal::print(serde_json::to_string_pretty(&store.status())?)?;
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

/// Prints the entries under a prefix, and then their changes. It ends only with an error.
async fn watch(store: &Handle, prefix: &str) -> Result<!> {
    let mut events = store.events();
    print_entries(store, keys_under(store, prefix)).await?;
    loop {
        if let NodeEvent::Changed { changes, .. } = events.next().await? {
            let keys = changes.into_iter().map(|change| change.key);
            print_entries(store, keys.filter(|key| is_watched(&[prefix.into()], key)).collect()).await?;
        } else {
            check_access(&store.status())?;
        }
    }
}

fn keys_under(store: &Handle, prefix: &str) -> Vec<Key> {
    let scan = Scan {
        prefix,
        ..Scan::default()
    };
    store.read(|replica| replica.scan(&scan).map(|item| item.key.into()).collect())
}

async fn print_entries(store: &Handle, keys: Vec<Key>) -> Result<()> {
    for key in keys {
        let mut line = serde_json::json!({ "key": &*key });
        if let Some(value) = store.get(&key).await? {
            line["value"] = json::decode(&value);
        }
        terminal::print(line)?;
    }
    Ok(())
}

/// Prints a line whenever connections or problems change. It ends only with an error.
async fn report_status(store: &Handle) -> Result<!> {
    let mut events = store.events();
    let mut last = String::new();
    loop {
        let status = store.status();
        check_access(&status)?;
        let line = summary(&status);
        if line != last {
            terminal::log(format!("{} keys; {line}", store.read(|replica| replica.store().len())));
            last = line;
        }
        if let NodeEvent::SiblingsDropped { key, values } = events.next().await? {
            terminal::log(format!(
                "{key:?} had too many concurrent values; the oldest {values} were dropped"
            ));
        }
    }
}
