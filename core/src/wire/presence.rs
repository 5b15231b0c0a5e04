//! The encoding of presences, in PRESENT frames and in gossip.
//!
//! ```text
//! presence = id (8), host (8), varint clock, varint age in ms,
//!            then 0 if the tab has left, else varint 1 + length, bytes
//! ```

use alloc::vec::Vec;

use super::{
    WireError,
    bytes::{Reader, Writer},
};
use crate::{
    causality::Value,
    id::{MemberId, PresenceHost, PresenceId},
};

/// The longest value of a presence, in bytes: enough for a name, a colour, a cursor and a
/// selection.
pub const PRESENCE_BYTES_MAX: usize = 4 * 1024;

/// The most bytes of one encoded presence: two ids, three numbers and the value.
const ENCODED_BYTES_MAX: usize = 2 * size_of::<u64>() + 3 * 10 + PRESENCE_BYTES_MAX;

/// The presence of one tab, as its host publishes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Presence {
    /// The random id of the tab.
    pub id: PresenceId,
    /// The member whose tab it is. It is not encoded: the signature or the link that has brought
    /// the presence tells it.
    pub by: MemberId,
    /// The replica that publishes for the tab.
    pub host: PresenceHost,
    /// The version of this presence. Of two with the same id, the one with the greater clock is
    /// valid.
    pub clock: u64,
    /// How long ago the host published it, in milliseconds.
    pub age: u64,
    /// The published data. `None` if the tab has left.
    pub value: Option<Value>,
}

impl Presence {
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        Ok(Self {
            id: PresenceId(reader.array().map(u64::from_le_bytes)?),
            by: MemberId::default(),
            host: PresenceHost(reader.array().map(u64::from_le_bytes)?),
            clock: reader.varint()?,
            age: reader.varint()?,
            value: match reader.length("presence", 1 + PRESENCE_BYTES_MAX)? {
                0 => None,
                length => Some(Value::from(reader.take(length - 1)?)),
            },
        })
    }

    /// Appends the presence to a payload.
    fn write(&self, out: &mut Vec<u8>) {
        out.put(&self.id.0.to_le_bytes());
        out.put(&self.host.0.to_le_bytes());
        out.varint(self.clock);
        out.varint(self.age);
        match &self.value {
            None => out.varint(0),
            Some(value) => {
                out.varint(1 + value.len() as u64);
                out.put(value);
            }
        }
    }
}

/// Reads all presences of a payload.
pub(super) fn read_all(bytes: &[u8]) -> Result<Vec<Presence>, WireError> {
    let (mut reader, mut presences) = (Reader::new(bytes), Vec::new());
    while !reader.is_empty() {
        presences.push(Presence::read(&mut reader)?);
    }
    Ok(presences)
}

/// Encodes presences into as few payloads of up to `bytes_max` bytes as possible. A presence that
/// is longer gets a payload of its own.
pub(super) fn payloads(presences: impl IntoIterator<Item = Presence>, bytes_max: usize) -> Vec<Vec<u8>> {
    let mut payloads: Vec<Vec<u8>> = Vec::new();
    for presence in presences {
        match payloads.last_mut() {
            Some(last) if last.len() + ENCODED_BYTES_MAX <= bytes_max => presence.write(last),
            _ => {
                let mut next = Vec::new();
                presence.write(&mut next);
                payloads.push(next);
            }
        }
    }
    payloads
}
