//! An always-on device of an account, which replicates all its stores.

mod watch;

use std::{collections::BTreeMap, fs::DirBuilder, path::Path, time::Duration};

use bip39::{Language, Mnemonic};
use data_encoding::HEXLOWER_PERMISSIVE;
use futures::future::{OptionFuture, join_all};
use gossipstore_net::{
    Access, AccountStore, Ended, Endpoints, FileLimit, FirstSignIn, MemberError, NodeEvent, Options, Root, Secret, Slot,
};
use tokio::{
    task::JoinHandle,
    time::{Instant, interval_at},
};

use self::watch::watch;
use crate::{
    Result,
    arguments::{AccountArguments, Arguments},
    member::Member,
    terminal,
};

/// The file of the account's own store.
const ACCOUNT_FILE: &str = "account.redb";

/// The most stores that are kept open. A thief can add thousands to the list.
const STORES_MAX: usize = 1_000;

/// How often the stores that are not running are opened again.
const REOPEN_INTERVAL: Duration = Duration::from_secs(5);

/// The account's own store, and those that it lists.
pub(crate) struct Device<'a> {
    arguments: &'a Arguments,
    directory: &'a Path,
    endpoints: Endpoints,
    own: Member,
    stores: BTreeMap<Slot, Replica>,
}

/// A listed store on this device.
struct Replica {
    listed: AccountStore,
    /// The store and the task that reports on it, or the reason why it has not opened.
    open: std::result::Result<(Member, JoinHandle<Ended>), String>,
}

impl<'a> Device<'a> {
    /// Opens the account in a directory. With a phrase or a secret, it signs in first.
    pub(crate) async fn open(arguments: &'a Arguments, account: &'a AccountArguments) -> Result<Self> {
        let (root, file) = (read_root(account)?, account.directory.join(ACCOUNT_FILE));
        let endpoints = Endpoints::default();
        let is_first = !file.exists();
        let mut options = Options::default();
        if let Some(root) = &root {
            if arguments.relay.is_empty() {
                return Err("signing in needs the relays of the account; name them with --relay".into());
            }
            // A stranger leaves nothing at the relays, and any secret makes one.
            options.membership = Some(root.stranger(Secret::from_name("stranger")));
            let stranger = Member::start(options.clone(), None, arguments, &endpoints).await?;
            let found = stranger.store.account().find(root, false).await;
            stranger.store.close().await;
            options.membership = Some(found?);
        } else if is_first {
            return Err("this directory is not signed in; set GOSSIPSTORE_PHRASE for the first start".into());
        }
        create_private_directory(&account.directory)?;
        let own = Member::start(options, Some(&file), arguments, &endpoints).await?;
        if let Some(root) = &root {
            let signed_in = match is_first {
                true => own.store.account().sign_in_first(FirstSignIn::Root(root)).await,
                false => own.store.account().sign_in(root).await,
            };
            if let Err(error) = signed_in {
                own.store.close().await;
                drop(own);
                // The next start would take the file for a device that is signed in.
                is_first.then(|| std::fs::remove_file(&file)).transpose()?;
                return Err(error.into());
            }
            terminal::log("signed in; start without the phrase from now on, so that this machine can be signed out");
        }
        Ok(Self {
            arguments,
            directory: &account.directory,
            endpoints,
            own,
            stores: BTreeMap::new(),
        })
    }

    pub(crate) async fn run(&mut self, account: &AccountArguments) -> Result<()> {
        match account.fill_mailboxes {
            true => self.fill_mailboxes().await,
            false => match self.replicate().await? {},
        }
    }

    /// Fails if a file lacks changes.
    pub(crate) async fn close(self) -> Result<()> {
        let closed = join_all(self.stores.into_values().map(Replica::close)).await;
        self.own.close().await?;
        closed.into_iter().collect()
    }

    /// Opens each store that the account lists, now or later. Fails when it is signed out.
    async fn replicate(&mut self) -> Result<!> {
        let mut events = self.own.store.events();
        loop {
            self.follow_list().await?;
            let mut retries = interval_at(Instant::now() + REOPEN_INTERVAL, REOPEN_INTERVAL);
            loop {
                tokio::select! {
                    event = events.next() => if is_news(&event?) { break },
                    _ = retries.tick() => if !self.stores.values().all(Replica::is_running) { break },
                }
            }
        }
    }

    /// Gives each relay of the account all stores that are at one of them.
    async fn fill_mailboxes(&mut self) -> Result<()> {
        self.own.fill_mailboxes(None).await?;
        let mut failed = self.follow_list().await?;
        let relays = self.own.store.membership().relays;
        for Replica { listed, open } in self.stores.values() {
            if !listed.relays.iter().any(|relay| relays.contains(relay)) {
                terminal::log(format!("skipped {:?}, which stays at {:?}", listed.name, listed.relays));
                continue;
            }
            let filled = match open {
                Ok((member, _)) => match member.fill_mailboxes(Some(relays.clone())).await {
                    // Its data is no longer the person's to keep.
                    Err(_) if matches!(member.store.status().access, Access::Left | Access::Removed) => continue,
                    filled => filled,
                },
                Err(_) => Err("it cannot be opened".into()),
            };
            match filled {
                Ok(()) => terminal::log(format!("copied {:?}", listed.name)),
                Err(error) => {
                    terminal::warn(format!("{:?} is not copied: {error}", listed.name));
                    failed += 1;
                }
            }
        }
        // The list has recorded the new relays of the stores meanwhile.
        self.own.fill_mailboxes(None).await?;
        match failed {
            0 => Ok(()),
            _ => Err(format!("stores that are not copied: {failed}").into()),
        }
    }

    /// Opens the listed stores, and gives them their keys and relays. Returns the number of stores
    /// beyond the limit.
    async fn follow_list(&mut self) -> Result<usize> {
        if self.own.store.status().access == Access::SignedOut {
            return Err(MemberError::SignedOut.into());
        }
        let mut stores = self.own.store.account().list().await.stores;
        let left_out = stores.drain(stores.len().min(STORES_MAX)..).count();
        if left_out > 0 && self.stores.len() < STORES_MAX {
            terminal::warn(format!("stores after the first {STORES_MAX} are left out"));
        }
        for listed in stores {
            match self.stores.remove(&listed.slot) {
                // A store has one set of relays while it is open.
                Some(present)
                    if present.is_running()
                        && listed.relays.iter().all(|relay| present.listed.relays.contains(relay)) =>
                {
                    if let Ok((member, _)) = &present.open {
                        member.store.members().use_keys(&listed.membership)?;
                    }
                    self.stores.insert(listed.slot, present);
                }
                former => {
                    let reported = former.as_ref().and_then(|former| former.open.as_ref().err().cloned());
                    // The new opening fetches what the file lacks.
                    let _ = OptionFuture::from(former.map(Replica::close)).await;
                    let replica = self.open_store(listed).await;
                    if let Err(error) = &replica.open
                        && reported.as_ref() != Some(error)
                    {
                        terminal::warn(format!("{:?} is left out until it opens: {error}", replica.listed.name));
                    }
                    self.stores.insert(replica.listed.slot, replica);
                }
            }
        }
        Ok(left_out)
    }

    async fn open_store(&self, listed: AccountStore) -> Replica {
        let options = Options {
            relays: Some(listed.relays.clone()),
            membership: Some(listed.membership.clone()),
            files: FileLimit::All,
            ..Options::default()
        };
        let file = self.directory.join(format!("{}.redb", listed.slot));
        let opened = Member::start(options, Some(&file), self.arguments, &self.endpoints).await;
        let open = opened.map_err(|error| error.to_string()).map(|member| {
            let task = tokio::spawn(watch(self.own.store.account(), listed.clone(), member.store.clone()));
            (member, task)
        });
        Replica { listed, open }
    }
}

impl Replica {
    fn is_running(&self) -> bool {
        self.open.as_ref().is_ok_and(|(_, task)| !task.is_finished())
    }

    async fn close(self) -> Result<()> {
        let Ok((member, task)) = self.open else { return Ok(()) };
        task.abort();
        member.close().await
    }
}

fn is_news(event: &NodeEvent) -> bool {
    matches!(event, NodeEvent::Changed { .. } | NodeEvent::MembersChanged)
}

fn read_root(account: &AccountArguments) -> Result<Option<Root>> {
    if let Some(secret) = &account.secret {
        let bytes = HEXLOWER_PERMISSIVE.decode(secret.trim().as_bytes()).ok();
        let bytes = bytes.filter(|bytes| bytes.len() == 32);
        return Ok(Some(Root::new(
            &bytes.ok_or("the secret must be 64 hexadecimal digits")?,
        )));
    }
    let Some(phrase) = account.phrase.as_ref().map(|phrase| phrase.to_lowercase()) else {
        return Ok(None);
    };
    let mnemonic = Mnemonic::parse_in_normalized(Language::English, &phrase).ok();
    let mnemonic = mnemonic.filter(|mnemonic| mnemonic.word_count() == 12);
    let (entropy, length) = mnemonic
        .ok_or("the phrase is not valid; check its twelve words, and their order")?
        .to_entropy_array();
    Ok(Some(Root::new(&entropy[..length])))
}

fn create_private_directory(path: &Path) -> Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    let created = builder.recursive(true).create(path);
    Ok(created.map_err(|error| format!("cannot create {}: {error}", path.display()))?)
}
