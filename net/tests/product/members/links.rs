//! Links. Frames and gossip each arrive in order, but one may overtake the other.

use std::collections::VecDeque;

use gossipstore_core::{
    id::{Dot, Peer},
    roster::{Envelope, Roster},
    wire::{Frame, Gossip},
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
            || b.is_unused
            || a.roster(Roster::is_visitor)
            || b.roster(Roster::is_visitor)
            || self.wires.contains_key(&(a.peer, b.peer))
        {
            return Ok(());
        }
        self.wires
            .extend([(a.peer, b.peer), (b.peer, a.peer)].map(|ends| (ends, Wire::default())));
        a.node().link(b.peer, b.node().credential()).unwrap();
        b.node().link(a.peer, a.node().credential()).unwrap();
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
                    self.devices[at].node().unlink(from);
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

    /// Puts the frames and the gossip of a device on their way. Returns whether there were any.
    pub(super) fn take_messages(&mut self, at: usize) -> Result<bool, String> {
        let from = self.devices[at].peer;
        let mut has_sent = false;
        for (_, to) in Vec::from_iter(self.wires.keys().copied().filter(|(one, _)| *one == from)) {
            let is_honest = self.device_of(to).is_some();
            check(
                !is_honest || !self.devices[at].node().blames(to),
                "an honest peer is blamed",
            )?;
            while let Some((_, bytes)) = self.devices[at].node().send(to) {
                has_sent = true;
                if !is_honest {
                    self.leak_message(at, &bytes)?;
                }
                let wire = self.wires.get_mut(&(from, to)).unwrap();
                match Envelope::is_envelope(&bytes) {
                    true => wire.envelopes.extend(is_honest.then_some(bytes)),
                    false => wire.frames.push_back(bytes),
                }
            }
        }
        Ok(has_sent)
    }

    fn leak_message(&mut self, at: usize, bytes: &[u8]) -> Checked {
        if matches!(Frame::parse(bytes), Ok(Frame::Events { .. })) {
            let vector = self.devices[at].vector();
            return self.leak(at, &|dot| vector.covers(dot), None);
        }
        for message in Envelope::parse(bytes)
            .into_iter()
            .flat_map(|envelope| envelope.messages)
        {
            if let Ok(Gossip::Txn(txn)) = Gossip::decode(message) {
                self.leak(at, &|dot| *dot == Dot::new(txn.author, txn.first), None)?;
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
            Some(at) => {
                self.devices[at].node().receive(from, bytes);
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
