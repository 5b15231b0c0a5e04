//! The command `take-down`, by which the operator of relays deletes a reported store.

use std::time::Duration;

use gossipstore_net::{Invitation, mailbox::NativeHttpClient};
use serde_json::{Map, Value};

use crate::{Result, arguments::Arguments, terminal};

/// Asks each relay, also after another one has failed. Fails unless all have confirmed.
pub(crate) async fn run(invitation: &Invitation, admin_secret: &str, arguments: &Arguments) -> Result<()> {
    // The maker of the link has chosen its relays, so they must not get the secret.
    if arguments.relay.is_empty() {
        return Err("name your own relays with --relay".into());
    }
    let timeout = Duration::from_secs(arguments.timeout.into());
    let mut failures = Vec::new();
    for relay in &arguments.relay {
        let take_down = async {
            let http = NativeHttpClient::default();
            let report = tokio::time::timeout(timeout, http.take_down(relay, invitation, admin_secret)).await;
            let report = report.map_err(|_| "it does not answer within --timeout".to_owned())?;
            let report = report.map_err(|error| error.reason.trim().to_owned())?;
            serde_json::from_slice::<Map<_, _>>(&report).map_err(|_| "the answer is not that of a relay".to_owned())
        };
        match take_down.await {
            Ok(mut report) => {
                report.insert("relay".into(), relay.as_str().into());
                terminal::print(Value::Object(report))?;
            }
            Err(reason) => failures.push(format!("{relay} has not confirmed the takedown: {reason}")),
        }
    }
    match failures.is_empty() {
        true => Ok(()),
        false => Err(failures.join("; ").into()),
    }
}
