//! The inputs to one replica, and the parameters with which it is opened.

use gossipstore_core::{
    id::{AuthorId, Dot, Peer},
    replica::{Key, Replica, Value, Write},
};

use super::table::Number;

/// An edit by a user.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Edit {
    Put(&'static str),
    /// Puts both keys in one transaction.
    PutBoth(&'static str, &'static str),
    Delete(&'static str),
}

/// An input to one replica.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Step {
    Edit(Edit),
    Gossip {
        from: Option<Peer>,
        message: Number,
    },
    Receive {
        peer: Peer,
        frame: Number,
    },
    Drained(Peer),
    Up(Peer),
    Down(Peer),
    Tick,
    /// Evicts the value of a live entry together with its dot, which is a deliberate bug.
    Evict,
}

/// The parameters with which a replica is opened.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Opening {
    pub(crate) replica: usize,
    /// How many times this replica was opened before.
    pub(crate) earlier: u8,
    /// The batches on its disk.
    pub(crate) disk: Vec<Number>,
    /// The author that this opening continues as, which is a deliberate bug.
    pub(crate) resumes: Option<AuthorId>,
    pub(crate) pauses: u8,
}

/// Converts an edit into writes. Each value is the name of its own dot, which makes it unique.
pub(crate) fn writes(edit: Edit, replica: &Replica) -> Vec<Write> {
    let author = replica.author().unwrap_or_default();
    let first = replica.vector().get(&author) + 1;
    let put = |key: &str, n| Write::Put {
        key: Key::from(key),
        value: Value::from(format!("{:?}", Dot::new(author, n)).as_bytes()),
        context: None,
    };
    match edit {
        Edit::Put(key) => vec![put(key, first)],
        Edit::PutBoth(one, other) => vec![put(one, first), put(other, first + 1)],
        Edit::Delete(key) => vec![Write::Delete {
            key: Key::from(key),
            context: None,
        }],
    }
}
