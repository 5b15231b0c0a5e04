//! Invitations and changes of roles. `gossipstore_core::roster` has the rules. This module adds
//! the steps that take time: it reads the mailboxes before a right is taken away, and waits for the
//! disk.

mod cutoff;
mod expiry;
mod lock_out;
mod options;
mod reading;
mod readmission;

use std::{sync::Arc, time::Duration};

use gossipstore_core::{
    id::MemberId,
    membership::{Invitation, InvitationError, OperationId, PackHash, Role, Terms},
    replica::CommandError,
    roster::{Change, MemberError, Roster},
    time::Timestamp,
};

pub use self::lock_out::{ListedMember, LockedOut};
pub use self::options::{ChangeOptions, LeaveOptions, LockOutOptions, RemoveOptions, RevokeOptions};
use crate::{
    error::{OpenError, StoreError, system_error},
    member_list::{InvitationReport, MemberList, MemberRole},
    replica::SharedReplica,
    status::{RelayStatus, Status},
};

/// How long an invitation with a time to live waits for the clock of a relay that is being dialled.
const RELAY_CLOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// The members of an open store. Cheap to clone.
///
/// A call that takes a right away first reads the mailboxes, so that the writes and the newcomers
/// in them stay. One mailbox has to answer, or all if the key of an admin ends. A store without
/// mailboxes needs a linked writer instead. With `force`, the call goes on in any case.
#[derive(Clone, Debug)]
pub struct Members {
    store: Arc<SharedReplica>,
    /// The name of the store.
    name: Arc<str>,
}

/// The conditions of a new invitation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct InviteOptions {
    /// Reader or writer. The default is writer, and reader for a public link.
    pub role: Option<MemberRole>,
    /// How many may join by it. The default is 10.
    pub uses: Option<u32>,
    /// How long it works, by the clock of a relay. The default is seven days, and for ever for a
    /// public link.
    pub ttl: Option<Duration>,
    /// Whether anybody can read with it, without joining.
    pub is_public: bool,
}

/// Why a member or an invitation was not changed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MembersError {
    /// The rules do not allow it. Nothing was changed.
    #[error(transparent)]
    Refused(#[from] MemberError),
    /// Too few mailboxes have answered, or have taken the change.
    #[error(
        "a mailbox cannot be used ({reason}); try again when that is mended{}",
        option.map_or_default(|option| format!(", or pass `{option}` and lose the writes and changes of members that only it has"))
    )]
    MailboxUnreachable {
        /// Why the first of the others has not.
        reason: String,
        /// The option of this call that goes on without them, if it has one.
        option: Option<&'static str>,
    },
    /// The store had other members, which no mailbox lists now. Nothing was changed.
    #[error(
        "the store had other members, whom no mailbox shows now, and who would lose their roles; resume after one of them was online, or pass `skipSilentRelays`"
    )]
    MembersLost,
    /// The store has no mailboxes, and none of its other writers is linked. Nothing was changed.
    #[error(
        "the store has no mailbox and no other writer is online, so newcomers may be unknown here; try again later, or pass `force`"
    )]
    NoWriterLinked,
    /// No mailbox knows the member yet, or it waits for an admin. Nothing was changed.
    #[error(
        "no mailbox lists this member yet, so its keys cannot be replaced; try again when an admin has been online or has accepted it"
    )]
    NotAccepted,
    /// Writes or files exist only on this device. Nothing was changed.
    #[error("some writes or files exist only on this device; sync first, or pass `discard`")]
    UnsavedWrites,
    /// A relay's address is invalid, or the system provides no random bytes. Nothing was changed.
    #[error(transparent)]
    Setup(OpenError),
    /// The member has stranded writes, which its removal would give up. Nothing was changed.
    #[error(
        "this member has stranded writes, which its removal would give up; accept them first, make it a reader for now, or pass `force`"
    )]
    StrandedWrites,
    /// The name of the store or its relays do not fit an invitation. Nothing was changed.
    #[error(transparent)]
    Invitation(#[from] InvitationError),
    /// The store is closed, or the change is made but not durable.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Members {
    pub(crate) fn new(store: Arc<SharedReplica>, name: Arc<str>) -> Self {
        Self { store, name }
    }

    /// Returns the same members, whose invitations carry another name for the store.
    #[must_use]
    pub fn named(self, name: &str) -> Self {
        Self::new(self.store, name.into())
    }

    /// Returns the members and the open invitations.
    /// [`NodeEvent::MembersChanged`](crate::NodeEvent::MembersChanged) reports changes.
    pub fn list(&self) -> MemberList {
        self.store.read_roster(MemberList::of)
    }

    /// Returns an invitation for [`Options::join`](crate::Options::join): text for the fragment of
    /// a link.
    ///
    /// With the default options, it returns the last such invitation while half of its time and
    /// uses are left, and no data has died since. Other members than admins get the one that they
    /// came by.
    ///
    /// Its holder gets no data that is dead now. If there is any, the next upload is a snapshot.
    ///
    /// # Errors
    /// Fails if this member is no admin, if the options do not fit together, or if the clock of
    /// this device is ahead of its relay's by more than the time to live.
    pub async fn invite(&self, options: InviteOptions) -> Result<String, MembersError> {
        let nonce = self.random_bytes()?;
        // Expired entries are deleted only by that clock, too.
        if options.ttl.is_some() || self.store.read(|replica| replica.store().has_expired_entries()) {
            let is_settled = |status: &Status| {
                let may_answer = |relay: &RelayStatus| relay.error.is_none() && !status.disconnected;
                self.store.has_relay_clock() || !status.relays.iter().any(may_answer)
            };
            self.store.wait_until(&is_settled, Some(RELAY_CLOCK_TIMEOUT)).await;
        }
        self.cut_off_dead_data().await?;
        self.change(|roster, now| {
            // Encode a trial invitation first. If the store's name or its relays do not fit, the
            // call then fails before the log has an open invitation.
            let terms = options.terms(roster, now)?;
            let mut invitation = roster.invitation_for(&self.name, roster.keys().ticket(nonce, terms));
            invitation.encode()?;
            invitation.ticket = match options == InviteOptions::default() {
                true => roster.invite_by_default(nonce, now)?,
                false => roster.invite(terms, nonce, now)?,
            };
            Ok(invitation.encode()?)
        })
        .await
    }

    /// Changes the role of a member, or accepts a newcomer that waits. A lower role also ends
    /// the invitations that the member has made or come by, and those for several people that
    /// would give it a higher role again.
    ///
    /// # Errors
    /// Fails if this member is no admin, or if it changes an admin and is not the owner.
    pub async fn set_role(
        &self,
        member: MemberId,
        role: MemberRole,
        options: ChangeOptions,
    ) -> Result<InvitationReport, MembersError> {
        self.apply(Change::SetRole(member, role.into()), options.force).await
    }

    /// Removes members, and ends the invitations that they have made or come by, and all others for
    /// several people. Public links and those for one person stay. Removing a newcomer that waits
    /// ends only its own invitation.
    ///
    /// # Errors
    /// As [`Self::set_role`]. Without `force`, it also fails if it would give up stranded writes.
    pub async fn remove(
        &self,
        members: Vec<MemberId>,
        options: RemoveOptions,
    ) -> Result<InvitationReport, MembersError> {
        let change = match options.purge {
            true => Change::Purge(members),
            false => Change::Remove(members),
        };
        self.apply(change, options.force).await
    }

    /// Ends an invitation. By default its members stay. Removing them ends further invitations, as
    /// [`Self::remove`] does.
    ///
    /// # Errors
    /// Fails if this member is no admin, or if there is no such invitation.
    pub async fn revoke(&self, invitation: &str, options: RevokeOptions) -> Result<InvitationReport, MembersError> {
        let id = u128::from_str_radix(invitation, 16).map_err(|_| MemberError::NoSuchInvitation)?;
        let id = OperationId(id.to_be_bytes());
        let change = match options.remove_members {
            true => Change::Ban(id),
            false => Change::Revoke(id),
        };
        self.apply(change, options.force).await
    }

    /// Gives up the role of this member, on all its devices. It waits until this device's writes
    /// have a copy elsewhere, unless it discards them.
    ///
    /// # Errors
    /// Fails for the owner, and if the writes have no copy after 30 seconds.
    pub async fn leave(&self, options: LeaveOptions) -> Result<(), MembersError> {
        if self
            .store
            .read_roster(|roster, now| roster.preview(&Change::Leave, now))?
            .takes_right
            && !options.discard
        {
            self.until_copied().await?;
        }
        self.commit(&Change::Leave, &[]).await
    }

    /// Makes another member the owner, for good. This member stays an admin.
    ///
    /// # Errors
    /// Fails if this member is not the owner.
    pub async fn hand_over(&self, member: MemberId, options: ChangeOptions) -> Result<(), MembersError> {
        self.apply(Change::HandOver(member), options.force).await.map(drop)
    }

    /// Replaces this member's keys, and revokes its invitations. If its policy is more than half
    /// full, the new one forgets former members. Other devices with its secret follow.
    ///
    /// # Errors
    /// Fails if this device is no member.
    pub async fn compact(&self, options: ChangeOptions) -> Result<(), MembersError> {
        self.apply(Change::Rekey(u32::from_le_bytes(self.random_bytes()?)), options.force)
            .await
            .map(drop)
    }

    /// Stops reporting the members whose removal or demotion does not count, because the key of the
    /// admin who signed it has ended. They keep their roles; see
    /// [`MemberInfo::returned`](crate::MemberInfo::returned).
    ///
    /// # Errors
    /// Fails if this member is no admin.
    pub async fn keep_returned(&self) -> Result<(), MembersError> {
        self.commit(&Change::KeepReturned, &[]).await
    }

    /// Accepts the uploads of removed writers that are the only copy of other members' writes; see
    /// [`MailboxStatus::has_stranded_writes`](crate::MailboxStatus::has_stranded_writes). All else
    /// in these uploads is accepted, too. No role changes.
    ///
    /// # Errors
    /// Fails if this member is no admin, or if no mailbox answers.
    pub async fn accept_stranded_writes(&self) -> Result<(), MembersError> {
        let reading = self.read_mailboxes(&Change::Endorse).await;
        reading.require_one(None)?;
        let vector = self.store.read(|replica| replica.vector().clone());
        let packs: Vec<_> = reading
            .lists
            .iter()
            .flat_map(|list| list.stranded_hashes(&vector))
            .collect();
        self.commit(&Change::Endorse, &packs).await
    }

    /// Takes the invitation and the member's name of another call that opens this store; see
    /// [`Options`](crate::Options). An invitation to another store is left out.
    ///
    /// # Errors
    /// Fails if the store is closed.
    pub fn introduce(&self, invitation: Option<&Invitation>, name: Option<&str>) -> Result<(), StoreError> {
        self.store.update_roster(|roster, now| {
            name.into_iter().for_each(|name| roster.suggest_name(name, now));
            if let Some(invitation) = invitation.filter(|invitation| roster.membership().matches(invitation)) {
                roster.use_ticket(&invitation.ticket, now);
            }
        })
    }

    /// Sets the name of this member.
    ///
    /// # Errors
    /// Fails if the name is longer than 128 bytes, or if this device is no member.
    pub async fn set_name(&self, name: &str) -> Result<(), MembersError> {
        self.change(|roster, now| Ok(roster.set_name(name, now)?)).await
    }

    /// Merges the logs of two stores of this process, without linking them. So a newcomer joins at
    /// once. For tests and simulations.
    ///
    /// # Errors
    /// Fails if one of the stores is closed.
    pub fn exchange_logs(&self, other: &Self) -> Result<(), StoreError> {
        for (from, to) in [(self, other), (other, self), (self, other), (other, self)] {
            let operations = from
                .store
                .read_roster(|roster, _| [roster.log().operations(), roster.application()].concat());
            // The operations of another store are left out.
            let _ = to.store.update_roster(|roster, now| roster.merge(&operations, now))?;
        }
        Ok(())
    }

    async fn apply(&self, change: Change, force: bool) -> Result<InvitationReport, MembersError> {
        let packs = self.prepare(&change, force).await?;
        self.change(|roster, now| {
            let before = MemberList::of(roster, now).invitations;
            roster.apply(&change, &packs, now)?;
            Ok(InvitationReport::between(
                before,
                MemberList::of(roster, now).invitations,
            ))
        })
        .await
    }

    pub(crate) async fn commit(&self, change: &Change, packs: &[PackHash]) -> Result<(), MembersError> {
        self.change(|roster, now| Ok(roster.apply(change, packs, now)?)).await
    }

    pub(crate) fn random_bytes<const N: usize>(&self) -> Result<[u8; N], MembersError> {
        self.store
            .environment()
            .random_bytes()
            .map_err(|error| MembersError::Setup(system_error(&error)))
    }

    /// Changes the roster, and waits until that is durable.
    async fn change<T>(
        &self,
        change: impl FnOnce(&mut Roster, Timestamp) -> Result<T, MembersError>,
    ) -> Result<T, MembersError> {
        self.store.with_disk(|disk, _| disk.check(CommandError::StorageFails))?;
        let result = self.store.update_roster(change)??;
        if let Some(durable) = self.store.durable() {
            durable.await?;
            self.store.with_disk(|disk, _| disk.check(CommandError::NotDurable))?;
        }
        Ok(result)
    }
}

impl InviteOptions {
    fn terms(&self, roster: &Roster, now: Timestamp) -> Result<Terms, MemberError> {
        let defaults = match self.is_public {
            true => Terms {
                role: self.role.map_or(Role::Reader, Into::into),
                uses: 0,
                expires: u64::MAX,
            },
            false => roster.default_terms(self.role.map_or(Role::Writer, Into::into), now),
        };
        let terms = Terms {
            uses: self.uses.unwrap_or(defaults.uses),
            // The clocks of relays decide when it ends. They count whole seconds, so it is rounded
            // up.
            expires: self.ttl.map_or(defaults.expires, |ttl| {
                roster.seconds(now).saturating_add(ttl.as_secs()).saturating_add(1)
            }),
            ..defaults
        };
        (terms.is_public() == self.is_public)
            .then_some(terms)
            .ok_or(MemberError::InvalidTerms)
    }
}
