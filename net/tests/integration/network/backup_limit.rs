//! The largest store that has a backup.

use futures::FutureExt as _;
use gossipstore_core::{causality::Value, replica::Write};
use gossipstore_net::StoreError;

use super::support::Member;

#[tokio::test]
async fn a_backup_has_up_to_960_mib_with_168_bytes_for_each_entry() {
    const MIB: usize = 1024 * 1024;
    let member = Member::open("backup", &[]);
    let store = &member.handle;
    let put = async |number: usize, value: Value| {
        let key = format!("{number:02}").into();
        let context = None;
        store.transact(vec![Write::Put { key, value, context }]).await.unwrap();
    };
    // All entries share these bytes.
    let length = 16 * MIB - 2 - 168;
    let value = Value::from(vec![0; length]);
    for number in 0..60 {
        put(number, value.clone()).await;
    }
    assert!(store.export().now_or_never().is_none(), "the export has not begun");
    put(0, vec![0; length + 1].into()).await;
    assert!(matches!(store.export().await, Err(StoreError::BackupTooLarge)));
}
