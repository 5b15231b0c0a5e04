//! Converts between JSON and the values of the npm package, which are canonical CBOR (see
//! `wasm/ts/data/codec/codec.ts`).

use ciborium::Value as Cbor;
use data_encoding::BASE64;
use gossipstore_core::files::Reference;
use serde_json::{Value as Json, json};

const SAFE_INTEGER_MAX: f64 = 9_007_199_254_740_991.0;

/// Returns the bytes that the package stores for a value. It reads tags as [`decode`] prints them.
pub(crate) fn encode(value: Json) -> Vec<u8> {
    let mut bytes = Vec::new();
    ciborium::into_writer(&to_cbor(value), &mut bytes).expect("a vector accepts all bytes");
    bytes
}

/// Returns a value as JSON. Types that JSON lacks become `{"$tag":…,"value":…}` with their CBOR
/// tag. Bytes, and values that are not CBOR, become `{"$bytes":…}` in base64. A file becomes
/// `{"$file":…}` with its name, type, size and time.
pub(crate) fn decode(bytes: &[u8]) -> Json {
    to_json(ciborium::from_reader(bytes).unwrap_or_else(|_| Cbor::Bytes(bytes.into())))
}

fn to_cbor(value: Json) -> Cbor {
    match value {
        Json::Null => Cbor::Null,
        Json::Bool(value) => value.into(),
        Json::String(text) => text.into(),
        Json::Number(number) => {
            let number = number.as_f64().unwrap_or(f64::NAN);
            // The comparison of bits keeps -0 a float.
            let is_integer = number.abs() <= SAFE_INTEGER_MAX && (number as i64 as f64).to_bits() == number.to_bits();
            if is_integer {
                (number as i64).into()
            } else {
                number.into()
            }
        }
        Json::Array(items) => Cbor::Array(items.into_iter().map(to_cbor).collect()),
        Json::Object(mut fields)
            if fields.len() == 2 && fields.contains_key("value") && fields.get("$tag").is_some_and(Json::is_u64) =>
        {
            let tag = fields["$tag"].as_u64().unwrap_or_default();
            Cbor::Tag(tag, to_cbor(fields["value"].take()).into())
        }
        Json::Object(fields) => {
            let mut fields = Vec::from_iter(fields);
            fields.sort_by(|(a, _), (b, _)| (a.len(), a).cmp(&(b.len(), b)));
            Cbor::Map(
                fields
                    .into_iter()
                    .map(|(key, value)| (key.into(), to_cbor(value)))
                    .collect(),
            )
        }
    }
}

fn to_json(value: Cbor) -> Json {
    match value {
        Cbor::Bool(value) => value.into(),
        Cbor::Text(text) => text.into(),
        Cbor::Integer(number) => {
            i64::try_from(number).map_or_else(|_| i128::from(number).to_string().into(), Json::from)
        }
        Cbor::Float(number) => number.into(),
        Cbor::Bytes(bytes) => json!({ "$bytes": BASE64.encode(&bytes) }),
        Cbor::Tag(tag, value) => {
            describe_file(tag, &value).unwrap_or_else(|| json!({ "$tag": tag, "value": to_json(*value) }))
        }
        Cbor::Array(items) => items.into_iter().map(to_json).collect(),
        Cbor::Map(pairs) if pairs.iter().all(|(key, _)| key.is_text()) => pairs
            .into_iter()
            .map(|(key, value)| (key.into_text().unwrap_or_default(), to_json(value)))
            .collect(),
        Cbor::Map(pairs) => pairs
            .into_iter()
            .map(|(key, value)| Json::Array(vec![to_json(key), to_json(value)]))
            .collect(),
        _ => Json::Null,
    }
}

/// Describes a file without its key, which would let readers of the output decrypt it.
fn describe_file(tag: u64, value: &Cbor) -> Option<Json> {
    let [class, Cbor::Bytes(fields), name, media_type, modified] = &value.as_array()?[..] else {
        return None;
    };
    let file = Reference::from_fields(fields).filter(|_| tag == 27 && class.as_text() == Some("File"))?;
    let [name, media_type, modified] = [name, media_type, modified].map(|value| to_json(value.clone()));
    Some(json!({ "$file": { "name": name, "type": media_type, "size": file.size, "lastModified": modified } }))
}

/// Returns the encoded value of one of the fields of a row.
pub(crate) fn field(fields: &[u8], name: &str) -> Option<Vec<u8>> {
    let fields = ciborium::from_reader::<Cbor, _>(fields).ok()?.into_map().ok()?;
    let (_, value) = fields.into_iter().find(|(field, _)| field.as_text() == Some(name))?;
    let mut bytes = Vec::new();
    ciborium::into_writer(&value, &mut bytes).ok().map(|()| bytes)
}
