//! HTTP/1.1 on an accepted socket. A connection serves requests until it ends, or until a request
//! turns it into a WebSocket. Proxies reuse connections, so that any request may be that one.

use std::{
    future::{Ready, ready},
    io,
    net::{IpAddr, Ipv4Addr},
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures::future::Either;
use hyper::{
    Method, Request, Response,
    body::Incoming,
    header::{HOST, ORIGIN},
    server::conn::http1::{Builder, UpgradeableConnection},
    service::Service,
    upgrade::{OnUpgrade, Upgraded},
};
use hyper_util::rt::{TokioIo, TokioTimer};
use soketto::handshake::http::{Server, is_upgrade_request};
use tokio::{
    io::BufReader,
    net::TcpStream,
    sync::{Notify, SetOnce},
};

use super::{
    client_addresses::{ClientAddresses, Remote, is_forwarded, names_other_machine},
    write_timeout::WriteTimeout,
};
use crate::{
    admission::Denial,
    http::{Body, Client, Http},
    source::Source,
    tasks::Permit,
};

/// Time in which the next request must arrive with all its headers. Members read their mailbox once
/// a minute, and a new TLS connection would cost three times as many bytes as that request.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(75);

/// The same for proxies. They keep connections open for up to two minutes (Caddy's default), and
/// lose a request if the relay closes such a connection first.
const PROXY_KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(150);

/// Maximum size of a request without its body, and of the buffers of a connection, in bytes. A
/// relay on the origin of a page gets its cookies.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// The socket below HTTP, with or without TLS.
pub(super) type Socket = tokio_util::either::Either<Plain, Box<tokio_rustls::server::TlsStream<Plain>>>;

/// The buffer serves to read a PROXY protocol header, and to recognise TLS.
type Plain = WriteTimeout<BufReader<TcpStream>>;

/// A connection that serves HTTP requests.
pub(super) struct Connection {
    requests: Box<UpgradeableConnection<TokioIo<Socket>, RequestService>>,
    shared: Arc<Shared>,
    /// The source to which the connection counts between requests.
    pub(super) source: Source,
}

/// A connection that has just become a WebSocket.
pub(super) struct UpgradedSocket {
    pub(super) socket: Upgraded,
    /// The client's own address, behind all proxies.
    pub(super) client: IpAddr,
    /// The origin of its page, if that is not allowed. A browser shows a page no reason why a
    /// WebSocket was refused, so the relay accepts it and says so there.
    pub(super) barred_origin: Option<String>,
}

/// The result of the first request of a connection.
pub(super) enum FirstRequest {
    WebSocket(UpgradedSocket),
    /// The request is not answered yet.
    Http(Connection),
}

/// Answers the requests of one connection.
struct RequestService {
    http: Arc<Http>,
    clients: Arc<ClientAddresses>,
    remote: Remote,
    shared: Arc<Shared>,
}

/// The state that a connection shares with its requests.
#[derive(Default)]
struct Shared {
    /// Notified when a request does not ask for a WebSocket.
    is_http: Notify,
    /// The connection's permit among those that serve HTTP requests. Requests wait for it.
    permit: SetOnce<Permit>,
    /// The request for a WebSocket, with the other fields of an [`UpgradedSocket`].
    upgrade: Mutex<Option<(OnUpgrade, IpAddr, Option<String>)>>,
}

impl Connection {
    pub(super) fn new(socket: Socket, remote: Remote, clients: Arc<ClientAddresses>, http: Arc<Http>) -> Self {
        let source = clients.initial_source(remote.claimed);
        let idle_timeout = if source.is_local() {
            PROXY_KEEP_ALIVE_TIMEOUT
        } else {
            KEEP_ALIVE_TIMEOUT
        };
        let shared = Arc::<Shared>::default();
        let requests = RequestService {
            http,
            clients,
            remote,
            shared: Arc::clone(&shared),
        };
        let connection = Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(idle_timeout)
            .max_buf_size(HEAD_BYTES_MAX)
            // A browser that closes a tab may close the connection right after a request. The
            // request still counts.
            .half_close(true)
            .serve_connection(TokioIo::new(socket), requests);
        Self {
            requests: Box::new(connection.with_upgrades()),
            shared,
            source,
        }
    }

    /// Reads the first request, and accepts it if it asks for a WebSocket.
    pub(super) async fn read_first(mut self) -> io::Result<FirstRequest> {
        tokio::select! {
            joined = &mut self.requests => joined.map_err(io::Error::other)?,
            () = self.shared.is_http.notified() => return Ok(FirstRequest::Http(self)),
        }
        let upgraded = self.upgraded().await?;
        upgraded
            .map(FirstRequest::WebSocket)
            .ok_or(io::ErrorKind::UnexpectedEof.into())
    }

    /// Serves requests until the connection ends or becomes a WebSocket.
    pub(super) async fn serve(mut self, permit: Permit) -> io::Result<Option<UpgradedSocket>> {
        // This succeeds: a connection is served once.
        let _ = self.shared.permit.set(permit);
        (&mut self.requests).await.map_err(io::Error::other)?;
        self.upgraded().await
    }

    /// Returns the WebSocket after HTTP has ended, if a request asked for one.
    async fn upgraded(self) -> io::Result<Option<UpgradedSocket>> {
        let upgrade = self
            .shared
            .upgrade
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        let Some((upgrade, client, barred_origin)) = upgrade else {
            return Ok(None);
        };
        let socket = upgrade.await.map_err(io::Error::other)?;
        Ok(Some(UpgradedSocket {
            socket,
            client,
            barred_origin,
        }))
    }
}

impl RequestService {
    /// Accepts a request for a WebSocket, unless its headers are invalid.
    fn upgrade(&self, request: Request<Incoming>, client: IpAddr) -> Response<Body> {
        match Server::new().receive_request(&request) {
            Ok(accepted) => {
                let barred_origin = match self.http.check_origin(&request) {
                    Err(Denial::Origin(origin)) => Some(origin),
                    _ => None,
                };
                let upgrade = (hyper::upgrade::on(request), client, barred_origin);
                *self.shared.upgrade.lock().unwrap_or_else(PoisonError::into_inner) = Some(upgrade);
                accepted.map(|()| Body::default())
            }
            Err(error) => self.http.refuse_websocket(&error),
        }
    }
}

type ServiceResult = Result<Response<Body>, !>;

impl Service<Request<Incoming>> for RequestService {
    type Response = Response<Body>;
    type Error = !;
    type Future = Either<Ready<ServiceResult>, Pin<Box<dyn Future<Output = ServiceResult> + Send>>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let headers = request.headers();
        let mut address = self.clients.address(self.remote, &request);
        // The pages of other sites in a browser on this machine share the limits of one address.
        if Source::from(address).is_local() && !is_forwarded(headers) && names_other_machine(headers, ORIGIN) {
            address = Ipv4Addr::UNSPECIFIED.into();
        }
        if request.method() == Method::GET && is_upgrade_request(&request) {
            return Either::Left(ready(Ok(self.upgrade(request, address))));
        }
        self.shared.is_http.notify_one();
        let source = Source::from(address);
        let is_local = source.is_local() && !is_forwarded(headers) && !names_other_machine(headers, HOST);
        let http = Arc::clone(&self.http);
        let shared = Arc::clone(&self.shared);
        Either::Right(Box::pin(async move {
            let permit = shared.permit.wait().await;
            let client = Client {
                source,
                is_local,
                permit,
            };
            Ok(http.respond(request, client).await)
        }))
    }
}
