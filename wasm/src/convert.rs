//! Converts JavaScript values to Rust values and back: columns of keys and values.
//!
//! The facade is typed and checks the application's arguments, so an invalid value here is a defect
//! of the facade. It is reported as a [`Failure`] with the code `Internal`, because a panic would
//! stop all stores of the tab.

use std::fmt;

use gossipstore_core::{
    causality::{Key, is_reserved},
    limits::KEY_BYTES_MAX,
    replica::{CommandError, Value, Write},
};
use js_sys::Array;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use tsify::Tsify;
use wasm_bindgen::JsValue;

use crate::error::Failure;

/// Returns a key if the store could contain it. Reads check their keys, too: a key that can never
/// exist is an error of the application, and not just a missing key.
pub(crate) fn parse_key(key: &str) -> Result<Key, Failure> {
    match key.len() {
        0 => Err(CommandError::KeyEmpty.into()),
        _ if is_reserved(key) => Err(CommandError::KeyReserved.into()),
        bytes if bytes > KEY_BYTES_MAX => Err(CommandError::KeyTooLong { bytes }.into()),
        _ => Ok(key.into()),
    }
}

/// Converts a column of keys.
pub(crate) fn keys(column: &Array) -> Result<Vec<Key>, Failure> {
    column
        .iter()
        .map(|key| {
            let key = key.as_string();
            parse_key(&key.ok_or_else(|| Failure::internal("a key is not a string"))?)
        })
        .collect()
}

/// Splits a string into keys. `units` has the length of each in UTF-16 units, which is what
/// JavaScript counts.
pub(crate) fn packed_keys(text: &str, units: &[u32]) -> Result<Vec<Key>, Failure> {
    let is_ascii = text.is_ascii();
    let mut rest = text;
    let keys = units.iter().map(|&units| {
        let length = if is_ascii {
            units as usize
        } else {
            utf8_length(rest, units)
        };
        let (key, tail) = rest
            .split_at_checked(length)
            .ok_or_else(|| Failure::internal("the lengths exceed the text of the keys"))?;
        rest = tail;
        parse_key(key)
    });
    keys.collect()
}

/// Returns how many bytes of a text are `units` UTF-16 units.
fn utf8_length(text: &str, units: u32) -> usize {
    let mut remaining = units as usize;
    let taken = text.chars().take_while(|character| {
        let is_taken = remaining > 0;
        remaining = remaining.saturating_sub(character.len_utf16());
        is_taken
    });
    taken.map(char::len_utf8).sum()
}

/// Converts keys and a buffer of values to writes. `lengths` has the length of each value; a
/// negative length is a deletion.
pub(crate) fn packed_writes(keys: Vec<Key>, bytes: &[u8], lengths: &[i32]) -> Result<Vec<Write>, Failure> {
    if keys.len() != lengths.len() {
        return Err(Failure::internal("the columns of a transaction differ in length"));
    }
    let mut rest = bytes;
    let writes = keys.into_iter().zip(lengths).map(|(key, length)| {
        let context = None;
        let Ok(length) = usize::try_from(*length) else {
            return Ok(Write::Delete { key, context });
        };
        let (value, tail) = rest
            .split_at_checked(length)
            .ok_or_else(|| Failure::internal("the lengths exceed the bytes of the values"))?;
        rest = tail;
        let value = value.into();
        Ok(Write::Put { key, value, context })
    });
    writes.collect()
}

/// Converts a number that JavaScript represents exactly.
pub(crate) fn integer(number: f64) -> Result<i64, Failure> {
    const SAFE_INTEGER_MAX: f64 = 9_007_199_254_740_991.0;
    if number.fract() == 0.0 && number.abs() <= SAFE_INTEGER_MAX {
        Ok(number as i64)
    } else {
        Err(Failure::internal("the amount added to a counter is not a safe integer"))
    }
}

/// Reads a request of the facade. Fails if a part is missing or has the wrong type.
pub(crate) fn from_js<T: de::DeserializeOwned>(request: JsValue) -> Result<T, Failure> {
    serde_wasm_bindgen::from_value(request)
        .map_err(|error| Failure::internal(format_args!("a request has a value of the wrong type ({error})")))
}

/// Converts a value to a plain JavaScript value, as its derived declaration describes it.
pub(crate) fn to_js(value: &impl Serialize) -> Result<JsValue, Failure> {
    Ok(serde_wasm_bindgen::to_value(value)?)
}

/// Bytes that are copied to the page's memory.
#[derive(Debug, Tsify)]
#[tsify(type = "Uint8Array<ArrayBuffer>")]
pub(crate) struct Bytes(pub(crate) Value);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

/// Bytes that are copied from the page's memory.
#[derive(Debug, Tsify)]
#[tsify(type = "Uint8Array")]
pub(crate) struct InputBytes(pub(crate) Value);

impl<'de> Deserialize<'de> for InputBytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;

        impl de::Visitor<'_> for Visitor {
            type Value = InputBytes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a Uint8Array")
            }

            fn visit_bytes<E>(self, bytes: &[u8]) -> Result<InputBytes, E> {
                Ok(InputBytes(bytes.into()))
            }
        }

        // A `Vec<u8>` would be read as a sequence, with a call into JavaScript for each byte.
        deserializer.deserialize_bytes(Visitor)
    }
}

/// The bytes of a value. `null`: neither this device's storage nor any connected member has them.
#[derive(Debug, Tsify)]
#[tsify(type = "Uint8Array | null")]
pub(crate) struct ValueBytes(pub(crate) Option<Value>);

impl Serialize for ValueBytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Some(value) => serializer.serialize_bytes(value),
            // `None` would become `undefined`, which means that the key has no value.
            None => serde_wasm_bindgen::preserve::serialize(&JsValue::NULL, serializer),
        }
    }
}
