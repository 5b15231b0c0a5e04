//! The state of a run: the replicas, the network between them, and the oracle.

use alloc::{
    format,
    string::{String, ToString},
    vec::Vec,
};

use super::{
    Hostility, Profile, Stats,
    client::Client,
    disk::Disk,
    hostile::Hostile,
    network::Network,
    node::{Node, WallClock},
    oracle::Oracle,
    random::Random,
    tracer::{Line, Tracer},
};
use crate::{id::Peer, replica::Replica, time::Timestamp};

/// The start time of the simulated clock, in every run.
const START: Timestamp = Timestamp(1_700_000_000_000);

/// The state of a run: the replicas, the network between them, and the oracle.
pub(super) struct World<'w> {
    pub(super) profile: Profile,
    pub(super) random: Random,
    pub(super) now: Timestamp,
    pub(super) step: usize,
    pub(super) nodes: Vec<Node>,
    pub(super) network: Network,
    pub(super) oracle: Oracle,
    /// The hostile member, which intercepts the traffic of the last replica.
    pub(super) hostile: Option<Hostile>,
    pub(super) stats: Stats,
    pub(super) is_healed: bool,
    /// The time from which disks no longer fail to read.
    pub(super) disks_recover_at: Timestamp,
    pub(super) trace_hash: blake3::Hasher,
    pub(super) tracer: Option<Tracer<'w>>,
}

/// Reports a line to the tracer. Without a tracer, the line is not formatted.
macro_rules! trace {
    ($world:expr, $replica:expr, $($line:tt)*) => {
        if $world.tracer.is_some() {
            let line = format!($($line)*);
            $world.trace($replica, &line);
        }
    };
}

pub(super) use trace;

impl<'w> World<'w> {
    pub(super) fn new(profile: Profile, mut random: Random, tracer: Option<Tracer<'w>>) -> Self {
        let nodes = (0..profile.replicas).map(|_| {
            let clock = WallClock::draw(&mut random);
            let replica = Replica::new(profile.config(random.bytes()), clock.read(START));
            Node::new(replica, clock, Disk::new(profile.disk), Client::new(&mut random))
        });
        let nodes = nodes.collect();
        let hostile = Hostile::new(&profile, &mut random);
        let mut stats = Stats::default();
        match profile.hostility {
            Some(Hostility::Liar) => stats.liars += 1,
            Some(Hostility::Forger) => stats.forgers += 1,
            Some(Hostility::Equivocator) => stats.equivocators += 1,
            Some(Hostility::Claimant) => stats.claimants += 1,
            Some(Hostility::One(_)) | None => {}
        }
        Self {
            profile,
            random,
            now: START,
            step: 0,
            nodes,
            network: Network::default(),
            oracle: Oracle::new(tracer.is_some()),
            hostile,
            stats,
            is_healed: false,
            disks_recover_at: Timestamp(u64::MAX),
            trace_hash: blake3::Hasher::new(),
            tracer,
        }
    }

    pub(super) fn trace(&mut self, replica: Option<usize>, text: &str) {
        if let Some(tracer) = &mut self.tracer {
            tracer(&Line {
                step: self.step,
                millis: self.now.0 - START.0,
                replica,
                text,
            });
        }
    }

    /// Describes a link and the replica at its other end.
    pub(super) fn describe_link(&self, at: usize, peer: Peer) -> String {
        let other = self.network.other_end(at, peer);
        let other = other.map_or("an unknown replica".into(), |other| other.to_string());
        format!("{other} (link {})", peer.0)
    }

    /// Describes the state of a replica.
    pub(super) fn describe_state(&self, at: usize) -> String {
        let replica = &self.nodes[at].replica;
        format!("{:?}, {} live", replica.digest(), replica.live_dots().count())
    }

    /// Returns whether the oracle can predict the states of replicas. It cannot where a forged
    /// event means different things to different replicas.
    pub(super) fn is_predictable(&self) -> bool {
        !matches!(
            self.profile.hostility,
            Some(Hostility::Forger | Hostility::Equivocator | Hostility::Claimant)
        )
    }

    /// Returns whether this replica is the hostile member's.
    pub(super) fn is_hostile(&self, replica: usize) -> bool {
        self.hostile.is_some() && replica == self.nodes.len() - 1
    }
}
