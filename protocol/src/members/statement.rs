//! The statements of a table.
//!
//! ```text
//! statement = value + flags (1), [invitation (16)], [subject (16)], [time], [length, data]
//! flags       16, 32, 64 and 128: these four fields follow
//! ```
//!
//! A missing id is that of the previous statement, but a new invitation begins with a subject of
//! zeros.

use alloc::vec::Vec;

use super::{Enrollment, Identity, Invitation, OperationId, Role};
use crate::bytes::{DecodeError, Reader, Writer as _};

/// The most bytes of a note.
pub(super) const DATA_BYTES_MAX: usize = 12 * 1024;

/// The kind of fact that a statement states. A table has one statement for each address and column.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Column {
    /// The state of an invitation.
    Invitation,
    /// A key that may attest the joins by an invitation.
    Witness,
    /// The role of an enrollment.
    Role,
    /// Whether an enrollment is an admin's. It counts only from the owner.
    Admin,
    /// A key that an admin has or had.
    Key,
    /// Bytes for an account. They count only in its own store.
    Note,
    /// Orders the lists of packs of one signer.
    Revision,
    /// The tenure of an admin: the time for which it has its rights. It counts only from the owner.
    Tenure,
    /// The needs of later versions.
    Version,
}

/// The value of a statement. At equal times, the later variant of a column is the greater value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Value {
    /// The invitation gives enrollments. The data are its terms.
    Open,
    /// Only its enrollments that have a role stay.
    Closed,
    /// All its enrollments are removed.
    Banned,
    /// The subject is the id of a witness's key.
    Witness,
    /// The enrollment is a writer's.
    Writer,
    /// The enrollment is a reader's.
    Reader,
    /// The enrollment is removed, regardless of the times of other statements.
    Removed,
    /// The enrollment is an admin's.
    Admin,
    /// The enrollment is no admin's.
    NoAdmin,
    /// The same, regardless of the times of other statements.
    NeverAdmin,
    /// The subject is the id of a credential, whose void policies are reported.
    Key,
    /// They are not reported any more.
    MutedKey,
    /// The data are a note, and the subject is their hash.
    Note,
    /// The time is that of the last list of packs.
    Revision,
    /// The subject is a member whose last tenure ended at this time: only its policies that repeat
    /// the statement count. Or it is a handover, whose policy counts no more.
    Tenure,
    /// The store needs a newer version. Address, time and data are for that version to define.
    NeedsNewerVersion,
}

/// Each value at the position of its number, with its column.
const VALUES: [(Value, Column); 16] = [
    (Value::Open, Column::Invitation),
    (Value::Closed, Column::Invitation),
    (Value::Banned, Column::Invitation),
    (Value::Witness, Column::Witness),
    (Value::Writer, Column::Role),
    (Value::Reader, Column::Role),
    (Value::Removed, Column::Role),
    (Value::Admin, Column::Admin),
    (Value::NoAdmin, Column::Admin),
    (Value::NeverAdmin, Column::Admin),
    (Value::Key, Column::Key),
    (Value::MutedKey, Column::Key),
    (Value::Note, Column::Note),
    (Value::Revision, Column::Revision),
    (Value::Tenure, Column::Tenure),
    (Value::NeedsNewerVersion, Column::Version),
];

/// One statement of an admin.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Statement {
    /// Its address. In place of a member, the subject may be a key, a note or zeros.
    pub enrollment: Enrollment,
    /// Its value.
    pub value: Value,
    /// In seconds since 1970, for the values that can be taken back. Otherwise 0.
    pub time: u64,
    /// Empty for most values.
    pub data: Vec<u8>,
}

impl Value {
    /// Returns its column.
    pub fn column(self) -> Column {
        VALUES[self as usize].1
    }

    /// Returns the role that it gives.
    pub fn role(self) -> Option<Role> {
        match self {
            Self::Reader => Some(Role::Reader),
            Self::Writer => Some(Role::Writer),
            Self::Admin => Some(Role::Admin),
            _ => None,
        }
    }

    /// Returns whether it has any effect in the store of an account, or in any other store. An
    /// account has notes, and no statement that gives a right.
    pub(super) fn applies_to(self, is_account: bool) -> bool {
        match self.column() {
            Column::Key | Column::Revision | Column::Version => true,
            column => is_account == (column == Column::Note),
        }
    }

    pub(super) fn needs_owner(self) -> bool {
        matches!(self.column(), Column::Admin | Column::Note | Column::Tenure)
    }

    /// Returns whether a later statement can take the value back.
    fn has_time(self) -> bool {
        match self {
            Self::Writer | Self::Reader | Self::Admin | Self::NoAdmin => true,
            Self::Key | Self::MutedKey | Self::Revision | Self::Tenure | Self::NeedsNewerVersion => true,
            Self::Open | Self::Closed | Self::Banned | Self::Witness => false,
            Self::Removed | Self::NeverAdmin | Self::Note => false,
        }
    }
}

impl From<Role> for Value {
    fn from(role: Role) -> Self {
        match role {
            Role::Reader => Self::Reader,
            Role::Writer => Self::Writer,
            Role::Admin => Self::Admin,
        }
    }
}

impl Statement {
    /// Returns a statement without time and data.
    pub fn new(enrollment: Enrollment, value: Value) -> Self {
        Self {
            enrollment,
            value,
            time: 0,
            data: Vec::new(),
        }
    }

    /// Returns the statement that opens an invitation.
    pub fn open(invitation: &Invitation) -> Self {
        Self {
            data: invitation.encode(),
            ..Self::new(Enrollment::of_invitation(invitation.id), Value::Open)
        }
    }

    pub(super) fn key(&self) -> (Enrollment, Column) {
        (self.enrollment, self.value.column())
    }

    /// Orders the statements with one key.
    pub(super) fn rank(&self) -> (bool, u64, Value, &[u8]) {
        (!self.value.has_time(), self.time, self.value, &self.data)
    }

    /// Returns the invitation that it opens.
    pub(super) fn invitation(&self) -> Option<Invitation> {
        (self.value == Value::Open).then(|| Invitation::decode(&self.data).ok())?
    }

    pub(super) fn write(&self, previous: Enrollment, out: &mut Vec<u8>) {
        let has_invitation = self.enrollment.invitation != previous.invitation;
        let implied = if has_invitation {
            Identity::default()
        } else {
            previous.member
        };
        let flags_at = out.len();
        out.byte(self.value as u8);
        if has_invitation {
            out[flags_at] |= 16;
            out.put(&self.enrollment.invitation.0);
        }
        if self.enrollment.member != implied {
            out[flags_at] |= 32;
            out.put(&self.enrollment.member.0);
        }
        if self.time > 0 {
            out[flags_at] |= 64;
            out.varint(self.time);
        }
        if !self.data.is_empty() {
            out[flags_at] |= 128;
            out.varint(self.data.len() as u64);
            out.put(&self.data);
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>, previous: Enrollment, signer: Identity) -> Result<Self, DecodeError> {
        let flags = reader.byte()?;
        let mut statement = Self::new(previous, VALUES[usize::from(flags & 15)].0);
        if flags & 16 != 0 {
            statement.enrollment = Enrollment::of_invitation(OperationId(reader.array()?));
        }
        if flags & 32 != 0 {
            statement.enrollment.member = OperationId(reader.array()?);
        }
        if flags & 64 != 0 {
            statement.time = reader.varint()?;
        }
        if flags & 128 != 0 {
            let length = reader.length("data of a statement", DATA_BYTES_MAX)?;
            statement.data = reader.take(length)?.into();
        }
        statement
            .is_valid(signer)
            .then_some(statement)
            .ok_or(DecodeError::OutOfRange("statement"))
    }

    fn is_valid(&self, signer: Identity) -> bool {
        let address = match self.value.column() {
            Column::Invitation => Enrollment::of_invitation(self.enrollment.invitation),
            Column::Key | Column::Note | Column::Tenure => Enrollment::uninvited(self.enrollment.member),
            Column::Revision => Enrollment::default(),
            Column::Version => return true,
            Column::Witness | Column::Role | Column::Admin => self.enrollment,
        };
        let has_valid_data = match self.value {
            Value::Open => self
                .invitation()
                .is_some_and(|invitation| invitation.inviter == signer && invitation.id == self.enrollment.invitation),
            Value::Note => self.enrollment.member == note_id(&self.data),
            _ => self.data.is_empty(),
        };
        self.enrollment == address && has_valid_data && (self.time == 0 || self.value.has_time())
    }
}

pub(super) fn note_id(note: &[u8]) -> OperationId {
    OperationId::hash("gossipstore 1 note", &[note])
}
