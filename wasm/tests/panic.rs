//! A panic of the engine reaches the page. This test has its own file, because the trap marks the
//! thread as panicking, which makes shared state unusable for other tests.

#![cfg(target_arch = "wasm32")]

use std::{cell::RefCell, rc::Rc};

use js_sys::Function;
use wasm_bindgen::prelude::*;
use wasm_bindgen_test::*;

wasm_bindgen_test_configure!(run_in_browser);

#[wasm_bindgen_test]
fn reports_a_panic_to_the_page_before_the_trap() {
    let reported: Rc<RefCell<Option<String>>> = Rc::default();
    let recorder = reported.clone();
    let listener = Closure::<dyn FnMut(String)>::new(move |message| *recorder.borrow_mut() = Some(message));
    gossipstore_wasm::on_panic(listener.into_js_value().unchecked_into());

    // Call the panicking function through JavaScript. The trap then unwinds only to the `catch`,
    // and this test continues.
    let defect = Closure::<dyn FnMut()>::new(|| panic!("an invariant was broken")).into_js_value();
    let catch = Function::new_with_args(
        "defect",
        "try { defect() } catch (trap) { return trap.constructor.name }",
    );
    let trap = catch.call1(&JsValue::UNDEFINED, &defect).unwrap();

    assert_eq!(trap.as_string().as_deref(), Some("RuntimeError"));
    let reported = reported.borrow().clone().expect("the listener was called");
    assert!(
        reported.contains("an invariant was broken") && reported.contains("panic.rs"),
        "{reported}"
    );
}
