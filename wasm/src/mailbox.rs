//! Sends the requests to mailboxes with a function of the facade, which uses `fetch`.

use std::time::Duration;

use futures::FutureExt as _;
use gossipstore_net::{
    mailbox::{FillError, HttpClient, HttpError, Mailboxes},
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
    /// bytes to a URL, or makes a GET without any, and resolves to the answer. It rejects with an
    /// error that has the HTTP `status`, if there was an answer.
    #[wasm_bindgen(js_name = syncMailboxes)]
    pub fn sync_mailboxes(
        &self,
        #[wasm_bindgen(
            unchecked_param_type = "(url: string, body: Bytes | undefined, bytesMax: number, timeoutMs: number) => Promise<Uint8Array>"
        )]
        send: Function,
    ) -> Result<(), Failure> {
        let mailboxes = self.handle()?.mailboxes(JsHttpClient(send));
        if self.mailboxes.set(mailboxes.clone()).is_ok() {
            spawn_local(mailboxes.run());
        }
        Ok(())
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

struct JsHttpClient(Function);

impl HttpClient for JsHttpClient {
    fn send(
        &self,
        url: &str,
        body: Option<Vec<u8>>,
        bytes_max: usize,
        timeout: Duration,
    ) -> Pending<Result<Vec<u8>, HttpError>> {
        let body = body.map_or(JsValue::UNDEFINED, |body| Uint8Array::from(&body[..]).into());
        let timeout_ms = (timeout.as_millis() as f64).into();
        let arguments = Array::of4(&url.into(), &body, &bytes_max.into(), &timeout_ms);
        let response = self.0.apply(&JsValue::UNDEFINED, &arguments);
        async move {
            let response = JsFuture::from(Promise::from(response.map_err(http_error)?)).await;
            response
                .map(|response| Uint8Array::new(&response).to_vec())
                .map_err(http_error)
        }
        .boxed_local()
    }
}

fn http_error(error: JsValue) -> HttpError {
    let status = Reflect::get(&error, &"status".into()).ok();
    HttpError {
        status: status.and_then(|status| status.as_f64()).map(|status| status as u16),
        reason: message_of(&error),
    }
}
