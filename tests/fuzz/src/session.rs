//! A replica among hostile peers.
//!
//! The replica under test has some data, and links that come and go. At the other end of each link
//! is an honest replica with data of its own. The script controls the messages in between: it
//! delivers, loses, repeats, alters or truncates them, replaces some of their bytes, or forges new
//! ones. It does the same with gossip. A script can therefore produce messages that are valid up to
//! a certain byte without knowing the format. Meanwhile both replicas write, time passes, storage
//! is slow or fails, and the replica crashes.
//!
//! After every step the replica must be consistent ([`check`]). In the end it must still
//! work, also with a new peer ([`check_works`]). Its contents may be false, because any
//! member may write anything. If the script forged and altered nothing, both replicas must reach
//! the same state.

use std::{collections::VecDeque, time::Duration};

use gossipstore_core::{
    causality::Context,
    id::Peer,
    replica::{Command, Input, StorageFailure, Write},
    testing::Driver,
    wire::{FRAME_BYTES_MAX, Gossip},
};

use crate::{
    checks::{check, check_idle, check_works, config, crash, delete, exchange, key, next_frame, put, sync},
    tape::Tape,
};

/// The number of links.
const LINKS: usize = 3;

/// The maximum number of steps in a script: enough for several sessions, and few enough to run
/// thousands of scripts per second.
const STEPS_MAX: usize = 200;

/// How many frames, and how many gossip messages, are kept to be repeated.
const HISTORY_MAX: usize = 32;

/// The first byte of each step, for use by the seeds. The parameters that follow it are described
/// in `World::step`.
#[allow(missing_docs, reason = "each is described beside its arm")]
pub mod step {
    pub const UP: u8 = 0;
    pub const DOWN: u8 = 1;
    pub const ASK: u8 = 2;
    pub const EXCHANGE: u8 = 3;
    pub const DELIVER: u8 = 4;
    pub const LOSE: u8 = 5;
    pub const ALTER: u8 = 6;
    pub const CUT: u8 = 7;
    pub const SPLICE: u8 = 8;
    pub const FRAME: u8 = 9;
    pub const REPEAT: u8 = 10;
    pub const GOSSIP: u8 = 11;
    pub const GOSSIP_ALTER: u8 = 12;
    pub const GOSSIP_SPLICE: u8 = 13;
    pub const MESSAGE: u8 = 14;
    pub const GOSSIP_REPEAT: u8 = 15;
    pub const DRAINED: u8 = 16;
    pub const PASS: u8 = 17;
    pub const WRITE: u8 = 18;
    pub const WRITE_HONEST: u8 = 19;
    pub const TURNS: u8 = 20;
    pub const STORE: u8 = 21;
    pub const REFUSE: u8 = 22;
    pub const CRASH: u8 = 23;
    pub const COUNT: usize = 24;
}

/// The steps that deliver bytes which no replica has sent.
const LIES: [u8; 7] = [
    step::ALTER,
    step::CUT,
    step::SPLICE,
    step::FRAME,
    step::GOSSIP_ALTER,
    step::GOSSIP_SPLICE,
    step::MESSAGE,
];

/// Runs a script.
pub fn run(script: &[u8]) {
    let mut tape = Tape::new(script);
    let mut world = World::new(&mut tape);
    for _ in 0..STEPS_MAX {
        if tape.is_empty() {
            break;
        }
        world.step(&mut tape);
        check(&world.subject);
    }
    world.end();
}

struct World {
    /// The replica under test.
    subject: Driver,
    /// The honest replica.
    honest: Driver,
    up: [bool; LINKS],
    /// Whether the replica under test gets turns until it has no work left.
    runs_until_idle: bool,
    crashes: u8,
    /// Earlier frames and gossip messages, to be repeated.
    frames: VecDeque<Vec<u8>>,
    messages: VecDeque<Vec<u8>>,
    /// Whether a step has delivered bytes that no replica has sent.
    has_forged: bool,
    /// A context that was read earlier.
    context: Option<Context>,
}

impl World {
    fn new(tape: &mut Tape<'_>) -> Self {
        let (subject, honest) = (Driver::with(config(1, tape)), Driver::with(config(2, tape)));
        let mut world = Self {
            subject,
            honest,
            up: [false; LINKS],
            runs_until_idle: true,
            crashes: 0,
            frames: VecDeque::new(),
            messages: VecDeque::new(),
            has_forged: false,
            context: None,
        };
        for (number, value) in [(0, "1"), (1, "2"), (1, "3"), (2, "4"), (4, "5")] {
            put(&mut world.subject, key(number), value.as_bytes(), None);
            put(&mut world.honest, key(number + 1), value.as_bytes(), None);
        }
        delete(&mut world.subject, key(2), None);
        delete(&mut world.honest, key(1), None);
        world
    }

    fn step(&mut self, tape: &mut Tape<'_>) {
        let step = tape.below(step::COUNT) as u8;
        self.has_forged |= LIES.contains(&step);
        match step {
            // The number of the link follows the step, here and in all steps that concern a link.
            step::UP => {
                let link = self.link(tape);
                self.set_link(link, true);
            }
            step::DOWN => {
                let link = self.link(tape);
                self.set_link(link, false);
            }
            // Deliver the next frame from here to there.
            step::ASK => {
                let peer = self.link(tape);
                if let Some(frame) = next_frame(&mut self.subject, peer) {
                    self.honest.feed(Input::Received { peer, frame });
                }
            }
            // Deliver frames in both directions until neither replica sends any.
            step::EXCHANGE => {
                let link = self.link(tape);
                exchange(&mut self.subject, &mut self.honest, link);
            }
            // Deliver the next frame from there to here, unchanged.
            step::DELIVER => self.deliver(tape, |_, _| {}),
            // Lose the next frame from there.
            step::LOSE => {
                let link = self.link(tape);
                self.take_sent(link);
            }
            // Deliver it with some bits of one byte flipped. Parameters: position (2 bytes), bits.
            step::ALTER => self.deliver(tape, |frame, tape| alter(frame, tape)),
            // Deliver it truncated. Parameter: length (2 bytes).
            step::CUT => self.deliver(tape, |frame, tape| {
                let length = usize::from(tape.short());
                frame.truncate(length % (frame.len() + 1));
            }),
            // Deliver it with some bytes replaced. Parameters: position (2 bytes), number of bytes
            // to remove, number of new bytes, the new bytes.
            step::SPLICE => self.deliver(tape, splice),
            // Deliver a forged frame. Parameter: its bytes.
            step::FRAME => {
                let link = self.link(tape);
                self.receive(link, tape.bytes().to_vec());
            }
            // Deliver an earlier frame again. Parameter: its index.
            step::REPEAT => {
                let link = self.link(tape);
                if let Some(frame) = pick(&self.frames, tape) {
                    self.receive(link, frame);
                }
            }
            // The same steps for gossip. The first parameter counts back from the newest message,
            // and the others are as above. If the other replica has no messages, the replica gets
            // its own back.
            step::GOSSIP => self.gossip(tape, |_, _| {}),
            step::GOSSIP_ALTER => self.gossip(tape, |message, tape| alter(message, tape)),
            step::GOSSIP_SPLICE => self.gossip(tape, splice),
            step::MESSAGE => {
                let link = self.link(tape);
                self.receive_gossip(link, tape.bytes().to_vec());
            }
            step::GOSSIP_REPEAT => {
                let link = self.link(tape);
                if let Some(message) = pick(&self.messages, tape) {
                    self.receive_gossip(link, message);
                }
            }
            step::DRAINED => {
                let peer = self.link(tape);
                self.feed(Input::Drained { peer });
                self.honest.feed(Input::Drained { peer });
            }
            // Advance the clocks. Parameter: the time in units of 20 ms (2 bytes).
            step::PASS => {
                let time = Duration::from_millis(u64::from(tape.short()) * 20);
                self.subject.advance_time(time);
                self.honest.advance_time(time);
            }
            step::WRITE => {
                write(&mut self.subject, &mut self.context, tape);
                self.work();
            }
            step::WRITE_HONEST => write(&mut self.honest, &mut None, tape),
            // Set whether the replica gets all the turns that it asks for.
            step::TURNS => {
                self.runs_until_idle = tape.below(2) == 0;
                self.work();
            }
            // Set whether storage waits, and store the waiting batches.
            step::STORE => {
                self.subject.auto_persist = tape.below(2) == 0;
                self.subject.persist();
            }
            step::REFUSE => self.refuse(),
            _ => self.crash(),
        }
    }

    fn end(mut self) {
        for link in 0..LINKS {
            self.set_link(Peer(link as u64), false);
        }
        self.subject.auto_persist = true;
        self.subject.persist();
        if !self.has_forged {
            sync(&mut self.subject, &mut self.honest);
        }
        check_works(&mut self.subject);
        check_idle(&self.honest);
    }

    fn link(&self, tape: &mut Tape<'_>) -> Peer {
        Peer(tape.below(LINKS) as u64)
    }

    fn set_link(&mut self, peer: Peer, up: bool) {
        let is_up = &mut self.up[peer.0 as usize];
        if *is_up == up {
            return;
        }
        *is_up = up;
        for driver in [&mut self.subject, &mut self.honest] {
            driver.sent.retain(|(to, _)| *to != peer);
        }
        let input = if up {
            Input::writer_up(peer)
        } else {
            Input::PeerDown { peer }
        };
        self.honest.feed(input.clone());
        self.feed(input);
    }

    /// Reports that the storage is full, if batches are waiting for it.
    fn refuse(&mut self) {
        if self.subject.replica.is_durable() {
            return;
        }
        let failure = StorageFailure {
            reason: "full".into(),
            is_full: true,
        };
        self.subject.turn(Input::PersistFailed { failure });
    }

    fn crash(&mut self) {
        for link in 0..LINKS {
            self.set_link(Peer(link as u64), false);
        }
        self.crashes += 1;
        crash(&mut self.subject, 100 + self.crashes % 100);
    }

    fn take_sent(&mut self, peer: Peer) -> Option<Vec<u8>> {
        let frame = next_frame(&mut self.honest, peer)?;
        remember(&mut self.frames, &frame);
        Some(frame)
    }

    fn deliver(&mut self, tape: &mut Tape<'_>, change: impl Fn(&mut Vec<u8>, &mut Tape<'_>)) {
        let peer = self.link(tape);
        let Some(mut frame) = self.take_sent(peer) else { return };
        change(&mut frame, tape);
        self.receive(peer, frame);
    }

    fn receive(&mut self, peer: Peer, frame: Vec<u8>) {
        self.feed(Input::Received { peer, frame });
    }

    fn gossip(&mut self, tape: &mut Tape<'_>, change: impl Fn(&mut Vec<u8>, &mut Tape<'_>)) {
        let link = self.link(tape);
        let from = if self.honest.gossip.is_empty() {
            &mut self.subject
        } else {
            &mut self.honest
        };
        let from_newest = usize::from(tape.byte()) % from.gossip.len().max(1);
        let at = from.gossip.len().wrapping_sub(1 + from_newest);
        let Some(mut message) = from.gossip.remove(at) else {
            return;
        };
        remember(&mut self.messages, &message);
        change(&mut message, tape);
        self.receive_gossip(link, message);
    }

    fn receive_gossip(&mut self, peer: Peer, message: Vec<u8>) {
        if let Ok(message) = Gossip::decode(&message) {
            self.feed(Input::Gossiped {
                peer: Some(peer),
                message,
            });
        }
    }

    fn feed(&mut self, input: Input) {
        self.subject.turn(input);
        self.work();
    }

    fn work(&mut self) {
        if self.runs_until_idle {
            self.subject.run_until_idle();
        }
    }
}

/// Makes a write. Parameters: its kind, the key, and the value if there is one. Some kinds use or
/// record a context.
fn write(driver: &mut Driver, context: &mut Option<Context>, tape: &mut Tape<'_>) {
    let (kind, key) = (tape.below(8), key(tape.byte()));
    match kind {
        0 => put(driver, key, tape.bytes(), None),
        1 => put(driver, key, tape.bytes(), context.clone()),
        2 => delete(driver, key, None),
        3 => delete(driver, key, context.clone()),
        4 => *context = Some(driver.replica.siblings(&key).context),
        5 => driver.begin(Command::Clear),
        // A value too large to travel inside an event.
        6 => put(driver, key, &[tape.byte(); 33 * 1024], None),
        _ => {
            let writes = (0..=tape.below(8)).map(|_| {
                let key = self::key(tape.byte());
                if tape.below(4) == 0 {
                    Write::Delete { key, context: None }
                } else {
                    let value = tape.bytes().into();
                    Write::Put {
                        key,
                        value,
                        context: None,
                    }
                }
            });
            driver.begin(Command::write(writes));
        }
    }
}

fn alter(bytes: &mut [u8], tape: &mut Tape<'_>) {
    let (position, bits) = (usize::from(tape.short()), tape.byte());
    let length = bytes.len().max(1);
    if let Some(byte) = bytes.get_mut(position % length) {
        *byte ^= bits;
    }
}

fn splice(bytes: &mut Vec<u8>, tape: &mut Tape<'_>) {
    let (position, removed, inserted) = (usize::from(tape.short()), tape.below(64), tape.below(64));
    let position = position % (bytes.len() + 1);
    let end = bytes.len().min(position + removed);
    bytes.splice(position..end, (0..inserted).map(|_| tape.byte()));
    bytes.truncate(FRAME_BYTES_MAX + 1);
}

fn remember(history: &mut VecDeque<Vec<u8>>, bytes: &[u8]) {
    if history.len() == HISTORY_MAX {
        history.pop_front();
    }
    history.push_back(bytes.to_vec());
}

fn pick(history: &VecDeque<Vec<u8>>, tape: &mut Tape<'_>) -> Option<Vec<u8>> {
    let at = tape.below(HISTORY_MAX);
    history.get(at % history.len().max(1)).cloned()
}
