//! Framing: how the bytes and flags of a stream are encoded as messages of a data channel.
//!
//! A data channel can only close in both directions at once, and may then lose data in transit.
//! Each message therefore contains a frame: protobuf with a length prefix, which carries bytes, a
//! flag, or both. The flags provide half-close and reset (libp2p specification `webrtc/README.md`,
//! section "Multiplexing").

use bytes::{Buf as _, Bytes, BytesMut};
use prost::Message as _;

/// Maximum size of a frame in bytes, including its length prefix. The specification allows this
/// size, and every browser accepts it.
pub(crate) const FRAME_BYTES_MAX: usize = 16 * 1024;

/// Size of everything before the payload: 2 bytes for the length of the frame, 1 for the tag, 2 for
/// the length of the payload.
const HEAD_BYTES_MAX: usize = 5;

/// Maximum payload of a frame, in bytes.
pub(crate) const PAYLOAD_BYTES_MAX: usize = FRAME_BYTES_MAX - HEAD_BYTES_MAX;

/// The protobuf tags of the two fields. Flag is field 1, a varint. Message is field 2, bytes.
const TAG_FLAG: u8 = 1 << 3;
const TAG_MESSAGE: u8 = 2 << 3 | 2;

/// The flag of a frame.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum Flag {
    /// The sender sends no more bytes.
    Fin = 0,
    /// The sender reads no more bytes.
    StopSending = 1,
    /// The sender aborts the stream.
    Reset = 2,
    /// The sender has received a FIN, and therefore all bytes.
    FinAck = 3,
}

/// One frame.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Frame {
    #[prost(enumeration = "Flag", optional, tag = "1")]
    flag: Option<i32>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    message: Option<Bytes>,
}

/// The error for data that is not a valid frame.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Malformed;

/// Encodes a frame with this payload of at most [`PAYLOAD_BYTES_MAX`] bytes. Replaces the content
/// of `frame`.
pub(crate) fn encode_payload(payload: &[u8], frame: &mut Vec<u8>) {
    debug_assert!(
        payload.len() <= PAYLOAD_BYTES_MAX,
        "the caller must split longer payloads"
    );
    let mut length = unsigned_varint::encode::usize_buffer();
    let length = unsigned_varint::encode::usize(payload.len(), &mut length);
    let mut body = unsigned_varint::encode::usize_buffer();
    let body = unsigned_varint::encode::usize(1 + length.len() + payload.len(), &mut body);
    frame.clear();
    frame.extend_from_slice(body);
    frame.push(TAG_MESSAGE);
    frame.extend_from_slice(length);
    frame.extend_from_slice(payload);
}

/// Encodes a frame with this flag and no payload.
pub(crate) fn encode_flag(flag: Flag) -> [u8; 3] {
    [2, TAG_FLAG, flag as u8]
}

/// Decodes the messages of a channel into frames. Usually a message is one frame. But a frame may
/// extend over several messages, and a message may contain several frames.
#[derive(Default)]
pub(crate) struct Decoder {
    message_rest: Bytes,
    /// The beginning of an incomplete frame. At most one of the two buffers contains data.
    partial: BytesMut,
}

impl Decoder {
    pub(crate) fn push(&mut self, message: Bytes) {
        debug_assert!(
            self.message_rest.is_empty(),
            "all frames must be read before the next message"
        );
        if self.partial.is_empty() {
            self.message_rest = message;
        } else {
            self.partial.extend_from_slice(&message);
        }
    }

    /// Returns the next complete frame, or `None` if more data is needed.
    pub(crate) fn next(&mut self) -> Result<Option<Frame>, Malformed> {
        let buffered = if self.partial.is_empty() {
            &self.message_rest[..]
        } else {
            &self.partial[..]
        };
        let Some((head, body)) = frame_lengths(buffered)? else {
            // Keep the incomplete frame in a buffer that can grow.
            self.partial.extend_from_slice(&std::mem::take(&mut self.message_rest));
            return Ok(None);
        };
        let mut frame = if self.partial.is_empty() {
            self.message_rest.split_to(head + body)
        } else {
            self.partial.split_to(head + body).freeze()
        };
        frame.advance(head);
        Frame::decode(frame).map(Some).map_err(|_| Malformed)
    }
}

/// Returns the size of the length prefix and of the frame behind it. Returns `None` if the frame is
/// incomplete. A frame that is too long is rejected before the rest of it arrives.
fn frame_lengths(buffered: &[u8]) -> Result<Option<(usize, usize)>, Malformed> {
    let (body, rest) = match unsigned_varint::decode::usize(buffered) {
        Ok(decoded) => decoded,
        Err(unsigned_varint::decode::Error::Insufficient) => return Ok(None),
        Err(_) => return Err(Malformed),
    };
    let head = buffered.len() - rest.len();
    if body > FRAME_BYTES_MAX - head {
        return Err(Malformed);
    }
    Ok((rest.len() >= body).then_some((head, body)))
}

impl Frame {
    /// Returns the flag. An unknown flag counts as none, as is usual in protobuf.
    pub(crate) fn known_flag(&self) -> Option<Flag> {
        self.flag.and_then(|flag| Flag::try_from(flag).ok())
    }

    pub(crate) fn into_payload(self) -> Bytes {
        self.message.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Decoded = Vec<(Vec<u8>, Option<Flag>)>;

    /// Returns the frames in these messages, as payload and flag.
    fn decoded<'a>(messages: impl IntoIterator<Item = &'a [u8]>) -> Result<Decoded, Malformed> {
        let mut decoder = Decoder::default();
        let mut frames = Vec::new();
        for message in messages {
            decoder.push(Bytes::copy_from_slice(message));
            while let Some(frame) = decoder.next()? {
                let flag = frame.known_flag();
                frames.push((frame.into_payload().to_vec(), flag));
            }
        }
        Ok(frames)
    }

    fn encoded(payload: &[u8]) -> Vec<u8> {
        let mut frame = Vec::new();
        encode_payload(payload, &mut frame);
        frame
    }

    #[test]
    fn encodes_frames_as_specified() {
        assert_eq!(encoded(b"abc"), b"\x05\x12\x03abc");
        assert_eq!(encode_flag(Flag::Fin), [2, 8, 0]);
        assert_eq!(encode_flag(Flag::FinAck), [2, 8, 3]);
        let both = b"\x07\x08\x00\x12\x03abc";
        assert_eq!(decoded([&both[..]]), Ok(vec![(b"abc".to_vec(), Some(Flag::Fin))]));
    }

    #[test]
    fn the_longest_payload_fills_the_largest_frame() {
        let longest = encoded(&[7; PAYLOAD_BYTES_MAX]);
        assert_eq!(longest.len(), FRAME_BYTES_MAX);
        assert_eq!(decoded([&longest[..]]), Ok(vec![(vec![7; PAYLOAD_BYTES_MAX], None)]));
    }

    #[test]
    fn rejects_a_too_long_frame_by_its_length_prefix() {
        assert_eq!(decoded([&[0xff, 0x7f][..]]), Err(Malformed));
        assert_eq!(decoded([&[0xff; 10][..]]), Err(Malformed));
    }

    #[test]
    fn rejects_invalid_protobuf() {
        // First a field of 5 bytes in a message of 2 bytes, then an unknown wire type.
        assert_eq!(decoded([&[2, 0x12, 5][..]]), Err(Malformed));
        assert_eq!(decoded([&[1, 0x0f][..]]), Err(Malformed));
    }

    #[test]
    fn ignores_unknown_flags_and_fields() {
        assert_eq!(decoded([&[2, 8, 9][..]]), Ok(vec![(vec![], None)]));
        assert_eq!(decoded([&[2, 0x18, 1][..]]), Ok(vec![(vec![], None)]));
        assert_eq!(decoded([&[0][..]]), Ok(vec![(vec![], None)]));
    }

    proptest! {
        #[test]
        fn decodes_frames_that_are_split_at_any_position(
            payloads in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..300), 0..8),
            cuts in proptest::collection::vec(1usize..400, 1..20),
        ) {
            let mut bytes = payloads.iter().flat_map(|payload| encoded(payload)).collect::<Vec<_>>();
            bytes.extend(encode_flag(Flag::Fin));
            let mut messages = Vec::new();
            let mut rest = &bytes[..];
            for cut in cuts.iter().cycle() {
                let (message, tail) = rest.split_at((*cut).min(rest.len()));
                messages.push(message);
                rest = tail;
                if rest.is_empty() {
                    break;
                }
            }
            let mut expected = payloads.into_iter().map(|payload| (payload, None)).collect::<Vec<_>>();
            expected.push((vec![], Some(Flag::Fin)));
            prop_assert_eq!(decoded(messages), Ok(expected));
        }

        #[test]
        fn random_bytes_cause_no_panic(
            messages in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..40), 0..8),
        ) {
            let _ = decoded(messages.iter().map(Vec::as_slice));
        }
    }
}
