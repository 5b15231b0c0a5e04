//! A wrapper of one `RTCPeerConnection`: its events, its data channels and its end.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
    task::{Context, Poll},
};

use futures::task::AtomicWaker;
use js_sys::{Array, Function, Promise, Reflect};
use wasm_bindgen::{JsCast as _, JsValue, closure::Closure, prelude::wasm_bindgen};
use wasm_bindgen_futures::JsFuture;
use web_sys::{
    Event, EventTarget, RtcConfiguration, RtcDataChannel, RtcDataChannelEvent, RtcIceCandidateInit, RtcIceServer,
    RtcPeerConnection, RtcPeerConnectionIceEvent, RtcPeerConnectionState, RtcSdpType, RtcSessionDescriptionInit,
};
use web_time::Instant;

use crate::{
    channel::{Channel, SharedState},
    config::Config,
    error::{ConnectionError, Error},
    js_error::error_message,
    outbound::{Outbound, sweep},
    signaling::CANDIDATES_MAX,
};

/// The label of a data channel that the dialler creates, because the browser only connects if there
/// is one. It carries no data.
const INIT_LABEL: &str = "init";

const STREAM_LABEL: &str = "";

/// Maximum number of open channels from the other side: as many as browsers have numbers for.
const INBOUND_MAX: usize = 512;

/// Maximum number of streams from the other side that wait to be accepted: as many as a swarm
/// negotiates at once.
const INCOMING_MAX: usize = 128;

/// Returns whether this environment supports WebRTC.
pub(crate) fn is_supported() -> bool {
    Reflect::get(&js_sys::global(), &"RTCPeerConnection".into()).is_ok_and(|value| value.is_instance_of::<Function>())
}

/// A peer connection. Dropping it closes the connection.
pub(crate) struct Peer {
    pub(crate) connection: RtcPeerConnection,
    state: Rc<EventState>,
    /// The dialler's `init` channel. It stays open: closing it while streams are being opened has
    /// stalled browsers and lost channels.
    _init: Option<RtcDataChannel>,
    /// The SCTP transport below the channels, once it exists.
    sctp: Option<EventTarget>,
    _on_candidate: Closure<dyn FnMut(RtcPeerConnectionIceEvent)>,
    _on_channel: Closure<dyn FnMut(RtcDataChannelEvent)>,
    on_change: Closure<dyn FnMut(Event)>,
    /// Closes the connection when the user leaves the page. Firefox does so by itself. Chromium
    /// drops the connection without closing it, and the other side would notice only after a
    /// timeout.
    on_page_hide: Closure<dyn FnMut()>,
}

/// The event of a page that is closed or moved to the browser's back/forward cache. Pages with
/// connections are never cached.
const PAGE_HIDE: &str = "pagehide";

/// State that the browser's events have reported.
#[derive(Default)]
struct EventState {
    is_connected: Cell<bool>,
    end_reason: Cell<Option<ConnectionError>>,
    candidates: RefCell<VecDeque<String>>,
    /// The other side's `init` channel.
    init: RefCell<Option<RtcDataChannel>>,
    incoming: RefCell<VecDeque<Rc<Channel>>>,
    /// The open channels: `inbound` were opened by the other side, `outbound` by this one.
    inbound: RefCell<Vec<Rc<Channel>>>,
    outbound: RefCell<Outbound>,
    shared: Rc<SharedState>,
    handshake: AtomicWaker,
    /// Wakers of the tasks that wait for a stream from the other side, and for room to open one.
    acceptor: AtomicWaker,
    opener: AtomicWaker,
}

/// An event during the handshake.
pub(crate) enum Change {
    /// An ICE candidate to send to the other side, as JSON.
    Candidate(String),
    /// The connection is open.
    Connected,
}

/// The role of this side in the handshake.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Dialler,
    Listener,
}

#[wasm_bindgen]
extern "C" {
    /// A binding that can return an error: web-sys declares `createDataChannel` as infallible.
    #[wasm_bindgen(extends = RtcPeerConnection, js_name = RTCPeerConnection)]
    type Fallible;

    #[wasm_bindgen(method, catch, js_name = createDataChannel)]
    fn create_data_channel(this: &Fallible, label: &str) -> Result<RtcDataChannel, JsValue>;
}

impl Peer {
    pub(crate) fn new(config: &Config, role: Role) -> Result<Self, Error> {
        if !is_supported() {
            return Err(Error::Unsupported);
        }
        let connection = RtcPeerConnection::new_with_configuration(&configuration(config))
            .map_err(|error| browser_error("new RTCPeerConnection", &error))?;
        let state = Rc::<EventState>::default();
        let on_candidate = Closure::<dyn FnMut(RtcPeerConnectionIceEvent)>::new({
            let state = state.clone();
            move |event: RtcPeerConnectionIceEvent| state.on_candidate(&event)
        });
        let on_channel = Closure::<dyn FnMut(RtcDataChannelEvent)>::new({
            let state = state.clone();
            move |event: RtcDataChannelEvent| state.on_channel(event.channel())
        });
        let on_change = Closure::<dyn FnMut(Event)>::new({
            let (state, connection) = (state.clone(), connection.clone());
            move |_| state.on_change(&connection)
        });
        connection.set_onicecandidate(Some(on_candidate.as_ref().unchecked_ref()));
        connection.set_ondatachannel(Some(on_channel.as_ref().unchecked_ref()));
        connection.set_onconnectionstatechange(Some(on_change.as_ref().unchecked_ref()));
        let on_page_hide = Closure::<dyn FnMut()>::new({
            let connection = connection.clone();
            move || connection.close()
        });
        let mut peer = Self {
            connection,
            state,
            _init: None,
            sctp: None,
            _on_candidate: on_candidate,
            _on_channel: on_channel,
            on_change,
            on_page_hide,
        };
        page()
            .add_event_listener_with_callback(PAGE_HIDE, peer.on_page_hide.as_ref().unchecked_ref())
            .map_err(|error| browser_error("addEventListener", &error))?;
        if role == Role::Dialler {
            let init = peer.create_channel(INIT_LABEL);
            peer._init = Some(init.map_err(|error| browser_error("createDataChannel", &error))?);
        }
        Ok(peer)
    }

    /// Creates an offer, without applying it.
    pub(crate) async fn offer(&self) -> Result<RtcSessionDescriptionInit, Error> {
        let offer = call("createOffer", self.connection.create_offer()).await?;
        Ok(offer.unchecked_into())
    }

    /// Creates an answer to the other side's offer, without applying it.
    pub(crate) async fn answer(&self) -> Result<RtcSessionDescriptionInit, Error> {
        let answer = call("createAnswer", self.connection.create_answer()).await?;
        Ok(answer.unchecked_into())
    }

    /// Applies the local offer or answer. From then on, the browser searches for candidates.
    pub(crate) async fn set_local(&mut self, description: &RtcSessionDescriptionInit) -> Result<(), Error> {
        let promise = self.connection.set_local_description(description);
        call("setLocalDescription", promise).await?;
        self.watch_sctp();
        Ok(())
    }

    /// Applies the offer or answer of the other side.
    pub(crate) async fn set_remote(&mut self, kind: RtcSdpType, sdp: &str) -> Result<(), Error> {
        let description = RtcSessionDescriptionInit::new(kind);
        description.set_sdp(sdp);
        let promise = self.connection.set_remote_description(&description);
        call("setRemoteDescription", promise).await?;
        self.watch_sctp();
        Ok(())
    }

    /// Adds a candidate of the other side. A candidate that the browser cannot use is ignored,
    /// because others may work.
    pub(crate) async fn add_candidate(&self, json: &str) -> Result<(), Error> {
        let malformed = Error::Protocol("malformed ICE candidate");
        let Ok(candidate) = js_sys::JSON::parse(json) else {
            return Err(malformed);
        };
        // `null` and `""` both mark the end of the candidates.
        if candidate.is_null() || candidate.as_string().is_some_and(|text| text.is_empty()) {
            return Ok(());
        }
        if !candidate.is_object() {
            return Err(malformed);
        }
        let candidate: RtcIceCandidateInit = candidate.unchecked_into();
        let promise = self
            .connection
            .add_ice_candidate_with_opt_rtc_ice_candidate_init(Some(&candidate));
        if let Err(error) = call("addIceCandidate", promise).await {
            tracing::debug!(%error, json, "ignoring a candidate of the other side");
        }
        Ok(())
    }

    /// Returns the next event of the handshake.
    pub(crate) fn poll_change(&self, cx: &mut Context<'_>, role: Role) -> Poll<Result<Change, ConnectionError>> {
        let state = &self.state;
        state.handshake.register(cx.waker());
        if let Some(error) = state.end_reason.get() {
            return Poll::Ready(Err(error));
        }
        // For the listener, the dialler's channel is the first sign over the new connection. Only
        // then does the listener know that the dialler is connected, too.
        if state.is_connected.get() && (role == Role::Dialler || state.has_remote_channel()) {
            return Poll::Ready(Ok(Change::Connected));
        }
        match state.candidates.borrow_mut().pop_front() {
            Some(candidate) => Poll::Ready(Ok(Change::Candidate(candidate))),
            None => Poll::Pending,
        }
    }

    /// Returns the next stream that the other side has opened.
    pub(crate) fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<Result<Rc<Channel>, ConnectionError>> {
        self.ensure_open()?;
        self.state.acceptor.register(cx.waker());
        match self.state.incoming.borrow_mut().pop_front() {
            Some(channel) => Poll::Ready(Ok(channel)),
            None => Poll::Pending,
        }
    }

    /// Opens a new stream, when there is room for one.
    pub(crate) fn poll_open(&self, cx: &mut Context<'_>) -> Poll<Result<Rc<Channel>, ConnectionError>> {
        self.ensure_open()?;
        self.state.opener.register(cx.waker());
        let mut outbound = self.state.outbound.borrow_mut();
        if !outbound.has_room() {
            return Poll::Pending;
        }
        let channel = match self.create_channel(STREAM_LABEL) {
            Ok(channel) => channel,
            Err(error) => {
                tracing::debug!(
                    error = error_message(&error),
                    "the browser did not create a data channel"
                );
                // All channel numbers may be in use. The end of another channel then frees one.
                if outbound.is_empty() {
                    return Poll::Ready(Err(ConnectionError::NoChannel));
                }
                return Poll::Pending;
            }
        };
        let channel = Channel::new(channel, self.state.shared.clone());
        outbound.push(channel.clone());
        Poll::Ready(Ok(channel))
    }

    /// Closes ended channels and releases those whose deadline has passed. Returns the next
    /// deadline.
    pub(crate) fn sweep(&self, now: Instant) -> Option<Instant> {
        let state = &self.state;
        state.shared.needs_sweep.set(false);
        let inbound = sweep(&mut state.inbound.borrow_mut(), now);
        let outbound = state.outbound.borrow_mut().sweep(now);
        state.opener.wake();
        inbound.into_iter().chain(outbound).min()
    }

    /// Returns whether a change requires a call of [`Self::sweep`], apart from its deadline.
    pub(crate) fn poll_needs_sweep(&self, cx: &mut Context<'_>) -> Result<bool, ConnectionError> {
        self.state.shared.driver.register(cx.waker());
        self.ensure_open()?;
        Ok(self.state.shared.needs_sweep.get())
    }

    /// Closes the connection and removes its event handlers.
    pub(crate) fn close(&self) {
        self.connection.set_onicecandidate(None);
        self.connection.set_ondatachannel(None);
        self.connection.set_onconnectionstatechange(None);
        if let Some(sctp) = &self.sctp {
            let listener = self.on_change.as_ref().unchecked_ref();
            // This fails only if the method does not exist.
            let _ = sctp.remove_event_listener_with_callback("statechange", listener);
        }
        self.connection.close();
        self.state.end(ConnectionError::Closed);
    }

    fn ensure_open(&self) -> Result<(), ConnectionError> {
        self.state.end_reason.get().map_or(Ok(()), Err)
    }

    fn create_channel(&self, label: &str) -> Result<RtcDataChannel, JsValue> {
        self.connection.unchecked_ref::<Fallible>().create_data_channel(label)
    }

    /// Watches the SCTP transport below the channels: it closes as soon as the other side closes
    /// the connection, long before the browser reports the path as lost.
    fn watch_sctp(&mut self) {
        if self.sctp.is_some() {
            return;
        }
        let sctp = sctp(&self.connection);
        if let Some(sctp) = &sctp {
            let listener = self.on_change.as_ref().unchecked_ref();
            // This fails only if the method does not exist.
            let _ = sctp.add_event_listener_with_callback("statechange", listener);
        }
        self.sctp = sctp;
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.close();
        // Removing a listener that was never added is not an error.
        let _ = page().remove_event_listener_with_callback(PAGE_HIDE, self.on_page_hide.as_ref().unchecked_ref());
    }
}

/// Returns the window. Peer connections exist only there.
fn page() -> EventTarget {
    js_sys::global().unchecked_into()
}

impl EventState {
    fn on_candidate(&self, event: &RtcPeerConnectionIceEvent) {
        // `None` or an empty candidate marks the end of the candidates. The other side does not
        // need to know: it tries each candidate as it arrives.
        let Some(candidate) = event.candidate().filter(|candidate| !candidate.candidate().is_empty()) else {
            return;
        };
        let json = js_sys::JSON::stringify(&candidate.to_json())
            .ok()
            .and_then(|json| json.as_string());
        let mut candidates = self.candidates.borrow_mut();
        match json {
            Some(json) if candidates.len() < CANDIDATES_MAX => candidates.push_back(json),
            _ => tracing::debug!("dropping a candidate: there are more than the other side accepts"),
        }
        self.handshake.wake();
    }

    fn on_channel(&self, channel: RtcDataChannel) {
        if channel.label() == INIT_LABEL && self.init.borrow().is_none() {
            self.init.replace(Some(channel));
            self.handshake.wake();
            return;
        }
        let (mut inbound, mut incoming) = (self.inbound.borrow_mut(), self.incoming.borrow_mut());
        if inbound.len() >= INBOUND_MAX || incoming.len() >= INCOMING_MAX {
            tracing::debug!("too many streams from the other side; closing the newest");
            channel.close();
            return;
        }
        let channel = Channel::new(channel, self.shared.clone());
        inbound.push(channel.clone());
        incoming.push_back(channel);
        self.acceptor.wake();
        self.handshake.wake();
    }

    fn on_change(&self, connection: &RtcPeerConnection) {
        match connection.connection_state() {
            RtcPeerConnectionState::Connected => self.is_connected.set(true),
            RtcPeerConnectionState::Failed => self.end(ConnectionError::Failed),
            RtcPeerConnectionState::Closed => self.end(ConnectionError::Closed),
            // The state `disconnected` is temporary: the path may recover.
            _ => {}
        }
        let sctp = sctp(connection).and_then(|sctp| Reflect::get(&sctp, &"state".into()).ok());
        if sctp.is_some_and(|state| state == "closed") {
            self.end(ConnectionError::Closed);
        }
        self.handshake.wake();
    }

    fn has_remote_channel(&self) -> bool {
        self.init.borrow().is_some() || !self.inbound.borrow().is_empty()
    }

    fn end(&self, reason: ConnectionError) {
        if self.end_reason.get().is_none() {
            self.end_reason.set(Some(reason));
        }
        self.incoming.borrow_mut().clear();
        self.inbound.borrow().iter().for_each(|channel| channel.on_lost());
        self.outbound.borrow().iter().for_each(|channel| channel.on_lost());
        for waker in [&self.handshake, &self.acceptor, &self.opener, &self.shared.driver] {
            waker.wake();
        }
    }
}

async fn call(name: &'static str, promise: Promise) -> Result<JsValue, Error> {
    JsFuture::from(promise)
        .await
        .map_err(|error| browser_error(name, &error))
}

fn browser_error(call: &'static str, error: &JsValue) -> Error {
    let reason = error_message(error);
    Error::Browser { call, reason }
}

/// Returns the `RTCSctpTransport`. web-sys has no binding for it, and some browsers do not support
/// it.
fn sctp(connection: &RtcPeerConnection) -> Option<EventTarget> {
    let sctp = Reflect::get(connection, &"sctp".into()).ok()?;
    sctp.dyn_into().ok()
}

fn configuration(config: &Config) -> RtcConfiguration {
    let servers = config.ice_servers.iter().map(|server| {
        let entry = RtcIceServer::new();
        let urls = server.urls.iter().map(JsValue::from).collect::<Array>();
        entry.set_urls(&urls);
        if let Some(username) = &server.username {
            entry.set_username(username);
        }
        if let Some(credential) = &server.credential {
            entry.set_credential(credential);
        }
        entry
    });
    let configuration = RtcConfiguration::new();
    configuration.set_ice_servers(&servers.collect::<Array>());
    configuration
}
