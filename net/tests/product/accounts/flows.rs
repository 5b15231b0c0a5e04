//! The work of an application around the calls of `gossipstore_net::Account`: it opens stores, and
//! passes values between them.

use std::sync::Arc;

use futures::future::RemoteHandle;
use gossipstore_core::membership::Operation;
use gossipstore_net::{
    AccountError, FirstSignIn, LockOutOptions, MembersError, Membership, NewMember, Options, Secret, Slot,
};

use super::{World, client::Flow, oracle::Promise};

impl World {
    /// Signs in with the root, for the first time or again, and resumes the last lock-out.
    pub(super) fn sign_in(&mut self, client: usize) -> Flow {
        self.clients[client].signed_in_after = self.oracle.lock_outs.len();
        match self.clients[client].list {
            Some(_) => self.use_root(client)?,
            None => self.sign_in_first(client, false)?,
        }
        if self.clients[client].entries.iter().any(|entry| entry.is_exposed) {
            let resumed = self.start_lock_out(client, true, false)?;
            self.complete(resumed)?;
            self.secure_stores(client, false)?;
        }
        Ok(())
    }

    pub(super) fn sign_in_first(&mut self, client: usize, creates: bool) -> Flow {
        let options = Options {
            membership: Some(self.root.stranger(Secret::new(self.random.bytes()))),
            ..Options::new("stranger")
        };
        let stranger = self.add_node_of(client, options);
        let (account, root) = (self.handle(stranger).account(), self.root.clone());
        let found = self.call(stranger, async move { account.find(&root, creates).await });
        self.network.crash(stranger);
        self.open_list(client, found?, Some(creates))
    }

    /// Signs a device in with the keys of another.
    pub(super) fn link(&mut self, client: usize, other: usize) -> Flow {
        self.is_signed_in(other).then_some(()).ok_or("signed out")?;
        let membership = self.handle(self.list(other)?).membership();
        self.clients[client].signed_in_after = self.oracle.lock_outs.len();
        let Some(list) = self.clients[client].list else {
            return self.open_list(client, membership, None);
        };
        self.handle(list).members().use_keys(&membership).unwrap();
        self.refresh(client)
    }

    /// Lists a member, and opens its store.
    pub(super) fn add(&mut self, client: usize, member: NewMember) -> Flow<Slot> {
        let list = self.list(client)?;
        let is_new_store = matches!(member, NewMember::Owner);
        let relays = self.handle(list).membership().relays;
        let account = self.handle(list).account();
        let slot = self.call(list, async move { account.add("canary", member, relays).await })?;
        self.refresh(client)?;
        self.open_entry(client, slot, is_new_store)?;
        Ok(slot)
    }

    /// Moves the store of a node into the account. The caller deletes that node.
    pub(super) fn adopt(&mut self, client: usize, old: usize) -> Flow<Slot> {
        self.upload(old, |_| true)?;
        let store = self.handle(old);
        let slot = self.add(
            client,
            NewMember::Adopted(store.membership().into(), store.generation()),
        )?;
        self.upload(self.list(client)?, |_| true)?;
        let copy = self.open_entry(client, slot, false)?;
        self.upload(copy, |status| status.arrived && status.partial.is_none())?;
        self.upload(old, |_| true)?;
        Ok(slot)
    }

    pub(super) fn lock_out(&mut self, client: usize, force: bool) -> Flow {
        self.lock_out_lists(&[client], force)?;
        self.secure_stores(client, force)
    }

    /// Takes the first step of a lock-out, on all these devices at the same time.
    pub(super) fn lock_out_lists(&mut self, clients: &[usize], force: bool) -> Flow {
        let calls = clients.iter().map(|client| self.start_lock_out(*client, false, force));
        let calls: Vec<_> = calls.collect::<Flow<_>>()?;
        let results = Vec::from_iter(calls.into_iter().map(|call| self.complete(call)));
        for (client, result) in clients.iter().zip(&results) {
            match result {
                Ok(generation) => self.on_locked_out(*client, *generation),
                // It may have signed in, with the keys of any of them.
                Err(_) => self.clients[*client].signed_in_after = self.oracle.lock_outs.len() + clients.len(),
            }
        }
        results.into_iter().try_for_each(|result| result.map(drop))
    }

    /// Replaces the keys of all exposed stores. Returns the last failure.
    pub(super) fn secure_stores(&mut self, client: usize, force: bool) -> Flow {
        self.refresh(client)?;
        let mut outcome = Ok(());
        for entry in self.clients[client].entries.clone() {
            if entry.is_exposed {
                outcome = self.secure(client, entry.slot, force).and(outcome);
            }
        }
        let _ = self.upload(self.list(client)?, |_| true);
        self.refresh(client).and(outcome)
    }

    /// Gives the application's relays the account and all its stores.
    pub(super) fn fill_mailboxes(&mut self, client: usize) -> Flow {
        let list = self.list(client)?;
        let relays = self.handle(list).membership().relays;
        let slots = Vec::from_iter(self.clients[client].entries.iter().map(|entry| entry.slot));
        let stores = slots.into_iter().map(|slot| self.open_entry(client, slot, false));
        for node in stores.collect::<Flow<Vec<_>>>()?.into_iter().chain([list]) {
            let (mailboxes, relays) = (self.network.app(node).mailboxes.clone(), relays.clone());
            self.call(node, async move { mailboxes.fill(Some(relays)).await })?;
        }
        Ok(())
    }

    /// Uploads all stores, and deletes them.
    pub(super) fn sign_out(&mut self, client: usize) -> Flow {
        self.refresh(client)?;
        for slot in Vec::from_iter(self.clients[client].parts.keys().copied()) {
            let node = self.open_entry(client, slot, false)?;
            self.upload(node, |_| true)?;
        }
        self.upload(self.list(client)?, |_| true)?;
        self.check_disks(client);
        self.on_signing_out(client);
        self.erase(client);
        Ok(())
    }

    /// Signs a device in for the first time: by a link, or with `creates` by the root.
    fn open_list(&mut self, client: usize, membership: Membership, creates: Option<bool>) -> Flow {
        let options = Options {
            membership: Some(membership),
            ..Options::new("list")
        };
        let list = self.add_node_of(client, options);
        self.clients[client].list = Some(list);
        self.excuse_uninformed_nodes();
        let (account, root) = (self.handle(list).account(), self.root.clone());
        let signed_in = self.call(list, async move {
            let proof = match creates {
                Some(true) => FirstSignIn::Create(&root),
                Some(false) => FirstSignIn::Root(&root),
                None => FirstSignIn::Link,
            };
            account.sign_in_first(proof).await
        });
        if signed_in.is_err() && self.crash.is_none() {
            self.erase(client);
        }
        signed_in.and_then(|()| self.refresh(client))
    }

    fn use_root(&mut self, client: usize) -> Flow {
        let list = self.list(client)?;
        let (account, root) = (self.handle(list).account(), self.root.clone());
        self.call(list, async move { account.sign_in(&root).await })?;
        self.refresh(client)
    }

    /// The call returns the generation that the device has afterwards.
    fn start_lock_out(
        &mut self,
        client: usize,
        resumes: bool,
        force: bool,
    ) -> Flow<RemoteHandle<Result<u64, AccountError>>> {
        let list = self.list(client)?;
        self.before_rekey(self.root.id(), force);
        let (store, root) = (self.handle(list), self.root.clone());
        Ok(self.start(list, async move {
            let locked_out = store
                .account()
                .lock_out(
                    &root,
                    resumes,
                    LockOutOptions {
                        skip_silent_relays: force,
                        is_first_pass: false,
                    },
                )
                .await;
            locked_out.map(|_| store.generation())
        }))
    }

    pub(super) fn secure(&mut self, client: usize, slot: Slot, force: bool) -> Flow {
        let list = self.list(client)?;
        let (node, lock_out) = self.prepare_secure(client, slot, force)?;
        let rekey = self.call(node, lock_out);
        if !self.clients[client].parts.contains_key(&slot) {
            self.network.crash(node);
        }
        let rekey = rekey?;
        let is_for_account = rekey.generation() == self.handle(list).generation();
        self.check(
            is_for_account,
            Promise::LastLockOutWins,
            "a store gets other keys than its account",
        );
        let account = self.handle(list).account();
        self.call(list, async move { account.on_locked_out(slot, &rekey).await })
    }

    /// Returns the node of a store, or opens only its log if the device lacks it.
    fn open_log(&mut self, client: usize, slot: Slot) -> Flow<usize> {
        if let Some(node) = self.clients[client].parts.get(&slot) {
            return Ok(*node);
        }
        let mut entries = self.clients[client].entries.iter();
        let entry = entries.find(|entry| entry.slot == slot).ok_or("not listed")?;
        let options = Options {
            membership: Some(entry.membership.clone()),
            relays: Some(entry.relays.clone()),
            is_log_only: true,
            ..Options::new("log")
        };
        Ok(self.add_node_of(client, options))
    }

    /// Opens a store. Returns its node, and the call that replaces its keys.
    pub(super) fn prepare_secure(
        &mut self,
        client: usize,
        slot: Slot,
        force: bool,
    ) -> Flow<(
        usize,
        impl Future<Output = Result<Arc<Operation>, MembersError>> + use<>,
    )> {
        let list = self.list(client)?;
        let (account, root) = (self.handle(list).account(), self.root.clone());
        let member = self.call(list, async move { account.member(&root, slot).await })?;
        let node = self.open_log(client, slot)?;
        self.before_rekey(self.handle(node).store(), force);
        let members = self.handle(node).members();
        let options = LockOutOptions {
            skip_silent_relays: force,
            is_first_pass: false,
        };
        Ok((node, async move { Ok(members.lock_out(&member, options).await?.rekey) }))
    }
}
