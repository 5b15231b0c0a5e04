//! A recorded session, as packs and backups contain it.

use alloc::{sync::Arc, vec::Vec};

use super::{Delta, Incoming, SessionError, Source, Staged};
use crate::{
    causality::VersionVector,
    ordered::{OrderedMap, OrderedSet},
    wire::{DotSet, FRAME_BYTES_MAX, Frame, SampleRate, Tag, WireError, bytes::Reader},
};

/// The answer to a HELLO that nobody has sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recording {
    /// The vector of that HELLO.
    pub since: Arc<VersionVector>,
    /// The events that its HAVE names: those of the bundles before the session.
    pub bundled: DotSet,
    /// The frames of the answer, each with its length before it.
    pub frames: Vec<u8>,
}

impl Recording {
    /// Receives the answer. Returns `None` if it has no END, because it brings nothing.
    ///
    /// # Errors
    /// If the answer is invalid, or omits events that are neither applied nor staged.
    pub fn replay(self, staged: Staged, source: &impl Source) -> Result<Option<Delta>, SessionError> {
        // Missing events would count as deleted.
        let has_bundled = self.bundled.is_within(source.vector(), &staged.live);
        if !has_bundled || !source.vector().dominates(&self.since) {
            return Err(SessionError::NotStaged);
        }
        // The answer does not say which other staged events are dead, and sends values whole.
        let staged = match self.bundled.block_count() {
            0 => Staged {
                bytes_max: staged.bytes_max,
                ..Staged::default()
            },
            _ => Staged {
                live: self.bundled,
                partial_values: OrderedMap::new(),
                ..staged
            },
        };
        let staged = (staged, OrderedSet::new());
        let mut incoming = Incoming::new(
            Tag::RECORDED,
            (self.since, 0),
            staged,
            usize::MAX,
            SampleRate::default(),
        );
        let mut reader = Reader::new(&self.frames);
        while !reader.is_empty() {
            let frame = reader
                .length("frame", FRAME_BYTES_MAX)
                .and_then(|length| reader.take(length));
            let frame = Frame::parse(frame.map_err(WireError::from)?)?;
            if matches!(frame, Frame::Ask { .. } | Frame::Judge { .. }) {
                return Err(SessionError::Protocol("descent in a recorded session"));
            }
            if let Some(delta) = incoming.receive(frame, source, &mut Vec::new())? {
                return Ok(Some(delta));
            }
        }
        Ok(None)
    }
}
