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

use crate::runtime::attempts::{Attempts, Retries};

/// The reasons shown in the status before an attempt has failed.
const UNDER_WAY: &str = "a direct connection is being tried";
const THEIR_TURN: &str = "waiting for the other member to connect directly";

/// The members that are connected through circuits only.
#[derive(Debug)]
pub(crate) struct Upgrades {
    local: PeerId,
    /// Why this node cannot make any direct connection. `None` if it can.
    unable: Option<String>,
    /// The error of the last attempt with each member.
    errors: HashMap<PeerId, Option<String>>,
    /// The members that this node dials. The others dial this node.
    dials: Attempts<ConnectionId>,
}

impl Upgrades {
    /// Makes an instance without members. `unable` is the reason why this node cannot make direct
    /// connections, if it cannot.
    pub(crate) fn new(local: PeerId, unable: Option<String>) -> Self {
        Self {
            local,
            unable,
            errors: HashMap::new(),
            dials: Attempts::new(Retries::FEW),
        }
    }

    /// Handles a circuit to a member without a direct connection. An upgrade is due `at`.
    pub(crate) fn circuit_stands(&mut self, member: PeerId, at: Timestamp) {
        self.errors.entry(member).or_default();
        if self.unable.is_none() && self.local < member {
            self.dials.add(member, at);
        }
    }

    /// Handles a direct connection to a member, or the end of all connections to it. No upgrade is
    /// needed then.
    pub(crate) fn over(&mut self, member: &PeerId) {
        self.errors.remove(member);
        self.dials.remove(member);
    }

    /// Tries again with all members, because the network has changed.
    pub(crate) fn retry_now(&mut self, now: Timestamp) {
        self.dials.retry_now(now);
    }

    /// Returns the members to dial directly. Report each dial with [`Self::dialling`].
    pub(crate) fn due(&self, now: Timestamp) -> Vec<PeerId> {
        self.dials.due(now)
    }

    /// Records the connection id of a dial.
    pub(crate) fn dialling(&mut self, member: &PeerId, dial: ConnectionId) {
        self.dials.begun(member, dial);
    }

    /// Handles a failed dial. Ignores dials for other purposes.
    pub(crate) fn dial_failed(
        &mut self,
        dial: ConnectionId,
        error: impl FnOnce() -> String,
        now: Timestamp,
        random: &mut SmallRng,
    ) {
        if let Some(member) = self.dials.ended(&dial, now, random) {
            self.errors.insert(member, Some(error()));
        }
    }

    /// Records why an attempt of the other member has failed at this end.
    pub(crate) fn incoming_failed(&mut self, member: &PeerId, error: String) {
        if let Some(last) = self.errors.get_mut(member) {
            *last = Some(error);
        }
    }

    /// Returns when [`Self::due`] has to be called next, if no event comes before.
    pub(crate) fn timeout(&self) -> Option<Timestamp> {
        self.dials.timeout()
    }

    /// Returns why a member is not connected directly. `None` if it is, or if it is not connected
    /// at all.
    pub(crate) fn why(&self, member: &PeerId) -> Option<&str> {
        let error = self.errors.get(member)?;
        let reason = self.unable.as_deref().or(error.as_deref());
        Some(reason.unwrap_or(match self.dials.contains(member) {
            true => UNDER_WAY,
            false => THEIR_TURN,
        }))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    struct Bench {
        upgrades: Upgrades,
        lower: PeerId,
        higher: PeerId,
        now: Timestamp,
        random: SmallRng,
    }

    impl Bench {
        /// Makes the state of a node whose peer id lies between those of two members.
        fn new(unable: Option<&str>) -> Self {
            let mut ids = [(); 3].map(|()| PeerId::random());
            ids.sort();
            Self {
                upgrades: Upgrades::new(ids[1], unable.map(Into::into)),
                lower: ids[0],
                higher: ids[2],
                now: Timestamp(1_000_000),
                random: SmallRng::seed_from_u64(5),
            }
        }

        fn meet(&mut self) {
            for member in [self.lower, self.higher] {
                self.upgrades.circuit_stands(member, self.now);
            }
        }

        fn dial(&mut self, connection: usize) -> ConnectionId {
            assert_eq!(self.upgrades.due(self.now), [self.higher]);
            let dial = ConnectionId::new_unchecked(connection);
            self.upgrades.dialling(&self.higher, dial);
            assert_eq!(self.upgrades.due(self.now), []);
            dial
        }

        fn why(&self, member: PeerId) -> Option<&str> {
            self.upgrades.why(&member)
        }
    }

    #[test]
    fn only_the_lower_peer_id_dials_and_both_report_a_reason() {
        let mut bench = Bench::new(None);
        assert_eq!(bench.why(bench.higher), None);
        bench.meet();
        assert_eq!(bench.why(bench.lower), Some(THEIR_TURN));
        bench.dial(1);
        assert_eq!(bench.why(bench.higher), Some(UNDER_WAY));
        bench.upgrades.circuit_stands(bench.higher, bench.now);
        assert_eq!(
            bench.upgrades.due(bench.now),
            [],
            "a second circuit does not cause a second dial"
        );
        bench.upgrades.incoming_failed(&bench.lower, "no path".into());
        assert_eq!(bench.why(bench.lower), Some("no path"));
        bench.upgrades.over(&bench.higher);
        assert_eq!(bench.why(bench.higher), None);
        assert_eq!(bench.upgrades.timeout(), None);
    }

    #[test]
    fn rests_after_three_failures_until_the_network_changes() {
        let mut bench = Bench::new(None);
        bench.meet();
        let mut waits = Vec::new();
        for attempt in 0..3 {
            let dial = bench.dial(attempt);
            let other = ConnectionId::new_unchecked(999);
            let failed = |upgrades: &mut Upgrades, dial, random: &mut SmallRng| {
                upgrades.dial_failed(dial, || "no path".into(), bench.now, random);
            };
            failed(&mut bench.upgrades, other, &mut bench.random);
            assert_eq!(bench.upgrades.timeout(), None);
            failed(&mut bench.upgrades, dial, &mut bench.random);
            assert_eq!(bench.why(bench.higher), Some("no path"));
            let until = bench.upgrades.timeout().expect("the attempt is repeated");
            waits.push(until.0 - bench.now.0);
            bench.now = until;
        }
        assert!(waits[0] <= 2_000 && waits[2] == 3_600_000, "{waits:?}");
        bench.now = Timestamp(bench.now.0 - waits[2]);
        bench.upgrades.retry_now(bench.now);
        bench.dial(3);
        assert_eq!(
            bench.why(bench.higher),
            Some("no path"),
            "the status still shows the last failure"
        );
    }

    #[test]
    fn reports_why_no_direct_connection_is_possible() {
        let mut bench = Bench::new(Some("no WebRTC here"));
        bench.meet();
        assert_eq!(bench.upgrades.timeout(), None);
        assert_eq!(bench.upgrades.due(bench.now), []);
        for member in [bench.lower, bench.higher] {
            assert_eq!(bench.why(member), Some("no WebRTC here"));
        }
    }
}
