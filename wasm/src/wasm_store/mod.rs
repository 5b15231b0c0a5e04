//! One open store, as the facade uses it.

pub mod account;
mod backups;
mod files;
mod inspection;
mod members;
mod pause;
mod presences;
mod reads;
mod search;
mod simulation;
mod writes;

use std::{
    cell::{Cell, OnceCell, RefCell},
    future::poll_fn,
    rc::Rc,
    task::{Context, Poll, ready},
};

use gossipstore_core::replica::Replica;
#[cfg(target_arch = "wasm32")]
use gossipstore_net::{Endpoints, Opening};
use gossipstore_net::{
    Events, Handle, Node, NodeEvent, PartialStore, SimulatedNode, Token, WatchedPrefixes, YieldNow, mailbox::Mailboxes,
};
use js_sys::Promise;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;

use self::pause::Pause;
use crate::{
    convert::{self, Bytes},
    error::{Failure, message_of},
    event::{self, EngineEvent, EventListener},
    options,
    promise::promise,
    query::{PackedRowPage, RowQueryRequest},
};

/// One open store: its replica and its node, which runs as a task of the page until
/// [`WasmStore::close`].
///
/// A store in IndexedDB is returned as soon as single keys can be read
/// ([`WasmStore::get_while_loading`]). Until [`WasmStore::loaded`] resolves, the only other members
/// that may be used are `size`, `id`, `me`, `members`, `status`, `preview`, `watch`, `supersede`
/// and `free`.
///
/// Methods that return a promise have applied their change when they return, so a later read sees
/// it. The promise resolves when the change is durable, and rejects with an `Error` that has a
/// `code`.
#[wasm_bindgen]
#[derive(Debug)]
pub struct WasmStore {
    /// Set when the store is loaded.
    handle: Rc<OnceCell<Handle>>,
    loading: Option<Loading>,
    /// The prefixes under which `changed` events carry values.
    watched: WatchedPrefixes,
    /// If the stored data was gone when the store was opened: the cause and the consequences.
    lost: Option<String>,
    /// The copies at relays, if they are kept.
    #[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "only pages send requests"))]
    pub(crate) mailboxes: OnceCell<Mailboxes>,
    /// Set if the store is on a simulated network.
    simulated: Option<SimulatedNode>,
}

/// A store that is still being loaded.
#[derive(Debug)]
struct Loading {
    /// Reads single keys. `None` when the store is loaded.
    partial: Rc<RefCell<Option<Rc<PartialStore>>>>,
    /// See [`WasmStore::preview`].
    preview: Promise,
    /// Resolves when the store is loaded.
    done: Promise,
    /// Whether another tab has taken the store over during loading.
    is_superseded: Rc<Cell<bool>>,
    /// Held by each query of the disk.
    pause: Rc<Pause>,
}

#[wasm_bindgen]
impl WasmStore {
    /// Opens a store in memory and starts its node. `listener` is called with each event.
    pub fn open(
        #[wasm_bindgen(unchecked_param_type = "StoreOptions")] options: JsValue,
        listener: EventListener,
    ) -> Result<WasmStore, Failure> {
        let (options, endpoints) = options::read(options)?;
        let (node, handle) = gossipstore_net::open(options)?;
        Ok(Self::start(node.sharing(&endpoints), handle, listener, None))
    }

    /// Starts the node of a loaded store.
    pub(crate) fn start(node: Node, handle: Handle, listener: EventListener, lost: Option<String>) -> Self {
        let store = Self::new(handle, listener, lost);
        spawn_local(node.run());
        store
    }

    /// Returns a loaded store whose node does not run yet.
    fn new(handle: Handle, listener: EventListener, lost: Option<String>) -> Self {
        let watched = WatchedPrefixes::default();
        forward_events(&handle, &watched, listener);
        Self {
            handle: Rc::new(handle.into()),
            loading: None,
            watched,
            lost,
            mailboxes: OnceCell::new(),
            simulated: None,
        }
    }

    /// Returns a store that is still being loaded. `partial` reads single keys until then.
    #[cfg(target_arch = "wasm32")]
    pub(crate) fn load(
        partial: PartialStore,
        opening: Opening,
        endpoints: Endpoints,
        listener: EventListener,
        lost: Option<String>,
    ) -> Self {
        let handle = Rc::new(OnceCell::new());
        let watched = WatchedPrefixes::default();
        let partial = Rc::new(partial);
        let preview = promise(read_preview(Rc::clone(&partial)));
        let partial = Rc::new(RefCell::new(Some(partial)));
        let is_superseded = Rc::new(Cell::new(false));
        let pause = Rc::new(Pause::default());
        let done = promise({
            let pause = Rc::clone(&pause);
            let handle = Rc::clone(&handle);
            let watched = watched.clone();
            let partial = Rc::clone(&partial);
            let is_superseded = Rc::clone(&is_superseded);
            let preview = wasm_bindgen_futures::JsFuture::from(preview.clone());
            async move {
                // The first rows come before the other data, and so before the network. If the
                // storage cannot be read, loading reports that.
                let _ = preview.await;
                let (node, loaded) = pause.apply_to(opening.finish()).await?;
                if !is_superseded.get() {
                    forward_events(&loaded, &watched, listener);
                    spawn_local(node.sharing(&endpoints).run());
                }
                // Fails only if it is already set, and this runs once.
                let _ = handle.set(loaded);
                *partial.borrow_mut() = None;
                Ok(JsValue::UNDEFINED)
            }
        });
        Self {
            handle,
            loading: Some(Loading {
                partial,
                preview,
                done,
                is_superseded,
                pause,
            }),
            watched,
            lost,
            mailboxes: OnceCell::new(),
            simulated: None,
        }
    }

    fn partial(&self) -> Option<Rc<PartialStore>> {
        self.loading.as_ref()?.partial.borrow().clone()
    }

    pub(crate) fn handle(&self) -> Result<&Handle, Failure> {
        let unloaded = || Failure::internal("the store was used before it was loaded");
        self.handle.get().ok_or_else(unloaded)
    }

    fn read<T>(&self, read: impl FnOnce(&Replica) -> T) -> Result<T, Failure> {
        Ok(self.handle()?.read(read))
    }

    /// How often the visible data has changed since the store was opened. `changed` events and
    /// pages of a scan have the revision that they show.
    #[wasm_bindgen(getter)]
    pub fn revision(&self) -> f64 {
        self.handle.get().map_or(0, Handle::revision) as f64
    }

    /// Resolves when the store is loaded; `undefined` if it was loaded from the beginning. Rejects
    /// if the stored data cannot be read.
    #[wasm_bindgen(getter)]
    pub fn loaded(&self) -> Option<Promise> {
        self.loading.as_ref().map(|loading| loading.done.clone())
    }

    /// Reads one key while the store is loading: bytes, or `undefined`. Valid only until the first
    /// write.
    #[wasm_bindgen(js_name = getWhileLoading, unchecked_return_type = "Promise<Uint8Array | undefined>")]
    pub fn get_while_loading(&self, key: String) -> Result<Promise, Failure> {
        let key = convert::parse_key(&key)?;
        let partial = self
            .partial()
            .ok_or_else(|| Failure::internal("`get_while_loading` was called after the store was loaded"))?;
        Ok(promise(async move {
            let value = partial.get(&key).await?;
            convert::to_js(&value.map(Bytes))
        }))
    }

    /// Answers a query from the disk while the store is loading, or resolves with `undefined` if it
    /// has to wait. Loading pauses meanwhile, so no write changes the pages that it reads.
    #[wasm_bindgen(js_name = queryWhileLoading, unchecked_return_type = "Promise<PackedRowPage | undefined>")]
    pub fn query_while_loading(
        &self,
        #[wasm_bindgen(unchecked_param_type = "RowQueryRequest")] request: JsValue,
    ) -> Result<Promise, Failure> {
        let request: RowQueryRequest = convert::from_js(request)?;
        let (Some(loading), Some(partial)) = (&self.loading, self.partial()) else {
            return Ok(Promise::resolve(&JsValue::UNDEFINED));
        };
        let (paused, is_superseded) = (loading.pause.hold(), Rc::clone(&loading.is_superseded));
        Ok(promise(async move {
            let page = partial.query(request.into()).await?.filter(|_| !is_superseded.get());
            drop(paused);
            convert::to_js(&page.map(|page| PackedRowPage::new((page, 0))))
        }))
    }

    /// See [`Handle::unsent_rows`].
    #[wasm_bindgen(js_name = unsentRows)]
    pub fn unsent_rows(&self, collection: &str) -> Result<Vec<String>, Failure> {
        let rows = self.handle()?.unsent_rows(collection);
        Ok(rows.iter().map(|row| row.id().into()).collect())
    }

    /// Resolves to the bytes of [`WasmStore::save_preview`], if there are any for the stored data.
    /// `undefined` if the store was loaded from the beginning.
    #[wasm_bindgen(unchecked_return_type = "Promise<Bytes[] | undefined> | undefined")]
    pub fn preview(&self) -> Option<Promise> {
        self.loading.as_ref().map(|loading| loading.preview.clone())
    }

    /// Stores bytes for the next opening, which gets them unless a key under `prefixes` changes.
    #[wasm_bindgen(js_name = savePreview)]
    pub fn save_preview(&self, prefixes: Vec<String>, base: Option<Vec<u8>>, patch: Vec<u8>) -> Result<(), Failure> {
        self.handle().map(|handle| handle.save_preview(prefixes, base, patch))
    }

    /// Checks that the stored record of the patch is current. Returns the offset of the saved bytes
    /// in it, and the times on this device's clock between which none of its keys expires.
    #[wasm_bindgen(js_name = checkPreview)]
    pub fn check_preview(&self, record: &[u8]) -> Option<Vec<f64>> {
        let (offset, valid) = self.handle().ok()?.check_preview(record)?;
        Some([offset as f64, valid.start.0 as f64, valid.end.0 as f64].into())
    }

    /// Returns the keys under these prefixes that have changed since, or `undefined` if unknown.
    #[wasm_bindgen(js_name = previewChanges)]
    pub fn preview_changes(&self) -> Result<Option<Vec<String>>, Failure> {
        let keys = self.handle()?.preview_changes();
        Ok(keys.map(|keys| keys.iter().map(|key| key.as_str().into()).collect()))
    }

    /// Sets the prefixes under which `changed` events carry the current and previous values, or the
    /// rows of a collection. Changes of other keys are only counted.
    pub fn watch(&self, prefixes: Vec<String>) {
        self.watched.set(prefixes);
    }

    /// The id of this member, which its writes carry.
    #[wasm_bindgen(getter)]
    pub fn me(&self) -> Result<String, Failure> {
        Ok(match self.partial() {
            Some(partial) => partial.me(),
            None => self.handle()?.me(),
        }
        .to_string())
    }

    /// The number of plain keys that have a value.
    #[wasm_bindgen(getter)]
    pub fn size(&self) -> usize {
        match (self.handle.get(), self.partial()) {
            (Some(handle), _) => handle.read(Replica::len),
            (None, partial) => partial.map_or(0, |partial| partial.totals().plain_keys()),
        }
    }

    /// The store's id, in hexadecimal, the same for all members.
    #[wasm_bindgen(getter)]
    pub fn id(&self) -> Result<String, Failure> {
        Ok(match self.partial() {
            Some(partial) => partial.store(),
            None => self.handle()?.store(),
        }
        .to_string())
    }

    /// Returns where the data is stored, which members are connected, and why something does not
    /// work.
    #[wasm_bindgen(unchecked_return_type = "Status")]
    pub fn status(&self) -> Result<JsValue, Failure> {
        let mut status = match self.partial() {
            Some(partial) => partial.status(),
            None => self.handle()?.status(),
        };
        status.storage.lost.clone_from(&self.lost);
        convert::to_js(&status)
    }

    /// Reconnects at once, because the browser has reported that the network is back.
    #[wasm_bindgen(js_name = networkChanged)]
    pub fn network_changed(&self) {
        if let Some(handle) = self.handle.get() {
            handle.network_changed();
        }
    }

    /// Switches the network off or on again.
    #[wasm_bindgen(js_name = setDisconnected)]
    pub fn set_disconnected(&self, is_disconnected: bool) -> Result<(), Failure> {
        self.handle().map(|handle| handle.set_disconnected(is_disconnected))
    }

    /// Sets the token for the relays. Stores share connections only if they name the same `user`.
    #[wasm_bindgen(js_name = setToken)]
    pub fn set_token(&self, token: &str, user: &str) -> Result<(), Failure> {
        self.handle().map(|handle| handle.set_token(Token::new(token, user)))
    }

    /// Shows in the status why there is no token. An earlier one stays in use.
    #[wasm_bindgen(js_name = setTokenProblem)]
    pub fn set_token_problem(&self, problem: String) -> Result<(), Failure> {
        self.handle().map(|handle| handle.set_token(Err(problem)))
    }

    /// Replaces the STUN and TURN servers for new connections.
    #[wasm_bindgen(js_name = setIceServers)]
    pub fn set_ice_servers(
        &self,
        #[wasm_bindgen(unchecked_param_type = "readonly IceServerOptions[]")] servers: JsValue,
    ) -> Result<(), Failure> {
        let servers = crate::options::ice_servers(convert::from_js(servers)?);
        self.handle().map(|handle| handle.set_ice_servers(servers))
    }

    /// Links this store with another one of this page, for tests. Returns a function that separates
    /// them.
    #[wasm_bindgen(unchecked_return_type = "() => void")]
    pub fn connect(&self, other: &WasmStore) -> Result<JsValue, Failure> {
        let (connection, exchange) = self.handle()?.connect(other.handle()?)?;
        spawn_local(exchange);
        Ok(Closure::once_into_js(move || connection.end()))
    }

    /// Returns the last event of this opening. After it is closed, the next opening can continue
    /// from there.
    #[wasm_bindgen(js_name = lastEvent)]
    pub fn last_event(&self) -> Option<String> {
        self.handle.get()?.last_event().map(|last| last.to_string())
    }

    /// Stops the store at once, without notifying peers, because another tab has taken it over.
    /// Pending calls fail with `Superseded`.
    pub fn supersede(&self) {
        match (&self.loading, self.handle.get()) {
            (_, Some(handle)) => handle.supersede(),
            (Some(loading), None) => loading.is_superseded.set(true),
            (None, None) => {}
        }
    }

    /// Closes the store and disconnects from the network. Later writes fail with `Closed`.
    pub fn close(&self) -> Result<Promise, Failure> {
        let closed = self.handle()?.close();
        Ok(promise(async move {
            closed.await;
            Ok(JsValue::UNDEFINED)
        }))
    }
}

/// Starts the task that passes events to `listener`. Called before the node starts, so that no
/// event is missed.
fn forward_events(handle: &Handle, watched: &WatchedPrefixes, listener: EventListener) {
    let events = handle.events_under(watched);
    let (handle, watched) = (handle.clone(), watched.clone());
    spawn_local(async move {
        let mut yield_now = YieldNow::default();
        let mut has_ended = false;
        while !has_ended {
            let next = poll_fn(|cx| match events.poll_next(cx) {
                Poll::Pending if events.has_unwatched() => poll_unwatched(&events, &mut yield_now, cx).map(Ok),
                next => next,
            });
            let event = match next.await {
                Ok(event) => event::from_node(event, &events, &watched, &handle).await,
                Err(ended) => {
                    has_ended = true;
                    EngineEvent::Ended { failure: ended.into() }
                }
            };
            // The listener reports its own exceptions. Later events must still reach it.
            if let Err(error) = listener.notify(&event) {
                let failure = Failure::internal(message_of(&error));
                let _ = listener.notify(&EngineEvent::Error { failure });
            }
        }
    });
}

/// Returns an event without changes when the current task is over. A page may write thousands of
/// keys in one task, and needs only the last revision.
fn poll_unwatched(events: &Events, yield_now: &mut YieldNow, cx: &mut Context<'_>) -> Poll<NodeEvent> {
    yield_now.request();
    ready!(yield_now.poll(cx));
    Poll::Ready(NodeEvent::Changed {
        revision: events.take_unwatched().unwrap_or_default(),
        changes: Vec::new(),
    })
}

#[cfg(target_arch = "wasm32")]
async fn read_preview(partial: Rc<PartialStore>) -> Result<JsValue, Failure> {
    let records = partial.preview().await?;
    convert::to_js(&records.map(|records| Vec::from(records.map(|bytes| Bytes(bytes.into())))))
}
