//! Sorted maps, sets and lists with little machine code.

mod map;
mod set;
mod sort;

pub use map::{Entry, Iter, OrderedMap};
pub use set::OrderedSet;
pub use sort::{sort, sort_by};
