//! The statements by which admins get rid of deleted data (`core/PROTOCOL.md`, "Dead data").

use super::{Edit, Enrollment, Log, OperationId, Statement, Value};

/// The subject of the statement that rows may be pruned. Its value stops all earlier versions,
/// which would misread such rows.
const PRUNING: OperationId = OperationId(*b"rows, version 3\0");

/// Begins the subject of a cutoff, and the member id of its admin follows. The statement names a
/// key that nobody has, so earlier versions keep it and ignore it.
const CUTOFF: &[u8; 8] = b"cutoff\0\0";

/// An admin's demand that no newcomer gets the data which was dead on its device at a time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Cutoff {
    /// The member id of the admin.
    pub admin: [u8; 8],
    /// In seconds since 1970. It is later than the admin's cutoff before.
    pub time: u64,
}

impl Log {
    /// Returns whether writers may prune rows.
    pub fn allows_pruning(&self) -> bool {
        let statement = self
            .table
            .get(Enrollment::uninvited(PRUNING), Value::NeedsNewerVersion.column());
        statement.is_some_and(Statement::allows_pruning)
    }

    /// Iterates over the last cutoff of each admin, also of former ones.
    pub fn cutoffs(&self) -> impl Iterator<Item = Cutoff> {
        self.table.under(OperationId::default()).iter().filter_map(|statement| {
            let admin = statement.enrollment.member.0.strip_prefix(CUTOFF)?.try_into().ok()?;
            let time = statement.time;
            (statement.value == Value::Key).then_some(Cutoff { admin, time })
        })
    }
}

impl Edit<'_> {
    /// Lets writers prune rows.
    pub fn allow_pruning(&mut self) {
        self.set(Enrollment::uninvited(PRUNING), Value::NeedsNewerVersion);
    }

    /// States a cutoff.
    pub fn set_cutoff(&mut self, Cutoff { admin, time }: Cutoff) {
        let mut subject = OperationId::default();
        subject.0[..8].copy_from_slice(CUTOFF);
        subject.0[8..].copy_from_slice(&admin);
        self.added.insert(Statement {
            time,
            ..Statement::new(Enrollment::uninvited(subject), Value::Key)
        });
    }
}

impl Statement {
    /// Returns whether it stops this version.
    pub(super) fn needs_newer_version(&self) -> bool {
        self.value == Value::NeedsNewerVersion && !self.allows_pruning()
    }

    fn allows_pruning(&self) -> bool {
        *self == Self::new(Enrollment::uninvited(PRUNING), Value::NeedsNewerVersion)
    }
}
