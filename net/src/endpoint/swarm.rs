//! The libp2p swarm of an endpoint: its transport, its behaviours and the executor of the platform.

use std::{io, num::NonZeroUsize, time::Duration};

use libp2p::{
    Swarm, Transport as _,
    core::{ConnectedPoint, muxing::StreamMuxerBox, upgrade::Version},
    identity::Keypair,
    relay,
    swarm::Config,
};
use rand::rngs::StdRng;

use super::behaviour::Behaviour;
use crate::{
    discovery::reservation_expiry::Connection,
    runtime::environment::Environment,
    storage::MaybeSend,
    transport,
    transport::{direct, known_relays::KnownRelays},
};

/// After how long an unused connection is closed. Connections in use keep themselves alive. This
/// only has to cover the time until a new connection is first used.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);

/// How many gossip messages a store publishes in one turn. The queues of the links can then drain
/// while a large burst of writes is published.
pub(super) const BROADCASTS_PER_TURN: NonZeroUsize = NonZeroUsize::new(64).expect("64 is not 0");

/// Runs a task on the executor of the platform.
pub(super) fn spawn(task: impl Future<Output = ()> + MaybeSend + 'static) {
    #[cfg(target_arch = "wasm32")]
    wasm_bindgen_futures::spawn_local(task);
    #[cfg(not(target_arch = "wasm32"))]
    tokio::spawn(task);
}

/// Builds a swarm. It does not listen or dial yet.
pub(super) fn build(rng: &mut StdRng, relays: KnownRelays, environment: &Environment) -> io::Result<Swarm<Behaviour>> {
    // Each endpoint gets a new identity. Nobody can track a person from one visit to the next, and
    // two copies of a browser profile do not share an identity.
    let keypair = Keypair::generate_ed25519();
    let peer = keypair.public().to_peer_id();
    let (circuits, relay) = relay::client::new(peer);
    let (transport, direct) = direct::with_webrtc(transport::build(&keypair, circuits)?, peer);
    let known = relays.clone();
    let transport = transport
        .map(move |(peer, connection), endpoint| {
            if let ConnectedPoint::Dialer { address, .. } = &endpoint {
                known.set_identity(address, peer);
            }
            let connection = Connection::new(connection, peer, known);
            (peer, StreamMuxerBox::new(connection))
        })
        .boxed();
    let behaviour = Behaviour::new(&keypair, rng, relays, environment, relay, direct)?;
    #[cfg(target_arch = "wasm32")]
    let config = Config::with_wasm_executor();
    #[cfg(not(target_arch = "wasm32"))]
    let config = Config::with_tokio_executor();
    Ok(Swarm::new(
        transport,
        behaviour,
        peer,
        config
            // Saves a round trip for each stream.
            .with_substream_upgrade_protocol_override(Version::V1Lazy)
            .with_idle_connection_timeout(IDLE_TIMEOUT)
            .with_notify_handler_buffer_size(BROADCASTS_PER_TURN),
    ))
}
