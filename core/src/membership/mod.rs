//! Membership: the store secret, the keys derived from it, and the invitations that carry it.
//!
//! Every holder of the secret is a member. This module contains values and computations only: the
//! caller supplies randomness and the time, as everywhere in this crate. The cryptographic
//! primitives are those of RustCrypto, combined only as standards define.
//!
//! Architecture invariant: `membership` uses `id`, the primitives of `wire` and the access key of
//! `mailbox`, and no other module.

mod invitation;
mod proof;
mod secret;

pub use gossipstore_relay_protocol::relay_url;
pub use invitation::{Invitation, InvitationError, NAME_BYTES_MAX, RELAY_BYTES_MAX, RELAYS_MAX};
pub use proof::{CHALLENGE_BYTES, PROOF_BYTES, Prover, Side};
pub use secret::{NamespaceKey, SECRET_BYTES, Secret};
