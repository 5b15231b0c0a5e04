//! Keeps write transactions atomic in WebKit when the user leaves the page.
//!
//! WebKit holds the requests of a transaction back until the database has started it. If the page
//! is left before that, WebKit drops the requests that add or put a record. It still sends the
//! deletions and an explicit `commit`, and reports success (WebKitGTK 2.50). A checkpoint would
//! then delete the journal without writing the pages.
//!
//! So no write calls `commit` in WebKit. A transaction then commits by itself, and only after all
//! its requests have succeeded. But a page in the back/forward cache does not get that far, and its
//! open transaction would block the next page. So a page that is left aborts its write, which
//! nobody has been told is durable.

use std::{
    cell::{Cell, RefCell},
    fmt,
    rc::Rc,
};

use js_sys::Reflect;
use wasm_bindgen::JsCast as _;

use super::RawTransaction;
use crate::listener::Listener;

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
    /// Returns `None` outside a page of WebKit. The `navigator` of a worker has no `vendor`.
    pub(super) fn watch() -> Option<Self> {
        let global = js_sys::global();
        let navigator = Reflect::get(&global, &"navigator".into()).ok()?;
        if Reflect::get(&navigator, &"vendor".into()).ok()? != "Apple Computer, Inc." {
            return None;
        }
        let state = Rc::new(State::default());
        let listen = |event, is_left| {
            let state = Rc::clone(&state);
            Listener::new(global.unchecked_ref(), event, move || {
                state.is_left.set(is_left);
                state.abort_if_left();
            })
        };
        let _listeners = [listen("pagehide", true), listen("pageshow", false)];
        Some(Self { state, _listeners })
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
            // Fails only if the transaction has ended, or commits after all requests have succeeded.
            let _ = write.abort();
        }
    }
}

impl fmt::Debug for Departure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Departure").finish_non_exhaustive()
    }
}
