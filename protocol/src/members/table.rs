//! Sorted rows. Their union is commutative, associative and idempotent.

use alloc::vec::Vec;

use super::{Column, Identity, Operation, OperationId, Role, Row, Seat, Value};
use crate::bytes::{DecodeError, Reader};

/// The rows of a sheet, or of several.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Table(Vec<Row>);

impl Table {
    /// Returns the rows, in the order of their addresses and columns.
    pub fn rows(&self) -> &[Row] {
        &self.0
    }

    /// Returns a row.
    pub fn get(&self, seat: Seat, column: Column) -> Option<&Row> {
        self.0.get(self.position((seat, column)).ok()?)
    }

    /// Returns the value of a row.
    pub fn value(&self, seat: Seat, column: Column) -> Option<Value> {
        Some(self.get(seat, column)?.value)
    }

    /// Returns whether an invitation is open, closed or banned.
    pub fn state(&self, invitation: OperationId) -> Option<Value> {
        self.value(Seat::of_invitation(invitation), Column::Invitation)
    }

    /// Returns the rows under an invitation.
    pub fn under(&self, invitation: OperationId) -> &[Row] {
        let rest = &self.0[self.0.partition_point(|row| row.seat.invitation < invitation)..];
        &rest[..rest.partition_point(|row| row.seat.invitation == invitation)]
    }

    /// Returns whether a seat is removed, or its invitation banned.
    pub fn removes(&self, seat: Seat) -> bool {
        self.value(seat, Column::Role) == Some(Value::Removed) || self.state(seat.invitation) == Some(Value::Banned)
    }

    /// Adds a row, unless a greater one is there.
    pub fn insert(&mut self, row: Row) {
        match self.position(row.key()) {
            Ok(at) if self.0[at].rank() < row.rank() => self.0[at] = row,
            Ok(_) => {}
            Err(at) => self.0.insert(at, row),
        }
    }

    /// Adds all rows of another table, and drops those that can never matter again.
    pub fn merge(&mut self, other: &Self) {
        let mut own = core::mem::take(&mut self.0).into_iter().peekable();
        for row in &other.0 {
            self.0
                .extend(core::iter::from_fn(|| own.next_if(|next| next.key() < row.key())));
            let rival = own.next_if(|next| next.key() == row.key());
            self.0.push(
                rival
                    .filter(|rival| rival.rank() >= row.rank())
                    .unwrap_or_else(|| row.clone()),
            );
        }
        self.0.extend(own);
        let mut state = (OperationId::default(), Value::Open);
        self.0.retain(|row| {
            if row.value.column() == Column::Invitation {
                state = (row.seat.invitation, row.value);
            }
            state.0 != row.seat.invitation || !supersedes(state.1, row)
        });
    }

    /// Returns whether adding a row would change nothing.
    pub(super) fn implies(&self, row: &Row) -> bool {
        self.get(row.seat, row.value.column())
            .is_some_and(|own| own.rank() >= row.rank())
            || self
                .state(row.seat.invitation)
                .is_some_and(|state| supersedes(state, row))
    }

    pub(super) fn covers(&self, other: &Self) -> bool {
        other.0.iter().all(|row| self.implies(row))
    }

    /// Returns the time at which the last term of an admin has ended.
    pub(super) fn term(&self, subject: Identity) -> Option<u64> {
        Some(self.get(Seat::uninvited(subject), Column::Term)?.time)
    }

    pub(super) fn role(&self, seat: Seat) -> Option<Role> {
        self.value(seat, Column::Role)?.role()
    }

    /// Returns the role of a join's invitation, if that is open and one of its doors has stamped
    /// it.
    pub(super) fn stamped_role(&self, join: &Operation) -> Option<Role> {
        let invitation = join.seat().invitation;
        self.get(Seat::new(invitation, join.door()?.id()), Column::Door)?;
        let terms = self
            .get(Seat::of_invitation(invitation), Column::Invitation)?
            .invitation()?
            .terms;
        (!terms.is_public()).then_some(terms.role)
    }

    /// Returns a table with the results of a function, which must not change the keys.
    pub(super) fn filter_map(&self, map: &mut dyn FnMut(&Row) -> Option<Row>) -> Self {
        Self(self.0.iter().filter_map(map).collect())
    }

    pub(super) fn filter(&self, keeps: &dyn Fn(&Row) -> bool) -> Self {
        self.filter_map(&mut |row| keeps(row).then(|| row.clone()))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut previous = Seat::default();
        for row in &self.0 {
            row.write(previous, &mut out);
            previous = row.seat;
        }
        out
    }

    pub(super) fn decode(bytes: &[u8], signer: Identity) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let mut rows: Vec<Row> = Vec::new();
        while !reader.is_empty() {
            let row = Row::read(
                &mut reader,
                rows.last().map(|last| last.seat).unwrap_or_default(),
                signer,
            )?;
            if rows.last().is_some_and(|last| last.key() >= row.key()) {
                return Err(DecodeError::OutOfRange("order of rows"));
            }
            rows.push(row);
        }
        Ok(Self(rows))
    }

    fn position(&self, key: (Seat, Column)) -> Result<usize, usize> {
        self.0.binary_search_by(|row| row.key().cmp(&key))
    }
}

/// Returns whether the state of an invitation makes a row under it needless.
fn supersedes(state: Value, row: &Row) -> bool {
    match row.value.column() {
        Column::Door => state != Value::Open,
        Column::Role => state == Value::Banned,
        _ => false,
    }
}

pub(super) static EMPTY: Table = Table(Vec::new());
