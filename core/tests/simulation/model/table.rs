//! A table that numbers values. Equal values have the same number, so a state of the world is a few
//! numbers.

use std::{
    collections::HashMap,
    fmt::{Debug, Write},
    sync::{Arc, PoisonError, RwLock},
};

/// The number of a value in its table.
pub(crate) type Number = u32;

/// All values, each stored once.
pub(crate) struct Table<T> {
    rows: RwLock<Rows<T>>,
}

struct Rows<T> {
    numbers: HashMap<[u8; 32], Number>,
    values: Vec<Arc<T>>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        let rows = Rows {
            numbers: HashMap::new(),
            values: Vec::new(),
        };
        Self {
            rows: RwLock::new(rows),
        }
    }
}

impl<T: Debug> Table<T> {
    /// Returns the number of a value. Two values are equal if their `Debug` output is.
    pub(crate) fn number(&self, value: T) -> Number {
        let fingerprint = fingerprint(&value);
        self.number_of(fingerprint, || value)
    }
}

impl<T> Table<T> {
    /// Returns the number of the value with this hash. `value` is called only if the hash is new.
    pub(crate) fn number_of(&self, fingerprint: [u8; 32], value: impl FnOnce() -> T) -> Number {
        let mut rows = self.rows.write().unwrap_or_else(PoisonError::into_inner);
        let Rows { numbers, values } = &mut *rows;
        *numbers.entry(fingerprint).or_insert_with(|| {
            values.push(Arc::new(value()));
            Number::try_from(values.len() - 1).expect("fewer than 2^32 values fit in memory")
        })
    }

    /// Returns the value with this number.
    pub(crate) fn get(&self, number: Number) -> Arc<T> {
        let rows = self.rows.read().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&rows.values[number as usize])
    }

    /// Returns how many different values are stored.
    pub(crate) fn len(&self) -> usize {
        self.rows.read().unwrap_or_else(PoisonError::into_inner).values.len()
    }
}

/// Returns a hash of the value's `Debug` output.
pub(crate) fn fingerprint(value: &impl Debug) -> [u8; 32] {
    // Large enough for most values, so that the text is not moved while it grows.
    let mut text = String::with_capacity(8 * 1024);
    write!(text, "{value:?}").expect("writing to a string succeeds");
    *blake3::hash(text.as_bytes()).as_bytes()
}
