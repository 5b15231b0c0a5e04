//! Deleting a subject removes its data, and no other's.

use std::fs;

use gossipstore_core::membership::Invitation;
use gossipstore_net::{
    ChangeOptions, Handle, InviteOptions, LeaveOptions, MailboxState, MemberRole, Options, Secret,
    mailbox::NativeHttpClient,
};
use serde_json::{Value, json};

use super::{
    RelayProcess,
    admission::{put, set_token, start, subjects, token, until, until_saved},
    mailboxes::Mailbox,
};

async fn open(relay: &RelayProcess, subject: &str, options: Options) -> Handle {
    let options = Options {
        needs_token: true,
        ..options
    };
    let options = options.secret(Secret::from_name(subject)).relays([&relay.address]);
    let (node, store) = gossipstore_net::open(options).unwrap();
    set_token(&store, &token(subject));
    tokio::spawn(node.run());
    tokio::spawn(store.mailboxes(NativeHttpClient::default()).run());
    store
}

/// Returns Ann's store with a write of hers, and Ben in it.
async fn share(relay: &RelayProcess, role: MemberRole) -> [Handle; 2] {
    let ann = open(relay, "ann", Options::new("store")).await;
    put(&ann, "key").await;
    let options = InviteOptions {
        role: Some(role),
        ..InviteOptions::default()
    };
    let invitation = ann.members().invite(options).await.unwrap();
    until_saved(&ann).await;
    let ben = open(
        relay.processes().last().unwrap(),
        "ben",
        Options::join(Invitation::decode(&invitation).unwrap()),
    )
    .await;
    until(&ben, |status| status.access.is_reader()).await;
    for store in [&ann, &ben] {
        until(store, |status| status.mailboxes[0].state == MailboxState::Saved).await;
    }
    [ann, ben]
}

fn delete(relay: &RelayProcess, subject: &str) -> [Value; 2] {
    let answer = subjects(relay, "DELETE", &format!("?subject={subject}"));
    let stored = &subjects(relay, "GET", &format!("?subject={subject}"))[0];
    assert!(
        stored.is_null() || [&stored["storedBytes"], &stored["mailboxes"]] == [0, 0],
        "{stored}"
    );
    ["deletedMailboxes", "keptMailboxes"].map(|field| answer[field].clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mailbox_goes_with_its_last_writer() {
    const KEPT: [u8; 2] = [0, 1];
    const DELETED: [u8; 2] = [1, 0];
    for (role, order) in [
        (MemberRole::Writer, &[("ann", KEPT), ("ben", DELETED)][..]),
        (MemberRole::Writer, &[("ben", KEPT), ("ann", DELETED)]),
        (MemberRole::Reader, &[("ben", KEPT), ("ann", DELETED)]),
        (MemberRole::Reader, &[("ann", DELETED), ("ben", [0, 0])]),
    ] {
        let (relay, _data) = start(&[]);
        for store in share(&relay, role).await {
            store.close().await;
        }
        for (subject, expected) in order {
            assert_eq!(delete(&relay, subject), *expected, "{role:?} {order:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_was_handed_over_belongs_to_its_new_owner() {
    for (subject, expected) in [("ann", [0, 1]), ("ben", [1, 0])] {
        let (relay, _data) = start(&[]);
        // Ben has come only as a reader, so he has no charges.
        let [ann, ben] = share(&relay, MemberRole::Reader).await;
        let new_owner = ben.me();
        ben.close().await;
        ann.members()
            .hand_over(new_owner, ChangeOptions::default())
            .await
            .unwrap();
        ann.members().leave(LeaveOptions::default()).await.unwrap();
        until(&ann, |status| status.pending == 0).await;
        ann.close().await;
        assert_eq!(delete(&relay, subject), expected, "{subject}");
    }
}

#[tokio::test]
async fn an_unreadable_mailbox_is_named_and_keeps_nobody_from_being_deleted() {
    if super::is_on_cluster() {
        return;
    }
    let (relay, data) = start(&[]);
    Mailbox::with_token(&relay, 1, Some(&token("ann"))).await.unwrap();
    let paths = [format!("ab/{}", "0".repeat(62)), "cd".into()];
    let mailboxes = data.path().join("mailboxes");
    fs::create_dir_all(mailboxes.join(&paths[0]).join("index")).unwrap();
    fs::write(mailboxes.join(&paths[1]), "no folder").unwrap();
    let mut answer = subjects(&relay, "DELETE", "?subject=ann");
    answer["unreadable"]
        .as_array_mut()
        .unwrap()
        .sort_by_key(Value::to_string);
    assert_eq!(
        answer,
        json!({ "deletedMailboxes": 1, "keptMailboxes": 0, "unreadable": paths })
    );
}
