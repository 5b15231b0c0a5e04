//! Peer exchange: each member tells its directly linked members which others have a reservation
//! with it, so that these can connect to each other through it. The mesh therefore repairs itself
//! even if no relay is left.
//!
//! The list is a frame of the link (core/PROTOCOL.md, section 6). It is sent when a direct link
//! opens and whenever the list has changed, and replaces the previous one.

use gossipstore_core::{ordered::OrderedSet, wire::Message};
use libp2p::PeerId;

/// The members that have reservations at this node.
#[derive(Debug, Default)]
pub(crate) struct Introductions {
    members: OrderedSet<PeerId>,
}

impl Introductions {
    /// Records that a member has made a reservation, so that others can reach it through this node.
    /// Returns whether the list has changed.
    pub(crate) fn add(&mut self, member: PeerId) -> bool {
        self.members.insert(member)
    }

    /// Records that the last connection of a member has ended. Returns whether the list has
    /// changed.
    pub(crate) fn remove(&mut self, member: PeerId) -> bool {
        self.members.remove(&member)
    }

    pub(crate) fn contains(&self, member: &PeerId) -> bool {
        self.members.contains(member)
    }

    /// Returns the list for one store as a frame. It must not name the members of other stores.
    pub(crate) fn frame(&self, is_in_store: &dyn Fn(&PeerId) -> bool) -> Vec<u8> {
        let listed = self
            .members
            .iter()
            .filter(|member| is_in_store(member))
            .take(Message::MEMBERS_MAX);
        let ids = Vec::from_iter(listed.map(|member| member.to_bytes()));
        Message::Members(ids.iter().map(Vec::as_slice).collect()).encode()
    }
}

/// Converts the ids of [`Message::Members`]. Returns `None` if one is invalid.
pub(crate) fn peer_ids(ids: &[&[u8]]) -> Option<Vec<PeerId>> {
    ids.iter().map(|id| PeerId::from_bytes(id).ok()).collect()
}

#[cfg(test)]
mod tests {
    use gossipstore_core::wire::kind::MEMBERS;

    use super::*;

    fn decode_introduction(frame: &[u8]) -> Option<Vec<PeerId>> {
        let Ok(Message::Members(ids)) = Message::parse(frame) else {
            return None;
        };
        peer_ids(&ids)
    }

    #[test]
    fn lists_members_as_long_as_they_have_a_reservation() {
        let (mut introductions, one, other) = (Introductions::default(), PeerId::random(), PeerId::random());
        assert_eq!(decode_introduction(&introductions.frame(&|_| true)), Some(vec![]));
        assert!(introductions.add(one) && introductions.add(other));
        // The member moves from one connection to another and has two reservations for a moment.
        assert!(!introductions.add(one));
        let mut both = [one, other];
        both.sort();
        assert_eq!(
            decode_introduction(&introductions.frame(&|_| true)),
            Some(both.to_vec())
        );
        assert_eq!(
            decode_introduction(&introductions.frame(&|member| *member == one)),
            Some(vec![one])
        );
        assert!(introductions.remove(one));
        assert_eq!(decode_introduction(&introductions.frame(&|_| true)), Some(vec![other]));
        assert!(introductions.remove(other) && !introductions.remove(other));
        assert_eq!(decode_introduction(&introductions.frame(&|_| true)), Some(vec![]));
    }

    #[test]
    fn lists_no_more_members_than_can_be_linked() {
        let mut introductions = Introductions::default();
        for _ in 0..Message::MEMBERS_MAX + 3 {
            introductions.add(PeerId::random());
        }
        let mut frame = introductions.frame(&|_| true);
        let listed = introductions.members.iter().take(Message::MEMBERS_MAX).copied();
        assert_eq!(decode_introduction(&frame), Some(listed.collect()));
        let one = PeerId::random().to_bytes();
        frame.push(one.len() as u8);
        frame.extend(one);
        assert_eq!(decode_introduction(&frame), None);
    }

    #[test]
    fn refuses_an_invalid_list() {
        let mut introductions = Introductions::default();
        introductions.add(PeerId::random());
        let good = introductions.frame(&|_| true);
        for cut in 2..good.len() {
            assert_eq!(decode_introduction(&good[..cut]), None, "cut at {cut}");
        }
        for bad in [&[][..], &[0], &[MEMBERS, 0], &[MEMBERS, 3, 1, 2, 3], &[MEMBERS; 300]] {
            assert_eq!(decode_introduction(bad), None, "{bad:?}");
        }
    }
}
