//! The stores of the person, their writes, and the friend who is the other member of some.

use std::sync::Arc;

use gossipstore_core::{
    id::{MemberId, StoreId},
    membership::{Identity, Log, Role},
    testing::put,
};
use gossipstore_net::{
    Access, ChangeOptions, Invitation, InviteOptions, MemberRole, Membership, NewMember, Options, RemoveOptions,
    Secret, Slot,
};

use super::{World, client::Flow, oracle::Write};

/// A store as the oracle expects it. The first is the account's own.
pub(super) struct Store {
    /// `None` for the account's own store.
    pub(super) slot: Option<Slot>,
    pub(super) membership: Membership,
    pub(super) me: Identity,
    /// The node of the friend, who owns the store unless the person does.
    pub(super) friend: Option<usize>,
    pub(super) is_owned: bool,
    /// The role of the member that is not the owner.
    pub(super) guest_role: Option<Role>,
    /// Whether the guest has lost the right to write since the last rest.
    pub(super) is_demoting: bool,
    /// The device that has added it, until that signs out.
    pub(super) added_by: Option<usize>,
    /// The generation of the account at that time.
    pub(super) added_in: u64,
    /// Whether its entry, and its roles and writes, are still within the limits of the promises.
    pub(super) keeps_entry: bool,
    pub(super) keeps_contents: bool,
}

impl Store {
    pub(super) fn new(membership: Membership) -> Self {
        Self {
            slot: None,
            me: membership.keys().identity(),
            membership,
            friend: None,
            is_owned: true,
            guest_role: None,
            is_demoting: false,
            added_by: None,
            added_in: 0,
            keeps_entry: true,
            keeps_contents: true,
        }
    }

    pub(super) fn id(&self) -> StoreId {
        self.membership.store
    }

    pub(super) fn my_role(&self) -> Option<Role> {
        if self.is_owned {
            Some(Role::Admin)
        } else {
            self.guest_role
        }
    }

    /// Returns the generation of the person's keys in a log.
    pub(super) fn generation_in(&self, log: &Log) -> Option<u64> {
        log.member(&self.me).map(|me| me.generation())
    }
}

impl World {
    pub(super) fn log_of(&self, node: usize) -> Arc<Log> {
        self.network
            .app(node)
            .node
            .read_roster(|roster| Arc::clone(roster.log()))
    }

    pub(super) fn relay_logs(&self, store: usize) -> Vec<Arc<Log>> {
        let membership = &self.stores[store].membership;
        let logs = self.network.relays[self.retired_relays..].iter().map(|relay| {
            let access = membership.discovery.mailbox_access(&relay.peer.to_bytes());
            relay.mailboxes.inspect(&access, membership.first_owner()).0
        });
        logs.collect()
    }

    pub(super) fn node_of(&self, client: usize, store: usize) -> Option<usize> {
        let client = &self.clients[client];
        self.stores[store]
            .slot
            .map_or(client.list, |slot| client.parts.get(&slot).copied())
    }

    /// Returns the honest nodes of a store.
    pub(super) fn nodes_of(&self, store: usize) -> Vec<usize> {
        let own = (0..self.clients.len()).filter_map(|client| self.node_of(client, store));
        own.chain(self.stores[store].friend).collect()
    }

    pub(super) fn open(&mut self, client: usize, store: usize) -> Flow<usize> {
        match self.stores[store].slot {
            Some(slot) => self.open_entry(client, slot, false),
            None => self.list(client),
        }
    }

    pub(super) fn create(&mut self, client: usize) -> Flow<usize> {
        let generation = self.handle(self.list(client)?).generation();
        let slot = self.add(client, NewMember::Owner)?;
        Ok(self.track(client, slot, generation))
    }

    /// Joins a new store of the friend.
    pub(super) fn join(&mut self, client: usize, role: MemberRole) -> Flow<usize> {
        let generation = self.handle(self.list(client)?).generation();
        let friend = self.add_friend(Options::new("shared"));
        let invitation = self.invite(friend, role)?;
        let slot = self.add(client, NewMember::Invited(invitation.into()))?;
        let at = self.track(client, slot, generation);
        let store = &mut self.stores[at];
        store.is_owned = false;
        store.friend = Some(friend);
        store.guest_role = Some(role.into());
        Ok(at)
    }

    /// Writes to a store outside the account, and adopts it. With `rekeys`, it gets new keys.
    pub(super) fn create_and_adopt(&mut self, client: usize, rekeys: bool) -> Flow<usize> {
        let generation = self.handle(self.list(client)?).generation();
        let secret = Secret::new(self.random.bytes());
        self.oracle.secrets.push(secret.bytes().to_vec());
        let old = self.add_node_of(client, Options::new("old").secret(secret));
        let store = self.handle(old);
        let prepared = self.call(old, async move {
            store.transact(vec![put("adopted canary", "canary")]).await?;
            if rekeys {
                store.members().compact(ChangeOptions { force: true }).await
            } else {
                Ok(())
            }
        });
        let slot = prepared.and_then(|()| self.adopt(client, old));
        self.network.crash(old);
        let store = self.track(client, slot?, generation);
        self.oracle.writes.push(Write {
            store,
            key: "adopted canary".into(),
            client: None,
            by_friend: false,
            generation: 0,
            is_promised: true,
        });
        Ok(store)
    }

    /// Writes on a device of the person, or with `None` on that of the friend.
    pub(super) fn write(&mut self, client: Option<usize>, at: usize) -> Flow {
        let node = match client {
            Some(client) => self.open(client, at)?,
            None => self.stores[at].friend.ok_or("no friend")?,
        };
        let key = format!("canary {}", self.random.next_u64());
        let store = &self.stores[at];
        let is_owner = store.is_owned == client.is_some();
        let write = Write {
            store: at,
            key: key.clone(),
            client,
            by_friend: client.is_none(),
            generation: store.generation_in(&self.log_of(node)).unwrap_or(0),
            // A lock-out keeps only the hints of an account.
            is_promised: at > 0 && (is_owner || store.guest_role >= Some(Role::Writer) && !store.is_demoting),
        };
        self.call(node, self.handle(node).transact(vec![put(&key, "canary")]))?;
        self.oracle.writes.push(write);
        Ok(())
    }

    /// Lets the owner give the guest a role, or remove it. A guest without a role is invited.
    pub(super) fn set_guest_role(&mut self, client: usize, at: usize, role: Option<MemberRole>) -> Flow {
        let store = &self.stores[at];
        store.slot.filter(|_| store.keeps_contents).ok_or("not shared")?;
        let (is_owned, is_invited) = (store.is_owned, store.guest_role.is_none());
        // A lock-out undoes the acts that it has not seen, so the person acts at rest only.
        let needs_rest = is_owned || is_invited;
        if needs_rest {
            let node = self.open(client, at)?;
            self.rest();
            let access = self.handle(node).status().access;
            let has_keys = self.is_signed_in(client) && access != Access::SignedOut;
            has_keys.then_some(()).ok_or("signed out")?;
        }
        let own = self.node_of(client, at);
        let friend = self.stores[at].friend;
        let (owner, guest) = if is_owned { (own, friend) } else { (friend, own) };
        let owner = owner.ok_or("no owner")?;
        let role = if is_invited { Some(MemberRole::Writer) } else { role };
        if is_invited {
            let invitation = self.invite(owner, MemberRole::Writer)?;
            match guest {
                Some(guest) => self.handle(guest).members().introduce(Some(&invitation), None).unwrap(),
                None => self.stores[at].friend = Some(self.add_friend(Options::join(invitation))),
            }
        } else {
            let id = MemberId::of(&self.guest_of(at).ok_or("no guest")?);
            let members = self.handle(owner).members();
            self.call(owner, async move {
                match role {
                    Some(role) => members.set_role(id, role, ChangeOptions::default()).await,
                    None => members.remove(vec![id], RemoveOptions::default()).await,
                }
            })?;
        }
        self.stores[at].guest_role = role.map(Into::into);
        if self.stores[at].guest_role < Some(Role::Writer) {
            self.on_demoted(at, owner);
        }
        if needs_rest {
            self.rest();
        }
        Ok(())
    }

    pub(super) fn guest_of(&self, store: usize) -> Option<Identity> {
        let store = &self.stores[store];
        let node = &self.network.app(store.friend?).node;
        let friend = node.read_roster(|roster| roster.keys().identity());
        Some(if store.is_owned { friend } else { store.me })
    }

    pub(super) fn invite(&mut self, node: usize, role: MemberRole) -> Flow<Invitation> {
        let members = self.handle(node).members();
        let options = InviteOptions {
            role: Some(role),
            ..InviteOptions::default()
        };
        let text = self.call(node, async move { members.invite(options).await })?;
        Ok(Invitation::decode(&text).unwrap())
    }

    pub(super) fn set_friend_online(&mut self, is_online: bool) {
        for node in &self.friends {
            self.network.devices[*node].is_online = is_online;
        }
        self.network.update_connections();
    }

    fn add_friend(&mut self, options: Options) -> usize {
        let options = options.secret(Secret::new(self.random.bytes()));
        let device = self.new_device(options);
        let node = self.add_node(device);
        self.friends.push(node);
        node
    }

    fn track(&mut self, client: usize, slot: Slot, generation: u64) -> usize {
        self.stores.push(Store {
            slot: Some(slot),
            added_by: Some(client),
            added_in: generation,
            ..Store::new(self.handle(self.clients[client].parts[&slot]).membership())
        });
        self.stores.len() - 1
    }
}
