//! The operator's requests. `/subjects` shows the usage of each subject, and deletes its data. A
//! *subject* is a user of the application: the claim `sub` of an admission token. `/mailboxes`
//! takes one mailbox down.

use std::{cmp::Reverse, collections::HashMap, io, sync::Arc, time::Instant};

use hyper::{Method, Response, StatusCode, header::AUTHORIZATION, http::request::Parts};
use serde::Serialize;

use super::{
    Http,
    response::{self, Body},
};
use crate::{
    admission::Accounts,
    mailboxes::{Refusal, SubjectRemoval},
    storage::Name,
};

/// Says how many mailboxes the list of subjects may lack.
const UNREADABLE_HEADER: &str = "unreadable-mailboxes";

const USAGE: &str = "send GET /subjects, GET or DELETE /subjects?subject=<sub>, or DELETE /mailboxes?name=<64 digits>";

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Row {
    subject: String,
    stored_bytes: u64,
    mailboxes: u64,
    connections: usize,
    traffic_bytes: u64,
}

impl Http {
    /// Answers a request of the operator.
    pub(super) async fn admin(&self, request: &Parts) -> Response<Body> {
        let authorization = request.headers.get(AUTHORIZATION);
        let bearer = authorization.and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        // `blake3::Hash` compares in constant time, so the time of a refusal reveals nothing.
        if bearer.is_none_or(|bearer| Some(blake3::hash(bearer)) != self.admin_secret) {
            self.metrics.refusals.count("admin_secret");
            return match self.admin_secret {
                Some(_) => response::text(
                    StatusCode::UNAUTHORIZED,
                    "send the header `Authorization: Bearer` with the --admin-secret",
                ),
                None => response::text(
                    StatusCode::NOT_FOUND,
                    "start the relay with --admin-secret to use this page",
                ),
            };
        }
        let query = Vec::from_iter(form_urlencoded::parse(
            request.uri.query().unwrap_or_default().as_bytes(),
        ));
        let query = Vec::from_iter(query.iter().map(|(name, value)| (&**name, &**value)));
        let page = request.uri.path().rsplit('/').next().unwrap_or_default();
        let result = match (&request.method, page, &query[..]) {
            (&Method::GET, "subjects", []) => self.list_subjects(None).await,
            (&Method::GET, "subjects", [("subject", subject)]) => self.list_subjects(Some(subject)).await,
            (&Method::DELETE, "subjects", [("subject", subject)]) if !subject.is_empty() => {
                self.remove_subject(subject).await
            }
            (&Method::DELETE, "mailboxes", [("name", name)]) => self.take_down(name).await,
            _ => Ok(response::text(StatusCode::BAD_REQUEST, USAGE)),
        };
        result.unwrap_or_else(|refusal| self.refuse(&refusal, &refusal.to_string()))
    }

    /// Returns a row for each subject, or only for one. Those with most bytes come first.
    async fn list_subjects(&self, only: Option<&str>) -> Result<Response<Body>, Refusal> {
        let (subjects, unreadable) = match &self.mailboxes {
            Some(mailboxes) => mailboxes.subjects(only).await?,
            None => Default::default(),
        };
        let mut rows = HashMap::<Arc<str>, Row>::new();
        for (subject, stored) in subjects {
            let row = rows.entry(subject).or_default();
            row.stored_bytes = stored.bytes;
            row.mailboxes = stored.mailboxes;
        }
        // An `Account` here is the relay's usage counter for one subject, not a person's account.
        for account in self.admission.accounts().into_iter().flat_map(Accounts::all) {
            let row = rows.entry(Arc::clone(&account.subject)).or_default();
            row.connections = account.connections();
            row.traffic_bytes = account.traffic_bytes(Instant::now());
        }
        if let (Some(cluster), Some(accounts)) = (&self.cluster, self.admission.accounts()) {
            for (subject, until_full) in cluster.traffic(only.map(String::from)).await? {
                let row = rows.entry(subject.into()).or_default();
                row.traffic_bytes = row.traffic_bytes.max(accounts.traffic.tokens_in(until_full));
            }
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
        let mut response = json(&rows)?;
        response.headers_mut().insert(UNREADABLE_HEADER, unreadable.into());
        Ok(response)
    }

    async fn remove_subject(&self, subject: &str) -> Result<Response<Body>, Refusal> {
        let removal = match &self.mailboxes {
            Some(mailboxes) => mailboxes.remove_subject(subject).await?,
            None => SubjectRemoval::default(),
        };
        tracing::info!(
            subject,
            deleted = removal.deleted_mailboxes,
            kept = removal.kept_mailboxes,
            unreadable = removal.unreadable.len(),
            "removed a subject from the mailboxes"
        );
        json(&removal)
    }

    async fn take_down(&self, name: &str) -> Result<Response<Body>, Refusal> {
        match (&self.mailboxes, Name::from_hex(name)) {
            (Some(mailboxes), Some(name)) => json(&mailboxes.take_down(name).await?),
            (Some(_), None) => Ok(response::text(StatusCode::BAD_REQUEST, USAGE)),
            (None, _) => Ok(response::text(StatusCode::NOT_FOUND, "this relay keeps no mailboxes")),
        }
    }
}

fn json(value: &impl Serialize) -> Result<Response<Body>, Refusal> {
    Ok(response::json(serde_json::to_string(value).map_err(io::Error::other)?))
}
