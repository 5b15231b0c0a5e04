//! Invitations and changes of roles. `gossipstore_core::roster` has the rules. This module adds
//! what takes time: it reads the mailboxes before a right is taken away, and waits for the disk.

mod closing;

use std::{error::Error, fmt, sync::Arc, time::Duration};

use futures::{
    StreamExt as _,
    future::{Either, select},
    stream::FuturesUnordered,
};
use gossipstore_core::{
    id::MemberId,
    mailbox::Packs,
    membership::{Invitation, InvitationError, PackHash, Role, Terms},
    replica::CommandError,
    roster::{MemberError, Roster},
    time::Timestamp,
};

use crate::{
    error::StoreError,
    member_list::{MemberList, MemberRole},
    replica::{SharedReplica, events::WatchedPrefixes},
};

/// How long a change waits for the first mailbox, and then for the others. A slow relay must not
/// hold up a removal.
const READING_TIMEOUT: Duration = Duration::from_secs(30);
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(10);

/// The members of an open store. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Members {
    store: Arc<SharedReplica>,
    /// The name of the store.
    name: Arc<str>,
}

/// The conditions of a new invitation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct InviteOptions {
    /// The role that it gives. The default is writer, and reader for a public link.
    pub role: Option<MemberRole>,
    /// How many may join by it. The default is 1,000, and 1 for an admin.
    pub uses: Option<u32>,
    /// When it ends, in seconds since 1970. The default is in seven days, and never for a public
    /// link.
    pub expires: Option<u64>,
    /// Whether anybody can read with it, without joining.
    pub is_public: bool,
}

/// Why a member or an invitation was not changed.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MembersError {
    /// The rules do not allow it. Nothing was changed.
    Refused(MemberError),
    /// The store has mailboxes, and none has answered. Nothing was changed.
    MailboxUnreachable,
    /// The member has stranded writes, which its removal would give up. Nothing was changed.
    StrandedWrites,
    /// The name of the store or its relays do not fit an invitation. Nothing was changed.
    Invitation(InvitationError),
    /// The store is closed, or the change is made but not durable.
    Store(StoreError),
}

impl Members {
    pub(crate) fn new(store: Arc<SharedReplica>, name: Arc<str>) -> Self {
        Self { store, name }
    }

    /// Returns the members and the open invitations.
    /// [`NodeEvent::MembersChanged`](crate::NodeEvent::MembersChanged) reports changes.
    pub fn list(&self) -> MemberList {
        self.store.read_roster(MemberList::of)
    }

    /// Returns an invitation for [`Options::join`](crate::Options::join): text for the fragment of
    /// a link.
    ///
    /// With the default options, it returns the last such invitation while half of its time is
    /// left. Other members than admins get the one that they came by, while that is open.
    ///
    /// # Errors
    /// Fails if this member is no admin, or if the options do not fit together.
    pub async fn invite(&self, options: InviteOptions) -> Result<String, MembersError> {
        self.change(|roster, now| {
            // A name that is too long must not leave an invitation behind.
            let terms = options.terms(roster, now)?;
            let mut invitation = roster.invitation_for(&self.name, roster.keys().ticket(0, terms, &[]));
            invitation.encode()?;
            invitation.ticket = match options == InviteOptions::default() {
                true => roster.invite_by_default(now)?,
                false => roster.invite(terms, now)?,
            };
            Ok(invitation.encode()?)
        })
        .await
    }

    /// Changes the role of a member, or removes it with `None`. A lower role also revokes the
    /// invitations that it has made or come by.
    ///
    /// Before a right is taken away, the mailboxes are read, so that the member's writes in them
    /// stay. With `force`, the change is also made if none answers.
    ///
    /// # Errors
    /// Fails if this member is no admin above the other. Without `force`, it also fails if no
    /// mailbox answers, or if a removal would give up stranded writes.
    pub async fn set_role(&self, member: MemberId, role: Option<MemberRole>, force: bool) -> Result<(), MembersError> {
        let role = role.map(Into::into);
        // The log of a mailbox may have the member, or another role for it.
        let checked = self.store.read_roster(|roster, _| roster.check_role(member, role));
        let packs = match checked {
            Err(error) if error != MemberError::NoSuchMember => return Err(error.into()),
            Ok(false) => Vec::new(),
            _ => {
                let demoted = (role < Some(Role::Writer)).then_some(member);
                let was_writer = self.is_writer(member);
                let mut reading = self.read_mailboxes(demoted).await;
                if !was_writer && self.is_writer(member) {
                    // The mailboxes that answered before this was known have got no notice.
                    reading = self.read_mailboxes(demoted).await;
                }
                let vector = self.store.read(|replica| replica.vector().clone());
                if role.is_none() && !force && reading.lists.iter().any(|list| list.has_stranded_of(member, &vector)) {
                    return Err(MembersError::StrandedWrites);
                }
                reading.checked_packs(force)?
            }
        };
        self.change(|roster, now| Ok(roster.set_role(member, role, &packs, now)?))
            .await
    }

    /// Ends an invitation. Those who have joined by it stay. `force` is as for [`Self::set_role`].
    ///
    /// # Errors
    /// Fails if this member is no admin, if there is no such invitation, or if no mailbox answers.
    pub async fn revoke(&self, invitation: &str, force: bool) -> Result<(), MembersError> {
        let id = self.store.read_roster(|roster, _| {
            let mut ids = roster.log().invitations().iter().map(|invitation| invitation.id);
            let id = ids.find(|id| id.to_string() == invitation).unwrap_or_default();
            roster.check_revoke(&id).map(|_| id)
        })?;
        let packs = self.read_mailboxes(None).await.checked_packs(force)?;
        self.change(|roster, now| Ok(roster.revoke(&id, &packs, now)?)).await
    }

    /// Accepts the uploads of removed writers that are the only copy of other members' writes; see
    /// [`MailboxStatus::has_stranded_writes`](crate::MailboxStatus::has_stranded_writes). All else
    /// in these uploads is accepted, too. No role changes.
    ///
    /// # Errors
    /// Fails if this member is no admin, or if no mailbox answers.
    pub async fn accept_stranded_writes(&self) -> Result<(), MembersError> {
        let reading = self.read_mailboxes(None).await;
        reading.check_answered()?;
        let vector = self.store.read(|replica| replica.vector().clone());
        let packs: Vec<_> = reading
            .lists
            .iter()
            .flat_map(|list| list.stranded_hashes(&vector))
            .collect();
        self.change(|roster, now| Ok(roster.vouch_for(&packs, now)?)).await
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

    fn is_writer(&self, member: MemberId) -> bool {
        self.store.read_roster(|roster, _| {
            let mut found = roster.log().find_members(&member.0);
            found.any(|member| member.role >= Some(Role::Writer))
        })
    }

    /// Changes the roster, and waits until that is durable.
    async fn change<T>(
        &self,
        change: impl FnOnce(&mut Roster, Timestamp) -> Result<T, MembersError>,
    ) -> Result<T, MembersError> {
        self.store.check_disk(CommandError::StorageFails)?;
        let result = self.store.update_roster(change)??;
        if let Some(durable) = self.store.durable() {
            durable.await?;
            self.store.check_disk(CommandError::NotDurable)?;
        }
        Ok(result)
    }

    /// Returns the lists of the mailboxes that answer, after merging their logs.
    async fn read_mailboxes(&self, demoted: Option<MemberId>) -> Reading {
        let mut events = self.store.subscribe(Some(WatchedPrefixes::default()));
        while self.store.is_connecting_to_mailbox() && events.next().await.is_some() {}
        let (count, connected) = self.store.connected_mailboxes();
        let mut lists: FuturesUnordered<_> = connected.iter().map(|mailbox| mailbox.list_packs(demoted)).collect();
        let mut reading = Reading {
            count,
            lists: Vec::new(),
        };
        let mut deadline = self.store.sleep(READING_TIMEOUT);
        while let Either::Left((Some(list), _)) = select(lists.next(), &mut deadline).await {
            if list.is_some() && reading.lists.is_empty() {
                deadline = self.store.sleep(STRAGGLER_TIMEOUT);
            }
            reading.lists.extend(list);
        }
        reading
    }
}

/// The result of asking all mailboxes for their lists.
struct Reading {
    /// The number of mailboxes.
    count: usize,
    /// The lists of those that have answered.
    lists: Vec<Packs>,
}

impl Reading {
    fn check_answered(&self) -> Result<(), MembersError> {
        match self.count > 0 && self.lists.is_empty() {
            true => Err(MembersError::MailboxUnreachable),
            false => Ok(()),
        }
    }

    fn checked_packs(&self, force: bool) -> Result<Vec<PackHash>, MembersError> {
        if !force {
            self.check_answered()?;
        }
        Ok(self.valid_packs())
    }

    fn valid_packs(&self) -> Vec<PackHash> {
        self.lists.iter().flat_map(Packs::hashes).collect()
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
            expires: self.expires.unwrap_or(defaults.expires),
            ..defaults
        };
        (terms.is_public() == self.is_public)
            .then_some(terms)
            .ok_or(MemberError::InvalidTerms)
    }
}

impl From<MemberError> for MembersError {
    fn from(error: MemberError) -> Self {
        Self::Refused(error)
    }
}

impl From<InvitationError> for MembersError {
    fn from(error: InvitationError) -> Self {
        Self::Invitation(error)
    }
}

impl From<StoreError> for MembersError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl fmt::Display for MembersError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(error) => error.fmt(f),
            Self::MailboxUnreachable => f.write_str(
                "no mailbox has answered, so writes and newcomers that only a mailbox knows would be lost; try again when online; a removal can also be made with `force`",
            ),
            Self::StrandedWrites => f.write_str(
                "this member has stranded writes, which its removal would give up; accept them first, make it a reader for now, or pass `force`",
            ),
            Self::Invitation(error) => error.fmt(f),
            Self::Store(error) => error.fmt(f),
        }
    }
}

impl Error for MembersError {}
