//! The namespace under which members register.

use std::{fmt, sync::Arc};

/// Maximum length of a namespace, in bytes: the specification recommends it, and libp2p's client
/// accepts no more.
const NAMESPACE_BYTES_MAX: usize = 255;

/// A valid namespace. To the relay it is only a name; members derive it from their store secret.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Namespace(Arc<str>);

impl Namespace {
    /// Returns a namespace, or `None` if the text is empty or too long.
    pub(crate) fn new(text: String) -> Option<Self> {
        (1..=NAMESPACE_BYTES_MAX)
            .contains(&text.len())
            .then(|| Self(text.into()))
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }

    /// Returns the length in bytes.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

impl fmt::Display for Namespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
