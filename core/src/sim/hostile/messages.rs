//! False announcements, presences and digests, and frames that belong to no session.

use alloc::vec::Vec;

use super::{
    super::{profile::store, random::Random},
    Action, Hostile, author,
};
use crate::{
    causality::Value,
    id::{Dot, Peer, PresenceHost, PresenceId},
    replica::VersionVector,
    wire::{AuthorTable, Base, Frame, Gossip, Hello, HelloFlags, Presence, SampleRate, Tag},
};

impl Hostile {
    pub(super) fn announce(&self, random: &mut Random) -> Action {
        let unknown = Dot::new(author(random), 1);
        let last = self.known_dot(random).filter(|_| random.chance(70)).unwrap_or(unknown);
        let mut txn = self.impossible_txn(random);
        (txn.author, txn.first) = (last.author, last.n + random.below(1_000) as u64);
        Action::Gossip(Gossip::encode(&txn, 0))
    }

    /// Sends presences of tabs that do not exist, and false presences of other members' tabs.
    pub(super) fn fake_presences(&self, peer: Peer, random: &mut Random) -> Action {
        let presences = (0..=random.below(60)).map(|_| Presence {
            id: PresenceId(random.next_u64() >> random.pick(&[0, 61])),
            by: crate::id::MemberId::default(),
            host: PresenceHost(random.next_u64() >> random.pick(&[0, 63])),
            clock: random.next_u64() >> random.pick(&[0, 20]),
            age: random.next_u64() >> random.pick(&[0, 50, 64 - 15]),
            value: random.chance(80).then(|| Value::from([7; 64].as_slice())),
        });
        let presences: Vec<Presence> = presences.collect();
        if random.chance(50) {
            let frames = Frame::present(PresenceHost(random.next_u64()), presences);
            return Action::Send(peer, frames.into_iter().next().unwrap_or_default());
        }
        let messages = Gossip::encode_presences(presences, usize::MAX);
        Action::Gossip(messages.into_iter().next().unwrap_or_default())
    }

    /// Sends a HELLO whose vector is lower or higher than the replica's real one.
    pub(super) fn hello(&self, random: &mut Random) -> impl Iterator<Item = Vec<u8>> + use<> {
        let mut vector = VersionVector::new();
        for (author, n) in self.observed.iter() {
            if random.chance(70) {
                vector.set(author, (n + random.below(3) as u64).saturating_sub(1));
            }
        }
        if random.chance(30) {
            vector.set(author(random), 1 + random.next_u64() % (1 << 52));
        }
        let (tag, table) = (Tag(random.next_u64() as u16), AuthorTable::default());
        let flags = HelloFlags {
            full_keys: random.chance(20),
            audit: random.chance(20),
            ..HelloFlags::default()
        };
        // A base that no replica knows makes the receiver start a descent.
        let base = if random.chance(20) {
            Base::Digest(vector.digest())
        } else {
            Base::Empty
        };
        let content_digest = random.next_u64();
        Hello::frames(store(), tag, flags, (base, content_digest), table, vector.iter()).into_iter()
    }

    pub(super) fn digest(&self, peer: Peer, random: &mut Random) -> Action {
        let mut vector = self.observed.clone();
        vector.set(author(random), random.below(2) as u64);
        Action::Send(peer, Frame::Digest(vector.digest(), random.next_u64()).encode())
    }

    /// Returns a frame that belongs to no session, or comes at the wrong place in one.
    pub(super) fn stray_frame(&self, peer: Peer, random: &mut Random) -> Option<Action> {
        let (tag, _) = self.hellos.get(&peer)?;
        let (tag, sequence, more) = (*tag, random.below(4) as u64, random.chance(30));
        let events = |sequence, remaining, events| Frame::Events {
            tag,
            sequence,
            remaining,
            events,
        };
        let (index, offset) = (random.below(3) as u64, random.next_u64());
        let junk = random.next_u64().to_le_bytes();
        let salt = random.next_u64();
        let frame = match random.below(15) {
            0 => events(sequence, random.next_u64(), &[]),
            1 => events(sequence + 1_000, 1, b"?"),
            2 => Frame::Body {
                tag,
                sequence,
                index,
                bytes: b"out of place",
            },
            3 => Frame::Want { tag, index, offset },
            4 => Frame::Have {
                tag,
                more,
                lost: random.chance(30),
                leaves: &junk,
            },
            5 => Frame::Ask {
                tag,
                store: store(),
                salt,
            },
            6 => Frame::Choose {
                tag,
                more,
                choices: &junk,
            },
            7 => Frame::Vector {
                tag,
                more,
                nodes: &junk,
            },
            8 => Frame::Judge {
                tag,
                sequence: 0,
                salt,
                sample_rate: SampleRate(sequence as u8),
                limits: &[],
            },
            9 => Frame::Nodes {
                tag,
                sequence,
                more,
                nodes: &junk,
            },
            10 => Frame::Expand {
                tag,
                more,
                choices: &junk[..2],
            },
            11 => Frame::Nothing(tag),
            12 => Frame::Equal(tag),
            13 if tag.0 % 2 == 0 => Frame::Credit(tag),
            13 => Frame::Enough(tag),
            _ => Frame::Ack(tag),
        };
        Some(Action::Send(peer, frame.encode()))
    }
}
