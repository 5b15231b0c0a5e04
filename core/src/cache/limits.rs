//! The limits of a cache.

/// The limits of a cache: a number of entries, a number of bytes, or both. [`Limits::new`] rejects
/// limits of zero.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    max_items: usize,
    max_bytes: u64,
}

impl Limits {
    /// The byte limit of [`Limits::default`]: 64 MiB, a small part of the memory that a browser tab
    /// may use, even on a phone. Bytes are limited by default because large values, not many
    /// entries, exhaust a tab's memory.
    pub const DEFAULT_MAX_BYTES: u64 = 64 * 1024 * 1024;

    /// No limits, for callers that remove entries themselves.
    pub const NONE: Self = Self {
        max_items: usize::MAX,
        max_bytes: u64::MAX,
    };

    /// Creates limits. `None` means no limit of that kind. If both are `None`, the result is
    /// [`Limits::default`].
    ///
    /// # Errors
    /// If a limit is zero.
    pub const fn new(max_items: Option<usize>, max_bytes: Option<u64>) -> Result<Self, LimitError> {
        let (max_items, max_bytes) = match (max_items, max_bytes) {
            (Some(0), _) => return Err(LimitError::ZeroItems),
            (_, Some(0)) => return Err(LimitError::ZeroBytes),
            (None, None) => (usize::MAX, Self::DEFAULT_MAX_BYTES),
            (Some(items), None) => (items, u64::MAX),
            (None, Some(bytes)) => (usize::MAX, bytes),
            (Some(items), Some(bytes)) => (items, bytes),
        };
        Ok(Self { max_items, max_bytes })
    }

    /// Returns the maximum number of entries; `usize::MAX` means no limit.
    pub const fn max_items(&self) -> usize {
        self.max_items
    }

    /// Returns the maximum sum of the entries' weights, in bytes; `u64::MAX` means no limit.
    pub const fn max_bytes(&self) -> u64 {
        self.max_bytes
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_items: usize::MAX,
            max_bytes: Self::DEFAULT_MAX_BYTES,
        }
    }
}

/// The reason why [`Limits::new`] rejected its arguments.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LimitError {
    /// The limit on entries is zero.
    #[error("the item limit of a cache must be at least 1; omit it for no limit")]
    ZeroItems,
    /// The limit on bytes is zero.
    #[error("the byte limit of a cache must be at least 1; omit it for no limit")]
    ZeroBytes,
}
