//! Whether a relay answers the requests to its mailbox.

/// Whether the requests to a mailbox are answered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Reach {
    /// The first one is under way.
    Connecting,
    Answering,
    /// They were, until the relay's WebSocket ended. The next one is under way.
    Doubted,
    /// The last one has failed. Another follows after a pause.
    Unreachable {
        reason: String,
        /// The HTTP status, if anybody has answered.
        status: Option<u16>,
    },
}

impl Reach {
    pub(crate) fn error(&self) -> Option<&String> {
        match self {
            Self::Unreachable { reason, .. } => Some(reason),
            Self::Connecting | Self::Answering | Self::Doubted => None,
        }
    }

    pub(crate) fn is_reachable(&self) -> bool {
        matches!(self, Self::Answering | Self::Doubted)
    }
}
