//! The random steps of a schedule: writes, network faults, crashes, disk faults and clock jumps.

use alloc::{format, vec::Vec};

use super::{
    disk::Disk,
    network::{InFlight, Late},
    oracle::{Failure, Moment},
    tracer,
    world::{World, trace},
};
use crate::{
    id::PresenceId,
    replica::{Input, RequestId, Value},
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
        if self.hostile.is_some() && self.random.chance(15) {
            self.attack();
            return Ok(());
        }
        if self.profile.presence_percent > 0 && self.random.chance(self.profile.presence_percent) {
            return self.change_presence(node);
        }
        if self.profile.expiry_percent > 0 && self.random.chance(3) {
            return self.report_relay_clock(node);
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

    /// Reports the true time, as a relay does. From then on the replica deletes expired entries.
    fn report_relay_clock(&mut self, at: usize) -> Result<(), Failure> {
        let ahead_ms = self.now.0 as i64 - self.nodes[at].clock.read(self.now).0 as i64;
        trace!(self, Some(at), "learns that a relay is {ahead_ms} ms ahead");
        self.feed(at, Input::RelayClock { ahead_ms })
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
            let node = &self.nodes[at];
            if node.disk.waits_for_step(node.replica.store()) {
                self.feed(at, Input::FinishStep)?;
            }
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
        let opened = node.disk.open(config, node.clock.read(self.now), self.profile.disk);
        let replica = opened.map_err(|failure| failure.at_replica(at))?;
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
