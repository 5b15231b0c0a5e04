//! Tests of the behaviour of replicas, with inputs that each test chooses.

mod cache;
mod commands;
mod counters;
mod crowded;
mod deferred;
mod descents;
mod divergence;
mod documents;
mod eviction;
mod files;
mod forks;
mod gossip;
mod hostile;
mod leftovers;
mod mailbox;
mod members;
mod offline_writes;
mod opening;
mod plain_writes;
mod presence;
mod pruning;
mod queries;
mod reopened;
mod rescue;
mod resumption;
mod rows;
mod sessions;
mod steps;
#[path = "../support/mod.rs"]
mod support;
