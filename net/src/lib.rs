//! A libp2p node that runs a GossipStore replica, with the same code in a browser tab (`wasm32`)
//! and in a native process.
//!
//! `gossipstore_core::replica` is a pure state machine. This crate owns the parts that it must not
//! have: sockets, timers, the clock, storage and random numbers. [`open()`] returns a [`Node`], the
//! future that does the work, and a [`Handle`] to read, write and subscribe from anywhere.
//!
//! | module | owns |
//! |---|---|
//! | `node` | the event loop of one store, which joins the replica, the storage and the clock |
//! | `endpoint` | the swarm that the stores of a page or process share, and a driver for each |
//! | `replica` | the replica behind its lock, its subscribers, and the import of files |
//! | `file_state`, `relay_view`, `relay_clock`, `sync_history` | parts of the state behind that lock, which know no other part |
//! | `administration` | invitations and changes of roles, for callers |
//! | `account` | the list of a person's stores, and the first step of a lock-out |
//! | [`storage`] | the storage interface, loading a store from it, and writing to it |
//! | [`mailbox`] | encrypted copies of the store at relays, for members who are never online together |
//! | `discovery` | relays, members found there or introduced by others, upgrades to direct connections |
//! | `link` | connections to other devices: a channel for each store, frames, flow control, rate limits, keep-alive |
//! | `transport` | WebSocket, TCP, relay circuits and WebRTC, and the addresses for them |
//! | `runtime` | clocks, timers and randomness, real or simulated; backoff and yielding |
//!
//! A write: [`Handle::transact`] passes the command to the replica at once, so that the next read
//! sees it. The node gossips the transaction to every linked member, and the storage writer
//! persists it.
//!
//! A new link: the endpoint connects to a relay and reserves a slot there. It registers under the
//! store's name of the day, finds other members, and dials one through a relay circuit. Both open a
//! `/gossipstore/sync/1` stream, and on it a channel for the store (`link::channels`,
//! `link::identity`). They merge
//! their membership logs. Only if both are members by it do they see each other's gossip and
//! exchange sessions. Two browsers also try a direct WebRTC connection, which then replaces the
//! circuit.
//!
//! Architecture invariant: only `transport`, `storage`, `endpoint::swarm`, `runtime::yield_now` and
//! the HTTP client of `mailbox` depend on the platform. Architecture invariant: the state machines
//! of `discovery`, `gossip`, `link::multipath`, `link::liveness`, `link::rate_limit` and
//! `mailbox::schedule` read no clock and draw no random numbers; their callers pass both in.
//! Architecture invariant: being offline is no error. Only an `OpenError` keeps a replica from
//! working.

mod account;
mod administration;
mod discovery;
mod endpoint;
mod error;
mod file_state;
mod files;
mod gossip;
mod handle;
mod limits;
mod line;
mod link;
pub mod mailbox;
mod member_list;
#[cfg(test)]
mod memory_swarm;
mod node;
mod open;
mod options;
mod relay_clock;
mod relay_view;
mod replica;
mod rescue;
mod runtime;
mod secrets;
mod status;
pub mod storage;
mod sync_history;
mod transport;
mod validated_options;

pub use account::{Account, AccountError, AccountList, AccountStore, FirstSignIn, NewMember, Sighting, unite_relays};
pub use administration::{
    ChangeOptions, InviteOptions, LeaveOptions, ListedMember, LockOutOptions, LockedOut, Members, MembersError,
    RemoveOptions, RevokeOptions,
};
pub use endpoint::Endpoints;
pub use error::{Ended, ImportError, OpenError, StoreError};
pub use files::{FileWriter, Files};
pub use gossipstore_core::{
    account::{Root, Slot},
    membership::{Authority, Credential, Invitation, InvitationError, Membership, Secret},
    pack::{Rescued, SkippedPart},
    roster::MemberError,
};
pub use handle::{Exported, Handle, RestoreOptions};
pub use member_list::{InvitationInfo, InvitationReport, MemberInfo, MemberList, MemberRole, WaitingInfo};
pub use node::Node;
pub use open::{Opening, Summary, open, open_simulated, open_stored, summarize};
pub use options::{FileLimit, IceServer, Options, Token};
pub use relay_view::SocketWait;
pub use replica::hint_cache::Hints;
pub use replica::{
    Executed,
    events::{Events, NodeEvent, WatchedPrefixes, is_watched},
    local_peers::LocalConnection,
    simulated_node::SimulatedNode,
    trace::{DotRange, MessageDirection, TracedMessage},
};
pub use rescue::rescue;
pub use runtime::{environment::Environment, simulated_system::SimulatedSystem, yield_now::YieldNow};
pub use status::{
    Access, Confirmation, FilesStatus, InvitationRefusal, MailboxState, MailboxStatus, Network, PeerPath, PeerStatus,
    Refusals, RelayState, RelayStatus, Status, StorageKind, StorageStatus, SyncProgress, SyncState, TabRole,
};
pub use storage::{
    partial_store::PartialStore,
    reads::{Read, Values},
};
