//! Peer exchange: each member tells its directly linked members which others have a reservation
//! with it, so that these can connect to each other through it. The mesh therefore repairs itself
//! even if no relay is left.
//!
//! The list is a frame of the link (core/PROTOCOL.md, section 6). It is sent when a direct link
//! opens and whenever the list has changed, and replaces the previous one.

use gossipstore_core::ordered::OrderedMap;
use libp2p::PeerId;

/// The most members in a list. A store keeps at most twelve channels.
const LISTED_MAX: usize = 32;

/// The first byte of the frame. The replica's frames begin with other numbers.
const INTRODUCTION_TAG: u8 = 24;

/// The members that have reservations at this node.
#[derive(Debug, Default)]
pub(crate) struct Introductions {
    /// The number of reservations of each member. A member has two while it moves from one
    /// connection to another.
    counts: OrderedMap<PeerId, usize>,
}

impl Introductions {
    /// Records that a member has made a reservation, so that others can reach it through this node.
    /// Returns whether the list has changed.
    pub(crate) fn add(&mut self, member: PeerId) -> bool {
        let reservations = self.counts.entry(member).or_default();
        *reservations += 1;
        *reservations == 1
    }

    /// Records that a reservation has ended. Returns whether the list has changed.
    pub(crate) fn remove(&mut self, member: PeerId) -> bool {
        let Some(reservations) = self.counts.get_mut(&member) else {
            return false;
        };
        *reservations -= 1;
        *reservations == 0 && self.counts.remove(&member).is_some()
    }

    pub(crate) fn contains(&self, member: &PeerId) -> bool {
        self.counts.contains_key(member)
    }

    /// Returns the list for one store as a frame. It must not name the members of other stores.
    pub(crate) fn frame(&self, is_in_store: &dyn Fn(&PeerId) -> bool) -> Vec<u8> {
        let mut bytes = vec![INTRODUCTION_TAG];
        for member in self.counts.keys().filter(|member| is_in_store(member)).take(LISTED_MAX) {
            let member = member.to_bytes();
            bytes.push(u8::try_from(member.len()).expect("a peer id has at most 42 bytes"));
            bytes.extend(member);
        }
        bytes
    }
}

/// Returns whether a frame contains such a list.
pub(crate) fn is_introduction(frame: &[u8]) -> bool {
    frame.first() == Some(&INTRODUCTION_TAG)
}

/// Reads the list in a frame. Returns `None` if it is invalid.
pub(crate) fn decode_introduction(frame: &[u8]) -> Option<Vec<PeerId>> {
    let mut bytes = frame.strip_prefix(&[INTRODUCTION_TAG])?;
    let mut members = Vec::new();
    while let Some((length, rest)) = bytes.split_first() {
        let (member, rest) = rest.split_at_checked(usize::from(*length))?;
        members.push(PeerId::from_bytes(member).ok()?);
        bytes = rest;
    }
    (members.len() <= LISTED_MAX).then_some(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_members_as_long_as_they_have_a_reservation() {
        let (mut introductions, one, other) = (Introductions::default(), PeerId::random(), PeerId::random());
        assert_eq!(decode_introduction(&introductions.frame(&|_| true)), Some(vec![]));
        assert!(introductions.add(one) && introductions.add(other));
        // The member moves from one connection to another and has two reservations for a moment.
        assert!(!introductions.add(one) && !introductions.remove(one));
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
        for _ in 0..LISTED_MAX + 3 {
            introductions.add(PeerId::random());
        }
        let mut frame = introductions.frame(&|_| true);
        let listed = introductions.counts.keys().take(LISTED_MAX).copied();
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
        for bad in [
            &[][..],
            &[0],
            &[INTRODUCTION_TAG, 0],
            &[INTRODUCTION_TAG, 3, 1, 2, 3],
            &[INTRODUCTION_TAG; 300],
        ] {
            assert_eq!(decode_introduction(bad), None, "{bad:?}");
        }
    }
}
