//! The frames by which a link keeps the others in order. See section 6 of core/PROTOCOL.md.

const RECEIVED: u8 = 25;
const RESUME: u8 = 26;

/// A frame for the link itself. All other frames are numbered, from 0 in each direction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Control {
    /// This many frames have arrived, over any connection.
    Received(u64),
    /// The next frame on this connection has this number.
    Resume(u64),
}

impl Control {
    pub(super) fn encode(self) -> Vec<u8> {
        let (kind, number) = match self {
            Self::Received(count) => (RECEIVED, count),
            Self::Resume(number) => (RESUME, number),
        };
        [&[kind][..], &number.to_le_bytes()].concat()
    }

    /// Returns `None` for all other frames.
    pub(super) fn decode(frame: &[u8]) -> Option<Self> {
        let (kind, number) = frame.split_first()?;
        let number = u64::from_le_bytes(number.try_into().ok()?);
        match *kind {
            RECEIVED => Some(Self::Received(number)),
            RESUME => Some(Self::Resume(number)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn has_the_bytes_of_the_specification() {
        for (control, kind) in [(Control::Received(258), 25), (Control::Resume(258), 26)] {
            let bytes = [kind, 2, 1, 0, 0, 0, 0, 0, 0];
            assert_eq!(control.encode(), bytes);
            assert_eq!(Control::decode(&bytes), Some(control));
            assert_eq!(Control::decode(&bytes[..8]), None);
        }
    }
}
