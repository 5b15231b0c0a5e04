//! The rate limit for the frames of each link. It covers all stores, because they share the stream
//! from which reading is paused.

use std::{collections::HashMap, time::Duration};

use gossipstore_core::time::Timestamp;
use libp2p::PeerId;

use crate::link::rate_limit::{Cost, Rates, TokenBucket};

#[derive(Debug, Default)]
pub(crate) struct Throttle(HashMap<PeerId, Throttled>);

#[derive(Debug)]
struct Throttled {
    frames: TokenBucket,
    paused_until: Option<Timestamp>,
}

impl Throttle {
    /// Charges a received frame. Returns whether reading has to be paused now;
    /// [`Self::take_resumable`] returns when it can resume.
    pub(crate) fn charge_frame(&mut self, peer: PeerId, cost: Cost, now: Timestamp) -> bool {
        let throttled = self.0.entry(peer).or_insert_with(|| Throttled {
            frames: TokenBucket::new(Rates::FRAMES, now),
            paused_until: None,
        });
        let until = throttled.frames.charge_frame(cost, now);
        throttled.pause(until)
    }

    /// Charges further work on the data of a peer. Returns the same as [`Self::charge_frame`].
    pub(crate) fn charge_work(&mut self, peer: &PeerId, work: Duration, now: Timestamp) -> bool {
        self.0.get_mut(peer).is_some_and(|throttled| {
            let until = throttled.frames.charge(Cost { bytes: 0, work }, now);
            throttled.pause(until)
        })
    }

    pub(crate) fn remove(&mut self, peer: &PeerId) {
        self.0.remove(peer);
    }

    /// Returns the peers whose pause is over.
    pub(crate) fn take_resumable(&mut self, now: Timestamp) -> Vec<PeerId> {
        let resumable = self.0.iter_mut().filter_map(|(peer, throttled)| {
            throttled.paused_until.take_if(|until| *until <= now)?;
            Some(*peer)
        });
        resumable.collect()
    }

    /// Returns when the next pause ends.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.0.values().filter_map(|throttled| throttled.paused_until).min()
    }
}

impl Throttled {
    /// Returns whether the pause is new.
    fn pause(&mut self, until: Option<Timestamp>) -> bool {
        let is_new = until.is_some() && self.paused_until.is_none();
        self.paused_until = until.or(self.paused_until);
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_and_resumes_reading_from_a_peer_that_sends_too_fast() {
        let (mut throttle, peer, now) = (Throttle::default(), PeerId::random(), Timestamp(1_000_000));
        let paused = (0..10_000)
            .filter(|_| throttle.charge_frame(peer, Cost::default(), now))
            .count();
        assert_eq!((paused, throttle.take_resumable(now)), (1, vec![]));
        let until = throttle.poll_timeout().expect("reading is paused");
        assert!(until > now);
        assert_eq!(throttle.take_resumable(until), [peer]);
        assert_eq!(
            (throttle.take_resumable(until), throttle.poll_timeout()),
            (vec![], None)
        );
    }
}
