//! Links. Frames and gossip each arrive in order, but one may overtake the other.

use std::collections::VecDeque;

use gossipstore_core::{
    id::{Dot, Peer},
    replica::Input,
    roster::{Envelope, EnvelopeError},
    wire::{Frame, Gossip, Message},
};

use super::{Checked, World, check};

/// One direction of a link.
#[derive(Default)]
pub(super) struct Wire {
    pub(super) frames: VecDeque<Vec<u8>>,
    pub(super) envelopes: VecDeque<Vec<u8>>,
}

impl World {
    pub(super) fn device_of(&self, peer: Peer) -> Option<usize> {
        self.devices.iter().position(|device| device.peer == peer)
    }

    pub(super) fn connect_any(&mut self, at: usize) -> Checked {
        let other = self.random.below(self.devices.len());
        self.connect(at, other)?;
        if self.random.chance(70) {
            self.deliver_all()
        } else {
            Ok(())
        }
    }

    pub(super) fn connect(&mut self, one: usize, other: usize) -> Checked {
        let Ok([a, b]) = self.devices.get_disjoint_mut([one, other]) else {
            return Ok(());
        };
        if !self.profile.has_links
            || a.roster.is_visitor()
            || b.roster.is_visitor()
            || self.wires.contains_key(&(a.peer, b.peer))
        {
            return Ok(());
        }
        self.wires
            .extend([(a.peer, b.peer), (b.peer, a.peer)].map(|ends| (ends, Wire::default())));
        a.roster.connect(b.peer, b.roster.keys().credential(), self.now);
        b.roster.connect(a.peer, a.roster.keys().credential(), self.now);
        self.pump(one)?;
        self.pump(other)
    }

    /// Ends all links of a device.
    pub(super) fn cut(&mut self, at: usize) -> Checked {
        let peer = self.devices[at].peer;
        let ends = Vec::from_iter(self.wires.keys().copied().filter(|(a, b)| *a == peer || *b == peer));
        self.wires.retain(|end, _| !ends.contains(end));
        for (to, from) in ends {
            match self.device_of(to) {
                Some(at) => {
                    self.devices[at].roster.disconnect(from, false);
                    self.pump(at)?;
                }
                None => self.adversary.disconnect(to, from),
            }
        }
        Ok(())
    }

    pub(super) fn deliver_some(&mut self) -> Checked {
        for _ in 0..self.random.pick(&[3, 30, 300]) {
            let Some((ends, is_gossip)) = self.any(&self.waiting()) else {
                break;
            };
            self.deliver(ends, is_gossip)?;
        }
        Ok(())
    }

    pub(super) fn deliver_all(&mut self) -> Checked {
        for _ in 0..1_000 {
            let waiting = self.waiting();
            if waiting.is_empty() {
                return Ok(());
            }
            waiting
                .into_iter()
                .try_for_each(|(ends, is_gossip)| self.deliver(ends, is_gossip))?;
        }
        Err("the links never fall silent".into())
    }

    /// Puts the frames of a replica on their way.
    pub(super) fn send_frames(&mut self, at: usize) -> Checked {
        while let Some((peer, frame)) = self.devices[at].driver.sent.pop_front() {
            self.send(at, peer, frame)?;
            let driver = &mut self.devices[at].driver;
            if driver.sent.iter().all(|(other, _)| *other != peer) {
                driver.feed(Input::Drained { peer });
            }
        }
        Ok(())
    }

    pub(super) fn send(&mut self, at: usize, to: Peer, frame: Vec<u8>) -> Checked {
        let device = &self.devices[at];
        let Some(wire) = self.wires.get_mut(&(device.peer, to)) else {
            return Ok(());
        };
        let has_data = matches!(Frame::parse(&frame), Ok(Frame::Events { .. }));
        wire.frames.push_back(frame);
        if has_data && self.device_of(to).is_none() {
            let vector = device.driver.replica.vector().clone();
            self.leak(at, &|dot| vector.covers(dot), None)?;
        }
        Ok(())
    }

    /// Signs the gossip of a replica, and puts it on its way.
    pub(super) fn send_gossip(&mut self, at: usize) -> Checked {
        let device = &mut self.devices[at];
        if device.driver.replica.peers().next().is_none() {
            device.driver.gossip.clear();
        }
        loop {
            let device = &mut self.devices[at];
            let Some(envelope) = device.roster.sign_gossip(&mut device.driver.gossip) else {
                return Ok(());
            };
            self.oracle.mark_seen(device.peer, &envelope);
            self.forward(at, None, &envelope)?;
        }
    }

    pub(super) fn receive_gossip(&mut self, at: usize, from: Peer, mut bytes: Vec<u8>) -> Checked {
        let (device, envelope) = (&self.devices[at], Envelope::parse(&bytes).unwrap());
        if !device.roster.is_in_turn(from, &envelope) || !self.oracle.mark_seen(device.peer, &bytes) {
            return Ok(());
        }
        let is_forwarded = device.driver.replica.peers().any(|peer| peer != from);
        let messages = match device.roster.open_envelope(from, &envelope, is_forwarded) {
            Ok(messages) => messages,
            Err(EnvelopeError::Invalid(_)) => {
                return check(self.device_of(from).is_none(), "an honest peer is blamed for gossip");
            }
            Err(EnvelopeError::Unauthorized) => return Ok(()),
        };
        let is_by_signer =
            |message: &Gossip| !matches!(message, Gossip::Txn(txn) if txn.author.member() != envelope.member);
        check(
            messages.iter().all(is_by_signer),
            "gossip under the id of another member is accepted",
        )?;
        device.roster.stamp(&mut bytes);
        self.forward(at, Some(from), &bytes)?;
        for message in messages {
            self.devices[at].driver.feed(Input::Gossiped {
                peer: Some(from),
                message,
            });
        }
        self.pump(at)
    }

    fn forward(&mut self, at: usize, from: Option<Peer>, envelope: &[u8]) -> Checked {
        let (peer, replica) = (self.devices[at].peer, &self.devices[at].driver.replica);
        for to in Vec::from_iter(replica.peers().filter(|to| Some(*to) != from)) {
            if self.device_of(to).is_some() {
                self.wires
                    .entry((peer, to))
                    .and_modify(|wire| wire.envelopes.push_back(envelope.into()));
                continue;
            }
            for message in Envelope::parse(envelope).unwrap().messages {
                if let Ok(Gossip::Txn(txn)) = Gossip::decode(message) {
                    self.leak(at, &|dot| *dot == Dot::new(txn.author, txn.first), None)?;
                }
            }
        }
        Ok(())
    }

    fn waiting(&self) -> Vec<((Peer, Peer), bool)> {
        let queues = self
            .wires
            .iter()
            .flat_map(|(ends, wire)| [(*ends, false, &wire.frames), (*ends, true, &wire.envelopes)]);
        queues
            .filter(|(.., queue)| !queue.is_empty())
            .map(|(ends, is_gossip, _)| (ends, is_gossip))
            .collect()
    }

    fn deliver(&mut self, (from, to): (Peer, Peer), is_gossip: bool) -> Checked {
        let wire = self.wires.get_mut(&(from, to)).unwrap();
        let bytes = if is_gossip {
            &mut wire.envelopes
        } else {
            &mut wire.frames
        }
        .pop_front()
        .unwrap();
        match self.device_of(to) {
            Some(at) if is_gossip => self.receive_gossip(at, from, bytes),
            Some(at) => {
                self.devices[at]
                    .roster
                    .receive(from, Message::parse(&bytes).unwrap(), self.now);
                self.pump(at)
            }
            None => {
                let answers = self.adversary.receive(to, from, bytes);
                self.wires.get_mut(&(to, from)).unwrap().frames.extend(answers);
                Ok(())
            }
        }
    }
}
