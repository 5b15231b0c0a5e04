//! Answers to a HELLO.

use alloc::vec::Vec;

use super::{
    super::{
        oracle::Oracle,
        profile::{Hostility, Lie},
        random::Random,
    },
    Hostile, OwnEvent, author, forged_tip,
};
use crate::{
    causality::{Entry, Op, Tip},
    id::{Dot, TxnHash},
    replica::VersionVector,
    wire::{AuthorTable, End, EventWriter, Frame, TIMESTAMP_ORIGIN, Tag},
};

impl Hostile {
    /// Answers a HELLO that announced the vector `announced` with the hostile member's own events.
    pub(super) fn session(
        &self,
        tag: Tag,
        announced: &VersionVector,
        random: &mut Random,
        oracle: &Oracle,
    ) -> Vec<Vec<u8>> {
        let uses = |lie, random: &mut Random| match self.kind {
            Hostility::Forger => random.chance(20),
            kind => kind == Hostility::One(lie),
        };
        let mut writer = EventWriter::new(AuthorTable::new(announced), TIMESTAMP_ORIGIN);
        let (mut vector, mut events) = (announced.clone(), Vec::new());
        let known = announced.get(&self.author);
        for (n, own) in (known + 1..).zip(self.own.iter().skip(known as usize)) {
            let OwnEvent { event, deps } = own;
            let deps = deps.iter().map(|tip| &tip.dot);
            // Stop at the first event with dependencies that the receiver would not cover.
            if !deps.chain(&event.removes).all(|dot| vector.covers(dot)) {
                break;
            }
            let (dot, removes) = (Dot::new(self.author, n), event.removes.clone());
            match &event.op {
                Op::Put {
                    key, value, kind, hlc, ..
                } => {
                    let entry = Entry {
                        dot,
                        key: key.clone(),
                        value: value.clone().into(),
                        kind: *kind,
                        expires: None,
                        hlc: *hlc,
                        removes,
                        deferred: false,
                    };
                    writer.live(&entry.as_ref(), false, &mut events);
                }
                Op::Delete => writer.dead(dot, &removes, &mut events),
            }
            vector.set(self.author, n);
        }
        let mut frames = Vec::new();
        if !events.is_empty() {
            let frame = Frame::Events {
                tag,
                sequence: 0,
                remaining: random.below(3) as u64,
                events: &events,
            };
            frames.push(frame.encode());
        }
        let mut end = End {
            frontier: oracle
                .frontier(&vector)
                .into_iter()
                .map(|dot| forged_tip(dot, random))
                .collect(),
            ..End::default()
        };
        // An honest END covers exactly the events that were described.
        if vector.get(&self.author) > known {
            end.vector.push((self.author, vector.get(&self.author)));
        }
        if uses(Lie::FalseEnd, random)
            && let Some(last) = self.known_dot(random)
        {
            end.judged = true;
            end.vector.push((last.author, last.n + random.below(3) as u64));
        }
        if uses(Lie::FalseFrontier, random) {
            let first = vector.iter().take(1).map(|(author, _)| Dot::new(author, 1));
            end.frontier = first.map(|dot| forged_tip(dot, random)).collect();
        }
        if uses(Lie::FalseLeaves, random) {
            end.named = true;
            let (sequence, leaves) = (frames.len() as u64, &[][..]);
            frames.push(Frame::Leaves { tag, sequence, leaves }.encode());
        }
        let ends = end.frames(tag, frames.len() as u64, writer.authors());
        frames.extend(ends);
        frames
    }

    /// Answers a HELLO with an END that covers events that were never made, by known authors and by
    /// invented ones, and declares them removed.
    pub(super) fn claim(&self, tag: Tag, announced: &VersionVector, random: &mut Random) -> Vec<Vec<u8>> {
        let mut authors = AuthorTable::new(announced);
        let mut frames = Vec::new();
        let mut end = End {
            judged: true,
            named: random.chance(30),
            content_digest: random.next_u64(),
            ..End::default()
        };
        for (author, n) in self.observed.iter().filter(|_| random.chance(50)).collect::<Vec<_>>() {
            let beyond = random.pick(&[0, 1, 5, 1_000]);
            end.vector.push((author, announced.get(&author).max(n) + beyond));
        }
        for _ in 0..random.pick(&self.invented) {
            end.vector.push((author(random), 1 + random.below(5) as u64));
        }
        if end.named {
            // State that nothing is live, either as an empty list or in a form that is not
            // canonical.
            let empty_block = [&[0][..], &[7; 16], &[0, 0]].concat();
            let leaves = if random.chance(20) { &empty_block[..] } else { &[] };
            frames.push(
                Frame::Leaves {
                    tag,
                    sequence: 0,
                    leaves,
                }
                .encode(),
            );
        }
        let mut tips: Vec<Dot> = end.vector.iter().map(|(author, n)| Dot::new(*author, *n)).collect();
        tips.retain(|dot| dot.n > 0);
        // One hash for all transactions, also where the others have another one.
        let hash = TxnHash([7; 16]);
        end.frontier = tips.into_iter().map(|dot| Tip { dot, hash }).collect();
        let ends = end.frames(tag, frames.len() as u64, &mut authors);
        frames.extend(ends);
        frames
    }
}
