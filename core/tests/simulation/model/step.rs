//! The inputs to one replica, and the parameters with which it is opened.

use std::time::Duration;

use gossipstore_core::{
    id::{Dot, Peer},
    replica::{Key, Operation, Replica, Value, Write, WriteBatch},
};

use super::table::Number;
use crate::support::{put, rows};

/// An edit by a user.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Edit {
    Put(&'static str),
    /// Puts both keys in one transaction.
    PutBoth(&'static str, &'static str),
    Delete(&'static str),
    /// Puts a value that the next pause hides, and the one after it deletes.
    PutExpiring(&'static str),
    InsertRow,
    UpdateRow,
    DeleteRow,
    /// Reverses the replica's last edit of the row, or its last undo.
    Undo,
}

/// An input to one replica.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Step {
    Edit(Edit),
    Gossip { from: Option<Peer>, message: Number },
    Receive { peer: Peer, frame: Number },
    Drained(Peer),
    Up(Peer),
    Down(Peer),
    Tick,
}

/// The parameters with which a replica is opened.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Opening {
    pub(crate) replica: usize,
    /// How many times this replica was opened before.
    pub(crate) earlier: u8,
    /// The batches on its disk.
    pub(crate) disk: Vec<Number>,
    pub(crate) pauses: u8,
}

/// A replica, and the state that its caller keeps.
#[derive(Debug)]
pub(crate) struct Device {
    pub(crate) replica: Replica,
    pub(crate) undo_record: Option<Value>,
}

/// Converts an edit into a batch. Each value is the name of its own dot, which makes it unique.
pub(crate) fn batch(edit: Edit, Device { replica, undo_record }: &Device) -> WriteBatch {
    let author = replica.author().unwrap_or_default();
    let name = |offset: u64| format!("{:?}", Dot::new(author, replica.vector().get(&author) + 1 + offset));
    let put = |key, offset| Operation::Key(put(key, &name(offset)));
    let operations = match edit {
        Edit::Put(key) => vec![put(key, 0)],
        Edit::PutBoth(one, other) => vec![put(one, 0), put(other, 1)],
        Edit::Delete(key) => vec![Operation::Key(Write::Delete {
            key: Key::from(key),
            context: None,
        })],
        Edit::PutExpiring(key) => vec![Operation::Expiring(Duration::from_secs(1), put(key, 0).into())],
        Edit::InsertRow => vec![rows::insert("row", &rows::object([("title", name(0).into())]))],
        Edit::UpdateRow => vec![rows::set("row", "title", name(0))],
        Edit::DeleteRow => vec![rows::delete("row")],
        Edit::Undo => vec![Operation::Undo(Vec::from_iter(undo_record.clone()))],
    };
    WriteBatch {
        // The update of a missing row is left out.
        is_atomic: edit != Edit::UpdateRow,
        is_undoable: matches!(operations[0], Operation::Row(..) | Operation::Undo(_)),
        ..WriteBatch::atomic(operations)
    }
}
