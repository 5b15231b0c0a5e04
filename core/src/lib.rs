//! The GossipStore replica as a state machine without I/O.
//!
//! A driver feeds it and polls it: hand it a [`replica::Input`], take every [`replica::Output`],
//! and come back at [`replica::Replica::poll_timeout`]. A replica does no I/O, reads no clock,
//! draws no randomness of its own and uses no async, so the same inputs give the same bytes. Three
//! drivers run it: the browser tab, the native node and the seeded simulator.
//!
//! The modules, from the bottom up:
//!
//! * [`id`], [`time`] and [`budget`]: plain values.
//! * [`ordered`]: sorted maps and sets.
//! * [`causality`]: which event supersedes which.
//! * [`cache`]: a bounded map that is independent of all other modules.
//! * [`store`]: the live entries.
//! * [`rows`]: ranges of entries that read as records, and indexes over them.
//! * [`wire`]: the encoding of every byte that peers exchange.
//! * [`sync`]: one session between two peers.
//! * [`presence`]: the data that open tabs publish about themselves. It is never stored.
//! * [`replica`]: joins the modules above into one state machine.
//! * [`disk`]: the storage format, and the records of each storage transaction.
//! * [`pack`]: recorded events, for mailboxes and backups.
//! * [`membership`]: secrets, keys, invitations and the handshake.
//! * [`account`]: the list of a person's stores, and the root that replaces their keys.
//! * [`roster`]: keeps the membership log, and decides which peers and messages reach the replica.
//! * [`mailbox`]: encrypted copies of a store at relays, for members who are never online together.
//!
//! Architecture invariant: `store` and `sync` never import each other; `replica` adapts one to the
//! other.
//! Architecture invariant: nothing here needs an operating system.

#![no_std]

extern crate alloc;
#[cfg(any(test, feature = "sim"))]
extern crate std;

pub mod account;
pub mod budget;
pub mod cache;
pub mod causality;
pub mod disk;
pub mod files;
pub mod id;
pub mod limits;
pub mod mailbox;
pub mod membership;
pub mod pack;
pub mod presence;
pub mod rate_meter;
pub mod replica;
pub mod roster;
pub mod rows;
#[cfg(feature = "sim")]
pub mod sim;
pub mod store;
pub mod sync;
#[cfg(feature = "sim")]
pub mod testing;
pub mod time;
pub mod wire;

pub use gossipstore_relay_protocol::ordered;
