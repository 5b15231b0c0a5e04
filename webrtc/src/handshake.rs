//! The WebRTC handshake of two browsers over a signalling stream: offer, answer and ICE candidates
//! (libp2p specification `webrtc/webrtc.md`).

use std::{cell::RefCell, future::poll_fn, pin::pin, task::Poll, time::Duration};

use futures::{
    AsyncRead, AsyncWrite,
    future::{Either, LocalBoxFuture, select},
};
use futures_timer::Delay;
use libp2p_core::upgrade::NegotiationError;
use libp2p_identity::PeerId;
use wasm_bindgen_futures::spawn_local;
use web_sys::RtcSdpType;

use crate::{
    candidates::{Candidates, obstacle},
    config::{Config, IceServer},
    connection::Connection,
    error::{ConnectionError, Error},
    peer::{Change, Peer, Role},
    signaling::{CANDIDATES_MAX, Kind, Message, SignalingStream},
    turn::TurnPeers,
};

/// Time for which the dialler keeps the signalling stream open after it is connected. A listener
/// that sees the end of the stream before it is connected itself gives up.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The state of one handshake.
pub(crate) struct Handshake {
    config: Config,
    turn_peers: TurnPeers,
    /// The candidates of this side and of the other, once they are being exchanged.
    candidates: RefCell<Option<[Candidates; 2]>>,
}

impl Handshake {
    pub(crate) fn new(config: Config, turn_peers: TurnPeers) -> Self {
        Self {
            config,
            turn_peers,
            candidates: RefCell::default(),
        }
    }

    /// Runs [`dial`] or [`accept`] with the time limit.
    pub(crate) async fn run(
        &self,
        remote: PeerId,
        future: LocalBoxFuture<'_, Result<Peer, Error>>,
    ) -> Result<(PeerId, Connection), Error> {
        let after = self.config.handshake_timeout;
        let result = match select(future, Delay::new(after)).await {
            Either::Left((result, _)) => result,
            Either::Right(_) => Err(Error::TimedOut { after }),
        };
        let peer = result.map_err(|error| self.explain(error))?;
        let is_turn_offered = self.candidates.take().is_some_and(|[_, theirs]| theirs.has_turn);
        if is_turn_offered || self.config.ice_servers.iter().any(IceServer::is_turn) {
            self.turn_peers.clone().watch(remote, peer.connection.clone()).await;
        }
        Ok((remote, Connection::new(peer)))
    }

    fn explain(&self, error: Error) -> Error {
        match (error, self.candidates.take()) {
            (Error::TimedOut { .. } | Error::Connection(ConnectionError::Failed), Some(candidates)) => {
                Error::NoPath(obstacle(&candidates, &self.config.ice_servers))
            }
            // A swarm may use a stream before the other side has accepted its protocol.
            (Error::Signaling(error), _) if error.get_ref().is_some_and(|inner| inner.is::<NegotiationError>()) => {
                Error::Refused
            }
            (error, _) => error,
        }
    }

    fn record(&self, candidate: &str, is_remote: bool) {
        self.candidates.borrow_mut().get_or_insert_default()[usize::from(is_remote)].add(candidate);
    }
}

/// Runs the dialler's side of the handshake.
pub(crate) async fn dial<S>(stream: S, handshake: &Handshake) -> Result<Peer, Error>
where
    S: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let mut signaling = SignalingStream::new(stream);
    let mut peer = Peer::new(&handshake.config, Role::Dialler)?;
    let offer = peer.offer().await?;
    signaling
        .send(Kind::SdpOffer, offer.get_sdp().unwrap_or_default())
        .await?;
    peer.set_local(&offer).await?;
    let answer = expect(&mut signaling, Kind::SdpAnswer, "expected an SDP answer").await?;
    peer.set_remote(RtcSdpType::Answer, &answer).await?;
    exchange_candidates(handshake, &peer, &mut signaling, Role::Dialler).await?;
    spawn_local(async move {
        let timeout = Delay::new(CLOSE_TIMEOUT);
        let close = async {
            while let Ok(Some(_)) = signaling.receive().await {}
            signaling.close().await
        };
        select(pin!(close), timeout).await;
    });
    Ok(peer)
}

/// Runs the listener's side of the handshake.
pub(crate) async fn accept<S>(stream: S, handshake: &Handshake) -> Result<Peer, Error>
where
    S: AsyncRead + AsyncWrite + Unpin + 'static,
{
    let mut signaling = SignalingStream::new(stream);
    let mut peer = Peer::new(&handshake.config, Role::Listener)?;
    let offer = expect(&mut signaling, Kind::SdpOffer, "expected an SDP offer").await?;
    peer.set_remote(RtcSdpType::Offer, &offer).await?;
    let answer = peer.answer().await?;
    signaling
        .send(Kind::SdpAnswer, answer.get_sdp().unwrap_or_default())
        .await?;
    peer.set_local(&answer).await?;
    exchange_candidates(handshake, &peer, &mut signaling, Role::Listener).await?;
    spawn_local(async move {
        select(pin!(signaling.close()), Delay::new(CLOSE_TIMEOUT)).await;
    });
    Ok(peer)
}

async fn expect<S>(signaling: &mut SignalingStream<S>, kind: Kind, error_text: &'static str) -> Result<String, Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let message = signaling.receive().await?.ok_or(Error::Protocol(error_text))?;
    message.expect(kind, error_text)
}

/// Exchanges ICE candidates with the other side until the connection is open.
async fn exchange_candidates<S>(
    handshake: &Handshake,
    peer: &Peer,
    signaling: &mut SignalingStream<S>,
    role: Role,
) -> Result<(), Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut received = 0;
    let mut is_stream_closed = false;
    loop {
        let step = poll_fn(|cx| {
            if let Poll::Ready(change) = peer.poll_change(cx, role) {
                return Poll::Ready(change.map(Step::Change).map_err(Error::from));
            }
            if is_stream_closed {
                return Poll::Pending;
            }
            signaling.poll_receive(cx).map_ok(Step::Message)
        });
        match step.await? {
            Step::Change(Change::Connected) => return Ok(()),
            Step::Change(Change::Candidate(json)) if !is_stream_closed => {
                handshake.record(&json, false);
                signaling.send(Kind::IceCandidate, json).await?;
            }
            Step::Change(Change::Candidate(_)) => {}
            Step::Message(Some(message)) => {
                received += 1;
                if received > CANDIDATES_MAX {
                    return Err(Error::Protocol("too many ICE candidates"));
                }
                let json = message.expect(Kind::IceCandidate, "expected an ICE candidate")?;
                handshake.record(&json, true);
                peer.add_candidate(&json).await?;
            }
            // The other side has sent all its candidates. One of them may still lead to a
            // connection.
            Step::Message(None) => is_stream_closed = true,
        }
    }
}

enum Step {
    Change(Change),
    /// `None` when the other side has closed its half of the stream.
    Message(Option<Message>),
}
