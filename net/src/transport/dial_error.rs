//! Messages for network errors that help people to fix the problem.

use std::{error::Error, io};

use libp2p::{
    TransportError,
    core::upgrade::NegotiationError,
    swarm::{DialError, ListenError},
};

const ABORTED: &str = "the attempt was given up";

/// Returns whether a stream failed because the other end does not support its protocol.
pub(crate) fn is_unsupported(error: &io::Error) -> bool {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref());
    matches!(inner, Some(NegotiationError::Failed))
}

/// Returns why a dial failed.
pub(crate) fn explain_dial(error: &DialError) -> String {
    match error {
        DialError::Transport(_) => format!("it cannot be reached: {}", explain_attempt(error)),
        _ => explain_attempt(error),
    }
}

/// Like [`explain_dial`], but names only why the first of the dialled addresses failed.
pub(crate) fn explain_attempt(error: &DialError) -> String {
    match error {
        DialError::WrongPeerId { obtained, .. } => {
            format!("another peer answers there, {obtained}; correct the identity at the end of the address")
        }
        DialError::LocalPeerId { .. } => "it is the address of this node itself".into(),
        DialError::DialPeerConditionFalse(_) => "the last connection to it is still being closed".into(),
        DialError::Transport(attempts) if !attempts.is_empty() => explain_transport(&attempts[0].1),
        DialError::Transport(_) | DialError::NoAddresses => "there is no address".into(),
        DialError::Aborted => ABORTED.into(),
        DialError::Denied { cause } => root_cause(cause),
    }
}

/// Returns why an incoming connection failed.
pub(crate) fn explain_incoming(error: &ListenError) -> String {
    match error {
        ListenError::WrongPeerId { .. } | ListenError::LocalPeerId { .. } => "the other end is another peer".into(),
        ListenError::Transport(error) => explain_transport(error),
        ListenError::Aborted => ABORTED.into(),
        ListenError::Denied { cause } => root_cause(cause),
    }
}

/// Returns why a transport could not dial or listen.
pub(crate) fn explain_transport(error: &TransportError<io::Error>) -> String {
    match error {
        TransportError::MultiaddrNotSupported(_) => "no transport of this node supports the address".into(),
        TransportError::Other(error) => root_cause(error),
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
