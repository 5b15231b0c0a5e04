//! The lock-out, and the other calls for a member that belongs to an account (PROTOCOL.md, section
//! 13).
//!
//! # Example
//!
//! Ada's account lists the store "trip". A thief takes her phone, which has the keys of generation
//! 0 for the account and for that store. It lacks the *root*, from which later generations derive.
//!
//! 1. On her laptop, Ada enters her phrase, which is the root, and calls `signOutOthers`.
//! 2. The laptop derives the keys of a new generation. It signs a *rekey* for the account's own
//!    store first, so that the thief cannot read any store that she adds later. "trip" is now
//!    *exposed*: the old keys still work there.
//! 3. For "trip", [`Members::lock_out`] merges the log of each mailbox, so that the rekey loses no
//!    decision. It lists the valid packs, because those that the old key has signed would become
//!    void. Then it signs the rekey, and waits until the mailboxes have it.
//! 4. The laptop notes that rekey in the account, so "trip" is no longer exposed. If the laptop
//!    stops before, `resume` repeats step 3.
//!
//! Relays and members that have the rekey refuse the phone's keys. The thief cannot answer with a
//! rekey, because only the root yields the key that signs rekeys.
//! `wasm/ts/extensions/account/lock-out.ts` drives these steps.

use std::{sync::Arc, time::Duration};

use gossipstore_core::{
    id::MemberId,
    membership::{Authority, Membership, Operation, Ticket},
    roster::{Access, Change},
};

use super::{ChangeOptions, LockOutOptions, Members, MembersError};
use crate::{error::StoreError, relay_view::Question, transport::address::mailbox_url};

/// How long a first pass waits for the log of a relay that is not the account's, and then for its
/// packs. A thief can add such a relay. But the rekey voids the decisions and packs that it has not
/// seen.
const LOG_GRACE: Duration = Duration::from_secs(3);
const HEADERS_GRACE: Duration = Duration::from_secs(8);

/// A member of an account, with the power to replace its keys.
#[derive(Clone, Debug)]
pub struct ListedMember {
    /// Signs its rekey or its handover.
    pub authority: Authority,
    /// Whether a device of the account has seen other members in its store.
    pub is_shared: bool,
    /// The relays of the account. If the store has some of them, one of those has to confirm a
    /// lock-out, because a thief can add other relays to a store.
    pub account_relays: Vec<String>,
}

/// The result of [`Members::lock_out`].
#[derive(Clone, Debug)]
pub struct LockedOut {
    /// The operation that has replaced the keys.
    pub rekey: Arc<Operation>,
    /// The addresses of the relays that now refuse the former keys.
    pub relays: Vec<String>,
}

impl Members {
    /// Takes the keys that an account has now for this member; see
    /// [`Options::membership`](crate::Options::membership). Those of another member are left out.
    ///
    /// # Errors
    /// Fails if the store is closed.
    pub fn use_keys(&self, membership: &Membership) -> Result<(), StoreError> {
        let Some(delegation) = membership.delegation() else {
            return Ok(());
        };
        self.store
            .update_roster(|roster, now| roster.use_delegation(delegation, now))
    }

    /// Takes the tickets that an account has for this member, which open key packs.
    ///
    /// # Errors
    /// Fails if the store is closed.
    pub fn keep_tickets(&self, tickets: &[Ticket]) -> Result<(), StoreError> {
        self.store.update_roster(|roster, _| roster.keep_tickets(tickets))
    }

    /// Replaces this member's keys, so that all devices without the new ones are signed out.
    /// Returns when all mailboxes have it, or by the options one of them. Calling it
    /// again with the same authority completes it. An admin also removes the members that have
    /// left, and ends all invitations for several people.
    ///
    /// # Errors
    /// Fails if too few mailboxes answer, if they have lost the other members, if the member is not
    /// accepted yet, or if it has the keys of a later lock-out.
    /// The keys may be replaced on this device then.
    pub async fn lock_out(&self, member: &ListedMember, options: LockOutOptions) -> Result<LockedOut, MembersError> {
        let authority = &member.authority;
        let ask = |question, grace| self.ask(question, &member.account_relays, options.is_first_pass.then_some(grace));
        let reading = ask(Question::Log(None), LOG_GRACE).await;
        reading.require_for(options)?;
        let mut urls = reading.urls;
        let access = self.store.update_roster(|roster, now| {
            roster.use_authority(authority, now);
            roster.access()
        })?;
        let (log, me) = self
            .store
            .read_roster(|roster, _| (Arc::clone(roster.log()), roster.keys().identity()));
        // `access` alone is not enough here: a member that has left also counts as waiting, if the
        // thief has asked to join in its name. The log has that member, and stores its rekey.
        let is_logged = log.member(&me).is_some();
        // With a public link this device is a visitor, but another one may have asked to join.
        let waits = matches!(access, Access::Joining | Access::Waiting) || !log.enrollments_of(&me).is_empty();
        if !is_logged && waits {
            // No log would store the rekey, and the old keys would count once it is accepted.
            return Err(MembersError::NotAccepted);
        }
        if member.is_shared && is_logged && !log.has_had_others() && !options.skip_silent_relays {
            // The account knows of other members, and this log of none: the relays have lost it. A
            // rekey would void the owner's lost policy, and so remove all members that it had
            // invited.
            return Err(MembersError::MembersLost);
        }
        // Packs that the old key has signed become void unless the rekey lists them. These cases
        // get no list: no log stores the rekey of a removed member, relays show no packs to a
        // device that is signed out, an account keeps no packs, and a rekey is signed only once.
        let mut packs = Vec::new();
        if is_logged && access != Access::SignedOut && !log.is_account() && !self.has_rekey_of(authority) {
            let has_others = urls
                .iter()
                .any(|url| member.account_relays.iter().all(|own| mailbox_url(own) != *url));
            let reading = ask(Question::Headers, HEADERS_GRACE * has_others.into()).await;
            if let Err(error) = reading.require_for(options)
                && !options.skip_silent_relays
                && !self.is_overtaken(authority).await
            {
                return Err(error);
            }
            packs = reading.valid_packs();
        }
        self.commit(&Change::LockOut(authority.clone()), &packs).await?;
        while let Some(rekey) = self.logged_rekey() {
            let reading = ask(Question::Log(Some(rekey.id)), Duration::ZERO).await;
            // Of two rekeys to one generation, the logs keep only one. That may be another
            // device's.
            let is_replaced = |next: Arc<Operation>| next.id != rekey.id && next.generation() == rekey.generation();
            match reading.require_for(options) {
                Err(_) if self.logged_rekey().is_some_and(is_replaced) => continue,
                confirmed => confirmed?,
            }
            urls = reading.urls;
            break;
        }
        // No log stores the rekey of a removed member. The relays that know of its removal refuse
        // it.
        let rekey = self.store.read_roster(|roster, _| roster.last_rekey().cloned());
        let mut relays = self.store.configured_relays();
        relays.retain(|relay| urls.contains(&mailbox_url(relay)));
        let rekey = rekey.ok_or(MembersError::NotAccepted)?;
        Ok(LockedOut { rekey, relays })
    }

    /// Returns whether another device has just made the same lock-out. A relay then refuses the
    /// requests that this one has signed with the former key.
    async fn is_overtaken(&self, authority: &Authority) -> bool {
        self.merge_logs().await;
        self.has_rekey_of(authority)
    }

    fn has_rekey_of(&self, authority: &Authority) -> bool {
        self.logged_rekey()
            .is_some_and(|rekey| rekey.generation() == authority.generation)
    }

    fn logged_rekey(&self) -> Option<Arc<Operation>> {
        self.store.read_roster(|roster, _| {
            roster
                .last_rekey()
                .filter(|rekey| roster.log().contains(&rekey.id))
                .cloned()
        })
    }

    /// Like [`Self::hand_over`], for an owner that belongs to an account.
    ///
    /// # Errors
    /// Fails if this member is not the owner, or if the authority is another member's.
    pub async fn hand_over_with(
        &self,
        authority: Authority,
        successor: MemberId,
        options: ChangeOptions,
    ) -> Result<(), MembersError> {
        self.apply(Change::HandOverWith(successor, authority), options.force)
            .await
            .map(drop)
    }

    /// Exchanges the log with all mailboxes. That also keeps relays from deleting them as unused.
    ///
    /// # Errors
    /// Fails if one does not answer.
    pub async fn visit(&self) -> Result<(), MembersError> {
        self.merge_logs().await.require_all(None)
    }
}
