//! The sender's descent to a vector that it cannot derive from the HELLO.
//!
//! PROTOCOL.md, section 3, describes when this is needed (The vector of a HELLO) and how it works
//! (Descents).

use alloc::{sync::Arc, vec::Vec};

use super::{
    SessionError,
    descent::{Next, Requester},
    trie::{Trie, author_of},
};
use crate::{
    causality::VersionVector,
    id::StoreId,
    limits::AUTHORS_MAX,
    wire::{Frame, NodeReader, Tag, with_more_flag},
};

/// Finds a peer's vector by its differences from the local one.
#[derive(Clone, Debug)]
pub struct VectorDescent {
    tag: Tag,
    ours: Arc<VersionVector>,
    requester: Requester<u64>,
}

impl VectorDescent {
    /// Begins a descent and returns the ASK frame that requests the root. `tag` is that of the
    /// HELLO, and `salt` must be random.
    pub fn new(tag: Tag, store: StoreId, salt: u64, ours: Arc<VersionVector>) -> (Self, Vec<u8>) {
        let requester = Requester::new(Trie::of_vector(salt, &ours), true, 2 * AUTHORS_MAX);
        (Self { tag, ours, requester }, Frame::Ask { tag, store, salt }.encode())
    }

    /// Returns the tag of the HELLO whose vector is requested.
    pub fn tag(&self) -> Tag {
        self.tag
    }

    /// Processes nodes and appends the next requests to `replies`. Returns the peer's vector when
    /// it is complete.
    ///
    /// # Errors
    /// If the nodes are malformed or were not requested.
    pub fn receive(
        &mut self,
        nodes: &[u8],
        more: bool,
        replies: &mut Vec<Vec<u8>>,
    ) -> Result<Option<VersionVector>, SessionError> {
        let mut nodes = NodeReader::new(nodes);
        match self.requester.on_nodes(&mut nodes, more, Frame::PAYLOAD_BYTES_MAX)? {
            Next::Await => Ok(None),
            Next::Choose(payloads) => {
                let tag = self.tag;
                let frame = |(more, choices)| Frame::Choose { tag, more, choices }.encode();
                replies.extend(with_more_flag(&payloads).map(frame));
                Ok(None)
            }
            Next::Done => {
                let mut vector = (*self.ours).clone();
                for (key, count) in self.requester.take_differences() {
                    vector.set(author_of(key), count.unwrap_or(0));
                }
                Ok(Some(vector))
            }
        }
    }
}
