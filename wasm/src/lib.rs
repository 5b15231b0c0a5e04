//! wasm-bindgen bindings of GossipStore, on which the TypeScript facade of the npm package
//! `@gossipstore/core` is built.
//!
//! This crate only converts and forwards. A [`wasm_store::WasmStore`] is one open store: it wraps a
//! `gossipstore_net::Handle`, runs the node as a task of the page, and converts bytes, strings and
//! plain objects to Rust values and back. The rules of the store are in core, the rules of the
//! network in net, and conveniences (iterators, typed values, events) in `ts/`.
//!
//! How values are passed between JavaScript and Rust (see `docs/internals/architecture.md`):
//! * Values are bytes in a `Uint8Array`. The facade's codec encodes and decodes them; this crate
//!   never looks inside.
//! * Batches are columns (an array of keys beside an array of values), passed in one call.
//! * Objects are converted by serde-wasm-bindgen, and tsify derives their declarations.
//!
//! wasm-bindgen writes the declarations of this crate to `generated/types/gossipstore.d.ts`.
//!
//! Architecture invariant: applications never see the names in this crate. The facade's `host.ts`
//! is between.

mod catch_up;
mod convert;
pub mod error;
pub mod event;
mod fold;
#[cfg(target_arch = "wasm32")]
pub mod indexed_db;
pub mod invitation;
pub mod limits;
#[cfg(target_arch = "wasm32")]
mod listener;
#[cfg(all(target_arch = "wasm32", debug_assertions))]
pub mod log;
#[cfg(target_arch = "wasm32")]
mod mailbox;
#[cfg(target_arch = "wasm32")]
pub mod opening;
mod options;
mod page;
mod panic;
mod promise;
mod query;
#[cfg(target_arch = "wasm32")]
pub mod record_store;
#[cfg(target_arch = "wasm32")]
pub mod rescue;
mod row_changes;
pub mod wasm_store;
mod write_request;

pub use panic::on_panic;
