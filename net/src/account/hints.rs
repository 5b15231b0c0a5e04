//! The *hints* of an account: the keys of its own store (PROTOCOL.md, "Hints of an account").
//!
//! A thief can write any key of that store, and withhold any value. So no call depends on a hint.
//! This module is the only access to them. It reads a few short keys for each listed store, and
//! treats everything else as absent.
//!
//! A lock-out empties the store on each device. A device then writes the hints of its last reading
//! again, unless another device has done so.

use gossipstore_core::{
    account::Slot,
    replica::{Replica, Value, Write},
};

use super::{Account, AccountError};
use crate::{replica::hint_cache::Hints, status::MailboxState};

/// The longest value in bytes, and that of a rekey with its list of packs, of relays and of a note.
const HINT_BYTES_MAX: usize = 512;
pub(super) const LONG_HINT_BYTES_MAX: usize = 2 * 1024;

/// The key of the person's name. All others are a prefix and a slot.
pub(super) const NAME: &str = "name";
pub(super) const REKEY: &str = "rekey/";
pub(super) const RELAYS: &str = "relays/";
pub(super) const SHARED: &str = "shared/";
pub(super) const HIDDEN: &str = "hidden/";
pub(super) const LEFT: &str = "left/";
pub(super) const TITLE: &str = "title/";
pub(super) const VISITED: &str = "visited/";
pub(super) const TICKETS: &str = "tickets/";
const PREFIXES: [&str; 8] = [REKEY, RELAYS, SHARED, HIDDEN, LEFT, TITLE, VISITED, TICKETS];

/// The prefix of notes, which only 9de12669 has written as keys.
pub(super) const NOTE: &str = "note/";

impl Account {
    /// Writes hints, or deletes those without a value.
    ///
    /// # Errors
    /// Fails if the storage refuses them.
    pub async fn set_hints(&self, hints: Vec<(String, Option<Value>)>) -> Result<(), AccountError> {
        for (key, _) in &hints {
            self.store.with_hint_cache(|cache| cache.former.remove(key));
        }
        self.write_hints(hints).await
    }

    async fn write_hints(&self, hints: Vec<(String, Option<Value>)>) -> Result<(), AccountError> {
        let mut converted = self.store.with_hint_cache(|cache| cache.converted.clone());
        converted.retain(|key, _| hints.iter().all(|(given, _)| given != key));
        let converted = converted.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
        let mut writes = Vec::new();
        for (key, value) in converted.chain(hints) {
            let (key, context) = (key.into(), None);
            writes.push(match value {
                Some(value) => Write::Put { key, value, context },
                None => Write::Delete { key, context },
            });
        }
        self.handle.transact(writes).await?;
        self.store.with_hint_cache(|cache| cache.converted = Hints::new());
        Ok(())
    }

    pub(super) async fn set_hint(&self, prefix: &str, slot: Slot, value: &[u8]) -> Result<(), AccountError> {
        self.set_hints(vec![(key_of(prefix, slot), Some(value.into()))]).await
    }

    /// Returns a hint, unless it is absent, too long or unreadable. It never waits for the network.
    pub(super) async fn hint(&self, key: &str) -> Option<Value> {
        let is_long = [REKEY, RELAYS, NOTE].iter().any(|prefix| key.starts_with(prefix));
        let bytes_max = if is_long { LONG_HINT_BYTES_MAX } else { HINT_BYTES_MAX };
        let is_usable = |replica: &Replica| {
            let (dot, value) = replica.winner(key)?;
            (value.len() <= bytes_max && !replica.value_state(&dot)?.is_missing()).then_some(())
        };
        let stored = match self.handle.read(is_usable) {
            Some(()) => self.handle.get(key).await.ok().flatten(),
            None => None,
        };
        stored.or_else(|| self.store.with_hint_cache(|cache| cache.former.get(key).cloned()))
    }

    /// Returns the person's name, and the hints about some stores.
    pub(super) async fn hints(&self, slots: &[Slot]) -> Hints {
        let generation = self.follow_generation().await;
        let mut hints = Hints::new();
        let keys = slots
            .iter()
            .flat_map(|slot| PREFIXES.map(|prefix| key_of(prefix, *slot)));
        for key in keys.chain([NAME.into()]) {
            if let Some(value) = self.hint(&key).await {
                hints.insert(key, value);
            }
        }
        let converted = self.converted_hints(&hints, slots, generation).await;
        hints.extend(converted.iter().map(|(key, value)| (key.clone(), value.clone())));
        if self.keys().generation() == generation {
            self.store.with_hint_cache(|cache| {
                cache.last.clone_from(&hints);
                cache.converted = converted;
            });
        }
        hints
    }

    /// Writes the hints from before the last lock-out that the store lacks. Unless `is_first`,
    /// that waits until a mailbox has shown the hints of the other devices, which may be newer.
    pub(super) async fn restore_hints(&self, is_first: bool) -> Result<(), AccountError> {
        self.follow_generation().await;
        let mut former = self.store.with_hint_cache(|cache| cache.former.clone());
        let is_read = || {
            let mailboxes = self.store.status().mailboxes;
            mailboxes.is_empty() || mailboxes.iter().any(|mailbox| mailbox.state == MailboxState::Saved)
        };
        if former.is_empty() || !is_first && !is_read() {
            return Ok(());
        }
        self.handle
            .read(|replica| former.retain(|key, _| replica.get(key).is_none()));
        let absent = former.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
        self.write_hints(absent.collect()).await?;
        self.store.with_hint_cache(|cache| cache.former = Hints::new());
        Ok(())
    }

    /// Notices a lock-out, and returns the present generation.
    async fn follow_generation(&self) -> u64 {
        let generation = self.keys().generation();
        if self.store.with_hint_cache(|cache| cache.generation != generation) {
            // The store is empty once its new keys are durable. A failure ends the next write.
            if let Some(durable) = self.store.durable() {
                let _ = durable.await;
            }
            self.store.with_hint_cache(|cache| {
                if std::mem::replace(&mut cache.generation, generation) != generation {
                    cache.converted = Hints::new();
                    cache.former = std::mem::take(&mut cache.last);
                    cache.former.retain(|key, _| !key.starts_with(REKEY));
                }
            });
        }
        generation
    }
}

pub(super) fn key_of(prefix: &str, slot: Slot) -> String {
    format!("{prefix}{slot}")
}
