//! Presences are exchanged between linked members over real sockets.

use std::collections::BTreeMap;

use gossipstore_core::{id::PresenceId, replica::Value, wire::PRESENCE_BYTES_MAX};
use gossipstore_net::{Ended, StoreError};

use super::support::{Member, RunningRelay};

pub(crate) fn set_presence(member: &Member, id: u64, value: &str) {
    let value = Some(Value::from(value.as_bytes()));
    member.handle.set_presence(PresenceId(id), value).unwrap();
}

pub(crate) fn presences(member: &Member) -> BTreeMap<u64, String> {
    let news = member.handle.presences(0);
    let read = |(id, _, value): (PresenceId, _, Value)| (id.0, String::from_utf8(value.to_vec()).unwrap());
    news.changed.into_iter().map(read).collect()
}

/// Waits until exactly these presences are known.
async fn until_present(member: &Member, expected: &[(u64, &str)]) {
    let expected: BTreeMap<u64, String> = expected.iter().map(|(id, value)| (*id, (*value).into())).collect();
    member
        .until(&format!("{expected:?} to be present"), |member| {
            presences(member) == expected
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_see_presences_from_joining_until_leaving() {
    let relay = RunningRelay::start().await;
    let ann = Member::open("presence", &[&relay]);
    set_presence(&ann, 1, "Ann");
    let ben = Member::open("presence", &[&relay]);
    until_present(&ben, &[(1, "Ann")]).await;
    set_presence(&ben, 2, "Ben");
    until_present(&ann, &[(1, "Ann"), (2, "Ben")]).await;
    // Intermediate values may be skipped, but the last one always arrives.
    for n in 0..100 {
        set_presence(&ann, 1, &n.to_string());
    }
    until_present(&ben, &[(1, "99"), (2, "Ben")]).await;
    ben.handle.set_presence(PresenceId(2), None).unwrap();
    until_present(&ann, &[(1, "99")]).await;
    assert_eq!((ann.len(), ben.len()), (0, 0), "presences are not stored");

    // The presence of a crashed member ends within seconds.
    ann.kill().await;
    until_present(&ben, &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refuses_a_presence_that_is_too_large_and_one_after_closing() {
    let relay = RunningRelay::start().await;
    let ann = Member::open("unsayable", &[&relay]);
    let long = Some(Value::from(vec![0; PRESENCE_BYTES_MAX + 1]));
    let refused = ann.handle.set_presence(PresenceId(1), long).unwrap_err();
    assert!(matches!(refused, StoreError::PresenceTooLarge { bytes: 4_097 }));
    assert!(refused.to_string().contains("4096"), "{refused}");
    let handle = ann.handle.clone();
    ann.close().await;
    assert_eq!(
        handle.set_presence(PresenceId(1), None),
        Err(StoreError::Ended(Ended::Closed))
    );
}
