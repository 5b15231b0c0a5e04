//! Tests of the bytes on the wire and on the disk, against golden vectors.

mod account;
mod backup;
mod cost;
mod disk;
mod files;
mod golden;
mod membership;
mod rows;
#[path = "../support/mod.rs"]
mod support;
mod wire;
mod wycheproof;
