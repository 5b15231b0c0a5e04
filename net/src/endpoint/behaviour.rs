//! The network behaviours of an endpoint. Their order matters.

#![allow(unreachable_code, reason = "`derive(NetworkBehaviour)` forwards events of type `!`")]

use std::io;

use libp2p::{identity::Keypair, relay, swarm::NetworkBehaviour};
use rand::{SeedableRng as _, rngs::StdRng};

use crate::{
    discovery::requests::Requests,
    link::Links,
    runtime::environment::Environment,
    transport::{direct, known_relays::KnownRelays},
};

/// All protocols that an endpoint speaks on its connections.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    /// First, because it decides which connections are accepted.
    pub(crate) links: Links,
    pub(crate) relay: relay::client::Behaviour,
    pub(crate) direct: direct::Behaviour,
    /// Shows relays the token, registers the stores there, and asks for their other members.
    pub(crate) requests: Requests,
}

impl Behaviour {
    pub(crate) fn new(
        keypair: &Keypair,
        rng: &mut StdRng,
        relays: KnownRelays,
        environment: &Environment,
        relay: relay::client::Behaviour,
        direct: direct::Behaviour,
    ) -> io::Result<Self> {
        let local = keypair.public().to_peer_id();
        Ok(Self {
            links: Links::new(local, relays, StdRng::from_rng(rng), environment.clone()),
            relay,
            direct,
            requests: Requests::new(keypair)?,
        })
    }
}
