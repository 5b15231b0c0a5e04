//! Methods that change the data. Each returns a promise that resolves when the change is durable,
//! or `undefined` if it is already.

use futures::FutureExt as _;
use gossipstore_core::{
    replica::{Command, RequestId, Write, WriteBatch},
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
    /// Commits writes as one transaction. They are columns of equal length: keys; values, where
    /// `null` is a deletion and a number is an addition to a counter; contexts, where `undefined`
    /// supersedes the current values.
    ///
    /// `client` and `n` are the request id. With one, the call can be repeated without being
    /// executed twice, for example because this page ended before it answered.
    pub fn transact(
        &self,
        #[wasm_bindgen(unchecked_param_type = "string[]")] keys: &Array,
        #[wasm_bindgen(unchecked_param_type = "(Uint8Array | number | null)[]")] values: &Array,
        #[wasm_bindgen(unchecked_param_type = "(Uint8Array | undefined)[] | undefined")] contexts: Option<Array>,
        client: Option<f64>,
        n: Option<f64>,
    ) -> Result<Option<Promise>, Failure> {
        let writes = convert::writes(keys, values, contexts.as_ref())?;
        self.command(Command::Transact(writes), client, n)
    }

    /// As [`WasmStore::transact`], but only if the siblings of every expected key are still those
    /// of the context that was read. Fails with `TransactionConflict` otherwise. `expected` has two
    /// columns: the keys, and their contexts.
    #[wasm_bindgen(js_name = transactIf)]
    pub fn transact_if(
        &self,
        #[wasm_bindgen(unchecked_param_type = "readonly [keys: string[], contexts: Uint8Array[]]")] expected: &Array,
        #[wasm_bindgen(unchecked_param_type = "string[]")] keys: &Array,
        #[wasm_bindgen(unchecked_param_type = "(Uint8Array | number | null)[]")] values: &Array,
        #[wasm_bindgen(unchecked_param_type = "(Uint8Array | undefined)[] | undefined")] contexts: Option<Array>,
        client: Option<f64>,
        n: Option<f64>,
    ) -> Result<Option<Promise>, Failure> {
        let expected = convert::expected(expected)?;
        let writes = convert::writes(keys, values, contexts.as_ref())?;
        self.command(Command::TransactIf { expected, writes }, client, n)
    }

    /// As [`WasmStore::transact`], for one value.
    pub fn put(
        &self,
        key: &str,
        value: &[u8],
        client: Option<f64>,
        n: Option<f64>,
    ) -> Result<Option<Promise>, Failure> {
        let (key, value, context) = (convert::parse_key(key)?, value.into(), None);
        self.command(Command::Transact(vec![Write::Put { key, value, context }]), client, n)
    }

    /// As [`WasmStore::transact`], for many small writes: all keys in one string with the length of
    /// each in UTF-16 units, and all values in one buffer with the length of each, which is
    /// negative for a deletion.
    #[wasm_bindgen(js_name = transactPacked)]
    pub fn transact_packed(
        &self,
        keys: &str,
        units: &[u32],
        bytes: &[u8],
        lengths: &[i32],
        client: Option<f64>,
        n: Option<f64>,
    ) -> Result<Option<Promise>, Failure> {
        let writes = convert::packed_writes(convert::packed_keys(keys, units)?, bytes, lengths)?;
        self.command(Command::Transact(writes), client, n)
    }

    /// Deletes every key. Otherwise as [`WasmStore::transact`].
    pub fn clear(&self, client: Option<f64>, n: Option<f64>) -> Result<Option<Promise>, Failure> {
        self.command(Command::Clear, client, n)
    }

    fn command(&self, command: Command, client: Option<f64>, n: Option<f64>) -> Result<Option<Promise>, Failure> {
        let handle = self.handle()?;
        match request_id(client, n) {
            Some(request) => settle(handle.call(request, command)),
            None => settle(handle.command(command)),
        }
    }

    /// Writes rows and keys, or undoes earlier writes. Otherwise as [`WasmStore::transact`].
    ///
    /// Returns the progress, or a promise of it if values must be read first: no other call may be
    /// made until that settles. The outcome is `undefined` if the request was executed before.
    #[wasm_bindgen(unchecked_return_type = "WriteProgress | Promise<WriteProgress>")]
    pub fn write(
        &self,
        #[wasm_bindgen(unchecked_param_type = "WriteRequest")] request: JsValue,
        client: Option<f64>,
        n: Option<f64>,
    ) -> Result<JsValue, Failure> {
        let mut batch = WriteBatch::try_from(serde_wasm_bindgen::from_value::<WriteRequest>(request)?)?;
        let (handle, request) = (self.handle()?.clone(), request_id(client, n));
        let Some(values) = handle.load_for(&batch) else {
            return submit(&handle, batch, request);
        };
        let progress = promise(async move {
            batch.values.extend(values.await.map_err(StoreError::from)?);
            submit(&handle, batch, request)
        });
        Ok(progress.into())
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
