//! Keeps transactions atomic in WebKit, and the database usable, when a page or a worker ends.
//!
//! WebKit holds the requests of a transaction back until the database has started it. An explicit
//! `commit` waits behind them, and from then on the transaction cannot be aborted. Two things can
//! go wrong during that wait (WebKitGTK 2.50):
//!
//! * **The page is left.** WebKit drops the requests that add or put a record. It still sends the
//!   deletions and the commit, and reports success. A checkpoint would delete the journal without
//!   writing the pages.
//! * **The worker ends.** Nothing is sent, and the transaction blocks the database until the tab is
//!   closed. That includes reads.
//!
//! Without `commit`, a transaction commits by itself after all its requests have succeeded, and
//! WebKit aborts it when its page or worker ends. But a page in the back/forward cache does not
//! end, and its open transaction would block the next page. So a page still commits its reads, and
//! aborts its write when it is left. That write has not been acknowledged.

use std::{
    cell::{Cell, RefCell},
    fmt,
    rc::Rc,
};

use js_sys::{Error, Reflect};
use wasm_bindgen::{JsCast as _, JsValue};

use super::RawTransaction;
use crate::listener::Listener;

/// The transactions that may call `commit` before their requests have succeeded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum EarlyCommits {
    /// In other browsers than WebKit.
    All,
    /// In a page of WebKit.
    Reads,
    /// In a worker of WebKit.
    None,
}

impl EarlyCommits {
    pub(super) fn detect() -> Self {
        let has = |object: &JsValue, name: &str| Reflect::has(object, &name.into()).unwrap_or(false);
        let (error, global) = (Error::new(""), js_sys::global());
        // Only the errors of WebKit's engine have a `line`. The user agent can be changed.
        match (has(&error, "line"), has(&global, "document")) {
            (false, _) => Self::All,
            (true, true) => Self::Reads,
            (true, false) => Self::None,
        }
    }
}

/// Aborts the writes of a page that is left.
pub(super) struct Departure {
    state: Rc<State>,
    _listeners: [Listener; 2],
}

#[derive(Default)]
struct State {
    /// Set from `pagehide` to `pageshow`. Later listeners of `pagehide` may still begin a write.
    is_left: Cell<bool>,
    /// The latest write. A database has only one at a time.
    write: RefCell<Option<RawTransaction>>,
}

impl Departure {
    pub(super) fn watch() -> Self {
        let global = js_sys::global();
        let state = Rc::new(State::default());
        let listen = |event, is_left| {
            let state = Rc::clone(&state);
            Listener::new(global.unchecked_ref(), event, move || {
                state.is_left.set(is_left);
                state.abort_if_left();
            })
        };
        let _listeners = [listen("pagehide", true), listen("pageshow", false)];
        Self { state, _listeners }
    }

    /// Notes a write that has just begun.
    pub(super) fn on_write(&self, write: &RawTransaction) {
        self.state.write.replace(Some(write.clone()));
        self.state.abort_if_left();
    }
}

impl State {
    fn abort_if_left(&self) {
        if self.is_left.get()
            && let Some(write) = self.write.take()
        {
            // Fails only if the transaction has ended, or all its requests have succeeded.
            let _ = write.abort();
        }
    }
}

impl fmt::Debug for Departure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Departure").finish_non_exhaustive()
    }
}
