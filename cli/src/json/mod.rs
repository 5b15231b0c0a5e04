//! Converts between JSON and the values of the npm package, which are canonical CBOR (see
//! `wasm/ts/data/codec/codec.ts`).
//!
//! Architecture invariant: [`encode`] is the inverse of [`decode`]. It refuses a file, and all that
//! it cannot store exactly. `docs/command-line.md` lists the forms for the types that JSON lacks.

mod printing;
mod reading;

pub(crate) use printing::{decode, fields};
pub(crate) use reading::{encode, encode_field, encode_fields, parse};
use serde_json::{Map, Value as Json};

const TAG_DATE: u64 = 1;
const TAG_BIGINT: u64 = 2;
const TAG_NEGATIVE_BIGINT: u64 = 3;
const TAG_SET: u64 = 258;
const TAG_MAP: u64 = 259;
const TAG_WTF8: u64 = 273;

/// How deep the package lets containers be nested.
const NESTING_MAX: usize = 128;

/// The only property of each form, except that `$tag` stands beside `value`.
const FORMS: [&str; 7] = ["$bigint", "$bytes", "$file", "$number", "$object", "$raw", "$undefined"];

/// Returns the name of the form that an object has, if any.
fn form_of(object: &Map<String, Json>) -> Option<&'static str> {
    match object.len() {
        1 => FORMS.into_iter().find(|name| object.contains_key(*name)),
        2 if object.contains_key("$tag") && object.contains_key("value") => Some("$tag"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use data_encoding::HEXLOWER;
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn stored(text: &str) -> Result<String, String> {
        encode(&parse(text)?).map(|bytes| HEXLOWER.encode(&bytes))
    }

    #[test]
    fn refuses_a_repeated_name_at_any_depth() {
        for text in [r#"{"a":1,"a":2}"#, r#"[{"b":{"a":{"c":1},"\u0061":2}}]"#] {
            assert!(stored(text).unwrap_err().contains("twice"), "{text}");
        }
        stored(r#"{"a:":"\":","b":[{"a:":"\\"},{"a:":1}]}"#).unwrap();
    }

    #[test]
    fn prints_and_reads_each_type_of_the_package() {
        for (hex, text) in [
            ("1b001fffffffffffff", "9007199254740991"),
            ("fa5a000000", "9007199254740992.0"),
            ("f98000", "-0.0"),
            ("f97e00", r#"{"$number":"NaN"}"#),
            ("f9fc00", r#"{"$number":"-Infinity"}"#),
            ("81f7", r#"[{"$undefined":true}]"#),
            ("c240", r#"{"$bigint":"0"}"#),
            ("c340", r#"{"$bigint":"-1"}"#),
            ("c248112210f47de98115", r#"{"$bigint":"1234567890123456789"}"#),
            (
                "c250ffffffffffffffffffffffffffffffff",
                r#"{"$tag":2,"value":{"$bytes":"/////////////////////w=="}}"#,
            ),
            ("c11a6b88a580", r#"{"$tag":1,"value":1804117376}"#),
            ("c1f97e00", r#"{"$tag":1,"value":{"$number":"NaN"}}"#),
            ("420102", r#"{"$bytes":"AQI="}"#),
            ("d840420102", r#"{"$tag":64,"value":{"$bytes":"AQI="}}"#),
            ("d901028261626161", r#"{"$tag":258,"value":["b","a"]}"#),
            ("d90103a2616201616102", r#"{"$tag":259,"value":[["b",1],["a",2]]}"#),
            ("d9011143eda080", r#"{"$tag":273,"value":{"$bytes":"7aCA"}}"#),
            ("a261620162616102", r#"{"aa":2,"b":1}"#),
            ("a16624627974657301", r#"{"$object":{"$bytes":1}}"#),
            ("ff00", r#"{"$raw":"/wA="}"#),
            ("1800", r#"{"$raw":"GAA="}"#),
        ] {
            let printed = decode(&HEXLOWER.decode(hex.as_bytes()).unwrap());
            assert_eq!(printed, serde_json::from_str::<Json>(text).unwrap(), "{hex}");
            assert_eq!(stored(text).as_deref(), Ok(hex), "{text}");
        }
    }

    #[test]
    fn refuses_what_it_cannot_store_exactly() {
        for (text, remedy) in [
            ("1234567890123456789", "$bigint"),
            (r#"{"a":[-89014103211118510720]}"#, "$bigint"),
            ("1234567890123456789.0", "$bigint"),
            (r#"{"$tag":273,"value":{"$bytes":"/w=="}}"#, "bytes"),
            (r#"{"$tag":273,"value":{"$bytes":"7aCA7bCA"}}"#, "bytes"),
            (
                r#"{"$tag":258,"value":[{"$bigint":"5"},{"$tag":2,"value":{"$bytes":"BQ=="}}]}"#,
                "twice",
            ),
            (r#"{"$undefined":true}"#, "only inside"),
            (r#"{"$tag":1,"value":"2027-01-01"}"#, "seconds"),
            (r#"{"$tag":1,"value":1.00001}"#, "seconds"),
            (r#"{"$tag":258,"value":["a","a"]}"#, "twice"),
            (r#"{"$tag":259,"value":{"a":1}}"#, "pairs"),
            (r#"{"$tag":69,"value":{"$bytes":"AQ=="}}"#, "bytes"),
            (r#"{"$tag":7,"value":1}"#, "tag 7"),
            (r#"[{"$raw":"AA=="}]"#, "whole value"),
            (r#"{"$file":{"name":"a"}}"#, "files put"),
            (r#"{"$bytes":"?"}"#, "base64"),
        ] {
            assert!(
                stored(text).is_err_and(|error| error.contains(remedy)),
                "{text}: {:?}",
                stored(text)
            );
        }
    }

    #[test]
    fn reads_numbers_as_javascript_prints_them_and_skips_a_byte_order_mark() {
        for text in [
            "1234567890123456800",
            "6.02e23",
            "0.12345678901234567890",
            r#""\"12345678901234567891""#,
        ] {
            assert!(stored(text).is_ok(), "{text}");
        }
        assert_eq!(stored("\u{feff}1\r\n"), stored("1"));
    }

    fn values() -> impl Strategy<Value = Json> {
        let names = prop::sample::select(vec!["a", "bb", "value", "$tag", "$bytes", "$object", "$raw"]);
        let leaves = prop_oneof![
            any::<i32>().prop_map(Json::from),
            any::<f64>().prop_map(Json::from),
            ".{0,3}".prop_map(Json::from)
        ];
        leaves.prop_recursive(4, 32, 3, move |inner| {
            let object = prop::collection::btree_map(names.clone(), inner.clone(), 0..3);
            prop_oneof![
                prop::collection::vec(inner, 0..3).prop_map(Json::from),
                object.prop_map(|object| json!({ "$object": object })),
            ]
        })
    }

    proptest! {
        #[test]
        fn each_printed_value_reads_back_to_its_bytes(value in values(), noise in prop::collection::vec(any::<u8>(), 0..8)) {
            let bytes = encode(&value).unwrap();
            prop_assert_ne!(decode(&bytes).as_object().and_then(form_of), Some("$raw"));
            for bytes in [bytes, noise] {
                prop_assert_eq!(stored(&decode(&bytes).to_string()), Ok(HEXLOWER.encode(&bytes)));
            }
        }
    }
}
