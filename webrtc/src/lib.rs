//! The libp2p transport
//! [`/webrtc`](https://github.com/libp2p/specs/blob/master/webrtc/webrtc.md): a direct connection
//! between two browsers, neither of which can be dialled.
//!
//! The two browsers first connect through a relay, on a *circuit*. Over the circuit they exchange
//! the signalling messages of WebRTC: session descriptions and ICE candidates. The browsers then
//! establish a path of their own. The result is an ordinary libp2p connection. It is authenticated,
//! because the fingerprints of the DTLS certificates were exchanged over the authenticated circuit.
//! It is multiplexed, with one data channel for each stream.
//!
//! As with the relay client, a transport and a behaviour work together: the [`Transport`] dials and
//! listens, and the [`Behaviour`] tracks the circuits and opens signalling streams on them. [`new`]
//! creates both.
//!
//! A complete node of a browser tab, which reaches its relay over WebSocket:
//!
//! ```ignore
#![doc = include_str!("../examples/node.rs")]
//! ```
//!
//! # Addresses
//!
//! * `<relay>/p2p/R/p2p-circuit/webrtc/p2p/T` dials T directly. Signalling uses an open circuit to
//!   T, or else a new one through the relay R.
//! * `/webrtc/p2p/T` dials T directly. Signalling uses an open circuit to T.
//! * `/webrtc` listens: the node announces the first form for each circuit address on which it
//!   listens.
//!
//! An incoming connection has the local address `/webrtc` and the remote address
//! `/webrtc/p2p/<remote>`. libp2p's `is_relayed()` returns true for every address that contains
//! `/p2p-circuit`. [`is_circuit`] returns true only if the bytes of the connection pass through a
//! relay.
//!
//! # Tasks of the application
//!
//! * Close the circuit, on both sides, if it is not needed beside the direct connection. This crate
//!   leaves it open.
//! * Choose between two connections when two peers dial each other at the same time. Both must keep
//!   the same one, such as the one that the lower peer id has dialled.
//! * Choose the ICE servers in [`Config`]. There are none by default, because they learn the
//!   addresses of users.
//!
//! # Relaying through other tabs
//!
//! A tab can be a relay for others, so that they can connect when no relay server is available.
//! libp2p's relay protocol refuses clients whose address contains `/p2p-circuit`. Connections to
//! such a tab M must therefore be dialled as `/webrtc/p2p/M`, over an open circuit. M needs
//! `relay::Behaviour`, and `/webrtc` among its external addresses. Others can then listen on
//! `/webrtc/p2p/M/p2p-circuit`, and reach each other as
//! `/webrtc/p2p/M/p2p-circuit/webrtc/p2p/T`.
//!
//! # Limits
//!
//! Data channels have no backpressure for the receiver. A stream is therefore reset when 16 MiB of
//! its data, or 64 MiB on all streams of the connection, wait to be read. Protocols that send that
//! much at once should wait for responses in between. Writing waits while 512 KiB of a stream are
//! unsent. Each side can have 256 streams open at the same time; opening more waits. At most 16
//! incoming connections can be in their handshake at the same time.
//!
//! # Other targets
//!
//! [`Transport`] exists only in browsers. On other targets, this crate contains the parts that can
//! be tested without one.

// Code that only the transport uses is compiled for all targets, because its tests run natively.
#![cfg_attr(not(target_arch = "wasm32"), allow(dead_code))]

mod address;
mod behaviour;
mod candidates;
mod config;
mod error;
mod framing;
mod handler;
mod request;
mod signaling;
mod state;
mod turn;

pub use address::is_circuit;
pub use behaviour::Behaviour;
pub use candidates::Obstacle;
pub use config::{Config, IceServer};
pub use error::{ConnectionError, Error};
pub use handler::Handler;

cfg_select! {
    target_arch = "wasm32" => {
        mod channel;
        mod connection;
        mod handshake;
        mod js_error;
        mod outbound;
        mod peer;
        mod stream;
        mod transport;

        pub use connection::Connection;
        pub use stream::Stream;
        pub use transport::{Transport, new};
    }
    _ => {}
}
