//! Upgrades: replacing a circuit to a member by a direct connection.
//!
//! Members first meet on a circuit and can exchange all data there. Meanwhile the member with the
//! lower peer id dials the other directly, using the circuit for signalling. When the direct
//! connection is ready, [`crate::link`] switches to it. After a few failures, the next attempt
//! waits for a change of the network.

use std::collections::HashMap;

use gossipstore_core::time::Timestamp;
use libp2p::{PeerId, swarm::ConnectionId};
use rand::rngs::SmallRng;

use crate::runtime::attempts::{Attempts, RetryPolicy};

/// The reasons shown in the status before an attempt has failed.
const IN_PROGRESS: &str = "a direct connection is being tried";
const WAITING_FOR_PEER: &str = "waiting for the other member to connect directly";

/// The members that are connected through circuits only.
#[derive(Debug)]
pub(crate) struct Upgrades {
    local: PeerId,
    /// Why this node cannot make any direct connection. `None` if it can.
    unsupported_reason: Option<String>,
    /// The error of the last attempt with each member.
    errors: HashMap<PeerId, Option<String>>,
    /// The members that this node dials. The others dial this node.
    dials: Attempts<ConnectionId>,
}

impl Upgrades {
    /// Makes an instance without members. `unsupported_reason` is the reason why this node cannot
    /// make direct connections, if it cannot.
    pub(crate) fn new(local: PeerId, unsupported_reason: Option<String>) -> Self {
        Self {
            local,
            unsupported_reason,
            errors: HashMap::new(),
            dials: Attempts::new(RetryPolicy::LIMITED),
        }
    }

    /// Handles a circuit to a member without a direct connection. An upgrade is due `at`.
    pub(crate) fn on_circuit_opened(&mut self, member: PeerId, at: Timestamp) {
        self.errors.entry(member).or_default();
        if self.unsupported_reason.is_none() && self.local < member {
            self.dials.add(member, at);
        }
    }

    /// Handles a direct connection to a member, or the end of all connections to it. No upgrade is
    /// needed then.
    pub(crate) fn remove(&mut self, member: &PeerId) {
        self.errors.remove(member);
        self.dials.remove(member);
    }

    /// Tries again with all members, because the network has changed.
    pub(crate) fn retry_now(&mut self, now: Timestamp) {
        self.dials.retry_now(now);
    }

    /// Returns the members to dial directly. Report each dial with [`Self::on_dial_started`].
    pub(crate) fn due(&self, now: Timestamp) -> Vec<PeerId> {
        self.dials.due(now)
    }

    pub(crate) fn on_dial_started(&mut self, member: &PeerId, dial: ConnectionId) {
        self.dials.on_started(member, dial);
    }

    /// Handles a failed dial. Ignores dials for other purposes.
    pub(crate) fn on_dial_failed(
        &mut self,
        dial: ConnectionId,
        error: impl FnOnce() -> String,
        now: Timestamp,
        rng: &mut SmallRng,
    ) {
        if let Some(member) = self.dials.on_ended(&dial, now, rng) {
            self.errors.insert(member, Some(error()));
        }
    }

    /// Records why an attempt of the other member has failed at this end.
    pub(crate) fn on_incoming_failed(&mut self, member: &PeerId, error: String) {
        if let Some(last) = self.errors.get_mut(member) {
            *last = Some(error);
        }
    }

    /// Returns when [`Self::due`] has to be called next, if no event comes before.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.dials.poll_timeout()
    }

    /// Returns why a member is not connected directly. `None` if it is, or if it is not connected
    /// at all.
    pub(crate) fn relayed_reason(&self, member: &PeerId) -> Option<&str> {
        let error = self.errors.get(member)?;
        let reason = self.unsupported_reason.as_deref().or(error.as_deref());
        Some(reason.unwrap_or(match self.dials.contains(member) {
            true => IN_PROGRESS,
            false => WAITING_FOR_PEER,
        }))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    struct Fixture {
        upgrades: Upgrades,
        lower: PeerId,
        higher: PeerId,
        now: Timestamp,
        rng: SmallRng,
    }

    impl Fixture {
        /// Makes the state of a node whose peer id lies between those of two members.
        fn new(unsupported_reason: Option<&str>) -> Self {
            let mut ids = [(); 3].map(|()| PeerId::random());
            ids.sort();
            Self {
                upgrades: Upgrades::new(ids[1], unsupported_reason.map(Into::into)),
                lower: ids[0],
                higher: ids[2],
                now: Timestamp(1_000_000),
                rng: SmallRng::seed_from_u64(5),
            }
        }

        fn open_circuits(&mut self) {
            for member in [self.lower, self.higher] {
                self.upgrades.on_circuit_opened(member, self.now);
            }
        }

        fn dial(&mut self, connection: usize) -> ConnectionId {
            assert_eq!(self.upgrades.due(self.now), [self.higher]);
            let dial = ConnectionId::new_unchecked(connection);
            self.upgrades.on_dial_started(&self.higher, dial);
            assert_eq!(self.upgrades.due(self.now), []);
            dial
        }

        fn relayed_reason(&self, member: PeerId) -> Option<&str> {
            self.upgrades.relayed_reason(&member)
        }
    }

    #[test]
    fn only_the_lower_peer_id_dials_and_both_report_a_reason() {
        let mut fixture = Fixture::new(None);
        assert_eq!(fixture.relayed_reason(fixture.higher), None);
        fixture.open_circuits();
        assert_eq!(fixture.relayed_reason(fixture.lower), Some(WAITING_FOR_PEER));
        fixture.dial(1);
        assert_eq!(fixture.relayed_reason(fixture.higher), Some(IN_PROGRESS));
        fixture.upgrades.on_circuit_opened(fixture.higher, fixture.now);
        assert_eq!(
            fixture.upgrades.due(fixture.now),
            [],
            "a second circuit does not cause a second dial"
        );
        fixture.upgrades.on_incoming_failed(&fixture.lower, "no path".into());
        assert_eq!(fixture.relayed_reason(fixture.lower), Some("no path"));
        fixture.upgrades.remove(&fixture.higher);
        assert_eq!(fixture.relayed_reason(fixture.higher), None);
        assert_eq!(fixture.upgrades.poll_timeout(), None);
    }

    #[test]
    fn pauses_after_three_failures_until_the_network_changes() {
        let mut fixture = Fixture::new(None);
        fixture.open_circuits();
        let mut waits = Vec::new();
        for attempt in 0..3 {
            let dial = fixture.dial(attempt);
            let other = ConnectionId::new_unchecked(999);
            let failed = |upgrades: &mut Upgrades, dial, rng: &mut SmallRng| {
                upgrades.on_dial_failed(dial, || "no path".into(), fixture.now, rng);
            };
            failed(&mut fixture.upgrades, other, &mut fixture.rng);
            assert_eq!(fixture.upgrades.poll_timeout(), None);
            failed(&mut fixture.upgrades, dial, &mut fixture.rng);
            assert_eq!(fixture.relayed_reason(fixture.higher), Some("no path"));
            let until = fixture.upgrades.poll_timeout().expect("the attempt is repeated");
            waits.push(until.0 - fixture.now.0);
            fixture.now = until;
        }
        assert!(waits[0] <= 2_000 && waits[2] == 3_600_000, "{waits:?}");
        fixture.now = Timestamp(fixture.now.0 - waits[2]);
        fixture.upgrades.retry_now(fixture.now);
        fixture.dial(3);
        assert_eq!(
            fixture.relayed_reason(fixture.higher),
            Some("no path"),
            "the status still shows the last failure"
        );
    }

    #[test]
    fn reports_why_no_direct_connection_is_possible() {
        let mut fixture = Fixture::new(Some("no WebRTC here"));
        fixture.open_circuits();
        assert_eq!(fixture.upgrades.poll_timeout(), None);
        assert_eq!(fixture.upgrades.due(fixture.now), []);
        for member in [fixture.lower, fixture.higher] {
            assert_eq!(fixture.relayed_reason(member), Some("no WebRTC here"));
        }
    }
}
