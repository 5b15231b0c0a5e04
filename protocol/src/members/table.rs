//! Sorted statements. Their union is commutative, associative and idempotent.

use alloc::vec::Vec;

use super::{Column, Enrollment, Identity, Operation, OperationId, Role, Statement, Value};
use crate::bytes::{DecodeError, Reader};

/// The statements of a policy, or of several.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Table(Vec<Statement>);

impl Table {
    /// Returns the statements, in the order of their addresses and columns.
    pub fn statements(&self) -> &[Statement] {
        &self.0
    }

    /// Returns a statement.
    pub fn get(&self, enrollment: Enrollment, column: Column) -> Option<&Statement> {
        self.0.get(self.position((enrollment, column)).ok()?)
    }

    /// Returns the value of a statement.
    pub fn value(&self, enrollment: Enrollment, column: Column) -> Option<Value> {
        Some(self.get(enrollment, column)?.value)
    }

    /// Returns whether an invitation is open, closed or banned.
    pub fn state(&self, invitation: OperationId) -> Option<Value> {
        self.value(Enrollment::of_invitation(invitation), Column::Invitation)
    }

    /// Returns the statements under an invitation.
    pub fn under(&self, invitation: OperationId) -> &[Statement] {
        let rest = &self.0[self
            .0
            .partition_point(|statement| statement.enrollment.invitation < invitation)..];
        &rest[..rest.partition_point(|statement| statement.enrollment.invitation == invitation)]
    }

    /// Iterates over the data of the notes.
    pub fn notes(&self) -> impl Iterator<Item = &[u8]> {
        let statements = self.under(OperationId::default()).iter();
        statements
            .filter(|statement| statement.value == Value::Note)
            .map(|statement| &statement.data[..])
    }

    /// Returns whether an enrollment is removed, or its invitation banned.
    pub fn removes(&self, enrollment: Enrollment) -> bool {
        self.value(enrollment, Column::Role) == Some(Value::Removed)
            || self.state(enrollment.invitation) == Some(Value::Banned)
    }

    /// Adds a statement, unless a greater one is there.
    pub fn insert(&mut self, statement: Statement) {
        match self.position(statement.key()) {
            Ok(at) if self.0[at].rank() < statement.rank() => self.0[at] = statement,
            Ok(_) => {}
            Err(at) => self.0.insert(at, statement),
        }
    }

    /// Adds all statements of another table, and drops those that can never matter again.
    pub fn merge(&mut self, other: &Self) {
        let mut own = core::mem::take(&mut self.0).into_iter().peekable();
        for statement in &other.0 {
            self.0
                .extend(core::iter::from_fn(|| own.next_if(|next| next.key() < statement.key())));
            let rival = own.next_if(|next| next.key() == statement.key());
            self.0.push(
                rival
                    .filter(|rival| rival.rank() >= statement.rank())
                    .unwrap_or_else(|| statement.clone()),
            );
        }
        self.0.extend(own);
        // The state of an invitation sorts before the other statements under it. So one pass can
        // drop those that the state makes needless.
        let mut state = (OperationId::default(), Value::Open);
        self.0.retain(|statement| {
            if statement.value.column() == Column::Invitation {
                state = (statement.enrollment.invitation, statement.value);
            }
            state.0 != statement.enrollment.invitation || !supersedes(state.1, statement)
        });
    }

    /// Returns whether adding a statement would change nothing.
    pub(super) fn implies(&self, statement: &Statement) -> bool {
        self.get(statement.enrollment, statement.value.column())
            .is_some_and(|own| own.rank() >= statement.rank())
            || self
                .state(statement.enrollment.invitation)
                .is_some_and(|state| supersedes(state, statement))
    }

    pub(super) fn covers(&self, other: &Self) -> bool {
        other.0.iter().all(|statement| self.implies(statement))
    }

    /// Returns the time at which the last tenure of an admin has ended.
    pub(super) fn tenure(&self, subject: Identity) -> Option<u64> {
        Some(self.get(Enrollment::uninvited(subject), Column::Tenure)?.time)
    }

    pub(super) fn role(&self, enrollment: Enrollment) -> Option<Role> {
        self.value(enrollment, Column::Role)?.role()
    }

    /// Returns the role of a join's invitation, if that is open and one of its witnesses has
    /// attested it.
    pub(super) fn attested_role(&self, join: &Operation) -> Option<Role> {
        let invitation = join.enrollment().invitation;
        self.get(Enrollment::new(invitation, join.witness()?.id()), Column::Witness)?;
        let terms = self
            .get(Enrollment::of_invitation(invitation), Column::Invitation)?
            .invitation()?
            .terms;
        (!terms.is_public()).then_some(terms.role)
    }

    /// Returns a table with the results of a function, which must not change the keys.
    pub(super) fn filter_map(&self, map: &mut dyn FnMut(&Statement) -> Option<Statement>) -> Self {
        Self(self.0.iter().filter_map(map).collect())
    }

    pub(super) fn filter(&self, keeps: &dyn Fn(&Statement) -> bool) -> Self {
        self.filter_map(&mut |statement| keeps(statement).then(|| statement.clone()))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut previous = Enrollment::default();
        for statement in &self.0 {
            statement.write(previous, &mut out);
            previous = statement.enrollment;
        }
        out
    }

    pub(super) fn decode(bytes: &[u8], signer: Identity) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let mut statements: Vec<Statement> = Vec::new();
        while !reader.is_empty() {
            let statement = Statement::read(
                &mut reader,
                statements.last().map(|last| last.enrollment).unwrap_or_default(),
                signer,
            )?;
            if statements.last().is_some_and(|last| last.key() >= statement.key()) {
                return Err(DecodeError::OutOfRange("order of statements"));
            }
            statements.push(statement);
        }
        Ok(Self(statements))
    }

    fn position(&self, key: (Enrollment, Column)) -> Result<usize, usize> {
        self.0.binary_search_by(|statement| statement.key().cmp(&key))
    }
}

/// Returns whether the state of an invitation makes a statement under it needless. Witnesses matter
/// only while it is open, and roles only until it is banned. No statement can reopen an invitation
/// or lift a ban, so these never matter again.
fn supersedes(state: Value, statement: &Statement) -> bool {
    match statement.value.column() {
        Column::Witness => state != Value::Open,
        Column::Role => state == Value::Banned,
        _ => false,
    }
}

pub(super) static EMPTY: Table = Table(Vec::new());
