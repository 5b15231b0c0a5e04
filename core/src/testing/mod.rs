//! Runs single replicas in tests, fuzzing and the simulation.

mod driver;
mod noise;
mod plain_pack;
mod reopen;
mod subscriber;

pub use driver::{Driver, config, put};
pub use noise::noise;
pub use plain_pack::{read_plain_pack, record_plain_pack};
pub use reopen::reopen;
pub use subscriber::Subscriber;
