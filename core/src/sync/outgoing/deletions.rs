//! The part of an answer that tells which events are deleted: a descent over the live dots, or
//! their list (PROTOCOL.md, "Deletions without a record").

use alloc::{sync::Arc, vec::Vec};

use super::{
    super::{descent::Responder, trie::Trie},
    Descent, Outgoing, Source,
};
use crate::{
    ordered::OrderedMap,
    wire::{Bits, Frame, LIMIT_BYTES_MAX, LeafWriter, SampleRate, masked, write_limit},
};

impl Outgoing {
    /// Whether the receiver must still learn which of its dots are dead here, or compare its
    /// entries in an audit.
    pub(super) fn needs_deletions(&self) -> bool {
        let has_started = !matches!(self.descent, Descent::None);
        self.has_late_gap
            || !has_started && (self.options.audit || !self.is_fully_described && !self.announced.is_empty())
    }

    /// Tells the receiver which of the dots that it covers are dead here, if that is necessary.
    /// Returns whether this is complete.
    pub(super) fn send_deletions(&mut self, source: &impl Source, frames: &mut Vec<Vec<u8>>) -> bool {
        let mut nodes = Vec::new();
        match &self.descent {
            _ if self.has_late_gap => {
                // An event after `start_vector` was not described (flag *named*): name all live
                // dots.
                let payloads = self.encode_leaves(source, None).unwrap_or_default();
                self.push_leaves(payloads, frames);
                return true;
            }
            Descent::None if self.options.audit => self.start_descent(source, frames),
            // Either the receiver knows all removals from the events, or it has announced no dots.
            Descent::None if self.is_fully_described || self.announced.is_empty() => return true,
            // List the live dots if the list is short. Otherwise a descent finds the differences,
            // which takes further round trips.
            Descent::None => match self.encode_leaves(source, Some(self.options.leaves_bytes_max)) {
                Some(payloads) => {
                    self.push_leaves(payloads, frames);
                    return true;
                }
                None => self.start_descent(source, frames),
            },
            Descent::Running(_) => {}
            Descent::Done => return true,
        }
        while let Descent::Running(responder) = &mut self.descent
            && let Some(more) = responder.write_nodes(Frame::PAYLOAD_BYTES_MAX, &mut nodes)
        {
            let frame = Frame::Nodes {
                tag: self.tag,
                sequence: self.next_sequence(),
                more,
                nodes: &nodes,
            };
            frames.push(frame.encode());
            nodes.clear();
        }
        false
    }

    /// Begins a descent through the live dots with JUDGE.
    pub(super) fn start_descent(&mut self, source: &impl Source, frames: &mut Vec<Vec<u8>>) {
        // The table of authors begins with those of the announced vector, which the keys of the
        // trie refer to.
        let (salt, sample_rate) = (self.options.salt, self.sample_rate());
        let table = self.writer.authors();
        let trie = Trie::of_leaves((salt, sample_rate), source, table, &self.announced, &OrderedMap::new());
        self.descent = Descent::Running(Responder::new(trie));
        // The receiver may have events that this replica has not seen. They are missing from the
        // trie, so the receiver would delete them as dead. To prevent that, JUDGE gives a limit for
        // each such author: the number of its events here. The descent decides nothing beyond it.
        let announced = Arc::clone(&self.announced);
        let mut limits = Vec::new();
        for (author, _) in announced.beyond(source.vector()) {
            if limits.len() + LIMIT_BYTES_MAX > Frame::PAYLOAD_BYTES_MAX {
                self.push_limits(&mut limits, frames);
            }
            let number = self.writer.authors().number(&author).unwrap_or(0);
            write_limit(number, source.vector().get(&author), &mut limits);
        }
        self.push_limits(&mut limits, frames);
    }

    pub(super) fn sample_rate(&self) -> SampleRate {
        if self.options.audit {
            self.options.sample_rate
        } else {
            SampleRate::default()
        }
    }

    pub(super) fn push_limits(&mut self, limits: &mut Vec<u8>, frames: &mut Vec<Vec<u8>>) {
        let frame = Frame::Judge {
            tag: self.tag,
            sequence: self.next_sequence(),
            salt: self.options.salt,
            sample_rate: self.sample_rate(),
            limits,
        };
        frames.push(frame.encode());
        limits.clear();
    }

    /// Encodes the live dots that the receiver has announced, as payloads of LEAVES. Returns `None`
    /// if they take more than `bytes_max` bytes. Without `bytes_max`, encodes all live dots.
    pub(super) fn encode_leaves(&mut self, source: &impl Source, bytes_max: Option<usize>) -> Option<Vec<Vec<u8>>> {
        let mut writer = LeafWriter::default();
        let mut last = None;
        for mut leaf in source.leaves() {
            let upto = match (last, bytes_max) {
                (_, None) => u64::MAX,
                (Some((author, upto)), _) if author == leaf.author => upto,
                _ => self.announced.get(&leaf.author),
            };
            last = Some((leaf.author, upto));
            leaf.live = masked(&leaf.live, leaf.block, source.block_dots(), upto);
            if leaf.live == Bits::default() {
                continue;
            }
            // Authors that HELLO announced are already in the table. So if the payloads are
            // discarded, no new author was added to it.
            writer.push(&leaf, self.writer.authors());
            if bytes_max.is_some_and(|max| writer.bytes() > max) {
                return None;
            }
        }
        Some(writer.finish(self.writer.authors()))
    }

    pub(super) fn push_leaves(&mut self, payloads: Vec<Vec<u8>>, frames: &mut Vec<Vec<u8>>) {
        for leaves in &payloads {
            let (tag, sequence) = (self.tag, self.next_sequence());
            frames.push(Frame::Leaves { tag, sequence, leaves }.encode());
        }
    }
}
