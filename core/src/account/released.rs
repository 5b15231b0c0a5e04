//! Reads the hints that 9de12669 has written into the store of an account: CBOR, where today's are
//! text.

use alloc::{format, string::String};

use crate::rows::cbor;

/// Returns the text of a hint that is CBOR: a text, `true`, a time, or a title with its time.
///
/// A short text may be both: `bob` is also the CBOR of `ob`. The caller has to decide that.
pub fn text_of_cbor_hint(value: &[u8]) -> Option<String> {
    let time = |item| cbor::number(item).map(|milliseconds| milliseconds as u64);
    match cbor::array(value).as_deref() {
        _ if !cbor::is_item(value) => None,
        Some([title, at]) => Some(format!("{} {}", time(at)?, cbor::text(title)?)),
        _ if value == cbor::TRUE => Some(String::new()),
        _ => cbor::text(value)
            .map(Into::into)
            .or_else(|| Some(format!("{}", time(value)?))),
    }
}
