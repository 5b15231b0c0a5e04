//! The messages of circuit relay v2: protobuf with a length prefix (libp2p specification
//! `relay/circuit-v2.md`, section "Protobuf").

use std::io;

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use libp2p::{PeerId, StreamProtocol};
use prost::Message;

/// The protocol for requests from members to the relay.
pub(super) const HOP: StreamProtocol = StreamProtocol::new("/libp2p/circuit/relay/0.2.0/hop");

/// The protocol for requests from the relay to members.
pub(super) const STOP: StreamProtocol = StreamProtocol::new("/libp2p/circuit/relay/0.2.0/stop");

/// Maximum size of a message from a member, in bytes. The relay needs only a peer id from it.
const MESSAGE_BYTES_MAX: usize = 4 * 1024;

/// A request from a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum HopRequest {
    /// Asks for a reservation, so that others can reach the member through the relay.
    Reserve,
    /// Asks for a circuit to another member.
    Connect(PeerId),
}

/// The status of a response, with the specification's numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Status {
    Ok = 100,
    ResourceLimitExceeded = 201,
    ConnectionFailed = 203,
    NoReservation = 204,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct HopMessage {
    #[prost(int32, required, tag = "1")]
    pub(super) kind: i32,
    #[prost(message, optional, tag = "2")]
    pub(super) peer: Option<Peer>,
    #[prost(message, optional, tag = "3")]
    pub(super) reservation: Option<Reservation>,
    #[prost(message, optional, tag = "4")]
    pub(super) limit: Option<Limit>,
    #[prost(int32, optional, tag = "5")]
    pub(super) status: Option<i32>,
    /// An extension that other clients skip (PROTOCOL.md, section 7).
    #[prost(message, optional, tag = "1000")]
    pub(super) services: Option<Services>,
}

/// The relay's further services. Members learn of them with their reservation.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Services {
    /// The UDP port of the STUN server, or 0.
    #[prost(uint32, tag = "1")]
    pub(crate) stun_port: u32,
    #[prost(bool, tag = "2")]
    pub(crate) has_mailboxes: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StopMessage {
    #[prost(int32, required, tag = "1")]
    kind: i32,
    #[prost(message, optional, tag = "2")]
    peer: Option<Peer>,
    #[prost(message, optional, tag = "3")]
    limit: Option<Limit>,
    #[prost(int32, optional, tag = "4")]
    status: Option<i32>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Peer {
    #[prost(bytes = "vec", required, tag = "1")]
    id: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Reservation {
    /// Time at which the reservation ends, in seconds since 1970.
    #[prost(uint64, required, tag = "1")]
    pub(super) expire: u64,
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub(super) addresses: Vec<Vec<u8>>,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct Limit {
    #[prost(uint32, optional, tag = "1")]
    pub(super) seconds: Option<u32>,
    #[prost(uint64, optional, tag = "2")]
    pub(super) bytes: Option<u64>,
}

const HOP_RESERVE: i32 = 0;
const HOP_CONNECT: i32 = 1;
const HOP_STATUS: i32 = 2;
const STOP_CONNECT: i32 = 0;
const STOP_STATUS: i32 = 1;

impl HopMessage {
    pub(super) fn response(status: Status) -> Self {
        Self {
            kind: HOP_STATUS,
            status: Some(status as i32),
            ..Self::default()
        }
    }
}

/// Reads a request from a member.
pub(super) async fn read_request(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<HopRequest> {
    let message: HopMessage = read(stream).await?;
    match (message.kind, message.peer) {
        (HOP_RESERVE, _) => Ok(HopRequest::Reserve),
        (HOP_CONNECT, Some(peer)) => PeerId::from_bytes(&peer.id)
            .map(HopRequest::Connect)
            .map_err(io::Error::other),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Reads the response of another process to a circuit.
pub(super) async fn read_status(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Status> {
    let message: HopMessage = read(stream).await?;
    let known = [Status::Ok, Status::ResourceLimitExceeded, Status::NoReservation];
    let status = known.into_iter().find(|status| message.status == Some(*status as i32));
    Ok(status.unwrap_or(Status::ConnectionFailed))
}

/// Offers a member a circuit from `from`. Returns an error unless the member accepts.
pub(super) async fn offer(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    from: PeerId,
    limit: Limit,
) -> io::Result<()> {
    let connect = StopMessage {
        kind: STOP_CONNECT,
        peer: Some(Peer { id: from.to_bytes() }),
        limit: Some(limit),
        status: None,
    };
    write(stream, &connect).await?;
    let response: StopMessage = read(stream).await?;
    if response.kind == STOP_STATUS && response.status == Some(Status::Ok as i32) {
        Ok(())
    } else {
        Err(io::ErrorKind::ConnectionRefused.into())
    }
}

/// Reads one message, and none of the bytes behind it: those belong to the circuit.
async fn read<M: Message + Default>(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<M> {
    let mut length = 0;
    // The length is a varint. Two of its bytes are enough for `MESSAGE_BYTES_MAX`.
    for shift in [0, 7] {
        let mut byte = [0];
        stream.read_exact(&mut byte).await?;
        length |= usize::from(byte[0] & 0x7f) << shift;
        if byte[0] & 0x80 == 0 {
            break;
        }
    }
    if length > MESSAGE_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).await?;
    M::decode(&bytes[..]).map_err(io::Error::other)
}

pub(super) async fn write(stream: &mut (impl AsyncWrite + Unpin), message: &impl Message) -> io::Result<()> {
    stream.write_all(&message.encode_length_delimited_to_vec()).await?;
    stream.flush().await
}
