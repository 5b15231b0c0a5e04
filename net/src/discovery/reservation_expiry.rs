//! Makes a relay's reservation last for a duration instead of until a date.
//!
//! A relay states when a reservation expires, in seconds since 1970 by its own clock (circuit relay
//! v2, `Reservation.expire`). libp2p's client compares that with this device's clock. If the two
//! clocks differ by more than the reservation lasts, the client refuses the reservation, and no
//! setting changes that. So the relay's answer is rewritten on its way to the client: the date is
//! converted to this device's clock. The original date also shows the relay's time.
//! The same answer lists the relay's further services.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::{AsyncRead, AsyncWrite, FutureExt as _};
use futures_timer::Delay;
use gossipstore_core::time::Timestamp;
use libp2p::{
    PeerId,
    core::muxing::{StreamMuxer, StreamMuxerBox, StreamMuxerEvent, SubstreamBox},
};
use prost::Message as _;
use web_time::Instant;

use crate::{runtime::environment::Environment, status::Services, transport::known_relays::KnownRelays};

/// For how many seconds relays grant a reservation (PROTOCOL.md, section 6). The client renews it
/// after three quarters of that time.
const LIFETIME_SECS: u64 = 60 * 60;

/// A relay of another vendor may grant less time. A shorter remaining time by this device's clock
/// is therefore accepted if it is at least this many seconds.
const LIFETIME_SECS_MIN: u64 = 2 * 60;

/// The latest time that a relay's clock can show, in seconds since 1970: the end of the year 9999.
/// JavaScript represents every difference to it exactly.
const RELAY_TIME_SECS_MAX: u64 = 253_402_300_799;

/// The first bytes on a stream whose other end agrees to the reservation protocol
/// (multistream-select 1.0).
const NEGOTIATION: &[u8] = b"\x13/multistream/1.0.0\n\x20/libp2p/circuit/relay/0.2.0/hop\n";

/// The length of the first line of [`NEGOTIATION`]. libp2p also accepts the second line alone.
const HEADER_BYTES: usize = 20;

/// The longest answer in bytes. libp2p's client reads no longer ones.
const ANSWER_BYTES_MAX: usize = 4 * 1024;

/// How long a closing connection may send its last data. A dead one would wait for minutes.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// A connection on which the answers to reservation requests are rewritten. It closes in time.
pub(crate) struct Connection {
    inner: StreamMuxerBox,
    peer: PeerId,
    relays: KnownRelays,
    closing: Option<Delay>,
}

impl Connection {
    pub(crate) fn new(inner: StreamMuxerBox, peer: PeerId, relays: KnownRelays) -> Self {
        Self {
            inner,
            peer,
            relays,
            closing: None,
        }
    }
}

impl StreamMuxer for Connection {
    type Substream = Stream;
    type Error = io::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<Stream>> {
        // The other end sends the requests on these streams, so they carry no answers for this
        // node.
        let state = State::Passing;
        Pin::new(&mut self.inner)
            .poll_inbound(cx)
            .map_ok(|inner| Stream { inner, state })
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<Stream>> {
        let inner = ready!(Pin::new(&mut self.inner).poll_outbound(cx))?;
        let relays = self.relays.clone();
        let state = State::Negotiating {
            matched: 0,
            relay: (self.peer, relays),
        };
        Poll::Ready(Ok(Stream { inner, state }))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.inner).poll_close(cx) {
            Poll::Pending => self
                .closing
                .get_or_insert_with(|| Delay::new(CLOSE_TIMEOUT))
                .poll_unpin(cx)
                .map(Ok),
            closed => closed,
        }
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        Pin::new(&mut self.inner).poll(cx)
    }
}

/// A stream of such a connection.
pub(crate) struct Stream<S = SubstreamBox> {
    inner: S,
    state: State,
}

/// The relay that answers, and the place to store its time.
type Relay = (PeerId, KnownRelays);

enum State {
    /// The first `matched` bytes of [`NEGOTIATION`] have arrived, and nothing else.
    Negotiating { matched: usize, relay: Relay },
    /// The answer is being received.
    Answering { bytes: Vec<u8>, relay: Relay },
    /// The client is reading the rewritten answer.
    Answered { bytes: Vec<u8>, read: usize },
    /// All further bytes, and streams of other protocols, are passed on unchanged.
    Passing,
}

impl<S: AsyncRead + Unpin> AsyncRead for Stream<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let Self { inner, state } = self.get_mut();
        loop {
            match state {
                State::Passing => return Pin::new(inner).poll_read(cx, buffer),
                State::Negotiating { matched, relay } => {
                    // Read no byte of the answer yet, so that all of it ends up in one buffer.
                    let most = buffer
                        .len()
                        .min(if *matched == 0 { 1 } else { NEGOTIATION.len() - *matched });
                    let count = ready!(Pin::new(inner).poll_read(cx, &mut buffer[..most]))?;
                    if *matched == 0 && buffer[..count] == [NEGOTIATION[HEADER_BYTES]] {
                        *matched = HEADER_BYTES;
                    }
                    let expected = &NEGOTIATION[*matched..];
                    if buffer[..count] != expected[..count] || count == 0 {
                        *state = State::Passing;
                    } else if count == expected.len() {
                        let (bytes, relay) = (Vec::new(), relay.clone());
                        *state = State::Answering { bytes, relay };
                    } else {
                        *matched += count;
                    }
                    return Poll::Ready(Ok(count));
                }
                State::Answering { bytes, relay } => {
                    let before = bytes.len();
                    let missing = missing(bytes);
                    bytes.resize(before + missing, 0);
                    let read = Pin::new(&mut *inner).poll_read(cx, &mut bytes[before..]);
                    bytes.truncate(before + if let Poll::Ready(Ok(count)) = read { count } else { 0 });
                    // The answer is complete, too long or cut off. Only a valid reservation is
                    // rewritten.
                    if missing == 0 || ready!(read)? == 0 {
                        let bytes = rewritten(bytes, relay).unwrap_or_else(|| std::mem::take(bytes));
                        *state = State::Answered { bytes, read: 0 };
                    }
                }
                State::Answered { bytes, read } => {
                    let count = io::Read::read(&mut &bytes[*read..], buffer)?;
                    *read += count;
                    if *read == bytes.len() {
                        *state = State::Passing;
                    }
                    if count > 0 || buffer.is_empty() {
                        return Poll::Ready(Ok(count));
                    }
                }
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Stream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

/// Returns how many more bytes a message needs, as far as known. Also 0 for a message that is too
/// long.
fn missing(bytes: &[u8]) -> usize {
    let Some(end) = bytes.iter().position(|byte| byte & 0x80 == 0) else {
        return usize::from(bytes.len() < prost::length_delimiter_len(ANSWER_BYTES_MAX));
    };
    match prost::decode_length_delimiter(bytes) {
        Ok(length) if length <= ANSWER_BYTES_MAX => (end + 1 + length).saturating_sub(bytes.len()),
        _ => 0,
    }
}

/// Returns the answer with its date converted to this device's clock. `None` if it is not a
/// reservation.
fn rewritten(bytes: &[u8], (peer, relays): &Relay) -> Option<Vec<u8>> {
    let mut answer = Answer::decode_length_delimited(bytes).ok()?;
    let reservation = answer.reservation.as_mut()?;
    let expire = reservation.expire?;
    // The relay's time now is the date of expiry minus the usual duration.
    let time = Timestamp(expire.saturating_sub(LIFETIME_SECS).min(RELAY_TIME_SECS_MAX) * 1_000);
    relays.set_time(peer, time, Instant::now());
    let extensions = Extensions::decode_length_delimited(bytes).unwrap_or_default();
    relays.set_services(peer, extensions.services.unwrap_or_default());
    let now = Environment::default().wall_time().0 / 1_000;
    let left = expire.saturating_sub(now);
    let lifetime = if (LIFETIME_SECS_MIN..LIFETIME_SECS).contains(&left) {
        left
    } else {
        LIFETIME_SECS
    };
    reservation.expire = Some(now + lifetime);
    Some(answer.encode_length_delimited_to_vec())
}

/// `HopMessage` of circuit relay v2. The fields that are not needed here are kept as they are.
#[derive(Clone, PartialEq, prost::Message)]
struct Answer {
    #[prost(int32, optional, tag = "1")]
    kind: Option<i32>,
    #[prost(bytes = "vec", optional, tag = "2")]
    peer: Option<Vec<u8>>,
    #[prost(message, optional, tag = "3")]
    reservation: Option<Reservation>,
    #[prost(bytes = "vec", optional, tag = "4")]
    limit: Option<Vec<u8>>,
    #[prost(int32, optional, tag = "5")]
    status: Option<i32>,
}

/// Our own field of `HopMessage`. It is decoded separately: libp2p skips it, so a malformed one
/// must not keep the date from being rewritten.
#[derive(Clone, PartialEq, prost::Message)]
struct Extensions {
    #[prost(message, optional, tag = "1000")]
    services: Option<Services>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Reservation {
    #[prost(uint64, optional, tag = "1")]
    expire: Option<u64>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    addresses: Vec<Vec<u8>>,
    #[prost(bytes = "vec", optional, tag = "3")]
    voucher: Option<Vec<u8>>,
}

#[cfg(test)]
mod tests {
    use futures::{AsyncReadExt as _, executor::block_on, io::Cursor};

    use super::*;

    const DAY: u64 = 24 * 60 * 60;

    /// Returns the bytes that a client reads if a relay sends `input` and the client reads
    /// `chunk_bytes` bytes at a time, and the time at the relay after that.
    fn read(input: &[u8], chunk_bytes: usize) -> (Vec<u8>, Option<Timestamp>) {
        let peer = PeerId::random();
        let relays = KnownRelays::of(peer);
        let relay = (peer, relays.clone());
        let state = State::Negotiating { matched: 0, relay };
        let inner = Cursor::new(input.to_vec());
        let mut stream = Stream { inner, state };
        let (mut all, mut some) = (Vec::new(), vec![0; chunk_bytes]);
        loop {
            match block_on(stream.read(&mut some)).unwrap() {
                0 => break,
                count => all.extend_from_slice(&some[..count]),
            }
        }
        (all, relays.time(&peer, Instant::now()))
    }

    fn answer(expire: Option<u64>) -> Answer {
        Answer {
            kind: Some(2),
            reservation: expire.map(|expire| Reservation {
                expire: Some(expire),
                addresses: vec![vec![4, 127, 0, 0, 1]; 40],
                voucher: Some(vec![7; 100]),
            }),
            limit: Some(vec![8, 60]),
            status: Some(100),
            ..Answer::default()
        }
    }

    fn encode(answer: &Answer) -> Vec<u8> {
        [NEGOTIATION, &answer.encode_length_delimited_to_vec(), b"trailing bytes"].concat()
    }

    #[test]
    fn a_relays_time_stays_a_number_that_javascript_represents_exactly() {
        for expire in [1 << 53, u64::MAX] {
            let (_, time) = read(&encode(&answer(Some(expire))), 64);
            assert!(time.is_some_and(|time| time.0 < 1 << 53));
        }
    }

    #[test]
    fn a_reservation_lasts_an_hour_whatever_the_relays_clock_shows() {
        let now = Environment::default().wall_time().0 / 1_000;
        for (clock, chunk_bytes) in [
            (now, 1),
            (now + 2 * 3_600, 7),
            (now - 3 * DAY, 4_096),
            (now + 400 * DAY, 64),
            (5, 64),
        ] {
            let (bytes, time) = read(&encode(&answer(Some(clock + LIFETIME_SECS))), chunk_bytes);
            let rest = bytes.strip_prefix(NEGOTIATION).expect("the first bytes are unchanged");
            let mut seen = Answer::decode_length_delimited(rest).unwrap();
            let expire = seen
                .reservation
                .as_mut()
                .and_then(|reservation| reservation.expire.as_mut());
            let expire = std::mem::replace(expire.unwrap(), clock + LIFETIME_SECS);
            assert!(
                (now + LIFETIME_SECS - 1..now + LIFETIME_SECS + 60).contains(&expire),
                "{clock}: {expire}"
            );
            assert_eq!(
                seen,
                answer(Some(clock + LIFETIME_SECS)),
                "all other fields are unchanged"
            );
            assert!(bytes.ends_with(b"trailing bytes"));
            assert_eq!(time.map(|time| time.0 / 1_000), Some(clock));
        }
    }

    #[test]
    fn accepts_a_shorter_reservation() {
        let now = Environment::default().wall_time().0 / 1_000;
        let (bytes, _) = read(&encode(&answer(Some(now + 600))), 64);
        let seen = Answer::decode_length_delimited(&bytes[NEGOTIATION.len()..]).unwrap();
        assert!(seen.reservation.unwrap().expire.unwrap() <= now + 660);
    }

    #[test]
    fn bounds_the_date_in_every_form_that_libp2p_accepts() {
        let message = answer(Some(u64::MAX)).encode_to_vec();
        // Field 1000 as a number instead of a message.
        let malformed_services = &[0xc0, 0x3e, 1][..];
        for (prefix, suffix) in [
            (&NEGOTIATION[HEADER_BYTES..], &[][..]),
            (NEGOTIATION, malformed_services),
        ] {
            let mut input = prefix.to_vec();
            prost::encode_length_delimiter(message.len() + suffix.len(), &mut input).unwrap();
            input.extend(message.iter().chain(suffix));
            for buffer_size in [1, 4_096] {
                let (output, _) = read(&input, buffer_size);
                let rewritten = Answer::decode_length_delimited(&output[prefix.len()..]).unwrap();
                let expire = rewritten.reservation.unwrap().expire.unwrap();
                assert!(
                    expire <= Environment::default().wall_time().0 / 1_000 + LIFETIME_SECS,
                    "{expire}"
                );
            }
        }
    }

    #[test]
    fn passes_everything_else_unchanged() {
        let long = [NEGOTIATION, &[0xff; 9_000][..]].concat();
        let too_long = [NEGOTIATION, &[0xff, 0x7f][..], &[0; 20_000]].concat();
        for bytes in [
            encode(&answer(None)),
            encode(&answer(Some(0)))[..NEGOTIATION.len() + 20].to_vec(),
            NEGOTIATION.to_vec(),
            NEGOTIATION[..30].to_vec(),
            [&NEGOTIATION[..30], b"another"].concat(),
            b"\x13/multistream/1.0.0\n\x03na\n".to_vec(),
            long,
            too_long,
            Vec::new(),
        ] {
            for chunk_bytes in [1, 50, 4_096] {
                assert_eq!(read(&bytes, chunk_bytes), (bytes.clone(), None));
            }
        }
    }
}
