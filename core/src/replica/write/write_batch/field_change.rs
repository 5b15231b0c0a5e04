//! The change of a field that a caller asks for.

use crate::{
    causality::{Entry, Key, Value},
    rows::RowVersion,
};

/// A change of one field. An action has at most one for each field.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FieldChange {
    /// The name of the field.
    pub field: Key,
    /// The change.
    pub operation: FieldOperation,
    /// The value that the caller shows if the field is missing.
    pub default: Option<Value>,
    /// The object or set that a form has edited, without files. With it, an operator writes the
    /// same entries whether a concurrent write of the field has arrived or not, and the other
    /// properties of an object stay beside its concurrent removal.
    ///
    /// A set already has the change. A property that is `undefined` gets a *fill*, which gives way
    /// to any other value. With a base, an increment by 0 is written below any value.
    pub base: Option<Value>,
    /// The entries that the change replaces, beside this replica's own.
    pub seen: Seen,
}

/// How a field changes. Values are CBOR.
///
/// A change that makes no difference writes nothing. The exceptions are [`Self::Confirm`], and an
/// integer for a field with increments: a count that was set merges differently from a sum.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FieldOperation {
    /// Replaces the whole value. `undefined` removes the field. An object must not have a file
    /// among its properties; [`Self::Assign`] writes those.
    Set(Value),
    /// Like [`Self::Set`], for a value that the caller shows already. It gives way to a change by
    /// another replica that the caller has not seen.
    Keep(Value),
    /// Like [`Self::Set`], but it is written even if the field has this value. So a concurrent
    /// change of the field becomes a conflict.
    Confirm(Value),
    /// Adds to an integer.
    Increment(i64),
    /// Sets the properties of a map in an object. `undefined` removes one.
    Assign(Value),
    /// Adds an array of texts and numbers to a set.
    Add(Value),
    /// Removes an array of texts and numbers from a set.
    Remove(Value),
}

/// The entries that a caller has seen.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Seen {
    /// Those of a version.
    Version(RowVersion),
    /// Those of an earlier version, and the present winners, as for a plain put.
    WinnersAnd(RowVersion),
    /// All increments, and no value of another replica.
    Increments,
}

impl Seen {
    pub(super) fn covers(&self, entry: &Entry) -> bool {
        matches!(self, Self::Version(version) | Self::WinnersAnd(version) if version.covers(&entry.dot))
    }

    /// Returns the version, if the caller has seen nothing else.
    pub(super) fn exact_version(&self) -> Option<&RowVersion> {
        match self {
            Self::Version(version) => Some(version),
            Self::WinnersAnd(_) | Self::Increments => None,
        }
    }

    /// Returns whether the caller replaces whichever value the field shows.
    pub(super) fn includes_winners(&self) -> bool {
        matches!(self, Self::WinnersAnd(_))
    }
}

impl Default for Seen {
    fn default() -> Self {
        Self::WinnersAnd(RowVersion::default())
    }
}
