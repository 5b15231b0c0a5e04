//! The random steps of a schedule: writes, network faults, crashes, disk faults and clock jumps.

use alloc::{borrow::ToOwned, format, string::String, vec::Vec};

use super::{
    disk::Disk,
    network::{InFlight, Late},
    oracle::{Failure, Moment},
    tracer,
    world::{World, trace},
};
use crate::{
    causality::Kind,
    id::{Dot, PresenceId},
    mutation::Mutation,
    replica::{Command, CommandId, Input, Key, RequestId, Value, Write},
    store::Status,
};

impl World<'_> {
    pub(super) fn random_step(&mut self) -> Result<(), Failure> {
        let node = self.random.below(self.nodes.len());
        let other = self.random.below(self.nodes.len());
        let roll = self.random.below(1_000);
        if roll < self.profile.faults_per_mille {
            return match self.random.below(12) {
                0 | 1 => self.cut(node, other),
                2 => self.cut_unnoticed(node, other),
                3 => self.block(node, other),
                4 => self.partition(),
                5 | 6 => self.crash(node),
                7 => self.restore_backup(node),
                8 => self.clone_profile(node, other),
                9 => self.hand_over(node),
                10 => self.take_over(node),
                _ => self.set_clock(node),
            };
        }
        if roll >= 1_000 - self.profile.late_per_mille {
            return self.deliver_late();
        }
        if self.profile.is(Mutation::DotEvicted) && self.random.chance(2) {
            return self.evict(node);
        }
        if self.hostile.is_some() && self.random.chance(15) {
            self.attack();
            return Ok(());
        }
        if self.profile.presence_percent > 0 && self.random.chance(self.profile.presence_percent) {
            return self.change_presence(node);
        }
        match self.random.below(100) {
            0..24 => self.write(node),
            24..32 => self.connect(node, other),
            32..59 => self.deliver_frame(),
            59..79 => self.deliver_gossip(),
            79..87 => self.flush(node),
            87..89 => self.read(node),
            89..91 => self.repair_network(),
            91..94 => self.tick().map(|_| ()),
            _ => self.advance_time(),
        }
    }

    fn write(&mut self, at: usize) -> Result<(), Failure> {
        let count = self.random.pick(&[1, 1, 1, 2, 5]);
        let mut writes = Vec::new();
        for _ in 0..count {
            let index = self.random.below(self.profile.keys);
            let key = Key::from(format!("key {index}"));
            // The first key is mostly a counter. It is deleted more often than overwritten, because
            // a plain value would end the counting.
            let is_counter = index == 0;
            if is_counter && self.random.chance(70) {
                let amount = self.random.below(9) as i64 - 3;
                self.stats.additions += 1;
                let entries = self.nodes[at].replica.siblings(&key).context;
                self.stats.additions_shared += u64::from(entries.dots().len() > 1);
                writes.push(Write::Add { key, amount });
                continue;
            }
            let stale = self.nodes[at]
                .stale_context
                .clone()
                .filter(|(stale, _)| *stale == key && self.random.chance(50));
            let context = stale.map(|(_, context)| context);
            self.stats.stale_contexts += u64::from(context.is_some());
            if self.random.chance(20) {
                let context = self.nodes[at].replica.siblings(&key).context;
                self.stats.siblings += u64::from(context.dots().len() > 1);
                self.nodes[at].stale_context = Some((key.clone(), context));
            }
            writes.push(if self.random.chance(if is_counter { 80 } else { 30 }) {
                Write::Delete { key, context }
            } else {
                let value = self.value();
                Write::Put { key, value, context }
            });
        }
        let command = if self.random.chance(2) {
            Command::Clear
        } else {
            Command::Transact(writes)
        };
        trace!(self, Some(at), "is asked to {}", describe(&command));
        let hidden = self.hidden_siblings(at, &command);
        let id = CommandId(self.step as u64);
        let input = if self.random.chance(50) {
            self.stats.requests += 1;
            self.nodes[at].client.request(id, command)
        } else {
            Input::Command { id, command }
        };
        self.feed(at, input)?;
        let store = self.nodes[at].replica.store();
        match hidden.iter().find(|dot| store.status(dot) != Status::Live) {
            Some(dot) => Err(format!("replica {at} has overwritten {dot:?}, which plain reads never showed").into()),
            None => Ok(()),
        }
    }

    /// Returns the siblings that a command must not remove. A put without a context replaces only
    /// the siblings that a plain read shows and those that the same replica wrote (PROTOCOL.md,
    /// section 1, Writing).
    ///
    /// Returns none while other work is under way, which may remove them.
    fn hidden_siblings(&mut self, at: usize, command: &Command) -> Vec<Dot> {
        let replica = &self.nodes[at].replica;
        let (Command::Transact(writes), false) = (command, replica.has_work()) else {
            return Vec::new();
        };
        let is_plain = |write: &&Write| matches!(write, Write::Put { context: None, .. });
        // Of several writes to one key the last counts, and it may be a delete.
        let once = |write: &&Write| writes.iter().filter(|other| other.key() == write.key()).count() == 1;
        let mut hidden = Vec::new();
        for write in writes.iter().filter(is_plain).filter(once) {
            let siblings: Vec<_> = replica.store().siblings(write.key()).collect();
            let others = siblings.iter().filter(|entry| {
                let is_winning =
                    entry.kind == siblings[0].kind && (entry.kind == Kind::Counter || entry.value == siblings[0].value);
                !is_winning && !replica.store().own_authors().contains(&entry.dot.author)
            });
            hidden.extend(others.map(|entry| entry.dot));
        }
        self.stats.siblings_kept += hidden.len() as u64;
        hidden
    }

    /// Changes the presence of a replica's tab, or closes the tab.
    fn change_presence(&mut self, at: usize) -> Result<(), Failure> {
        let number = self.random.next_u64();
        let is_present = self.random.chance(80);
        self.nodes[at].presence = is_present.then(|| Value::from(&number.to_le_bytes()[..]));
        self.stats.presences += 1;
        self.feed_presence(at)
    }

    /// Passes the presence of the tab to its replica.
    fn feed_presence(&mut self, at: usize) -> Result<(), Failure> {
        let (id, value) = (presence_id(at), self.nodes[at].presence.clone());
        let state = if value.is_some() { "present" } else { "gone" };
        trace!(self, Some(at), "has its tab {state}");
        self.feed(at, Input::SetPresence { id, value })
    }

    pub(super) fn value(&mut self) -> Value {
        // One bit of randomness makes equal values at several replicas likely. Eight bytes are too
        // short to be evicted.
        let bits = self.random.pick(&[64, 64, 64, 1]);
        let number = self.random.next_u64() & (u64::MAX >> (64 - bits));
        let mut value = number.to_le_bytes().to_vec();
        value.resize(self.random.pick(&[8, 60, 60, 200]), 7);
        if self.random.chance(self.profile.large_percent) {
            self.stats.large_values += 1;
            value.resize(33_000 + self.random.below(100_000), 7);
        }
        Value::from(value)
    }

    pub(super) fn cut(&mut self, a: usize, b: usize) -> Result<(), Failure> {
        if let Some(peer) = self.network.link(a, b) {
            self.stats.cuts += 1;
            self.notify_link_down(a, peer)?;
            self.notify_link_down(b, peer)?;
        }
        Ok(())
    }

    /// Cuts a link and notifies only one end. The other end keeps sending.
    fn cut_unnoticed(&mut self, notified: usize, other: usize) -> Result<(), Failure> {
        if let Some(peer) = self.network.link(notified, other) {
            self.stats.cuts_unnoticed += 1;
            self.notify_link_down(notified, peer)?;
        }
        Ok(())
    }

    /// Blocks one direction between two replicas. The other direction stays as it is.
    pub(super) fn block(&mut self, from: usize, to: usize) -> Result<(), Failure> {
        if from == to {
            return Ok(());
        }
        trace!(self, None, "the direction from {from} to {to} is blocked");
        self.stats.directions_blocked += 1;
        self.network.block(from, to);
        Ok(())
    }

    /// Partitions the network into two parts.
    fn partition(&mut self) -> Result<(), Failure> {
        let (mut left, mut right) = (Vec::new(), Vec::new());
        for at in 0..self.nodes.len() {
            if self.random.chance(50) {
                left.push(at);
            } else {
                right.push(at);
            }
        }
        trace!(self, None, "the network is partitioned into {left:?} and {right:?}");
        self.stats.partitions += 1;
        // The links stay up: neither end notices the partition.
        for (a, b) in left.iter().flat_map(|a| right.iter().map(move |b| (*a, *b))) {
            self.network.block(a, b);
            self.network.block(b, a);
        }
        Ok(())
    }

    /// Opens all directions and notifies the ends of half-open links.
    pub(super) fn repair_network(&mut self) -> Result<(), Failure> {
        self.network.unblock_all();
        for (at, peer) in self.network.half_open() {
            self.notify_link_down(at, peer)?;
        }
        Ok(())
    }

    pub(super) fn deliver_frame(&mut self) -> Result<(), Failure> {
        let deliverable: Vec<_> = self.network.deliverable().collect();
        if deliverable.is_empty() {
            return Ok(());
        }
        let (to, peer) = self.random.pick(&deliverable);
        let copied = !self.is_healed && self.profile.late_per_mille > 0 && self.random.chance(10);
        let Some((frame, empty)) = self.network.receive(to, peer, copied) else {
            return Ok(());
        };
        self.receive(to, peer, frame.bytes)?;
        if empty {
            self.feed(frame.from, Input::Drained { peer })?;
        }
        Ok(())
    }

    pub(super) fn deliver_gossip(&mut self) -> Result<(), Failure> {
        let duplicate = !self.is_healed && self.random.chance(self.profile.duplicate_percent);
        let Some(message) = self.network.take_gossip(&mut self.random, duplicate) else {
            return Ok(());
        };
        self.stats.gossip_duplicated += u64::from(duplicate);
        if !self.is_healed && self.random.chance(self.profile.loss_percent) {
            self.stats.gossip_lost += 1;
            trace!(
                self,
                Some(message.to),
                "never receives {} from {}",
                tracer::message(&message.bytes),
                message.from
            );
            return Ok(());
        }
        self.receive_gossip(message)
    }

    fn deliver_late(&mut self) -> Result<(), Failure> {
        match self.network.late(&mut self.random) {
            Some(Late::Frame(peer, InFlight { to, bytes, .. })) => {
                self.stats.late_frames += 1;
                trace!(self, Some(to), "is sent a frame of an earlier link");
                self.receive(to, peer, bytes)
            }
            Some(Late::Gossip(message)) => {
                self.stats.late_gossip += 1;
                self.receive_gossip(message)
            }
            None => Ok(()),
        }
    }

    fn advance_time(&mut self) -> Result<(), Failure> {
        self.now.0 += self.random.pick(&[1, 1, 50, 50, 400, 400, 2_000, 2_000, 40_000]);
        self.tick().map(|_| ())
    }

    fn set_clock(&mut self, at: usize) -> Result<(), Failure> {
        let millis = self.nodes[at].clock.set(&mut self.random);
        trace!(self, Some(at), "has its clock set {millis} ms off the true time");
        self.stats.clock_jumps += 1;
        Ok(())
    }

    /// Implements the bug [`Mutation::DotEvicted`]. The oracle notices it at the next input.
    fn evict(&mut self, at: usize) -> Result<(), Failure> {
        let dot = self.nodes[at].replica.live_dots().next();
        if let Some(dot) = dot {
            trace!(self, Some(at), "evicts {dot:?}");
            self.nodes[at].replica.drop_entry(&dot);
        }
        Ok(())
    }

    /// Crashes the process. The transaction on its way to the disk may reach it although its
    /// completion was never reported.
    fn crash(&mut self, at: usize) -> Result<(), Failure> {
        let is_committed = self.random.chance(50);
        let disk = &self.nodes[at].disk;
        match (disk.is_writing(), is_committed) {
            (true, true) => self.stats.crashes_torn += 1,
            (true, false) => self.stats.crashes_with_loss += 1,
            (false, _) if disk.has_pending() => self.stats.crashes_with_loss += 1,
            (false, _) => self.stats.crashes_clean += 1,
        }
        let outcome = if is_committed { "kept" } else { "lost" };
        trace!(self, Some(at), "crashes; the transaction under way is {outcome}");
        self.nodes[at].disk.crash(is_committed);
        self.reopen(at)?;
        self.retry_requests(at)
    }

    /// Closes the store with everything durable. Another process continues as the same author.
    pub(super) fn hand_over(&mut self, at: usize) -> Result<(), Failure> {
        while self.nodes[at].disk.has_pending() {
            self.flush(at)?;
        }
        let replica = &self.nodes[at].replica;
        // A command that waits for a merge is not executed. Its client retries it.
        let last = replica.last_event().filter(|_| replica.is_durable());
        trace!(self, Some(at), "hands over to another process");
        self.stats.handovers += 1;
        self.reopen(at)?;
        if let Some(last) = last
            && !self.nodes[at].replica.resume_after(last)
        {
            return Err(format!("replica {at} cannot go on from {last:?}").into());
        }
        self.retry_requests(at)
    }

    /// Fences a process that is alive but was considered dead: another process takes over its disk.
    fn take_over(&mut self, at: usize) -> Result<(), Failure> {
        trace!(self, Some(at), "has its disk taken over");
        let is_committed = self.random.chance(50);
        let node = &mut self.nodes[at];
        let refused = node.disk.fence(node.replica.store(), is_committed);
        self.stats.takeovers += 1;
        self.stats.writes_refused += u64::from(refused.map_err(|failure| failure.at_replica(at))?);
        self.reopen(at)?;
        self.retry_requests(at)
    }

    /// Retries the requests that the replica had not answered, and checks that no answered request
    /// was lost.
    fn retry_requests(&mut self, at: usize) -> Result<(), Failure> {
        let node = &self.nodes[at];
        let lost = |request: &&RequestId| !self.oracle.is_executed(request, node.replica.vector());
        if self.is_predictable()
            && let Some(request) = node.client.executed.iter().find(lost)
        {
            return Err(format!("replica {at} has lost the answered request {request:?}").into());
        }
        for input in node.client.retries() {
            if let Input::Request { request, .. } = &input {
                self.stats.requests_retried += 1;
                self.stats.requests_deduplicated +=
                    u64::from(self.nodes[at].replica.store().idempotency_log().contains(request));
            }
            self.feed(at, input)?;
        }
        Ok(())
    }

    /// Restores an old image of the disk.
    fn restore_backup(&mut self, at: usize) -> Result<(), Failure> {
        let transactions = self.random.below(self.nodes[at].disk.len() + 1);
        trace!(self, Some(at), "has an image of {transactions} transactions restored");
        self.stats.restores += 1;
        let image = self.nodes[at].disk.image(transactions);
        self.replace_disk(at, image)
    }

    /// Copies a profile onto another machine.
    fn clone_profile(&mut self, from: usize, to: usize) -> Result<(), Failure> {
        if from == to {
            return Ok(());
        }
        trace!(self, Some(to), "is replaced by a copy of {from}");
        self.stats.clones += 1;
        let disk = &self.nodes[from].disk;
        let image = disk.image(disk.len());
        self.replace_disk(to, image)?;
        if self.profile.is(Mutation::AuthorCloned) {
            let author = self.nodes[from].replica.author();
            self.nodes[to].replica.resume_author(author);
        }
        Ok(())
    }

    fn replace_disk(&mut self, at: usize, disk: Disk) -> Result<(), Failure> {
        self.nodes[at].disk = disk;
        self.nodes[at].client.clear();
        self.reopen(at)
    }

    /// Opens a replica again from its disk. Its peers notice the lost links.
    fn reopen(&mut self, at: usize) -> Result<(), Failure> {
        for (peer, other) in self.network.links_of(at) {
            self.network.disconnect(at, peer);
            self.stats.sessions_cut += u64::from(self.nodes[at].receiving.remove(&peer));
            self.notify_link_down(other, peer)?;
        }
        let config = self.profile.config(self.random.bytes());
        let node = &mut self.nodes[at];
        node.clock.reopen();
        let author = node.replica.author();
        let opened = node.disk.open(config, node.clock.read(self.now), self.profile.disk);
        let mut replica = opened.map_err(|failure| failure.at_replica(at))?;
        if self.profile.is(Mutation::AuthorResumed) {
            replica.resume_author(author);
        }
        node.reopen(replica);
        trace!(self, Some(at), "opens with {}", self.describe_state(at));
        self.check(at)?;
        match self.nodes[at].presence {
            Some(_) => self.feed_presence(at),
            None => Ok(()),
        }
    }

    /// The hostile member sends unsolicited messages.
    fn attack(&mut self) {
        let at = self.nodes.len() - 1;
        let links = self.network.links_of(at);
        let moment = Moment {
            step: self.step,
            replica: at,
        };
        if let Some(hostile) = &mut self.hostile {
            let actions = hostile.act(&links, moment, &mut self.random, &mut self.oracle);
            self.perform(at, actions);
        }
    }
}

/// Returns the presence id of the tab at a replica.
pub(super) fn presence_id(at: usize) -> PresenceId {
    PresenceId(at as u64)
}

/// Describes a command.
fn describe(command: &Command) -> String {
    let Command::Transact(writes) = command else {
        return "clear".to_owned();
    };
    let descriptions = writes.iter().map(|write| match write {
        Write::Put { key, value, context } => {
            let suffix = context.as_ref().map_or("", |_| " with a stale context");
            format!("put {key:?} ({} bytes){suffix}", value.len())
        }
        Write::Delete { key, context } => {
            let suffix = context.as_ref().map_or("", |_| " with a stale context");
            format!("delete {key:?}{suffix}")
        }
        Write::Add { key, amount } => format!("add {amount} to {key:?}"),
    });
    descriptions.collect::<Vec<_>>().join(", ")
}
