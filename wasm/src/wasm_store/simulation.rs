//! Methods of a store on a simulated network. Times are milliseconds since 1970, and `peer` is the
//! number of a member.

use gossipstore_core::{id::Peer, time::Timestamp};
use gossipstore_net::SimulatedNode;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::WasmStore;
use crate::{
    convert::{self, Bytes},
    error::Failure,
    event::EventListener,
    options,
};

#[wasm_bindgen]
impl WasmStore {
    /// Opens a store in memory that has only the links and the clock that the methods below give
    /// it. `seed` has 32 bytes.
    #[wasm_bindgen(js_name = openSimulated)]
    pub fn open_simulated(
        #[wasm_bindgen(unchecked_param_type = "StoreOptions")] options: JsValue,
        seed: &[u8],
        now: f64,
        listener: EventListener,
    ) -> Result<WasmStore, Failure> {
        let seed = seed.try_into().map_err(|_| Failure::internal("a seed has 32 bytes"))?;
        let (node, tasks, handle) =
            gossipstore_net::open_simulated(options::read(options)?.0, seed, Timestamp(now as u64))?;
        spawn_local(tasks);
        Ok(Self {
            simulated: Some(node),
            ..Self::new(handle, listener, None)
        })
    }

    /// Sets the clock.
    #[wasm_bindgen(js_name = setTime)]
    pub fn set_time(&self, now: f64) -> Result<(), Failure> {
        self.simulated().map(|node| node.set_time(Timestamp(now as u64)))
    }

    /// Does all work that is due. Returns when there will be more.
    pub fn tick(&self) -> Result<Option<f64>, Failure> {
        Ok(self.simulated()?.tick().map(|at| at.0 as f64))
    }

    /// Opens this end of a link.
    pub fn link(&self, peer: u32, other: &WasmStore) -> Result<(), Failure> {
        Ok(self
            .simulated()?
            .link(Peer(peer.into()), other.simulated()?.credential())?)
    }

    /// Closes this end of a link.
    pub fn unlink(&self, peer: u32) -> Result<(), Failure> {
        self.simulated().map(|node| node.unlink(Peer(peer.into())))
    }

    /// Returns whether a linked member is known to hold the same data.
    #[wasm_bindgen(js_name = isInSync)]
    pub fn is_in_sync(&self, peer: u32) -> Result<bool, Failure> {
        Ok(self.simulated()?.is_in_sync(Peer(peer.into())))
    }

    /// Takes the next message for a member.
    #[wasm_bindgen(unchecked_return_type = "[TracedMessage, Bytes] | undefined")]
    pub fn send(&self, peer: u32) -> Result<JsValue, Failure> {
        let next = self.simulated()?.send(Peer(peer.into()));
        convert::to_js(&next.map(|(message, bytes)| (message, Bytes(bytes.into()))))
    }

    /// Delivers the bytes of a message of a member.
    pub fn receive(&self, peer: u32, bytes: Vec<u8>) -> Result<(), Failure> {
        self.simulated().map(|node| node.receive(Peer(peer.into()), bytes))
    }

    fn simulated(&self) -> Result<&SimulatedNode, Failure> {
        let node = self.simulated.as_ref();
        node.ok_or_else(|| Failure::internal("the store is not simulated"))
    }
}
