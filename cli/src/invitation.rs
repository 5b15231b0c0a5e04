//! The invitation of a command. It is never an argument, which all users of the machine could see.

use std::{
    env,
    io::{self, IsTerminal as _, Read as _},
};

use gossipstore_net::Invitation;

use crate::{Result, arguments::Command, terminal};

/// The most bytes that are read from standard input. A mail with a link has far fewer.
const INPUT_BYTES_MAX: u64 = 1024 * 1024;

/// Returns the invitation on standard input if the command has the argument `-`, or else the one in
/// the environment.
pub(crate) fn read(command: &Command) -> Result<Option<Invitation>> {
    if let Command::Join { stdin: Some(_) } | Command::Replicate { stdin: Some(_) } = command {
        return read_stdin().map(Some);
    }
    let text = env::var_os("GOSSIPSTORE_INVITATION");
    Ok(text
        .map(|text| Invitation::decode(&text.to_string_lossy()))
        .transpose()?)
}

pub(crate) fn read_stdin() -> Result<Invitation> {
    if io::stdin().is_terminal() {
        terminal::log("paste the link, and end with Enter and Ctrl-D");
    }
    let mut bytes = Vec::new();
    io::stdin().take(INPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(Invitation::decode(&String::from_utf8_lossy(&bytes))?)
}
