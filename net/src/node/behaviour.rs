//! The network behaviours of a node. Their order matters.

use gossipstore_core::membership::Secret;
use libp2p::{
    identity::Keypair,
    multiaddr::Protocol,
    relay, rendezvous,
    swarm::{FromSwarm, NetworkBehaviour, behaviour::ExternalAddrConfirmed},
};
use rand::{SeedableRng as _, rngs::StdRng};

use crate::{
    link::Links,
    node::out_of_line::Apart,
    transport::{address_filter::AddressFilter, direct, known_relays::KnownRelays},
};

/// All protocols that a node speaks on its connections.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    /// First, because it decides which connections are accepted.
    pub(crate) links: Links,
    pub(crate) relay: Apart<relay::client::Behaviour>,
    pub(crate) direct: direct::Behaviour,
    /// Registers this node at relays, and asks them for other members.
    pub(crate) registrar: AddressFilter<rendezvous::client::Behaviour>,
}

impl Behaviour {
    pub(crate) fn new(
        keypair: &Keypair,
        secret: &Secret,
        random: &mut StdRng,
        relays: KnownRelays,
        relay: relay::client::Behaviour,
        direct: direct::Behaviour,
    ) -> Self {
        let local = keypair.public().to_peer_id();
        Self {
            links: Links::new(local, relays, secret.prover(), StdRng::from_rng(random)),
            relay: Apart(relay),
            direct,
            registrar: registrar(keypair),
        }
    }
}

/// Returns a rendezvous client with one fixed address. Members dial each other through the relay
/// that lists them, so the address is not used. Thus a registration need not wait for the
/// reservation, and is not repeated whenever an address changes.
fn registrar(keypair: &Keypair) -> AddressFilter<rendezvous::client::Behaviour> {
    let mut client = rendezvous::client::Behaviour::new(keypair.clone());
    let addr = &Protocol::P2pCircuit.into();
    client.on_swarm_event(FromSwarm::ExternalAddrConfirmed(ExternalAddrConfirmed { addr }));
    AddressFilter::new(client, |_| false)
}

#[cfg(test)]
mod tests {
    use libp2p::{PeerId, swarm::behaviour::ExternalAddrExpired};

    use super::*;

    #[test]
    fn registrations_do_not_depend_on_the_addresses_of_the_node() {
        let mut registrar = registrar(&Keypair::generate_ed25519());
        let addr = &Protocol::P2pCircuit.into();
        registrar.on_swarm_event(FromSwarm::ExternalAddrExpired(ExternalAddrExpired { addr }));
        let name = rendezvous::Namespace::from_static("store");
        assert!(registrar.inner.register(name, PeerId::random(), None).is_ok());
    }
}
