//! Sends the requests to mailboxes with a function of the facade, which uses `fetch`.

use std::future::poll_fn;

use futures::FutureExt as _;
use gossipstore_net::{
    mailbox::{Download, FillError, HttpClient, HttpError, Mailboxes, RefreshScope, Reservation},
    storage::Pending,
};
use js_sys::{Array, Function, Promise, Reflect, Uint8Array};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::{JsFuture, spawn_local};

use crate::{
    convert,
    error::{Failure, message_of},
    promise::promise,
    wasm_store::WasmStore,
};

#[wasm_bindgen]
impl WasmStore {
    /// Reads and updates the encrypted copies at the relays until the store is closed. `send` posts
    /// bytes to a URL, or makes a GET without any. Its `answer` rejects with an error that has the
    /// HTTP `status`, if there was one. `received` counts the bytes of the answer. `reserve`
    /// answers whether a request to a URL may wait for long, which holds until `abort`.
    #[wasm_bindgen(js_name = syncMailboxes)]
    pub fn sync_mailboxes(
        &self,
        #[wasm_bindgen(
            unchecked_param_type = "(url: string, body: Bytes | undefined, bytesMax: number) => { answer: Promise<Uint8Array>; received: number; abort(): void }"
        )]
        send: Function,
        #[wasm_bindgen(unchecked_param_type = "(url: string) => { answer: Promise<boolean>; abort(): void }")]
        reserve: Function,
    ) -> Result<(), Failure> {
        let mailboxes = self.handle()?.mailboxes(JsHttpClient { send, reserve });
        if self.mailboxes.set(mailboxes.clone()).is_ok() {
            spawn_local(mailboxes.run());
        }
        Ok(())
    }

    /// Reads all mailboxes. Resolves to the reason if one could not be read after this call.
    #[wasm_bindgen(js_name = refreshMailboxes, unchecked_return_type = "Promise<string | undefined>")]
    pub fn refresh_mailboxes(&self, needs_all: bool) -> Promise {
        let scope = if needs_all {
            RefreshScope::All
        } else {
            RefreshScope::Reachable
        };
        let mailboxes = self.mailboxes.get().cloned();
        promise(async move {
            match mailboxes {
                Some(mailboxes) => Ok(mailboxes.refresh(scope).await.err().into()),
                None => Ok(JsValue::UNDEFINED),
            }
        })
    }

    /// Uploads at once. Resolves when each copy is complete or has failed, with the status in which
    /// the later writes of other devices do not count. Without mailboxes it has no result.
    #[wasm_bindgen(js_name = flushMailboxes, unchecked_return_type = "Promise<Status | undefined>")]
    pub fn flush_mailboxes(&self) -> Promise {
        let mailboxes = self.mailboxes.get().cloned();
        promise(async move {
            match mailboxes {
                Some(mailboxes) => convert::to_js(&mailboxes.flush().await),
                None => Ok(JsValue::UNDEFINED),
            }
        })
    }

    /// Gives each mailbox all that it lacks. Rejects unless those of `relays` are complete then, by
    /// default all.
    #[wasm_bindgen(js_name = fillMailboxes)]
    pub fn fill_mailboxes(&self, relays: Option<Vec<String>>) -> Promise {
        let mailboxes = self.mailboxes.get().cloned();
        promise(async move {
            mailboxes.ok_or(FillError::NoRelays)?.fill(relays).await?;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Deletes the copies at the relays, and uploads no new ones.
    #[wasm_bindgen(js_name = eraseMailboxes)]
    pub fn erase_mailboxes(&self, discards_files: bool) -> Promise {
        let mailboxes = self.mailboxes.get().cloned();
        promise(async move {
            let unused = || HttpError::no_response("the store was opened without relays, or with `mailbox: false`");
            mailboxes.ok_or_else(unused)?.erase(discards_files).await?;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Returns requests that upload missing events, as pairs of a URL and bytes, for a page
    /// that is being closed.
    #[wasm_bindgen(js_name = lastRequests, unchecked_return_type = "Array<[url: string, body: Bytes]>")]
    pub fn last_requests(&self) -> Array {
        let requests = self.mailboxes.get().map(Mailboxes::last_requests);
        let pair = |(url, body): (String, Vec<u8>)| Array::of2(&url.into(), &Uint8Array::from(&body[..]));
        requests.unwrap_or_default().into_iter().map(pair).collect()
    }
}

#[wasm_bindgen]
extern "C" {
    /// A request that is under way, or a reservation.
    type Exchange;

    #[wasm_bindgen(method, getter)]
    fn answer(this: &Exchange) -> Promise;

    #[wasm_bindgen(method, getter)]
    fn received(this: &Exchange) -> usize;

    #[wasm_bindgen(method)]
    fn abort(this: &Exchange);
}

/// Aborts a request when it is dropped.
struct AbortOnDrop(Exchange);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct JsHttpClient {
    send: Function,
    reserve: Function,
}

impl HttpClient for JsHttpClient {
    fn send(&self, url: &str, body: Option<&[u8]>, download: Download) -> Pending<Result<Vec<u8>, HttpError>> {
        let body = body.map_or(JsValue::UNDEFINED, |body| Uint8Array::from(body).into());
        let sent = self
            .send
            .call3(&JsValue::UNDEFINED, &url.into(), &body, &download.bytes_max.into());
        let sent = sent.map(|exchange| AbortOnDrop(exchange.unchecked_into()));
        Box::pin(async move {
            let exchange = sent.map_err(http_error)?;
            let mut answer = JsFuture::from(exchange.0.answer());
            let answer = poll_fn(|cx| {
                download.set_received(exchange.0.received());
                answer.poll_unpin(cx)
            });
            Ok(Uint8Array::new(&answer.await.map_err(http_error)?).to_vec())
        })
    }

    fn reserve(&self, url: &str) -> Pending<Option<Reservation>> {
        let asked = self.reserve.call1(&JsValue::UNDEFINED, &url.into());
        let asked = asked.map(|exchange| AbortOnDrop(exchange.unchecked_into()));
        Box::pin(async move {
            // Polling works without the facade's help.
            let exchange = asked.ok()?;
            let is_granted = JsFuture::from(exchange.0.answer()).await.ok()?.is_truthy();
            is_granted.then(|| Box::new(exchange) as Reservation)
        })
    }
}

fn http_error(error: JsValue) -> HttpError {
    let status = Reflect::get(&error, &"status".into()).ok();
    HttpError {
        status: status.and_then(|status| status.as_f64()).map(|status| status as u16),
        reason: message_of(&error),
    }
}
