//! A native member of a shopping list; see `docs/start/node.md`.

use std::{env, error::Error, time::Duration};

use gossipstore_core::{
    replica::{NewRow, Operation, RowAction, WriteBatch},
    rows::{Query, RowKey},
};
use gossipstore_net::{
    Handle, Invitation, Options, SyncState, mailbox::NativeHttpClient,
    open_stored, storage::RedbStorage,
};
use serde::{Deserialize, Serialize};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

#[tokio::main]
async fn main() -> Result {
    let store = open().await?;
    wait_until_saved(&store).await?;
    for text in env::args().skip(1) {
        add_item(&store, text).await?;
    }
    print_items(&store).await?;
    wait_until_saved(&store).await?;
    store.close().await;
    Ok(())
}

async fn open() -> Result<Handle> {
    let mut options = Options::new("shopping");
    if let Ok(link) = env::var("GOSSIPSTORE_INVITATION") {
        options.invitation = Some(Invitation::decode(&link)?);
    }
    let storage = RedbStorage::open("shopping.redb")?;
    let (node, store) = open_stored(options, storage).await?;
    tokio::spawn(node.run());

    let http = NativeHttpClient::default();
    tokio::spawn(store.mailboxes(http).run());
    Ok(store)
}

async fn wait_until_saved(store: &Handle) -> Result {
    let mut events = store.events();
    let saved = async {
        while store.status().sync != SyncState::Saved {
            events.next().await?;
        }
        Ok(())
    };
    tokio::time::timeout(Duration::from_secs(30), saved).await?
}

#[derive(Serialize, Deserialize)]
struct Item {
    done: bool,
    text: String,
}

async fn print_items(store: &Handle) -> Result {
    let mut query = Query::all("items");
    loop {
        let (page, _) = store.query(query.clone()).resolve().await??;
        for (_, row) in page.rows {
            let row = row.map_err(|problem| problem.to_string())?;
            let item: Item = ciborium::from_reader(&row.fields[..])?;
            println!("[{}] {}", if item.done { 'x' } else { ' ' }, item.text);
        }
        match page.last {
            Some(last) => query.continue_after(last),
            None => return Ok(()),
        }
    }
}

async fn add_item(store: &Handle, text: String) -> Result {
    let key = RowKey::new("items", &text).ok_or("the text is empty")?;
    let mut fields = Vec::new();
    ciborium::into_writer(&Item { done: false, text }, &mut fields)?;

    let insert = RowAction::Insert(NewRow::if_missing(fields.into()));
    let batch = WriteBatch::atomic([Operation::Row(key, insert)]);
    store.write(batch).await?;
    Ok(())
}
