//! Writes by an isolated replica, while a hostile member makes false claims about them to the
//! others.
//!
//! No write made in isolation may be lost. The engine guarantees this until the device links to a
//! hostile writer. The other replicas synchronise completely before the writer reconnects, so every
//! peer that it then meets has received the false claims.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    vec::Vec,
};

use super::{
    healing::HEALING_WITH_FROZEN_MILLIS_MAX,
    oracle::Failure,
    world::{World, trace},
};
use crate::replica::{Command, CommandId, Input, Key, Value, Write};

/// The number of random steps while the writer is isolated.
const STEPS: usize = 80;

/// The writes of the isolated replica that must survive: the value of each key, or `None` if the
/// key was deleted again.
pub(super) type IsolatedWrites = BTreeMap<Key, Option<Value>>;

impl World<'_> {
    /// Isolates one replica and has it write, while the hostile member makes claims to the others.
    /// Then the hostile member disconnects for good.
    pub(super) fn write_isolated(&mut self) -> Result<IsolatedWrites, Failure> {
        let hostile = self.nodes.len() - 1;
        let honest: Vec<usize> = (0..hostile).collect();
        let (writer, others) = (honest[0], &honest[1..]);
        trace!(self, Some(writer), "is isolated");
        for other in 1..=hostile {
            self.cut(writer, other)?;
            self.block(writer, other)?;
            self.block(other, writer)?;
        }
        let mut written = IsolatedWrites::new();
        for _ in 0..STEPS {
            self.step += 1;
            let victim = self.random.pick(others);
            match self.random.below(10) {
                0..4 => self.write_own(writer, &mut written)?,
                4 => self.hand_over(writer)?,
                // Each new link makes the victim open another session with the hostile member.
                5 => self.cut(victim, hostile)?,
                6 | 7 => self.connect(victim, hostile)?,
                8 => {
                    let other = self.random.pick(others);
                    self.connect(victim, other)?;
                }
                _ => self.now.0 += self.random.pick(&[1, 400, 2_000]),
            }
            for _ in 0..4 {
                self.deliver_frame()?;
                self.deliver_gossip()?;
            }
            self.tick()?;
        }
        trace!(self, Some(hostile), "disconnects for good");
        for at in &honest {
            self.cut(*at, hostile)?;
        }
        self.is_healed = true;
        self.repair_network()?;
        self.network.freeze(BTreeSet::from([writer]));
        self.converge(HEALING_WITH_FROZEN_MILLIS_MAX)?;
        Ok(written)
    }

    /// Writes to a key that no other replica writes.
    fn write_own(&mut self, at: usize, written: &mut IsolatedWrites) -> Result<(), Failure> {
        let key = Key::from(format!("apart {at} {}", self.random.below(20)));
        let value = self.random.chance(80).then(|| self.value());
        self.stats.isolated_writes += 1;
        let context = None;
        let write = match &value {
            Some(value) => Write::Put {
                key: key.clone(),
                value: Value::clone(value),
                context,
            },
            None => Write::Delete {
                key: key.clone(),
                context,
            },
        };
        let action = if value.is_some() { "put" } else { "delete" };
        trace!(self, Some(at), "is asked to {action} {:?}", &*key);
        written.insert(key, value);
        let (id, command) = (CommandId(self.step as u64), Command::write([write]));
        self.feed(at, Input::Command { id, command })?;
        // A command that waits for a merge would be lost in a handover, because no client retries
        // it here.
        while self.nodes[at].replica.has_work() {
            self.feed(at, Input::Tick)?;
        }
        Ok(())
    }

    /// Checks that every honest replica shows the writes of the isolated replica.
    pub(super) fn check_isolated_writes(&self, written: &IsolatedWrites) -> Result<(), Failure> {
        for (at, node) in self.nodes[..self.nodes.len() - 1].iter().enumerate() {
            for (key, value) in written {
                let actual = node.replica.get(key);
                if actual != value.clone().map(Into::into).as_ref() {
                    return Err(format!("replica {at} has lost the isolated write to {key:?}").into());
                }
            }
        }
        Ok(())
    }
}
