//! One replica of one store, as a state machine: a driver feeds it inputs and drains its outputs.
//!
//! ```text
//! Input::Command      one transaction: made visible, gossiped and handed to storage;
//!                     the reply follows when it is durable
//! Input::Gossiped     applied if its dependencies are visible; else buffered, and a
//!                     session fetches the missing events
//! Input::PeerUp, Received, Drained
//!                     sessions, each of which ends in one commit
//! Input::Replay       a bundle or a recorded session of a pack or a backup
//! Input::SetPresence  sent to peers and reported to callers, never stored
//! Input::Tick         timeouts, repair of differences, digests
//! ```
//!
//! After each input, drain [`Replica::poll_output`] until it is empty before the next input.
//! Commands, gossip and sessions all end in `commit`, which produces one batch for storage, one
//! event for callers and one digest for the peers.

#[cfg(feature = "sim")]
mod bounds;
mod config;
mod cutoffs;
mod error;
mod inbox;
mod io;
mod peers;
mod presence;
mod random;
mod reads;
mod receive;
mod sessions;
mod storage;
mod upkeep;
mod values;
mod write;

use alloc::collections::VecDeque;
use core::cell::RefCell;

pub(crate) use self::sessions::source::StoreAt;
pub use self::upkeep::lost_updates::LostUpdates;
pub use self::{
    config::Config,
    error::{CommandError, StorageFailure},
    io::*,
    reads::Item,
    receive::replay::Replay,
    storage::opener::{Opened, Opener, OpeningError},
    values::{repair::Repair, value_state::ValueState},
    write::{
        restore::{EditedDocument, Restore, Restored},
        write_batch::{
            CausalView, Compaction, DocumentEdit, Expected, FieldChange, FieldOperation, History, Kept, NewRow,
            Operation, Outcome, RowAction, Seen, Write, WriteBatch,
        },
    },
};
use self::{
    cutoffs::Cutoffs,
    inbox::{INPUT_BYTES_MAX, Inbox},
    peers::{
        digests::Digests,
        link::{Link, PeerKind},
    },
    random::Random,
    receive::{acceptance::Acceptance, merge::Merge, pending_txns::PendingTxns},
    sessions::{Sessions, next_anti_entropy},
    storage::durability::Durability,
    upkeep::{
        backlog::Backlog,
        crowded_keys::CrowdedKeys,
        expiry::Expiry,
        reload::{ReloadBackoff, ReloadState},
    },
    values::value_fetcher::ValueFetcher,
    write::commands::Commands,
};
use crate::{
    budget::Budget,
    id::{Peer, PresenceHost},
    ordered::OrderedMap,
    presence::Presences,
    rows::{QueryPlanner, SearchTexts},
    store::Store,
    time::{Clock, Timestamp},
    wire::Tag,
};
pub use crate::{
    causality::{
        ContentId, Context, Equivocation, Evidence, Key, Kind, StoredValue, Tip, Value, ValueRef, VersionVector,
    },
    store::{BatchId, Change, Moment, Origin, RefusalKind, RequestId, Scan, Winner},
};

/// The work of a turn is measured in units: merging one event costs one. Each input costs
/// `UNITS_PER_INPUT`. In addition, one unit is charged for every `BYTES_PER_UNIT` bytes read, every
/// `PENDING_TXNS_PER_UNIT` pending transactions examined and every `AUTHORS_PER_UNIT` authors
/// scanned.
const UNITS_PER_INPUT: usize = 64;
const BYTES_PER_UNIT: usize = 64;
const PENDING_TXNS_PER_UNIT: usize = 8;
const AUTHORS_PER_UNIT: usize = 64;

/// Describing this many events to a peer takes as long as merging one event.
const ENCODED_PER_UNIT: usize = 8;

/// Freeing this many events takes as long as merging one event.
const FREED_PER_UNIT: usize = 16;

/// A command first advances the merge in progress by up to this many events. If that completes the
/// merge, the command is executed before the call returns, else it is queued. Merging so many
/// events takes about as long as a command may take.
const COMMAND_MERGE_BUDGET: usize = 2_000;

/// One replica of one store. See the [module documentation](self) for how to drive it.
#[derive(Debug)]
pub struct Replica {
    config: Config,
    store: Store,
    /// A cache that queries build and update, although they only read.
    queries: RefCell<QueryPlanner>,
    texts: RefCell<SearchTexts>,
    clock: Clock,
    random: Random,
    digests: Digests,
    inbox: Inbox,
    outputs: VecDeque<Output>,
    durability: Durability,
    commands: Commands,
    acceptance: Acceptance,
    pending_txns: PendingTxns,
    links: OrderedMap<Peer, Link>,
    sessions: Sessions,
    /// The merge in progress: events of a session or of a long transaction. Other inputs wait for
    /// its end.
    merge: Option<Merge>,
    fetcher: ValueFetcher,
    upkeep: Upkeep,
    presences: Presences,
    cutoffs: Cutoffs,
}

/// The schedules of the changes that a replica makes on its own.
#[derive(Debug, Default)]
struct Upkeep {
    backlog: Option<Backlog>,
    /// The number of deferred values that no backlog waits for.
    lost_values: usize,
    crowded: CrowdedKeys,
    expiry: Expiry,
    /// See [`Input::AllowPruning`].
    may_prune: bool,
    /// When to write a join event, if the frontier has too many tips.
    join_at: Option<Timestamp>,
    reload: ReloadState,
    reload_backoff: ReloadBackoff,
}

impl Replica {
    /// Creates an empty replica.
    pub fn new(config: Config, now: Timestamp) -> Self {
        let mut random = Random::new(config.seed);
        let anti_entropy_at = next_anti_entropy(&config, &mut random, now);
        Self {
            store: empty_store(&config, &mut random),
            queries: RefCell::default(),
            texts: RefCell::default(),
            clock: Clock::default(),
            digests: Digests::default(),
            inbox: Inbox::default(),
            outputs: VecDeque::new(),
            durability: Durability::default(),
            commands: Commands::default(),
            acceptance: Acceptance::default(),
            pending_txns: PendingTxns::new(config.buffered_transactions_max),
            links: OrderedMap::new(),
            sessions: Sessions::new(Tag(random.next_u64() as u16), anti_entropy_at, now),
            merge: None,
            fetcher: ValueFetcher::default(),
            upkeep: Upkeep::default(),
            presences: Presences::new(config.member, PresenceHost::of(&config.seed)),
            cutoffs: Cutoffs::default(),
            random,
            config,
        }
    }

    /// Drops a live entry without an event, as a faulty replica might.
    #[cfg(feature = "sim")]
    pub fn drop_entry(&mut self, dot: &crate::id::Dot) {
        let mut edit = self.store.edit();
        edit.remove(dot);
        edit.finish(Origin::Remote);
        self.invalidate_digests();
    }

    /// Processes one input. Drain [`Self::poll_output`] until it is empty before the next call.
    ///
    /// `now` may jump ahead, but must not go back while the replica is open: every timeout would be
    /// delayed by the same amount.
    pub fn handle(&mut self, input: Input, now: Timestamp) {
        self.hide_expired(now);
        match input {
            Input::Persisted { id } => self.on_persisted(id, now),
            Input::PersistFailed { failure } => {
                self.durability.on_failed(failure, &mut self.outputs);
                self.grant_credit();
            }
            Input::BundleSaved => self.on_bundle_saved(),
            Input::Expire => {}
            Input::ClockSetBack { by_ms } => self.on_clock_set_back(by_ms, now),
            Input::SetRights(rights) => self.commands.rights = rights,
            Input::SetCutoffs(cutoffs) => self.cutoffs.stated = cutoffs,
            Input::StoreRoster(record) => self.store_roster(record),
            Input::DeclineBacklogs { until } => self.sessions.replaying_until = until,
            Input::StorageRecovered => self.durability.on_recovered(),
            Input::FinishStep => self.finish_step(now),
            Input::Mailbox { is_reachable } => self.inbox.has_mailbox = is_reachable,
            Input::IgnoreCopies { peers } => self.inbox.ignored_copies = peers,
            Input::ValuesPersisted { dots } => self.on_values_persisted(&dots),
            Input::AwaitValues { dots } => self.await_values(&dots, now),
            Input::Loaded { peer, values } => self.on_loaded(peer, values, now),
            Input::LoadFailed { peer, dots } => {
                self.supply_answer(peer, dots.into_iter().map(|dot| (dot, None)).collect())
            }
            Input::SetPresence { id, value } => self.set_presence(id, value, now),
            Input::RestorePresences { presences, former } => self.restore_presences(presences, former, now),
            Input::Command { id, command } => self.on_command(id, None, command, now),
            Input::Request { id, request, command } => self.on_command(id, Some(request), command, now),
            // Timers are checked once no work is left. Until then `poll_timeout` asks for the next
            // tick at once.
            Input::Tick if self.has_work() => self.run_turn(now),
            input => {
                self.inbox.push(input);
                // The queue waits for the step, and must not grow without bound.
                if self.inbox.bytes() > INPUT_BYTES_MAX {
                    self.finish_step(now);
                }
                self.run_turn(now);
            }
        }
        // A write may have removed the last missing value. A merge reports its progress first.
        if self.merge.is_none() {
            self.end_complete_backlog();
            self.release_held_requests(now);
        }
    }

    fn finish_step(&mut self, now: Timestamp) {
        self.advance_merge(&mut Budget::unlimited(), now);
        self.advance_write(&mut Budget::unlimited(), now);
    }

    /// Does one turn of work: a slice of the merge or command in progress, then queued work until
    /// the budget of the turn is spent.
    fn run_turn(&mut self, now: Timestamp) {
        let mut budget = self.turn_budget();
        while !budget.is_spent() {
            if !self.sessions.stages.free(&mut budget) {
                continue;
            }
            if !self.advance_merge(&mut budget, now)
                || !self.advance_write(&mut budget, now)
                || !self.apply_pending_txns(&mut budget, now)
            {
                continue;
            }
            if budget.is_spent() || self.execute_next(&mut budget, now) {
                continue;
            }
            if let Some(peer) = self.sessions.pop_ready() {
                // Encoding an answer uses up the rest of the turn.
                self.send_answer(peer);
                return;
            }
            let Some((input, bytes)) = self.inbox.pop() else { return };
            budget.spend(UNITS_PER_INPUT + bytes / BYTES_PER_UNIT + self.vector_cost());
            match input {
                Input::PeerUp {
                    peer,
                    member,
                    is_writer,
                } => self.on_peer_up(peer, PeerKind::of_member(is_writer), member, now),
                Input::WriterRemoved => self.on_writer_removed(now),
                Input::AllowPruning => self.allow_pruning(),
                Input::DeleteExpired => self.hasten_deletion(now),
                Input::Reset => self.reset(now),
                Input::MailboxRead { vector } => self.on_mailbox_read(&vector, now),
                Input::PeerDown { peer } => self.on_peer_down(peer, false, now),
                Input::PeerLeft { peer } => self.on_peer_down(peer, true, now),
                Input::Received { peer, frame } => self.on_frame(peer, &frame, now),
                Input::Replay { peer, replay } => self.on_replay(peer, *replay, now),
                Input::Backlog { vector } => self.expect(&vector, vector.events_beyond(self.store.vector()), now),
                Input::RelayClock { ahead_ms } => self.on_relay_clock(ahead_ms, now),
                Input::Uploaded { vector } => {
                    self.mark_confirmed(&vector);
                    self.end_stale_backlog(now);
                }
                Input::Repair { values } => {
                    self.store_values(values, now);
                    self.end_complete_backlog();
                }
                Input::ValuesNotFound => self.give_up_values(now),
                Input::CopiesLost => {
                    self.on_copies_lost();
                    self.mark_backlog_stale();
                }
                Input::Drained { peer } => self.on_drained(peer, now),
                Input::Compare { peer } => self.compare_with(peer, now),
                Input::Gossiped { peer, message } => self.on_gossip(peer, message, now),
                Input::Tick => self.on_tick(now),
                // `handle` processes these at once and never queues them.
                Input::Command { .. }
                | Input::Request { .. }
                | Input::Persisted { .. }
                | Input::PersistFailed { .. }
                | Input::BundleSaved
                | Input::Expire
                | Input::ClockSetBack { .. }
                | Input::SetRights(_)
                | Input::SetCutoffs(_)
                | Input::StoreRoster(_)
                | Input::DeclineBacklogs { .. }
                | Input::StorageRecovered
                | Input::FinishStep
                | Input::Mailbox { .. }
                | Input::IgnoreCopies { .. }
                | Input::ValuesPersisted { .. }
                | Input::AwaitValues { .. }
                | Input::Loaded { .. }
                | Input::LoadFailed { .. }
                | Input::SetPresence { .. }
                | Input::RestorePresences { .. } => {}
            }
        }
    }

    /// The budget of one turn, in events.
    fn turn_budget(&self) -> Budget {
        Budget::of(self.config.slice_events.max(1))
    }

    /// The cost of scanning the version vector, in events.
    fn vector_cost(&self) -> usize {
        self.store.vector().len() / AUTHORS_PER_UNIT
    }

    /// Returns the next output for the driver, or `None` when all are drained.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.durability.poll_output(&mut self.outputs)
    }

    /// Returns whether [`Input::Tick`] is needed at once, because work is left: a merge or a
    /// command is in progress, or other work is queued. The driver may handle other things in
    /// between.
    pub fn has_work(&self) -> bool {
        self.merge.is_some()
            || self.commands.job.is_some()
            || self.pending_txns.has_work()
            || !self.inbox.is_empty()
            || !self.commands.queue.is_empty()
            || self.sessions.has_work()
    }

    /// Returns when the replica needs [`Input::Tick`], if no other input comes before. The time is
    /// in the past if the replica [has work](Self::has_work).
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        if self.has_work() {
            return Some(Timestamp::default());
        }
        if self.upkeep.reload.is_due() {
            return Some(Timestamp::default());
        }
        let has_peers = !self.links.is_empty();
        let mut earliest = None;
        let mut consider =
            |times: &[Option<Timestamp>]| earliest = times.iter().flatten().copied().chain(earliest).min();
        consider(&[
            self.stage_expires_at(),
            self.upkeep.crowded.next_due(),
            self.upkeep.join_at,
            self.expiry_timeout(),
            self.presences.poll_timeout(has_peers),
        ]);
        // Without peers there are no sessions and digests to schedule.
        if has_peers {
            consider(&[
                self.pending_txns.gap_at,
                self.fetcher.lost.retry_at,
                self.fetcher.retry_at,
                self.upkeep.reload.poll_timeout(),
                self.divergence_timeout(),
                Some(self.sessions.poll_timeout()),
            ]);
        }
        for link in self.links.values() {
            consider(&[self.session_deadline(link), self.repair_at(link)]);
        }
        earliest
    }
}

fn empty_store(config: &Config, random: &mut Random) -> Store {
    Store::new(
        config.ring_records,
        config.block_dots,
        config.siblings_max,
        random.next_u64(),
        config.values,
    )
    .with_sync_points(config.step_bytes(), config.tips_max)
}
