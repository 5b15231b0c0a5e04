//! Reads the requests of the facade from JavaScript values.
//!
//! The facade is typed by the declarations that `tsify` derives from these requests, so a value of
//! another type is a defect. One flag records that, and reading goes on with a placeholder. Serde's
//! error for each field would add 14 KB to the download.

use std::cell::{Cell, RefCell};

use js_sys::{Array, Int32Array, Object, Reflect, Uint8Array, Uint32Array};
use wasm_bindgen::{JsCast, JsValue};

use crate::{
    convert::{self, InputBytes},
    error::Failure,
};

thread_local! {
    /// The names of fields as JavaScript strings. Making one takes longer than reading the field.
    static NAMES: RefCell<Vec<(&'static str, JsValue)>> = const { RefCell::new(Vec::new()) };
}

/// A type that the facade sends.
pub(crate) trait FromInput {
    fn from_input(input: &Input<'_>) -> Self;
}

/// A part of a request.
pub(crate) struct Input<'a> {
    value: JsValue,
    is_valid: &'a Cell<bool>,
}

/// Reads a request. Fails if any part has the wrong type.
pub(crate) fn read<T: FromInput>(value: JsValue) -> Result<T, Failure> {
    let is_valid = &Cell::new(true);
    let request = Input { value, is_valid }.read();
    match is_valid.get() {
        true => Ok(request),
        false => Err(Failure::internal("a request has a value of the wrong type")),
    }
}

impl Input<'_> {
    pub(crate) fn read<T: FromInput>(&self) -> T {
        T::from_input(self)
    }

    /// Reads a field of an object.
    pub(crate) fn field<T: FromInput>(&self, name: &'static str) -> T {
        self.property(name).read()
    }

    /// Reads a field that may be missing, which means `false`.
    pub(crate) fn flag(&self, name: &'static str) -> bool {
        self.field::<Option<bool>>(name) == Some(true)
    }

    /// Reads an item of an array.
    pub(crate) fn item<T: FromInput>(&self, index: u32) -> T {
        self.with(self.or_invalid(Reflect::get_u32(&self.value, index).ok()))
            .read()
    }

    /// Returns the name and the contents of a variant, which is a string or an object with one
    /// field.
    pub(crate) fn variant(&self) -> (String, Self) {
        if let Some(name) = self.value.as_string() {
            return (name, self.with(JsValue::UNDEFINED));
        }
        let entries = self
            .value
            .is_object()
            .then(|| Object::entries(self.value.unchecked_ref()));
        let entry = self.with(self.or_invalid(entries).get(0));
        (entry.item(0), self.with(entry.item(1)))
    }

    /// Marks the request as invalid, and returns a placeholder.
    pub(crate) fn invalid<T>(&self, placeholder: T) -> T {
        self.is_valid.set(false);
        placeholder
    }

    fn or_invalid<T: Default>(&self, value: Option<T>) -> T {
        value.unwrap_or_else(|| self.invalid(T::default()))
    }

    fn property(&self, name: &'static str) -> Self {
        let key = NAMES.with_borrow_mut(|names| {
            let known = names.iter().position(|(known, _)| std::ptr::eq(*known, name));
            let position = known.unwrap_or_else(|| {
                names.push((name, name.into()));
                names.len() - 1
            });
            names[position].1.clone()
        });
        self.with(self.or_invalid(Reflect::get(&self.value, &key).ok()))
    }

    fn with(&self, value: JsValue) -> Self {
        Self { value, ..*self }
    }
}

impl FromInput for JsValue {
    fn from_input(input: &Input<'_>) -> Self {
        input.value.clone()
    }
}

impl FromInput for String {
    fn from_input(input: &Input<'_>) -> Self {
        input.or_invalid(input.value.as_string())
    }
}

impl FromInput for bool {
    fn from_input(input: &Input<'_>) -> Self {
        input.or_invalid(input.value.as_bool())
    }
}

impl FromInput for f64 {
    fn from_input(input: &Input<'_>) -> Self {
        input.or_invalid(input.value.as_f64())
    }
}

impl FromInput for u32 {
    fn from_input(input: &Input<'_>) -> Self {
        let number: f64 = input.read();
        input.or_invalid(Some(number as Self).filter(|integer| f64::from(*integer) == number))
    }
}

impl FromInput for InputBytes {
    fn from_input(input: &Input<'_>) -> Self {
        Self(input.or_invalid(convert::bytes(input.value.clone())).into())
    }
}

impl FromInput for Uint8Array {
    fn from_input(input: &Input<'_>) -> Self {
        input.or_invalid(input.value.dyn_ref().cloned())
    }
}

impl FromInput for Uint32Array {
    fn from_input(input: &Input<'_>) -> Self {
        input.or_invalid(input.value.dyn_ref().cloned())
    }
}

impl FromInput for Int32Array {
    fn from_input(input: &Input<'_>) -> Self {
        input.or_invalid(input.value.dyn_ref().cloned())
    }
}

impl<T: FromInput> FromInput for Option<T> {
    fn from_input(input: &Input<'_>) -> Self {
        (!input.value.is_null_or_undefined()).then(|| input.read())
    }
}

impl<T: FromInput> FromInput for Vec<T> {
    fn from_input(input: &Input<'_>) -> Self {
        let mut items = Self::new();
        for index in 0..input.or_invalid(input.value.dyn_ref().map(Array::length)) {
            items.push(input.item(index));
        }
        items
    }
}

impl<A: FromInput, B: FromInput> FromInput for (A, B) {
    fn from_input(input: &Input<'_>) -> Self {
        (input.item(0), input.item(1))
    }
}

impl<A: FromInput, B: FromInput, C: FromInput> FromInput for (A, B, C) {
    fn from_input(input: &Input<'_>) -> Self {
        (input.item(0), input.item(1), input.item(2))
    }
}
