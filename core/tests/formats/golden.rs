//! Golden vectors: results that must never change. Each is stored as text or hexadecimal digits
//! under a name, in `vectors/<file>.json`.
//!
//! After a deliberate change, record them again with `GOSSIPSTORE_WRITE_VECTORS=1 cargo test
//! --workspace --test formats`.

use std::{collections::BTreeMap, env, fs, path::Path};

/// Texts by name.
pub(crate) type Vectors = BTreeMap<String, String>;

/// Returns the recorded vectors. If `GOSSIPSTORE_WRITE_VECTORS` is set, records `actual` first.
///
/// # Panics
/// Panics if the file cannot be read or written.
pub(crate) fn recorded(file: &str, actual: Option<&Vectors>) -> Vectors {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/vectors/{file}.json"));
    if let Some(actual) = actual
        && env::var_os("GOSSIPSTORE_WRITE_VECTORS").is_some()
    {
        let text = serde_json::to_string_pretty(actual).expect("strings can be written as JSON");
        fs::write(&path, text + "\n").expect("the vectors directory is writable");
    }
    let text = fs::read_to_string(&path).expect("the vectors are in the repository");
    serde_json::from_str(&text).expect("the recorded vectors are valid JSON")
}

/// Returns bytes as hexadecimal digits.
pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
