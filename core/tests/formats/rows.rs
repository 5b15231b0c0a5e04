//! Golden vectors of rows: the entries that calls write, and the sort keys of values. The tests of
//! the npm package read the sort keys, too.

use gossipstore_core::{
    replica::{FieldOperation, NewRow, Operation, RowAction, Scan},
    rows::{VERSION, write_sort_key},
};

use crate::{
    golden::{self, Vectors, hex},
    support::{
        Driver,
        rows::{Cbor, UNDEFINED, append, encode, insert, key, object, read, set, set_of, update, write_with},
    },
};

#[test]
fn the_entries_of_a_row_never_change() {
    golden::assert_recorded("rows-2", &entries(false));
    golden::assert_recorded(&format!("rows-{VERSION}"), &entries(true));
}

fn entries(may_prune: bool) -> Vectors {
    let mut driver = Driver::new(1);
    let list = |items: [Cbor; 2]| encode(&Cbor::Array(items.into()));
    let initial = [
        ("title", "milk".into()),
        ("done", false.into()),
        ("tags", set_of(["old".into()])),
    ];
    let style = ("style", object([("color", "yellow".into())]));
    let plain_insert = NewRow {
        if_missing: false,
        ..NewRow::if_missing(encode(&object([
            ("title", "coffee".into()),
            ("done", false.into()),
            style,
        ])))
    };
    let calls = [
        insert("r", &object(initial)),
        set("r", "done", true),
        update("r", "title", FieldOperation::Set(UNDEFINED.into())),
        update("r", "tags", FieldOperation::Add(list(["new".into(), 1.5.into()]))),
        update("r", "tags", FieldOperation::Remove(list(["old".into(), "new".into()]))),
        update(
            "r",
            "style",
            FieldOperation::Assign(encode(&object([("color", "red".into())]))),
        ),
        update("r", "likes", FieldOperation::Increment(300)),
        set("r", "likes", 7),
        append("r", b"update", None),
        update("r", "visits", FieldOperation::Increment(5)),
        update("r", "visits", FieldOperation::Set(UNDEFINED.into())),
        // The keys of an insert that is no seed have digests: a short value, and hashes.
        Operation::Row(key("s"), RowAction::Insert(plain_insert)),
        set("s", "done", true),
        set("s", "title", "tea"),
        update(
            "s",
            "style",
            FieldOperation::Assign(encode(&object([("color", "red".into())]))),
        ),
        // A confirmed object pins its properties.
        update("s", "size", FieldOperation::Set(encode(&object([("width", 1.into())])))),
        update(
            "s",
            "size",
            FieldOperation::Confirm(encode(&object([("width", 1.into())]))),
        ),
    ];
    calls
        .into_iter()
        .for_each(|call| drop(write_with(&mut driver, [call], may_prune)));
    let entries = driver.replica.store().entries(&Scan::default());
    let entries = entries.filter_map(|entry| Some((entry.key.replace('\0', "·"), hex(entry.value.loaded()?))));
    let mut actual: Vectors = entries.collect();
    actual.insert(
        "merged".into(),
        hex(&read(&driver, "r").expect("the row exists").fields),
    );
    actual
}

/// Values in ascending order.
fn ascending() -> Vec<Cbor> {
    let tagged = |tag, value: Cbor| Cbor::Tag(tag, value.into());
    let bytes = |bytes: &[u8]| Cbor::Bytes(bytes.into());
    let numbers = [f64::NEG_INFINITY, -1e300, -2.5, 5.960464477539063e-8, 0.1, 1.5].map(Cbor::from);
    let mut values = vec![Cbor::Null, false.into(), true.into()];
    values.extend_from_slice(&numbers[..3]);
    values.extend([(-1).into(), 0.into()]);
    values.extend_from_slice(&numbers[3..]);
    values.extend([
        300.into(),
        100_000.5.into(),
        (1_u64 << 52).into(),
        f64::INFINITY.into(),
        f64::NAN.into(),
    ]);
    values.extend([tagged(3, bytes(&[1, 0])), tagged(3, bytes(&[9])), tagged(3, bytes(&[]))]);
    values.extend([tagged(2, bytes(&[])), tagged(2, bytes(&[9])), tagged(2, bytes(&[1, 0]))]);
    values.extend([tagged(1, (-1).into()), tagged(1, 0.001.into()), tagged(1, 2.into())]);
    values.extend(["", "\0", "\x01", "Z", "a", "a\0", "ab"].map(Cbor::from));
    values.extend([1_024, 1_025].map(|length| Cbor::from("b".repeat(length))));
    values.extend([
        "ä".into(),
        tagged(273, bytes(&[0xed, 0xa0, 0x80])),
        "\u{ffff}".into(),
        "😀".into(),
    ]);
    values.extend([
        bytes(&[0, 1]),
        Cbor::Array([1.into()].into()),
        object([("a", 1.into())]),
        set_of(["x".into()]),
    ]);
    values
}

#[test]
fn sort_keys_follow_the_order_of_values_and_never_change() {
    let mut keys = Vec::new();
    let mut actual = Vectors::new();
    for value in ascending().iter().map(encode) {
        let mut key = Vec::new();
        write_sort_key(Some(&value), &mut key);
        actual.insert(hex(&value), hex(&key));
        keys.push(key);
    }
    assert!(keys.is_sorted_by(|one, next| one < next && !next.starts_with(one)));
    golden::assert_recorded("sort-keys", &actual);
}
