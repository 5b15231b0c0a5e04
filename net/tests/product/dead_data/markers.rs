//! Values with unique markers: the calls that write and replace them, and the search for them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use ciborium::Value as Cbor;
use futures::executor::block_on;
use gossipstore_core::{
    files::Reference,
    replica::{FieldChange, FieldOperation, NewRow, Operation, RowAction, Seen, ValueRef, Write},
    rows::{Loaded, Query, Row, RowKey, Selection},
    sim::Random,
    testing::Driver,
};
use gossipstore_net::Handle;

use crate::cell::{decode, encode};

pub type Markers = BTreeSet<usize>;

const PREFIX: &[u8] = b"marker ";
const DIGITS: usize = 5;

const KEYS: [&str; 3] = ["a", "b", "c"];
const COLLECTION: &str = "notes";

/// Hands out the markers, which count from 0.
#[derive(Default)]
pub struct Writer {
    pub count: usize,
}

impl Writer {
    /// Returns a random call that fits the rows of a store. `file` is a new file.
    pub fn draw(&mut self, random: &mut Random, store: &Handle, file: &Reference) -> Operation {
        let rows = rows(store, Selection::Rows);
        let key = random.pick(&KEYS).into();
        let roll = random.below(100);
        if roll < 12 {
            let (value, context) = (encode(self.text(random)), None);
            return expiring(Operation::Key(Write::Put { key, value, context }), random);
        } else if roll < 18 {
            return Operation::Key(Write::Delete { key, context: None });
        } else if roll < 35 || rows.is_empty() {
            return expiring(self.insert(random, file), random);
        }
        let (row, read) = &rows[random.below(rows.len())];
        let fields = decode(&read.fields).into_map().unwrap();
        let tags = fields.iter().find(|(name, _)| name.as_text() == Some("tags"));
        let tag = tags.and_then(|(_, set)| set.as_tag()?.1.as_array()?.first());
        let undefined = || [0xf7].into();
        let (field, operation) = match random.below(12) {
            0 | 1 => return Operation::Row(row.clone(), RowAction::Delete(None)),
            2 => (random.pick(&["text", "file"]), FieldOperation::Set(undefined())),
            3 | 4 => ("text", FieldOperation::Set(encode(self.text(random)))),
            5 => ("file", FieldOperation::Set(encode(self.file(file)))),
            6 => ("style", FieldOperation::Set(encode(self.object(random)))),
            7 => (
                "style",
                FieldOperation::Assign(encode(vec![("a".into(), self.text(random))])),
            ),
            8 => ("style", FieldOperation::Assign(b"\xa1\x61b\xf7"[..].into())),
            9 => ("tags", FieldOperation::Set(encode(self.set()))),
            _ if let Some(tag) = tag => ("tags", FieldOperation::Remove(encode(vec![tag.clone()]))),
            _ => ("tags", FieldOperation::Add(encode(vec![self.marker()]))),
        };
        Operation::Row(row.clone(), update(field, operation))
    }

    pub fn marker(&mut self) -> Cbor {
        self.count += 1;
        format!("{}{:0DIGITS$}", str::from_utf8(PREFIX).unwrap(), self.count - 1).into()
    }

    fn insert(&mut self, random: &mut Random, file: &Reference) -> Operation {
        let row = row(&self.count.to_string());
        let fields = vec![
            ("file".into(), self.file(file)),
            ("tags".into(), self.set()),
            ("text".into(), self.text(random)),
            ("style".into(), self.object(random)),
        ];
        let new = NewRow {
            if_missing: random.chance(30),
            ..NewRow::if_missing(encode(fields))
        };
        Operation::Row(row, RowAction::Insert(new))
    }

    /// Returns a text that fits a head, that gets a key of its own, or a record of its own.
    fn text(&mut self, random: &mut Random) -> Cbor {
        let length = random.pick(&[0, 0, 0, 300, 5_000]);
        format!("{:length$}", self.marker().as_text().unwrap()).into()
    }

    fn object(&mut self, random: &mut Random) -> Cbor {
        Cbor::Map(["a", "b", "c"].map(|name| (name.into(), self.text(random))).into())
    }

    fn set(&mut self) -> Cbor {
        Cbor::Tag(258, Cbor::Array(vec![self.marker(), self.marker()]).into())
    }

    fn file(&mut self, file: &Reference) -> Cbor {
        decode(&file.encode(self.marker().as_text().unwrap(), "", 0))
    }
}

pub fn row(id: &str) -> RowKey {
    RowKey::new(COLLECTION, id).unwrap()
}

pub fn update(field: &str, operation: FieldOperation) -> RowAction {
    RowAction::Update(vec![FieldChange {
        field: field.into(),
        operation,
        default: None,
        base: None,
        seen: Seen::default(),
    }])
}

pub fn changes_set(operation: &Operation) -> bool {
    matches!(operation, Operation::Row(_, RowAction::Update(changes)) if &*changes[0].field == "tags")
}

/// Returns the markers in any bytes.
pub fn search(bytes: &[u8]) -> Markers {
    let number = |window: &[u8]| str::from_utf8(window.strip_prefix(PREFIX)?).ok()?.parse().ok();
    bytes.windows(PREFIX.len() + DIGITS).filter_map(number).collect()
}

/// Returns the markers that a person can see, also among conflicts.
pub fn shown(store: &Handle) -> Markers {
    let mut bytes = Vec::new();
    for key in KEYS {
        for sibling in store.read(|replica| replica.siblings(key)).values {
            let evicted = ValueRef::of(sibling.dot, key, &sibling.value);
            let loaded = block_on(store.load(Vec::from_iter(evicted))).unwrap();
            bytes.extend_from_slice(
                loaded
                    .first()
                    .map(|(_, value)| value)
                    .or(sibling.value.loaded())
                    .unwrap(),
            );
        }
    }
    for (_, row) in [Selection::Rows, Selection::Conflicts]
        .map(|selection| rows(store, selection))
        .concat()
    {
        let others = row.conflicts.iter().flat_map(|conflict| &conflict.values);
        bytes.extend(others.flat_map(|one| one.value.iter()).chain(row.fields.iter()));
    }
    search(&bytes)
}

/// Returns the markers in the keys and values that a replica has got, and forgets them.
pub fn take_received(driver: &mut Driver) -> Markers {
    let entries = std::mem::take(&mut driver.batches)
        .into_iter()
        .flat_map(|batch| batch.entries);
    entries
        .flat_map(|entry| search(&[entry.key.as_bytes(), entry.value.loaded().unwrap()].concat()))
        .collect()
}

fn rows(store: &Handle, selection: Selection) -> Vec<(RowKey, Row)> {
    let evicted = store.read(|replica| {
        let entries = replica.store().entries(&Default::default());
        Vec::from_iter(entries.filter_map(|entry| ValueRef::of(entry.dot, entry.key, entry.value)))
    });
    let values = BTreeMap::from_iter(block_on(store.load(evicted)).unwrap());
    let mut load = |evicted: &ValueRef| Loaded::Found(values[&evicted.dot].clone());
    let query = Query {
        selection,
        ..Query::all(COLLECTION)
    };
    let page = store.read(|replica| replica.query(&query, &mut load, Default::default()));
    let rows = page.unwrap().rows.into_iter();
    rows.map(|(key, row)| (key, row.expect("the row can be read")))
        .collect()
}

fn expiring(operation: Operation, random: &mut Random) -> Operation {
    match random.chance(20) {
        true => Operation::Expiring(Duration::from_secs(random.pick(&[1, 40])), operation.into()),
        false => operation,
    }
}
