//! The secrets and keys of members, and the invitations that carry some of them.
//!
//! The membership log itself is in `gossipstore_relay_protocol::members`, because relays evaluate
//! it too. This module contains values and computations only: the caller supplies randomness and
//! the time, as everywhere in this crate. The cryptographic primitives are those of RustCrypto and
//! dalek, combined only as standards define.
//!
//! Architecture invariant: `membership` uses `id` and the primitives of `wire`, and no other
//! module.

pub(crate) mod authority;
mod delegation;
mod discovery;
pub(crate) mod hpke;
mod invitation;
pub(crate) mod keys;
mod pasted;
mod proof;
mod record;
pub(crate) mod secret;

pub use authority::Authority;
pub use delegation::Delegation;
pub use discovery::{DiscoverySecret, NamespaceKey};
pub use gossipstore_relay_protocol::{
    members::{Invitation as LoggedInvitation, NAME_BYTES_MAX as MEMBER_NAME_BYTES_MAX, *},
    relay_url,
};
pub use invitation::{Invitation, InvitationError, NAME_BYTES_MAX, RELAY_BYTES_MAX, RELAYS_MAX};
pub use keys::{DecryptionKeys, KeyPair, Keys};
pub use proof::{Proof, Prover};
pub use record::{KeySource, Membership, Ticket};
pub use secret::{SECRET_BYTES, Secret};
