//! The calls that people have made, and the values that a device has to show for them.
//!
//! The rules are those of `docs/guides`. A value stays until a call replaces it that has read it,
//! or until it expires. An increment counts once, on top of each value that was set without knowing
//! of it. The engine supplies only one fact: which calls have reached a device.

use std::{collections::BTreeSet, ops::RangeInclusive};

use gossipstore_core::{causality::VersionVector, id::Dot};

use crate::cell::Cell;

/// The earliest and the latest time that a wrong clock allows.
pub type Time = RangeInclusive<u64>;

pub const NEVER: Time = u64::MAX..=u64::MAX;

/// The position of a call, and that of the value among its own.
pub type ValueId = (usize, usize);

#[derive(Default)]
pub struct History {
    pub calls: Vec<Call>,
}

#[derive(Clone, Debug)]
pub struct Call {
    pub device: usize,
    /// Its last event.
    pub dot: Dot,
    /// Its timestamp, which stays ahead after a clock was corrected.
    pub time: Time,
    pub is_acknowledged: bool,
    pub effect: Effect,
}

#[derive(Clone, Debug)]
pub struct Effect {
    pub cell: Cell,
    pub adds: Vec<Written>,
    pub removes: Vec<ValueId>,
    pub amount: i64,
    /// The calls whose values the amount was added to.
    pub bases: Vec<usize>,
    /// Whether a device has seen the end of the row that this call has inserted.
    pub has_expired: bool,
}

#[derive(Clone, Debug)]
pub struct Written {
    /// The value, less the increments that its writer knew.
    pub number: i64,
    pub expires: Time,
    /// Whether the docs leave open that it was written: a restore "writes only the difference".
    pub is_optional: bool,
}

impl Effect {
    pub fn none(cell: Cell) -> Self {
        Self {
            cell,
            adds: Vec::new(),
            removes: Vec::new(),
            amount: 0,
            bases: Vec::new(),
            has_expired: false,
        }
    }
}

impl Written {
    pub fn new(number: i64, expires: Time) -> Self {
        Self {
            number,
            expires,
            is_optional: false,
        }
    }

    pub fn is_required(&self, now: &Time) -> bool {
        !self.is_optional && self.expires.start() > now.end()
    }
}

impl History {
    pub fn cells(&self) -> BTreeSet<Cell> {
        self.calls.iter().map(|call| call.effect.cell).collect()
    }

    /// Iterates over the calls on a cell that have reached a device.
    pub fn known(&self, cell: Cell, vector: &VersionVector) -> impl Iterator<Item = (usize, &Effect)> {
        let calls = self.calls.iter().enumerate();
        let known = calls.filter(move |(_, call)| call.effect.cell == cell && vector.covers(&call.dot));
        known.map(|(at, call)| (at, &call.effect))
    }

    pub fn sum(&self, cell: Cell, vector: &VersionVector) -> i64 {
        self.known(cell, vector).map(|(_, effect)| effect.amount).sum()
    }

    /// Returns the values that no known call has replaced.
    pub fn live(&self, cell: Cell, vector: &VersionVector) -> Vec<(ValueId, Written)> {
        let mut live = Vec::new();
        for (call, effect) in self.known(cell, vector) {
            live.retain(|(id, _)| !effect.removes.contains(id));
            live.extend(
                effect
                    .adds
                    .iter()
                    .cloned()
                    .enumerate()
                    .map(|(at, value)| ((call, at), value)),
            );
        }
        live
    }

    /// Compares the values that a device shows with the calls that have reached it.
    pub fn check(&self, cell: Cell, vector: &VersionVector, now: &Time, shown: &BTreeSet<i64>) -> Result<(), String> {
        let sum = self.sum(cell, vector);
        let live = self.live(cell, vector);
        let numbers = |selects: &dyn Fn(&Written) -> bool| {
            BTreeSet::from_iter(
                live.iter()
                    .filter(|(_, value)| selects(value))
                    .map(|(_, value)| value.number + sum),
            )
        };
        let required = numbers(&|value| value.is_required(now));
        let allowed = numbers(&|value| value.expires.end() > now.start());
        let is_right = match (cell, shown.first()) {
            (Cell::Counter, count) => count.unwrap_or(&0) == &sum,
            (Cell::Poll, None) => required.is_empty(),
            // Each vote is a bit of its own.
            (Cell::Poll, Some(votes)) => {
                let may_be_gone = |vote: &Effect| vote.bases.iter().any(|call| self.has_ended(*call));
                let mut calls = self.known(cell, vector);
                !allowed.is_empty() && calls.all(|(_, vote)| may_be_gone(vote) || votes & vote.amount == vote.amount)
            }
            _ => required.is_subset(shown) && shown.is_subset(&allowed),
        };
        match is_right {
            true => Ok(()),
            false => Err(format!(
                "{cell:?} shows {shown:?}; required {required:?}, allowed {allowed:?}, increments {sum}"
            )),
        }
    }

    /// Returns whether a device has seen the row of an insert expire, or has inserted another one
    /// after its time.
    fn has_ended(&self, insert: usize) -> bool {
        let Effect {
            cell,
            adds,
            has_expired,
            ..
        } = &self.calls[insert].effect;
        let mut inserts = self
            .calls
            .iter()
            .filter(|call| call.effect.cell == *cell && !call.effect.adds.is_empty());
        *has_expired || inserts.any(|call| !adds[0].is_required(&call.time))
    }

    /// Returns the effect of making a cell read like a backup, on a device with this vector.
    pub fn restore(&self, cell: Cell, vector: &VersionVector, backup: &VersionVector, now: &Time) -> Effect {
        let difference = self.sum(cell, backup) - self.sum(cell, vector);
        let mut effect = Effect::none(cell);
        if cell == Cell::Counter {
            return Effect {
                amount: difference,
                ..effect
            };
        }
        let present = self.live(cell, vector);
        for (_, mut value) in self.live(cell, backup) {
            value.number += difference;
            value.is_optional =
                !value.is_required(now) || present.iter().any(|(_, other)| other.number == value.number);
            effect.adds.push(value);
        }
        let wanted = self.live(cell, backup);
        for (id, value) in present {
            let is_same = |other: &Written| other.number + difference == value.number && other.is_required(now);
            if cell == Cell::Poll || !wanted.iter().any(|(_, other)| is_same(other)) {
                effect.removes.push(id);
                // A restore does not see a value that this device takes for expired.
                effect
                    .adds
                    .extend((value.expires.start() <= now.end()).then_some(Written {
                        is_optional: true,
                        ..value
                    }));
            }
        }
        effect
    }
}
