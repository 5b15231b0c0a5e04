//! The store of an account (PROTOCOL.md, section 13). `gossipstore_core::account` has the formats.
//! This module has the rules that need the mailboxes and the disk. The package, the command line
//! and the simulator all call it.
//!
//! The person's stores are listed as notes in the membership log of that store. A stolen device can
//! delete any key-value pair of the store, but cannot take a note out of the log. So the key-value
//! pairs, called *keys* here, hold only data that the devices can write again:
//!
//! ```text
//! rekey/<slot>/<generation>   the rekey of a listed member, once its mailboxes have it
//! note/<generation>/<nonce>   a note for which the log had no room
//! relays/<slot>               further relays that have had the store, one in each line
//! shared/<slot>               present once the store has had other members
//! ```

mod error;
mod relays;
mod sign_in;

use std::sync::Arc;

use gossipstore_core::{
    account::{Entry, EntryHead, Note, Root, Slot},
    membership::{Invitation, Keys, Membership, Operation, OperationId, Secret, read_operations},
    ordered::OrderedMap,
    replica::{Scan, Value, Write},
    roster::{Change, MemberError},
};

pub use self::{error::AccountError, relays::Sighting, sign_in::FirstSignIn};
use crate::{
    handle::Handle,
    members::{ListedMember, LockOutOptions, MembersError},
    replica::SharedReplica,
    transport::address,
};

const NOTE_PREFIX: &str = "note/";

/// The most keys with notes that are read for one generation: as many as a flooded log can lose. A
/// thief cannot fill those of a later generation, because it cannot guess the number.
const NOTE_ROWS_MAX: usize = 5_000;

/// The open store of an account. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Account {
    handle: Handle,
    store: Arc<SharedReplica>,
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
    /// The relays to open it with: those of its entry, those that have had it since, and for a
    /// store at the account's relays their present ones.
    pub relays: Vec<String>,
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
        Ok(root.sign_in(&log, [].into_iter()))
    }

    /// Gives this device the present keys of the account, and marks the account as existing. That
    /// is durable when this returns. It needs no network, but knows only the log that is here.
    ///
    /// # Errors
    /// Fails if the root is another account's.
    pub async fn sign_in(&self, root: &Root) -> Result<(), AccountError> {
        self.check_root(root)?;
        let rows = self.note_rows(&|_| 1).await?;
        let log = self.store.read_roster(|roster, _| Arc::clone(roster.log()));
        let membership = root.sign_in(&log, rows.iter().map(|row| &row[..]));
        self.handle.members().use_keys(&membership)?;
        self.publish(Note::sentinel(&self.keys())).await
    }

    /// Returns whether the list has arrived. It lacks only after an interrupted first sign-in.
    pub fn is_complete(&self) -> bool {
        self.store
            .read_roster(|roster, _| roster.log().notes().next().is_some())
    }

    /// Returns the stores, the oldest first. It also writes the notes again that a lock-out on
    /// another device has not seen.
    ///
    /// # Errors
    /// Fails if the storage cannot be read.
    pub async fn stores(&self) -> Result<Vec<AccountStore>, AccountError> {
        // A full disk must not hide the list. The next call tries again.
        let _ = self.repeat_lost_notes().await;
        let (entries, keys) = (self.entries().await?, self.keys());
        let own = self.store.configured_relays();
        let mut stores = OrderedMap::new();
        for entry in entries.values() {
            let generation = keys.generation();
            let stored = self.handle.get(&rekey_key(entry.slot, generation)).await?;
            let rekey = stored.and_then(|bytes| read_operations(&bytes).ok()?.pop());
            let rekey = rekey.filter(|rekey| entry.is_rekey(rekey, generation));
            let (relays, omits_own_relay) = self.relays_of(entry, &own).await?;
            let store = AccountStore {
                slot: entry.slot,
                name: entry.head.name.clone(),
                is_exposed: entry.generation < generation && rekey.is_none(),
                membership: entry.membership(&keys, rekey, self.store.mutated()),
                has_moved: own
                    .iter()
                    .any(|relay| relays.contains(relay) && !entry.relays().contains(relay)),
                relays,
                omits_own_relay,
            };
            stores.insert((entry.head.added, entry.slot), store);
        }
        Ok(stores.values().cloned().collect())
    }

    /// Lists a member under a name. Its secret is then in the account only, sealed for the root.
    /// The entry is durable when this returns.
    ///
    /// # Errors
    /// Fails if this device is signed out, or if an address is invalid.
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

    /// Replaces the keys of the account's own store, which is the first step of a lock-out. All
    /// [`Self::stores`] are exposed afterwards. With `resumes`, it only completes the last one.
    ///
    /// # Errors
    /// Fails like [`Members::lock_out`](crate::Members::lock_out), and for another account's root.
    pub async fn lock_out(&self, root: &Root, resumes: bool, options: LockOutOptions) -> Result<(), AccountError> {
        self.check_root(root)?;
        let members = self.handle.members();
        members.merge_logs().await.require_for(options)?;
        self.sign_in(root).await?;
        let random = u32::from_le_bytes(members.random_bytes()?);
        let generation = match resumes {
            true => self.keys().generation(),
            // Each store gets the account's generation, and accepts only one above its own. An
            // adopted store may have got its own from a device with a later clock.
            false => {
                let listed = Vec::from_iter(self.entries().await?.values().map(Entry::member_generation));
                self.store
                    .read_roster(|roster, now| roster.next_generation(&listed, random, now))?
            }
        };
        if generation > 0 {
            let owner = ListedMember {
                authority: root.own_authority(generation),
                is_shared: false,
                account_relays: Vec::new(),
            };
            members.lock_out(&owner, options).await?;
        }
        self.publish(Note::sentinel(&self.keys())).await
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
        let entries = self.entries().await?;
        let authority = |entry| root.authority(entry, self.keys().generation());
        Ok(ListedMember {
            authority: entries
                .get(&slot)
                .and_then(authority)
                .ok_or(AccountError::NoSuchEntry)?,
            is_shared: self.is_shared(slot),
            account_relays: self.store.configured_relays(),
        })
    }

    /// Records the result of [`Members::lock_out`](crate::Members::lock_out), so that the store is
    /// no longer exposed.
    ///
    /// # Errors
    /// Fails if the storage refuses it.
    pub async fn on_locked_out(&self, slot: Slot, rekey: &Operation) -> Result<(), AccountError> {
        self.put(rekey_key(slot, rekey.generation()), rekey.bytes()).await
    }

    async fn entries(&self) -> Result<OrderedMap<Slot, Entry>, AccountError> {
        let keys = self.keys();
        let rows = self
            .note_rows(&|generation| keys.at(generation).map_or(0, |_| NOTE_ROWS_MAX))
            .await?;
        Ok(self.store.read_roster(|roster, _| {
            let lost = roster.lost_notes().iter().map(Vec::as_slice);
            let notes = roster.log().notes().chain(lost).chain(rows.iter().map(|row| &row[..]));
            let entries = notes.filter_map(|note| Entry::read(Note::open(note, roster.keys())?));
            entries.map(|entry| (entry.slot, entry)).collect()
        }))
    }

    /// Reads the notes in keys. `limit` returns how many of a generation are needed.
    async fn note_rows(&self, limit: &(dyn Fn(u64) -> usize + Sync)) -> Result<Vec<Value>, AccountError> {
        let scan = Scan {
            prefix: NOTE_PREFIX,
            ..Scan::default()
        };
        let keys: Vec<_> = self
            .handle
            .read(|replica| replica.scan(&scan).map(|item| item.key.clone()).collect());
        let generation = |key: &str| key.split('/').nth(1)?.parse::<u64>().ok();
        let mut rows = Vec::new();
        for group in keys.chunk_by(|one, next| generation(one) == generation(next)) {
            for key in group.iter().take(generation(&group[0]).map_or(0, limit)) {
                rows.extend(self.handle.get(key).await?);
            }
        }
        Ok(rows)
    }

    async fn repeat_lost_notes(&self) -> Result<(), AccountError> {
        self.check_signed_in()?;
        let lost = self.store.read_roster(|roster, _| roster.lost_notes().to_vec());
        if lost.is_empty() {
            return Ok(());
        }
        let mut done = Vec::new();
        for note in lost {
            let keys = self.keys();
            let renewed = Note::open(&note, &keys).and_then(|note| Entry::renew(note, &keys));
            let is_kept = renewed.is_some() && self.store.read_roster(|roster, _| roster.is_kept_note(&note));
            if let Some(renewed) = renewed {
                self.publish(renewed).await?;
            }
            done.extend((!is_kept).then_some(note));
        }
        Ok(self.store.update_roster(|roster, _| roster.forget_lost_notes(&done))?)
    }

    /// Adds a note to the log. If that is full, it goes into the keys, and this device keeps a
    /// copy.
    async fn publish(&self, note: Vec<u8>) -> Result<(), AccountError> {
        let nonce = note.get(8..).and_then(|rest| rest.first_chunk().copied());
        let generation = u64::from_be_bytes(note.first_chunk().copied().unwrap_or_default());
        let key = format!("{NOTE_PREFIX}{generation}/{}", OperationId(nonce.unwrap_or_default()));
        if self.store.read_roster(|roster, _| roster.log().has_note(&note)) {
            // The note is there, but this device may just have got the keys that open it. This
            // change signs nothing, and waits until those keys are durable.
            return Ok(self.handle.members().commit(&Change::Endorse, &[]).await?);
        }
        if self.handle.get(&key).await?.is_some_and(|stored| *stored == *note) {
            return Ok(());
        }
        let added = self.handle.members().commit(&Change::AddNote(note.clone()), &[]).await;
        let is_logged = self.store.read_roster(|roster, _| roster.log().has_note(&note));
        match added {
            Ok(()) if is_logged => Ok(()),
            // The log is full. With `Ok`, the policy was signed, but the merge has dropped it: a
            // thief has filled the owner's quota with other policies.
            Ok(()) | Err(MembersError::Refused(MemberError::LogFull)) => {
                self.store.update_roster(|roster, _| roster.keep_note(&note))?;
                self.put(key, &note).await
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn put(&self, key: String, value: &[u8]) -> Result<(), AccountError> {
        let put = Write::Put {
            key: key.into(),
            value: value.into(),
            context: None,
        };
        Ok(self.handle.transact(vec![put]).await?)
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

fn rekey_key(slot: Slot, generation: u64) -> String {
    format!("rekey/{slot}/{generation}")
}
