//! The plain text of a Yjs document. It equals that of `wasm/ts/extensions/yjs/content.ts`, which
//! `wasm/tests/command-line.test.ts` checks.

use std::collections::BTreeMap;

use gossipstore_core::rows::{Document, RowKey};
use gossipstore_net::Handle;
use yrs::{
    Any, Array as _, ArrayRef, Doc, Map as _, MapRef, Out, ReadTxn, Text as _, TextRef, Transact as _, Update,
    branch::BranchPtr, types::text::YChange, updates::decoder::Decode as _,
};

use crate::{Result, json, rows};

/// Only restores have client ids from this one on (PROTOCOL.md, "Documents").
const FIRST_RESTORE: u64 = 1 << 32;

/// The deepest node that is read, so that a hostile document cannot overflow the stack.
const DEPTH_MAX: usize = 128;

/// The names of a line break in HTML, Tiptap and ProseMirror.
const LINE_BREAKS: [&str; 3] = ["br", "hardbreak", "hard_break"];

/// Returns `None` if the row is missing. A document that nobody has edited is empty.
pub(super) async fn read(store: &Handle, key: RowKey, field: String) -> Result<Option<String>> {
    let Some(row) = rows::get(store, &key).await? else {
        return Ok(None);
    };
    if json::fields(&row.fields).is_some_and(|fields| fields.iter().any(|(name, _)| *name == field)) {
        return Err(format!("{field:?} is no document; read it with `rows get`").into());
    }
    let read = store.read_values(move |replica, values| {
        let updates = Document::read(replica.store(), &key, &field).updates;
        Vec::from_iter(
            updates
                .iter()
                .map(|(_, entry)| values.get(entry.dot, &entry.key, &entry.value)),
        )
    });
    let doc = Doc::new();
    let updates = read.resolve().await?;
    let mut txn = doc.transact_mut();
    for update in updates {
        let update = update.ok_or("a part of the document is not on this device")?;
        let update = Update::decode_v1(&update).map_err(|error| format!("the document is damaged: {error}"))?;
        txn.apply_update(update)?;
    }
    // Only the package can tell which of their copies of a deleted text count.
    let restores = txn
        .state_vector()
        .iter()
        .filter(|(client, _)| client.get() >= FIRST_RESTORE)
        .count();
    if restores > 1 {
        return Err("several restores have changed this document; read it with `text()` in Node".into());
    } else if txn.has_missing_updates() {
        return Err("some edits of the document build on one that has not arrived; try again later".into());
    }
    let roots = BTreeMap::from_iter(txn.root_refs());
    let texts = roots.values().map(|root| text_of(root, &txn, 0));
    Ok(Some(join(texts.collect::<Result<_>>()?, "\n")))
}

/// Returns the letters of a node, with a line for each block.
fn text_of(node: &Out, txn: &impl ReadTxn, depth: usize) -> Result<String> {
    let Some(branch) = node.try_branch().map(BranchPtr::from) else {
        return Ok(String::new());
    };
    if depth > DEPTH_MAX {
        return Err(format!("the document is nested deeper than {DEPTH_MAX} levels").into());
    }
    // Updates do not say which type a root has. A text shows the content of all.
    let is_text = |node: &Out| matches!(node, Out::YText(_) | Out::YXmlText(_) | Out::UndefinedRef(_));
    let items = match is_text(node) {
        true => Vec::from_iter(
            TextRef::from(branch)
                .diff(txn, YChange::identity)
                .into_iter()
                .map(|run| run.insert),
        ),
        false => Vec::from_iter(ArrayRef::from(branch).iter(txn)),
    };
    let is_element = matches!(node, Out::YXmlElement(_));
    let is_run = |item: &Out| is_text(node) && matches!(item, Out::Any(Any::String(_)));
    // A node with a text of its own is one block, and the elements beside that text are inline.
    let is_block = items.iter().any(|item| is_run(item) || is_element && is_text(item));
    let mut parts = Vec::new();
    for item in items {
        parts.push(match &item {
            Out::Any(Any::String(run)) if is_text(node) => run.to_string(),
            Out::YXmlElement(element) if is_block && LINE_BREAKS.contains(&&*element.tag().to_lowercase()) => {
                "\n".into()
            }
            _ => text_of(&item, txn, depth + 1)?,
        });
    }
    if !is_element {
        for value in BTreeMap::from_iter(MapRef::from(branch).iter(txn)).values() {
            parts.push(text_of(value, txn, depth + 1)?);
        }
    }
    Ok(join(parts, if is_block { "" } else { "\n" }))
}

fn join(mut parts: Vec<String>, separator: &str) -> String {
    parts.retain(|part| !part.is_empty());
    parts.join(separator)
}
