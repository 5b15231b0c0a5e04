//! Upgrades a TCP connection to an authenticated peer: client address, TLS, WebSocket, Noise and
//! yamux.

use std::{io, net::IpAddr, sync::Arc, time::Duration};

use futures::{AsyncBufRead, AsyncWrite, io::BufReader};
use hyper_util::rt::TokioIo;
use libp2p::{
    PeerId,
    core::{
        muxing::StreamMuxerBox,
        upgrade::{InboundConnectionUpgrade, UpgradeInfo as _},
    },
    noise, yamux,
};
use multistream_select::listener_select_proto;
use tokio::{io::AsyncBufReadExt as _, net::TcpStream, time::timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::compat::TokioAsyncReadCompatExt as _;

use super::{
    client_addresses::{ClientAddresses, Remote},
    close_timeout::CloseTimeout,
    pre_auth_limit::PreAuthLimit,
    proxy_protocol,
    requests::{Connection, FirstRequest, Socket, UpgradedSocket},
    unread_limit::{CountedStreams, UNREAD_RATE, UnreadBytes},
    websocket::WebSocket,
    write_timeout::WriteTimeout,
};
use crate::{http::Http, site_buckets::SiteBuckets, source::Source, tasks::Permit};

/// Time in which a client must send its first request. Browsers and proxies send it at once.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The first byte of a TLS connection (RFC 8446, section 5.1).
const TLS_HANDSHAKE: u8 = 22;

/// Time for the handshake of TLS, and for those of Noise and yamux.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(12);

/// Size of the read buffer of a WebSocket, in bytes.
const BUFFER_BYTES: usize = 4 * 1024;

/// Size of the read buffer for a PROXY protocol header, in bytes. Later, longer reads bypass this
/// buffer.
const HEADER_BUFFER_BYTES: usize = 512;

/// Maximum number of streams of one connection. yamux has 1 GiB for the receive windows of a
/// connection, and reserves 256 KiB for each possible stream. The rest, 2 MiB, lets the windows of
/// fast circuits grow. The protocols limit the streams that are open at the same time to far fewer.
const STREAMS_MAX: usize = 4_096 - 8;

/// The configuration for the upgrade of all connections.
pub(super) struct Upgrade {
    noise: noise::Config,
    tls: Option<TlsAcceptor>,
    clients: Arc<ClientAddresses>,
    http: Arc<Http>,
    unread: Arc<SiteBuckets>,
}

/// The result of the handshakes of a connection.
pub(super) enum Accepted {
    Member(Authenticated),
    /// The first request does not ask for a WebSocket.
    Http(Connection),
}

/// An authenticated peer and its connection.
pub(super) struct Authenticated {
    pub(super) peer: PeerId,
    /// The client's own address, behind all proxies.
    pub(super) address: IpAddr,
    pub(super) barred_origin: Option<String>,
    pub(super) muxer: StreamMuxerBox,
}

impl Upgrade {
    pub(super) fn new(
        noise: noise::Config,
        tls: Option<TlsAcceptor>,
        clients: ClientAddresses,
        http: Arc<Http>,
    ) -> Self {
        Self {
            noise,
            tls,
            clients: Arc::new(clients),
            http,
            unread: Arc::new(SiteBuckets::new(UNREAD_RATE)),
        }
    }

    /// Returns the source to which a connection is counted until the client's address is known.
    pub(super) fn initial_source(&self, address: IpAddr) -> Source {
        self.clients.initial_source(address)
    }

    /// Reads the first request. If it asks for a WebSocket, runs all further steps of the upgrade.
    pub(super) async fn handshake(&self, socket: TcpStream, from: IpAddr, permit: Permit) -> io::Result<Accepted> {
        let mut socket = tokio::io::BufReader::with_capacity(HEADER_BUFFER_BYTES, socket);
        let claimed = timeout(REQUEST_TIMEOUT, self.read_proxy_header(&mut socket, from, &permit)).await??;
        let socket = timeout(HANDSHAKE_TIMEOUT, self.accept_tls(socket, claimed)).await??;
        let remote = Remote { socket: from, claimed };
        let connection = Connection::new(socket, remote, Arc::clone(&self.clients), Arc::clone(&self.http));
        match timeout(REQUEST_TIMEOUT, connection.read_first()).await?? {
            FirstRequest::Http(connection) => Ok(Accepted::Http(connection)),
            FirstRequest::WebSocket(upgraded) => {
                if upgraded.client != from {
                    permit
                        .move_to(Source::from(upgraded.client))
                        .map_err(io::Error::other)?;
                }
                self.secure(upgraded).await.map(Accepted::Member)
            }
        }
    }

    /// Authenticates the peer at the other end of a WebSocket, and multiplexes the connection.
    pub(super) async fn secure(
        &self,
        UpgradedSocket {
            socket,
            client,
            barred_origin,
        }: UpgradedSocket,
    ) -> io::Result<Authenticated> {
        let socket = BufReader::with_capacity(BUFFER_BYTES, TokioIo::new(socket).compat());
        let secured = self.multiplex(WebSocket::new(socket), Source::from(client));
        let (peer, muxer) = timeout(HANDSHAKE_TIMEOUT, secured).await??;
        Ok(Authenticated {
            peer,
            address: client,
            barred_origin,
            muxer,
        })
    }

    /// Runs the handshake of TLS, if the relay has a certificate. Health checks and members on this
    /// machine may do without.
    async fn accept_tls(&self, mut socket: tokio::io::BufReader<TcpStream>, client: IpAddr) -> io::Result<Socket> {
        match &self.tls {
            Some(tls) if !client.is_loopback() || socket.fill_buf().await?.starts_with(&[TLS_HANDSHAKE]) => {
                Ok(Socket::Right(Box::new(tls.accept(WriteTimeout::new(socket)).await?)))
            }
            _ => Ok(Socket::Left(WriteTimeout::new(socket))),
        }
    }

    /// Returns the client's address from the PROXY protocol header, or `from` if there is none. As
    /// soon as the address is known, the connection counts to it.
    async fn read_proxy_header(
        &self,
        socket: &mut tokio::io::BufReader<TcpStream>,
        from: IpAddr,
        permit: &Permit,
    ) -> io::Result<IpAddr> {
        let mut socket = socket.compat();
        if !proxy_protocol::is_next(&mut socket).await? {
            return Ok(from);
        }
        if !self.clients.trusts(from) {
            self.clients.warn_untrusted_proxy(from, "a PROXY protocol header");
            return Err(io::Error::other(
                "PROXY protocol header from an address that is not a trusted proxy",
            ));
        }
        let Some(client) = proxy_protocol::read(&mut socket).await? else {
            return Ok(from);
        };
        // The header may name another trusted proxy, which then sends its client's address in the
        // request.
        permit.move_to(self.initial_source(client)).map_err(io::Error::other)?;
        Ok(client)
    }

    async fn multiplex(
        &self,
        socket: WebSocket<impl AsyncBufRead + AsyncWrite + Send + Unpin + 'static>,
        source: Source,
    ) -> io::Result<(PeerId, StreamMuxerBox)> {
        let (socket, token) = PreAuthLimit::new(socket);
        let noise = self.noise.clone();
        let (name, socket) = listener_select_proto(socket, noise.protocol_info())
            .await
            .map_err(io::Error::other)?;
        let (peer, socket) = noise.upgrade_inbound(socket, name).await.map_err(io::Error::other)?;
        token.accept();
        let mut yamux = yamux::Config::default();
        // Otherwise a client could make the windows grow to 1 GiB by responding late.
        yamux.set_max_num_streams(STREAMS_MAX);
        let (name, socket) = listener_select_proto(socket, yamux.protocol_info())
            .await
            .map_err(io::Error::other)?;
        let unread = UnreadBytes::new(Arc::clone(&self.unread), source);
        let muxer = CountedStreams(yamux.upgrade_inbound(unread.socket(socket), name).await?, unread);
        Ok((peer, StreamMuxerBox::new(CloseTimeout::new(muxer))))
    }
}
