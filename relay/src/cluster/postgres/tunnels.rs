//! The inner port: TCP connections between the processes of a cluster.
//!
//! ```text
//! listener: a challenge of 32 random bytes
//! dialer:   the length of a message (2 bytes, big endian), the message in protobuf, its MAC
//! MAC     = BLAKE3 of the challenge and the message, keyed by a secret from the relay's key
//! ```
//!
//! For a circuit, the listener then responds as it would to a member, and the connection carries
//! the circuit's bytes. The members have encrypted and authenticated those themselves. The listener
//! never passes a circuit on, so there is one hop at most.

use std::{fmt, future::poll_fn, io, sync::Arc, time::Duration};

use libp2p::{PeerId, swarm::ConnectionId};
use prost::Message as _;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::{Semaphore, mpsc},
    time::{sleep, timeout},
};
use tokio_util::compat::TokioAsyncReadCompatExt as _;

use crate::{
    circuits::{Call, Pipe},
    cluster::Event,
    identity::Identity,
    limits::HANDSHAKES_MAX,
    source::Source,
    tasks::Tasks,
};

/// Time for a connection and its first message.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause after a failure to accept, which usually means that no file descriptor is free.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The most messages about superseded reservations that are under way. Without such a message, the
/// old connection ends when it misses its pings.
const NOTICES_MAX: usize = 64;

#[derive(Clone)]
pub(super) struct Tunnels {
    key: [u8; 32],
    notices: Arc<Semaphore>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Message {
    /// A member of the listener.
    #[prost(bytes = "vec", tag = "1")]
    peer: Vec<u8>,
    /// The number of its reservation that a newer one has replaced. Without it, this is a circuit.
    #[prost(sfixed64, optional, tag = "2")]
    superseded: Option<i64>,
    #[prost(bytes = "vec", tag = "3")]
    caller: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    source: Vec<u8>,
    /// The hashes of the caller's namespaces.
    #[prost(fixed64, repeated, tag = "5")]
    namespaces: Vec<u64>,
}

impl Tunnels {
    pub(super) fn new(identity: &Identity) -> Self {
        let key = identity.keypair().derive_secret(b"GossipStore cluster, inner port");
        Self {
            key: key.expect("an Ed25519 key derives secrets"),
            notices: Arc::new(Semaphore::new(NOTICES_MAX)),
        }
    }

    /// Asks the process at an address for a circuit. Its response is the next thing to read.
    pub(super) async fn open(&self, address: &str, call: Call, namespaces: Vec<u64>) -> io::Result<Pipe> {
        let message = Message {
            peer: call.to.to_bytes(),
            superseded: None,
            caller: call.from.to_bytes(),
            source: call.source.to_bytes(),
            namespaces,
        };
        Ok(Box::new(self.send(address, &message).await?.compat()))
    }

    /// Tells the process at an address to close the connection of a reservation, in the background.
    pub(super) fn supersede(&self, address: String, peer: Vec<u8>, number: i64) {
        let Ok(permit) = Arc::clone(&self.notices).try_acquire_owned() else {
            return;
        };
        let message = Message {
            peer,
            superseded: Some(number),
            ..Message::default()
        };
        let tunnels = self.clone();
        tokio::spawn(async move {
            // Most members move because that process has ended.
            let _ = tunnels.send(&address, &message).await;
            drop(permit);
        });
    }

    /// Passes the messages of other processes to `events`, until the task is dropped.
    /// `connection_of` finds a reservation by its peer and its number.
    pub(super) async fn serve(
        self,
        listener: TcpListener,
        events: mpsc::Sender<Event>,
        connection_of: impl Fn(PeerId, i64) -> Option<ConnectionId>,
    ) {
        let mut handshakes = Tasks::new(HANDSHAKES_MAX, HANDSHAKES_MAX);
        loop {
            let (message, stream) = tokio::select! {
                accepted = listener.accept() => {
                    match accepted {
                        // If all places are taken, dropping the stream closes it.
                        Ok((stream, from)) => _ = handshakes.spawn(from.ip().into(), |_| self.clone().receive(stream)),
                        Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
                    }
                    continue;
                }
                received = poll_fn(|cx| handshakes.poll_join_next(cx)) => match received {
                    Ok(received) => received,
                    Err(error) => {
                        tracing::debug!(%error, "refused a connection to the inner port");
                        continue;
                    }
                },
            };
            if let Some(event) = message.into_event(stream, &connection_of)
                && events.send(event).await.is_err()
            {
                return;
            }
        }
    }

    async fn send(&self, address: &str, message: &Message) -> io::Result<TcpStream> {
        let message = message.encode_to_vec();
        let length = u16::try_from(message.len()).map_err(io::Error::other)?;
        let handshake = async {
            let mut stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            let mut challenge = [0; 32];
            stream.read_exact(&mut challenge).await?;
            let mac = self.mac(&challenge, &message);
            stream
                .write_all(&[&length.to_be_bytes()[..], &message, mac.as_bytes()].concat())
                .await?;
            Ok(stream)
        };
        timeout(HANDSHAKE_TIMEOUT, handshake).await?
    }

    async fn receive(self, mut stream: TcpStream) -> io::Result<(Message, TcpStream)> {
        let mut challenge = [0; 32];
        getrandom::fill(&mut challenge).map_err(io::Error::other)?;
        let handshake = async {
            stream.set_nodelay(true)?;
            stream.write_all(&challenge).await?;
            let mut message = vec![0; stream.read_u16().await?.into()];
            let mut mac = [0; 32];
            stream.read_exact(&mut message).await?;
            stream.read_exact(&mut mac).await?;
            // `blake3::Hash` compares in constant time.
            match self.mac(&challenge, &message) == mac {
                true => Message::decode(&message[..]).map_err(io::Error::other),
                false => Err(io::Error::other("the caller lacks the relay's key")),
            }
        };
        Ok((timeout(HANDSHAKE_TIMEOUT, handshake).await??, stream))
    }

    fn mac(&self, challenge: &[u8; 32], message: &[u8]) -> blake3::Hash {
        blake3::Hasher::new_keyed(&self.key)
            .update(challenge)
            .update(message)
            .finalize()
    }
}

impl Message {
    fn into_event(
        self,
        stream: TcpStream,
        connection_of: impl Fn(PeerId, i64) -> Option<ConnectionId>,
    ) -> Option<Event> {
        let peer = PeerId::from_bytes(&self.peer).ok()?;
        if let Some(number) = self.superseded {
            return connection_of(peer, number).map(Event::Superseded);
        }
        Some(Event::Tunnel {
            call: Box::new(Call {
                from: PeerId::from_bytes(&self.caller).ok()?,
                source: Source::from_bytes(&self.source)?,
                to: peer,
            }),
            namespaces: self.namespaces,
            tunnel: Box::new(stream.compat()),
        })
    }
}

/// Leaves out the key.
impl fmt::Debug for Tunnels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tunnels").finish_non_exhaustive()
    }
}
