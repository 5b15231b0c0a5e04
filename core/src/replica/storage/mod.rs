//! The replica's side of the storage: opening from records, writing batches, and waiting until
//! they are durable.

pub(super) mod durability;
pub(super) mod opener;
mod persistence;
