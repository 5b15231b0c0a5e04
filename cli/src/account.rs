//! An always-on device of an account, which replicates all its stores.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs::DirBuilder,
    path::Path,
};

use bip39::{Language, Mnemonic};
use data_encoding::HEXLOWER_PERMISSIVE;
use futures::{StreamExt as _, future::join_all};
use gossipstore_net::{
    Access, AccountStore, Endpoints, FileLimit, MemberError, NodeEvent, Options, Root, Secret, Slot,
};

use crate::{
    Result,
    arguments::{AccountArguments, Arguments},
    member::Member,
};

/// The file of the account's own store.
const ACCOUNT_FILE: &str = "account.redb";

/// The most stores that are kept open. A thief can add thousands to the list.
const STORES_MAX: usize = 1_000;

/// The account's own store, and those that it lists.
pub(crate) struct Device<'a> {
    arguments: &'a Arguments,
    directory: &'a Path,
    endpoints: Endpoints,
    own: Member,
    /// `None` for a store that has failed to open.
    stores: BTreeMap<Slot, Option<Member>>,
}

impl<'a> Device<'a> {
    /// Opens the account in a directory. With a phrase or a secret, it signs in first.
    pub(crate) async fn open(arguments: &'a Arguments, account: &'a AccountArguments) -> Result<Self> {
        let (root, file) = (read_root(account)?, account.directory.join(ACCOUNT_FILE));
        let endpoints = Endpoints::default();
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
        } else if !file.exists() {
            return Err("this directory is not signed in; set GOSSIPSTORE_PHRASE for the first start".into());
        }
        create_private_directory(&account.directory)?;
        let own = Member::start(options, Some(&file), arguments, &endpoints).await?;
        if let Some(root) = &root {
            own.sync().await?;
            own.store.account().sign_in(root).await?;
            eprintln!("signed in; start without the phrase from now on, so that this machine can be signed out");
        }
        Ok(Self {
            arguments,
            directory: &account.directory,
            endpoints,
            own,
            stores: BTreeMap::new(),
        })
    }

    /// Opens each store that the account lists, now or later. Fails when it is signed out.
    pub(crate) async fn replicate(&mut self) -> Result<()> {
        let mut events = self.own.store.events();
        loop {
            if self.own.store.status().access == Access::SignedOut {
                return Err(MemberError::SignedOut.into());
            }
            for store in self.own.store.account().stores().await?.into_iter().take(STORES_MAX) {
                self.follow(store).await?;
            }
            while events.next().await.is_some_and(|event| !is_news(&event)) {}
        }
    }

    pub(crate) async fn close(self) {
        let stores = self.stores.into_values().flatten().chain([self.own]);
        join_all(stores.map(Member::close)).await;
    }

    async fn follow(&mut self, store: AccountStore) -> Result<()> {
        let is_last = self.stores.len() + 1 == STORES_MAX;
        match self.stores.entry(store.slot) {
            Entry::Occupied(open) => {
                if let Some(member) = open.get() {
                    member.store.members().use_keys(&store.membership)?;
                }
            }
            Entry::Vacant(vacant) => {
                let options = Options {
                    relays: Some(store.membership.relays.clone()),
                    membership: Some(store.membership),
                    files: FileLimit::All,
                    ..Options::default()
                };
                let file = self.directory.join(format!("{}.redb", store.slot));
                let opened = Member::start(options, Some(&file), self.arguments, &self.endpoints).await;
                match &opened {
                    Ok(_) => eprintln!("replicating {:?}", store.name),
                    Err(error) => eprintln!("gossipstore: {:?} is left out: {error}", store.name),
                }
                vacant.insert(opened.ok());
                if is_last {
                    eprintln!("gossipstore: stores after the first {STORES_MAX} are left out");
                }
            }
        }
        Ok(())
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
