//! libp2p's Noise handshake with our own messages; [`dial_error`](super::dial_error) says why.

use std::io;

use futures::{AsyncRead, AsyncWrite, TryFutureExt as _, future::MapErr};
use libp2p::{
    PeerId,
    core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo},
    identity::Keypair,
    noise,
};

#[derive(Clone)]
pub(super) struct Handshake(noise::Config);

type Explained<F> = MapErr<F, fn(noise::Error) -> io::Error>;

impl Handshake {
    pub(super) fn new(keypair: &Keypair) -> io::Result<Self> {
        noise::Config::new(keypair).map(Self).map_err(explain)
    }

    /// The handshake fails unless the other end has the same prologue.
    pub(super) fn with_prologue(self, prologue: &[u8]) -> Self {
        Self(self.0.with_prologue(prologue.into()))
    }
}

impl UpgradeInfo for Handshake {
    type Info = <noise::Config as UpgradeInfo>::Info;
    type InfoIter = <noise::Config as UpgradeInfo>::InfoIter;

    fn protocol_info(&self) -> Self::InfoIter {
        self.0.protocol_info()
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> InboundConnectionUpgrade<T> for Handshake {
    type Output = (PeerId, noise::Output<T>);
    type Error = io::Error;
    type Future = Explained<<noise::Config as InboundConnectionUpgrade<T>>::Future>;

    fn upgrade_inbound(self, socket: T, info: Self::Info) -> Self::Future {
        self.0.upgrade_inbound(socket, info).map_err(explain as _)
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> OutboundConnectionUpgrade<T> for Handshake {
    type Output = (PeerId, noise::Output<T>);
    type Error = io::Error;
    type Future = Explained<<noise::Config as OutboundConnectionUpgrade<T>>::Future>;

    fn upgrade_outbound(self, socket: T, info: Self::Info) -> Self::Future {
        self.0.upgrade_outbound(socket, info).map_err(explain as _)
    }
}

fn explain(error: noise::Error) -> io::Error {
    match error {
        noise::Error::Io(error) => error,
        noise::Error::Noise(error) => io::Error::other(error),
        noise::Error::InvalidPayload(_) => io::Error::other("the handshake is malformed"),
        _ => io::Error::other("the handshake has no valid proof of an identity"),
    }
}
