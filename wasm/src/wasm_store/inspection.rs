//! Methods that show the inside of the replica.

use gossipstore_core::{
    causality::FIRST_PLAIN_KEY,
    replica::Scan,
    rows::{self, RowKey},
};
use gossipstore_net::DotRange;
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{convert, error::Failure};

/// The most names of collections that are listed.
const COLLECTIONS_MAX: usize = 1_000;

#[wasm_bindgen]
impl WasmStore {
    /// Returns the version vector: all events of each author.
    #[wasm_bindgen(unchecked_return_type = "DotRange[]")]
    pub fn vector(&self) -> Result<JsValue, Failure> {
        let range = |(author, last)| DotRange::new(author, 1, last);
        convert::to_js(&self.read(|replica| replica.vector().iter().map(range).collect::<Vec<_>>())?)
    }

    /// Returns the live dots of a key, that of the winner first.
    #[wasm_bindgen(unchecked_return_type = "DotRange[]")]
    pub fn dots(&self, key: &str) -> Result<JsValue, Failure> {
        let dots: Vec<_> = self.read(|replica| {
            let dots = rows::value_dots(replica.store(), &key.into()).into_iter();
            dots.map(|dot| DotRange::new(dot.author, dot.n, dot.n)).collect()
        })?;
        convert::to_js(&dots)
    }

    /// Returns the names of the collections that have entries, sorted.
    pub fn collections(&self) -> Result<Vec<String>, Failure> {
        self.read(|replica| {
            let mut names = Vec::new();
            let mut from = String::new();
            while names.len() < COLLECTIONS_MAX {
                let scan = Scan {
                    gte: Some(&from),
                    lt: Some(FIRST_PLAIN_KEY),
                    ..Scan::default()
                };
                let Some(row) = replica
                    .store()
                    .scan(&scan)
                    .find_map(|(key, ..)| RowKey::of(&key.into()))
                else {
                    break;
                };
                // The first text after all keys of this collection.
                from = ["\0", row.collection(), "\x01"].concat();
                names.push(row.collection().to_owned());
            }
            names
        })
    }

    /// Begins or ends the trace of messages. Each traced message causes a `statusChanged` event.
    #[wasm_bindgen(js_name = setTracing)]
    pub fn set_tracing(&self, is_on: bool) -> Result<(), Failure> {
        self.handle().map(|handle| handle.set_tracing(is_on))
    }

    /// Returns the messages since the last call.
    #[wasm_bindgen(js_name = takeTrace, unchecked_return_type = "TracedMessage[]")]
    pub fn take_trace(&self) -> Result<JsValue, Failure> {
        convert::to_js(&self.handle()?.take_trace())
    }
}
