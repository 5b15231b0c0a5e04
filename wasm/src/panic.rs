//! Reports panics of the engine to the facade.
//!
//! In wasm, a panic ends in a trap. The call that was running stops halfway, its promises stay
//! pending, and locks stay taken, so nothing in this module may be called again. The panic hook
//! still runs: it passes the message to the facade, which rejects all pending and later calls with
//! the code `Internal`. The published engine has no messages, so there the facade reports the trap.

use std::{cell::RefCell, panic};

use js_sys::Function;
use wasm_bindgen::prelude::*;

thread_local! {
    static LISTENER: RefCell<Option<Function>> = const { RefCell::new(None) };
}

/// Calls `listener` once, with the panic's message and location, if the debug engine panics.
/// Another call replaces the listener.
#[wasm_bindgen(js_name = onPanic)]
pub fn on_panic(#[wasm_bindgen(unchecked_param_type = "(message: string) => void")] listener: Function) {
    let first = LISTENER.with_borrow_mut(|slot| slot.replace(listener).is_none());
    if !first || !cfg!(debug_assertions) {
        return;
    }
    // Keep a hook that was installed before, such as a test runner's.
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        // Taken instead of borrowed, so that a panic in the listener does not call it again.
        if let Some(listener) = LISTENER.take() {
            // There is no caller that could handle an exception of the listener.
            let _ = listener.call1(&JsValue::UNDEFINED, &info.to_string().into());
        }
        previous(info);
    }));
}
