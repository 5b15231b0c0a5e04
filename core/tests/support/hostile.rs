//! A hostile member that answers sessions with a false END.

use gossipstore_core::{
    id::Peer,
    replica::{Input, VersionVector},
    wire::{AuthorTable, End, Frame},
};

use super::Driver;

const HOSTILE: Peer = Peer(99);

/// Connects a hostile member, which answers the HELLO of `victim` with this END and nothing else,
/// and disconnects.
pub fn answer_falsely(victim: &mut Driver, end: End) {
    answer_with(victim, |_| end);
}

/// As [`answer_falsely`], with an END that depends on the vector that the HELLO has announced.
pub fn answer_with(victim: &mut Driver, end: impl FnOnce(&VersionVector) -> End) {
    victim.feed(Input::writer_up(HOSTILE));
    let sent = std::mem::take(&mut victim.sent);
    let tag = sent.iter().find_map(|(peer, frame)| match Frame::parse(frame) {
        Ok(Frame::Hello(hello)) if *peer == HOSTILE => Some(hello.tag),
        _ => None,
    });
    victim.sent = sent;
    let mut announced = victim.replica.vector().clone();
    victim
        .replica
        .store()
        .own_authors()
        .unsent()
        .for_each(|author| announced.set(author, 0));
    let mut table = AuthorTable::new(&announced);
    for frame in end(&announced).frames(tag.expect("the replica sends a HELLO"), 0, &mut table) {
        victim.feed(Input::Received { peer: HOSTILE, frame });
    }
    victim.feed(Input::PeerDown { peer: HOSTILE });
    victim.sent.retain(|(peer, _)| *peer != HOSTILE);
}
