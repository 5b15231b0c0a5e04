//! The membership log: signed operations that name the readers, writers and admins of a store
//! (`core/PROTOCOL.md`, section 10). Members and relays evaluate it with this code.
//!
//! # Example
//!
//! Ada creates a store. Her *join* is its first operation, and makes her the owner.
//!
//! 1. Ada invites a writer. She signs a *policy* with all her decisions so far, as *statements*:
//!    "invitation 7 is open, for one writer, until Friday", and "this relay is a witness for it".
//! 2. Ben opens the link on Thursday, while Ada is offline. He signs a join, with his own key and
//!    with the key in the link.
//! 3. The relay checks the invitation against its clock, and signs the join, too. That
//!    *attestation* by a *witness* lets all devices accept the join later, without a clock. Ben now
//!    has the *enrollment* (invitation 7, Ben), as a writer.
//! 4. Ada removes Ben. Her next policy says "(invitation 7, Ben) is removed" and "invitation 7 is
//!    closed". It includes or outranks each of her earlier statements, so logs drop her first
//!    policy. They also drop Ben's join, which has no effect any more.
//! 5. The owner's removal outranks every role of that enrollment, and so is final. But Ada can
//!    invite Ben again: the new invitation gives him another enrollment.
//!
//! With several admins, their policies are merged into one *table*. Of two statements on the same
//! matter, the one with the higher rank counts. So the order of their arrival does not matter.
//!
//! # Modules
//!
//! * `keys`, `operation`, `statement` and `invitation`: the values, and their bytes.
//! * `table`: sorted statements, and their union.
//! * `evaluation`: decides which operations count, as a pure function.
//! * `log`: its result. `witness` lets newcomers in, and `undone` reports lost decisions.
//! * `edit`: the statements for each call of an admin. `reissue` saves those of a key that ends.
//! * `cleanup`: the statements about deleted data.

mod cleanup;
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

pub use cleanup::Cutoff;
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
