//! The request to stop: Ctrl-C, or SIGTERM from a supervisor.

use std::io;

#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Catches the signals from its creation on, also while nobody waits for them.
pub(crate) struct StopSignal {
    #[cfg(unix)]
    signals: [Signal; 2],
    #[cfg(windows)]
    signals: [tokio::signal::windows::CtrlC; 1],
}

impl StopSignal {
    pub(crate) fn listen() -> io::Result<Self> {
        #[cfg(unix)]
        let signals = [signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?];
        #[cfg(windows)]
        let signals = [tokio::signal::windows::ctrl_c()?];
        Ok(Self { signals })
    }

    /// Returns the result of `work`, or `None` if a signal comes first.
    pub(crate) async fn unless_raised<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        let raised = self.signals.iter_mut().map(|signal| Box::pin(signal.recv()));
        tokio::select! {
            biased;
            _ = futures::future::select_all(raised) => None,
            result = work => Some(result),
        }
    }
}
