//! Opens the store, and waits until others hold the same data.

use std::{cell::Cell, fs::File, io, path::Path, time::Duration};

use gossipstore_core::replica::{Operation, WriteBatch};
use gossipstore_net::{
    Access, Ended, Endpoints, FileLimit, FilesStatus, Handle, Invitation, InvitationRefusal, MailboxState,
    MailboxStatus, MemberRole, Membership, Network, OpenError, Options, PeerStatus, Status, StorageKind,
    mailbox::{Mailboxes, NativeHttpClient},
    storage::RedbStorage,
};

use crate::{
    Result,
    arguments::{Arguments, Command},
    terminal, token,
};

/// The store's name in its file. It is always the same, so that the file alone opens the store.
const STORE_NAME: &str = "store";

/// The time in which online members are usually linked.
const LINK_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// The usual time from the connection to a relay to the first link.
const DIAL_TIME: Duration = Duration::from_millis(500);

/// The longest wait for the last upload.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

const STRANDED: &str = "some writes are only in the uploads of a removed member; wait for a writer that has them, \
                        or let an admin run `accept-stranded-writes`";

/// An open store with a running node.
pub(crate) struct Member {
    pub(crate) store: Handle,
    mailboxes: Option<Mailboxes>,
    /// `None` if commands do not wait for others.
    timeout: Option<Duration>,
    _file: Option<OpenFile>,
    /// Takes back a reference whose only bytes would end with this process. `close` writes it,
    /// because every exit passes that.
    reversal: Cell<Option<Operation>>,
}

/// Closes the file on every way out, although tasks may still hold its storage.
struct OpenFile(RedbStorage);

impl Drop for OpenFile {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Member {
    pub(crate) async fn open(arguments: &Arguments, invitation: Option<Invitation>) -> Result<Self> {
        let file = arguments.file.as_deref();
        let has_joined = file.is_some_and(Path::exists);
        let key = arguments
            .key
            .as_deref()
            .map(|key| {
                Membership::from_text(key.trim()).ok_or("the key is damaged; copy the whole line that join has printed")
            })
            .transpose()?;
        let is_kept = file.is_some() || key.is_some() || matches!(arguments.command, Command::Join { .. });
        let mut options = match invitation {
            Some(invitation) if key.as_ref().is_some_and(|key| !key.matches(&invitation)) => return Err("the key and the invitation are for different stores; unset one".into()),
            Some(invitation) if is_kept || invitation.ticket.is_public => Options::join(invitation),
            // Each call would be one more member.
            Some(_) => return Err("an invitation is used once: run `gossipstore join` and set GOSSIPSTORE_KEY to what it prints, or give a --file".into()),
            None if has_joined || key.is_some() => Options::default(),
            None => return Err("no store is named; set GOSSIPSTORE_INVITATION to a link, or GOSSIPSTORE_KEY to what `gossipstore join` has printed".into()),
        };
        options.member_name.clone_from(&arguments.name);
        options.relays = key.as_ref().map(|key| key.relays.clone());
        options.membership = key;
        if matches!(arguments.command, Command::Replicate { .. }) {
            options.files = FileLimit::All;
        }
        if !arguments.relay.is_empty() {
            options.relays = None;
        }
        Self::start(options, file, arguments, &Endpoints::default()).await
    }

    /// Opens a store in a file or in memory. Unless `options` name relays, it takes those of the
    /// arguments. The token is shown to no others.
    pub(crate) async fn start(
        mut options: Options,
        file: Option<&Path>,
        arguments: &Arguments,
        endpoints: &Endpoints,
    ) -> Result<Self> {
        let has_joined = file.is_some_and(Path::exists);
        options.name = STORE_NAME.into();
        if !arguments.relay.is_empty() {
            options.relays.get_or_insert_with(|| arguments.relay.clone());
        }
        let is_trusted = options
            .relays
            .iter()
            .flatten()
            .all(|relay| arguments.relay.contains(relay));
        let token = token::read(arguments)?.filter(|_| is_trusted);
        options.needs_token = token.is_some();
        let mut open_file = None;
        let (node, store) = match file {
            Some(file) => {
                open_private_file(file).map_err(|error| format!("cannot open {}: {error}", file.display()))?;
                let OpenFile(storage) = open_file.insert(OpenFile(RedbStorage::open(file)?));
                let opened = gossipstore_net::open_stored(options, storage.clone()).await;
                if opened.is_err() && !has_joined {
                    // The next start would take the empty file for a new store.
                    storage.close();
                    std::fs::remove_file(file)?;
                }
                opened.map_err(|error| match error {
                    OpenError::NameTaken { .. } => {
                        format!(
                            "{} holds another store or member; choose another --file",
                            file.display()
                        )
                    }
                    error => error.to_string(),
                })?
            }
            None if arguments.no_wait => return Err("--no-wait needs a --file with the data".into()),
            None => gossipstore_net::open(options)?,
        };
        tokio::spawn(node.sharing(endpoints).run());
        if let Some(token) = token {
            token::supply(&store, token, arguments.token_file.clone());
        }
        let mailboxes = (!arguments.no_mailbox).then(|| store.mailboxes(NativeHttpClient::default()));
        if let Some(mailboxes) = mailboxes.clone() {
            tokio::spawn(mailboxes.run());
        }
        let timeout = (!arguments.no_wait).then(|| Duration::from_secs(arguments.timeout.into()));
        Ok(Self {
            store,
            mailboxes,
            timeout,
            _file: open_file,
            reversal: Cell::default(),
        })
    }

    /// Syncs, because a write replaces only the values that this replica has seen.
    pub(crate) async fn sync_before_write(&self) -> Result<()> {
        Ok(self
            .sync()
            .await
            .map_err(|error| format!("nothing was written; {error}"))?)
    }

    /// Writes, and waits until others have the write.
    pub(crate) async fn write(&self, operation: Operation) -> Result<()> {
        self.store.write(WriteBatch::atomic([operation])).await?;
        self.sync_after_write().await
    }

    /// Like [`Self::write`], for a reference to a new file. If its only bytes would end with this
    /// process, the former value is put back.
    pub(crate) async fn write_file(&self, operation: Operation) -> Result<()> {
        let batch = WriteBatch {
            is_undoable: true,
            ..WriteBatch::atomic([operation])
        };
        let record = self.store.write(batch).await?.undo_record;
        let reversal = record.map(|record| Operation::Undo(vec![record]));
        let is_in_memory = self.store.status().storage.kind == StorageKind::Memory;
        self.reversal.set(reversal.filter(|_| is_in_memory));
        self.sync_after_write().await?;
        self.reversal.set(None);
        Ok(())
    }

    /// Waits until others have all writes and files. The timeout begins anew with each file.
    pub(crate) async fn sync_after_write(&self) -> Result<()> {
        let unsent = |error| format!("the write may not have reached others; {error}");
        self.sync().await.map_err(unsent)?;
        if self.timeout.is_some() {
            // After a timeout, the members get the write when they next poll the mailbox.
            let _ = tokio::time::timeout(LINK_GRACE_PERIOD, self.sync_with_online_members()).await;
        }
        while let (Some(timeout), files @ FilesStatus { pending: 1.., .. }) = (self.timeout, self.store.status().files)
        {
            // Uploads get a second for each 100 KB, and have timeouts of their own.
            let has_problem = files.problem.is_some();
            let timeout = timeout + Duration::from_secs(if has_problem { 0 } else { files.pending_bytes / 100_000 });
            let has_changed = |status: &Status| {
                status.files.pending < files.pending || status.files.problem.is_some() && !has_problem
            };
            let late = |_| {
                let summary = summary(&self.store.status());
                format!("{} files have no copy elsewhere: {summary}", files.pending)
            };
            tokio::time::timeout(timeout, self.wait_until(has_changed))
                .await
                .map_err(late)??;
        }
        Ok(())
    }

    /// Returns whether this replica knows of no write at all.
    pub(crate) fn is_blank(&self) -> bool {
        self.store.read(|replica| replica.vector().is_empty())
    }

    /// Closes the store. Uploads first, because the source of the writes may leave soon. Fails
    /// if its file lacks changes.
    pub(crate) async fn close(self) -> Result<()> {
        if let Some(reversal) = self.reversal.take() {
            match self.write(reversal).await {
                Ok(()) => terminal::warn("the former value stays"),
                Err(error) => terminal::warn(format!("the former value may be lost; {error}")),
            }
        }
        for mailbox in self.store.status().mailboxes {
            if mailbox.has_stranded_writes {
                terminal::warn(format!("{}: {STRANDED}", mailbox.relay));
            }
        }
        if let Some(mailboxes) = self
            .mailboxes
            .filter(|_| self.timeout.is_some() && self.store.status().pending > 0)
        {
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, mailboxes.flush()).await;
        }
        self.store.close().await;
        let problem = self.store.status().storage.problem;
        problem.map_or(Ok(()), |problem| {
            Err(format!("the file lacks the last changes: {problem}").into())
        })
    }

    /// Waits for the online members. The mailbox is often faster than the links to them.
    async fn sync_with_online_members(&self) -> std::result::Result<(), Ended> {
        self.wait_until(|status| status.network != Network::Connecting).await?;
        let linked = self.wait_until(|status| !status.peers.is_empty());
        match tokio::time::timeout(DIAL_TIME, linked).await {
            Ok(_) => {
                self.wait_until(|status| status.peers.iter().all(|peer| peer.in_sync))
                    .await
            }
            Err(_) => Ok(()),
        }
    }

    async fn wait_until(&self, condition: impl Fn(&Status) -> bool) -> std::result::Result<(), Ended> {
        let mut events = self.store.events();
        while !condition(&self.store.status()) {
            events.next().await?;
        }
        Ok(())
    }

    /// Waits for all mailboxes, and names those that cannot be read. They may have newer writes.
    pub(crate) async fn warn_of_unread_mailboxes(&self) -> Result<()> {
        let Some(timeout) = self.timeout else { return Ok(()) };
        let is_reading = |mailbox: &MailboxStatus| mailbox.state == MailboxState::Reading;
        let read = self.wait_until(|status| !status.mailboxes.iter().any(is_reading));
        // After a timeout, the mailbox is named below.
        tokio::time::timeout(timeout, read).await.unwrap_or(Ok(()))?;
        for mailbox in self.store.status().mailboxes {
            if is_reading(&mailbox) || mailbox.error.is_some() {
                let reason = mailbox.error.as_deref().unwrap_or("it does not answer");
                terminal::warn(format!(
                    "the backup lacks any writes that only {} has: {reason}",
                    mailbox.relay
                ));
            }
        }
        Ok(())
    }

    /// Waits until a writer holds the same data, or a mailbox if no writer is linked.
    pub(crate) async fn sync(&self) -> Result<()> {
        let Some(timeout) = self.timeout else { return Ok(()) };
        if self.store.status().relays.is_empty() {
            return Err("the invitation names no relay; give one with --relay".into());
        }
        let with_mailbox = async {
            if let Some(mailboxes) = &self.mailboxes {
                mailboxes.flush().await;
            }
            // An empty mailbox may be new, while a member with the data is being dialled.
            if self.is_blank() {
                tokio::time::sleep(LINK_GRACE_PERIOD.min(timeout / 2)).await;
            }
            self.wait_until(is_saved).await
        };
        let synced = async {
            tokio::select! {
                saved = with_mailbox => saved,
                synced = self.wait_until(|status| is_synced_with_writer(status) || shut_out(status).is_some()) => synced,
            }
        };
        tokio::time::timeout(timeout, synced).await.map_err(|_| {
            format!(
                "not in sync after {} s (--timeout): {}",
                timeout.as_secs(),
                summary(&self.store.status())
            )
        })??;
        shut_out(&self.store.status()).map_or(Ok(()), |reason| Err(reason.into()))
    }

    /// Completes the copies at `relays`, by default at all. Each request has a timeout of its own.
    pub(crate) async fn fill_mailboxes(&self, relays: Option<Vec<String>>) -> Result<()> {
        let mailboxes = self
            .mailboxes
            .as_ref()
            .ok_or("--no-mailbox leaves no mailbox to fill")?;
        mailboxes.fill(relays).await?;
        let status = self.store.status();
        let missing = status.mailboxes.iter().map(|mailbox| mailbox.missing_files).min();
        if let Some(count @ 1..) = missing {
            terminal::warn(format!(
                "files that no relay has, because their writer has not uploaded them: {count}"
            ));
        }
        Ok(())
    }

    /// Waits until a relay or a writer knows that this member has left.
    pub(crate) async fn sync_leave(&self) -> Result<()> {
        let Some(timeout) = self.timeout else { return Ok(()) };
        let late = |_| {
            format!(
                "the change has not reached all others: {}",
                summary(&self.store.status())
            )
        };
        let told = self.wait_until(|status| status.pending == 0);
        Ok(tokio::time::timeout(timeout, told).await.map_err(late)??)
    }

    /// Syncs, and waits until the mailboxes have the membership log, too. Newcomers and removed
    /// members go there.
    pub(crate) async fn sync_log(&self) -> Result<()> {
        self.sync().await?;
        if let Some((mailboxes, timeout)) = self.mailboxes.as_ref().zip(self.timeout) {
            // A writer has the log by now, and will bring it there.
            let _ = tokio::time::timeout(timeout, mailboxes.flush()).await;
        }
        Ok(())
    }
}

/// Describes the connections and all problems in one line.
pub(crate) fn summary(status: &Status) -> String {
    let relays = status.relays.iter().map(|relay| {
        let mailbox = status.mailboxes.iter().find(|mailbox| mailbox.relay == relay.address);
        let error = relay.error.clone().or_else(|| mailbox?.error.clone());
        let error = error.or_else(|| mailbox?.has_stranded_writes.then(|| STRANDED.into()));
        format!(
            "{}: {}",
            relay.address,
            error.unwrap_or_else(|| format!("{:?}", relay.state).to_lowercase())
        )
    });
    let members = format!("other members online: {}", status.peers.len());
    Vec::from_iter(
        [members]
            .into_iter()
            .chain(shut_out(status).map(Into::into))
            .chain(relays)
            .chain(status.storage.problem.clone())
            .chain(status.files.problem.clone()),
    )
    .join("; ")
}

/// Opens a file for writing. If it is new, only its owner can read it.
fn open_private_file(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.create(true).write(true).truncate(false).open(path)
}

/// Returns whether a writer holds the same data. One in memory cannot stand in for a mailbox.
fn is_synced_with_writer(status: &Status) -> bool {
    let needs_copy = !status.mailboxes.is_empty() && status.pending > status.files.pending;
    writers(status).any(|peer| peer.in_sync && !(needs_copy && peer.in_memory))
}

/// Returns whether a mailbox has all writes. Files have a wait of their own.
fn is_saved(status: &Status) -> bool {
    writers(status).next().is_none()
        && status
            .mailboxes
            .iter()
            .any(|mailbox| mailbox.state == MailboxState::Saved || mailbox.missing_files > 0)
}

/// Fails if nobody exchanges data with this member any more. One that waits for an admin may still
/// be accepted.
pub(crate) fn check_access(status: &Status) -> Result<()> {
    let reason = shut_out(status).filter(|_| status.access != Access::Waiting);
    reason.map_or(Ok(()), |reason| Err(reason.into()))
}

/// Returns why nobody exchanges data with this member.
fn shut_out(status: &Status) -> Option<&'static str> {
    let is_reading = status
        .mailboxes
        .iter()
        .any(|mailbox| mailbox.state == MailboxState::Reading);
    match status.access {
        // The first contact may show that the member is back, by an invitation on another device.
        Access::Removed | Access::Waiting if is_reading || status.network == Network::Connecting => None,
        Access::Removed => Some("this member was removed; ask an admin for a new invitation"),
        Access::SignedOut => Some("another device of the account has signed this one out; sign in again"),
        Access::Left => Some("this member has left; ask an admin for a new invitation"),
        Access::Waiting => Some(
            status
                .invitation_refused
                .map_or("an admin has yet to accept this member", describe),
        ),
        Access::Refused => status.invitation_refused.map(describe),
        _ => None,
    }
}

pub(crate) fn describe(refusal: InvitationRefusal) -> &'static str {
    match refusal {
        InvitationRefusal::Expired => "the invitation has expired; ask an admin for a new one",
        InvitationRefusal::UsedUp => "the invitation was used as often as it allows; ask an admin for a new one",
        InvitationRefusal::Revoked => "the invitation was revoked; ask an admin for a new one",
        InvitationRefusal::TooManyMembers => "the store has as many members as it may; ask an admin for a public link",
    }
}

fn writers(status: &Status) -> impl Iterator<Item = &PeerStatus> {
    status.peers.iter().filter(|peer| peer.role >= MemberRole::Writer)
}
