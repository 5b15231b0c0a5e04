//! Methods that read the data. Values that are not in memory are read from the storage.

use gossipstore_core::{
    ordered::OrderedSet,
    replica::{Key, Replica},
    rows::Document,
};
use gossipstore_net::{Read, StoreError, Values, storage::MaybeSend};
use js_sys::{Array, Promise};
use serde::Serialize;
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use super::WasmStore;
use crate::{
    catch_up,
    convert::{self, Bytes, ValueBytes},
    error::Failure,
    page::ScanRequest,
    promise::promise,
    query::{PackedRowPage, RowQueryRequest},
    write_request::row_key,
};

/// All concurrent values of a key.
#[derive(Serialize, Tsify)]
struct EncodedSiblings {
    /// The winner comes first.
    values: Vec<EncodedSibling>,
    context: Bytes,
}

#[derive(Serialize, Tsify)]
struct EncodedSibling {
    value: ValueBytes,
    /// The replica id of the writer.
    by: String,
    /// The time by the writer's clock, in milliseconds since 1970.
    at: f64,
}

/// The updates of a document, the oldest first.
#[derive(Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
struct EncodedDocument {
    has_row: bool,
    /// Their ids, each with its bytes unless the caller has them.
    #[tsify(type = "[id: string, update: ValueBytes | undefined][]")]
    updates: Vec<(Key, Option<ValueBytes>)>,
}

#[wasm_bindgen]
impl WasmStore {
    /// Reads a key. Like the other reads, it returns a promise if the storage must be read first.
    #[wasm_bindgen(unchecked_return_type = "ValueBytes | undefined | Promise<ValueBytes | undefined>")]
    pub fn get(&self, key: String) -> Result<JsValue, Failure> {
        let key = convert::parse_key(&key)?;
        self.read_values(move |replica, values| value_of(replica, values, &key))
    }

    /// Returns whether a key has a value.
    pub fn has(&self, key: String) -> Result<bool, Failure> {
        let key = convert::parse_key(&key)?;
        self.read(|replica| replica.get(&key).is_some())
    }

    /// Reads several keys at one moment.
    #[wasm_bindgen(
        js_name = getMany,
        unchecked_return_type = "(ValueBytes | undefined)[] | Promise<(ValueBytes | undefined)[]>"
    )]
    pub fn get_many(
        &self,
        #[wasm_bindgen(unchecked_param_type = "string[]")] keys: &Array,
    ) -> Result<JsValue, Failure> {
        let keys = convert::keys(keys)?;
        self.read_values(move |replica, values| {
            let read = keys.iter().map(|key| value_of(replica, values, key));
            read.collect::<Vec<_>>()
        })
    }

    /// Reads all siblings of a key.
    #[wasm_bindgen(unchecked_return_type = "EncodedSiblings | Promise<EncodedSiblings>")]
    pub fn siblings(&self, key: String) -> Result<JsValue, Failure> {
        let key = convert::parse_key(&key)?;
        self.read_values(move |replica, values| {
            let siblings = replica.siblings(&key);
            let encoded = siblings.values.iter().map(|sibling| EncodedSibling {
                value: ValueBytes(values.get(sibling.dot, &key, &sibling.value)),
                by: sibling.dot.author.member().to_string(),
                at: sibling.time.timestamp().0 as f64,
            });
            EncodedSiblings {
                values: encoded.collect(),
                context: Bytes(siblings.context.encode().into()),
            }
        })
    }

    /// Reads the next page of a range.
    #[wasm_bindgen(unchecked_return_type = "Page | Promise<Page>")]
    pub fn scan(
        &self,
        #[wasm_bindgen(unchecked_param_type = "ScanRequest")] request: JsValue,
    ) -> Result<JsValue, Failure> {
        let request: ScanRequest = convert::from_js(request)?;
        self.read_values(move |replica, values| request.page(replica, values))
    }

    /// Reads the first page of a query of rows. Returns a promise if that takes several steps.
    #[wasm_bindgen(unchecked_return_type = "PackedRowPage | Promise<PackedRowPage>")]
    pub fn query(
        &self,
        #[wasm_bindgen(unchecked_param_type = "RowQueryRequest")] request: JsValue,
    ) -> Result<JsValue, Failure> {
        let request: RowQueryRequest = convert::from_js(request)?;
        to_js_or_promise(self.handle()?.query(request.into()), |page| {
            page.map(PackedRowPage::new)
        })
    }

    /// Reads the document of a field. `known` are the ids of the updates that the caller has.
    #[wasm_bindgen(unchecked_return_type = "EncodedDocument | Promise<EncodedDocument>")]
    pub fn document(&self, collection: &str, id: &str, field: String, known: Vec<String>) -> Result<JsValue, Failure> {
        let row = row_key(collection, id)?;
        let known = OrderedSet::from_iter(known.into_iter().map(Key::from));
        self.read_values(move |replica, values| {
            let Document { has_row, updates } = Document::read(replica.store(), &row, &field);
            let updates = updates.into_iter().map(|(id, entry)| {
                let update =
                    (!known.contains(&id)).then(|| ValueBytes(values.get(entry.dot, &entry.key, &entry.value)));
                (id, update)
            });
            EncodedDocument {
                has_row,
                updates: updates.collect(),
            }
        })
    }

    /// Resolves when all earlier writes are executed, so that a read sees them. `undefined` if they
    /// are, as most are when their call returns.
    pub fn executed(&self) -> Option<Promise> {
        let executed = self.handle.get()?.executed()?;
        Some(promise(async move {
            executed.await;
            Ok(JsValue::UNDEFINED)
        }))
    }

    /// Returns a snapshot of the keys under a prefix. With an earlier `snapshot`, also returns the
    /// changes since. `keys` and `versions` are the changes after it that the caller has seen.
    #[wasm_bindgen(js_name = catchUp, unchecked_return_type = "Promise<CatchUp>")]
    pub fn catch_up(
        &self,
        prefix: String,
        snapshot: Option<Vec<u8>>,
        #[wasm_bindgen(unchecked_param_type = "string[]")] keys: &Array,
        versions: &[f64],
    ) -> Result<Promise, Failure> {
        let later = convert::keys(keys)?
            .into_iter()
            .zip(versions.iter().map(|version| *version as u64));
        let known = snapshot
            .map(|snapshot| catch_up::read_known(&snapshot, later))
            .transpose();
        let known = known.map_err(|_| Failure::internal("a snapshot of keys is damaged"))?;
        let caught_up = catch_up::catch_up(self.handle()?.clone(), prefix, known);
        Ok(promise(async move { convert::to_js(&caught_up.await) }))
    }

    /// Resolves when everything that is visible now is durable, or the storage has failed.
    /// `undefined` if that is so already. Rejects if another tab takes the store over first.
    pub fn durable(&self) -> Option<Promise> {
        let durable = self.handle.get()?.durable()?;
        Some(promise(async move {
            durable.await?;
            Ok(JsValue::UNDEFINED)
        }))
    }

    /// Returns when the value of a key expires, in milliseconds since 1970. For a row, pass its
    /// head.
    pub fn expiry(&self, key: &str) -> Result<Option<f64>, Failure> {
        self.read(|replica| Some(replica.store().siblings(key).next()?.expires?.0 as f64))
    }

    /// Returns the result of `read`, or a promise of it if values must be loaded first.
    fn read_values<T: Serialize + MaybeSend + 'static>(
        &self,
        read: impl FnMut(&Replica, &mut Values) -> T + MaybeSend + 'static,
    ) -> Result<JsValue, Failure> {
        to_js_or_promise(self.handle()?.read_values(read), Ok)
    }
}

fn to_js_or_promise<T: 'static, U: Serialize>(
    read: Read<T>,
    encode: impl FnOnce(T) -> Result<U, StoreError> + 'static,
) -> Result<JsValue, Failure> {
    match read {
        Read::Now(result) => convert::to_js(&encode(result)?),
        later @ Read::Later(_) => {
            let result = async move { convert::to_js(&encode(later.resolve().await.map_err(StoreError::from)?)?) };
            Ok(promise(result).into())
        }
    }
}

/// Returns the value of a key, if it has one.
fn value_of(replica: &Replica, values: &mut Values, key: &Key) -> Option<ValueBytes> {
    let (dot, value) = replica.winner(key)?;
    Some(ValueBytes(values.get(dot, key, value)))
}
