//! Values that JavaScript throws.

use js_sys::Reflect;
use wasm_bindgen::JsValue;

pub(crate) fn error_message(thrown: &JsValue) -> String {
    let message = Reflect::get(thrown, &"message".into()).ok();
    message
        .and_then(|message| message.as_string())
        .or_else(|| thrown.as_string())
        .unwrap_or_else(|| "the browser gave no reason".into())
}
