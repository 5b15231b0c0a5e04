//! Real devices in memory. All with the same name of a store belong to its owner.

use gossipstore_core::{files::Reference, replica::Write};
use gossipstore_net::{FileWriter, Handle, MailboxState, Options, Secret, mailbox::NativeHttpClient};

use super::admission::until;
use crate::members::client::TIMEOUT;

/// Opens a device that can get writes only over a link.
pub(super) fn linked_device(url: &str, store: &str) -> Handle {
    let options = Options::new(store).secret(Secret::from_name(store)).relays([url]);
    let (node, store) = gossipstore_net::open(options).unwrap();
    tokio::spawn(node.run());
    store
}

pub(super) fn device(url: &str, store: &str) -> Handle {
    let store = linked_device(url, store);
    tokio::spawn(store.mailboxes(NativeHttpClient::default()).run());
    store
}

pub(super) async fn until_in_mailbox(store: &Handle) {
    let is_saved = |state: Option<MailboxState>| state == Some(MailboxState::Saved);
    until(store, |status| {
        status.pending == 0 && is_saved(status.mailboxes.first().map(|mailbox| mailbox.state))
    })
    .await;
}

pub(super) async fn put_file(store: &Handle, key: &str, bytes: &[u8]) -> Reference {
    let mut writer = FileWriter::new(store.files()).unwrap();
    writer.write(bytes).await.unwrap();
    let file = writer.finish().await.unwrap();
    writer.keep();
    let reference = Write::Put {
        key: key.into(),
        value: file.encode("", "", 0).into(),
        context: None,
    };
    store.transact(vec![reference]).await.unwrap();
    file
}

pub(super) async fn read_file(store: &Handle, file: Reference) -> Vec<u8> {
    let (files, mut read) = (store.files(), Vec::new());
    for chunk in 0..file.chunks() {
        let chunk = tokio::time::timeout(TIMEOUT, files.read(file, chunk, false));
        read.extend(chunk.await.unwrap().unwrap());
    }
    read
}
