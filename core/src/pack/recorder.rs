//! Records a pack from a store, which may change between two steps.

use alloc::{boxed::Box, sync::Arc, vec::Vec};
use core::mem;

use super::{
    PackCipher, PackRoot,
    bundler::Bundler,
    compression::compress,
    index::{CHUNK_BYTES_MAX, Contents, Index, IndexEntry, SESSIONS_MAX, shorten},
};
use crate::{
    budget::Budget,
    causality::{Value, ValueRef, VersionVector},
    id::Dot,
    replica::StoreAt,
    store::{Store, SyncPoint},
    sync::{AnswerOptions, Outgoing, Source},
    wire::{DotSet, Frame, LiveDots, SampleRate, Tag, bytes::Writer as _},
};

/// How many frames are recorded in one step.
const FRAMES_PER_STEP: usize = 4;

/// A pack that is at least as long as this many bundles writes its starting vector into its index.
/// A shorter pack starts at its parent's vector. If a merge replaces the parent during the upload,
/// the long pack can take another parent that covers this vector, and need not be recorded again.
const SELF_CONTAINED_BUNDLES_MIN: usize = 2;

/// Records the events beyond a vector.
#[derive(Debug)]
pub struct Recorder {
    cipher: Option<PackCipher>,
    since: Arc<VersionVector>,
    bundle_bytes: usize,
    /// How many more segments may end at a sync point.
    sync_points_left: usize,
    segment: Segment,
    index: Index,
    /// The bytes that were not taken yet.
    buffer: Vec<u8>,
    length: u64,
    text_length: u64,
}

/// The description of a complete pack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recorded {
    /// The store's vector at the end.
    pub vector: VersionVector,
    /// Its lengths and its hash.
    pub root: PackRoot,
    /// Its length before compression, in bytes.
    pub text_length: u64,
    /// Whether it can be read after any pack that has the events that it builds on.
    pub is_self_contained: bool,
}

#[derive(Debug)]
struct Segment {
    since: Arc<VersionVector>,
    sync_point: Option<SyncPoint>,
    /// The events in its bundles.
    bundled: DotSet,
    /// How far the events of each author were searched for live ones to put into bundles.
    bundled_upto: Arc<VersionVector>,
    /// If the session grows beyond this length and there are events beyond `bundled_upto`, the
    /// session is discarded, these events go into bundles, and the session begins again. The limit
    /// doubles each time. Otherwise steady writes to the store could repeat this without end.
    session_bytes_max: usize,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    Bundles(Box<Bundler>),
    /// With its frames so far.
    Session(Box<Outgoing>, Vec<u8>),
}

impl Recorder {
    /// Begins a pack. One without a cipher is a backup, which becomes visible as a whole.
    pub(crate) fn new(
        cipher: Option<PackCipher>,
        since: Arc<VersionVector>,
        store: &Store,
        bundle_bytes: usize,
    ) -> Self {
        let sync_point = cipher.as_ref().and_then(|_| store.next_sync_point(&since, 0));
        Self {
            // The last segment ends at the present state.
            sync_points_left: if cipher.is_some() { SESSIONS_MAX - 1 } else { 0 },
            cipher,
            segment: Segment::new(Arc::clone(&since), sync_point, store, bundle_bytes),
            since,
            bundle_bytes,
            index: Index::default(),
            buffer: Vec::new(),
            length: 0,
            text_length: 0,
        }
    }

    /// Records up to one chunk. Until the pack is complete, read the values of [`Self::take_loads`]
    /// and continue.
    pub fn step(&mut self, store: &Store, budget: &mut Budget) -> Option<Recorded> {
        if self.sync_points_left > 0 {
            self.segment.adopt_sync_point(store);
        }
        let (text, contents) = self.segment.next_chunk(store, self.bundle_bytes, budget)?;
        let start = self.length;
        let mut hash = self.append(&text);
        let is_bundle = matches!(contents, Contents::Bundle(_));
        self.index.chunks.push(IndexEntry {
            range: start..self.length,
            hash: shorten(&hash),
            contents,
        });
        if is_bundle {
            return None;
        }
        if let Some(SyncPoint { vector: mut since, .. }) = self.segment.sync_point.take() {
            // The segment has ended at a sync point, so another one follows. By then a reader has
            // the events of the sync point, and also the events that this segment built on.
            Arc::make_mut(&mut since).merge(&self.segment.since);
            self.sync_points_left -= 1;
            let sync_point = store.next_sync_point(&since, 0).filter(|_| self.sync_points_left > 0);
            self.segment = Segment::new(since, sync_point, store, self.bundle_bytes);
            return None;
        }
        let end = self.length;
        let is_self_contained = end >= (SELF_CONTAINED_BUNDLES_MIN * self.bundle_bytes) as u64;
        if is_self_contained {
            self.index.since = VersionVector::clone(&self.since);
        }
        // A short pack whose only chunk is this session needs no index.
        if is_self_contained || start > 0 {
            hash = self.append(&self.index.encode());
        }
        Some(Recorded {
            vector: store.vector().clone(),
            root: PackRoot {
                length: self.length,
                index_length: self.length - end,
                hash,
            },
            text_length: self.text_length,
            is_self_contained,
        })
    }

    /// Takes the bytes that were recorded since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        mem::take(&mut self.buffer)
    }

    /// Returns the number of bytes that [`Self::take`] would return.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the values that must be read before the next step.
    pub fn take_loads(&mut self) -> Vec<ValueRef> {
        match &mut self.segment.phase {
            Phase::Bundles(bundler) => mem::take(&mut bundler.loads),
            Phase::Session(session, _) => session.take_loads(),
        }
    }

    /// Takes values that were read. `None` marks a lost value.
    pub fn supply(&mut self, values: Vec<(Dot, Option<Value>)>) {
        match &mut self.segment.phase {
            Phase::Bundles(bundler) => bundler.loaded.extend(values),
            Phase::Session(session, _) => session.supply(values),
        }
    }

    /// Appends a chunk, and returns its hash.
    fn append(&mut self, text: &[u8]) -> [u8; 32] {
        let chunk = match &self.cipher {
            Some(cipher) => cipher.seal(self.length, compress(text)),
            None => compress(text),
        };
        self.length += chunk.len() as u64;
        self.text_length += text.len() as u64;
        self.buffer.put(&chunk);
        blake3::hash(&chunk).into()
    }
}

impl Segment {
    fn new(since: Arc<VersionVector>, mut sync_point: Option<SyncPoint>, store: &Store, bundle_bytes: usize) -> Self {
        let bundled = DotSet::default();
        Self {
            // Most packs are short, and need no bundles.
            phase: Phase::session(&since, &bundled, &StoreAt::new(store, &mut sync_point)),
            bundled_upto: Arc::clone(&since),
            since,
            sync_point,
            bundled,
            session_bytes_max: bundle_bytes,
        }
    }

    /// Lets a segment that leads to the present state end at a sync point that was made meanwhile.
    /// Otherwise it would follow a running import to its end, and readers would see nothing before.
    fn adopt_sync_point(&mut self, store: &Store) {
        if self.sync_point.is_none() && matches!(self.phase, Phase::Bundles(_)) {
            // The session has to make all events of the bundles visible.
            let covers_bundles = |sync_point: &SyncPoint| sync_point.vector.dominates(&self.bundled_upto);
            self.sync_point = store.next_sync_point(&self.bundled_upto, 0).filter(covers_bundles);
        }
    }

    fn next_chunk(&mut self, store: &Store, bundle_bytes: usize, budget: &mut Budget) -> Option<(Vec<u8>, Contents)> {
        let source = &StoreAt::new(store, &mut self.sync_point);
        match &mut self.phase {
            Phase::Bundles(bundler) => {
                let is_complete = bundler.fill(source, Arc::make_mut(&mut self.bundled_upto), budget);
                let bundle = (is_complete || bundler.writer.room() == 0).then(|| bundler.writer.take())?;
                bundle
                    .iter()
                    .for_each(|(_, contents)| self.bundled.merge(&contents.dots));
                if is_complete {
                    self.phase = Phase::session(&self.since, &self.bundled, source);
                }
                bundle.map(|(text, contents)| (text, Contents::Bundle(contents)))
            }
            Phase::Session(session, text) => {
                let mut frames = Vec::new();
                let is_complete = session.fill(source, &mut frames, FRAMES_PER_STEP, budget);
                session.queue_all_offered(&mut frames);
                for frame in frames {
                    text.varint(frame.len() as u64);
                    text.put(&frame);
                }
                if text.len() > self.session_bytes_max && !self.bundled_upto.dominates(source.vector()) {
                    self.session_bytes_max = (2 * self.session_bytes_max).min(CHUNK_BYTES_MAX / 2);
                    self.phase = Phase::Bundles(Bundler::new(source, &self.bundled_upto, bundle_bytes).into());
                    return None;
                }
                is_complete.then(|| {
                    (
                        mem::take(text),
                        Contents::Session(source.vector().beyond(&self.since).collect()),
                    )
                })
            }
        }
    }
}

impl Phase {
    /// Begins the answer to a receiver that cannot ask questions.
    fn session(since: &Arc<VersionVector>, bundled: &DotSet, source: &impl Source) -> Self {
        let options = AnswerOptions {
            // An overwrite may usually omit its key, which the receiver takes from the overwritten
            // entry. The reader of a pack may no longer have that entry, and cannot ask again.
            full_keys: true,
            audit: false,
            event_bytes_max: Frame::PAYLOAD_BYTES_MAX,
            leaves_bytes_max: usize::MAX,
            salt: 0,
            sample_rate: SampleRate::default(),
        };
        let staged = (bundled.into(), LiveDots::default());
        let vector = Arc::new(source.vector().clone());
        Self::Session(
            Outgoing::new(Tag::RECORDED, Arc::clone(since), staged, vector, options).into(),
            Vec::new(),
        )
    }
}
