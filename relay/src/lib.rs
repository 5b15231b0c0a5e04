//! The GossipStore relay: a server through which the members of a store find each other and connect
//! until they have a direct path.
//!
//! It runs three libp2p services over WebSockets:
//!
//! * a circuit relay v2 server, which forwards bytes between two members. It cannot read them: they
//!   are encrypted end to end.
//! * a rendezvous server, which tells members that register under the same namespace about each
//!   other. A namespace is a hash, so the relay does not learn the name of the store.
//! * ping, and identify for other libp2p clients. Members of a store do not need identify.
//!
//! On the same port it answers HTTP requests: it keeps mailboxes, which are encrypted copies of
//! stores for members who are never online together, and offers metrics and health checks. It can
//! also admit only the users of one application, add TLS, answer STUN requests, and run as a
//! cluster of several processes.
//!
//! The relay's code calls every connected client a *member*, although the relay cannot check
//! membership.
//!
//! The library offers the same relay for tests and for embedding: [`Relay::start`], then
//! [`Relay::run`].

mod admission;
mod circuits;
mod cluster;
mod connections;
mod folder;
mod http;
mod identity;
mod limits;
mod listener;
mod mailboxes;
mod metrics;
mod options;
mod refusals;
mod rendezvous;
mod server;
mod shares;
mod site_buckets;
mod source;
mod storage;
mod stun;
mod tasks;
mod tls;
mod token_bucket;

pub use admission::{AdmissionOptions, AllowedOrigin, InvalidOrigin, TokenKeys, TokenOptions};
pub use identity::{Identity, IdentityError};
pub use limits::Limits;
pub use listener::{AddressRange, InvalidRange};
pub use mailboxes::{LostObjects, MailboxOptions, SimulatedMailboxes, Verification};
pub use options::{Options, StartError};
pub use server::Relay;
pub use storage::{ClusterOptions, Storage};
pub use tls::{AcmeOptions, TlsOptions};
