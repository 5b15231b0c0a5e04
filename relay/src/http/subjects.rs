//! The path `/subjects`, at which an operator sees the usage of each subject, and deletes
//! mailboxes. A *subject* is a user of the application: the claim `sub` of an admission token.

use std::{cmp::Reverse, collections::HashMap, sync::Arc, time::Instant};

use hyper::{Method, Response, StatusCode, header::AUTHORIZATION, http::request::Parts};
use serde::Serialize;
use serde_json::json;

use super::response::{self, Body};
use crate::{
    admission::{Accounts, Admission},
    mailboxes::{Mailboxes, Refusal},
};

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    subject: String,
    stored_bytes: u64,
    mailboxes: u64,
    connections: usize,
    traffic_bytes: u64,
}

/// Answers a request of the operator. `secret` is the hash of the operator's secret. `blake3::Hash`
/// compares in constant time, so the time of a refusal reveals nothing about the secret.
pub(super) async fn respond(
    request: &Parts,
    secret: blake3::Hash,
    admission: &Admission,
    mailboxes: Option<&Mailboxes>,
) -> Response<Body> {
    let bearer = request
        .headers
        .get(AUTHORIZATION)
        .and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
    if bearer.map(blake3::hash) != Some(secret) {
        return response::text(
            StatusCode::UNAUTHORIZED,
            "send the header `Authorization: Bearer` with the --admin-secret",
        );
    }
    let query = Vec::from_iter(form_urlencoded::parse(
        request.uri.query().unwrap_or_default().as_bytes(),
    ));
    let result = match (&request.method, &query[..]) {
        (&Method::GET, []) => list(None, admission, mailboxes),
        (&Method::GET, [(name, subject)]) if name == "subject" => list(Some(subject), admission, mailboxes),
        (&Method::DELETE, [(name, subject)]) if name == "subject" => delete(subject, mailboxes).await,
        _ => {
            return response::text(
                StatusCode::BAD_REQUEST,
                "send GET /subjects, or GET or DELETE /subjects?subject=<sub>",
            );
        }
    };
    result.map_or_else(|refusal| response::refusal(&refusal), response::json)
}

/// Returns a row for each subject, or only for one. Those with most bytes come first.
fn list(only: Option<&str>, admission: &Admission, mailboxes: Option<&Mailboxes>) -> Result<String, Refusal> {
    let mut rows = HashMap::<Arc<str>, Row>::new();
    for (subject, stored) in mailboxes.map(Mailboxes::subjects).transpose()?.unwrap_or_default() {
        rows.insert(
            subject,
            Row {
                stored_bytes: stored.bytes,
                mailboxes: stored.mailboxes,
                ..Row::default()
            },
        );
    }
    // An `Account` here is the relay's usage counter for one subject, not a person's account.
    for account in admission.accounts().into_iter().flat_map(Accounts::all) {
        let row = rows.entry(Arc::clone(&account.subject)).or_default();
        row.connections = account.connections();
        row.traffic_bytes = account.traffic_bytes(Instant::now());
    }
    let rows = rows
        .into_iter()
        .filter(|(subject, _)| only.is_none_or(|only| **subject == *only));
    let mut rows = Vec::from_iter(rows.map(|(subject, row)| Row {
        subject: subject.to_string(),
        ..row
    }));
    rows.sort_by(|one, other| {
        (Reverse(one.stored_bytes), &one.subject).cmp(&(Reverse(other.stored_bytes), &other.subject))
    });
    Ok(serde_json::to_string(&rows).map_err(std::io::Error::other)?)
}

async fn delete(subject: &str, mailboxes: Option<&Mailboxes>) -> Result<String, Refusal> {
    let count = match mailboxes {
        Some(mailboxes) => mailboxes.delete_created_by(subject).await?,
        None => 0,
    };
    tracing::info!(subject, count, "deleted the mailboxes of a subject");
    Ok(json!({ "deletedMailboxes": count }).to_string())
}
