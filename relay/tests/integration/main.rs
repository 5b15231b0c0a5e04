//! Tests of the relay from outside: as a program and as a libp2p peer.

mod canary;
mod command;
mod members;
