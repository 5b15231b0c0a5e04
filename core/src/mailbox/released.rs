//! Reads the summaries of 9de12669. They have the present version, and lack the number of lost
//! values. The number has to stay, because devices of ddb4f455 replace a pack of any other.

use alloc::vec::Vec;

/// Returns the facts of such a summary after its two lengths, as the present layout has them.
///
/// A reader tries this if the facts are malformed. About one in 256 of those with reports or recent
/// counts are not, and are misread. That costs at most a transfer: recent counts are verified, and
/// a pack that seems to lack values is replaced only by one with all its events.
pub(super) fn with_lost_values(rest: &[u8]) -> Vec<u8> {
    [&[0], rest].concat()
}
