//! Memoised turns of real replicas: each is run once.
//!
//! Three replicas together pass through millions of states, but each replica alone passes through a
//! few thousand. A replica is a value that gives the same outputs for the same inputs. The result
//! of each input in each state is therefore computed once and then looked up.
//!
//! A state is stored as the sequence of steps that leads to it. The steps are replayed when the
//! replica itself is needed, because a replica takes 12 KB and is too large to keep for each state.
//!
//! Two states are the same if their `Debug` output is the same. That output is derived, so it
//! covers every field that a replica may ever have. It may also show differences without effect,
//! such as the slot of an entry. This costs a tenth more states and hides nothing.

use std::{
    collections::HashMap,
    hash::Hash,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};

use gossipstore_core::{
    id::{AuthorId, Dot, Peer, StoreId},
    replica::{Command, CommandId, Config, Event, Input, Output},
    sim::{Moment, Oracle},
    store::Batch,
    sync::SessionError,
    testing::reopen,
    time::Timestamp,
    wire::{Frame, Gossip},
};

use super::{
    rules::{Fault, Rule},
    snapshot::{Origin, Snapshot},
    step::{Device, Edit, Opening, Step, batch},
    table::{Number, Table, fingerprint},
};

/// How far a pause advances the clock. Every timer of a session is due after it, including the
/// timeout after 30 s without a frame.
const PAUSE: Duration = Duration::from_secs(31);

/// The maximum number of turns after one input. A replica never has that much work.
const TURNS_MAX: usize = 1_000;

/// The result of a step.
#[derive(PartialEq, Eq)]
pub(crate) struct Turn {
    pub(crate) next: Number,
    pub(crate) frames: Vec<(Peer, Number)>,
    pub(crate) gossip: Vec<Number>,
    pub(crate) batches: Vec<Number>,
    /// The dots that were live before the step and are not live after it.
    pub(crate) dropped: Vec<Dot>,
    pub(crate) fault: Option<Fault>,
}

/// A message between two replicas.
#[derive(Debug)]
pub(crate) struct Message {
    bytes: Vec<u8>,
    /// Whether the message is a LEAVES frame, which lists live dots in place of missing records of
    /// removals.
    pub(crate) leaves: bool,
}

/// All results computed so far.
#[derive(Default)]
pub(crate) struct TurnCache {
    ring_records: usize,
    snapshots: Table<Snapshot>,
    messages: Table<Message>,
    batches: Table<Batch>,
    histories: Table<Oracle>,
    turns: Memo<(Number, Step, u8), Option<Arc<Turn>>>,
    openings: Memo<Opening, Result<Number, Fault>>,
    verdicts: Memo<(Number, Number), Option<Fault>>,
}

/// A cache of results. Two threads may compute the same entry at once, and they get the same
/// result.
type Memo<Q, A> = RwLock<HashMap<Q, A>>;

impl TurnCache {
    pub(crate) fn new(ring_records: usize) -> Self {
        Self {
            ring_records,
            ..Self::default()
        }
    }

    pub(crate) fn snapshot(&self, number: Number) -> Arc<Snapshot> {
        self.snapshots.get(number)
    }

    pub(crate) fn message(&self, number: Number) -> Arc<Message> {
        self.messages.get(number)
    }

    pub(crate) fn history(&self, number: Number) -> Arc<Oracle> {
        self.histories.get(number)
    }

    /// Returns the history without any writes.
    pub(crate) fn no_history(&self) -> Number {
        self.histories.number(Oracle::default())
    }

    /// Adds a local transaction to a history. Takes the states of its writer before and after the
    /// transaction, and its batch.
    pub(crate) fn record_txn(&self, history: Number, writer: [Number; 2], batch: Number) -> Result<Number, Fault> {
        let [before, after] = writer.map(|writer| self.snapshot(writer));
        let mut history = Oracle::clone(&self.history(history));
        // The writer may have drawn its author id for this transaction.
        let author = after.author.unwrap_or_default();
        match history.record_txn(author, &before.vector, &self.batches.get(batch), Moment::default()) {
            Ok(()) => Ok(self.histories.number(history)),
            Err(failure) => Err(Fault::new(Rule::Closed, failure.message)),
        }
    }

    /// Returns how many states of single replicas were reached.
    pub(crate) fn snapshots(&self) -> usize {
        self.snapshots.len()
    }

    /// Returns how many turns were run.
    pub(crate) fn turns(&self) -> usize {
        self.turns.read().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Opens a replica from its disk.
    pub(crate) fn open(&self, opening: &Opening) -> Result<Number, Fault> {
        memoize(&self.openings, opening, || {
            let device = self.restore(opening)?;
            Ok(self.intern(&device, Origin::Opening(opening.clone())))
        })
    }

    /// Returns the result of a step after this many pauses, or `None` if the step changes nothing.
    pub(crate) fn turn(&self, from: Number, step: Step, pauses: u8) -> Option<Arc<Turn>> {
        memoize(&self.turns, &(from, step, pauses), || {
            let turn = self.run(from, step, pauses);
            (turn != Turn::to(from)).then(|| Arc::new(turn))
        })
    }

    /// Returns the rule that a replica violates according to a history, if there is one.
    pub(crate) fn check(&self, replica: Number, history: Number) -> Option<Fault> {
        memoize(&self.verdicts, &(replica, history), || {
            let (replica, history) = (self.snapshot(replica), self.history(history));
            let result = history.check_state(&replica.vector, &replica.live).and_then(|()| {
                let expected = history.frontier(&replica.vector);
                if replica.frontier == expected {
                    Ok(())
                } else {
                    Err(format!("has the frontier {:?}, not {expected:?}", replica.frontier).into())
                }
            });
            result.err().map(|failure| Fault::new(Rule::Closed, failure.message))
        })
    }

    fn run(&self, from: Number, step: Step, pauses: u8) -> Turn {
        let mut turn = Turn::to(from);
        let ran = catch_unwind(AssertUnwindSafe(|| {
            let mut device = self.rebuild(from);
            self.drive(&mut device, step, pauses, |output| self.on_output(output, &mut turn));
            self.intern(&device, Origin::Step(from, step, pauses))
        }));
        match ran {
            Ok(next) => turn.next = next,
            Err(_) => turn.fault = Some(Fault::new(Rule::Sound, format!("a replica panics at {step:?}"))),
        }
        let (before, after) = (self.snapshot(from), self.snapshot(turn.next));
        turn.dropped = before.live.difference(&after.live).copied().collect();
        if let Some(dot) = after.live.iter().find(|dot| before.is_removed(dot)) {
            let message = format!("{dot:?} was removed and is live again");
            turn.fault = Some(Fault::new(Rule::NoResurrection, message));
        }
        if !after.vector.dominates(&before.vector) {
            turn.fault = Some(Fault::new(Rule::NoLostUpdate, "a version vector has decreased"));
        }
        turn
    }

    /// Restores the replica of a state by replaying all steps that lead to it.
    fn rebuild(&self, number: Number) -> Device {
        let (mut steps, mut at) = (Vec::new(), number);
        let mut device = loop {
            match &self.snapshot(at).origin {
                Origin::Opening(opening) => {
                    break self.restore(opening).expect("the same opening has succeeded before");
                }
                Origin::Step(from, step, pauses) => {
                    steps.push((*step, *pauses));
                    at = *from;
                }
            }
        };
        for (step, pauses) in steps.into_iter().rev() {
            self.drive(&mut device, step, pauses, drop);
        }
        device
    }

    /// Opens a replica from its disk.
    ///
    /// The author id is set here, and not drawn at the first write. A drawn id would depend on the
    /// number of earlier draws, and so would the order of the authors. The function checks that the
    /// replica itself resumes no author.
    fn restore(&self, opening: &Opening) -> Result<Device, Fault> {
        let config = Config {
            ring_records: self.ring_records,
            // Each frame has one event, and one frame is sent at a time. Any other step can then
            // happen between two events.
            event_bytes_max: 1,
            frames_per_turn: 1,
            ..Config::new(StoreId::from_name("model"), [opening.replica as u8 + 1; 32])
        };
        let batches = opening.disk.iter().map(|batch| Batch::clone(&self.batches.get(*batch)));
        let mut replica =
            reopen(config, now(opening.pauses), batches).map_err(|error| Fault::new(Rule::Sound, error.to_string()))?;
        if replica.author().is_some() {
            return Err(Fault::new(Rule::Closed, "a replica is opened with an author"));
        }
        // Otherwise an input without any effect would make another state, by telling the time.
        replica.handle(Input::Expire, now(opening.pauses));
        let fresh = AuthorId([16 * opening.earlier + opening.replica as u8 + 1; 16]);
        replica.set_author(fresh);
        Ok(Device {
            replica,
            undo_record: None,
        })
    }

    /// Feeds a step and continues while the replica has work left. Each batch is reported as
    /// durable at once. A crash may lose it nevertheless, like a disk that is restored from a
    /// backup.
    fn drive(&self, device: &mut Device, step: Step, pauses: u8, mut on_output: impl FnMut(Output)) {
        let mut input = self.input(step, device);
        let Device { replica, undo_record } = device;
        // Without the time of a relay, a replica deletes no expired entry.
        if let Step::Edit(Edit::PutExpiring(_)) = step {
            replica.handle(Input::RelayClock { ahead_ms: 0 }, now(pauses));
        }
        for _ in 0..TURNS_MAX {
            replica.handle(input, now(pauses));
            let mut stored = None;
            while let Some(output) = replica.poll_output() {
                match &output {
                    Output::Persist { id, .. } => stored = Some(*id),
                    Output::Emit(Event::Executed { outcome, .. }) => {
                        *undo_record = outcome.undo_record.clone().or(undo_record.take());
                    }
                    _ => {}
                }
                on_output(output);
            }
            input = match stored {
                Some(id) => Input::Persisted { id },
                None if replica.has_work() => Input::Tick,
                None => return,
            };
        }
        panic!("the replica's work does not end");
    }

    fn input(&self, step: Step, device: &Device) -> Input {
        let bytes = |number| self.message(number).bytes.clone();
        match step {
            Step::Edit(edit) => Input::Command {
                id: CommandId(0),
                command: Command::Write(batch(edit, device).into()),
            },
            Step::Gossip { from, message } => Input::Gossiped {
                peer: from,
                message: Gossip::decode(&bytes(message)).expect("replicas send valid messages"),
            },
            Step::Receive { peer, frame } => Input::Received {
                peer,
                frame: bytes(frame),
            },
            Step::Drained(peer) => Input::Drained { peer },
            Step::Up(peer) => Input::writer_up(peer),
            Step::Down(peer) => Input::PeerDown { peer },
            Step::Tick => Input::Tick,
        }
    }

    fn on_output(&self, output: Output, turn: &mut Turn) {
        match output {
            Output::Send { peer, frame } => turn.frames.push((peer, self.messages.number(Message::new(frame)))),
            Output::Broadcast { message } => turn.gossip.push(self.messages.number(Message::new(message))),
            Output::Persist { batch, .. } => turn.batches.push(self.batches.number(batch)),
            Output::Emit(Event::SessionFailed { error, .. }) if error != SessionError::Timeout => {
                turn.fault = Some(Fault::new(Rule::Sound, format!("a session failed: {error}")));
            }
            Output::Emit(Event::GossipRefused { error, .. }) => {
                turn.fault = Some(Fault::new(Rule::Sound, format!("gossip is refused: {error}")));
            }
            Output::Reply { result: Err(error), .. } => {
                turn.fault = Some(Fault::new(Rule::Sound, format!("a command is refused: {error}")));
            }
            Output::Load { .. } | Output::Emit(_) | Output::Reply { .. } => {}
        }
    }

    fn intern(&self, device: &Device, origin: Origin) -> Number {
        // The replica computes its digest on demand and caches it. Computing it first makes the
        // `Debug` output independent of earlier calls.
        let digest = device.replica.digest();
        self.snapshots
            .number_of(fingerprint(device), || Snapshot::new(&device.replica, digest, origin))
    }
}

impl Turn {
    fn to(next: Number) -> Self {
        Self {
            next,
            frames: Vec::new(),
            gossip: Vec::new(),
            batches: Vec::new(),
            dropped: Vec::new(),
            fault: None,
        }
    }
}

impl Message {
    fn new(bytes: Vec<u8>) -> Self {
        let leaves = matches!(Frame::parse(&bytes), Ok(Frame::Leaves { .. }));
        Self { bytes, leaves }
    }
}

fn now(pauses: u8) -> Timestamp {
    Timestamp(1_700_000_000_000) + PAUSE * u32::from(pauses)
}

fn memoize<Q: Clone + Eq + Hash, A: Clone>(memo: &Memo<Q, A>, key: &Q, compute: impl FnOnce() -> A) -> A {
    if let Some(value) = memo.read().unwrap_or_else(PoisonError::into_inner).get(key) {
        return value.clone();
    }
    // Compute the result without the lock, because a turn takes long.
    let value = compute();
    let mut memo = memo.write().unwrap_or_else(PoisonError::into_inner);
    memo.entry(key.clone()).or_insert(value).clone()
}
