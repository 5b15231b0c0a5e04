//! The requests by which devices with a WebSocket wait for changes of their mailboxes.

use std::{collections::HashMap, future::pending, io, iter, sync::Arc, time::Duration};

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use gossipstore_relay_protocol::{
    bytes::{Reader, Writer as _},
    mailbox::{Hints, SOCKET_WAIT_TIME, WAIT_PROTOCOL, WATCHES_MAX, Wait, Watch},
};
use libp2p::{
    StreamProtocol,
    request_response::{self, Config, ProtocolSupport, ResponseChannel},
    swarm::ConnectionId,
};
use tokio::task::{AbortHandle, JoinSet};

use crate::mailboxes::Changes;

/// The longest request with its length, in bytes.
const REQUEST_BYTES_MAX: usize = 16 + WATCHES_MAX * size_of::<Watch>();

/// Maximum number of streams of one connection: that of its request, and those that it has
/// replaced.
const STREAMS_MAX: usize = 4;

/// The time before a request is looked at. It limits the work that one connection can cause.
const THROTTLE: Duration = Duration::from_millis(50);

/// The libp2p behaviour that receives the requests and sends their answers.
pub(super) type Behaviour = request_response::Behaviour<Codec>;

pub(super) fn behaviour() -> Behaviour {
    let config = Config::default()
        .with_request_timeout(SOCKET_WAIT_TIME + Duration::from_mins(1))
        .with_max_concurrent_streams(STREAMS_MAX);
    Behaviour::new(
        iter::once((StreamProtocol::new(WAIT_PROTOCOL), ProtocolSupport::Inbound)),
        config,
    )
}

/// The waiting requests. A connection has at most one.
#[derive(Debug)]
pub(super) struct Waits {
    /// `None` for a relay without mailboxes.
    changes: Option<Arc<Changes>>,
    tasks: JoinSet<(ResponseChannel<Hints>, Hints)>,
    by_connection: HashMap<ConnectionId, AbortHandle>,
}

impl Waits {
    pub(super) fn new(changes: Option<Arc<Changes>>) -> Self {
        Self {
            changes,
            tasks: JoinSet::new(),
            by_connection: HashMap::new(),
        }
    }

    /// Begins a request, and ends the previous one of its connection without an answer.
    pub(super) fn begin(&mut self, connection: ConnectionId, wait: Wait, channel: ResponseChannel<Hints>) {
        let Some(changes) = self.changes.clone() else { return };
        self.end(connection);
        let task = self.tasks.spawn(async move {
            tokio::time::sleep(THROTTLE).await;
            (channel, changes.wait(wait, SOCKET_WAIT_TIME).await)
        });
        self.by_connection.insert(connection, task);
    }

    pub(super) fn end(&mut self, connection: ConnectionId) {
        self.by_connection.remove(&connection).inspect(AbortHandle::abort);
    }

    /// Waits for the next answer that has to be sent.
    pub(super) async fn next(&mut self) -> (ResponseChannel<Hints>, Hints) {
        loop {
            match self.tasks.join_next().await {
                Some(Ok(answer)) => return answer,
                Some(Err(_aborted)) => {}
                None => pending().await,
            }
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Codec;

impl request_response::Codec for Codec {
    type Protocol = StreamProtocol;
    type Request = Wait;
    type Response = Hints;

    async fn read_request<T: AsyncRead + Unpin + Send>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Wait> {
        let mut bytes = Vec::new();
        // The device closes the stream after the request.
        io.take(REQUEST_BYTES_MAX as u64).read_to_end(&mut bytes).await?;
        let mut reader = Reader::new(&bytes);
        let request = reader
            .length("request", REQUEST_BYTES_MAX)
            .and_then(|length| reader.take(length));
        request
            .ok()
            .and_then(Wait::decode)
            .ok_or(io::ErrorKind::InvalidData.into())
    }

    async fn write_response<T: AsyncWrite + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        hints: Hints,
    ) -> io::Result<()> {
        let answer = hints.encode();
        let mut bytes = Vec::new();
        bytes.varint(answer.len() as u64);
        bytes.put(&answer);
        io.write_all(&bytes).await
    }

    async fn read_response<T: AsyncRead + Unpin + Send>(&mut self, _: &StreamProtocol, _: &mut T) -> io::Result<Hints> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn write_request<T: AsyncWrite + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        _: &mut T,
        _: Wait,
    ) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
