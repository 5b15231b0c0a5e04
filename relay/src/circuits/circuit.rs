//! One circuit, from the request to the last byte.

use std::{io, sync::Arc, time::Duration};

use futures::{
    AsyncRead, AsyncWrite, AsyncWriteExt as _,
    channel::oneshot,
    future::{BoxFuture, pending},
};
use libp2p::{PeerId, swarm::Stream};
use tokio::{sync::watch, time::timeout};

use super::{
    forward::{Buckets, End, forward},
    wire::{self, HopMessage, Limit, Status},
};
use crate::limits::Limits;

/// Time in which a member must read a response, or accept a circuit.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A stream to a member, or to another process of the cluster.
pub(crate) type Pipe = Box<dyn Duplex>;

pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Duplex for S {}

pub(super) struct Circuit {
    /// It waits for the response.
    pub(super) caller: Pipe,
    /// Resolves when the other member has accepted the circuit.
    pub(super) callee: BoxFuture<'static, Result<Pipe, Status>>,
    /// The caller first.
    pub(super) parties: [Party; 2],
}

/// The limits of one member of a circuit. The default is for a member at another process, which
/// applies them.
#[derive(Default)]
pub(super) struct Party {
    /// Counts as one circuit of the member until it is dropped.
    pub(super) _counter: Arc<()>,
    pub(super) buckets: Buckets,
    /// Changes when the relay closes the member's connection.
    pub(super) closed: Option<watch::Receiver<()>>,
}

impl Circuit {
    /// Responds to the caller, and forwards bytes until a limit is reached or an end closes.
    pub(super) async fn run(mut self, limits: Limits) {
        let [one, other] = self.parties.each_mut().map(|party| closed(party.closed.take()));
        tokio::select! {
            result = self.connect_and_forward(&limits) => tracing::debug!(?result, "a circuit has ended"),
            () = one => {}
            () = other => {}
        }
    }

    async fn connect_and_forward(self, limits: &Limits) -> io::Result<()> {
        let Self {
            mut caller,
            callee,
            parties,
        } = self;
        // The caller gets its response only after the other member has accepted the circuit.
        let callee = match timeout(RESPONSE_TIMEOUT, callee)
            .await
            .unwrap_or(Err(Status::ConnectionFailed))
        {
            Ok(callee) => callee,
            Err(status) => {
                respond(caller, HopMessage::response(status));
                return Err(io::Error::other(format!("it was not accepted: {status:?}")));
            }
        };
        let accepted = HopMessage {
            limit: Some(Limit::of(limits)),
            ..HopMessage::response(Status::Ok)
        };
        let end = |stream, party: &Party| End {
            stream,
            buckets: party.buckets.clone(),
        };
        let forwarded = timeout(limits.circuit_duration, async {
            wire::write(&mut caller, &accepted).await?;
            forward(end(caller, &parties[0]), end(callee, &parties[1]), limits.circuit_bytes).await
        });
        forwarded.await?
    }
}

impl Limit {
    /// Returns the limits of a circuit as they are announced to members.
    pub(super) fn of(limits: &Limits) -> Self {
        Self {
            seconds: u32::try_from(limits.circuit_duration.as_secs()).ok(),
            bytes: Some(limits.circuit_bytes),
        }
    }
}

/// Offers a circuit to a member of this process, on a stream that is being opened.
pub(super) async fn offer(stream: oneshot::Receiver<Stream>, from: PeerId, limit: Limit) -> Result<Pipe, Status> {
    let mut stream = stream.await.map_err(|_| Status::ConnectionFailed)?;
    let offered = wire::offer(&mut stream, from, limit).await;
    offered.map_err(|_| Status::ConnectionFailed)?;
    Ok(Box::new(stream))
}

/// Waits for the response of the process to which a tunnel leads.
pub(super) async fn through(tunnel: impl Future<Output = io::Result<Pipe>>) -> Result<Pipe, Status> {
    let answered = async {
        let mut tunnel = tunnel.await?;
        io::Result::Ok((wire::read_status(&mut tunnel).await?, tunnel))
    };
    match answered.await {
        Ok((Status::Ok, tunnel)) => Ok(tunnel),
        Ok((status, _)) => Err(status),
        // Nothing has shown that the caller is no stranger, so it must not learn more than one.
        Err(error) => {
            tracing::debug!(%error, "no tunnel to another process");
            Err(Status::NoReservation)
        }
    }
}

/// Sends a response in a task of its own, because the member may read it slowly.
pub(super) fn respond(mut stream: impl Duplex + 'static, message: HopMessage) {
    tokio::spawn(timeout(RESPONSE_TIMEOUT, async move {
        wire::write(&mut stream, &message).await?;
        stream.close().await
    }));
}

async fn closed(signal: Option<watch::Receiver<()>>) {
    if let Some(mut signal) = signal
        && signal.changed().await.is_ok()
    {
        return;
    }
    pending().await
}
