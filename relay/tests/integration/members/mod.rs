//! Tests of the relay from the point of view of its members: plain libp2p swarms over real sockets
//! on 127.0.0.1, all in one process.
//!
//! Each test starts its own relay. No test sleeps: it waits for an event, and fails after
//! [`client::TIMEOUT`].

mod admission;
mod attacks;
mod circuits;
pub(crate) mod client;
mod discovery;
mod limits;
