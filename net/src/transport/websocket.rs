//! A libp2p transport for the browser's WebSocket.
//!
//! libp2p's own transport (`libp2p-websocket-websys` 0.6) has three problems. When a socket closes,
//! it does not wake the reader, so a relay that refuses the connection looks like a slow one until
//! the dial times out. To detect free space for writing, it runs a timer ten times a second for
//! each socket, all the time. And it breaks the connection when 1 MiB has arrived that a busy page
//! has not read yet.

use std::{
    cell::RefCell,
    collections::VecDeque,
    io,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use futures::{
    AsyncRead, AsyncWrite, FutureExt as _,
    future::{BoxFuture, Pending, poll_fn},
};
use futures_timer::Delay;
use libp2p::{
    Multiaddr,
    core::transport::{DialOpts, ListenerId, TransportError, TransportEvent},
};
use send_wrapper::SendWrapper;
use wasm_bindgen::{JsCast as _, JsValue, closure::Closure};
use web_sys::{BinaryType, CloseEvent, MessageEvent, WebSocket};

use super::address::websocket_url;

/// How many unsent bytes the browser may buffer. More would only delay later writes.
const UNSENT_BYTES_MAX: u32 = 1024 * 1024;

/// The interval for checking whether there is space to write again. Browsers send no event for
/// this. It is checked only while the buffer is full.
const CAPACITY_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long to wait for a WebSocket's close event after its error event. Browsers fire both at
/// almost the same time.
const CLOSE_EVENT_TIMEOUT: Duration = Duration::from_millis(200);

/// How many received bytes may wait to be read. A page may be busy while a session delivers data,
/// and a WebSocket has no backpressure. The streams above it have, so a correct relay stays far
/// below this limit.
const UNREAD_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The close code for text instead of binary data (RFC 6455, section 7.4.1).
const UNSUPPORTED_DATA: u16 = 1003;

/// Dials WebSockets. Browsers cannot accept WebSocket connections.
pub(crate) struct Transport;

impl libp2p::Transport for Transport {
    type Output = Connection;
    type Error = io::Error;
    type ListenerUpgrade = Pending<Result<Self::Output, Self::Error>>;
    type Dial = BoxFuture<'static, Result<Self::Output, Self::Error>>;

    fn listen_on(&mut self, _: ListenerId, address: Multiaddr) -> Result<(), TransportError<Self::Error>> {
        Err(TransportError::MultiaddrNotSupported(address))
    }

    fn remove_listener(&mut self, _: ListenerId) -> bool {
        false
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<Self::Error>> {
        let url = websocket_url(&address).filter(|_| !options.role.is_listener());
        let url = url.ok_or(TransportError::MultiaddrNotSupported(address))?;
        // The browser's objects never leave this thread, because wasm has no other.
        let dial = SendWrapper::new(async move {
            let socket = Socket::open(&url)?;
            poll_fn(|cx| socket.poll_open(cx, &url)).await?;
            Ok(Connection {
                socket: SendWrapper::new(socket),
            })
        });
        Ok(dial.boxed())
    }

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<TransportEvent<Self::ListenerUpgrade, Self::Error>> {
        Poll::Pending
    }
}

/// An open WebSocket as a byte stream.
pub(crate) struct Connection {
    socket: SendWrapper<Socket>,
}

/// A WebSocket and the state that its events report.
struct Socket {
    socket: WebSocket,
    state: Rc<RefCell<State>>,
    /// A timer that runs while the send buffer is full.
    capacity_timer: Option<Delay>,
    _on_open: Closure<dyn FnMut()>,
    _on_error: Closure<dyn FnMut()>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
    _on_close: Closure<dyn FnMut(CloseEvent)>,
}

#[derive(Default)]
struct State {
    is_open: bool,
    /// Why the socket is closed. `None` while it is not.
    closed: Option<CloseReason>,
    /// A timer that runs from the error event until the close event.
    error_timer: Option<Delay>,
    unread: VecDeque<u8>,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

#[derive(Clone, Copy)]
enum CloseReason {
    Clean,
    /// With this close code. Browsers hide the cause from pages: 1006 stands for all of them.
    Code(u16),
    /// This end closed it, because too many bytes were waiting to be read.
    Overrun,
}

impl State {
    fn wake(&mut self) {
        self.reader
            .take()
            .into_iter()
            .chain(self.writer.take())
            .for_each(Waker::wake);
    }

    fn close(&mut self, reason: CloseReason) {
        self.closed.get_or_insert(reason);
        self.wake();
    }
}

impl CloseReason {
    fn error(self) -> io::Error {
        match self {
            Self::Clean => io::Error::new(io::ErrorKind::BrokenPipe, "the WebSocket was closed"),
            Self::Code(code) => io::Error::new(
                io::ErrorKind::ConnectionReset,
                format!("the WebSocket failed with code {code}"),
            ),
            Self::Overrun => io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "too much data arrived before it could be read",
            ),
        }
    }
}

impl Socket {
    fn open(url: &str) -> io::Result<Self> {
        let socket = WebSocket::new(url).map_err(|thrown| {
            // Firefox throws a value that is not an `Error` if the page's Content-Security-Policy
            // forbids the connection.
            if thrown.has_type::<js_sys::Error>() {
                io::Error::other(error_message(&thrown))
            } else {
                forbidden(url)
            }
        })?;
        socket.set_binary_type(BinaryType::Arraybuffer);
        let state = Rc::new(RefCell::new(State {
            // The npm package may hand over a socket that it opened while the wasm was loading.
            is_open: socket.ready_state() == WebSocket::OPEN,
            ..State::default()
        }));
        let on_open = Closure::<dyn FnMut()>::new({
            let state = state.clone();
            move || {
                let mut state = state.borrow_mut();
                state.is_open = true;
                state.wake();
            }
        });
        let on_message = Closure::<dyn FnMut(MessageEvent)>::new({
            let state = state.clone();
            move |message: MessageEvent| {
                let Ok(buffer) = message.data().dyn_into::<js_sys::ArrayBuffer>() else {
                    state.borrow_mut().close(CloseReason::Code(UNSUPPORTED_DATA));
                    return;
                };
                let bytes = js_sys::Uint8Array::new(&buffer).to_vec();
                let mut state = state.borrow_mut();
                if state.unread.len() + bytes.len() > UNREAD_BYTES_MAX {
                    state.close(CloseReason::Overrun);
                } else if state.closed.is_none() {
                    state.unread.extend(bytes);
                    state.reader.take().into_iter().for_each(Waker::wake);
                }
            }
        });
        // The error event has no details that the close event after it lacks. But in Chromium no
        // close event follows if the page's Content-Security-Policy forbids the connection, so a
        // timer detects that case.
        let on_error = Closure::<dyn FnMut()>::new({
            let state = state.clone();
            move || {
                let mut state = state.borrow_mut();
                state.error_timer = Some(Delay::new(CLOSE_EVENT_TIMEOUT));
                state.wake();
            }
        });
        let on_close = Closure::<dyn FnMut(CloseEvent)>::new({
            let state = state.clone();
            move |close: CloseEvent| {
                let reason = if close.was_clean() {
                    CloseReason::Clean
                } else {
                    CloseReason::Code(close.code())
                };
                state.borrow_mut().close(reason);
            }
        });
        socket.set_onopen(Some(on_open.as_ref().unchecked_ref()));
        socket.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        socket.set_onclose(Some(on_close.as_ref().unchecked_ref()));
        socket.set_onerror(Some(on_error.as_ref().unchecked_ref()));
        Ok(Self {
            socket,
            state,
            capacity_timer: None,
            _on_open: on_open,
            _on_error: on_error,
            _on_message: on_message,
            _on_close: on_close,
        })
    }

    fn poll_open(&self, cx: &mut Context<'_>, url: &str) -> Poll<io::Result<()>> {
        let mut state = self.state.borrow_mut();
        let is_forbidden = state
            .error_timer
            .as_mut()
            .is_some_and(|error_timer| error_timer.poll_unpin(cx).is_ready());
        match state.closed {
            Some(CloseReason::Code(code)) => Poll::Ready(Err(io::Error::new(
                io::ErrorKind::ConnectionRefused,
                format!("the WebSocket could not be opened (code {code}); the browser's console may show the reason"),
            ))),
            Some(reason) => Poll::Ready(Err(reason.error())),
            None if is_forbidden => Poll::Ready(Err(forbidden(url))),
            None if state.is_open => Poll::Ready(Ok(())),
            None => {
                state.writer = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<u32>> {
        loop {
            if let Some(reason) = self.state.borrow().closed {
                return Poll::Ready(Err(reason.error()));
            }
            let capacity = UNSENT_BYTES_MAX.saturating_sub(self.socket.buffered_amount());
            if capacity > 0 {
                self.capacity_timer = None;
                return Poll::Ready(Ok(capacity));
            }
            self.state.borrow_mut().writer = Some(cx.waker().clone());
            let timer = self
                .capacity_timer
                .get_or_insert_with(|| Delay::new(CAPACITY_POLL_INTERVAL));
            std::task::ready!(timer.poll_unpin(cx));
            self.capacity_timer = None;
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.socket.set_onopen(None);
        self.socket.set_onmessage(None);
        self.socket.set_onclose(None);
        self.socket.set_onerror(None);
        // The browser still sends buffered data. An error means that the socket is already closed.
        let _ = self.socket.close();
    }
}

impl AsyncRead for Connection {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut state = self.socket.state.borrow_mut();
        if !state.unread.is_empty() {
            return Poll::Ready(io::Read::read(&mut state.unread, buffer));
        }
        match state.closed {
            Some(CloseReason::Clean) => Poll::Ready(Ok(0)),
            Some(reason) => Poll::Ready(Err(reason.error())),
            None => {
                state.reader = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let capacity = std::task::ready!(self.socket.poll_capacity(cx))?;
        let chunk = &bytes[..bytes.len().min(capacity as usize)];
        self.socket
            .socket
            .send_with_u8_array(chunk)
            .map_err(|error| io::Error::other(error_message(&error)))?;
        Poll::Ready(Ok(chunk.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The browser sends buffered data as fast as it can.
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The browser still sends buffered data. An error means that the socket is already closed.
        let _ = self.socket.socket.close();
        Poll::Ready(Ok(()))
    }
}

fn forbidden(url: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::PermissionDenied,
        format!("the page's Content-Security-Policy forbids the connection; add {url} to its connect-src"),
    )
}

fn error_message(thrown: &JsValue) -> String {
    thrown.unchecked_ref::<js_sys::Error>().message().into()
}
