//! The first byte of each message between peers. PROTOCOL.md, "Kinds of messages", has the same
//! table with their senders.

macro_rules! kinds {
    ($($name:ident = $number:literal: $doc:literal,)*) => {
        $(#[doc = $doc] pub const $name: u8 = $number;)*

        /// Returns the name that PROTOCOL.md gives a message. Looks only at its first byte.
        #[deny(unreachable_patterns, reason = "each number names one kind")]
        pub fn name(message: &[u8]) -> Option<&'static str> {
            match *message.first()? {
                $($name => Some(stringify!($name)),)*
                _ => None,
            }
        }
    };
}

kinds! {
    HELLO = 1: "Asks for a session.",
    EVENTS = 2: "Events of a session.",
    BODY = 3: "A part of a large value.",
    LEAVES = 4: "Live dots.",
    END = 5: "Ends a session.",
    DIGEST = 6: "The digests of the sender's state.",
    ACK = 7: "The state of an END is stored.",
    WANT = 8: "Asks for a large value.",
    HAVE = 9: "Staged events, or missing values.",
    ASK = 10: "Begins a descent through the vector.",
    VECTOR = 11: "Nodes of a descent through the vector.",
    NODES = 12: "Nodes of a descent through the live dots.",
    EXPAND = 13: "Asks for children of NODES.",
    JUDGE = 14: "Begins a descent through the live dots.",
    CHOOSE = 15: "Asks for children of VECTOR.",
    TXN = 16: "A transaction.",
    ANNOUNCE = 17: "The last dot of a long transaction.",
    NOTHING = 18: "The sender has no further events.",
    EQUAL = 19: "The sender has the same state.",
    PRESENCE = 20: "Changed presences.",
    PRESENT = 21: "Presences, for one peer.",
    ENOUGH = 22: "The receiver takes no more values.",
    BACKLOG = 23: "Announces a long transfer.",
    MEMBERS = 24: "Peers that can be reached through the sender.",
    RECEIVED = 25: "Acknowledges frames.",
    RESUME = 26: "The number of the next frame.",
    IDENTITY = 27: "A member signs its peer id.",
    FETCH = 28: "Asks for a part of a file.",
    PIECE = 29: "Bytes of a part of a file.",
    MISSING = 30: "The sender lacks a part of a file.",
    HELD = 31: "The sender has stored a whole file.",
    LOG = 32: "The digests of the membership log, and both roles.",
    IDS = 33: "Asks for operations of the log.",
    OPERATIONS = 34: "Operations of the log.",
    ENVELOPE = 35: "Signed gossip messages.",
    OPEN = 36: "Asks for a channel.",
    ACCEPT = 37: "Grants a channel.",
    CLOSE = 38: "Refuses or ends a channel.",
    CREDIT = 39: "The receiver takes more bytes of a session.",
}
