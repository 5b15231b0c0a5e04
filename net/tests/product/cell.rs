//! The keys and rows that people use, and the calls that read and write them.

use std::collections::BTreeSet;

use ciborium::Value as Cbor;
use gossipstore_core::{
    files::Reference,
    replica::{FieldChange, FieldOperation, Key, NewRow, Operation, Replica, RowAction, Seen, Value, Write},
    rows::{Loaded, Row, RowKey},
};

/// The only field of each row.
const FIELD: &str = "v";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Cell {
    /// A plain key with a number or a file, which may expire.
    Key(usize),
    /// A plain counter.
    Counter,
    /// A row with a number that is set and incremented.
    Likes,
    /// A row with a file. It is inserted once, and may be deleted.
    Photo(i64),
    /// A row with a count that expires. Each device may insert it.
    Poll,
}

impl Cell {
    /// Returns all concurrent values. A file reads as its number.
    pub fn read(self, replica: &Replica) -> BTreeSet<i64> {
        if matches!(self, Self::Key(_) | Self::Counter) {
            let siblings = replica.siblings(&self.key()).values;
            return siblings
                .iter()
                .map(|sibling| number(&decode(sibling.value.loaded().unwrap())))
                .collect();
        }
        let Some(row) = self.read_row(replica) else {
            return BTreeSet::new();
        };
        let winner = decode(&row.fields)
            .into_map()
            .unwrap()
            .into_iter()
            .map(|(_, value)| value);
        let others = row
            .conflicts
            .iter()
            .flat_map(|conflict| &conflict.values)
            .map(|one| decode(&one.value));
        winner.chain(others).map(|value| number(&value)).collect()
    }

    /// Returns the call that replaces all values which [`Self::read`] returns.
    pub fn set(self, value: Value, replica: &Replica) -> Operation {
        let key = self.key();
        match (self, self.read_row(replica)) {
            (Self::Key(_), _) => Operation::Key(Write::Put {
                context: Some(replica.siblings(&key).context),
                key,
                value,
            }),
            (_, Some(row)) => self.update(FieldOperation::Set(value), Seen::Version(row.version)),
            (_, None) => Operation::Row(
                self.row(),
                RowAction::Insert(NewRow::if_missing(encode(vec![(FIELD.into(), decode(&value))]))),
            ),
        }
    }

    pub fn increment(self, amount: i64) -> Operation {
        match self {
            Self::Counter => Operation::Key(Write::Add {
                key: self.key(),
                amount,
            }),
            _ => self.update(FieldOperation::Increment(amount), Seen::default()),
        }
    }

    pub fn delete(self, replica: &Replica) -> Operation {
        let key = self.key();
        match self {
            Self::Key(_) => Operation::Key(Write::Delete {
                context: Some(replica.siblings(&key).context),
                key,
            }),
            _ => Operation::Row(self.row(), RowAction::Delete(None)),
        }
    }

    fn update(self, operation: FieldOperation, seen: Seen) -> Operation {
        let change = FieldChange {
            field: FIELD.into(),
            operation,
            default: None,
            base: None,
            seen,
        };
        Operation::Row(self.row(), RowAction::Update(vec![change]))
    }

    fn read_row(self, replica: &Replica) -> Option<Row> {
        Row::read(replica.store(), &self.row(), &mut |_| Loaded::Lost)
            .unwrap()
            .expect("the row can be read")
    }

    fn key(self) -> Key {
        format!("{self:?}").into()
    }

    fn row(self) -> RowKey {
        RowKey::new("rows", &self.key()).unwrap()
    }
}

pub fn encode(value: impl Into<Cbor>) -> Value {
    let mut bytes = Vec::new();
    ciborium::into_writer(&value.into(), &mut bytes).unwrap();
    bytes.into()
}

/// The number of a file stands in the place of its time.
pub fn encode_file(file: &Reference, number: i64) -> Value {
    file.encode("photo", "image/png", number as u64).into()
}

pub fn decode(bytes: &[u8]) -> Cbor {
    ciborium::from_reader(bytes).unwrap()
}

fn number(value: &Cbor) -> i64 {
    match value {
        Cbor::Tag(_, file) => number(file.as_array().unwrap().last().unwrap()),
        _ => value.as_integer().unwrap().try_into().unwrap(),
    }
}
