//! Checks that a replica keeps its own bounds, for simulations with hostile members.

use super::{INPUT_BYTES_MAX, Replica, receive::pending_txns::PENDING_BYTES_MAX, sessions::SESSIONS_MAX};
use crate::{presence::PRESENCES_MAX, sync::STAGE_BYTES_MAX, wire::FRAME_BYTES_MAX};

impl Replica {
    /// Returns the name of a bound that the replica exceeds, or `None` if it keeps all of them.
    pub fn exceeded_bound(&self) -> Option<&'static str> {
        let receiving = self.links.values().filter_map(|link| link.incoming.as_ref());
        let bounds = [
            (
                "pending transactions",
                self.pending_txns.len(),
                self.config.buffered_transactions_max,
            ),
            (
                "bytes of pending transactions",
                self.pending_txns.bytes(),
                PENDING_BYTES_MAX,
            ),
            ("receiving sessions", receiving.clone().count(), SESSIONS_MAX),
            (
                "bytes of a stage",
                receiving.map(|incoming| incoming.staged_bytes()).max().unwrap_or(0),
                self.config.capacity.unwrap_or(STAGE_BYTES_MAX),
            ),
            ("bytes of inputs", self.inbox.bytes(), INPUT_BYTES_MAX + FRAME_BYTES_MAX),
            ("presences", self.presences.len(), PRESENCES_MAX),
            ("authors", self.store.vector().len(), self.config.authors_max),
            (
                "tips of the frontier",
                self.store.frontier().tips().len(),
                self.config.tips_max,
            ),
        ];
        let exceeded = bounds.into_iter().find(|(_, size, max)| size > max);
        exceeded.map(|(name, ..)| name)
    }
}
