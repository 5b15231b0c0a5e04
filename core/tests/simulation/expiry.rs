//! The simulation of expiry. Devices or their relay have wrong clocks, but never both. The devices
//! write, undo, restart and meet. Nothing may be deleted before its true time, each device must
//! show the entries that its clocks allow, and at rest nothing that has expired is left.

use std::{collections::BTreeSet, time::Duration};

use gossipstore_core::{
    id::Dot,
    replica::{Config, Input, Operation, Scan, WriteBatch},
    sim::Random,
};

use crate::{
    schedules::seeds,
    support::{Driver, config, connect, disconnect, put_with_context, rows, settle},
};

const KEYS: [&str; 3] = ["a", "b", "c"];
const MINUTE_MS: i64 = 60_000;
const YEAR_MS: i64 = 365 * 24 * 60 * MINUTE_MS;
const CLOCK_ERRORS_MS: [i64; 6] = [0, 0, 3 * MINUTE_MS, -3 * MINUTE_MS, YEAR_MS, -YEAR_MS];

/// A value that a call has written. Times are true milliseconds since the start.
#[derive(Clone)]
struct Written {
    key: &'static str,
    value: String,
    dot: Dot,
    /// The time before which it must not be deleted.
    due: i64,
    /// The time by which devices hide it. It is later if a clock of its writer was fast.
    timestamp: i64,
    /// The events that replace it, and those that may, because their writer no longer showed it.
    replaced_by: Vec<Dot>,
    dropped_by: Vec<Dot>,
}

struct World {
    random: Random,
    now: i64,
    relay_error: i64,
    /// Each device with the error of its clock.
    devices: Vec<(Driver, i64)>,
    written: Vec<Written>,
    /// The rows, each with the event that has inserted it and its timestamp.
    rows: Vec<(Dot, i64)>,
}

impl World {
    fn run(seed: u64) -> Result<(), String> {
        let mut random = Random::new(seed);
        let relay_error = random.pick(&CLOCK_ERRORS_MS) * i64::from(random.chance(40));
        let device = |seed| {
            let error = random.pick(&CLOCK_ERRORS_MS) * i64::from(relay_error == 0);
            let mut driver = Driver::with(config(seed));
            driver.now.0 = driver.now.0.saturating_add_signed(error);
            driver.feed(Input::RelayClock {
                ahead_ms: relay_error - error,
            });
            (driver, error)
        };
        let devices = (0..3).map(device).collect();
        let mut world = Self {
            random,
            now: 0,
            relay_error,
            devices,
            written: Vec::new(),
            rows: Vec::new(),
        };
        for step in 0..60 {
            world
                .step()
                .and_then(|()| world.check_all())
                .map_err(|violation| format!("step {step}: {violation}"))?;
        }
        world.rest()
    }

    fn step(&mut self) -> Result<(), String> {
        let at = self.random.below(self.devices.len());
        match self.random.below(100) {
            0..30 => self.put(at),
            30..40 => self.write_row(at),
            40..65 => return self.meet(at, (at + 1) % self.devices.len()),
            65..73 => {
                let (driver, _) = &mut self.devices[at];
                let config = Config {
                    seed: self.random.bytes(),
                    ..driver.config.clone()
                };
                *driver = Driver::open(config, driver.now, driver.batches.clone()).expect("a valid disk");
            }
            73..81 => self.reach_relay(at),
            _ => {
                let ms = self.random.pick(&[1, 20_000, 2 * MINUTE_MS]);
                self.wait(ms);
            }
        }
        Ok(())
    }

    fn reach_relay(&mut self, at: usize) {
        let (driver, error) = &mut self.devices[at];
        driver.feed(Input::RelayClock {
            ahead_ms: self.relay_error - *error,
        });
    }

    fn wait(&mut self, ms: i64) {
        self.now += ms;
        for (driver, _) in &mut self.devices {
            driver.advance_time(Duration::from_millis(ms as u64));
        }
    }

    /// Returns the later of a device's clock and the relay's.
    fn later(&self, at: usize) -> i64 {
        self.now + self.devices[at].1.max(self.relay_error)
    }

    /// Replaces all values that a key shows.
    fn put(&mut self, at: usize) {
        let (key, value) = (self.random.pick(&KEYS), self.written.len().to_string());
        let ttl = self
            .random
            .chance(70)
            .then(|| self.random.pick(&[1, 30_000, 5 * MINUTE_MS]));
        let [due, timestamp] = [self.now, self.later(at)].map(|now| ttl.map_or(i64::MAX, |ttl| now + ttl));
        let (driver, _) = &mut self.devices[at];
        let (shown, before) = (driver.replica.siblings(key), driver.replica.vector().clone());
        let put = Operation::Key(put_with_context(key, &value, Some(shown.context)));
        rows::write(driver, [expiring(ttl, put)]);
        let dot = driver.replica.last_event().expect("it has written");
        for old in self
            .written
            .iter_mut()
            .filter(|old| old.key == key && before.covers(&old.dot))
        {
            if shown.values.iter().any(|sibling| sibling.dot == old.dot) {
                old.replaced_by.push(dot);
            }
            old.dropped_by.push(dot);
        }
        let (replaced_by, dropped_by) = (Vec::new(), Vec::new());
        self.written.push(Written {
            key,
            value,
            dot,
            due,
            timestamp,
            replaced_by,
            dropped_by,
        });
    }

    /// Inserts a row that expires, updates one, or deletes one and undoes that.
    fn write_row(&mut self, at: usize) {
        let (number, timestamp) = (self.random.below(self.rows.len() + 1), self.later(at) + MINUTE_MS);
        let (driver, _) = &mut self.devices[at];
        if number < self.rows.len() && self.random.chance(40) {
            if rows::read(driver, &number.to_string()).is_some() {
                let undo = rows::write(driver, [rows::delete(&number.to_string())]);
                rows::write(driver, [undo]);
            }
        } else if number < self.rows.len() {
            // It fails if the row is missing here.
            let _ = rows::execute(
                driver,
                WriteBatch::atomic([rows::set(&number.to_string(), "n", self.now)]),
            );
        } else {
            let insert = rows::insert(&number.to_string(), &rows::object([("long", "x".repeat(300).into())]));
            rows::write(driver, [expiring(Some(MINUTE_MS), insert)]);
            self.rows
                .push((driver.replica.last_event().expect("it has written"), timestamp));
        }
    }

    fn meet(&mut self, at: usize, other: usize) -> Result<(), String> {
        let [(one, _), (other, _)] = self.devices.get_disjoint_mut([at, other]).expect("two devices");
        let are_level = one.replica.vector() == other.replica.vector();
        let differed = are_level && !one.replica.live_dots().eq(other.replica.live_dots());
        connect(one, other);
        settle(one, other);
        disconnect(one, other);
        let are_equal = one.replica.store().content_digest() == other.replica.store().content_digest();
        (are_equal && !differed)
            .then_some(())
            .ok_or("replicas with the same events differ".into())
    }

    fn check_all(&self) -> Result<(), String> {
        (0..self.devices.len())
            .try_for_each(|at| self.check(at).map_err(|violation| format!("device {at}: {violation}")))
    }

    fn check(&self, at: usize) -> Result<(), String> {
        let (driver, _) = &self.devices[at];
        let (vector, live) = (driver.replica.vector(), BTreeSet::from_iter(driver.replica.live_dots()));
        for written in self.written.iter().filter(|written| vector.covers(&written.dot)) {
            let sees = |events: &[Dot]| events.iter().any(|dot| vector.covers(dot));
            let is_shown = driver
                .replica
                .store()
                .siblings(written.key)
                .any(|one| one.dot == written.dot);
            let is_live = live.contains(&written.dot);
            if !is_live && self.now < written.due && !sees(&written.dropped_by) {
                return Err(format!("{} was deleted early", written.value));
            }
            if is_shown != (is_live && self.later(at) < written.timestamp && !sees(&written.replaced_by)) {
                return Err(format!("{} is wrongly shown or hidden", written.value));
            }
        }
        for (number, (_, timestamp)) in self.rows.iter().enumerate().filter(|(_, (dot, _))| vector.covers(dot)) {
            // An undo copies the head, and so does another device's.
            let head = rows::key(&number.to_string()).head().clone();
            let is_live = live.iter().any(|dot| driver.replica.store().key_of(dot) == Some(&head));
            if rows::read(driver, &number.to_string()).is_some() != (is_live && self.later(at) < *timestamp) {
                return Err(format!("the row {number} is wrongly shown or hidden"));
            }
        }
        Ok(())
    }

    fn rest(&mut self) -> Result<(), String> {
        self.now += 3 * YEAR_MS;
        for at in 0..self.devices.len() {
            self.devices[at].0.now.0 += 3 * YEAR_MS as u64;
            self.reach_relay(at);
        }
        for _ in 0..3 {
            self.wait(2 * MINUTE_MS);
            (1..self.devices.len()).try_for_each(|other| self.meet(0, other))?;
        }
        self.check_all()?;
        let lasts = |dot| {
            self.written
                .iter()
                .any(|written| written.dot == dot && written.due == i64::MAX)
        };
        let mut entries = self
            .devices
            .iter()
            .flat_map(|(driver, _)| driver.replica.store().entries(&Scan::default()));
        entries
            .all(|entry| lasts(entry.dot))
            .then_some(())
            .ok_or("at rest, an expired entry is live".into())
    }
}

fn expiring(ttl_ms: Option<i64>, operation: Operation) -> Operation {
    match ttl_ms {
        Some(ms) => Operation::Expiring(Duration::from_millis(ms as u64), operation.into()),
        None => operation,
    }
}

#[test]
fn no_schedule_deletes_early_or_keeps_what_has_expired() {
    for seed in seeds() {
        World::run(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    }
}
