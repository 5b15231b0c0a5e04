//! Tests that search for violations: the seeded simulation and the model check.

mod expiry;
mod model;
mod rows;
mod schedules;
#[path = "../support/mod.rs"]
mod support;
