//! The messages of libp2p's rendezvous protocol: protobuf with a length prefix, one request and at
//! most one response on each stream (libp2p specification `rendezvous/README.md`, "Protobuf").
//!
//! The specification has one message type for both directions. Here each direction has its own, so
//! a member contains no code to read requests or to write responses. Fields of the other direction
//! are skipped like unknown ones.

use alloc::{string::String, vec::Vec};

use prost::bytes::Bytes;

/// The name of the protocol, including its version.
pub const PROTOCOL: &str = "/rendezvous/1.0.0";

/// The status of a successful response. Any other status is a [`Refusal`].
pub const STATUS_OK: i32 = 0;

/// The reason why a request is refused, with the specification's status numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, prost::Enumeration)]
#[repr(i32)]
pub enum Refusal {
    /// The namespace is missing, empty or too long.
    InvalidNamespace = 100,
    /// The record is missing, too long, or not signed by the peer that it describes.
    InvalidRecord = 101,
    /// The lifetime is too short or too long.
    InvalidTtl = 102,
    /// This run of the relay did not create the cookie for this namespace.
    InvalidCookie = 103,
    /// The record describes another peer.
    NotAuthorized = 200,
    /// The server has failed. Only other implementations send this.
    InternalError = 300,
    /// A limit is reached: the registry is full, or the member sends too many requests.
    Unavailable = 400,
}

/// Selects the field of a message that holds its content.
#[derive(Clone, Copy, PartialEq, Eq, Debug, prost::Enumeration)]
#[repr(i32)]
pub enum MessageType {
    /// [`RequestMessage::register`]
    Register = 0,
    /// [`ResponseMessage::register`]
    RegisterResponse = 1,
    /// [`RequestMessage::unregister`]
    Unregister = 2,
    /// [`RequestMessage::discover`]
    Discover = 3,
    /// [`ResponseMessage::discover`]
    DiscoverResponse = 4,
}

/// A message from a member to a relay.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RequestMessage {
    /// A [`MessageType`].
    #[prost(int32, optional, tag = "1")]
    pub message_type: Option<i32>,
    /// Registers the member, so that others find it.
    #[prost(message, optional, tag = "2")]
    pub register: Option<Register>,
    /// Ends a registration. This request has no response.
    #[prost(message, optional, tag = "4")]
    pub unregister: Option<Unregister>,
    /// Requests the members under a namespace.
    #[prost(message, optional, tag = "5")]
    pub discover: Option<Discover>,
}

/// A message from a relay to a member.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ResponseMessage {
    /// A [`MessageType`].
    #[prost(int32, optional, tag = "1")]
    pub message_type: Option<i32>,
    /// The response to [`Register`].
    #[prost(message, optional, tag = "3")]
    pub register: Option<RegisterResponse>,
    /// The response to [`Discover`].
    #[prost(message, optional, tag = "6")]
    pub discover: Option<DiscoverResponse>,
}

/// A registration, as it appears in a registration request and in a discovery response.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Register {
    /// The namespace under which the member is listed.
    #[prost(string, optional, tag = "1")]
    pub namespace: Option<String>,
    /// A peer record in a signed envelope (libp2p RFCs 0002 and 0003).
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub record: Option<Bytes>,
    /// The requested lifetime in a request, the remaining lifetime in a response, in seconds.
    #[prost(uint64, optional, tag = "3")]
    pub seconds: Option<u64>,
}

/// The outcome of a registration.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RegisterResponse {
    /// [`STATUS_OK`] or a [`Refusal`].
    #[prost(int32, optional, tag = "1")]
    pub status: Option<i32>,
    /// The granted lifetime, in seconds.
    #[prost(uint64, optional, tag = "3")]
    pub seconds: Option<u64>,
}

/// A request to end a registration.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Unregister {
    /// The namespace of the registration.
    #[prost(string, optional, tag = "1")]
    pub namespace: Option<String>,
}

/// A discovery request.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Discover {
    /// The namespace to search. By the specification, a request without one asks for all
    /// namespaces.
    #[prost(string, optional, tag = "1")]
    pub namespace: Option<String>,
    /// Maximum number of registrations in the response.
    #[prost(uint64, optional, tag = "2")]
    pub limit: Option<u64>,
    /// The cookie from an earlier response. The registrations in that response are left out.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub cookie: Option<Vec<u8>>,
}

/// The outcome of a discovery.
#[derive(Clone, PartialEq, prost::Message)]
pub struct DiscoverResponse {
    /// The members under the namespace.
    #[prost(message, repeated, tag = "1")]
    pub registrations: Vec<Register>,
    /// Lets the next request skip these registrations.
    #[prost(bytes = "vec", optional, tag = "2")]
    pub cookie: Option<Vec<u8>>,
    /// [`STATUS_OK`] or a [`Refusal`].
    #[prost(int32, optional, tag = "3")]
    pub status: Option<i32>,
}
