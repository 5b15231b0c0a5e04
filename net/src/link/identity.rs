//! The frame IDENTITY, in which a member names its replica id (core/PROTOCOL.md, section 6).

use gossipstore_core::id::ReplicaId;

/// The first byte of the frame. The replica's frames begin with other numbers.
const IDENTITY_TAG: u8 = 27;

pub(crate) fn encode(replica: ReplicaId) -> Vec<u8> {
    [&[IDENTITY_TAG][..], &replica.0].concat()
}

/// Returns `None` for any other frame. The replica refuses one with this tag and a wrong length.
pub(crate) fn decode(frame: &[u8]) -> Option<ReplicaId> {
    frame.strip_prefix(&[IDENTITY_TAG])?.try_into().ok().map(ReplicaId)
}
