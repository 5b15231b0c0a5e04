//! Join events, which shorten a frontier with many tips.
//!
//! The frontier is stored with each batch and sent with each transaction, so a long one makes every
//! write slow. Any ordinary write reduces it to one tip, because the write depends on everything
//! that its author has applied. If nobody writes, a replica writes a *join event*: a delete that
//! removes nothing (PROTOCOL.md, section 1).

use core::time::Duration;

use crate::{
    replica::{Replica, write::pending_command::CommandKind},
    time::Timestamp,
};

/// Up to this many tips are left for the next ordinary write to join. So many tips mean that as
/// many devices have written while they were offline.
const TIPS_MAX: usize = 64;

/// Above this many tips, a replica joins them at once instead of waiting for others to do it.
const TIPS_URGENT: usize = 1_024;

/// How long to wait for another replica to join a long frontier. A random delay of up to the same
/// length is added, so that mostly only one replica writes the event. Two join events do no harm.
const JOIN_DELAY: Duration = Duration::from_secs(5);

impl Replica {
    /// Schedules a join event if the frontier has too many tips, and cancels it otherwise.
    pub(in crate::replica) fn schedule_join(&mut self, now: Timestamp) {
        let tips = self.store.frontier().tips().len();
        self.upkeep.join_at = match self.upkeep.join_at {
            _ if tips <= TIPS_MAX => None,
            _ if tips > TIPS_URGENT => Some(now),
            None => {
                let jitter = self.random.below(JOIN_DELAY.as_millis() as u64);
                Some(now + JOIN_DELAY + Duration::from_millis(jitter))
            }
            due => due,
        };
    }

    /// Queues the join event, if it is due.
    pub(in crate::replica) fn join_frontier(&mut self, now: Timestamp) {
        if self.upkeep.join_at.take_if(|at| *at <= now).is_some() {
            self.queue_own_command(CommandKind::Join);
        }
    }
}
