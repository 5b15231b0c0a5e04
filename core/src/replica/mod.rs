//! One replica of one store, as a state machine: a driver feeds it inputs and drains its outputs.
//!
//! ```text
//! Input::Command      one transaction: made visible, gossiped and handed to storage;
//!                     the reply follows when it is durable
//! Input::Gossiped     applied if its dependencies are visible; else buffered, and a
//!                     session fetches the missing events
//! Input::PeerUp, Received, Drained
//!                     sessions, each of which ends in one commit
//! Input::Present      sent to peers and reported to callers, never stored
//! Input::Tick         timeouts, repair of differences, digests
//! ```
//!
//! After each input, drain [`Replica::poll_output`] until it is empty before the next input.
//! Commands, gossip and sessions all end in `commit`, which produces one batch for storage, one
//! event for callers and one digest for the peers.

mod admission;
mod agreement;
mod author;
#[cfg(feature = "sim")]
mod bounds;
mod causal_view;
mod commands;
mod config;
mod crowded;
mod deferred;
mod delivery;
mod digests;
mod discarded;
mod durability_gate;
mod error;
mod forked;
mod gossip;
mod io;
mod joining;
mod known_vectors;
mod link;
mod merge;
mod missing_values;
mod opening;
mod pending;
mod pending_txns;
mod persistence;
mod presence;
mod random;
mod reads;
mod recent;
mod reissue;
mod rescue;
mod sessions;
mod source;
mod writing;

use alloc::{collections::VecDeque, sync::Arc, vec::Vec};
use core::cell::OnceCell;

use self::{
    admission::Admission, crowded::Crowded, deferred::Deferred, durability_gate::DurabilityGate,
    known_vectors::KnownVectors, link::Link, merge::Merge, missing_values::MissingValues, pending::PendingCommand,
    pending_txns::PendingTxns, random::Random, recent::Recent, reissue::Reissue, sessions::anti_entropy_after,
    writing::Writing,
};
pub use self::{
    config::Config,
    error::{CommandError, StorageFailure},
    io::*,
    opening::{Opened, Opening, OpeningError},
    reads::Item,
    rescue::{LeftOut, Rescue, Rescued},
};
use crate::{
    budget::Budget,
    causality::TxnHasher,
    id::{AuthorId, Digest, Peer, PresenceHost},
    ordered::{OrderedMap, OrderedSet},
    presence::Presences,
    store::Store,
    sync::Staged,
    time::{Clock, Timestamp},
    wire::{Tag, TxnWriter},
};
pub use crate::{
    causality::{
        ContentId, Context, Equivocation, Evidence, Key, Kind, StoredValue, Tip, Value, ValueRef, VersionVector,
    },
    store::{BatchId, Change, Moment, Origin, RequestId, Scan, Winner},
};

/// The work of a turn is measured in merged events. Each input costs `INPUT_AS_EVENTS`. In
/// addition, one event is charged for every `BYTES_AS_EVENT` bytes read, every `EARLY_AS_EVENT`
/// early transactions examined and every `AUTHORS_AS_EVENT` authors scanned.
const INPUT_AS_EVENTS: usize = 64;
const BYTES_AS_EVENT: usize = 64;
const EARLY_AS_EVENT: usize = 8;
const AUTHORS_AS_EVENT: usize = 64;

/// Describing this many events to a peer takes as long as merging one event.
const DESCRIBED_AS_EVENT: usize = 8;

/// The most bytes of frames and gossip messages that may queue behind a merge. Above this limit the
/// merge is completed in one turn: one long turn is better than unbounded memory.
const INPUT_BYTES_MAX: usize = 32 * 1024 * 1024;

/// A command first advances the merge in progress by up to this many events. If that completes the
/// merge, the command is executed before the call returns, else it is queued. Merging so many
/// events takes about as long as a command may take.
const MERGED_FOR_COMMAND_MAX: usize = 2_000;

/// One replica of one store. See the [module documentation](self) for how to drive it.
#[derive(Debug)]
pub struct Replica {
    config: Config,
    store: Store,
    clock: Clock,
    random: Random,
    /// Live entries whose values the disk has lost. They are fetched from peers.
    lost: MissingValues,
    /// The deferred values: their sessions left them out, and they are fetched afterwards.
    deferred: Deferred,
    /// The author id of this opening, drawn at its first write.
    author: Option<AuthorId>,
    early: PendingTxns,
    /// The hashes of the latest transactions, to detect equivocation.
    recent: Recent,
    links: OrderedMap<Peer, Link>,
    bases: KnownVectors,
    crowded: Crowded,
    /// When to write a join event, if the frontier has too many tips.
    join_at: Option<Timestamp>,
    admission: Admission,
    /// The tag of the next HELLO. Tags are counted, so that one is reused only after 65,536
    /// sessions.
    next_tag: Tag,
    /// The stage of an interrupted session, and when it was interrupted. The next session resumes
    /// from it.
    staged: Option<(Staged, Timestamp)>,
    /// Stages that are no longer needed. They are freed in slices.
    discarded: Vec<Staged>,
    outputs: VecDeque<Output>,
    held: DurabilityGate,
    /// The merge in progress: events of a session or of a long transaction. Other inputs wait for
    /// its end.
    merge: Option<Merge>,
    inputs: VecDeque<Input>,
    /// The peers that gossip reaches, updated when an input arrives and not when it is processed.
    reached: OrderedSet<Peer>,
    /// See [`Input::Mailbox`].
    has_mailbox: bool,
    /// The total size of the frames and gossip messages in `inputs`, in bytes.
    input_bytes: usize,
    /// Peers whose answer can continue in the next free turn.
    ready_to_send: VecDeque<Peer>,
    presences: Presences,
    /// The value of [`Presences::changes`] when callers were last notified.
    presence_told: u64,
    /// Commands that wait for the merge or for the command in progress.
    pending_commands: VecDeque<PendingCommand>,
    /// Unsent events that are being written again under a new author id.
    reissue: Option<Reissue>,
    /// An author id of this replica, and how many of its events a peer is known to have applied.
    confirmed: Option<(AuthorId, u64)>,
    /// The command that is executed in slices. There is never a merge at the same time, because
    /// inputs wait for commands.
    writing: Option<Writing>,
    /// Encodes the gossip message of the transaction in progress.
    message: TxnWriter,
    /// Computes the hash of the transaction in progress.
    hasher: TxnHasher,
    /// Why storage fails at present. `None` while it works.
    refused: Option<StorageFailure>,
    next_batch: u64,
    /// The last durable batch.
    durable: Option<BatchId>,
    /// Commands whose replies wait until their batch is durable.
    waiting: VecDeque<(BatchId, CommandId)>,
    /// When the store last changed.
    changed_at: Timestamp,
    /// When to send the digest to all peers.
    digest_due_at: Option<Timestamp>,
    /// When to open a session for the missing dependencies of early transactions.
    gap_at: Option<Timestamp>,
    anti_entropy_at: Timestamp,
    digest: OnceCell<Digest>,
    /// The content digest, cached until the store changes.
    contents: OnceCell<u64>,
    snapshot: OnceCell<Arc<VersionVector>>,
}

impl Replica {
    /// Creates an empty replica.
    pub fn new(config: Config, now: Timestamp) -> Self {
        let mut random = Random::new(config.seed);
        let anti_entropy_at = anti_entropy_after(&config, &mut random, now);
        Self {
            store: Store::new(
                config.ring_records,
                config.block_dots,
                config.siblings_max,
                random.number(),
                config.values,
                config.mutated,
            ),
            clock: Clock::default(),
            lost: MissingValues::default(),
            deferred: Deferred::default(),
            author: None,
            early: PendingTxns::new(config.buffered_transactions_max),
            recent: Recent::default(),
            links: OrderedMap::new(),
            bases: KnownVectors::default(),
            crowded: Crowded::default(),
            join_at: None,
            admission: Admission::default(),
            next_tag: Tag(random.number() as u16),
            staged: None,
            discarded: Vec::new(),
            outputs: VecDeque::new(),
            held: DurabilityGate::default(),
            merge: None,
            inputs: VecDeque::new(),
            reached: OrderedSet::new(),
            has_mailbox: false,
            input_bytes: 0,
            ready_to_send: VecDeque::new(),
            presences: Presences::new(PresenceHost::of(&config.seed)),
            presence_told: 0,
            pending_commands: VecDeque::new(),
            reissue: None,
            confirmed: None,
            writing: None,
            message: TxnWriter::default(),
            hasher: TxnHasher::default(),
            refused: None,
            next_batch: 0,
            durable: None,
            waiting: VecDeque::new(),
            changed_at: now,
            digest_due_at: None,
            gap_at: None,
            anti_entropy_at,
            digest: OnceCell::new(),
            contents: OnceCell::new(),
            snapshot: OnceCell::new(),
            random,
            config,
        }
    }

    /// Drops a live entry without an event although that violates the protocol: a deliberate bug.
    #[cfg(feature = "mutations")]
    pub fn forget(&mut self, dot: &crate::id::Dot) {
        let mut edit = self.store.edit();
        edit.remove(dot);
        edit.finish(Origin::Remote);
        self.vector_changed();
    }

    /// Processes one input. Drain [`Self::poll_output`] until it is empty before the next call.
    ///
    /// `now` may jump ahead, but must not go back while the replica is open: every timeout would be
    /// delayed by the same amount.
    pub fn handle(&mut self, input: Input, now: Timestamp) {
        match input {
            Input::Persisted { id } => self.persisted(id),
            Input::PersistFailed { failure } => self.persist_failed(failure),
            Input::StorageWorks => self.refused = None,
            Input::Kept { dots } => self.kept(&dots, now),
            Input::Await { dots } => self.await_values(&dots, now),
            Input::Loaded { peer, values } => self.loaded(peer, values, now),
            Input::Present { id, value } => self.present(id, value, now),
            Input::Recalled { presences, former } => self.recall(presences, former, now),
            Input::Command { id, command } => self.command(id, None, command, now),
            Input::Call { id, call, command } => self.command(id, Some(call), command, now),
            // Timers are checked once no work is left. Until then `poll_timeout` asks for the next
            // tick at once.
            Input::Tick if self.has_work() => self.work(now),
            input => {
                self.input_bytes += bytes_of(&input);
                match &input {
                    // Commands overtake queued inputs, and must know at once which peers their
                    // gossip reaches.
                    Input::PeerUp { peer } | Input::GuestUp { peer } => {
                        self.reached.insert(*peer);
                    }
                    Input::PeerDown { peer } | Input::PeerLeft { peer } => {
                        self.reached.remove(peer);
                    }
                    _ => {}
                }
                self.inputs.push_back(input);
                // Too much input is queued: complete the merge and the command in progress now.
                if self.input_bytes > INPUT_BYTES_MAX {
                    self.merge_some(&mut Budget::unlimited(), now);
                    self.write_some(&mut Budget::unlimited(), now);
                }
                self.work(now);
            }
        }
    }

    /// Does one turn of work: a slice of the merge or command in progress, then queued work until
    /// the budget of the turn is spent.
    fn work(&mut self, now: Timestamp) {
        let mut budget = self.slice();
        while !budget.is_spent() {
            if !self.free_some(&mut budget) {
                continue;
            }
            if !self.merge_some(&mut budget, now)
                || !self.write_some(&mut budget, now)
                || !self.apply_early(&mut budget, now)
            {
                continue;
            }
            if budget.is_spent() || self.carry_out_next(&mut budget, now) {
                continue;
            }
            if self.can_reissue() {
                self.reissue_next(now);
                budget.take(INPUT_AS_EVENTS);
                continue;
            }
            if let Some(peer) = self.ready_to_send.pop_front() {
                // Encoding an answer uses up the rest of the turn.
                self.fill(peer);
                return;
            }
            let Some(input) = self.inputs.pop_front() else { return };
            let bytes = bytes_of(&input);
            self.input_bytes -= bytes;
            budget.take(INPUT_AS_EVENTS + bytes / BYTES_AS_EVENT + self.vector_weight());
            match input {
                Input::PeerUp { peer } => self.peer_up(peer, self.config.value_bytes_max, now),
                Input::GuestUp { peer } => self.peer_up(peer, usize::MAX, now),
                Input::PeerDown { peer } => self.peer_down(peer, false, now),
                Input::PeerLeft { peer } => self.peer_down(peer, true, now),
                Input::Received { peer, frame } => self.received(peer, &frame, now),
                Input::Replay { peer, since } => self.replay(peer, since, now),
                Input::Mailbox { is_reachable } => self.mailbox_changed(is_reachable),
                Input::Uploaded { held } => self.uploaded(&held),
                Input::Drained { peer } => self.drained(peer),
                Input::Gossiped { peer, message } => self.gossiped(peer, message, now),
                Input::Tick => self.tick(now),
                // `handle` processes these at once and never queues them.
                Input::Command { .. }
                | Input::Call { .. }
                | Input::Persisted { .. }
                | Input::PersistFailed { .. }
                | Input::StorageWorks
                | Input::Kept { .. }
                | Input::Await { .. }
                | Input::Loaded { .. }
                | Input::Present { .. }
                | Input::Recalled { .. } => {}
            }
        }
    }

    /// The budget of one turn, in events.
    fn slice(&self) -> Budget {
        Budget::of(self.config.slice_events.max(1))
    }

    /// The cost of scanning the version vector, in events.
    fn vector_weight(&self) -> usize {
        self.store.vector().len() / AUTHORS_AS_EVENT
    }

    /// Returns the next output for the driver, or `None` when all are drained.
    pub fn poll_output(&mut self) -> Option<Output> {
        loop {
            if let Some(output) = self.held.next() {
                return Some(output);
            }
            let output = self.outputs.pop_front()?;
            if let Some(output) = self.held.filter(output) {
                return Some(output);
            }
        }
    }

    /// Returns whether [`Input::Tick`] is needed at once, because work is left: a merge or a
    /// command is in progress, or other work is queued. The driver may handle other things in
    /// between.
    pub fn has_work(&self) -> bool {
        self.merge.is_some()
            || self.writing.is_some()
            || self.early.is_roused()
            || !self.ready_to_send.is_empty()
            || !self.inputs.is_empty()
            || !self.pending_commands.is_empty()
            || !self.discarded.is_empty()
            || self.can_reissue()
    }

    /// Returns when the replica needs [`Input::Tick`], if no other input comes before. The time is
    /// in the past if the replica [has work](Self::has_work).
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        if self.has_work() {
            return Some(Timestamp::default());
        }
        if self.links.is_empty() {
            // Without peers there are no sessions and digests to schedule.
            return [
                self.stage_expires_at(),
                self.crowded.next(),
                self.join_at,
                self.presences.timeout(false),
            ]
            .into_iter()
            .flatten()
            .min();
        }
        let links = self
            .links
            .values()
            .flat_map(|link| [self.silent_at(link), self.repair_at(link)]);
        links
            .chain([
                self.digest_due_at,
                self.gap_at,
                self.stage_expires_at(),
                self.crowded.next(),
                self.join_at,
                self.lost.again_at,
                self.deferred.again_at,
                self.presences.timeout(true),
                Some(self.anti_entropy_at),
            ])
            .flatten()
            .min()
    }
}

/// The size of a frame or gossip message in memory, in bytes.
fn bytes_of(input: &Input) -> usize {
    match input {
        Input::Received { frame, .. } => frame.len(),
        Input::Gossiped { message, .. } => message.memory_bytes(),
        _ => 0,
    }
}
