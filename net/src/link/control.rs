//! The frames of a link itself, and the channel number in front of all frames. See section 6 of
//! core/PROTOCOL.md.

use gossipstore_core::{
    membership::Proof,
    wire::{
        bytes::{Reader, Writer as _},
        kind::{ACCEPT, CLOSE, OPEN, RECEIVED, RESUME},
    },
};

/// The number of a channel within its link.
pub(super) type ChannelId = u64;

/// The channel of the frames in this module.
pub(super) const CONTROL: ChannelId = 0;

/// The longest encoding of a [`ChannelId`], in bytes.
pub(super) const CHANNEL_BYTES_MAX: usize = 10;

/// Keeps the other frames in order. All but these are numbered, from 0 in each direction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Control {
    /// This many frames have arrived, over any connection.
    Received(u64),
    /// The next frame on this connection has this number.
    Resume(u64),
}

/// Begins or ends a channel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ChannelControl {
    Open(ChannelId, Proof),
    Accept(ChannelId, Proof),
    Close(ChannelId),
}

impl Control {
    pub(super) fn encode(self) -> Vec<u8> {
        let (kind, number) = match self {
            Self::Received(count) => (RECEIVED, count),
            Self::Resume(number) => (RESUME, number),
        };
        [&[CONTROL as u8, kind][..], &number.to_le_bytes()].concat()
    }

    /// Returns `None` for all other frames.
    pub(super) fn decode(frame: &[u8]) -> Option<Self> {
        let (kind, number) = frame.strip_prefix(&[CONTROL as u8])?.split_first()?;
        let number = u64::from_le_bytes(number.try_into().ok()?);
        match *kind {
            RECEIVED => Some(Self::Received(number)),
            RESUME => Some(Self::Resume(number)),
            _ => None,
        }
    }
}

impl ChannelControl {
    pub(super) fn encode(&self) -> Vec<u8> {
        let (kind, id, proof) = match self {
            Self::Open(id, proof) => (OPEN, id, &proof[..]),
            Self::Accept(id, proof) => (ACCEPT, id, &proof[..]),
            Self::Close(id) => (CLOSE, id, &[][..]),
        };
        [&[CONTROL as u8, kind][..], &with_channel(*id, proof)].concat()
    }

    /// Reads a frame of the channel [`CONTROL`], without that number.
    pub(super) fn decode(frame: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(frame);
        let (kind, id) = (reader.byte().ok()?, reader.varint().ok()?);
        match (kind, reader.rest()) {
            (OPEN, proof) => Some(Self::Open(id, proof.try_into().ok()?)),
            (ACCEPT, proof) => Some(Self::Accept(id, proof.try_into().ok()?)),
            (CLOSE, []) => Some(Self::Close(id)),
            _ => None,
        }
    }
}

/// Puts the number of its channel in front of a frame or a gossip message.
pub(super) fn with_channel(id: ChannelId, bytes: &[u8]) -> Vec<u8> {
    let mut prefixed = Vec::with_capacity(CHANNEL_BYTES_MAX + bytes.len());
    prefixed.varint(id);
    prefixed.put(bytes);
    prefixed
}

/// Reverses [`with_channel`].
pub(super) fn split_channel(mut bytes: Vec<u8>) -> Option<(ChannelId, Vec<u8>)> {
    let mut reader = Reader::new(&bytes);
    let id = reader.varint().ok()?;
    let prefix = bytes.len() - reader.rest().len();
    bytes.drain(..prefix);
    Some((id, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn has_the_bytes_of_the_specification() {
        for (control, kind) in [(Control::Received(258), 25), (Control::Resume(258), 26)] {
            let bytes = [0, kind, 2, 1, 0, 0, 0, 0, 0, 0];
            assert_eq!(control.encode(), bytes);
            assert_eq!(Control::decode(&bytes), Some(control));
            assert_eq!(Control::decode(&bytes[..9]), None);
        }
        for (control, kind, proof) in [
            (ChannelControl::Open(129, [7; 32]), 36, &[7; 32][..]),
            (ChannelControl::Accept(129, [7; 32]), 37, &[7; 32]),
            (ChannelControl::Close(129), 38, &[]),
        ] {
            let bytes = [&[0, kind, 0x81, 1], proof].concat();
            assert_eq!(control.encode(), bytes);
            assert_eq!(ChannelControl::decode(&bytes[1..]), Some(control));
            assert!((1..bytes.len()).all(|end| ChannelControl::decode(&bytes[1..end]).is_none()));
        }
    }
}
