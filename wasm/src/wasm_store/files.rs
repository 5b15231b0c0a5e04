//! Methods that add and read the bytes of files. Each takes the 72 bytes of a reference: key, hash
//! and size.

use std::pin::pin;

use futures::future::{Either, select};
use gossipstore_core::files::Reference;
use gossipstore_net::StoreError;
use js_sys::{Promise, Uint8Array};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use super::WasmStore;
use crate::{error::Failure, promise::promise};

#[wasm_bindgen]
impl WasmStore {
    /// Stores a chunk. Resolves with its hash when it is durable.
    #[wasm_bindgen(js_name = addChunk, unchecked_return_type = "Promise<Bytes>")]
    pub fn add_chunk(&self, file: &[u8], chunk: u32, bytes: Vec<u8>) -> Result<Promise, Failure> {
        let (files, file) = (self.handle()?.files(), reference(file)?);
        Ok(promise(async move {
            Ok(to_js(&files.add_chunk(file, chunk, bytes).await?.0))
        }))
    }

    /// Completes a file, given the hashes of its chunks. Resolves with its hash. Fails if the
    /// reference has another one, unless that is all zeros.
    #[wasm_bindgen(js_name = finishFile, unchecked_return_type = "Promise<Bytes>")]
    pub fn finish_file(&self, file: &[u8], hashes: Vec<u8>) -> Result<Promise, Failure> {
        let (files, file) = (self.handle()?.files(), reference(file)?);
        Ok(promise(
            async move { Ok(to_js(&files.finish(file, hashes).await?.hash.0)) },
        ))
    }

    /// Deletes the chunks of a file that could not be added.
    #[wasm_bindgen(js_name = abortFile, unchecked_return_type = "Promise<undefined>")]
    pub fn abort_file(&self, file: &[u8]) -> Result<Promise, Failure> {
        let files = self.handle()?.files();
        let file = reference(file)?;
        Ok(promise(async move {
            files.abort(file).await?;
            Ok(JsValue::UNDEFINED)
        }))
    }

    /// Returns whether all bytes of a file are on this device.
    #[wasm_bindgen(js_name = hasFile)]
    pub fn has_file(&self, file: &[u8]) -> Result<bool, Failure> {
        Ok(self.handle()?.files().has_all(&reference(file)?))
    }

    /// Reads a chunk, from another device if need be. Unless `waits`, it asks each source only
    /// once. When `aborted` settles, the download ends and the read fails.
    #[wasm_bindgen(js_name = readChunk, unchecked_return_type = "Promise<Bytes>")]
    pub fn read_chunk(&self, file: &[u8], chunk: u32, waits: bool, aborted: Promise) -> Result<Promise, Failure> {
        let (files, file) = (self.handle()?.files(), reference(file)?);
        Ok(promise(async move {
            match select(pin!(files.read(file, chunk, waits)), JsFuture::from(aborted)).await {
                Either::Left((bytes, _)) => Ok(to_js(&bytes?)),
                Either::Right(_) => Err(StoreError::FileUnavailable.into()),
            }
        }))
    }
}

fn reference(bytes: &[u8]) -> Result<Reference, Failure> {
    Reference::from_fields(bytes).ok_or_else(|| Failure::internal("the reference to a file is damaged"))
}

fn to_js(bytes: &[u8]) -> JsValue {
    Uint8Array::from(bytes).into()
}
