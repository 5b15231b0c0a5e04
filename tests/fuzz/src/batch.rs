//! Opens a replica from intact and from damaged batches.
//!
//! Two replicas write and synchronise, and every step of the first one goes to its disk as one
//! batch. Opened from the batches up to any moment, the replica must equal the one of that moment.
//! Then the script damages the batches: some are lost, repeated, swapped or altered. Opening them
//! must give an error, or a replica that is consistent and works.

use gossipstore_core::{
    causality::{Dots, Entry, Frontier, Kind, Tip, Value},
    id::{AuthorId, Dot, Peer, TxnHash},
    replica::{Config, Input, Key},
    store::{Batch, Removed},
    testing::Driver,
    time::Hlc,
};

use crate::{
    checks::{State, check, check_works, config, delete, exchange, key, put, state},
    tape::Tape,
};

/// The maximum number of steps in the history.
const STEPS_MAX: usize = 24;

/// The maximum number of damages to the batches.
const DAMAGES_MAX: usize = 4;

/// Runs a script: the history, then the damage.
pub fn run(script: &[u8]) {
    let mut tape = Tape::new(script);
    let config = config(1, &mut tape);
    let (disk, moments) = history(config.clone(), &mut tape);
    let restarted = Config {
        seed: [3; 32],
        ..config
    };
    let now = Driver::with(restarted.clone()).now;
    let (stored, expected) = &moments[usize::from(tape.byte()) % moments.len()];
    let opened = Driver::open(restarted.clone(), now, disk[..*stored].to_vec());
    let opened = opened.expect("the replica's own batches are valid");
    check(&opened);
    assert_eq!(state(&opened), *expected);

    let mut damage = Damage {
        authors: opened.replica.vector().iter().map(|(author, _)| author).collect(),
        tape,
    };
    let mut disk = disk;
    for _ in 0..damage.tape.below(DAMAGES_MAX + 1) {
        damage.apply(&mut disk);
    }
    match Driver::open(restarted, now, disk) {
        Ok(mut opened) => {
            check(&opened);
            check_works(&mut opened);
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// Runs the history. Returns the final batches, and after each step the number of batches with the
/// state of the replica.
fn history(config: Config, tape: &mut Tape<'_>) -> (Vec<Batch>, Vec<(usize, State)>) {
    let other = Config {
        seed: [2; 32],
        ..config.clone()
    };
    let (mut driver, mut other) = (Driver::with(config), Driver::with(other));
    let mut moments = vec![(0, state(&driver))];
    for _ in 0..tape.below(STEPS_MAX + 1) {
        let (step, key) = (tape.below(6), key(tape.byte()));
        match step {
            0 | 1 => put(&mut driver, key, &[tape.byte()], None),
            2 => put(&mut other, key, &[tape.byte()], None),
            3 => delete(&mut driver, key, None),
            4 => delete(&mut other, key, None),
            _ => sync(&mut driver, &mut other),
        }
        moments.push((driver.batches.len(), state(&driver)));
    }
    (driver.batches, moments)
}

fn sync(a: &mut Driver, b: &mut Driver) {
    let peer = Peer(0);
    a.feed(Input::writer_up(peer));
    b.feed(Input::writer_up(peer));
    exchange(a, b, peer);
    a.feed(Input::PeerDown { peer });
    b.feed(Input::PeerDown { peer });
}

/// Damages batches as the script says.
struct Damage<'a> {
    /// The authors of the history.
    authors: Vec<AuthorId>,
    tape: Tape<'a>,
}

impl Damage<'_> {
    fn apply(&mut self, disk: &mut Vec<Batch>) {
        if disk.is_empty() {
            disk.push(Batch::default());
        }
        let (at, count) = (usize::from(self.tape.byte()) % disk.len(), disk.len());
        let batch = &mut disk[at];
        match self.tape.below(14) {
            0 => drop(disk.remove(at)),
            1 => {
                let copy = batch.clone();
                disk.insert(at, copy);
            }
            2 => disk.swap(at, (at + 1) % count),
            3 => drop(batch.entries.pop()),
            4 => drop(batch.removed.pop()),
            5 => drop(batch.vector.pop()),
            6 => batch.frontier = Frontier::default(),
            7 => {
                batch.frontier = Frontier::new(self.dots().iter().map(|dot| Tip {
                    dot: *dot,
                    hash: TxnHash([1; 16]),
                }))
            }
            8 => batch.vector.push((self.author(), self.tape.number())),
            9 => batch.removed.push(Removed {
                dot: self.dot(),
                key: Key::from("key"),
                bytes: 1,
            }),
            10 => batch.records.push((self.dot(), self.dots())),
            11 => batch.entries.push(self.entry()),
            12 => batch.entries.iter_mut().for_each(|entry| entry.removes = self.dots()),
            _ => batch.entries.iter_mut().for_each(|entry| entry.dot = self.dot()),
        }
    }

    fn entry(&mut self) -> Entry {
        Entry {
            dot: self.dot(),
            key: Key::from(String::from_utf8_lossy(self.tape.bytes())),
            value: Value::from(self.tape.bytes()).into(),
            hlc: Hlc(self.tape.number()),
            removes: self.dots(),
            kind: [Kind::Value, Kind::Counter][self.tape.below(2)],
            expires: None,
            deferred: false,
        }
    }

    /// Returns an author of the history or an invented one.
    fn author(&mut self) -> AuthorId {
        let at = self.tape.below(4);
        self.authors.get(at).copied().unwrap_or(AuthorId([at as u8; 16]))
    }

    fn dot(&mut self) -> Dot {
        // The encoder relies on numbers that begin at 1.
        Dot::new(self.author(), self.tape.number().max(1))
    }

    fn dots(&mut self) -> Dots {
        (0..self.tape.below(3)).map(|_| self.dot()).collect()
    }
}
