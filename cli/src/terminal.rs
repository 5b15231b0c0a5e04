//! All text that the command prints. Keys, names, values and the answers of relays come from other
//! people, and a terminal would obey their control characters.

use std::{
    fmt::{Display, Write as _},
    io::{self, Write as _},
};

/// No invitation and no key of a member has fewer characters.
const SECRET_CHARS_MIN: usize = 100;

/// Prints a result to standard output: JSON, an invitation or a key.
pub(crate) fn print(result: impl Display) -> io::Result<()> {
    // JSON has a line break only between its tokens.
    let lines = Vec::from_iter(result.to_string().split('\n').map(quote));
    writeln!(io::stdout(), "{}", lines.join("\n"))
}

/// Prints a message to standard error, as one line. That often ends in a log, so it leaves out an
/// invitation or a key that was given in the place of a path or an address.
pub(crate) fn log(message: impl Display) {
    // There is no other place to report a failure of standard error.
    let _ = writeln!(io::stderr(), "{}", quote(&without_secrets(&message.to_string())));
}

/// Like [`log`], for a failure or a warning.
pub(crate) fn warn(message: impl Display) {
    log(format_args!("gossipstore: {message}"));
}

/// Escapes the characters that control a terminal or the direction of text, as JSON escapes them.
/// So JSON keeps its meaning. `wasm/ts/basics/printable.ts` escapes the same characters.
fn quote(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len());
    for char in text.chars() {
        let is_layout =
            matches!(char, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if char.is_control() || is_layout {
            write!(quoted, "\\u{:04x}", u32::from(char)).expect("a string accepts all text");
        } else {
            quoted.push(char);
        }
    }
    quoted
}

fn without_secrets(message: &str) -> String {
    let is_other = |char: char| !(char.is_ascii_alphanumeric() || matches!(char, '-' | '_'));
    let secrets = message.split(is_other).filter(|word| word.len() >= SECRET_CHARS_MIN);
    secrets.fold(message.into(), |rest, secret| rest.replacen(secret, "[hidden]", 1))
}
