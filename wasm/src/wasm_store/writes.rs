//! Methods that change the data. Each returns a promise that resolves when the change is durable,
//! or `undefined` if it is already.

use futures::FutureExt as _;
use gossipstore_core::{
    replica::{Command, RequestId, Write},
    store::ClientId,
};
use gossipstore_net::StoreError;
use js_sys::{Array, Promise};
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{convert, error::Failure, promise::promise};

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
        // Both are integers up to 2^53, so the casts are exact.
        match client.zip(n) {
            Some((client, n)) => {
                let (client, n) = (ClientId(client as u64), n as u64);
                settle(handle.call(RequestId { client, n }, command))
            }
            None => settle(handle.command(command)),
        }
    }

    /// Merges an exported file, as if a peer had sent it. Resolves when that is durable.
    #[wasm_bindgen(js_name = importFile)]
    pub fn import_file(&self, file: Vec<u8>) -> Result<Promise, Failure> {
        let imported = self.handle()?.import(file);
        Ok(promise(async move {
            imported.await?;
            Ok(JsValue::UNDEFINED)
        }))
    }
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
