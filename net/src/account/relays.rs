//! The relays of a listed store, and the state that the devices of an account have recorded for it.
//!
//! A thief can write any key of the account's store. So these keys may add relays, but the relays
//! of the entry and those of the application never depend on them.

use gossipstore_core::account::{Entry, Slot};

use super::{Account, AccountError, AccountStore};
use crate::{handle::Handle, status::MailboxState, transport::address};

/// How many relays are recorded for a store beside those of its entry.
const LATER_RELAYS_MAX: usize = 4;

/// The most bytes of their addresses that are read.
const LATER_RELAYS_BYTES_MAX: usize = 2_048;

/// The state of an open store, for [`Account::record`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Sighting {
    /// The relays whose mailboxes have the store, although its entry lacks them.
    pub new_relays: Vec<String>,
    /// Whether it has other members, or has had some.
    pub is_shared: bool,
}

impl Sighting {
    /// Returns the present state of an open store.
    pub fn of(open: &Handle, listed: &AccountStore) -> Self {
        let mailboxes = open.status().mailboxes.into_iter();
        let saved = mailboxes.filter(|mailbox| mailbox.state == MailboxState::Saved);
        let relays = saved.map(|mailbox| mailbox.relay);
        Self {
            new_relays: relays
                .filter(|relay| !listed.membership.relays.contains(relay))
                .collect(),
            is_shared: open.shared().read_roster(|roster, _| roster.log().has_had_others()),
        }
    }
}

impl Account {
    /// Tells the other devices the state of a store on this one. They then find it after its first
    /// relays are gone, and notice if the relays have lost its members.
    ///
    /// # Errors
    /// Fails if the storage refuses it, or if this device is signed out.
    pub async fn record(&self, slot: Slot, sighting: Sighting) -> Result<(), AccountError> {
        self.check_signed_in()?;
        let before = self.later_relays(slot).await?;
        let mut relays = sighting.new_relays;
        relays.retain(|relay| !before.contains(relay));
        if !relays.is_empty() {
            relays.extend(before);
            relays.truncate(LATER_RELAYS_MAX);
            self.put(format!("relays/{slot}"), relays.join("\n").as_bytes()).await?;
        }
        if sighting.is_shared && !self.is_shared(slot) {
            self.put(shared_key(slot), &[]).await?;
        }
        Ok(())
    }

    /// Returns whether any device has seen other members in a store.
    pub(super) fn is_shared(&self, slot: Slot) -> bool {
        self.handle.read(|replica| replica.get(&shared_key(slot)).is_some())
    }

    /// Returns the relays at which a listed store may be, and whether a recorded relay of the
    /// account is left out. `own` are the relays of the account.
    pub(super) async fn relays_of(&self, entry: &Entry, own: &[String]) -> Result<(Vec<String>, bool), AccountError> {
        let later = self.later_relays(entry.slot).await?;
        let is_own = |relay: &String| address::is_listed(own, relay);
        let follows = entry.head.follows_account || entry.relays().iter().any(is_own);
        let needs_token = self.store.settings().needs_token;
        let omits_own = needs_token && !follows && later.iter().any(is_own);
        Ok((choose(entry.relays(), later, own, follows, needs_token), omits_own))
    }

    async fn later_relays(&self, slot: Slot) -> Result<Vec<String>, AccountError> {
        let stored = self.handle.get(&format!("relays/{slot}")).await?;
        let bytes = stored.as_deref().filter(|bytes| bytes.len() <= LATER_RELAYS_BYTES_MAX);
        let text = bytes.and_then(|bytes| str::from_utf8(bytes).ok()).unwrap_or_default();
        Ok(text.lines().take(LATER_RELAYS_MAX).map(Into::into).collect())
    }
}

fn shared_key(slot: Slot) -> String {
    format!("shared/{slot}")
}

/// Returns the relays of a store, from those of its entry, the recorded later ones and the
/// account's. `follows` tells whether the entry itself has named a relay of the account.
fn choose(first: &[String], mut later: Vec<String>, own: &[String], follows: bool, needs_token: bool) -> Vec<String> {
    let is_own = |relay: &String| address::is_listed(own, relay);
    if needs_token {
        // The token is for no other relay, so a store has only the account's relays, or none of
        // them.
        if follows {
            return own.into();
        }
        // A thief can write `later`, and must not move the store away from its real relays.
        later.retain(|relay| !is_own(relay));
    }
    // The account's come first, so that no flood of others displaces them.
    let mut relays = Vec::from(if follows || later.iter().any(is_own) { own } else { &[] });
    for relay in first.iter().chain(&later) {
        if !relays.contains(relay) {
            relays.push(relay.clone());
            // One invalid address, or one too many, would keep the store from opening.
            if address::parse(&relays).is_err() {
                relays.pop();
            }
        }
    }
    relays
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recorded_relay_never_displaces_those_of_the_entry() {
        let [foreign, own] = ["wss://friend.test", "wss://app.test"].map(|relay| [relay.to_owned()]);
        let chosen = |needs_token| choose(&foreign, own.to_vec(), &own, false, needs_token);
        assert_eq!(chosen(false), [&own[..], &foreign].concat());
        assert_eq!(chosen(true), foreign);
    }
}
