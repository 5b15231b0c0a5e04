//! The state of a stream's two halves, which changes with received frames and with calls of its
//! owner. It needs neither a browser nor a clock.
//!
//! ```text
//! read   Open ── FIN received ───▶ Finished
//!          └──── stream dropped ─▶ Discarding
//!
//! write  Open ── close ──▶ Finishing ── FIN_ACK received ──▶ Finished
//!          └── STOP_SENDING received ──▶ Stopped ── close ──▶ Finishing
//! ```
//!
//! An abort ([`AbortReason`]) ends both halves at once: a RESET, sent or received, or the loss of
//! the channel.

use std::{collections::VecDeque, io};

use bytes::{Buf as _, Bytes};

use crate::framing::{Decoder, Flag};

/// Maximum number of unread bytes on a stream. Data channels have no backpressure for the receiver,
/// so a stream that is read too slowly must end at some point. js-libp2p ends it at 4 MiB, so that
/// peers that work with js-libp2p stay far below this limit.
pub(crate) const UNREAD_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Size that each frame adds to the count of unread bytes, about its overhead in memory. Without
/// it, a million frames of one byte would hardly count.
const UNREAD_BYTES_PER_FRAME: usize = 128;

/// The state of a stream, and its unread data.
#[derive(Default)]
pub(crate) struct State {
    decoder: Decoder,
    read: Read,
    write: Write,
    abort_reason: Option<AbortReason>,
    unread: VecDeque<Bytes>,
    unread_cost: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Read {
    #[default]
    Open,
    /// All bytes have been received.
    Finished,
    /// The stream was dropped. Received data is discarded.
    Discarding,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Write {
    #[default]
    Open,
    /// The other side has sent STOP_SENDING.
    Stopped,
    /// FIN was sent but not acknowledged.
    Finishing,
    /// The other side has acknowledged all bytes.
    Finished,
}

/// The reason why a stream ended early.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AbortReason {
    /// The other side has reset the stream.
    Reset,
    /// This side has reset the stream, because too much data was unread.
    Overrun,
    /// This side has reset the stream, because it received an invalid frame.
    Malformed,
    /// This side has reset the stream, because it was dropped without being closed.
    Dropped,
    /// The channel or its connection is closed.
    Lost,
}

impl AbortReason {
    fn error(self) -> io::Error {
        let (kind, message) = match self {
            Self::Reset => (io::ErrorKind::ConnectionReset, "the other side reset the stream"),
            Self::Overrun => (
                io::ErrorKind::ConnectionAborted,
                "the other side sent too much data that was not read in time",
            ),
            Self::Malformed => (io::ErrorKind::InvalidData, "the other side sent an invalid frame"),
            Self::Dropped => (io::ErrorKind::ConnectionAborted, "the stream was dropped"),
            Self::Lost => (
                io::ErrorKind::ConnectionReset,
                "the data channel was closed before the end of the stream",
            ),
        };
        io::Error::new(kind, message)
    }
}

impl State {
    /// Processes a message of the channel. `capacity` is the number of bytes by which the unread
    /// data of the whole connection may still grow. Returns the flag to send in response, if any.
    pub(crate) fn receive(&mut self, message: Bytes, capacity: usize) -> Option<Flag> {
        if self.abort_reason.is_some() {
            return None;
        }
        let capacity = self.unread_cost + capacity;
        let mut reply = None;
        self.decoder.push(message);
        loop {
            let frame = match self.decoder.next() {
                Ok(Some(frame)) => frame,
                Ok(None) => return reply,
                Err(_) => return self.reset(AbortReason::Malformed),
            };
            let flag = frame.known_flag();
            let payload = frame.into_payload();
            if self.read == Read::Open && !payload.is_empty() {
                self.unread_cost += cost(&payload);
                // A slice would hold the whole message, which may be far longer.
                self.unread.push_back(Bytes::copy_from_slice(&payload));
                if self.unread_cost > capacity.min(UNREAD_BYTES_MAX) {
                    return self.reset(AbortReason::Overrun);
                }
            }
            match flag {
                Some(Flag::Fin) => {
                    self.read = Read::Finished;
                    reply = Some(Flag::FinAck);
                }
                Some(Flag::StopSending) if self.write == Write::Open => self.write = Write::Stopped,
                Some(Flag::FinAck) if self.write == Write::Finishing => self.write = Write::Finished,
                Some(Flag::Reset) => {
                    self.abort(AbortReason::Reset);
                    return None;
                }
                Some(Flag::StopSending | Flag::FinAck) | None => {}
            }
        }
    }

    /// Handles the end of the channel, which the other side may have closed, or which ended with
    /// its connection.
    pub(crate) fn on_lost(&mut self) {
        // If both sides have sent a FIN, the other side may close the channel before its FIN_ACK is
        // delivered.
        if self.write == Write::Finishing && self.read == Read::Finished {
            self.write = Write::Finished;
        }
        if !self.is_done() && self.abort_reason.is_none() {
            // Data that was received before can still be read.
            self.abort_reason = Some(AbortReason::Lost);
        }
    }

    /// Handles the drop of the stream by its owner. Returns the flag to send, if any.
    pub(crate) fn abandon(&mut self) -> Option<Flag> {
        self.discard_unread();
        if self.abort_reason.is_some() {
            return None;
        }
        match (self.write, self.read) {
            (Write::Open | Write::Stopped, _) => self.reset(AbortReason::Dropped),
            (_, Read::Open) => {
                self.read = Read::Discarding;
                Some(Flag::StopSending)
            }
            _ => None,
        }
    }

    /// Reads received bytes. Returns `None` if there are none yet.
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> Option<io::Result<usize>> {
        let mut filled = 0;
        while let Some(bytes) = self.unread.front_mut().filter(|_| filled < buffer.len()) {
            let taken = bytes.len().min(buffer.len() - filled);
            buffer[filled..filled + taken].copy_from_slice(&bytes[..taken]);
            filled += taken;
            self.unread_cost -= taken;
            bytes.advance(taken);
            if bytes.is_empty() {
                self.unread_cost -= UNREAD_BYTES_PER_FRAME;
                self.unread.pop_front();
            }
        }
        match (filled, self.read, self.abort_reason) {
            (1.., _, _) => Some(Ok(filled)),
            (0, Read::Finished, _) => Some(Ok(0)),
            (0, _, Some(reason)) => Some(Err(reason.error())),
            (0, _, None) => buffer.is_empty().then_some(Ok(0)),
        }
    }

    /// Returns an error if no more bytes may be sent.
    pub(crate) fn writable(&self) -> io::Result<()> {
        let closed = |message| Err(io::Error::new(io::ErrorKind::BrokenPipe, message));
        match (self.abort_reason, self.write) {
            (Some(reason), _) => Err(reason.error()),
            (None, Write::Open) => Ok(()),
            (None, Write::Stopped) => closed("the other side has stopped reading"),
            (None, Write::Finishing | Write::Finished) => closed("the stream was closed for writing"),
        }
    }

    /// Closes the stream for writing. Returns the flag to send, if any.
    pub(crate) fn finish(&mut self) -> Option<Flag> {
        if self.abort_reason.is_none() && matches!(self.write, Write::Open | Write::Stopped) {
            self.write = Write::Finishing;
            return Some(Flag::Fin);
        }
        None
    }

    /// Returns whether all written bytes have been acknowledged, or `None` if that is still open.
    pub(crate) fn finished(&self) -> Option<io::Result<()>> {
        match (self.write, self.abort_reason) {
            (Write::Finished, _) => Some(Ok(())),
            (_, Some(reason)) => Some(Err(reason.error())),
            _ => None,
        }
    }

    /// Returns whether both halves have ended, so that the channel can be closed.
    pub(crate) fn is_done(&self) -> bool {
        let ended = self.write == Write::Finished && self.read == Read::Finished;
        ended || self.abort_reason.is_some_and(|reason| reason != AbortReason::Lost)
    }

    /// Returns whether this side has reset the stream because of the data that it received. The
    /// other side may continue to send such data.
    pub(crate) fn has_protocol_violation(&self) -> bool {
        matches!(self.abort_reason, Some(AbortReason::Overrun | AbortReason::Malformed))
    }

    /// Returns the size of the unread data, including the overhead of each frame.
    pub(crate) fn unread_cost(&self) -> usize {
        self.unread_cost
    }

    fn reset(&mut self, reason: AbortReason) -> Option<Flag> {
        self.abort(reason);
        Some(Flag::Reset)
    }

    fn abort(&mut self, reason: AbortReason) {
        self.abort_reason.get_or_insert(reason);
        if self.read == Read::Open {
            self.discard_unread();
        }
    }

    fn discard_unread(&mut self) {
        self.unread = VecDeque::new();
        self.unread_cost = 0;
    }
}

fn cost(payload: &Bytes) -> usize {
    payload.len() + UNREAD_BYTES_PER_FRAME
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::framing::{PAYLOAD_BYTES_MAX, encode_flag, encode_payload};

    const CAPACITY: usize = usize::MAX / 2;

    impl State {
        fn data(&mut self, payload: &[u8]) -> Option<Flag> {
            let mut frame = Vec::new();
            encode_payload(payload, &mut frame);
            self.receive(frame.into(), CAPACITY)
        }

        fn flag(&mut self, flag: Flag) -> Option<Flag> {
            self.receive(Bytes::copy_from_slice(&encode_flag(flag)), CAPACITY)
        }

        /// Returns the result of the next read: bytes, the kind of an error, or `None` if nothing
        /// has been received.
        fn next(&mut self) -> Option<Result<Vec<u8>, io::ErrorKind>> {
            let mut buffer = [0; 4];
            let read = self.read(&mut buffer)?;
            Some(read.map(|count| buffer[..count].to_vec()).map_err(|error| error.kind()))
        }

        fn close(&mut self) -> Option<Result<(), io::ErrorKind>> {
            self.finished().map(|result| result.map_err(|error| error.kind()))
        }
    }

    #[test]
    fn reads_bytes_in_order_across_frames() {
        let mut state = State::default();
        assert_eq!(state.next(), None);
        for payload in [&b"abc"[..], b"", b"defgh"] {
            assert_eq!(state.data(payload), None);
        }
        assert_eq!(state.next(), Some(Ok(b"abcd".to_vec())));
        assert_eq!(state.next(), Some(Ok(b"efgh".to_vec())));
        assert_eq!(state.next(), None);
        assert_eq!(state.unread_cost(), 0);
    }

    #[test]
    fn each_half_closes_independently() {
        let mut state = State::default();
        state.data(b"last");
        assert_eq!(state.flag(Flag::Fin), Some(Flag::FinAck));
        assert_eq!(state.next(), Some(Ok(b"last".to_vec())));
        assert_eq!(state.next(), Some(Ok(vec![])));
        assert!(state.writable().is_ok());

        assert_eq!(state.finish(), Some(Flag::Fin));
        assert_eq!(state.finish(), None);
        assert_eq!(state.writable().unwrap_err().kind(), io::ErrorKind::BrokenPipe);
        assert_eq!(state.close(), None);
        assert!(!state.is_done());
        state.flag(Flag::FinAck);
        assert_eq!(state.close(), Some(Ok(())));
        assert!(state.is_done());
        assert_eq!(state.abandon(), None);
    }

    #[test]
    fn a_reset_ends_both_halves_at_once() {
        let mut state = State::default();
        state.data(b"lost");
        assert_eq!(state.flag(Flag::Reset), None);
        assert_eq!(state.next(), Some(Err(io::ErrorKind::ConnectionReset)));
        assert_eq!(state.writable().unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        assert_eq!(state.close(), Some(Err(io::ErrorKind::ConnectionReset)));
        assert_eq!(state.finish(), None);
        assert_eq!(state.data(b"more"), None);
        assert!(state.is_done());
    }

    #[test]
    fn received_data_remains_readable_after_a_late_reset() {
        let mut state = State::default();
        state.data(b"all");
        state.flag(Flag::Fin);
        state.flag(Flag::Reset);
        assert_eq!(state.next(), Some(Ok(b"all".to_vec())));
        assert_eq!(state.next(), Some(Ok(vec![])));
        assert!(state.writable().is_err());
    }

    #[test]
    fn stop_sending_ends_writing_but_not_the_close_handshake() {
        let mut state = State::default();
        state.flag(Flag::StopSending);
        assert_eq!(state.writable().unwrap_err().kind(), io::ErrorKind::BrokenPipe);
        // The other side still expects a FIN.
        assert_eq!(state.finish(), Some(Flag::Fin));
        state.flag(Flag::FinAck);
        assert_eq!(state.close(), Some(Ok(())));
    }

    #[test]
    fn dropping_an_unclosed_stream_resets_it() {
        for stopped in [false, true] {
            let mut state = State::default();
            if stopped {
                state.flag(Flag::StopSending);
            }
            state.data(b"unread");
            assert_eq!(state.abandon(), Some(Flag::Reset));
            assert_eq!(state.unread_cost(), 0);
            assert!(state.is_done());
            assert_eq!(state.abandon(), None);
        }
    }

    #[test]
    fn a_closed_stream_completes_its_handshake_after_it_is_dropped() {
        let mut state = State::default();
        state.finish();
        assert_eq!(state.abandon(), Some(Flag::StopSending));
        assert_eq!(state.data(b"nobody reads this"), None);
        assert_eq!(state.unread_cost(), 0);
        assert!(!state.is_done());
        assert_eq!(state.flag(Flag::Fin), Some(Flag::FinAck));
        assert!(!state.is_done());
        state.flag(Flag::FinAck);
        assert!(state.is_done());
    }

    #[test]
    fn a_lost_channel_is_an_error_after_the_received_data() {
        let mut state = State::default();
        state.data(b"half");
        state.on_lost();
        assert_eq!(state.next(), Some(Ok(b"half".to_vec())));
        assert_eq!(state.next(), Some(Err(io::ErrorKind::ConnectionReset)));
        assert!(state.writable().is_err());
        assert_eq!(state.close(), Some(Err(io::ErrorKind::ConnectionReset)));
    }

    #[test]
    fn a_channel_may_close_after_both_sides_have_sent_a_fin() {
        let mut state = State::default();
        state.flag(Flag::Fin);
        state.finish();
        state.on_lost();
        assert_eq!(state.close(), Some(Ok(())));

        let mut unanswered = State::default();
        unanswered.finish();
        unanswered.on_lost();
        assert_eq!(unanswered.close(), Some(Err(io::ErrorKind::ConnectionReset)));
    }

    #[test]
    fn limits_the_unread_data_of_a_stream() {
        for payload in [&[0; PAYLOAD_BYTES_MAX][..], &[0]] {
            let mut state = State::default();
            let mut frames = 0;
            let reply = loop {
                frames += 1;
                if let Some(flag) = state.data(payload) {
                    break flag;
                }
            };
            assert_eq!(reply, Flag::Reset);
            assert_eq!(frames, UNREAD_BYTES_MAX / (payload.len() + UNREAD_BYTES_PER_FRAME) + 1);
            assert_eq!(state.unread_cost(), 0);
            assert_eq!(state.next(), Some(Err(io::ErrorKind::ConnectionAborted)));
        }
    }

    #[test]
    fn limits_the_unread_data_of_a_connection() {
        let mut state = State::default();
        let frame = |bytes: &[u8]| {
            let mut frame = Vec::new();
            encode_payload(bytes, &mut frame);
            Bytes::from(frame)
        };
        assert_eq!(state.receive(frame(&[0; 100]), 1_000), None);
        assert_eq!(state.receive(frame(&[0; 100]), 100), Some(Flag::Reset));
    }

    #[test]
    fn resets_the_stream_after_an_invalid_frame() {
        let mut state = State::default();
        assert_eq!(
            state.receive(Bytes::from_static(&[0xff; 10]), CAPACITY),
            Some(Flag::Reset)
        );
        assert_eq!(state.next(), Some(Err(io::ErrorKind::InvalidData)));
    }

    proptest! {
        /// For all sequences of messages, the unread data is counted correctly, and a stream that
        /// has ended stays ended.
        #[test]
        fn random_messages_cause_no_panic(
            messages in proptest::collection::vec(
                prop_oneof![
                    proptest::collection::vec(any::<u8>(), 0..20),
                    (0u8..6).prop_map(|flag| vec![2, 8, flag]),
                    proptest::collection::vec(any::<u8>(), 0..9).prop_map(|payload| {
                        let mut frame = Vec::new();
                        encode_payload(&payload, &mut frame);
                        frame
                    }),
                ],
                0..40,
            ),
            reads in 0usize..40,
        ) {
            let mut state = State::default();
            for (index, message) in messages.into_iter().enumerate() {
                let was_done = state.is_done();
                state.receive(message.into(), CAPACITY);
                prop_assert!(state.is_done() || !was_done);
                if index < reads {
                    state.read(&mut [0; 3]);
                }
            }
            while let Some(Ok(1..)) = state.read(&mut [0; 64]) {}
            prop_assert_eq!(state.unread_cost(), 0);
        }
    }

    #[test]
    fn unread_data_does_not_hold_its_message() {
        let mut frame = Vec::new();
        encode_payload(&[7], &mut frame);
        frame.resize(1_000, 0);
        let (mut state, message) = (State::default(), Bytes::from(frame));
        assert_eq!(state.receive(message.clone(), CAPACITY), None);
        assert!(message.is_unique());
    }
}
