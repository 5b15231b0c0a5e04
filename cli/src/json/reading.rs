//! From JSON to the bytes that the package would store. Each error has its remedy.

use std::collections::HashSet;

use ciborium_ll::{Encoder, Header, simple};
use data_encoding::BASE64;
use serde_json::{Map, Value as Json};

use super::{TAG_BIGINT, TAG_DATE, TAG_MAP, TAG_NEGATIVE_BIGINT, TAG_SET, TAG_WTF8, form_of};

const SAFE_INTEGER_MAX: f64 = 9_007_199_254_740_991.0;

/// No integer with fewer digits is rounded.
const INEXACT_DIGITS_MIN: usize = 16;

/// The most seconds of a `Date`, before or after 1970.
const DATE_SECONDS_MAX: f64 = 8.64e12;

/// Parses JSON. It refuses an integer that a number of JavaScript would change, such as a long id,
/// and an object with a repeated name.
pub(crate) fn parse(text: &str) -> Result<Json, String> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let value = serde_json::from_str(text).map_err(|error| format!("it is not JSON ({error})"))?;
    // The parser keeps only the last value of a name.
    let mut is_outside = outside_strings();
    if text.chars().filter(|char| is_outside(*char) && *char == ':').count() != count_names(&value) {
        return Err("an object has a name twice; keep one of its values".into());
    }
    let is_rounded = |number: &&str| {
        let digits = &match number.split_once('.') {
            Some((whole, fraction)) if fraction.bytes().all(|byte| byte == b'0') => whole,
            _ => number,
        };
        let is_long = digits.len() >= INEXACT_DIGITS_MIN && digits.bytes().all(|byte| byte.is_ascii_digit());
        // JavaScript prints the fewest digits that tell a number from its neighbours, and zeros.
        is_long
            && digits
                .parse()
                .is_ok_and(|number: f64| format!("{number}") != *digits && format!("{number:.0}") != *digits)
    };
    match numbers_in(text).find(is_rounded) {
        Some(digits) => Err(format!(
            "{digits} would be rounded; write it as a text, or as {{\"$bigint\":\"…\"}}"
        )),
        None => Ok(value),
    }
}

/// Returns the bytes for the value of a key.
pub(crate) fn encode(value: &Json) -> Result<Vec<u8>, String> {
    match value.as_object().and_then(form_of) {
        Some("$raw") => base64(&value["$raw"]),
        Some("$undefined") => Err("$undefined can stand only inside another value".into()),
        _ => encoded(value),
    }
}

/// Like [`encode`], but without bytes that the package cannot read: they would hide the whole row.
pub(crate) fn encode_field(value: &Json) -> Result<Vec<u8>, String> {
    match value.as_object().and_then(form_of) {
        Some("$raw") => Err("$raw can stand only for the value of a key".into()),
        _ => encode(value),
    }
}

/// Returns the canonical map of encoded fields.
pub(crate) fn encode_fields(mut fields: Vec<(&str, Vec<u8>)>) -> Vec<u8> {
    fields.sort_unstable_by_key(|(name, _)| (name.len(), *name));
    let mut out = Vec::new();
    push(&mut out, Header::Map(Some(fields.len())));
    for (name, value) in fields {
        push(&mut out, Header::Text(Some(name.len())));
        out.extend(name.as_bytes());
        out.extend(value);
    }
    out
}

/// Iterates over the unsigned number literals of valid JSON, which the parser would round.
fn numbers_in(text: &str) -> impl Iterator<Item = &str> {
    let mut is_outside = outside_strings();
    text.split(move |char| !is_outside(char) || !matches!(char, '0'..='9' | '.' | 'e' | 'E'))
}

/// Returns a function that takes each character of valid JSON, and tells if no string has it.
fn outside_strings() -> impl FnMut(char) -> bool {
    let (mut is_in_string, mut is_escaped) = (false, false);
    move |char| {
        is_in_string ^= char == '"' && !is_escaped;
        is_escaped = char == '\\' && !is_escaped;
        !is_in_string
    }
}

fn count_names(value: &Json) -> usize {
    match value {
        Json::Array(items) => items.iter().map(count_names).sum(),
        Json::Object(object) => object.len() + object.values().map(count_names).sum::<usize>(),
        _ => 0,
    }
}

fn encoded(value: &Json) -> Result<Vec<u8>, String> {
    let mut out = Vec::new();
    write(value, &mut out).map(|()| out)
}

fn write(value: &Json, out: &mut Vec<u8>) -> Result<(), String> {
    match value {
        Json::Null => push(out, Header::Simple(simple::NULL)),
        Json::Bool(value) => push(out, Header::Simple(if *value { simple::TRUE } else { simple::FALSE })),
        Json::Number(_) => write_number(number_of(value).ok_or("a number is out of range")?, out),
        Json::String(text) => {
            push(out, Header::Text(Some(text.len())));
            out.extend(text.as_bytes());
        }
        Json::Array(items) => {
            push(out, Header::Array(Some(items.len())));
            items.iter().try_for_each(|item| write(item, out))?;
        }
        Json::Object(object) => match form_of(object) {
            Some(form) => write_form(form, value, out)?,
            None => write_object(object, out)?,
        },
    }
    Ok(())
}

fn write_object(object: &Map<String, Json>, out: &mut Vec<u8>) -> Result<(), String> {
    let fields = object.iter().map(|(name, value)| Ok((&**name, encoded(value)?)));
    out.extend(encode_fields(fields.collect::<Result<_, String>>()?));
    Ok(())
}

fn write_form(form: &str, whole: &Json, out: &mut Vec<u8>) -> Result<(), String> {
    let argument = &whole[form];
    match form {
        "$bigint" => {
            let number: Option<i128> = argument.as_str().and_then(|digits| digits.parse().ok());
            let number = number.ok_or("$bigint takes a text of up to 38 digits")?;
            let (tag, magnitude) = if number < 0 {
                (TAG_NEGATIVE_BIGINT, !number)
            } else {
                (TAG_BIGINT, number)
            };
            push(out, Header::Tag(tag));
            write_bytes(&magnitude.to_be_bytes()[magnitude.leading_zeros() as usize / 8..], out);
        }
        "$bytes" => write_bytes(&base64(argument)?, out),
        "$number" => write_number(
            number_of(whole).ok_or("$number takes \"NaN\", \"Infinity\" or \"-Infinity\"")?,
            out,
        ),
        "$object" => write_object(argument.as_object().ok_or("$object takes an object")?, out)?,
        "$tag" => write_tag(argument.as_u64().ok_or("$tag takes a number")?, &whole["value"], out)?,
        "$undefined" => push(out, Header::Simple(simple::UNDEFINED)),
        "$file" => return Err("JSON does not have the bytes of a file; leave it out, and use `files put`".into()),
        _ => return Err(format!("{form} can stand only for a whole value")),
    }
    Ok(())
}

/// Writes only what the package can read, because one bad value hides its whole row there.
fn write_tag(tag: u64, value: &Json, out: &mut Vec<u8>) -> Result<(), String> {
    push(out, Header::Tag(tag));
    match tag {
        TAG_DATE => {
            let is_date = |seconds: &f64| {
                let rounded = ((seconds * 1000.0).round() + 0.0) / 1000.0;
                seconds.is_nan() || seconds.abs() <= DATE_SECONDS_MAX && rounded.to_bits() == seconds.to_bits()
            };
            let seconds = number_of(value).filter(is_date);
            write_number(
                seconds.ok_or("a date takes seconds since 1970, with up to three decimals")?,
                out,
            );
        }
        TAG_SET => {
            check_distinct(value.as_array().ok_or("a set takes an array")?.iter())?;
            write(value, out)?;
        }
        TAG_MAP => {
            let pair = |pair| Json::as_array(pair).filter(|pair| pair.len() == 2);
            let pairs: Option<Vec<_>> = value.as_array().and_then(|pairs| pairs.iter().map(pair).collect());
            let pairs = pairs.ok_or("a map takes an array of pairs, such as [[\"key\",1]]")?;
            check_distinct(pairs.iter().map(|pair| &pair[0]))?;
            push(out, Header::Map(Some(pairs.len())));
            pairs.into_iter().flatten().try_for_each(|item| write(item, out))?;
        }
        _ => {
            let fits: fn(&[u8]) -> bool = match tag {
                TAG_BIGINT | TAG_NEGATIVE_BIGINT => |bytes| bytes.first() != Some(&0),
                TAG_WTF8 => has_lone_surrogates,
                // The typed arrays of RFC 8746.
                64 | 68 | 72 => |_| true,
                69 | 77 => |bytes| bytes.len().is_multiple_of(2),
                70 | 78 | 85 => |bytes| bytes.len().is_multiple_of(4),
                71 | 79 | 86 => |bytes| bytes.len().is_multiple_of(8),
                _ => return Err(format!("the package has no type with the tag {tag}")),
            };
            let bytes = base64(&value["$bytes"]).ok().filter(|bytes| fits(bytes));
            write_bytes(
                &bytes.ok_or(format!("the tag {tag} takes $bytes that fit its type"))?,
                out,
            );
        }
    }
    Ok(())
}

/// Returns whether bytes are UTF-8 but for surrogates, of which no two form a pair.
fn has_lone_surrogates(bytes: &[u8]) -> bool {
    let has_pair = bytes
        .windows(5)
        .any(|part| matches!(part, [0xed, 0xa0..0xb0, _, 0xed, 0xb0..0xc0]));
    // With the next lead byte, a surrogate is a valid character of the same length.
    let mut valid = bytes.to_vec();
    for (at, part) in bytes.windows(2).enumerate() {
        valid[at] += u8::from(matches!(part, [0xed, 0xa0..0xc0]));
    }
    !has_pair && valid != bytes && str::from_utf8(&valid).is_ok()
}

/// Refuses keys that JavaScript would take for one. Equal objects are different keys there.
fn check_distinct<'a>(keys: impl Iterator<Item = &'a Json>) -> Result<(), String> {
    let mut seen = HashSet::new();
    for key in keys {
        let is_primitive = match key {
            Json::Object(object) => match form_of(object) {
                Some("$tag") => matches!(key["$tag"].as_u64(), Some(TAG_BIGINT | TAG_NEGATIVE_BIGINT | TAG_WTF8)),
                form => matches!(form, Some("$bigint" | "$number" | "$undefined")),
            },
            other => !other.is_array(),
        };
        let is_negative_zero = key
            .as_f64()
            .is_some_and(|number| number == 0.0 && number.is_sign_negative());
        if is_negative_zero || is_primitive && !seen.insert(encoded(key)?) {
            return Err(format!("a set or a map cannot have {key} twice, nor -0"));
        }
    }
    Ok(())
}

fn number_of(value: &Json) -> Option<f64> {
    match value["$number"].as_str() {
        Some("NaN") => Some(f64::NAN),
        Some("Infinity") => Some(f64::INFINITY),
        Some("-Infinity") => Some(f64::NEG_INFINITY),
        _ => value.as_f64(),
    }
}

fn write_number(number: f64, out: &mut Vec<u8>) {
    // The comparison of bits keeps -0 a float.
    let is_integer = number.abs() <= SAFE_INTEGER_MAX && (number as i64 as f64).to_bits() == number.to_bits();
    let header = match number as i64 {
        _ if !is_integer => Header::Float(number),
        negative @ ..0 => Header::Negative((!negative).cast_unsigned()),
        positive => Header::Positive(positive.cast_unsigned()),
    };
    push(out, header);
}

fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    push(out, Header::Bytes(Some(bytes.len())));
    out.extend(bytes);
}

fn base64(text: &Json) -> Result<Vec<u8>, String> {
    let bytes = text.as_str().and_then(|text| BASE64.decode(text.as_bytes()).ok());
    bytes.ok_or("bytes take a text in base64".into())
}

fn push(out: &mut Vec<u8>, header: Header) {
    Encoder::from(out).push(header).expect("a vector accepts all bytes");
}
