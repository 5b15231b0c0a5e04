//! The relays of a listed store, and the state that the devices of an account have recorded for it.
//!
//! A thief can write any key of the account's store. So these keys may add relays, but the relays
//! of the entry and those of the application never depend on them.

use gossipstore_core::{
    account::{Entry, Slot},
    replica::Value,
};

use super::{
    Account, AccountError, AccountStore,
    hints::{LONG_HINT_BYTES_MAX, RELAYS, SHARED, key_of},
};
use crate::{
    handle::Handle,
    replica::hint_cache::Hints,
    status::MailboxState,
    transport::address::{self, mailbox_url},
};

/// How many relays are recorded for a store beside those of its entry.
const LATER_RELAYS_MAX: usize = 4;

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
        let before = later_relays(self.hint(&key_of(RELAYS, slot)).await.as_ref());
        let mut relays = sighting.new_relays;
        relays.retain(|relay| !before.contains(relay));
        if !relays.is_empty() {
            relays.extend(before);
            while relays.len() > LATER_RELAYS_MAX || relays.join("\n").len() > LONG_HINT_BYTES_MAX {
                relays.pop();
            }
            self.set_hint(RELAYS, slot, relays.join("\n").as_bytes()).await?;
        }
        if sighting.is_shared && self.hint(&key_of(SHARED, slot)).await.is_none() {
            self.set_hint(SHARED, slot, &[]).await?;
        }
        Ok(())
    }

    /// Returns the relays at which a listed store may be, and whether a recorded relay of the
    /// account is left out. `own` are the relays of the account.
    pub(super) fn relays_of(&self, entry: &Entry, hints: &Hints, own: &[String]) -> (Vec<String>, bool) {
        let later = later_relays(hints.get(&key_of(RELAYS, entry.slot)));
        let follows = follows(entry, own);
        let needs_token = self.store.settings().needs_token;
        let omits_own = needs_token && !follows && later.iter().any(|relay| address::is_listed(own, relay));
        (choose(entry.relays(), later, own, follows, needs_token), omits_own)
    }
}

/// Returns whether an entry names a relay of the account, or did when it was added.
pub(super) fn follows(entry: &Entry, own: &[String]) -> bool {
    entry.head.follows_account || entry.relays().iter().any(|relay| address::is_listed(own, relay))
}

fn later_relays(hint: Option<&Value>) -> Vec<String> {
    let text = hint.and_then(|bytes| str::from_utf8(bytes).ok()).unwrap_or_default();
    text.lines().take(LATER_RELAYS_MAX).map(Into::into).collect()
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
    let relays = Vec::from(if follows || later.iter().any(is_own) { own } else { &[] });
    unite_relays(unite_relays(relays, first), &later)
}

/// Adds the addresses that lead to further mailboxes, as far as a store can be opened with them.
pub fn unite_relays(mut relays: Vec<String>, more: &[String]) -> Vec<String> {
    for relay in more {
        relays.push(relay.clone());
        // One invalid address, or one too many, would keep the store from opening. A second address
        // of a mailbox could name a false key.
        let count_equal = || {
            relays
                .iter()
                .filter(|other| mailbox_url(other) == mailbox_url(relay))
                .count()
        };
        if address::parse(&relays).is_err() || count_equal() > 1 {
            relays.pop();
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
