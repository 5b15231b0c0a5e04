//! The bounds of an exploration.

use crate::model::step::Edit;

/// The bounds of an exploration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    pub(crate) edits: &'static [Edit],
    /// No edit begins once this many events exist.
    pub(crate) events: usize,
    /// How many times a link may come up. Each time opens a session in both directions.
    pub(crate) links: u8,
    pub(crate) crashes: u8,
    pub(crate) pauses: u8,
    pub(crate) ring_records: usize,
    /// The situations that must occur in some state.
    pub(crate) required: &'static [&'static str],
}

impl Scope {
    /// Returns a scope with edits and gossip only.
    pub(crate) const fn new(events: usize, edits: &'static [Edit]) -> Self {
        Self {
            edits,
            events,
            links: 0,
            crashes: 0,
            pauses: 0,
            ring_records: 1,
            required: &[],
        }
    }

    pub(crate) const fn links(self, links: u8) -> Self {
        Self { links, ..self }
    }

    pub(crate) const fn crashes(self, crashes: u8) -> Self {
        Self { crashes, ..self }
    }

    pub(crate) const fn pauses(self, pauses: u8) -> Self {
        Self { pauses, ..self }
    }

    pub(crate) const fn records(self, ring_records: usize) -> Self {
        Self { ring_records, ..self }
    }

    pub(crate) const fn requiring(self, required: &'static [&'static str]) -> Self {
        Self { required, ..self }
    }
}
