//! Reads a stream of events.

use super::{
    super::{
        AuthorTable, INLINE_VALUE_BYTES_MAX, WireError,
        bytes::{Reader, unzigzag},
        checked_dot,
    },
    EventRecord, Previous, REMOVES_COUNTED, kind, mark,
    timestamp::TimestampForm,
};
use crate::{
    causality::{Dots, Entry, Key, Kind, StoredValue, Value, counter},
    id::{ContentHash, Dot},
    limits::{DOT_NUMBER_MAX, EXPIRY_MAX, KEY_BYTES_MAX, REMOVES_MAX, VALUE_BYTES_MAX},
    time::{Hlc, Timestamp},
};

/// Reads the events of one stream.
#[derive(Clone, Debug)]
pub struct EventReader {
    authors: AuthorTable,
    previous: Previous,
    inline_max: usize,
}

impl EventReader {
    /// Begins a stream. The arguments must equal those of the writer.
    pub fn new(authors: AuthorTable, hlc: Hlc) -> Self {
        Self {
            authors,
            previous: Previous::new(hlc),
            inline_max: INLINE_VALUE_BYTES_MAX,
        }
    }

    /// Sets the longest value that may stand inside its event, in bytes.
    pub fn with_inline_max(self, inline_max: usize) -> Self {
        Self { inline_max, ..self }
    }

    /// Returns the table of authors, which other frames of the session share.
    pub fn authors(&mut self) -> &mut AuthorTable {
        &mut self.authors
    }

    /// Reads the events of one frame and passes each to `on_event`. `key_of` returns the key of a
    /// live dot.
    ///
    /// # Errors
    /// If the bytes are malformed or a key is unknown, or any error that `on_event` returns. The
    /// stream cannot be continued after an error.
    pub fn read<E: From<WireError>>(
        &mut self,
        bytes: &[u8],
        key_of: impl Fn(&Dot) -> Option<Key>,
        mut on_event: impl FnMut(EventRecord) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut reader = Reader::new(bytes);
        while !reader.is_empty() {
            if let Some(event) = self.event(&mut reader, &key_of)? {
                on_event(event)?;
            }
        }
        Ok(())
    }

    /// Reads one event. Returns `None` where a run begins.
    fn event(
        &mut self,
        reader: &mut Reader<'_>,
        key_of: &dyn Fn(&Dot) -> Option<Key>,
    ) -> Result<Option<EventRecord>, WireError> {
        let mut header = reader.varint()?;
        let (mut by_hash, mut counter, mut forgotten, mut deferred) = (false, false, false, false);
        let mut expires = None;
        if header == mark::EXPIRES << 2 | kind::MARK {
            self.previous.expires = self.previous.expires.wrapping_add(unzigzag(reader.varint()?) as u64);
            expires = Some(Timestamp(self.previous.expires));
            header = reader.varint()?;
        }
        if header & 3 == kind::MARK {
            match header >> 2 {
                mark::RUN if expires.is_none() => {
                    self.begin_run(reader)?;
                    return Ok(None);
                }
                mark::BY_HASH => by_hash = true,
                mark::COUNTER => counter = true,
                mark::FORGOTTEN => forgotten = true,
                mark::DEFERRED => (by_hash, deferred) = (true, true),
                _ => return Err(WireError::OutOfRange("mark")),
            }
            header = reader.varint()?;
        }
        let (kind, count, steady, gap) = (header & 3, header >> 2 & 3, header >> 4 & 1 == 1, header >> 5);
        let dead = kind == kind::DEAD;
        if kind == kind::MARK || dead && (by_hash || counter || steady) || forgotten && (!dead || count > 0) {
            return Err(WireError::OutOfRange("mark"));
        }
        if expires.is_some_and(|at| dead || counter || at > EXPIRY_MAX) {
            return Err(WireError::OutOfRange("expiry"));
        }
        let previous = self
            .previous
            .event
            .ok_or(WireError::OutOfRange("event before any run"))?;
        let dot = checked_dot(previous.author, previous.n.saturating_add(gap).saturating_add(1))?;
        self.previous.event = Some(dot);
        let removes = self.removes(dot, count, reader)?;
        if forgotten {
            return Ok(Some(EventRecord::Forgotten { dot }));
        }
        if dead {
            return Ok(Some(EventRecord::Dead { dot, removes }));
        }
        let hlc = self.timestamp(steady, reader)?;
        let key = if kind == kind::KNOWN {
            let known = removes.first().ok_or(WireError::OutOfRange("key of a removed dot"))?;
            key_of(known).ok_or(WireError::UnknownKey(*known))?
        } else {
            self.key(reader)?
        };
        let value = if by_hash {
            let length = reader.length("value", VALUE_BYTES_MAX)?;
            if length == 0 {
                return Err(WireError::OutOfRange("length of a value by hash"));
            }
            StoredValue::evicted(ContentHash(reader.array()?), length as u32)
        } else {
            let length = reader.length("inline value", self.inline_max)?;
            StoredValue::Loaded(Value::from(reader.take(length)?))
        };
        let kind = match &value {
            StoredValue::Loaded(value) if counter && counter::decode(value).is_none() => {
                return Err(WireError::CounterNotInteger(dot));
            }
            _ if counter => Kind::Counter,
            _ => Kind::Value,
        };
        Ok(Some(EventRecord::Live(Entry {
            dot,
            key,
            value,
            kind,
            expires,
            hlc,
            removes,
            deferred,
        })))
    }

    fn begin_run(&mut self, reader: &mut Reader<'_>) -> Result<(), WireError> {
        let author = self.authors.read(reader)?;
        let before = reader.varint()?;
        if before >= DOT_NUMBER_MAX {
            return Err(WireError::OutOfRange("start of a run"));
        }
        self.previous.event = Some(Dot::new(author, before));
        Ok(())
    }

    fn removes(&mut self, dot: Dot, count: u64, reader: &mut Reader<'_>) -> Result<Dots, WireError> {
        let count = match count {
            REMOVES_COUNTED => reader.length("removed dots", REMOVES_MAX)?,
            count => count as usize,
        };
        // Collected one by one, without allocating for `count` in advance: each dot takes at least
        // one byte, so the length of the frame bounds them.
        let removed = (0..count).map(|_| {
            let first = reader.varint()?;
            let previous = self.previous.removed.unwrap_or(dot);
            let (author, base) = if first & 1 == 0 {
                (previous.author, previous.n)
            } else {
                let author = self.authors.read(reader)?;
                (author, if author == dot.author { dot.n } else { 0 })
            };
            let removed = checked_dot(author, base.wrapping_add(unzigzag(first >> 1) as u64))?;
            // An event can only supersede earlier events of its own author.
            if removed.author == dot.author && removed.n >= dot.n {
                return Err(WireError::OutOfRange("removed dot"));
            }
            self.previous.removed = Some(removed);
            Ok(removed)
        });
        removed.collect()
    }

    fn timestamp(&mut self, steady: bool, reader: &mut Reader<'_>) -> Result<Hlc, WireError> {
        let form = if steady {
            self.previous.form
        } else {
            TimestampForm(reader.varint()?)
        };
        let counter = match form.is_counted() {
            true if steady => return Err(WireError::OutOfRange("steady timestamp")),
            true => reader.varint()?,
            false => 0,
        };
        let hlc = form
            .timestamp(self.previous.hlc, counter)
            .ok_or(WireError::OutOfRange("timestamp"))?;
        (self.previous.form, self.previous.hlc) = (form, hlc);
        Ok(hlc)
    }

    fn key(&mut self, reader: &mut Reader<'_>) -> Result<Key, WireError> {
        let shared = reader.length("shared part of a key", self.previous.key.len())?;
        if !self.previous.key.is_char_boundary(shared) {
            return Err(WireError::NotUtf8);
        }
        let rest = reader.length("key", KEY_BYTES_MAX - shared.min(KEY_BYTES_MAX))?;
        let rest = core::str::from_utf8(reader.take(rest)?).map_err(|_| WireError::NotUtf8)?;
        self.previous.key.truncate(shared);
        self.previous.key.push_str(rest);
        if self.previous.key.is_empty() {
            return Err(WireError::OutOfRange("length of a key"));
        }
        Ok(Key::from(self.previous.key.as_str()))
    }
}
