//! The inputs of the replicas: links, frames, gossip, results of the disk and ticks. The hostile
//! member intercepts those of its replica.

use alloc::{format, vec::Vec};

use super::{
    hostile::Action,
    network::InFlight,
    oracle::Failure,
    tracer,
    world::{World, trace},
};
use crate::{
    causality::{Value, ValueRef},
    id::{Dot, Peer},
    replica::Input,
    wire::Gossip,
};

impl World<'_> {
    pub(super) fn connect(&mut self, a: usize, b: usize) -> Result<(), Failure> {
        if let Some(peer) = self.network.connect(a, b) {
            trace!(self, None, "link {} joins {a} and {b}", peer.0);
            self.feed(a, Input::writer_up(peer))?;
            self.feed(b, Input::writer_up(peer))?;
        }
        Ok(())
    }

    /// Notifies one end of a link that the link is gone.
    pub(super) fn notify_link_down(&mut self, at: usize, peer: Peer) -> Result<(), Failure> {
        trace!(self, Some(at), "loses {}", self.describe_link(at, peer));
        self.network.disconnect(at, peer);
        self.stats.sessions_cut += u64::from(self.nodes[at].receiving.remove(&peer));
        self.feed(at, Input::PeerDown { peer })
    }

    pub(super) fn receive(&mut self, to: usize, peer: Peer, frame: Vec<u8>) -> Result<(), Failure> {
        trace!(
            self,
            Some(to),
            "receives {} from {}",
            tracer::frame(&frame),
            self.describe_link(to, peer)
        );
        if self.is_hostile(to) && self.try_answer_falsely(peer, &frame) {
            return Ok(());
        }
        self.feed(to, Input::Received { peer, frame })
    }

    /// Lets the hostile member answer a frame in place of its replica. Returns whether it did.
    fn try_answer_falsely(&mut self, peer: Peer, frame: &[u8]) -> bool {
        let at = self.nodes.len() - 1;
        let Some(hostile) = &mut self.hostile else { return false };
        hostile.record_frame(peer, frame, self.nodes[at].replica.vector());
        if tracer::kind(frame) != "HELLO" {
            return false;
        }
        if self.is_healed {
            // Leave some HELLOs unanswered.
            return self.random.chance(30);
        }
        let Some(actions) = hostile.answer(peer, &mut self.random, &self.oracle) else {
            return false;
        };
        self.perform(at, actions);
        true
    }

    pub(super) fn receive_gossip(&mut self, message: InFlight) -> Result<(), Failure> {
        let InFlight { to, from, bytes } = message;
        if self.network.is_frozen(to) {
            return Ok(());
        }
        trace!(self, Some(to), "receives {} from {from}", tracer::message(&bytes));
        if self.is_hostile(to)
            && let Some(hostile) = &mut self.hostile
        {
            hostile.record_gossip(&bytes);
        }
        // The link to the peer that handed the message on may be gone.
        let peer = self.network.link(to, from);
        match (Gossip::decode(&bytes), peer) {
            (Ok(message), _) => self.feed(to, Input::Gossiped { peer, message }),
            (Err(error), Some(peer)) => self.on_gossip_refused(to, peer, &error.into()),
            (Err(_), None) => Ok(()),
        }
    }

    pub(super) fn flush(&mut self, at: usize) -> Result<(), Failure> {
        let idle = self.random.chance(30);
        let node = &mut self.nodes[at];
        let (last, dots) = node.disk.flush(node.replica.store(), idle);
        node.disk.check_journal()?;
        if !dots.is_empty() {
            self.feed(at, Input::ValuesPersisted { dots })?;
        }
        match last {
            Some(id) => {
                trace!(self, Some(at), "has batch {} on the disk", id.0);
                self.feed(at, Input::Persisted { id })
            }
            None => Ok(()),
        }
    }

    /// Reads values from the disk: for a session, or for a reader of the visible state.
    pub(super) fn read(&mut self, at: usize) -> Result<(), Failure> {
        let node = &mut self.nodes[at];
        let (peer, evicted) = match node.loads.pop_front() {
            Some((peer, evicted)) => (Some(peer), evicted),
            None => {
                let is_deferred = |evicted: &ValueRef| node.replica.store().is_deferred(&evicted.dot);
                let (deferred, evicted): (Vec<_>, Vec<_>) = node.evicted().partition(is_deferred);
                if !deferred.is_empty() && self.random.chance(50) {
                    self.stats.values_awaited += 1;
                    let dots = deferred.iter().map(|evicted| evicted.dot).take(1).collect();
                    return self.feed(at, Input::AwaitValues { dots });
                }
                (None, evicted.into_iter().take(1).collect())
            }
        };
        let failure_percent = self.profile.read_failure_percent();
        let fails = failure_percent > 0 && self.now < self.disks_recover_at && self.random.chance(failure_percent);
        let node = &self.nodes[at];
        let values = evicted
            .into_iter()
            .map(|evicted| (evicted.dot, node.disk.read(&evicted).filter(|_| !fails)));
        let values: Vec<_> = values.collect();
        let lost =
            |(dot, value): &&(Dot, Option<Value>)| value.is_none() && node.replica.live_dots().any(|live| live == *dot);
        let lost = values.iter().filter(lost);
        self.stats.values_lost += lost.clone().count() as u64;
        if let Some((dot, _)) = { lost }.next().filter(|_| failure_percent == 0) {
            return Err(format!("replica {at} has lost the value of {dot:?}").into());
        }
        match values.is_empty() {
            true => Ok(()),
            false => self.feed(at, Input::Loaded { peer, values }),
        }
    }

    /// Sends a tick to each replica whose timeout has passed. Returns whether there was one.
    pub(super) fn tick(&mut self) -> Result<bool, Failure> {
        let mut ticked = false;
        for at in 0..self.nodes.len() {
            let node = &self.nodes[at];
            let due = node.replica.poll_timeout().filter(|_| !self.network.is_frozen(at));
            if due.is_some_and(|due| due <= node.clock.read(self.now)) {
                self.feed(at, Input::Tick)?;
                ticked = true;
            }
        }
        Ok(ticked)
    }

    pub(super) fn perform(&mut self, at: usize, actions: Vec<Action>) {
        for action in actions {
            self.stats.hostile_frames += 1;
            match action {
                Action::Send(peer, frame) => {
                    trace!(
                        self,
                        Some(at),
                        "forges {} for {}",
                        tracer::frame(&frame),
                        self.describe_link(at, peer)
                    );
                    self.network.send(at, peer, frame);
                }
                Action::Gossip(message) => {
                    trace!(self, Some(at), "forges {}", tracer::message(&message));
                    self.network.gossip(at, &message);
                }
                Action::Unicast(to, message) => {
                    trace!(self, Some(at), "forges {} for {to}", tracer::message(&message));
                    self.network.unicast(at, to, &message);
                }
            }
        }
    }
}
