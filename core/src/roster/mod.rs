//! The roster: a state machine in front of the replica that keeps the membership log (PROTOCOL.md,
//! section 10). It merges the log with those of peers and relays, and decides which peers, frames
//! and gossip reach the replica. The replica itself knows only which peers may write.
//!
//! ```text
//! connect, receive, disconnect   links: both ends merge logs and agree on their roles
//! sign_gossip, open_envelope     signed envelopes of gossip
//! merge                          the log of a relay
//! invite, apply, set_name        own operations
//! ```
//!
//! After each call, drain [`Roster::poll_output`].

mod access;
mod changes;
mod cleanup;
mod delegated;
mod envelope;
mod error;
mod inviting;
mod links;
mod naming;
mod record;
mod relay_log;
mod throttle;

use alloc::{collections::VecDeque, string::String, sync::Arc, vec::Vec};

pub use self::{
    access::Access,
    changes::{Change, Impact},
    envelope::{Envelope, EnvelopeError},
    error::MemberError,
    relay_log::RelayLog,
};
use self::{access::Claim, links::Link, record::Record, throttle::Throttle};
use crate::{
    id::{MemberId, Peer},
    membership::{
        Body, KeySource, Keys, Log, LogError, Member, Membership, Names, Operation, PublicKey, Refusal, Role,
        read_offer,
    },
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
    /// This member has new keys, which it has to prove to a peer.
    Identify(Peer),
    /// A peer has sent something that no correct one sends.
    Violation(Peer),
}

/// The membership log of one device, and its links to others.
#[derive(Debug)]
pub struct Roster {
    membership: Membership,
    keys: Keys,
    claim: Option<Claim>,
    log: Arc<Log>,
    record: Record,
    /// The name that this member takes unless it has one.
    first_name: Option<String>,
    first_name_counter: u64,
    /// The operations by which this device asks to join. They enter its log from others.
    application: Vec<Arc<Operation>>,
    access: Access,
    refusal: Option<Refusal>,
    /// The last [`Input::SetRights`].
    fed_rights: Option<Rights>,
    /// The last [`Input::SetCutoffs`].
    fed_cutoffs: Vec<(MemberId, u64)>,
    links: OrderedMap<Peer, Link>,
    throttle: Throttle,
    /// See [`Self::set_relay_witnesses`].
    relay_witnesses: Option<Vec<PublicKey>>,
    /// Whether new links wait, because a relay may be about to report a removal.
    is_awaiting_relay: bool,
    has_owner_conflict: bool,
    /// Counts the changes of the log, modulo 256.
    version: u8,
    /// Counts the changes after which somebody may no longer read or write.
    revocations: u64,
    relay_ahead_ms: i64,
    outputs: VecDeque<RosterOutput>,
    /// See [`Self::take_changes`].
    changes: Option<Vec<(Arc<Log>, bool)>>,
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
        let record = match record {
            [] => Record {
                tickets: Vec::from_iter(membership.ticket.clone()),
                ..Record::default()
            },
            _ => Record::read(&mut reader)?,
        };
        if let Some((KeySource::Delegation(first), later)) =
            Some(&mut membership.source).zip(record.delegation.as_ref())
        {
            first.merge(later);
        }
        let keys = membership.keys();
        let store = membership.first_owner();
        let stored_log = reader.rest();
        let log = match stored_log {
            // The first owner's join follows from its secret, so it need not be stored.
            [] if keys.identity() == store && membership.handover.is_none() => {
                Log::decode(store, keys.join(None, store).bytes())
            }
            bytes => Log::decode(store, bytes),
        };
        let mut roster = Self {
            membership,
            keys,
            claim: None,
            log: Arc::new(log?),
            record,
            first_name,
            first_name_counter: naming::CHOSEN_COUNTER_MIN.saturating_sub(1 + now.0 / 1_000),
            application: Vec::new(),
            access: Access::Joining,
            refusal: None,
            fed_rights: None,
            fed_cutoffs: Vec::new(),
            links: OrderedMap::new(),
            throttle: Throttle::default(),
            relay_witnesses: Some(Vec::new()),
            is_awaiting_relay: false,
            has_owner_conflict: false,
            version: 0,
            revocations: 0,
            relay_ahead_ms: 0,
            outputs: VecDeque::new(),
            changes: None,
        };
        roster.update_claim();
        roster.follow_log();
        if roster.is_account() {
            // The log of 9de12669 took more notes.
            roster.keep_refused_notes(&read_offer(stored_log)?);
        }
        // The stored data are those of the stored log's keys.
        roster.outputs.clear();
        roster.update_access(now);
        roster.feed_cleanup(false);
        roster.take_first_name(now);
        // `None` means that the store has no mailboxes, and makes writers the witnesses of this
        // admin's invitations. That is not known yet, and the steps above can sign witnesses. So
        // they have run with an empty list of relays.
        roster.relay_witnesses = None;
        Ok(roster)
    }

    /// Returns each state of the log since the last call, and whether an own call has caused it.
    /// For simulations: nothing is recorded before the first call.
    pub fn take_changes(&mut self) -> Vec<(Arc<Log>, bool)> {
        self.changes.replace(Vec::new()).unwrap_or_default()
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

    /// Returns how often a writer has lost its right, over all openings.
    pub fn writer_removals(&self) -> u64 {
        self.record.writer_removals
    }

    /// Returns whether an own change of a role or an invitation, or a note, has no copy elsewhere.
    pub fn has_unsent_change(&self) -> bool {
        self.record.has_unsent_change || !self.lost_notes().is_empty()
    }

    /// Returns whether a relay or a peer has shown another owner since this roster was opened.
    pub fn has_owner_conflict(&self) -> bool {
        self.has_owner_conflict
    }

    /// Returns the later of the own and the relay's time. Invitations expire by it, so that a relay
    /// cannot keep them alive.
    pub fn latest_seconds(&self, now: Timestamp) -> u64 {
        self.seconds(now).max(now.0 / 1_000)
    }

    /// Returns the time of the relay, or else the own, in seconds since 1970.
    pub fn seconds(&self, now: Timestamp) -> u64 {
        now.0.saturating_add_signed(self.relay_ahead_ms) / 1_000
    }

    /// Takes the value of [`Input::RelayClock`].
    pub fn set_relay_clock(&mut self, ahead_ms: i64, now: Timestamp) {
        self.relay_ahead_ms = ahead_ms;
        self.update_access(now);
    }

    /// Returns the first record of a store whose secret this device has just drawn.
    pub fn record_of_new_store() -> Vec<u8> {
        let record = Record {
            has_arrived: true,
            ..Record::default()
        };
        record.encode()
    }

    /// Returns whether this device has created the store, or has ever completed a sync of it.
    pub fn has_arrived(&self) -> bool {
        self.record.has_arrived
    }

    /// Records a complete sync with a writer or a mailbox.
    pub fn on_arrived(&mut self) {
        self.update_record(&|record| record.has_arrived = true);
    }

    /// Handles [`Event::Agreed`](crate::replica::Event::Agreed).
    pub fn on_agreed(&mut self) {
        self.update_record(&|record| record.may_need_reload = false);
    }

    /// Merges the operations of a relay or of a key pack.
    ///
    /// # Errors
    /// If a signature is wrong, or they name another owner. Nothing has changed then.
    pub fn merge(&mut self, operations: &[Arc<Operation>], now: Timestamp) -> Result<(), LogError> {
        self.merge_from(operations, None, now)
    }

    /// Notes that a relay or a writer has all decisions of this log.
    pub fn on_log_copied(&mut self, now: Timestamp) {
        // A ticket is needless if the member already has its role. But an admin may have removed
        // the member and then invited it again, so the role alone proves nothing. A policy repeats
        // its admin's earlier statements: once the log has the invitation, it has that removal.
        let is_needless = self
            .claim
            .as_ref()
            .zip(self.membership.ticket.as_ref())
            .is_some_and(|(claim, ticket)| {
                self.role() >= Some(ticket.role)
                    && !self.log.contains(&claim.join.id)
                    && self.log.table().state(claim.join.enrollment().invitation).is_some()
            });
        self.update_record(&|record| {
            record.has_unsent_change = false;
            record.is_ticket_spent |= is_needless;
        });
        self.update_access(now);
    }

    /// Returns the earlier of the own and the relay's time, which dates new invitations and
    /// statements. So a relay that reports a future time can neither extend an invitation nor make
    /// a statement outrank later ones.
    fn earliest_seconds(&self, now: Timestamp) -> u64 {
        self.seconds(now).min(now.0 / 1_000)
    }

    /// Merges operations. `source` is a peer that has them all.
    fn merge_from(
        &mut self,
        operations: &[Arc<Operation>],
        source: Option<Peer>,
        now: Timestamp,
    ) -> Result<(), LogError> {
        let operations = self.throttle.allowed(operations, now);
        let merged = self
            .log
            .merge_as_witness(&operations, &self.keys.pair.signing, None, self.latest_seconds(now));
        if matches!(merged, Err(LogError::OwnerConflict)) && !core::mem::replace(&mut self.has_owner_conflict, true) {
            self.outputs.push_back(RosterOutput::Changed);
        }
        let Some(merged) = merged? else {
            return Ok(());
        };
        // A former owner could send a newcomer the log from before its handover, in which it is
        // still the owner. The invitation names the last handover. So a log without handovers
        // accepts a merge only if the result has that one.
        let has_handover =
            self.membership.handover.is_none_or(|id| merged.contains(&id)) || !self.log.handovers().is_empty();
        if has_handover && self.throttle.admit(&self.log, &merged, self.keys.identity()) {
            // The new operations are not sent back to `source`, unless this device may just have
            // attested a join. `source` lacks that attestation.
            let may_have_attested = operations
                .iter()
                .any(|join| join.join().is_some() && join.witness().is_none());
            self.replace_log(merged, false, source.filter(|_| !may_have_attested), now);
        }
        Ok(())
    }

    /// Takes the next log, and draws the consequences.
    fn replace_log(&mut self, log: Log, is_own: bool, source: Option<Peer>, now: Timestamp) {
        let before = core::mem::replace(&mut self.log, Arc::new(log));
        self.changes
            .iter_mut()
            .for_each(|changes| changes.push((Arc::clone(&self.log), is_own)));
        self.record.has_unsent_change |= is_own;
        let is_writer_removed = self.log.has_taken(Role::Writer, &before);
        self.record.writer_removals = self.record.writer_removals.wrapping_add(is_writer_removed.into());
        self.revocations += u64::from(self.log.has_revoked(&before) || self.log.needs_newer_version());
        self.version = self.version.wrapping_add(1);
        let me = self.keys.identity();
        if let Some(last) = before.member(&me).filter(|_| self.log.member(&me).is_none()) {
            // The log drops the name with the member, who may be accepted or invited again.
            self.first_name = self.name_of(last);
        }
        if self.record.had_enrollment
            && before
                .enrollments_of(&me)
                .iter()
                .any(|enrollment| self.log.table().removes(*enrollment))
        {
            self.record.is_removed = true;
            self.record.is_ticket_spent |= self
                .claim
                .as_ref()
                .is_some_and(|claim| self.log.table().removes(claim.join.enrollment()));
        }
        self.keep_lost_notes(before.table().notes());
        self.follow_log();
        self.update_access(now);
        self.feed_cleanup(before.allows_pruning());
        self.record.may_need_reload |= is_writer_removed && self.rights() != Rights::Write;
        self.store();
        self.announce(&before, source, now);
        if is_writer_removed {
            // This must follow `announce`, which ends the sessions with the removed writer. An
            // interrupted session keeps its stage, and this input drops those stages, too.
            self.feed(Input::WriterRemoved);
        }
        self.outputs.push_back(RosterOutput::Changed);
        self.take_first_name(now);
        self.update_witnesses(now);
        self.ask_again(&before, now);
        self.repeat_rekey(now);
    }

    /// Takes the owner, the own enrollment and the generation of the own keys from the log.
    fn follow_log(&mut self) {
        self.membership.handover = self
            .log
            .handovers()
            .last()
            .map(|last| last.id)
            .or(self.membership.handover);
        let me = self.log.member(&self.keys.identity());
        if me.is_some() {
            self.record.had_enrollment = true;
            self.record.is_removed = false;
        }
        let logged = me.and_then(|me| me.rekey.as_ref());
        let rank = |rekey: &Arc<Operation>| (rekey.generation(), rekey.id);
        for rekey in logged.into_iter().chain(&self.keys.delegation().rekey) {
            // Of two rekeys to one generation, all logs keep the one with the greater id.
            if Some(rank(rekey)) > self.record.rekey.as_ref().map(rank) {
                self.record.rekey = Some(Arc::clone(rekey));
            }
        }
        let rekey = self.last_rekey().filter(|_| self.is_signed_out());
        if let Some(keys) = rekey.and_then(|rekey| self.keys.after(rekey)) {
            self.keys = keys;
            if self.is_account() {
                // Nothing that the former keys have written may outlast a lock-out.
                self.feed(Input::Reset);
            }
            self.outputs
                .extend(self.links.keys().map(|peer| RosterOutput::Identify(*peer)));
        }
    }

    fn update_record(&mut self, update: &dyn Fn(&mut Record)) {
        let before = self.record.clone();
        update(&mut self.record);
        if self.record != before {
            self.store();
            self.outputs.push_back(RosterOutput::Changed);
        }
    }

    fn store(&mut self) {
        let mut record = self.record.encode();
        record.extend(self.log.encode(&[], Names::Included));
        self.feed(Input::StoreRoster(record));
    }

    fn feed(&mut self, input: Input) {
        self.outputs.push_back(RosterOutput::Feed(input));
    }
}
