//! Methods that change the data. Each returns a promise that resolves when the change is durable,
//! or `undefined` if it is already.

use futures::FutureExt as _;
use gossipstore_core::{
    replica::{Command, RequestId, WriteBatch},
    store::ClientId,
};
use gossipstore_net::{Handle, StoreError};
use js_sys::{Array, Promise};
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{
    convert,
    error::Failure,
    promise::promise,
    write_request::{WriteOutcome, WriteRequest},
};

#[wasm_bindgen]
impl WasmStore {
    /// Writes rows and keys in one transaction, or undoes earlier writes.
    ///
    /// `client` and `n` are the request id. With one, the call can be repeated without being
    /// executed twice, for example because this page ended before it answered.
    ///
    /// Returns the progress, or a promise of it if values must be read first: no other call may be
    /// made until that settles. The outcome is `undefined` if the batch has failed as a whole.
    #[wasm_bindgen(unchecked_return_type = "WriteProgress | Promise<WriteProgress>")]
    pub fn write(
        &self,
        #[wasm_bindgen(unchecked_param_type = "WriteRequest")] request: JsValue,
        client: Option<f64>,
        n: Option<f64>,
    ) -> Result<JsValue, Failure> {
        let mut batch = WriteBatch::try_from(convert::from_js::<WriteRequest>(request)?)?;
        let (handle, request) = (self.handle()?.clone(), request_id(client, n));
        let Some(values) = handle.load_for(&mut batch) else {
            return submit(&handle, batch, request);
        };
        let progress = promise(async move {
            batch.values.extend(values.await.map_err(StoreError::from)?);
            submit(&handle, batch, request)
        });
        Ok(progress.into())
    }

    /// Deletes every key and row. The request id is that of [`WasmStore::write`].
    pub fn clear(&self, client: Option<f64>, n: Option<f64>) -> Result<Option<Promise>, Failure> {
        let handle = self.handle()?;
        match request_id(client, n) {
            Some(request) => settle(handle.call(request, Command::Clear)),
            None => settle(handle.command(Command::Clear)),
        }
    }
}

#[wasm_bindgen(typescript_custom_section)]
const WRITE_PROGRESS: &str = "
/** The outcome of a batch when it is visible, and a promise if it is not durable yet. */
export type WriteProgress = [
  outcome: WriteOutcome | undefined | Promise<WriteOutcome | undefined>,
  durable: Promise<undefined> | undefined,
];";

fn submit(handle: &Handle, batch: WriteBatch, request: Option<RequestId>) -> Result<JsValue, Failure> {
    let (executed, durable) = handle.submit(batch, request);
    let durable = settle(durable)?;
    let mut outcome = Box::pin(async { convert::to_js(&executed.await.map(WriteOutcome::from)) });
    let outcome = outcome
        .as_mut()
        .now_or_never()
        .unwrap_or_else(|| Ok(promise(outcome).into()))?;
    Ok(Array::of2(&outcome, &durable.into()).into())
}

fn request_id(client: Option<f64>, n: Option<f64>) -> Option<RequestId> {
    // Both are integers up to 2^53, so the casts are exact.
    let (client, n) = (ClientId(client? as u64), n? as u64);
    Some(RequestId { client, n })
}

/// Returns a promise for the end of a change, or `undefined` if it has ended, as in memory.
fn settle(done: impl Future<Output = Result<(), StoreError>> + 'static) -> Result<Option<Promise>, Failure> {
    let mut done = Box::pin(done);
    if let Some(result) = done.as_mut().now_or_never() {
        return Ok(result.map(|()| None)?);
    }
    Ok(Some(promise(async move {
        done.await?;
        Ok(JsValue::UNDEFINED)
    })))
}
