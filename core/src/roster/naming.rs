//! The own name.

use alloc::sync::Arc;

use super::{Access, MemberError, Roster};
use crate::{
    membership::{Body, Draft, Keys, MEMBER_NAME_BYTES_MAX, Operation},
    time::Timestamp,
};

/// The counters of first names are below this, and fall with time. So a later device of a member
/// never renames it, even before it has the log.
pub(super) const CHOSEN_COUNTER_MIN: u64 = 1 << 34;

impl Roster {
    /// Sets the own name.
    ///
    /// # Errors
    /// If the name is too long, or this device is no member and is not joining.
    pub fn set_name(&mut self, name: &str, now: Timestamp) -> Result<(), MemberError> {
        if name.len() > MEMBER_NAME_BYTES_MAX {
            return Err(MemberError::NameTooLong);
        }
        if self.access == Access::SignedOut {
            return Err(MemberError::SignedOut);
        }
        if matches!(self.access, Access::Joining | Access::Waiting) {
            self.suggest_name(name, now);
            return Ok(());
        }
        let me = self.log.member(&self.keys.identity()).filter(|me| me.role.is_some());
        let counter = match me
            .ok_or(MemberError::NotAMember)?
            .name
            .as_ref()
            .map(|name| &name.draft.body)
        {
            Some(Body::Name(counter, _)) => counter.saturating_add(1).max(CHOSEN_COUNTER_MIN),
            _ => CHOSEN_COUNTER_MIN,
        };
        self.rename(counter, name, now);
        Ok(())
    }

    /// Sets the name that this member takes unless it has one. A name that is too long is left out.
    pub fn suggest_name(&mut self, name: &str, now: Timestamp) {
        if name.len() <= MEMBER_NAME_BYTES_MAX {
            self.first_name = Some(name.into());
            self.take_first_name(now);
            self.update_access(now);
        }
    }

    /// Gives this member its first name. It loses against any that another device has set.
    pub(super) fn take_first_name(&mut self, now: Timestamp) {
        let me = self.log.member(&self.keys.identity()).filter(|me| me.role.is_some());
        if let Some(has_name) = me.map(|me| me.name.is_some())
            && let Some(name) = self.first_name.take().filter(|_| !has_name)
        {
            self.rename(self.first_name_counter, &name, now);
        }
    }

    pub(super) fn name_operation(&self, keys: &Keys, counter: u64, name: &str) -> Arc<Operation> {
        let me = self.keys.identity();
        let body = Body::Name(counter, self.membership.discovery.seal_name(&me, name));
        Draft::new(me, body).sign(&keys.pair.signing, self.log.store())
    }

    fn rename(&mut self, counter: u64, name: &str, now: Timestamp) {
        // The own signature is right, so this does not fail.
        let _ = self.merge(&[self.name_operation(&self.keys, counter, name)], now);
    }
}
