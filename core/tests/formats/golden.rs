//! Golden vectors: results that never change. Each is stored as text or hexadecimal digits under a
//! name, in `vectors/<format>-<version>.json`. A format that cannot change has no version.
//!
//! No command writes such a file twice. After a deliberate change, raise the version, and record
//! the new file with `GOSSIPSTORE_WRITE_VECTORS=1 cargo test --workspace --test formats`.

use std::{collections::BTreeMap, env, fs, path::Path};

use data_encoding::HEXLOWER;

/// Texts by name.
pub(crate) type Vectors = BTreeMap<String, String>;

/// Asserts that a file has these vectors.
#[track_caller]
pub(crate) fn assert_recorded(file: &str, actual: &Vectors) {
    let remedy = "the format has changed: raise its version, and keep reading the present one";
    assert_eq!(*actual, recorded(file, Some(actual)), "{file}: {remedy}");
}

/// Returns the vectors of a file. If it is missing and `GOSSIPSTORE_WRITE_VECTORS` is set, records
/// `actual` first.
pub(crate) fn recorded(file: &str, actual: Option<&Vectors>) -> Vectors {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/vectors/{file}.json"));
    if let Some(actual) = actual
        && env::var_os("GOSSIPSTORE_WRITE_VECTORS").is_some()
        && !path.exists()
    {
        let text = serde_json::to_string_pretty(actual).expect("strings can be written as JSON");
        fs::write(&path, text + "\n").expect("the vectors directory is writable");
    }
    let text = fs::read_to_string(&path);
    let text = text.unwrap_or_else(|error| panic!("{file}: {error}; see \"Formats\" in CONTRIBUTING.md"));
    serde_json::from_str(&text).expect("the recorded vectors are valid JSON")
}

/// Returns bytes as hexadecimal digits.
pub(crate) fn hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(bytes)
}

/// Reverses [`hex`].
pub(crate) fn unhex(digits: &str) -> Vec<u8> {
    HEXLOWER.decode(digits.as_bytes()).expect("the vectors are hexadecimal")
}
