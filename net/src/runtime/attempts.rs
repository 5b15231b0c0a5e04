//! Attempts that are repeated with exponential backoff, one with each member.

use std::{collections::HashMap, time::Duration};

use gossipstore_core::time::Timestamp;
use libp2p::PeerId;
use rand::rngs::SmallRng;

use crate::runtime::backoff::Backoff;

/// The pause after too many failures. By then the network may have changed unnoticed.
const RESTED_AFTER: Duration = Duration::from_secs(60 * 60);

/// When attempts are repeated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retries {
    backoff: Backoff,
    /// After this many failures, only [`Attempts::retry_now`] or a long pause leads to another.
    failures_max: u32,
}

impl Retries {
    /// For cheap attempts that nobody waits for.
    pub(crate) const PATIENT: Self = Self {
        backoff: Backoff {
            base: Duration::from_secs(2),
            cap: Duration::from_secs(60),
        },
        failures_max: u32::MAX,
    };

    /// For expensive attempts whose result depends on the network.
    pub(crate) const FEW: Self = Self {
        failures_max: 3,
        ..Self::PATIENT
    };

    /// For attempts during an outage.
    pub(crate) const URGENT: Self = Self {
        backoff: Backoff {
            base: Duration::from_millis(500),
            cap: Duration::from_secs(1),
        },
        failures_max: 16,
    };
}

/// The members with whom something is attempted. `Id` identifies an attempt that has begun.
#[derive(Debug)]
pub(crate) struct Attempts<Id> {
    members: HashMap<PeerId, Attempt<Id>>,
    retries: Retries,
}

#[derive(Debug)]
struct Attempt<Id> {
    state: State<Id>,
    /// The number of consecutive failures.
    failures: u32,
}

#[derive(Debug)]
enum State<Id> {
    Waiting {
        until: Timestamp,
    },
    /// The attempt is in progress or has succeeded.
    Begun(Id),
}

impl<Id: PartialEq> Attempts<Id> {
    pub(crate) fn new(retries: Retries) -> Self {
        Self {
            members: HashMap::new(),
            retries,
        }
    }

    /// Ends all pauses, because the network has changed.
    pub(crate) fn retry_now(&mut self, now: Timestamp) {
        for attempt in self.members.values_mut() {
            if let State::Waiting { until } = &mut attempt.state {
                *until = now;
            }
        }
    }

    /// Adds a member, unless it was added before. Its first attempt is due at once.
    pub(crate) fn add(&mut self, member: PeerId, now: Timestamp) {
        self.members.entry(member).or_insert(Attempt {
            state: State::Waiting { until: now },
            failures: 0,
        });
    }

    /// Removes a member. Returns the attempt that has begun, if there is one.
    pub(crate) fn remove(&mut self, member: &PeerId) -> Option<Id> {
        match self.members.remove(member)?.state {
            State::Begun(id) => Some(id),
            State::Waiting { .. } => None,
        }
    }

    pub(crate) fn contains(&self, member: &PeerId) -> bool {
        self.members.contains_key(member)
    }

    /// Returns the members whose next attempt is due. Report each attempt with [`Self::begun`] or
    /// [`Self::failed`].
    pub(crate) fn due(&self, now: Timestamp) -> Vec<PeerId> {
        let is_due = |attempt: &Attempt<Id>| matches!(attempt.state, State::Waiting { until } if until <= now);
        let due = self.members.iter().filter(|(_, attempt)| is_due(attempt));
        due.map(|(member, _)| *member).collect()
    }

    /// Records that an attempt has begun.
    pub(crate) fn begun(&mut self, member: &PeerId, id: Id) {
        if let Some(attempt) = self.members.get_mut(member) {
            attempt.state = State::Begun(id);
        }
    }

    /// Handles the success of an attempt. If it ends later, the backoff starts afresh.
    pub(crate) fn succeeded(&mut self, member: &PeerId) {
        if let Some(attempt) = self.members.get_mut(member) {
            attempt.failures = 0;
        }
    }

    /// Handles a failed attempt. The next one follows after the backoff.
    pub(crate) fn failed(&mut self, member: &PeerId, now: Timestamp, random: &mut SmallRng) {
        if let Some(attempt) = self.members.get_mut(member) {
            attempt.failures = attempt.failures.saturating_add(1);
            let until = if attempt.failures < self.retries.failures_max {
                now + self.retries.backoff.delay(attempt.failures, random)
            } else {
                now + RESTED_AFTER
            };
            attempt.state = State::Waiting { until };
        }
    }

    /// Handles the end of an attempt that has begun, like [`Self::failed`]. Returns its member, or
    /// `None` if the id belongs to something else.
    pub(crate) fn ended(&mut self, id: &Id, now: Timestamp, random: &mut SmallRng) -> Option<PeerId> {
        let is_it = |attempt: &Attempt<Id>| matches!(&attempt.state, State::Begun(begun) if begun == id);
        let (&member, _) = self.members.iter().find(|(_, attempt)| is_it(attempt))?;
        self.failed(&member, now, random);
        Some(member)
    }

    /// Returns when [`Self::due`] has to be called next, if no event comes before.
    pub(crate) fn timeout(&self) -> Option<Timestamp> {
        let waiting = self.members.values().filter_map(|attempt| match attempt.state {
            State::Waiting { until } => Some(until),
            State::Begun(_) => None,
        });
        waiting.min()
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    #[test]
    fn runs_one_attempt_with_each_member_and_repeats_it_with_backoff() {
        let member = PeerId::random();
        let mut random = SmallRng::seed_from_u64(3);
        let mut attempts = Attempts::new(Retries::PATIENT);
        attempts.add(member, NOW);
        assert_eq!(attempts.due(NOW), [member]);
        attempts.begun(&member, 1);
        attempts.succeeded(&member);
        attempts.add(member, NOW);
        assert_eq!((attempts.due(NOW), attempts.timeout()), (vec![], None));

        assert_eq!(attempts.ended(&2, NOW, &mut random), None);
        assert_eq!(attempts.timeout(), None, "other ids are ignored");
        assert_eq!(attempts.ended(&1, NOW, &mut random), Some(member));
        let first = attempts.timeout().expect("the attempt is repeated");
        assert!(first > NOW && first <= NOW + Retries::PATIENT.backoff.base);
        assert_eq!(attempts.due(NOW), []);
        assert_eq!(attempts.due(first), [member]);
        for _ in 0..10 {
            attempts.failed(&member, NOW, &mut random);
        }
        assert!(attempts.timeout().expect("the attempt is repeated") >= NOW + Retries::PATIENT.backoff.cap / 2);
        attempts.succeeded(&member);
        attempts.failed(&member, NOW, &mut random);
        assert!(attempts.timeout().expect("the attempt is repeated") <= NOW + Retries::PATIENT.backoff.base);
    }

    #[test]
    fn attempts_nothing_with_removed_members() {
        let members = [PeerId::random(), PeerId::random()];
        let mut attempts = Attempts::new(Retries::PATIENT);
        members.iter().for_each(|member| attempts.add(*member, NOW));
        attempts.begun(&members[0], 1);
        assert_eq!(attempts.remove(&members[0]), Some(1));
        assert_eq!(attempts.remove(&members[1]), None);
        assert_eq!(attempts.remove(&members[1]), None);
        assert_eq!(attempts.due(NOW), []);
    }
}
