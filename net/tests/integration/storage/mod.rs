//! Goal: acknowledged writes are present when a store is opened again, after any fault of the
//! storage. Method: stores without a network, on storages that work, that fail at every possible
//! point, that lose their connection, and that are damaged.

mod cache;
mod disconnected;
mod failures;
mod import;
mod opening;
mod support;
mod takeover;
