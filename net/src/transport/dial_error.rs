//! Messages for network errors that help people to fix the problem.

use std::{error::Error, io};

use libp2p::{core::upgrade::NegotiationError, swarm::DialError};

/// Returns whether a stream failed because the other end does not support its protocol.
pub(crate) fn is_unsupported(error: &io::Error) -> bool {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(inner, Some(NegotiationError::Failed))
}

/// Returns why a dial failed.
pub(crate) fn explain_dial(error: &DialError) -> String {
    match error {
        DialError::WrongPeerId { obtained, .. } => {
            format!("another peer answers there, {obtained}; correct the identity at the end of the address")
        }
        DialError::LocalPeerId { .. } => "it is the address of this node itself".into(),
        DialError::Transport(_) => format!("it cannot be reached: {}", explain_attempt(error)),
        DialError::DialPeerConditionFalse(_) => "the last connection to it is still being closed".into(),
        other => root_cause(other),
    }
}

/// Returns why the first of the dialled addresses failed.
pub(crate) fn explain_attempt(error: &DialError) -> String {
    match error {
        DialError::Transport(attempts) => attempts
            .first()
            .map_or_else(|| "there is no address".into(), |(_, error)| root_cause(error)),
        other => root_cause(other),
    }
}

/// Returns the innermost cause of an error: the system's message, without the messages of the
/// layers that passed it on.
pub(crate) fn root_cause(error: &(dyn Error + 'static)) -> String {
    let mut cause = error;
    loop {
        // An `io::Error` that wraps another error displays that error, but returns the inner
        // error's source as its own. So the wrapped error has to be taken out first.
        let inner = cause.downcast_ref::<io::Error>().and_then(|error| error.get_ref());
        match inner
            .map(|inner| inner as &(dyn Error + 'static))
            .or_else(|| cause.source())
        {
            Some(next) => cause = next,
            None => return cause.to_string(),
        }
    }
}
