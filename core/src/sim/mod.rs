//! A deterministic simulation of several replicas, their networks and disks, checked by an oracle.
//!
//! Each run has one thread, one random stream and one clock: the same seed gives the same run, byte
//! for byte. A run (a *schedule*) draws a [`Profile`] from its seed: how many replicas and keys
//! there are, how small the record ring and the blocks are, how bad the network is, and whether a
//! member is hostile. It takes random steps, repairs the network, and ends when every replica is
//! idle.
//!
//! The faults, each in its own file:
//!
//! * `network`: loses, duplicates, reorders and delays messages. Cuts links between any two frames,
//!   at both ends or at one end only. Blocks a single direction. Delivers frames of links that no
//!   longer exist.
//! * `disk`: loses some or all of the writes that were not flushed. Old disk images are restored,
//!   and profiles are copied.
//! * `client`: retries the requests that a crashed replica did not answer.
//! * `node`: wall clocks are hours off, and jump.
//! * `hostile`: a member sends frames that no honest replica sends.
//!
//! The `oracle` records the set `E` of all events ever made. After each step of a replica it checks
//! `L == puts(E|V) - removes(E|V)` (PROTOCOL.md, section 1): the live dots are exactly those that
//! the events covered by the version vector leave. This one check covers convergence, causality,
//! atomicity, no lost update and no resurrection.
//!
//! The simulation also checks that:
//!
//! * each write of keys and rows, and each undo, has the effect that its caller could expect;
//! * no request is executed twice, and no answered request is lost in a crash;
//! * at every step, the visible state equals the sum of the changes that the replica reported to
//!   its subscribers;
//! * in the end, all replicas agree on winners, siblings and frontier, and each would be the same
//!   after a restart;
//! * beside a hostile member, no replica exceeds the bounds of its memory.
//!
//! [`run()`] returns the [`Stats`] of a run, and [`replay`] reports the run line by line.
//! [`sweep()`] runs many seeds on all cores.

mod client;
mod command_oracle;
mod disk;
mod driver;
mod healing;
mod hostile;
mod inputs;
mod isolation;
mod network;
mod node;
mod oracle;
mod profile;
mod random;
mod run;
mod seeds;
mod stats;
mod steps;
mod sweep;
mod tracer;
mod world;
mod writes;

pub use oracle::{Failure, Moment, Oracle};
pub use profile::{Hostility, Lie, Profile};
pub use random::Random;
pub use run::{Outcome, Violation, replay, replay_hostile, run, run_hostile};
pub use seeds::{chosen_seeds, seeds};
pub use stats::Stats;
pub use sweep::sweep;
pub use tracer::{Line, Tracer};
