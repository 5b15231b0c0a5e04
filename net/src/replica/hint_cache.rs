//! The hints that a device of an account remembers beside its store; see `account::hints`.

use gossipstore_core::{ordered::OrderedMap, replica::Value};

/// The hints of an account, by their keys.
pub type Hints = OrderedMap<String, Value>;

#[derive(Debug, Default)]
pub(crate) struct HintCache {
    /// The last reading, and the generation of the account's keys at that time.
    pub(crate) last: Hints,
    pub(crate) generation: u64,
    /// Those from before the last lock-out, until they are written again.
    pub(crate) former: Hints,
    /// Those of the last reading that are stored in an earlier form. The next write replaces them.
    pub(crate) converted: Hints,
}
