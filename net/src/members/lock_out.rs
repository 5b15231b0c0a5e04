//! The calls for a member of an account, which need its root or take its keys.

use std::sync::Arc;

use gossipstore_core::{
    id::MemberId,
    membership::{Authority, Membership, Operation},
    mutation::Mutation,
    roster::{Access, Change},
};

use super::{ChangeOptions, LockOutOptions, Members, MembersError};
use crate::error::StoreError;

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

    /// Replaces this member's keys, so that all devices without the new ones are signed out.
    /// Returns the rekey when all mailboxes have it, or by the options one of them. Calling it again
    /// with the same authority completes it.
    ///
    /// # Errors
    /// Fails if too few mailboxes answer, if the member is not accepted yet, or if it has the keys
    /// of a later lock-out. The keys may be replaced on this device then.
    pub async fn lock_out(
        &self,
        authority: &Authority,
        options: LockOutOptions,
    ) -> Result<Arc<Operation>, MembersError> {
        let change = Change::LockOut(authority.clone());
        let is_blind = self.store.mutated().is(Mutation::LockOutWithoutReading);
        if !is_blind {
            self.ask_for(None).await.require_for(options)?;
        }
        let access = self.store.update_roster(|roster, now| {
            roster.use_authority(authority, now);
            roster.access()
        })?;
        let is_member = self.store.read_roster(|roster, _| roster.role().is_some());
        if matches!(access, Access::Joining | Access::Waiting) && !is_blind {
            // No log would store the rekey, and the old keys would count once it is accepted.
            return Err(MembersError::NotAccepted);
        }
        let mut packs = Vec::new();
        if is_member && !is_blind {
            let reading = self.read_mailboxes(&change).await;
            if !options.skip_silent_relays {
                reading.require_for(options)?;
            }
            packs = reading.valid_packs();
        }
        self.commit(&change, &packs).await?;
        let (rekey, is_logged) = self.store.read_roster(|roster, _| {
            let rekey = roster.last_rekey().cloned();
            let is_logged = rekey.as_ref().is_some_and(|rekey| roster.log().contains(&rekey.id));
            (rekey, is_logged)
        });
        let rekey = rekey.ok_or(MembersError::NotAccepted)?;
        if is_logged {
            self.ask_for(Some(rekey.id)).await.require_for(options)?;
        }
        Ok(rekey)
    }

    /// Like [`Self::hand_over`], for an owner that belongs to an account.
    ///
    /// # Errors
    /// Fails if this member is not the owner, or if the authority is another member's.
    pub async fn hand_over_with(
        &self,
        authority: Authority,
        heir: MemberId,
        options: ChangeOptions,
    ) -> Result<(), MembersError> {
        self.apply(Change::HandOverWith(heir, authority), options.force).await
    }

    /// Exchanges the log with all mailboxes. That also keeps relays from deleting them as unused.
    ///
    /// # Errors
    /// Fails if one does not answer.
    pub async fn visit(&self) -> Result<(), MembersError> {
        self.ask_for(None).await.require_all(None)
    }
}
