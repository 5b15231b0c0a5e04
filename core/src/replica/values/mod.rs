//! Values that are not in memory: their state, and how they are fetched or repaired.

pub(super) mod missing_values;
pub(super) mod repair;
pub(super) mod value_fetcher;
pub(super) mod value_state;
