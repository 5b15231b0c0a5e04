//! The way of one store to one address of a relay, over the line that all stores share.

use std::{
    pin::pin,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use futures::future::{Either, select};
use gossipstore_relay_protocol::admission;

use super::sync_error::SyncError;
use crate::{
    line::{HttpClient, HttpError, Lane, Line, Reservation},
    options::Token,
    replica::SharedReplica,
    runtime::signal::Signal,
    storage::MaybeSend,
    transport::address::mailbox_url,
};

/// Makes the body of a POST. It is called when the request has its turn, so that its time is right.
pub(super) trait Encode: FnMut() -> Option<Vec<u8>> + MaybeSend {}

impl<F: FnMut() -> Option<Vec<u8>> + MaybeSend> Encode for F {}

pub(super) struct Route {
    pub(super) store: Arc<SharedReplica>,
    pub(super) line: Arc<Line>,
    /// Whether the relay has signed an answer since this was last cleared.
    pub(super) has_answered: AtomicBool,
    http: Arc<dyn HttpClient>,
    aborted: Mutex<Signal>,
}

impl Route {
    /// `address` is a valid URL or multiaddress of a relay.
    pub(super) fn new(store: Arc<SharedReplica>, http: Arc<dyn HttpClient>, address: &str) -> Self {
        Self {
            line: store
                .with_relays(|relays| relays.lines.clone())
                .to(mailbox_url(address), store.environment()),
            store,
            has_answered: false.into(),
            http,
            aborted: Mutex::default(),
        }
    }

    /// Sends a request that moves so many bytes, with the token. Without a body, it is a GET.
    pub(super) async fn send(&self, lane: Lane, bytes: usize, encode: &mut dyn Encode) -> Result<Vec<u8>, SyncError> {
        let aborted = self.aborted.lock().unwrap_or_else(PoisonError::into_inner).wait();
        let offline = || (HttpError::no_response("the store is disconnected, or has no token"), 0);
        let send = async {
            let turn = self.line.turn(lane, bytes).await.map_err(|error| (error, 0))?;
            let settings = self.store.settings();
            if !settings.is_online() {
                return Err(offline());
            }
            let body = encode().map(|body| admission::with_token(settings.token.as_ref().map(Token::text), body));
            turn.send(&*self.http, body.as_deref()).await
        };
        let answer = match select(pin!(send), aborted).await {
            Either::Left((answer, _)) => answer,
            Either::Right(_) => Err(offline()),
        };
        answer.map_err(|(error, bytes)| SyncError::Unanswered { error, bytes })
    }

    /// See [`HttpClient::reserve`].
    pub(super) async fn reserve(&self) -> Option<Reservation> {
        self.http.reserve(&self.line.url).await
    }

    /// Ends the requests of all tasks.
    pub(super) fn abort(&self) {
        self.aborted.lock().unwrap_or_else(PoisonError::into_inner).notify();
    }

    /// Returns [`Self::has_answered`], and clears it.
    pub(super) fn take_has_answered(&self) -> bool {
        self.has_answered.swap(false, Relaxed)
    }
}
