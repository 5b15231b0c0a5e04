//! The log of the debug engine, which goes to the console.

use std::io;

use tracing::{Level, Metadata};
use tracing_subscriber::{filter::Targets, fmt::MakeWriter, prelude::*};
use wasm_bindgen::prelude::*;
use web_sys::console;

/// Starts to write the log. Only the debug engine has this function.
#[wasm_bindgen(js_name = startLog)]
pub fn start_log() {
    // libp2p's own debug level has a line for each packet.
    let levels = Targets::new()
        .with_default(Level::INFO)
        .with_targets([("gossipstore", Level::DEBUG), ("libp2p_webrtc_browser", Level::DEBUG)]);
    // The console shows the level and the time itself.
    let format = tracing_subscriber::fmt::layer().without_time().with_level(false);
    let subscriber = tracing_subscriber::registry().with(format.with_writer(Console(Level::INFO)).with_filter(levels));
    // Fails only if the log has started already.
    let _ = tracing::subscriber::set_global_default(subscriber);
}

/// Writes lines to the console at one level.
struct Console(Level);

impl MakeWriter<'_> for Console {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        Self(self.0)
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        Self(*event.level())
    }
}

impl io::Write for Console {
    /// The formatter passes each event in one call.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let line = String::from_utf8_lossy(bytes).trim_end().into();
        match self.0 {
            // The engine recovers from the faults that it logs. Errors reach the application by
            // other ways.
            Level::ERROR | Level::WARN => console::warn_1(&line),
            Level::INFO => console::info_1(&line),
            _ => console::debug_1(&line),
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
