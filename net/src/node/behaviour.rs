//! The network behaviours of a node. Their order matters.

use std::io;

use gossipstore_core::membership::DiscoverySecret;
use libp2p::{identity::Keypair, relay, swarm::NetworkBehaviour};
use rand::{SeedableRng as _, rngs::StdRng};

use crate::{
    discovery::rendezvous::Rendezvous,
    link::Links,
    transport::{direct, known_relays::KnownRelays},
};

/// All protocols that a node speaks on its connections.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    /// First, because it decides which connections are accepted.
    pub(crate) links: Links,
    pub(crate) relay: relay::client::Behaviour,
    pub(crate) direct: direct::Behaviour,
    /// Registers this node at relays, and asks them for other members.
    pub(crate) rendezvous: Rendezvous,
}

impl Behaviour {
    pub(crate) fn new(
        keypair: &Keypair,
        secret: &DiscoverySecret,
        rng: &mut StdRng,
        relays: KnownRelays,
        relay: relay::client::Behaviour,
        direct: direct::Behaviour,
    ) -> io::Result<Self> {
        let local = keypair.public().to_peer_id();
        Ok(Self {
            links: Links::new(local, relays, secret.prover(), StdRng::from_rng(rng)),
            relay,
            direct,
            rendezvous: Rendezvous::new(keypair)?,
        })
    }
}
