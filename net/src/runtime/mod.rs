//! Clock, timers and scheduling, with the same interface in a browser tab and in a native process.

pub(crate) mod attempts;
pub(crate) mod backoff;
pub(crate) mod clock;
pub(crate) mod effects;
pub(crate) mod environment;
pub(crate) mod pace;
pub(crate) mod signal;
pub(crate) mod simulated_system;
pub(crate) mod timer;
pub(crate) mod wake_flag;
pub(crate) mod wake_gate;
pub(crate) mod yield_now;
