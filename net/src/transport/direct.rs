//! Direct connections between members: by WebRTC between browsers. Native nodes have none. Browsers
//! that are connected directly also act as relays for each other, for the few kilobytes of
//! signalling that two others need to connect directly.

use libp2p::{
    PeerId, Swarm,
    core::{muxing::StreamMuxerBox, transport::Boxed},
};
pub(crate) use platform::{Behaviour, listen, reservation_event, set_ice_servers, uses_turn, with_webrtc};

use crate::options::IceServer;

/// A change of the reservations that other members have at this node.
#[derive(Debug)]
#[cfg_attr(
    not(target_arch = "wasm32"),
    expect(dead_code, reason = "only browsers act as relays for other members")
)]
pub(crate) enum ReservationEvent {
    Added(PeerId),
    Removed(PeerId),
}

type Transport = Boxed<(PeerId, StreamMuxerBox)>;

#[cfg(target_arch = "wasm32")]
mod platform {
    use std::{num::NonZeroU32, time::Duration};

    use libp2p::{Multiaddr, Transport as _, multiaddr::Protocol, relay, swarm::NetworkBehaviour};
    use libp2p_webrtc_browser as webrtc;

    use super::*;
    use crate::{
        limits::LINKS_MAX,
        transport::{address_filter::AddressFilter, dial_error::explain_transport},
    };

    /// The longest transfer over one circuit, in bytes. Two members exchange handshakes, an offer,
    /// an answer and candidates, which is about 20 KiB.
    const CIRCUIT_BYTES_MAX: u64 = 256 * 1024;

    /// How long a circuit may last: somewhat longer than the setup of a direct connection may take.
    const CIRCUIT_DURATION_MAX: Duration = Duration::from_secs(30);

    /// The greatest number of simultaneous circuits, in total and for each member.
    const CIRCUITS_MAX: usize = 32;
    const CIRCUITS_PER_PEER_MAX: usize = 8;

    /// The duration of a reservation. Members renew it automatically.
    const RESERVATION_DURATION: Duration = Duration::from_hours(1);

    /// The rate limit for the requests of one member: `BURST` at once, and one more in each
    /// `REFILL_INTERVAL` interval. A node seeks twelve members at most.
    const BURST: NonZeroU32 = NonZeroU32::new(64).unwrap();
    const REFILL_INTERVAL: Duration = Duration::from_secs(5);

    #[derive(NetworkBehaviour)]
    pub(crate) struct Behaviour {
        /// Sets up direct connections over circuits.
        signalling: webrtc::Behaviour,
        /// Grants reservations to members, and relays circuits between them.
        relaying: AddressFilter<relay::Behaviour>,
    }

    /// Returns the change of reservations that an event reports, if there is one.
    pub(crate) fn reservation_event(event: BehaviourEvent) -> Option<ReservationEvent> {
        use relay::Event;
        let BehaviourEvent::Relaying(event) = event;
        match event {
            Event::ReservationReqAccepted {
                src_peer_id,
                renewed: false,
            } => Some(ReservationEvent::Added(src_peer_id)),
            Event::ReservationClosed { src_peer_id } | Event::ReservationTimedOut { src_peer_id } => {
                Some(ReservationEvent::Removed(src_peer_id))
            }
            _ => None,
        }
    }

    fn relay_config() -> relay::Config {
        let config = relay::Config {
            max_reservations: LINKS_MAX,
            // One reservation, and a second while one connection replaces another.
            max_reservations_per_peer: 2,
            reservation_duration: RESERVATION_DURATION,
            reservation_rate_limiters: Vec::new(),
            max_circuits: CIRCUITS_MAX,
            max_circuits_per_peer: CIRCUITS_PER_PEER_MAX,
            max_circuit_duration: CIRCUIT_DURATION_MAX,
            max_circuit_bytes: CIRCUIT_BYTES_MAX,
            circuit_src_rate_limiters: Vec::new(),
        };
        config
            .reservation_rate_per_peer(BURST, REFILL_INTERVAL)
            .circuit_src_per_peer(BURST, REFILL_INTERVAL)
    }

    /// Sets the STUN and TURN servers for new connections.
    pub(crate) fn set_ice_servers(behaviour: &mut Behaviour, ice: Vec<IceServer>) {
        let servers = ice.into_iter().map(|server| webrtc::IceServer {
            urls: server.urls,
            username: server.username,
            credential: server.credential,
        });
        behaviour.signalling.set_ice_servers(servers.collect());
    }

    /// Returns whether a TURN server carries the connection to a member.
    pub(crate) fn uses_turn(behaviour: &Behaviour, member: &PeerId) -> bool {
        behaviour.signalling.uses_turn(member)
    }

    /// Adds WebRTC to the other transports.
    pub(crate) fn with_webrtc(circuits: Transport, local: PeerId) -> (Transport, Behaviour) {
        let (direct, signalling) = webrtc::new(local, webrtc::Config::default());
        let behaviour = Behaviour {
            signalling,
            // Members with a reservation here reach this node, and others through it, by WebRTC
            // only.
            relaying: AddressFilter::new(relay::Behaviour::new(local, relay_config()), |address| {
                *address == webrtc_address()
            }),
        };
        let direct = direct.map(|(peer, connection), _| (peer, StreamMuxerBox::new(connection)));
        // WebRTC comes first, because the transport for circuits would accept its addresses too.
        let both = direct.or_transport(circuits).map(|either, _| either.into_inner());
        (both.boxed(), behaviour)
    }

    /// Accepts direct connections over all circuits, present and future. Fails with the reason if
    /// this browser cannot make direct connections.
    pub(crate) fn listen(swarm: &mut Swarm<impl NetworkBehaviour>) -> Result<(), String> {
        swarm
            .listen_on(webrtc_address())
            .map_err(|error| explain_transport(&error))?;
        // This address is sent to members that make a reservation here. Without an address they
        // could not use the reservation.
        swarm.add_external_address(webrtc_address());
        Ok(())
    }

    fn webrtc_address() -> Multiaddr {
        Protocol::WebRTC.into()
    }
}

#[cfg(not(target_arch = "wasm32"))]
mod platform {
    use libp2p::swarm::{NetworkBehaviour, dummy};

    use super::*;

    pub(crate) type Behaviour = dummy::Behaviour;

    pub(crate) fn set_ice_servers(_: &mut Behaviour, _: Vec<IceServer>) {}

    pub(crate) fn uses_turn(_: &Behaviour, _: &PeerId) -> bool {
        false
    }

    pub(crate) fn with_webrtc(circuits: Transport, _: PeerId) -> (Transport, Behaviour) {
        (circuits, dummy::Behaviour)
    }

    pub(crate) fn reservation_event(never: !) -> Option<ReservationEvent> {
        never
    }

    pub(crate) fn listen(_: &mut Swarm<impl NetworkBehaviour>) -> Result<(), String> {
        Err("only browsers support direct connections".into())
    }
}
