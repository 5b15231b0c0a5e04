//! Reads the state record of format 12. The other records are the same as in the present format.
//!
//! It lacks the version of the rows, and exists in two layouts under that one number. In that of
//! 9de12669, a client ends without the count of its refused requests.

use super::{Layout, State};
use crate::wire::WireError;

/// Reads a state record after its format.
pub(super) fn read_state(bytes: &[u8]) -> Result<State, WireError> {
    // In the wrong layout, all after the first client is shifted. A record rarely ends in the right
    // place then, and if it does, the ids of its own authors are none that the vector has.
    let known_authors = |state: &State| {
        let authors = state.own_authors.iter();
        authors.filter(|(author, _)| state.vector.get(author) > 0).count()
    };
    let [later, earlier] = [Layout::WithRefusals, Layout::WithoutRefusals].map(|layout| State::read(bytes, layout));
    match (later, earlier) {
        (Ok(later), Ok(earlier)) if known_authors(&earlier) > known_authors(&later) => Ok(earlier),
        (Err(_), Ok(earlier)) => Ok(earlier),
        (later, _) => later,
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::{
        id::{AuthorId, StoreId},
        store::{ClientId, Delivery, RequestId, Totals},
        testing::noise,
    };

    /// Returns a state with small numbers, which pass for counts most easily, and its two layouts.
    fn sample(seed: u32) -> (State, [Vec<u8>; 2]) {
        let bytes = noise(seed.to_le_bytes(), 128);
        let mut state = State::empty(StoreId::from_name("list"));
        for id in bytes[16..].as_chunks().0.iter().take(usize::from(bytes[0] % 6)) {
            state.vector.advance(AuthorId(*id), 1 + u64::from(id[0]));
            state.own_authors.extend([(AuthorId(*id), Delivery::COMPLETE)]);
        }
        state.totals = Totals {
            keys: usize::from(bytes[1] % 4),
            row_keys: usize::from(bytes[2] % 4),
            bytes: u64::from(bytes[3] % 20),
        };
        let clients = Vec::from_iter((0..1 + bytes[4] % 3).map(|client| [0xc0 + client; 8]));
        for client in &clients {
            let client = ClientId(u64::from_le_bytes(*client));
            state.idempotency_log.insert(RequestId { client, n: 1 }, &[]);
        }
        let later = state.encode().split_off(2);
        let mut earlier = later.clone();
        for client in &clients {
            let at = earlier.windows(8).position(|bytes| bytes == client).unwrap();
            assert_eq!(earlier.remove(at + 8 + 1 + 8), 0);
        }
        (state, [earlier, later])
    }

    #[test]
    fn tells_the_two_layouts_apart() {
        for seed in 0..20_000 {
            let (state, layouts) = sample(seed);
            for bytes in layouts {
                assert_eq!(read_state(&bytes).as_ref(), Ok(&state), "seed {seed}");
            }
        }
    }
}
