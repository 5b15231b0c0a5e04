//! Tests with golden vectors, which fix every byte of the records.

use super::{every_kind, open, stored_totals, visible};
use crate::golden::{Vectors, hex, recorded};
use crate::support::stored::{Records, SMALL, StoredReplica, delete, put, request};

/// The name of the golden vectors.
const VECTORS: &str = "disk";

/// Returns the records of the golden vectors.
fn golden() -> Records {
    let bytes = |hex: &String| -> Vec<u8> {
        let digits = (0..hex.len()).step_by(2).map(|at| &hex[at..at + 2]);
        digits
            .map(|digits| u8::from_str_radix(digits, 16).expect("the vectors are hexadecimal"))
            .collect()
    };
    let golden = recorded(VECTORS, None);
    golden.iter().map(|(key, record)| (bytes(key), bytes(record))).collect()
}

#[test]
fn the_records_match_the_golden_vectors() {
    let stored = every_kind();
    let records = stored.records.iter().map(|(key, record)| (hex(key), hex(record)));
    let records: Vectors = records.collect();
    assert_eq!(records, recorded(VECTORS, Some(&records)));
}

#[test]
fn reads_and_continues_the_golden_vectors() {
    let expected = every_kind().driver.replica;
    let mut stored = StoredReplica::new(SMALL);
    stored.records = golden();
    let opened = open(&stored.records, SMALL).expect("an undamaged disk");
    assert_eq!(visible(&opened.replica), visible(&expected));
    assert_eq!(stored_totals(&stored.records), Some(expected.store().totals()));
    let known = [1, 2, 3].map(|n| opened.replica.store().idempotency_log().contains(&request(n)));
    assert_eq!(known, [true, false, true]);

    stored.replace(opened);
    for idle in [false, false, true] {
        stored.transact([put("since", vec![1]), delete("list/07")]);
        stored.flush(idle);
        assert_eq!(
            stored_totals(&stored.records),
            Some(stored.driver.replica.store().totals())
        );
        stored.check(SMALL, false);
    }
    stored.settle();
    stored.check(SMALL, false);
}
