//! The store of an account (PROTOCOL.md, section 13). `gossipstore_core::account` has the formats.
//! This module has the rules that need the mailboxes and the disk. The package, the command line
//! and the simulator all call it.
//!
//! The person's stores are listed as notes in the membership log of that store. A stolen device can
//! add notes, but cannot take one out of the log. So the log alone decides which stores there are.
//! The keys of the store are only `hints`.

mod error;
mod hints;
mod relays;
mod released;
mod sign_in;

use std::sync::Arc;

use gossipstore_core::{
    account::{Entry, EntryHead, Note, Root, Slot},
    membership::{Invitation, Keys, Membership, Operation, Secret, Ticket, read_offer},
    ordered::OrderedMap,
    roster::{Change, MemberError},
};

pub use self::{
    error::AccountError,
    relays::{Sighting, unite_relays},
    sign_in::FirstSignIn,
};
use self::{
    hints::{REKEY, SHARED, TICKETS, key_of},
    relays::follows,
};
use crate::{
    administration::{ListedMember, LockOutOptions, MembersError},
    handle::Handle,
    relay_view::Question,
    replica::{SharedReplica, hint_cache::Hints},
    transport::address,
};

/// How many later links to a store an account keeps. Their hint then has under 512 bytes.
const TICKETS_MAX: usize = 15;

/// The open store of an account. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Account {
    handle: Handle,
    store: Arc<SharedReplica>,
}

/// The contents of an account.
#[derive(Clone, Debug)]
pub struct AccountList {
    /// The oldest first.
    pub stores: Vec<AccountStore>,
    /// The person's name, and the hints about these stores.
    pub hints: Hints,
}

/// A store of an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AccountStore {
    /// Names it in the account.
    pub slot: Slot,
    /// The name under which it was added. Two devices may have added the same one.
    pub name: String,
    /// Whether the last lock-out has yet to reach it.
    pub is_exposed: bool,
    /// Opens it; see [`Options::membership`](crate::Options::membership).
    pub membership: Membership,
    /// Those of the links by which it was opened since it was added, the latest last.
    pub tickets: Vec<Ticket>,
    /// The relays to open it with: those of its entry, those that have had it since, and for a
    /// store at the account's relays their present ones.
    pub relays: Vec<String>,
    /// Whether its entry names a relay of the account. No thief can change that.
    pub follows_account: bool,
    /// Whether the account has moved since the store was added. A device that has the store then
    /// needs [`Self::relays`], too, in place of those that it remembers.
    pub has_moved: bool,
    /// Whether a device has also seen it at a relay of the account, which [`Self::relays`] lacks
    /// because of the token. A lock-out does not reach that relay.
    pub omits_own_relay: bool,
}

/// The member that [`Account::add`] lists.
#[derive(Clone, Debug)]
pub enum NewMember {
    /// The owner of a new store.
    Owner,
    /// A newcomer with an invitation.
    Invited(Box<Invitation>),
    /// A member from before signing in, and the present generation of its keys.
    Adopted(Box<Membership>, u64),
}

impl Handle {
    /// Returns this store as that of an account. It must have been opened with the membership that
    /// [`Root::stranger`] or [`Account::find`] has returned.
    pub fn account(&self) -> Account {
        Account {
            handle: self.clone(),
            store: Arc::clone(self.shared()),
        }
    }
}

impl Account {
    /// Returns the membership of a device that signs in. Open this store in memory, with
    /// [`Root::stranger`]. With `creates`, the account need not exist.
    ///
    /// # Errors
    /// Fails if there is no such account, or if a relay that might have it does not answer.
    pub async fn find(&self, root: &Root, creates: bool) -> Result<Membership, AccountError> {
        let reading = self.handle.members().merge_logs().await;
        let log = self.store.read_roster(|roster, _| Arc::clone(roster.log()));
        // Any note proves that the account exists. A sentinel is not required, because a thief's
        // notes can displace the sentinels from the log. Without a note, the account counts as
        // missing only if all mailboxes have answered.
        if !self.is_complete() {
            reading
                .require_all(None)
                .map_err(|_| AccountError::Unreachable(reading.reason))?;
            creates.then_some(()).ok_or(AccountError::NoSuchAccount)?;
        }
        Ok(root.sign_in(&log))
    }

    /// Gives this device the keys that its log names, and marks the account as existing. That is
    /// durable when this returns.
    async fn take_keys(&self, root: &Root) -> Result<(), AccountError> {
        self.check_root(root)?;
        self.remember_hints().await;
        let membership = self.store.read_roster(|roster, _| root.sign_in(roster.log()));
        self.handle.members().use_keys(&membership)?;
        self.mark_generation().await
    }

    /// Returns whether the list has arrived. It lacks only after an interrupted first sign-in.
    pub fn is_complete(&self) -> bool {
        self.store
            .read_roster(|roster, _| roster.log().notes().next().is_some())
    }

    /// Returns the stores and their hints. It also writes the notes and the hints again that a
    /// lock-out on another device has not seen.
    pub async fn list(&self) -> AccountList {
        self.keep_notes_of_keys().await;
        // A full disk or log must not hide the list. The next call tries again.
        let _ = self.repeat_lost_notes().await;
        let _ = self.restore_hints(false).await;
        let (entries, keys) = (self.entries(), self.keys());
        let hints = self.hints(&Vec::from_iter(entries.keys().copied())).await;
        let own = self.store.configured_relays();
        let mut stores = OrderedMap::new();
        for entry in entries.values() {
            let generation = keys.generation();
            let stored = hints.get(&key_of(REKEY, entry.slot));
            let rekey = stored.and_then(|bytes| read_offer(bytes).ok()?.pop());
            let rekey = rekey.filter(|rekey| entry.is_rekey(rekey, generation));
            let follows_account = follows(entry, &own);
            let (relays, omits_own_relay) = self.relays_of(entry, &hints, &own);
            let store = AccountStore {
                slot: entry.slot,
                name: entry.head.name.clone(),
                is_exposed: entry.generation < generation && rekey.is_none(),
                membership: entry.membership(&keys, rekey),
                tickets: hints
                    .get(&key_of(TICKETS, entry.slot))
                    .map_or_default(|bytes| Ticket::decode_all(bytes)),
                follows_account,
                // No hint decides this, or a thief could make a device forget a relay.
                has_moved: follows_account && own.iter().any(|relay| !entry.relays().contains(relay)),
                relays,
                omits_own_relay,
            };
            stores.insert((entry.head.added, entry.slot), store);
        }
        let stores = stores.values().cloned().collect();
        AccountList { stores, hints }
    }

    /// Lists a member under a name. Its secret is then in the account only, sealed for the root.
    /// The entry is durable when this returns.
    ///
    /// # Errors
    /// Fails if this device is signed out, if an address is invalid, or if the list is full.
    pub async fn add(&self, name: &str, member: NewMember, relays: Vec<String>) -> Result<Slot, AccountError> {
        address::parse(&relays).map_err(MembersError::Setup)?;
        let members = self.handle.members();
        let secret = Secret::new(members.random_bytes()?);
        let (membership, generation) = match member {
            NewMember::Owner => (Membership::of_owner(secret, name), 0),
            NewMember::Invited(invitation) => (Membership::by_invitation(secret, *invitation), 0),
            NewMember::Adopted(membership, generation) => (*membership, generation),
        };
        let own = self.store.configured_relays();
        let head = EntryHead {
            name: name.into(),
            added: self.store.read_roster(|roster, now| roster.seconds(now)),
            follows_account: relays.iter().any(|relay| address::is_listed(&own, relay)),
        };
        let membership = Membership { relays, ..membership };
        let keys = self.keys();
        let ephemeral = members.random_bytes()?;
        let seal = |member: Keys| Entry::seal(&head, &membership, &member, &keys, &ephemeral);
        let note = membership.keys().at(generation).and_then(seal);
        let note = note.ok_or(AccountError::AlreadyAdopted)?;
        let entry = Note::open(&note, &keys).and_then(Entry::read);
        self.publish(note).await?;
        Ok(entry.ok_or(AccountError::NoSuchEntry)?.slot)
    }

    /// Keeps the ticket of a later link to a listed store. Until a writer has been online, a
    /// reader's other devices can open the mailbox only by that.
    ///
    /// # Errors
    /// Fails if the entry is missing, or if the storage refuses it.
    pub async fn add_ticket(&self, slot: Slot, ticket: Ticket) -> Result<(), AccountError> {
        let entry = self.entries().remove(&slot).ok_or(AccountError::NoSuchEntry)?;
        let stored = self.hint(&key_of(TICKETS, slot)).await;
        let mut tickets = stored.map_or_default(|bytes| Ticket::decode_all(&bytes));
        if ticket.is_public || entry.ticket() == Some(&ticket) || tickets.contains(&ticket) {
            return Ok(());
        }
        tickets.push(ticket);
        let latest = &tickets[tickets.len().saturating_sub(TICKETS_MAX)..];
        self.set_hint(TICKETS, slot, &Ticket::encode_all(latest)).await
    }

    /// Replaces the keys of the account's own store, which is the first step of a lock-out. All
    /// stores are exposed afterwards. With `resumes`, it only completes the last one.
    /// Returns the relays that now refuse the former keys.
    ///
    /// # Errors
    /// Fails like [`Members::lock_out`](crate::Members::lock_out), and for another account's root.
    pub async fn lock_out(
        &self,
        root: &Root,
        resumes: bool,
        options: LockOutOptions,
    ) -> Result<Vec<String>, AccountError> {
        self.check_root(root)?;
        let members = self.handle.members();
        members.merge_logs().await.require_for(options)?;
        self.take_keys(root).await?;
        // This reads the newest hints for some seconds, because the rekey deletes them.
        members.ask(Question::Headers, &[], None).await;
        self.remember_hints().await;
        let random = u32::from_le_bytes(members.random_bytes()?);
        let generation = match resumes {
            true => self.keys().generation(),
            // Each store gets the account's generation, and accepts only one above its own. An
            // adopted store may have got its own from a device with a later clock.
            false => {
                let listed = Vec::from_iter(self.entries().values().map(Entry::member_generation));
                self.store
                    .read_roster(|roster, now| roster.next_generation(&listed, random, now))?
            }
        };
        if generation == 0 {
            return Ok(Vec::new());
        }
        let owner = ListedMember {
            authority: root.own_authority(generation),
            is_shared: false,
            account_relays: Vec::new(),
        };
        let locked_out = members.lock_out(&owner, options).await;
        // The store is empty now, even if no relay has confirmed the rekey.
        self.restore_hints(!resumes).await?;
        let relays = locked_out?.relays;
        self.mark_generation().await?;
        Ok(relays)
    }

    /// Returns a listed member with the authority over it, for [`Members::lock_out`] and
    /// [`Members::hand_over_with`].
    ///
    /// [`Members::lock_out`]: crate::Members::lock_out
    /// [`Members::hand_over_with`]: crate::Members::hand_over_with
    ///
    /// # Errors
    /// Fails for another account's root, and if the entry is missing or forged.
    pub async fn member(&self, root: &Root, slot: Slot) -> Result<ListedMember, AccountError> {
        self.check_root(root)?;
        self.check_signed_in()?;
        let entries = self.entries();
        let authority = |entry| root.authority(entry, self.keys().generation());
        Ok(ListedMember {
            authority: entries
                .get(&slot)
                .and_then(authority)
                .ok_or(AccountError::NoSuchEntry)?,
            is_shared: self.hint(&key_of(SHARED, slot)).await.is_some(),
            account_relays: self.store.configured_relays(),
        })
    }

    /// Records the result of [`Members::lock_out`](crate::Members::lock_out), so that the store is
    /// no longer exposed.
    ///
    /// # Errors
    /// Fails if the storage refuses it.
    pub async fn on_locked_out(&self, slot: Slot, rekey: &Operation) -> Result<(), AccountError> {
        self.set_hint(REKEY, slot, rekey.bytes()).await
    }

    fn entries(&self) -> OrderedMap<Slot, Entry> {
        self.store.read_roster(|roster, _| {
            let lost = roster.lost_notes().iter().map(Vec::as_slice);
            let notes = roster.log().notes().chain(lost);
            let entries = notes.filter_map(|note| Entry::read(Note::open(note, roster.keys())?));
            entries.map(|entry| (entry.slot, entry)).collect()
        })
    }

    async fn remember_hints(&self) {
        self.keep_notes_of_keys().await;
        self.hints(&Vec::from_iter(self.entries().keys().copied())).await;
    }

    async fn repeat_lost_notes(&self) -> Result<(), AccountError> {
        self.check_signed_in()?;
        for note in self.store.read_roster(|roster, _| roster.lost_notes().to_vec()) {
            let keys = self.keys();
            if let Some(renewed) = Note::open(&note, &keys).and_then(|note| Entry::renew(note, &keys)) {
                self.publish(renewed).await?;
            }
            self.store.update_roster(|roster, _| roster.forget_lost_note(&note))?;
        }
        Ok(())
    }

    /// Writes the sentinel of the present generation if there is room, and waits until the keys of
    /// this device are durable.
    async fn mark_generation(&self) -> Result<(), AccountError> {
        match self.publish(Note::sentinel(&self.keys())).await {
            Ok(()) | Err(AccountError::ListFull) => Ok(self.handle.members().commit(&Change::Endorse, &[]).await?),
            failed => failed,
        }
    }

    /// Adds a note to the log.
    async fn publish(&self, note: Vec<u8>) -> Result<(), AccountError> {
        let is_logged = || self.store.read_roster(|roster, _| roster.log().has_note(&note));
        if is_logged() {
            return Ok(());
        }
        match self.handle.members().commit(&Change::AddNote(note.clone()), &[]).await {
            Ok(()) if is_logged() => Ok(()),
            // With `Ok`, the policy was signed, but the merge has dropped it: a thief has filled
            // the owner's quota with other policies.
            Ok(()) | Err(MembersError::Refused(MemberError::LogFull)) => Err(AccountError::ListFull),
            Err(error) => Err(error.into()),
        }
    }

    fn keys(&self) -> Keys {
        self.store.read_roster(|roster, _| roster.keys().clone())
    }

    fn check_root(&self, root: &Root) -> Result<(), AccountError> {
        (root.id() == self.handle.store())
            .then_some(())
            .ok_or(AccountError::WrongRoot)
    }

    fn check_signed_in(&self) -> Result<(), MemberError> {
        match self.store.read_roster(|roster, _| roster.is_signed_out()) {
            true => Err(MemberError::SignedOut),
            false => Ok(()),
        }
    }
}
