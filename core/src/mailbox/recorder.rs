//! Records a session into a pack.

use alloc::{sync::Arc, vec::Vec};

use super::{
    PackBytes,
    cipher::{PackCipher, PackWriter},
};
use crate::{
    budget::Budget,
    causality::{Value, ValueRef, VersionVector},
    id::Dot,
    mutation::Mutated,
    store::Store,
    sync::{AnswerOptions, Outgoing},
    wire::{Frame, LiveDots, SampleRate, Tag},
};

/// How many frames are recorded in one step.
const FRAMES_PER_STEP: usize = 16;

/// Records the answer to a HELLO that announced the vector of the pack's parent. Nobody reads the
/// answer now, so it contains everything that a receiver could ask for.
#[derive(Debug)]
pub struct Recorder {
    session: Outgoing,
    writer: PackWriter,
}

impl Recorder {
    pub(super) fn new(cipher: PackCipher, since: Arc<VersionVector>, store: &Store) -> Self {
        let options = AnswerOptions {
            // The receiver may have removed the event that names the key.
            full_keys: true,
            audit: false,
            event_bytes_max: Frame::PAYLOAD_BYTES_MAX,
            leaves_bytes_max: usize::MAX,
            salt: 0,
            sample_rate: SampleRate::default(),
            mutated: Mutated::default(),
        };
        let staged = (LiveDots::default(), LiveDots::default());
        let vector = Arc::new(store.vector().clone());
        Self {
            session: Outgoing::new(Tag::RECORDED, since, staged, vector, options),
            writer: PackWriter::new(cipher),
        }
    }

    /// Records some events. Returns the store's vector once the pack is complete. If it is not,
    /// read the values of [`Self::take_loads`] and continue.
    pub fn step(&mut self, store: &Store, budget: &mut Budget) -> Option<VersionVector> {
        let mut frames = Vec::new();
        let is_complete = self.session.fill(store, &mut frames, FRAMES_PER_STEP, budget);
        self.session.queue_all_offered(&mut frames);
        frames.iter().for_each(|frame| self.writer.push_frame(frame));
        is_complete.then(|| {
            self.writer.finish();
            store.vector().clone()
        })
    }

    /// Takes the encrypted bytes that were recorded since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        self.writer.take()
    }

    /// Returns the number of bytes that [`Self::take`] would return.
    pub fn buffered_bytes(&self) -> usize {
        self.writer.len()
    }

    /// Returns the length and the hash of all that is recorded.
    pub(super) fn bytes(&self) -> PackBytes {
        self.writer.bytes()
    }

    /// Returns the values that must be read before the next step.
    pub fn take_loads(&mut self) -> Vec<ValueRef> {
        self.session.take_loads()
    }

    /// Takes values that were read. `None` marks a lost value.
    pub fn supply(&mut self, values: Vec<(Dot, Option<Value>)>) {
        self.session.supply(values);
    }
}
