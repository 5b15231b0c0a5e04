//! Local writes: commands are queued, planned and executed in slices, each as one transaction.

mod author;
pub(super) mod commands;
pub(super) mod pending_command;
pub(super) mod restore;
mod retries;
pub(super) mod write_batch;
mod write_job;
