//! Discovery of other members, through relays and through linked members.
//!
//! As soon as a relay is connected, the node registers under the store's namespace, asks for the
//! other members and dials some of them. Members that are linked directly also introduce others by
//! peer exchange.

pub(crate) mod members;
pub(crate) mod namespaces;
pub(crate) mod peer_exchange;
pub(crate) mod registrations;
pub(crate) mod relays;
pub(crate) mod requests;
pub(crate) mod reservation_expiry;
#[cfg(test)]
mod simulation;
pub(crate) mod upgrades;
