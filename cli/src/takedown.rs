//! The command `take-down`, by which the operator of relays deletes a reported store.

use std::{
    io::{self, Write as _},
    time::Duration,
};

use gossipstore_net::mailbox::NativeHttpClient;
use serde_json::{Map, Value};

use crate::{Result, arguments::Arguments, member::parse_invitation};

/// Asks each relay, also after another one has failed. Fails unless all have confirmed.
pub(crate) async fn run(link: &str, admin_secret: &str, arguments: &Arguments) -> Result<()> {
    // A page may find its invitation at another place than this command does. With a second one,
    // the maker of the link could direct the takedown at the store of somebody else.
    let decoded = link.to_lowercase().replace("%3d", "=");
    if decoded.matches("join=").count() > 1 {
        return Err("the link has several invitations; open each alone, and pass the one that was reported".into());
    }
    let invitation = parse_invitation(link)?;
    // The maker of the link has chosen its relays, so they must not get the secret.
    if arguments.relay.is_empty() {
        return Err("name your own relays with --relay".into());
    }
    let timeout = Duration::from_secs(arguments.timeout.into());
    let mut failures = Vec::new();
    for relay in &arguments.relay {
        let take_down = async {
            let http = NativeHttpClient::default();
            let report = tokio::time::timeout(timeout, http.take_down(relay, &invitation, admin_secret)).await;
            let report = report.map_err(|_| "it does not answer within --timeout".to_owned())?;
            let report = report.map_err(|error| error.reason.trim().to_owned())?;
            serde_json::from_slice::<Map<_, _>>(&report).map_err(|_| "the answer is not that of a relay".to_owned())
        };
        match take_down.await {
            Ok(mut report) => {
                report.insert("relay".into(), relay.as_str().into());
                writeln!(io::stdout(), "{}", Value::Object(report))?;
            }
            Err(reason) => failures.push(format!("{relay} has not confirmed the takedown: {reason}")),
        }
    }
    match failures.is_empty() {
        true => Ok(()),
        false => Err(failures.join("; ").into()),
    }
}
