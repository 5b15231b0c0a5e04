//! The parts of the command: `arguments` are read from their `sources`, and become `options`.

pub(crate) mod arguments;
pub(crate) mod options;
pub(crate) mod sources;
pub(crate) mod usage;
