//! Reads the properties of an object of options.
//!
//! The facade has checked them, so a property of another type counts as missing. Deserializing with
//! serde would add 8 KB to the download, mostly for its error messages.

use js_sys::{Array, Reflect, Uint8Array};
use wasm_bindgen::{JsCast as _, JsValue};

/// A JavaScript object, or `undefined` for one without properties.
pub(crate) struct Fields(pub(crate) JsValue);

impl Fields {
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.get(name).as_string()
    }

    pub(crate) fn number(&self, name: &str) -> Option<f64> {
        self.get(name).as_f64()
    }

    /// Returns whether a property is `true`.
    pub(crate) fn flag(&self, name: &str) -> bool {
        self.get(name).as_bool() == Some(true)
    }

    pub(crate) fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        let value = self.get(name);
        value.is_object().then(|| Uint8Array::new(&value).to_vec())
    }

    pub(crate) fn object(&self, name: &str) -> Self {
        Self(self.get(name))
    }

    pub(crate) fn texts(&self, name: &str) -> Option<Vec<String>> {
        Some(self.list(name)?.iter().filter_map(|text| text.as_string()).collect())
    }

    pub(crate) fn list(&self, name: &str) -> Option<Array> {
        self.get(name).dyn_into().ok()
    }

    fn get(&self, name: &str) -> JsValue {
        if !self.0.is_object() {
            return JsValue::UNDEFINED;
        }
        Reflect::get(&self.0, &name.into()).unwrap_or_default()
    }
}
