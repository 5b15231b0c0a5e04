//! Errors of the transport and of its connections.

use std::{io, time::Duration};

use libp2p_identity::PeerId;

use crate::candidates::Obstacle;

/// The reason why a dial, an incoming connection or a listener failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// This environment does not support WebRTC.
    #[error(
        "RTCPeerConnection is not available: it exists in windows but not in workers, and some browsers let users \
         disable it; keep using the circuit"
    )]
    Unsupported,
    /// The transport already listens on `/webrtc`. One listener covers all circuits.
    #[error("this transport already listens on /webrtc; one listener covers all circuits")]
    AlreadyListening,
    /// The behaviour that belongs to this transport was dropped.
    #[error("the behaviour of this transport was dropped; add it to the same swarm as the transport")]
    BehaviourDropped,
    /// There is no circuit to the peer, so that signalling is impossible.
    #[error("no circuit to {peer} for signalling: {reason}")]
    NoCircuit {
        /// The peer to connect to.
        peer: PeerId,
        /// The reason why there is no circuit.
        reason: String,
    },
    /// The other side does not support the signalling protocol: it has no WebRTC, or does not
    /// listen.
    #[error("the other side accepts no direct connections: it does not support /webrtc-signaling/0.0.1")]
    Refused,
    /// The signalling stream failed before the direct connection was open.
    #[error("the signalling stream failed before the direct connection was open")]
    Signaling(#[source] io::Error),
    /// The other side sent an unexpected signalling message.
    #[error("the other side violated the signalling protocol: {0}")]
    Protocol(&'static str),
    /// The browser rejected a call. Its arguments depend on data from the other side.
    #[error("the browser rejected {call}: {reason}")]
    Browser {
        /// The JavaScript method that was called.
        call: &'static str,
        /// The browser's error message.
        reason: String,
    },
    /// The two browsers found no path to each other.
    #[error("the browsers found no path to each other")]
    NoPath(#[source] Obstacle),
    /// The connection ended during the handshake.
    #[error("the connection ended during the handshake")]
    Connection(#[from] ConnectionError),
    /// The handshake exceeded its maximum duration.
    #[error("no direct connection within {} ms", after.as_millis() as u64)]
    TimedOut {
        /// [`Config::handshake_timeout`](crate::Config::handshake_timeout).
        after: Duration,
    },
}

/// The reason why a direct connection has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectionError {
    /// The browser gave up after no path had worked for some time.
    #[error("the path to the other side is lost (ICE or DTLS failed)")]
    Failed,
    /// One of the two sides has closed the connection.
    #[error("the connection was closed")]
    Closed,
    /// The browser cannot create another data channel.
    #[error("the browser cannot create a data channel")]
    NoChannel,
}
