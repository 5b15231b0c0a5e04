//! The membership log: a set of signed operations that says who may read, write and administer a
//! store (`core/PROTOCOL.md`, section 10). Members and relays evaluate it with this code.
//!
//! * `keys`: signatures.
//! * `operation`: the five kinds of operations, and their bytes.
//! * `roles`: the meaning of a set of operations, as a pure function.
//! * `log`: the stored operations, and the rules by which others are let in.
//! * `drafts`: new operations, with all that they have to list.

mod bug;
mod drafts;
mod groups;
mod keys;
mod log;
mod operation;
mod roles;

pub use bug::LogBug;
pub use keys::{Credential, EncryptionKey, PublicKey, Purpose, Signature, SigningKey};
pub use log::{LOG_BYTES_MAX, Log, LogDigest, LogError, MEMBERS_MAX, Names, OPERATIONS_MAX, Refusal, Sender};
pub use operation::{
    Act, Body, Draft, Identity, NAME_BYTES_MAX, Operation, OperationId, PackHash, PublicKeys, Role, Target, Terms,
    read_ids, read_operations,
};
pub use roles::{Invitation, Member};
