//! Tests of the bytes on the wire and on the disk, against golden vectors.

mod account;
mod backup;
mod cost;
mod disk;
mod files;
mod golden;
mod mailbox;
mod membership;
mod released_rows;
mod rows;
#[path = "../support/mod.rs"]
mod support;
mod wire;
mod wycheproof;
