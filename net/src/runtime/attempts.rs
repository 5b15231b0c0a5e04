//! Attempts that are repeated with exponential backoff, one with each member.

use std::{collections::HashMap, time::Duration};

use gossipstore_core::time::Timestamp;
use libp2p::PeerId;
use rand::rngs::SmallRng;

use crate::runtime::backoff::Backoff;

/// The pause after too many failures. By then the network may have changed unnoticed.
const COOLDOWN: Duration = Duration::from_hours(1);

/// When attempts are repeated.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetryPolicy {
    backoff: Backoff,
    /// After this many failures, only [`Attempts::retry_now`] or a long pause leads to another.
    failures_max: u32,
}

impl RetryPolicy {
    /// For cheap attempts that nobody waits for.
    pub(crate) const SLOW: Self = Self {
        backoff: Backoff {
            base: Duration::from_secs(2),
            cap: Duration::from_mins(1),
        },
        failures_max: u32::MAX,
    };

    /// For expensive attempts whose result depends on the network.
    pub(crate) const LIMITED: Self = Self {
        failures_max: 3,
        ..Self::SLOW
    };

    /// For attempts during an outage.
    pub(crate) const FAST: Self = Self {
        backoff: Backoff {
            base: Duration::from_millis(500),
            cap: Duration::from_secs(1),
        },
        failures_max: 16,
    };
}

/// The members for which an attempt is made. `Id` identifies an attempt that has begun.
#[derive(Debug)]
pub(crate) struct Attempts<Id> {
    members: HashMap<PeerId, Attempt<Id>>,
    policy: RetryPolicy,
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
    Started(Id),
}

impl<Id: PartialEq> Attempts<Id> {
    pub(crate) fn new(policy: RetryPolicy) -> Self {
        Self {
            members: HashMap::new(),
            policy,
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
            State::Started(id) => Some(id),
            State::Waiting { .. } => None,
        }
    }

    pub(crate) fn contains(&self, member: &PeerId) -> bool {
        self.members.contains_key(member)
    }

    /// Returns the members whose next attempt is due. Report each attempt with [`Self::on_started`]
    /// or [`Self::on_failed`].
    pub(crate) fn due(&self, now: Timestamp) -> Vec<PeerId> {
        let is_due = |attempt: &Attempt<Id>| matches!(attempt.state, State::Waiting { until } if until <= now);
        let due = self.members.iter().filter(|(_, attempt)| is_due(attempt));
        due.map(|(member, _)| *member).collect()
    }

    pub(crate) fn on_started(&mut self, member: &PeerId, id: Id) {
        if let Some(attempt) = self.members.get_mut(member) {
            attempt.state = State::Started(id);
        }
    }

    /// Handles the success of an attempt. If it ends later, the backoff starts afresh.
    pub(crate) fn on_succeeded(&mut self, member: &PeerId) {
        if let Some(attempt) = self.members.get_mut(member) {
            attempt.failures = 0;
        }
    }

    /// Handles a failed attempt. The next one follows after the backoff.
    pub(crate) fn on_failed(&mut self, member: &PeerId, now: Timestamp, rng: &mut SmallRng) {
        if let Some(attempt) = self.members.get_mut(member) {
            attempt.failures = attempt.failures.saturating_add(1);
            let until = if attempt.failures < self.policy.failures_max {
                now + self.policy.backoff.delay(attempt.failures, rng)
            } else {
                now + COOLDOWN
            };
            attempt.state = State::Waiting { until };
        }
    }

    /// Handles the end of an attempt that has begun, like [`Self::on_failed`]. Returns its member,
    /// or `None` if the id belongs to something else.
    pub(crate) fn on_ended(&mut self, id: &Id, now: Timestamp, rng: &mut SmallRng) -> Option<PeerId> {
        let is_match = |attempt: &Attempt<Id>| matches!(&attempt.state, State::Started(started) if started == id);
        let (&member, _) = self.members.iter().find(|(_, attempt)| is_match(attempt))?;
        self.on_failed(&member, now, rng);
        Some(member)
    }

    /// Returns when [`Self::due`] has to be called next, if no event comes before.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        let waiting = self.members.values().filter_map(|attempt| match attempt.state {
            State::Waiting { until } => Some(until),
            State::Started(_) => None,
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
        let mut rng = SmallRng::seed_from_u64(3);
        let mut attempts = Attempts::new(RetryPolicy::SLOW);
        attempts.add(member, NOW);
        assert_eq!(attempts.due(NOW), [member]);
        attempts.on_started(&member, 1);
        attempts.on_succeeded(&member);
        attempts.add(member, NOW);
        assert_eq!((attempts.due(NOW), attempts.poll_timeout()), (vec![], None));

        assert_eq!(attempts.on_ended(&2, NOW, &mut rng), None);
        assert_eq!(attempts.poll_timeout(), None, "other ids are ignored");
        assert_eq!(attempts.on_ended(&1, NOW, &mut rng), Some(member));
        let first = attempts.poll_timeout().expect("the attempt is repeated");
        assert!(first > NOW && first <= NOW + RetryPolicy::SLOW.backoff.base);
        assert_eq!(attempts.due(NOW), []);
        assert_eq!(attempts.due(first), [member]);
        for _ in 0..10 {
            attempts.on_failed(&member, NOW, &mut rng);
        }
        assert!(attempts.poll_timeout().expect("the attempt is repeated") >= NOW + RetryPolicy::SLOW.backoff.cap / 2);
        attempts.on_succeeded(&member);
        attempts.on_failed(&member, NOW, &mut rng);
        assert!(attempts.poll_timeout().expect("the attempt is repeated") <= NOW + RetryPolicy::SLOW.backoff.base);
    }

    #[test]
    fn attempts_nothing_with_removed_members() {
        let members = [PeerId::random(), PeerId::random()];
        let mut attempts = Attempts::new(RetryPolicy::SLOW);
        members.iter().for_each(|member| attempts.add(*member, NOW));
        attempts.on_started(&members[0], 1);
        assert_eq!(attempts.remove(&members[0]), Some(1));
        assert_eq!(attempts.remove(&members[1]), None);
        assert_eq!(attempts.remove(&members[1]), None);
        assert_eq!(attempts.due(NOW), []);
    }
}
