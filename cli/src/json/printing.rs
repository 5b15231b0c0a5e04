//! From stored bytes to JSON.

use ciborium_ll::{Decoder, Header, simple};
use data_encoding::BASE64;
use gossipstore_core::files::Reference;
use serde_json::{Map, Value as Json, json};

use super::{NESTING_MAX, TAG_BIGINT, TAG_MAP, TAG_NEGATIVE_BIGINT, encode, form_of};

/// Returns a value as JSON. Bytes that the package has not written are printed as `$raw`.
pub(crate) fn decode(bytes: &[u8]) -> Json {
    let mut input = Input::new(bytes);
    let value = input.value(0).filter(|_| input.rest.is_empty());
    let reads_back = |value: &Json| input.has_file || encode(value).is_ok_and(|encoded| encoded == bytes);
    value
        .filter(reads_back)
        .unwrap_or_else(|| json!({ "$raw": BASE64.encode(bytes) }))
}

/// Returns the fields of a row, each with its encoded value. `None` if they are no such map.
pub(crate) fn fields(row: &[u8]) -> Option<Vec<(&str, &[u8])>> {
    let mut input = Input::new(row);
    let Header::Map(Some(count)) = input.header()? else {
        return None;
    };
    let pair = |_| {
        let (name, start) = (input.name()?, input.rest);
        input.value(0)?;
        Some((name, &start[..start.len() - input.rest.len()]))
    };
    (0..count).map(pair).collect()
}

struct Input<'a> {
    rest: &'a [u8],
    has_file: bool,
}

impl<'a> Input<'a> {
    fn new(rest: &'a [u8]) -> Self {
        Self { rest, has_file: false }
    }

    fn value(&mut self, depth: usize) -> Option<Json> {
        // A set or a map takes two levels here, and a value in the innermost one another.
        let (start, inner) = (self.rest, (depth <= 2 * NESTING_MAX + 1).then_some(depth + 1)?);
        Some(match self.header()? {
            Header::Positive(number) => number.into(),
            Header::Negative(number) => (!i64::try_from(number).ok()?).into(),
            Header::Float(number) if number.is_finite() => number.into(),
            Header::Float(number) => json!({ "$number": number.to_string().replace("inf", "Infinity") }),
            Header::Simple(simple::FALSE) => false.into(),
            Header::Simple(simple::TRUE) => true.into(),
            Header::Simple(simple::NULL) => Json::Null,
            Header::Simple(simple::UNDEFINED) => json!({ "$undefined": true }),
            Header::Bytes(length) => json!({ "$bytes": BASE64.encode(self.take(length?)?) }),
            Header::Text(length) => str::from_utf8(self.take(length?)?).ok()?.into(),
            Header::Array(count) => (0..count?).map(|_| self.value(inner)).collect::<Option<_>>()?,
            Header::Map(count) => {
                let pair = |_| Some((self.name()?.into(), self.value(inner)?));
                let object: Map<_, _> = (0..count?).map(pair).collect::<Option<_>>()?;
                match form_of(&object) {
                    Some(_) => json!({ "$object": object }),
                    None => object.into(),
                }
            }
            Header::Tag(TAG_MAP) => {
                let Header::Map(count) = self.header()? else {
                    return None;
                };
                let pair = |_| Some(json!([self.value(inner)?, self.value(inner)?]));
                json!({ "$tag": TAG_MAP, "value": (0..count?).map(pair).collect::<Option<Json>>()? })
            }
            Header::Tag(tag @ (TAG_BIGINT | TAG_NEGATIVE_BIGINT)) if let Some(magnitude) = self.short_magnitude() => {
                json!({ "$bigint": if tag == TAG_BIGINT { magnitude } else { !magnitude }.to_string() })
            }
            Header::Tag(tag) => {
                let value = self.value(inner)?;
                let Some(file) = Reference::parse(&start[..start.len() - self.rest.len()]) else {
                    return Some(json!({ "$tag": tag, "value": value }));
                };
                // Without its key, which would let readers of the output decrypt it.
                self.has_file = true;
                json!({ "$file": { "name": value[2], "type": value[3], "size": file.size, "lastModified": value[4] } })
            }
            Header::Simple(_) | Header::Break => return None,
        })
    }

    /// Reads the bytes of a bigint, if they fit.
    fn short_magnitude(&mut self) -> Option<i128> {
        let mut ahead = Self::new(self.rest);
        let Header::Bytes(length) = ahead.header()? else {
            return None;
        };
        let append = |sum: i128, byte: &u8| sum.checked_mul(256)?.checked_add((*byte).into());
        let magnitude = ahead.take(length?)?.iter().try_fold(0, append)?;
        self.rest = ahead.rest;
        Some(magnitude)
    }

    fn name(&mut self) -> Option<&'a str> {
        let Header::Text(length) = self.header()? else {
            return None;
        };
        str::from_utf8(self.take(length?)?).ok()
    }

    fn header(&mut self) -> Option<Header> {
        Decoder::from(&mut self.rest).pull().ok()
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..length)
    }
}
