//! Writes a stream of events.

use alloc::vec::Vec;

use super::{
    super::{
        AuthorTable, INLINE_VALUE_BYTES_MAX,
        bytes::{Writer, zigzag},
    },
    Previous, REMOVES_COUNTED, kind, mark,
    timestamp::{COUNTER_MASK, TimestampForm},
};
use crate::{
    causality::{EntryRef, Kind, Value},
    id::Dot,
    time::Hlc,
};

/// Writes the events of one stream.
#[derive(Clone, Debug)]
pub struct EventWriter {
    authors: AuthorTable,
    previous: Previous,
    inline_max: usize,
}

impl Default for EventWriter {
    fn default() -> Self {
        Self::new(AuthorTable::default(), Hlc::default())
    }
}

impl EventWriter {
    /// Begins a stream. The first timestamp is encoded relative to `hlc`.
    pub fn new(authors: AuthorTable, hlc: Hlc) -> Self {
        Self {
            authors,
            previous: Previous::new(hlc),
            inline_max: INLINE_VALUE_BYTES_MAX,
        }
    }

    /// Sets the longest value that is sent inside its event, in bytes.
    pub fn with_inline_max(self, inline_max: usize) -> Self {
        Self { inline_max, ..self }
    }

    /// Begins another stream, with an empty table of authors.
    pub fn restart(&mut self, hlc: Hlc) {
        self.authors.clear();
        self.previous.restart(hlc);
    }

    /// Returns the table of authors, which other frames of the session share.
    pub fn authors(&mut self) -> &mut AuthorTable {
        &mut self.authors
    }

    /// Appends a live event. With `key_known`, the receiver holds the first dot that the event
    /// removes, and the key is omitted. Returns whether the value must follow in BODY frames.
    pub fn live(&mut self, entry: &EntryRef<'_>, key_known: bool, out: &mut Vec<u8>) -> bool {
        let fits = |value: &&Value| value.len() <= self.inline_max && !entry.deferred;
        let inline = entry.value.loaded().filter(fits);
        let follows = inline.is_none() && !entry.deferred;
        let known = key_known && !entry.removes.is_empty();
        let gap = self.seek(entry.dot, out);
        if let Some(expires) = entry.expires {
            out.varint(mark::EXPIRES << 2 | kind::MARK);
            out.varint(zigzag(expires.0.wrapping_sub(self.previous.expires) as i64));
            self.previous.expires = expires.0;
        }
        if entry.deferred {
            out.varint(mark::DEFERRED << 2 | kind::MARK);
        } else if follows {
            out.varint(mark::BY_HASH << 2 | kind::MARK);
        } else if entry.kind == Kind::Counter {
            out.varint(mark::COUNTER << 2 | kind::MARK);
        }
        let kind = if known { kind::KNOWN } else { kind::SPELLED };
        let form = TimestampForm::of(entry.hlc, self.previous.hlc);
        let steady = form == self.previous.form && !form.is_counted();
        self.head(entry.dot, gap, steady, &entry.removes, kind, out);
        if !steady {
            out.varint(form.0);
            if form.is_counted() {
                out.varint(entry.hlc.0 & COUNTER_MASK);
            }
        }
        (self.previous.form, self.previous.hlc) = (form, entry.hlc);
        if !known {
            self.key(entry.key, out);
        }
        out.varint(entry.value.len() as u64);
        match inline {
            Some(value) => out.put(value),
            None => out.put(&entry.value.content_id().hash.0),
        }
        follows
    }

    /// Appends a dead event.
    pub fn dead(&mut self, dot: Dot, removes: &[Dot], out: &mut Vec<u8>) {
        let gap = self.seek(dot, out);
        self.head(dot, gap, false, removes, kind::DEAD, out);
    }

    /// Appends a dead event without a record of the dots that it removed.
    pub fn forgotten(&mut self, dot: Dot, out: &mut Vec<u8>) {
        let gap = self.seek(dot, out);
        out.varint(mark::FORGOTTEN << 2 | kind::MARK);
        self.head(dot, gap, false, &[], kind::DEAD, out);
    }

    /// Begins a run if the event does not continue the present one. Returns how many numbers are
    /// skipped.
    fn seek(&mut self, dot: Dot, out: &mut Vec<u8>) -> u64 {
        let before = match self.previous.event {
            Some(previous) if previous.author == dot.author && previous.n < dot.n => previous.n,
            _ => {
                out.varint(mark::RUN << 2 | kind::MARK);
                self.authors.write(dot.author, out);
                out.varint(dot.n - 1);
                dot.n - 1
            }
        };
        self.previous.event = Some(dot);
        dot.n - before - 1
    }

    fn head(&mut self, dot: Dot, gap: u64, steady: bool, removes: &[Dot], kind: u64, out: &mut Vec<u8>) {
        let count = removes.len() as u64;
        out.varint(gap << 5 | u64::from(steady) << 4 | count.min(REMOVES_COUNTED) << 2 | kind);
        if count >= REMOVES_COUNTED {
            out.varint(count);
        }
        for removed in removes {
            let previous = self.previous.removed.unwrap_or(dot);
            let other = removed.author != previous.author;
            let base = match other {
                false => previous.n,
                true if removed.author == dot.author => dot.n,
                true => 0,
            };
            let difference = zigzag(removed.n.wrapping_sub(base) as i64);
            out.varint(difference << 1 | u64::from(other));
            if other {
                self.authors.write(removed.author, out);
            }
            self.previous.removed = Some(*removed);
        }
    }

    fn key(&mut self, key: &str, out: &mut Vec<u8>) {
        let previous = self.previous.key.as_bytes();
        let shared = key.bytes().zip(previous).take_while(|(a, b)| a == *b).count();
        // Split at a character boundary, so that the remembered key stays valid UTF-8.
        let shared = key.floor_char_boundary(shared);
        let rest = &key[shared..];
        out.varint(shared as u64);
        out.varint(rest.len() as u64);
        out.put(rest.as_bytes());
        self.previous.key.truncate(shared);
        self.previous.key.push_str(rest);
    }
}
