//! Listens to events of the browser.

use std::{cell::Cell, rc::Rc};

use futures::channel::oneshot;
use js_sys::Function;
use wasm_bindgen::{JsCast, closure::Closure};
use web_sys::EventTarget;

/// Resolves with the name of the first of these events. The listeners stay until they are dropped.
pub(crate) fn first_of<const N: usize>(
    target: &EventTarget,
    names: [&'static str; N],
) -> (oneshot::Receiver<&'static str>, [Listener; N]) {
    let (sender, receiver) = oneshot::channel();
    let sender = Rc::new(Cell::new(Some(sender)));
    let listeners = names.map(|name| {
        let sender = Rc::clone(&sender);
        Listener::new(target, name, move || {
            if let Some(sender) = sender.take() {
                // Fails only if the receiver was dropped.
                let _ = sender.send(name);
            }
        })
    });
    (receiver, listeners)
}

/// An event listener that is removed when it is dropped.
pub(crate) struct Listener {
    target: EventTarget,
    name: &'static str,
    closure: Closure<dyn FnMut()>,
}

impl Listener {
    pub(crate) fn new(target: &EventTarget, name: &'static str, callback: impl FnMut() + 'static) -> Self {
        let closure = Closure::<dyn FnMut()>::new(callback);
        // The browser accepts every function as a listener, so this cannot fail.
        let _ = target.add_event_listener_with_callback(name, closure.as_ref().unchecked_ref::<Function>());
        Self {
            target: target.clone(),
            name,
            closure,
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let function = self.closure.as_ref().unchecked_ref::<Function>();
        // The listener was added in `new`, so this cannot fail.
        let _ = self.target.remove_event_listener_with_callback(self.name, function);
    }
}
