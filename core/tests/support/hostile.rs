//! A hostile member that answers sessions with a false END.

use gossipstore_core::{
    id::Peer,
    replica::Input,
    wire::{AuthorTable, End, Frame},
};

use super::Driver;

const HOSTILE: Peer = Peer(99);

/// Connects a hostile member, which answers the HELLO of `victim` with this END and nothing else,
/// and disconnects.
pub fn answer_falsely(victim: &mut Driver, end: End) {
    victim.feed(Input::writer_up(HOSTILE));
    let sent = std::mem::take(&mut victim.sent);
    let tag = sent.iter().find_map(|(peer, frame)| match Frame::parse(frame) {
        Ok(Frame::Hello(hello)) if *peer == HOSTILE => Some(hello.tag),
        _ => None,
    });
    victim.sent = sent;
    let mut table = AuthorTable::new(victim.replica.vector());
    for frame in end.frames(tag.expect("the replica sends a HELLO"), 0, &mut table) {
        victim.feed(Input::Received { peer: HOSTILE, frame });
    }
    victim.feed(Input::PeerDown { peer: HOSTILE });
    victim.sent.retain(|(peer, _)| *peer != HOSTILE);
}
