//! Rows made of arbitrary entries, and arbitrary writes of them.
//!
//! The script forges entries under the keys of a few rows, as a member with another program could,
//! and makes writes and undoes with any bytes as their arguments. After each step, an index that
//! has followed all changes must equal a new one, and must have every row that can be read. In the
//! end, each row can be deleted and inserted again.

use gossipstore_core::{
    causality::{Dots, Event as TxnEvent, Kind, Op, Tips, Txn},
    id::AuthorId,
    replica::{
        Command, Event, FieldChange, FieldOperation, Input, NewRow, Operation, RowAction, Seen, Value, WriteBatch,
    },
    rows::{Column, Loaded, Page, Query, QueryPlanner, Row, RowKey, RowVersion, Selection},
    testing::Driver,
    time::Hlc,
    wire::Gossip,
};

use crate::tape::Tape;

const STEPS_MAX: usize = 64;
const IDS: [&str; 3] = ["a", "ab", "b"];
const FIELDS: [&str; 2] = ["f", "g"];

/// The suffixes after the key of a head. The script may append more.
const PLACES: [&str; 11] = [
    "", "\0", "\0f", "\0g", "\0f\0d", "\0f\0p", "\0f\0e", "\0f\0n", "\0f\0+", "\0f\0\0", "\0f\0r",
];

/// The first byte of each step, for use by the seeds. A byte for the row follows it.
#[allow(missing_docs, reason = "each is described beside its arm")]
pub mod step {
    pub const FORGE: u8 = 0;
    pub const INSERT: u8 = 1;
    pub const CHANGE: u8 = 2;
    pub const DELETE: u8 = 3;
    pub const UNDO: u8 = 4;
    pub const COUNT: usize = 5;
}

/// Plays a script.
pub fn run(script: &[u8]) {
    let mut tape = Tape::new(script);
    let mut driver = Driver::new(1);
    let mut records = Vec::new();
    for _ in 0..STEPS_MAX {
        if tape.is_empty() {
            break;
        }
        let kind = tape.below(step::COUNT) as u8;
        let row = row_key(IDS[tape.below(IDS.len())]);
        let operation = match kind {
            // The place, the rest of the key, the value, and the author with its clock.
            step::FORGE => {
                forge(&mut driver, &row, &mut tape);
                None
            }
            // The fields.
            step::INSERT => Some(Operation::Row(
                row,
                RowAction::Insert(NewRow::if_missing(tape.bytes().into())),
            )),
            // See `change`.
            step::CHANGE => Some(Operation::Row(row, RowAction::Upsert([change(&mut tape)].into()))),
            step::DELETE => Some(Operation::Row(row, RowAction::Delete(None))),
            // A record, or none for that of the last write.
            _ => Some(Operation::Undo(match tape.bytes() {
                [] => Vec::from_iter(records.pop()),
                bytes => [bytes.into()].into(),
            })),
        };
        records.extend(operation.and_then(|operation| write(&mut driver, operation)));
        check_index(&driver);
    }
    IDS.map(row_key).iter().for_each(|row| check_reuse(&mut driver, row));
}

fn row_key(id: &str) -> RowKey {
    RowKey::new("c", id).expect("valid names")
}

fn forge(driver: &mut Driver, row: &RowKey, tape: &mut Tape<'_>) {
    let place = PLACES[tape.below(PLACES.len())];
    let key = [row.head().as_str(), place, &String::from_utf8_lossy(tape.bytes())].concat();
    let value = tape.bytes().into();
    let (writer, removes) = (tape.byte(), Dots::default());
    let hlc = Hlc(u64::from_le_bytes([writer; 8]));
    let op = Op::Put {
        key: key.into(),
        value,
        kind: Kind::Value,
        expires: None,
        hlc,
    };
    let author = AuthorId([writer % 4; 16]);
    let txn = Txn {
        author,
        first: driver.replica.vector().get(&author) + 1,
        hlc,
        deps: Tips::default(),
        events: [TxnEvent { op, removes }].into(),
    };
    // Through the decoder, which refuses keys that are too long.
    if let Ok(message) = Gossip::decode(&Gossip::encode(&txn, usize::MAX)) {
        driver.feed(Input::Gossiped { peer: None, message });
    }
}

/// Reads the field, the kind of the change, its argument, the default, and the version.
fn change(tape: &mut Tape<'_>) -> FieldChange {
    let field = FIELDS[tape.below(FIELDS.len())].into();
    let operation = match tape.below(6) {
        0 => FieldOperation::Set(tape.bytes().into()),
        1 => FieldOperation::Keep(tape.bytes().into()),
        2 => FieldOperation::Assign(tape.bytes().into()),
        3 => FieldOperation::Add(tape.bytes().into()),
        4 => FieldOperation::Remove(tape.bytes().into()),
        _ => FieldOperation::Increment(tape.number() as i64),
    };
    let default = Some(tape.bytes()).filter(|bytes| !bytes.is_empty()).map(Value::from);
    let version = RowVersion::decode(&String::from_utf8_lossy(tape.bytes()));
    FieldChange {
        field,
        operation,
        default,
        base: None,
        seen: version.map_or_else(Seen::default, Seen::Version),
    }
}

/// Returns the undo record, unless the write was refused or changed nothing.
fn write(driver: &mut Driver, operation: Operation) -> Option<Value> {
    let batch = WriteBatch {
        is_undoable: true,
        ..WriteBatch::atomic([operation])
    };
    driver.events.clear();
    driver.command(Command::Write(batch.into())).ok()?;
    driver.events.iter().find_map(|event| match event {
        Event::Executed { outcome, .. } => outcome.undo_record.clone(),
        _ => None,
    })
}

fn check_index(driver: &Driver) {
    let columns = FIELDS.map(|field| Column {
        field: field.into(),
        default: None,
        is_descending: false,
    });
    let by_fields = Query {
        columns: columns.into(),
        ..Query::all("c")
    };
    let conflicts = Query {
        selection: Selection::Conflicts,
        ..Query::all("c")
    };
    let page = |query: &Query| {
        let page = driver.replica.query(query, &mut |_| Loaded::Lost, driver.now);
        page.expect("a few rows take one step")
    };
    let new = QueryPlanner::default().query(
        driver.replica.store().into(),
        &by_fields,
        &mut |_| Loaded::Lost,
        driver.now,
    );
    assert_eq!(Some(page(&by_fields)), new, "an index follows all changes");
    let readable = |Page { mut rows, .. }: Page| {
        rows.retain(|(_, row)| row.is_ok());
        rows.sort_by_key(|(key, _)| key.clone());
        rows
    };
    assert_eq!(readable(page(&by_fields)), readable(page(&Query::all("c"))));
    page(&conflicts);
}

fn check_reuse(driver: &mut Driver, row: &RowKey) {
    let fields = [0xa1, 0x61, b'f', 1];
    write(driver, Operation::Row(row.clone(), RowAction::Delete(None)));
    write(
        driver,
        Operation::Row(row.clone(), RowAction::Insert(NewRow::if_missing(fields[..].into()))),
    );
    let read = Row::read(driver.replica.store(), row, &mut |_| Loaded::Lost);
    assert_eq!(
        read.and_then(Result::ok).flatten().map(|row| row.fields),
        Some(fields[..].into())
    );
}
