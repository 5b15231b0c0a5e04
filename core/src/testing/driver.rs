//! A driver that runs a replica in one thread, with a clock that is set by hand.

use alloc::{
    collections::VecDeque,
    string::{String, ToString},
    vec::Vec,
};
use core::{mem, time::Duration};

use super::{Subscriber, reopen};
use crate::{
    id::{Peer, StoreId},
    pack::{BackupError, Import},
    replica::{
        BatchId, Change, Command, CommandError, CommandId, Config, Event, Input, Key, OpeningError, Output, Replay,
        Replica, StoredValue, Value, ValueRef, Write,
    },
    store::Batch,
    sync::SessionError,
    time::Timestamp,
    wire::{FRAME_BYTES_MAX, Frame, Gossip},
};

/// The maximum number of consecutive ticks that a replica may ask for. No test needs more.
const TICKS_MAX: usize = 100_000;

/// A replica and its outputs, which wait until the caller takes them.
///
/// The driver checks that peers can decode each message, that each reported change follows from
/// those before it, and that each command is answered once.
#[derive(Debug)]
pub struct Driver {
    /// The replica.
    pub replica: Replica,
    /// Its configuration.
    pub config: Config,
    /// The time of its clock.
    pub now: Timestamp,
    /// The frames that it has sent, each with its receiver.
    pub sent: VecDeque<(Peer, Vec<u8>)>,
    /// Its gossip messages.
    pub gossip: VecDeque<Vec<u8>>,
    /// The events that it has reported.
    pub events: Vec<Event>,
    /// The answers to commands.
    pub replies: Vec<Result<(), CommandError>>,
    /// The commands without an answer.
    pub unanswered: Vec<CommandId>,
    /// The batches that it has handed to storage.
    pub batches: Vec<Batch>,
    /// Whether batches become durable at once, or wait for [`Self::persist`].
    pub auto_persist: bool,
    /// The values to read from the disk, each with the peer whose session needs them.
    pub loads: Vec<(Peer, Vec<ValueRef>)>,
    /// A subscriber to the reported changes.
    pub subscriber: Subscriber,
    /// The batches that are not durable yet. They are the last ones.
    unpersisted: Vec<BatchId>,
    next_command: CommandId,
}

/// Returns the default configuration for the store "test".
pub fn config(seed: u8) -> Config {
    Config::new(StoreId::from_name("test"), [seed; 32])
}

impl Driver {
    /// Creates an empty replica with the default configuration.
    pub fn new(seed: u8) -> Self {
        Self::with(config(seed))
    }

    /// Creates an empty replica.
    pub fn with(config: Config) -> Self {
        let now = Timestamp(1_700_000_000_000);
        let replica = Replica::new(config.clone(), now);
        Self {
            subscriber: Subscriber::new(&replica),
            replica,
            config,
            now,
            sent: VecDeque::new(),
            gossip: VecDeque::new(),
            events: Vec::new(),
            replies: Vec::new(),
            unanswered: Vec::new(),
            batches: Vec::new(),
            auto_persist: true,
            loads: Vec::new(),
            unpersisted: Vec::new(),
            next_command: CommandId(0),
        }
    }

    /// Opens a replica from the batches on its disk, as after a restart.
    ///
    /// # Errors
    /// If the batches do not form a valid replica.
    pub fn open(config: Config, now: Timestamp, batches: Vec<Batch>) -> Result<Self, OpeningError> {
        let replica = reopen(config.clone(), now, batches.iter().cloned())?;
        let mut driver = Self {
            now,
            batches,
            ..Self::with(config)
        };
        driver.replace(replica);
        Ok(driver)
    }

    /// Runs another replica from now on.
    pub fn replace(&mut self, replica: Replica) {
        self.subscriber = Subscriber::new(&replica);
        self.unanswered.clear();
        self.replica = replica;
    }

    /// Feeds an input and continues while the replica has work left.
    pub fn feed(&mut self, input: Input) {
        self.turn(input);
        self.run_until_idle();
    }

    /// Feeds an input and runs a single turn.
    pub fn turn(&mut self, input: Input) {
        if let Input::Command { id, .. } | Input::Request { id, .. } = &input {
            self.unanswered.push(*id);
        }
        self.replica.handle(input, self.now);
        while let Some(output) = self.replica.poll_output() {
            self.on_output(output);
        }
    }

    /// Sends ticks while the replica has work left.
    ///
    /// # Panics
    /// If the work does not end.
    pub fn run_until_idle(&mut self) {
        for _ in 0..TICKS_MAX {
            if !self.replica.has_work() {
                return;
            }
            self.turn(Input::Tick);
        }
        panic!("the replica's work does not end");
    }

    /// Advances the clock, with the ticks that the replica asks for on the way.
    ///
    /// # Panics
    /// If the replica asks for too many ticks.
    pub fn advance_time(&mut self, time: Duration) {
        let end = self.now + time;
        for _ in 0..TICKS_MAX {
            let Some(due) = self.replica.poll_timeout().filter(|due| *due <= end) else {
                self.now = end;
                return;
            };
            self.now = due.max(self.now);
            self.feed(Input::Tick);
        }
        panic!("the replica asks for too many ticks");
    }

    /// Makes all batches durable.
    pub fn persist(&mut self) {
        if let Some(id) = mem::take(&mut self.unpersisted).pop() {
            self.turn(Input::Persisted { id });
        }
    }

    /// Returns the durable batches.
    pub fn disk(&self) -> &[Batch] {
        &self.batches[..self.batches.len() - self.unpersisted.len()]
    }

    /// Feeds a command and runs a single turn.
    pub fn begin(&mut self, command: Command) {
        let id = self.next_command;
        self.next_command.0 += 1;
        self.turn(Input::Command { id, command });
    }

    /// Executes a command and returns its answer.
    ///
    /// # Errors
    /// If the replica refuses the command.
    ///
    /// # Panics
    /// If the batch of the command does not become durable.
    pub fn command(&mut self, command: Command) -> Result<(), CommandError> {
        self.begin(command);
        self.run_until_idle();
        self.replies
            .pop()
            .expect("a command is answered when its batch is durable")
    }

    /// Executes a transaction.
    ///
    /// # Errors
    /// As [`Self::command`].
    pub fn transact(&mut self, writes: impl IntoIterator<Item = Write>) -> Result<(), CommandError> {
        self.command(Command::write(writes))
    }

    /// Writes a key.
    pub fn set(&mut self, key: &str, value: &str) {
        self.transact([put(key, value)]).expect("a valid write");
    }

    /// Writes a key without waiting for the write to become durable.
    pub fn set_unawaited(&mut self, key: &str) {
        self.begin(Command::write([put(key, "soon")]));
        self.run_until_idle();
    }

    /// Deletes a key.
    pub fn delete(&mut self, key: &str) {
        let key = Key::from(key);
        self.transact([Write::Delete { key, context: None }])
            .expect("a valid delete");
    }

    /// Replays a part of a pack. Returns whether events have become visible.
    ///
    /// # Errors
    /// If the replica refuses it.
    pub fn replay(&mut self, replay: Replay) -> Result<bool, SessionError> {
        self.feed(Input::Replay {
            peer: Peer(u64::MAX),
            replay: replay.into(),
        });
        let result = self.events.iter().rev().find_map(|event| match event {
            Event::Replayed { result, .. } => Some(result.clone()),
            _ => None,
        });
        result.expect("a replay is answered")
    }

    /// Merges a backup.
    ///
    /// # Errors
    /// If the file is invalid.
    pub fn import(&mut self, file: &[u8]) -> Result<(), BackupError> {
        let backup = Import::new(file.into())?.finish()?;
        self.replay(backup.replay).map(drop).map_err(|_| BackupError::Damaged)
    }

    /// Returns the value of a key, if it is in memory.
    pub fn get(&self, key: &str) -> Option<String> {
        self.replica.get(key).and_then(StoredValue::loaded).map(text)
    }

    /// Returns the values of a key, sorted by value.
    pub fn values(&self, key: &str) -> Vec<String> {
        let siblings = self.replica.siblings(key).values;
        let mut values: Vec<_> = siblings
            .iter()
            .filter_map(|sibling| sibling.value.loaded())
            .map(text)
            .collect();
        values.sort();
        values
    }

    /// Returns the changes reported since the last call, grouped by event.
    pub fn changes(&mut self) -> Vec<Vec<Change>> {
        let events = mem::take(&mut self.events);
        let changed = events.into_iter().filter_map(|event| match event {
            Event::Changed(changes) => Some(changes),
            _ => None,
        });
        changed.collect()
    }

    fn on_output(&mut self, output: Output) {
        match output {
            Output::Send { peer, frame } => {
                assert!(frame.len() <= FRAME_BYTES_MAX && Frame::parse(&frame).is_ok());
                self.sent.push_back((peer, frame));
            }
            Output::Broadcast { message } => {
                assert!(message.len() <= self.config.gossip_bytes_max && Gossip::decode(&message).is_ok());
                self.gossip.push_back(message);
            }
            Output::Persist { id, batch } => {
                self.batches.push(batch);
                if self.auto_persist {
                    self.replica.handle(Input::Persisted { id }, self.now);
                } else {
                    self.unpersisted.push(id);
                }
            }
            Output::Load { peer, evicted } => self.loads.push((peer, evicted)),
            Output::Emit(event) => {
                if let Event::Changed(changes) = &event {
                    assert_eq!(
                        self.subscriber.apply(changes),
                        None,
                        "a change follows from those before it"
                    );
                }
                self.events.push(event);
            }
            Output::Reply { id, result } => {
                let command = self.unanswered.iter().position(|command| *command == id);
                self.unanswered.remove(command.expect("a command is answered once"));
                self.replies.push(result);
            }
        }
    }
}

/// Returns a write without a context.
pub fn put(key: &str, value: &str) -> Write {
    Write::Put {
        key: Key::from(key),
        value: Value::from(value.as_bytes()),
        context: None,
    }
}

fn text(value: &Value) -> String {
    core::str::from_utf8(value).expect("tests write text").to_string()
}
