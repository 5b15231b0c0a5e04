//! Tests with real sockets on 127.0.0.1. All nodes and relays run in one process.
//!
//! Each test has its own relay and store name. No test sleeps: it waits for a condition, which it
//! checks at each event of a node. If the condition is not met within [`support::TIMEOUT`], the
//! test fails and prints the node's status.

mod backup_limit;
mod catch_up;
mod discovery;
mod files;
mod hostile;
mod hostile_peer;
mod hostile_relay;
mod large_group;
mod local;
mod mailbox;
mod mailbox_faults;
#[cfg(target_os = "linux")]
mod member_process;
mod members;
mod partition;
mod presence;
mod relays;
mod saved;
mod several_stores;
mod support;
