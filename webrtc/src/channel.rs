//! A data channel: passes the browser's events to the stream's state, and sends the flags that the
//! state returns.

use std::{
    cell::{Cell, RefCell},
    io,
    rc::{Rc, Weak},
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use futures::task::AtomicWaker;
use js_sys::{ArrayBuffer, Uint8Array};
use wasm_bindgen::{JsCast as _, closure::Closure};
use web_sys::{Event, MessageEvent, RtcDataChannel, RtcDataChannelState, RtcDataChannelType};
use web_time::Instant;

use crate::{
    framing::{Flag, PAYLOAD_BYTES_MAX, encode_flag, encode_payload},
    js_error::error_message,
    state::State,
};

/// Maximum number of bytes in a channel that the browser has not sent yet. At 50 MB/s they last for
/// 10 ms, which is longer than a page needs to react to the browser's event that there is room
/// again. 1 MiB was not faster, and filling it blocked the page for longer.
const UNSENT_BYTES_MAX: u32 = 512 * 1024;

/// Number of unsent bytes at which the browser reports that there is room again. Half of the
/// maximum keeps the buffer from running empty.
const UNSENT_BYTES_LOW: u32 = UNSENT_BYTES_MAX / 2;

/// Maximum number of unread bytes in all streams of a connection together.
const UNREAD_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum time for which a channel remains after its stream was dropped. In this time, the other
/// side's end arrives and both browsers agree that the channel is closed. Between two different
/// browsers this sometimes took 9 seconds.
const LINGER_MAX: Duration = Duration::from_secs(10);

/// State that all channels of a connection share.
#[derive(Default)]
pub(crate) struct SharedState {
    /// The size of the unread data, as [`State::unread_cost`] counts it.
    unread: Cell<usize>,
    /// A reusable buffer for encoding frames.
    frame: RefCell<Vec<u8>>,
    /// Whether a channel has ended, closed or lost its stream since the connection's last check.
    pub(crate) needs_sweep: Cell<bool>,
    /// Wakes the task of the connection.
    pub(crate) driver: AtomicWaker,
}

impl SharedState {
    fn notify_ended(&self) {
        self.needs_sweep.set(true);
        self.driver.wake();
    }
}

/// A data channel.
pub(crate) struct Channel {
    channel: RtcDataChannel,
    shared: Rc<SharedState>,
    state: RefCell<State>,
    phase: Cell<Phase>,
    /// Time at which the channel is released, whatever the other side does. Set when its stream is
    /// dropped or when closing starts.
    release_at: Cell<Option<Instant>>,
    reader: AtomicWaker,
    writer: AtomicWaker,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
    _on_change: Closure<dyn FnMut(Event)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Opening,
    Open,
    /// This side is closing the channel. The browser still sends the buffered data.
    Closing,
    Closed,
}

impl Channel {
    pub(crate) fn new(channel: RtcDataChannel, shared: Rc<SharedState>) -> Rc<Self> {
        Rc::new_cyclic(|this: &Weak<Self>| {
            channel.set_binary_type(RtcDataChannelType::Arraybuffer);
            channel.set_buffered_amount_low_threshold(UNSENT_BYTES_LOW);
            let on_message = Closure::<dyn FnMut(MessageEvent)>::new({
                let this = this.clone();
                move |event: MessageEvent| {
                    if let Some(this) = this.upgrade() {
                        this.on_message(&event);
                    }
                }
            });
            let on_change = Closure::<dyn FnMut(Event)>::new({
                let this = this.clone();
                move |_| {
                    if let Some(this) = this.upgrade() {
                        this.on_change();
                    }
                }
            });
            let change = Some(on_change.as_ref().unchecked_ref());
            channel.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
            channel.set_onopen(change);
            channel.set_onbufferedamountlow(change);
            channel.set_onclose(change);
            Self {
                phase: Cell::new(phase(&channel)),
                channel,
                shared,
                state: RefCell::default(),
                release_at: Cell::default(),
                reader: AtomicWaker::new(),
                writer: AtomicWaker::new(),
                _on_message: on_message,
                _on_change: on_change,
            }
        })
    }

    pub(crate) fn poll_read(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = self.update(|state| state.read(buffer));
        if read.is_none() {
            self.reader.register(cx.waker());
        }
        read.map_or(Poll::Pending, Poll::Ready)
    }

    pub(crate) fn poll_write(&self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.state.borrow().writable()?;
        ready!(self.poll_open(cx));
        if self.channel.buffered_amount() >= UNSENT_BYTES_MAX {
            self.writer.register(cx.waker());
            return Poll::Pending;
        }
        let payload = &bytes[..bytes.len().min(PAYLOAD_BYTES_MAX)];
        if !payload.is_empty() {
            let mut frame = self.shared.frame.borrow_mut();
            encode_payload(payload, &mut frame);
            self.channel
                .send_with_u8_array(&frame)
                .map_err(|error| io::Error::new(io::ErrorKind::ConnectionReset, error_message(&error)))?;
        }
        Poll::Ready(Ok(payload.len()))
    }

    /// Sends a FIN and waits until the other side has acknowledged it.
    pub(crate) fn poll_finish(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx));
        let flag = self.update(State::finish);
        self.send_flag(flag);
        let finished = self.state.borrow().finished();
        if finished.is_none() {
            self.writer.register(cx.waker());
        }
        finished.map_or(Poll::Pending, Poll::Ready)
    }

    /// Handles the end of the stream's lifetime. The channel remains until the other side has ended
    /// its half too, or until a deadline.
    pub(crate) fn abandon(&self) {
        let flag = self.update(State::abandon);
        self.send_flag(flag);
        self.schedule_release(Instant::now());
        self.shared.notify_ended();
    }

    /// Returns the channel's number within the connection, or `None` while the channel opens.
    pub(crate) fn number(&self) -> Option<u16> {
        self.channel.id()
    }

    /// Returns whether both halves of the stream have ended but the channel is still open.
    pub(crate) fn is_ended(&self) -> bool {
        self.phase.get() == Phase::Open && self.state.borrow().is_done()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.phase.get() == Phase::Closed
    }

    pub(crate) fn close(&self, now: Instant) {
        if self.phase.get() == Phase::Open {
            self.phase.set(Phase::Closing);
            self.channel.close();
            self.schedule_release(now);
        }
    }

    fn schedule_release(&self, now: Instant) {
        self.release_at.set(Some(now + LINGER_MAX));
    }

    /// Handles the end of the connection. Browsers do not always report it to each channel.
    pub(crate) fn on_lost(&self) {
        self.phase.set(Phase::Closed);
        self.update(State::on_lost);
        self.wake();
    }

    /// Returns the time at which the channel can be released. A closed channel can be released
    /// immediately. A channel with a stream, or one that waits to be closed by the side that opened
    /// it, has no such time.
    pub(crate) fn release_time(&self, now: Instant) -> Option<Instant> {
        match self.phase.get() {
            Phase::Closed => Some(now),
            _ if self.is_ended() => None,
            _ => self.release_at.get(),
        }
    }

    fn on_message(&self, event: &MessageEvent) {
        let message = match event.data().dyn_into::<ArrayBuffer>() {
            Ok(buffer) => Bytes::from(Uint8Array::new(&buffer).to_vec()),
            // Text instead of bytes is invalid. These bytes decode as a length without an end, so
            // that the state reports a malformed frame.
            Err(_) => Bytes::from_static(&[0xff; 10]),
        };
        let capacity = UNREAD_BYTES_MAX.saturating_sub(self.shared.unread.get());
        let reply = self.update(|state| state.receive(message, capacity));
        self.send_flag(reply);
        self.wake();
    }

    fn on_change(&self) {
        match phase(&self.channel) {
            Phase::Closed => {
                self.on_lost();
                self.shared.notify_ended();
            }
            Phase::Open if self.phase.get() == Phase::Opening => {
                self.phase.set(Phase::Open);
                // If the stream was dropped while the channel opened, the reset is still to be
                // sent.
                if self.state.borrow().is_done() {
                    self.send_flag(Some(Flag::Reset));
                }
                self.wake();
            }
            _ => self.wake(),
        }
    }

    fn poll_open(&self, cx: &mut Context<'_>) -> Poll<()> {
        if self.phase.get() == Phase::Opening {
            self.writer.register(cx.waker());
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Sends a flag. If the stream has then ended, reports the channel to the connection, which
    /// closes the channels that this side opened. A channel on which the other side violates the
    /// protocol is closed immediately.
    fn send_flag(&self, flag: Option<Flag>) {
        if self.phase.get() != Phase::Open {
            return;
        }
        if let Some(flag) = flag {
            // An error means that the channel is closed, which the browser also reports as an
            // event.
            let _ = self.channel.send_with_u8_array(&encode_flag(flag));
        }
        let state = self.state.borrow();
        if state.has_protocol_violation() {
            self.close(Instant::now());
        } else if state.is_done() {
            self.shared.notify_ended();
        }
    }

    /// Changes the state, and updates the connection's count of unread data.
    fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.borrow_mut();
        let before = state.unread_cost();
        let result = change(&mut state);
        let unread = self.shared.unread.get() + state.unread_cost() - before;
        self.shared.unread.set(unread);
        result
    }

    fn wake(&self) {
        self.reader.wake();
        self.writer.wake();
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.channel.set_onmessage(None);
        self.channel.set_onopen(None);
        self.channel.set_onbufferedamountlow(None);
        self.channel.set_onclose(None);
        self.channel.close();
        let unread = self.shared.unread.get() - self.state.borrow().unread_cost();
        self.shared.unread.set(unread);
    }
}

fn phase(channel: &RtcDataChannel) -> Phase {
    match channel.ready_state() {
        RtcDataChannelState::Connecting => Phase::Opening,
        RtcDataChannelState::Open => Phase::Open,
        RtcDataChannelState::Closed => Phase::Closed,
        _ => Phase::Closing,
    }
}
