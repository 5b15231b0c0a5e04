//! Members, their roles and their enrollments.

use alloc::{sync::Arc, vec::Vec};

use super::{Credential, Identity, Operation, OperationId, PublicKeys, RootKeys};

/// The rights of a member. Each role includes the lower ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    /// Reads the data.
    Reader = 1,
    /// Also changes the data.
    Writer = 2,
    /// Also invites members, and changes their roles.
    Admin = 3,
}

/// The place of one member by one invitation. Roles and removals apply to enrollments. So a removal
/// is for good, and a member that is invited again keeps its identity and its data.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Enrollment {
    /// The invitation. Zeros for the first owner.
    pub invitation: OperationId,
    /// The member.
    pub member: Identity,
}

/// A member. It may have left.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Member {
    /// Names it.
    pub identity: Identity,
    /// The keys that its identity stands for.
    pub root: RootKeys,
    /// Its present keys.
    pub keys: PublicKeys,
    /// The highest role of its enrollments.
    pub granted: Role,
    /// The same, or `None` if it has left.
    pub role: Option<Role>,
    /// The joins of its enrollments, in the order of their arrival.
    pub joins: Vec<Arc<Operation>>,
    /// The enrollments that it has left.
    pub left: Vec<Enrollment>,
    /// The operation that has set its present keys, unless they are its first.
    pub rekey: Option<Arc<Operation>>,
    /// Its `name` operation.
    pub name: Option<Arc<Operation>>,
}

impl Role {
    /// Returns the role with this number.
    pub fn from_byte(byte: u8) -> Option<Self> {
        [Self::Reader, Self::Writer, Self::Admin]
            .into_iter()
            .find(|role| *role as u8 == byte)
    }
}

impl Enrollment {
    /// Returns the enrollment of a member by an invitation.
    pub fn new(invitation: OperationId, member: Identity) -> Self {
        Self { invitation, member }
    }

    /// Returns the address of the statement about an invitation itself.
    pub fn of_invitation(invitation: OperationId) -> Self {
        Self::new(invitation, Identity::default())
    }

    /// Returns an address under no invitation: that of the first owner, a key or a note.
    pub fn uninvited(subject: Identity) -> Self {
        Self::new(OperationId::default(), subject)
    }
}

impl Member {
    /// Iterates over its enrollments.
    pub fn enrollments(&self) -> impl Iterator<Item = Enrollment> + '_ {
        self.joins.iter().map(|join| join.enrollment())
    }

    /// Returns whether it has left, and has since got an enrollment by another invitation. That
    /// gives no access until an admin has removed the enrollments that it has left.
    pub fn is_returning(&self) -> bool {
        self.role.is_none() && self.enrollments().any(|enrollment| !self.left.contains(&enrollment))
    }

    /// Returns the generation of its keys. The first is 0.
    pub fn generation(&self) -> u64 {
        self.rekey.as_ref().map_or(0, |rekey| rekey.generation())
    }

    /// Returns its identity with its present signing key.
    pub fn credential(&self) -> Credential {
        Credential {
            identity: self.identity,
            key: self.keys.signing,
        }
    }

    /// Returns its identity with the key that signs its rekeys.
    pub fn root_credential(&self) -> Credential {
        Credential {
            identity: self.identity,
            key: self.root.identity,
        }
    }
}
