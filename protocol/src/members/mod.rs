//! The membership log: signed operations that say who may read, write and administer a store
//! (`core/PROTOCOL.md`, section 10). Members and relays evaluate it with this code.
//!
//! Each admin signs a *policy* with all its statements. The policies of the present admins form one
//! *table*, in which the greatest value of each statement counts.
//!
//! * `keys`, `operation`, `statement` and `invitation`: the values, and their bytes.
//! * `table`: sorted statements, and their union.
//! * `evaluation`: decides which operations count, as a pure function.
//! * `log`: its result. `witness` lets newcomers in, and `undone` reports lost decisions.
//! * `edit`: the statements for each call of an admin. `reissue` saves those of a key that ends.

mod bug;
mod edit;
mod evaluation;
mod groups;
mod invitation;
mod keys;
mod limits;
mod log;
mod member;
mod operation;
mod reissue;
mod statement;
mod table;
mod undone;
mod witness;

pub use bug::LogBug;
pub use edit::Edit;
pub use invitation::{Invitation, Terms};
pub use keys::{Credential, EncryptionKey, PublicKey, PublicKeys, Purpose, RootKeys, Signature, SigningKey};
pub use limits::*;
pub use log::{Log, LogDigest, LogError, Names, RevocationDigest};
pub use member::{Enrollment, Member, Role};
pub use operation::{
    Body, Draft, Handover, Identity, Join, Operation, OperationId, PackHash, Rekey, read_ids, read_offer,
    read_operations,
};
pub use statement::{Column, Statement, Value};
pub use table::Table;
pub use witness::Refusal;
