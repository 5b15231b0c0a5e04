//! Sorted maps and sets with little machine code.

mod map;
mod set;

pub use map::{Entry, Iter, OrderedMap};
pub use set::OrderedSet;

/// Implements `Ord` for an id that wraps an array of bytes, with the order that `derive` gives.
///
/// The compiler compares arrays as big-endian words. Wasm has no instruction that swaps bytes, so
/// that takes 400 bytes of code for 16 bytes. Here all searches and sorts share one copy of it.
#[macro_export]
macro_rules! order_by_bytes {
    ($id:ty) => {
        impl Ord for $id {
            #[cfg_attr(target_arch = "wasm32", inline(never))]
            fn cmp(&self, other: &Self) -> core::cmp::Ordering {
                self.0.cmp(&other.0)
            }
        }

        impl PartialOrd for $id {
            fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }
    };
}
