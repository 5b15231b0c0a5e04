//! The token by which relays admit this member.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use gossipstore_net::{Handle, Token};

use crate::{Result, arguments::Arguments};

/// How often the file with the token is read.
const READ_INTERVAL: Duration = Duration::from_secs(10);

/// Returns the token that the arguments name.
pub(crate) fn read(arguments: &Arguments) -> Result<Option<Token>> {
    let token = match (&arguments.token, &arguments.token_file) {
        (Some(text), _) => parse(text)?,
        (None, Some(file)) => read_file(file)?,
        (None, None) => return Ok(None),
    };
    if arguments.relay.is_empty() {
        return Err("a token needs --relay, so that it goes to no other relays; name yours".into());
    }
    Ok(Some(token))
}

/// Gives the store its token, and later ones from the file.
pub(crate) fn supply(store: &Handle, token: Token, file: Option<PathBuf>) {
    store.set_token(Ok(token));
    let Some(file) = file else { return };
    let store = store.clone();
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(READ_INTERVAL).await;
            store.set_token(read_file(&file));
        }
    });
}

fn read_file(file: &Path) -> std::result::Result<Token, String> {
    let text = std::fs::read_to_string(file);
    parse(&text.map_err(|error| format!("cannot read the token in {}: {error}", file.display()))?)
}

fn parse(text: &str) -> std::result::Result<Token, String> {
    match text.trim() {
        "" => Err("the token is empty".into()),
        // The process has one user, so it shares its connections with no other user.
        text => Token::new(text, ""),
    }
}
