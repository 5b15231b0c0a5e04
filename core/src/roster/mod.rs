//! The roster: a state machine in front of the replica that keeps the membership log (PROTOCOL.md,
//! section 10). It merges the log with those of peers and relays, and decides which peers, frames
//! and gossip reach the replica. The replica itself knows only who may write.
//!
//! ```text
//! connect, receive, disconnect   links: both ends merge logs and agree on their roles
//! sign_gossip, open_envelope     signed envelopes of gossip
//! merge                          the log of a relay
//! invite, set_role, revoke …     own operations
//! ```
//!
//! After each call, drain [`Roster::poll_output`].

mod access;
mod admin;
mod envelope;
mod links;
mod relay_log;
mod renames;

use alloc::{collections::VecDeque, string::String, sync::Arc, vec::Vec};

pub use self::{
    access::Access,
    admin::MemberError,
    envelope::{Envelope, EnvelopeError},
    relay_log::RelayLog,
};
use self::{links::Link, renames::Renames};
use crate::{
    id::{MemberId, Peer},
    membership::{
        Body, Identity, KeyPair, Keys, Log, LogError, Member, Membership, Names, Operation, Refusal, Role, Sender,
        Ticket,
    },
    mutation::Mutated,
    ordered::OrderedMap,
    replica::{Input, Rights},
    time::Timestamp,
    wire::{WireError, bytes::Reader},
};

/// A task for the driver.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RosterOutput {
    /// Give the replica this input.
    Feed(Input),
    /// Send a frame to a peer, in order with those of the replica.
    Send(Peer, Vec<u8>),
    /// The log or the own access has changed.
    Changed,

    /// A peer has sent something that no correct one sends.
    Violation(Peer),
}

/// The membership log of one device, and its links to others.
#[derive(Debug)]
pub struct Roster {
    membership: Membership,
    keys: Keys,
    /// The keys of the ticket.
    ticket_keys: Option<KeyPair>,
    log: Arc<Log>,
    flags: Flags,
    /// The name that this member takes unless it has one.
    first_name: Option<String>,
    /// The operations by which this device asks to join. They enter its log from others.
    application: Vec<Arc<Operation>>,
    access: Access,
    refusal: Option<Refusal>,
    /// The last [`Input::SetRights`].
    fed_rights: Option<Rights>,
    links: OrderedMap<Peer, Link>,
    renames: Renames,
    /// Whether new links wait, because a relay may be about to report a removal.
    is_awaiting_relay: bool,
    /// Counts the changes of the log, modulo 256.
    version: u8,
    /// Counts the changes after which somebody may no longer read or write.
    revocations: u64,
    relay_ahead_ms: i64,
    outputs: VecDeque<RosterOutput>,
    mutated: Mutated,
}

/// The facts that are stored with the log.
///
/// ```text
/// record = flags (1), the seed of the spent ticket or zeros (16), 0 | the last ticket, operations
/// to the end ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Flags {
    /// Whether this device may hold events that no writer has, until it has agreed with one.
    may_need_reload: bool,
    /// Whether an own change of a role or an invitation has no copy elsewhere.
    has_unsent_change: bool,
    /// A ticket that the member did not need, or has used. It must not bring it back later.
    spent_ticket: [u8; 16],
}

impl Roster {
    /// Opens the roster from its last [`Input::StoreRoster`], or from no bytes.
    ///
    /// # Errors
    /// If the record is malformed.
    pub fn open(
        mut membership: Membership,
        record: &[u8],
        first_name: Option<String>,
        now: Timestamp,
    ) -> Result<Self, WireError> {
        let mut reader = Reader::new(record);
        let mut flags = Flags::default();
        if !record.is_empty() {
            flags = Flags::read(&mut reader)?;
            membership.ticket = Ticket::read(&mut reader)?;
        }
        let log = Log::decode(membership.owner(), reader.rest())?;
        let keys = membership.keys();
        // The owner's key follows from its secret, so it need not be stored.
        let is_new_owner = membership.ticket.is_none() && log.operations().is_empty();
        let first = is_new_owner.then(|| log.merge(&[keys.key_operation(log.owner())], Sender::Trusted, 0));
        let mut roster = Self {
            ticket_keys: membership.ticket.as_ref().map(|ticket| ticket.keys()),
            membership,
            keys,
            log: Arc::new(first.and_then(Result::ok).flatten().unwrap_or(log)),
            flags,
            first_name,
            application: Vec::new(),
            access: Access::Joining,
            refusal: None,
            fed_rights: None,
            links: OrderedMap::new(),
            renames: Renames::default(),
            is_awaiting_relay: false,
            version: 0,
            revocations: 0,
            relay_ahead_ms: 0,
            outputs: VecDeque::new(),
            mutated: Mutated::default(),
        };
        roster.update_access(now);
        roster.take_first_name(now);
        Ok(roster)
    }

    /// Selects the deliberate bug.
    pub fn mutate(&mut self, mutated: Mutated) {
        self.mutated = mutated;
        #[cfg(feature = "mutations")]
        if let Some(crate::mutation::Mutation::OfLog(bug)) = mutated.get() {
            self.log = Arc::new(self.log.with_bug(bug));
        }
    }

    /// Returns the next task for the driver.
    pub fn poll_output(&mut self) -> Option<RosterOutput> {
        self.outputs.pop_front()
    }

    /// Returns the log.
    pub fn log(&self) -> &Arc<Log> {
        &self.log
    }

    /// Returns the secrets of this device.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Returns the keys of this member.
    pub fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Returns the id of this member.
    pub fn me(&self) -> MemberId {
        MemberId::of(&self.keys.identity())
    }

    /// Returns the name of a member.
    pub fn name_of(&self, member: &Member) -> Option<String> {
        match &member.name.as_ref()?.draft.body {
            Body::Name(_, sealed) => self.membership.discovery.open_name(sealed),
            _ => None,
        }
    }

    /// Returns a number that grows whenever somebody loses the right to read or write. Work that
    /// relies on an earlier log has to end then.
    pub fn revocations(&self) -> u64 {
        self.revocations
    }

    /// Returns whether an own change of a role or an invitation has no copy elsewhere.
    pub fn has_unsent_change(&self) -> bool {
        self.flags.has_unsent_change
    }

    /// Returns the time by which invitations expire: that of the relay, in seconds since 1970.
    pub fn seconds(&self, now: Timestamp) -> u64 {
        now.0.saturating_add_signed(self.relay_ahead_ms) / 1_000
    }

    /// Takes the value of [`Input::RelayClock`].
    pub fn set_relay_clock(&mut self, ahead_ms: i64, now: Timestamp) {
        self.relay_ahead_ms = ahead_ms;
        self.update_access(now);
    }

    /// Handles [`Event::Agreed`](crate::replica::Event::Agreed).
    pub fn on_agreed(&mut self) {
        self.set_flags(Flags {
            may_need_reload: false,
            ..self.flags
        });
    }

    /// Merges the operations of a relay or of a key pack.
    ///
    /// # Errors
    /// If a signature is wrong, or the log is full. Nothing has changed then.
    pub fn merge(&mut self, operations: &[Arc<Operation>], now: Timestamp) -> Result<(), LogError> {
        self.merge_from(operations, Sender::Trusted, None, now)
    }

    /// Notes that a relay or a writer has the same log.
    pub fn on_log_copied(&mut self, now: Timestamp) {
        let ticket = self.membership.ticket.as_ref();
        let spent = ticket.filter(|ticket| self.log.role(&self.keys.identity()) >= Some(ticket.role));
        self.set_flags(Flags {
            has_unsent_change: false,
            spent_ticket: spent.map_or(self.flags.spent_ticket, |ticket| ticket.seed),
            ..self.flags
        });
        self.update_access(now);
    }

    /// Merges operations, and draws the consequences. `source` is a peer that has them all.
    fn merge_from(
        &mut self,
        operations: &[Arc<Operation>],
        sender: Sender,
        source: Option<Peer>,
        now: Timestamp,
    ) -> Result<(), LogError> {
        let operations = self.renames.allowed(operations, now);
        let Some(merged) = self.log.merge(&operations, sender, self.seconds(now))? else {
            return Ok(());
        };
        let before = core::mem::replace(&mut self.log, Arc::new(merged));
        self.renames.count(&before, &self.log, self.keys.identity());
        let has_lost = |role| {
            let had = |member: &&Member| member.role >= Some(role);
            before
                .members()
                .iter()
                .filter(had)
                .any(|member| self.log.role(&member.identity) < Some(role))
        };
        let is_closed = |id: &Identity| self.log.invitation(id).is_none_or(|invitation| invitation.is_closed);
        let mut open = before.invitations().iter().filter(|invitation| !invitation.is_closed);
        let is_writer_removed = has_lost(Role::Writer);
        let is_revoked =
            is_writer_removed || has_lost(Role::Reader) || open.any(|invitation| is_closed(&invitation.id));
        self.revocations += u64::from(is_revoked);
        self.version = self.version.wrapping_add(1);
        self.update_access(now);
        self.flags.may_need_reload |= is_writer_removed && self.rights() != Rights::Write;
        self.store();
        self.announce(&before, source, now);
        if is_writer_removed {
            // After the links, so that it also drops the stages that they leave.
            self.feed(Input::WriterRemoved);
        }
        self.outputs.push_back(RosterOutput::Changed);
        self.take_first_name(now);
        Ok(())
    }

    fn set_flags(&mut self, flags: Flags) {
        if core::mem::replace(&mut self.flags, flags) != flags {
            self.store();
            self.outputs.push_back(RosterOutput::Changed);
        }
    }

    fn store(&mut self) {
        let bits = u8::from(self.flags.may_need_reload) | u8::from(self.flags.has_unsent_change) << 1;
        let mut record = [&[bits][..], &self.flags.spent_ticket].concat();
        Ticket::write(self.membership.ticket.as_ref(), &mut record);
        record.extend(self.log.encode(&[], Names::Included));
        self.feed(Input::StoreRoster(record));
    }

    fn feed(&mut self, input: Input) {
        self.outputs.push_back(RosterOutput::Feed(input));
    }
}

impl Flags {
    fn read(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        let bits = reader.byte()?;
        Ok(Self {
            may_need_reload: bits & 1 != 0,
            has_unsent_change: bits & 2 != 0,
            spent_ticket: reader.array()?,
        })
    }
}
