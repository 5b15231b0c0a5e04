//! Values that JavaScript throws.

use js_sys::Reflect;
use wasm_bindgen::JsValue;

/// Returns the message of a thrown value.
pub(crate) fn words(thrown: &JsValue) -> String {
    let message = Reflect::get(thrown, &"message".into()).ok();
    message
        .and_then(|message| message.as_string())
        .or_else(|| thrown.as_string())
        .unwrap_or_else(|| "the browser gave no reason".into())
}
