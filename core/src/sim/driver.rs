//! The drivers of the replicas. A driver feeds one input at a time and executes every output. Then
//! the replica is checked.

use alloc::{format, string::ToString, vec::Vec};
use core::iter;

use super::{
    node::Node,
    oracle::{Failure, Moment},
    tracer,
    world::{World, trace},
};
use crate::{
    id::{Dot, Peer},
    replica::{CommandError, Event, Input, Output, RequestId},
    store::Batch,
    sync::SessionError,
};

impl World<'_> {
    /// Feeds one input and drains the outputs, as a real driver does.
    pub(super) fn feed(&mut self, at: usize, input: Input) -> Result<(), Failure> {
        let now = self.nodes[at].clock.read(self.now);
        let is_predictable = self.is_predictable();
        let Node {
            replica,
            authors,
            commands,
            ..
        } = &mut self.nodes[at];
        // A retry has had its effect already.
        let log = replica.store().idempotency_log();
        let is_retry = matches!(&input, Input::Request { request, .. } if log.refusals(request).is_some());
        if is_predictable
            && !is_retry
            && let Input::Command { id, command } | Input::Request { id, command, .. } = &input
        {
            // A reader sees no entry that has expired by now.
            replica.handle(Input::Expire, now);
            commands.on_command(*id, command, replica, &mut self.stats);
        }
        let expired = (input == Input::Tick && !replica.is_executing()).then(|| replica.store().first_expiry());
        let last_event = replica.last_event();
        replica.handle(input, now);
        authors.extend(replica.author());
        let has_written = replica.last_event() != last_event;
        self.stats.expiries += u64::from(has_written && expired.is_some_and(|at| at != replica.store().first_expiry()));
        let outputs: Vec<_> = iter::from_fn(|| replica.poll_output()).collect();
        for output in outputs {
            self.hash_output(at, &output);
            match output {
                Output::Send { peer, frame } => self.send(at, peer, frame),
                Output::Broadcast { message } => {
                    trace!(self, Some(at), "gossips {}", tracer::message(&message));
                    self.network.gossip(at, &message);
                }
                Output::Persist { id, batch } => {
                    self.on_persist(at, &batch)?;
                    self.nodes[at].disk.enqueue(id, batch);
                }
                Output::Emit(Event::Changed(changes)) => {
                    if let Some(key) = self.nodes[at].subscriber.apply(&changes) {
                        let message = format!("replica {at} reports a change of {key:?} that did not happen");
                        return Err(message.into());
                    }
                }
                Output::Emit(Event::Received { peer }) => {
                    self.nodes[at].receiving.remove(&peer);
                    self.stats.sessions_ended += 1;
                    trace!(
                        self,
                        Some(at),
                        "completes the session with {}",
                        self.describe_link(at, peer)
                    );
                }
                Output::Emit(Event::SiblingsDropped { key, values }) => {
                    self.stats.siblings_dropped += 1;
                    trace!(self, Some(at), "drops {values} values of {key:?}");
                }
                Output::Emit(Event::SessionFailed { peer, error }) => {
                    self.nodes[at].receiving.remove(&peer);
                    trace!(
                        self,
                        Some(at),
                        "gives up a session with {}: {error}",
                        self.describe_link(at, peer)
                    );
                    if error == SessionError::Timeout {
                        self.stats.sessions_timed_out += 1;
                    } else if self.is_suspect(at, peer, &error) {
                        self.stats.hostile_refused += 1;
                    } else {
                        // Links are reliable: frames arrive in order or not at all.
                        return Err(format!("replica {at} gave up a session: {error}").into());
                    }
                }
                Output::Emit(Event::GossipRefused { peer, error }) => self.on_gossip_refused(at, peer, &error)?,
                Output::Load { peer, evicted } => {
                    trace!(
                        self,
                        Some(at),
                        "wants {} values for {}",
                        evicted.len(),
                        self.describe_link(at, peer)
                    );
                    self.stats.values_loaded += evicted.len() as u64;
                    self.nodes[at].loads.push_back((peer, evicted));
                }
                Output::Emit(Event::Executed { id, outcome }) => {
                    let Node { commands, replica, .. } = &mut self.nodes[at];
                    let checked = commands.on_executed(id, outcome, replica);
                    checked.map_err(|message| Failure::from(message).at_replica(at))?;
                }
                Output::Emit(_) => {}
                Output::Reply { id, result: Ok(()) } => {
                    let Node { client, replica, .. } = &mut self.nodes[at];
                    let request = client.on_reply(id);
                    // A request that changed nothing has no transaction that could be lost.
                    let is_executed = |request: &RequestId| self.oracle.is_executed(request, replica.vector());
                    client.executed.extend(request.filter(is_executed));
                }
                Output::Reply {
                    id,
                    result:
                        Err(
                            error @ (CommandError::NotACounter { .. }
                            | CommandError::NoSuchRow { .. }
                            | CommandError::UndoValueLost),
                        ),
                } => {
                    self.nodes[at].client.on_reply(id);
                    self.stats.additions_refused += u64::from(matches!(error, CommandError::NotACounter { .. }));
                }
                // An undo makes the huge subtotals of the hostile member the replica's own.
                Output::Reply {
                    id,
                    result: Err(CommandError::CounterOverflow { .. }),
                } if self.hostile.is_some() => {
                    self.nodes[at].client.on_reply(id);
                }
                Output::Reply { result: Err(error), .. } => return Err(error.to_string().into()),
            }
        }
        self.check(at)
    }

    pub(super) fn on_gossip_refused(&mut self, at: usize, peer: Peer, error: &SessionError) -> Result<(), Failure> {
        trace!(
            self,
            Some(at),
            "refuses gossip of {}: {error}",
            self.describe_link(at, peer)
        );
        if !self.is_suspect(at, peer, error) {
            return Err(format!("replica {at} refused gossip: {error}").into());
        }
        self.stats.hostile_refused += 1;
        Ok(())
    }

    /// Returns whether a refused message may stem from the hostile member.
    ///
    /// Its gossip is handed on by other replicas, and its link may be gone by then. Its own replica
    /// may receive answers to a HELLO that the hostile member forged, if that HELLO has the tag of
    /// a real one.
    fn is_suspect(&self, at: usize, peer: Peer, error: &SessionError) -> bool {
        let from = self.network.other_end(at, peer);
        let is_its_link = self.is_hostile(at) || from.is_none_or(|from| self.is_hostile(from));
        let is_gossip = matches!(error, SessionError::UnexpectedEvent(_));
        !self.is_predictable() || self.hostile.is_some() && (is_its_link || is_gossip)
    }

    /// Checks that a replica holds the expected state and exceeds no bound.
    pub(super) fn check(&mut self, at: usize) -> Result<(), Failure> {
        let node = &mut self.nodes[at];
        if self.hostile.is_some()
            && let Some(message) = node.replica.exceeded_bound()
        {
            return Err(format!("replica {at} holds too many {message}").into());
        }
        if self.is_predictable() {
            let moment = Moment {
                step: self.step,
                replica: at,
            };
            let node = &mut self.nodes[at];
            let result = self.oracle.check(&mut node.expected, &node.replica, moment);
            result.map_err(|failure| failure.at_replica(at))?;
        }
        let node = &self.nodes[at];
        if !node.subscriber.agrees_with(&node.replica) {
            return Err(format!("replica {at} shows a change that it did not report").into());
        }
        Ok(())
    }

    /// Adds an output to the hash of the trace.
    fn hash_output(&mut self, at: usize, output: &Output) {
        self.trace_hash.update(&[at as u8]);
        match output {
            Output::Send { peer, frame } => {
                self.trace_hash.update(&peer.0.to_le_bytes());
                self.trace_hash.update(frame);
            }
            Output::Broadcast { message } => {
                self.trace_hash.update(message);
            }
            Output::Persist { id, batch } => {
                self.trace_hash.update(&id.0.to_le_bytes());
                for (author, n) in &batch.vector {
                    self.trace_hash.update(&author.0);
                    self.trace_hash.update(&n.to_le_bytes());
                }
            }
            Output::Emit(Event::Changed(changes)) => {
                for change in changes {
                    self.trace_hash.update(change.key.as_bytes());
                    let hash = change.current.as_ref().map(|winner| winner.value.content_id().hash.0);
                    self.trace_hash.update(&hash.unwrap_or_default());
                }
            }
            other => {
                self.trace_hash.update(format!("{other:?}").as_bytes());
            }
        }
    }

    fn send(&mut self, at: usize, peer: Peer, frame: Vec<u8>) {
        match tracer::kind(&frame) {
            "HELLO" => {
                self.stats.sessions += 1;
                self.nodes[at].receiving.insert(peer);
            }
            "LEAVES" => self.stats.leaves += 1,
            "JUDGE" => self.stats.descents += 1,
            "ASK" => self.stats.vector_descents += 1,
            "HAVE" => self.stats.resumptions += 1,
            "BODY" => self.stats.bodies += 1,
            "ENOUGH" => self.stats.sessions_deferring += 1,
            _ => {}
        }
        trace!(
            self,
            Some(at),
            "sends {} to {}",
            tracer::frame(&frame),
            self.describe_link(at, peer)
        );
        self.network.send(at, peer, frame);
    }

    fn on_persist(&mut self, at: usize, batch: &Batch) -> Result<(), Failure> {
        let node = &mut self.nodes[at];
        let past = node.persisted.clone();
        node.persisted.merge(&batch.vector.iter().copied().collect());
        trace!(
            self,
            Some(at),
            "commits {} entries, {} removed, {} records: {}",
            batch.entries.len(),
            batch.removed.len(),
            batch.records.len(),
            self.describe_state(at)
        );
        // A batch that raises the count of a single own author to a new event is a local
        // transaction. Other batches come from peers.
        if self.is_predictable()
            && let [(author, n)] = batch.vector[..]
            && self.nodes[at].authors.contains(&author)
            && !self.oracle.contains_event(&Dot::new(author, n))
        {
            let moment = Moment {
                step: self.step,
                replica: at,
            };
            self.nodes[at].commands.on_local_txn(batch);
            self.stats.deletes += batch.records.len() as u64;
            self.stats.transactions += u64::from(batch.entries.len() + batch.records.len() > 1);
            let result = self.oracle.record_txn(author, &past, batch, moment);
            result.map_err(|failure| failure.at_replica(at))?;
        }
        Ok(())
    }
}
