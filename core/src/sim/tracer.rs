//! The trace of a run, line by line.

use alloc::{
    format,
    string::{String, ToString},
};

use crate::wire::{Frame, Gossip, kind};

/// One line of the trace of a run.
#[derive(Clone, Copy, Debug)]
pub struct Line<'a> {
    /// The number of the step.
    pub step: usize,
    /// Simulated milliseconds since the run began.
    pub millis: u64,
    /// The index of the replica concerned, or `None` if the line concerns the network.
    pub replica: Option<usize>,
    /// The description.
    pub text: &'a str,
}

/// A callback that receives the lines of a trace.
pub type Tracer<'a> = &'a mut dyn FnMut(&Line<'_>);

/// Returns the kind of a frame, by its name in PROTOCOL.md.
pub(super) fn kind(frame: &[u8]) -> &'static str {
    Frame::parse(frame).ok().and(kind::name(frame)).unwrap_or("no frame")
}

/// Describes a frame by name and size.
pub(super) fn frame(frame: &[u8]) -> String {
    format!("{} ({} bytes)", kind(frame), frame.len())
}

/// Describes a gossip message by name and contents.
pub(super) fn message(message: &[u8]) -> String {
    match Gossip::decode(message) {
        Ok(Gossip::Txn(txn)) => {
            let last = txn.last();
            format!(
                "TXN {:?}.{} to {} ({} bytes)",
                last.author,
                txn.first,
                last.n,
                message.len()
            )
        }
        Ok(Gossip::Announce(last)) => format!("ANNOUNCE {last:?}"),
        Ok(Gossip::Present(presences)) => format!("PRESENCE of {}", presences.len()),
        Err(error) => error.to_string(),
    }
}
