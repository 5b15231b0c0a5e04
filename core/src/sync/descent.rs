//! Descents: finding the differences between two large sets without sending either of them.
//!
//! Both ends hold a trie of fixed radix over the same kind of keys. The keys are authors with their
//! counts (to learn a vector), or blocks with their live dots (to learn which entries were removed
//! when no record of the removing event is left). The *responder* sends the fingerprints of a
//! node's children. The *requester* compares them with its own and requests the children that
//! differ, level by level, until the remaining items are sent in full. Nodes are never named: both
//! ends remember which were sent last, so a choice takes two bytes per node.
//!
//! A fingerprint has eight bytes of BLAKE3, with a salt that is drawn for the descent. So nobody
//! can prepare two different sets whose fingerprints are equal.
//!
//! Tries are built for one session and discarded with it. A store of a million consecutive keys has
//! 3,906 blocks, which are hashed in less than a millisecond. Updating hashes at every write would
//! cost more than it saves.
//!
//! PROTOCOL.md, section 3, Descents, specifies the encoding.

use alloc::{collections::VecDeque, vec::Vec};

use super::{
    SessionError,
    trie::{Trie, TrieItem, below},
};
use crate::wire::{INNER_BYTES_MAX, Node, NodeReader, Prefix, RADIX, choices, write_choice};

/// The end of a descent that sends nodes.
#[derive(Clone, Debug)]
pub(super) struct Responder<I> {
    trie: Trie<I>,
    /// The requested nodes of this level that are not sent yet.
    requested: VecDeque<Prefix>,
    /// The inner nodes sent at this level, each with a bit for each child.
    sent: Vec<(Prefix, u16)>,
    /// The number of those nodes for which choices have arrived.
    chosen: usize,
    /// The requested nodes of the next level.
    next: VecDeque<Prefix>,
}

impl<I: TrieItem> Responder<I> {
    /// Begins a descent, in which the root is sent first.
    pub(super) fn new(trie: Trie<I>) -> Self {
        Self {
            trie,
            requested: [Prefix::default()].into(),
            sent: Vec::new(),
            chosen: 0,
            next: VecDeque::new(),
        }
    }

    /// Appends requested nodes, up to about `bytes_max` bytes. Returns whether more follow, or
    /// `None` if no nodes are requested.
    pub(super) fn write_nodes(&mut self, bytes_max: usize, out: &mut Vec<u8>) -> Option<bool> {
        if self.requested.is_empty() {
            return None;
        }
        let node_bytes_max = INNER_BYTES_MAX.max(I::LEAF_BYTES_MAX).max(1 + I::ITEM_BYTES_MAX);
        while let Some(requested) = self.requested.pop_front() {
            self.sent.extend(self.trie.write_node(&requested, out));
            if out.len() + node_bytes_max > bytes_max {
                break;
            }
        }
        Some(!self.requested.is_empty())
    }

    /// Processes choices among the inner nodes that were sent. `more` says whether further choices
    /// follow. Returns whether the descent is over, because no child is requested.
    pub(super) fn on_choices(&mut self, bytes: &[u8], more: bool) -> Result<bool, SessionError> {
        if !self.requested.is_empty() {
            return Err(SessionError::Protocol("choice before all nodes were sent"));
        }
        for choice in choices(bytes) {
            let (prefix, present) = self
                .sent
                .get(self.chosen)
                .ok_or(SessionError::Protocol("choice without a node"))?;
            if choice & !present != 0 {
                return Err(SessionError::Protocol("choice of a child that does not exist"));
            }
            let chosen = (0..RADIX).filter(|child| choice >> child & 1 == 1);
            self.next.extend(chosen.filter_map(|child| prefix.child(child)));
            self.chosen += 1;
        }
        if more {
            return Ok(false);
        }
        let is_done = self.next.is_empty();
        // An empty list of choices means that no child of any node is requested.
        if self.chosen != self.sent.len() && !(is_done && self.chosen == 0) {
            return Err(SessionError::Protocol("missing choices"));
        }
        self.requested = core::mem::take(&mut self.next);
        self.sent.clear();
        self.chosen = 0;
        Ok(is_done)
    }
}

/// The end of a descent that compares nodes.
#[derive(Clone, Debug)]
pub(super) struct Requester<I> {
    trie: Trie<I>,
    /// The requested nodes of this level that have not arrived yet.
    requested: VecDeque<Prefix>,
    /// The nodes of the next level to request.
    next: VecDeque<Prefix>,
    choices: Vec<u16>,
    /// Whether keys that are missing here are requested too.
    wants_unknown: bool,
    /// How many further nodes may be requested and differing items be stored, together. This ends a
    /// descent through an endless trie that a hostile peer invents.
    nodes_left: usize,
    /// The differences: the responder's item, or `None` if it has none under the key.
    differences: Vec<(u128, Option<I>)>,
}

/// The next action of a requester.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Next {
    /// Wait for more nodes.
    Await,
    /// Send these choices: the payloads of one or more frames.
    Choose(Vec<Vec<u8>>),
    /// Stop: all differences are found.
    Done,
}

impl<I: TrieItem> Requester<I> {
    /// Begins a descent, in which the root is awaited first. With `wants_unknown`, keys that are
    /// not in `trie` are found too. At most `nodes_max` nodes are requested.
    pub(super) fn new(trie: Trie<I>, wants_unknown: bool, nodes_max: usize) -> Self {
        Self {
            trie,
            requested: [Prefix::default()].into(),
            next: VecDeque::new(),
            choices: Vec::new(),
            wants_unknown,
            nodes_left: nodes_max,
            differences: Vec::new(),
        }
    }

    /// Processes nodes that were requested. `more` says whether further ones follow.
    pub(super) fn on_nodes(
        &mut self,
        nodes: &mut NodeReader<'_>,
        more: bool,
        payload_bytes_max: usize,
    ) -> Result<Next, SessionError> {
        while !nodes.is_empty() {
            let requested = self
                .requested
                .pop_front()
                .ok_or(SessionError::Protocol("node that was not requested"))?;
            match nodes.node(&requested)? {
                Node::Leaf(items) => self.compare_leaf(&requested, &items)?,
                Node::Inner { prefix, children } => self.compare_inner(&requested, &prefix, &children)?,
            }
        }
        if more {
            return Ok(Next::Await);
        }
        if !self.requested.is_empty() {
            return Err(SessionError::Protocol("missing nodes"));
        }
        if self.next.is_empty() {
            return Ok(Next::Done);
        }
        self.requested = core::mem::take(&mut self.next);
        let chunks = self.choices.chunks(payload_bytes_max / 2).map(|chunk| {
            let mut payload = Vec::with_capacity(2 * chunk.len());
            chunk.iter().for_each(|choice| write_choice(*choice, &mut payload));
            payload
        });
        let payloads = chunks.collect();
        self.choices.clear();
        Ok(Next::Choose(payloads))
    }

    /// Returns the item that this end has under a key.
    pub(super) fn own(&self, key: u128) -> Option<&I> {
        let at = self.trie.items.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        Some(&self.trie.items[at].1)
    }

    /// Returns the differences. Complete once [`Next::Done`] was returned.
    pub(super) fn take_differences(&mut self) -> Vec<(u128, Option<I>)> {
        core::mem::take(&mut self.differences)
    }

    fn compare_leaf(&mut self, requested: &Prefix, theirs: &[(u128, I)]) -> Result<(), SessionError> {
        let mut ours = below(&self.trie.items, requested).iter().peekable();
        for (key, item) in theirs {
            while let Some((absent, _)) = ours.next_if(|(our, _)| our < key) {
                self.differences.push((*absent, None));
            }
            match ours.next_if(|(our, _)| our == key) {
                Some((_, our)) if our == item => {}
                None if !self.wants_unknown => {}
                _ => {
                    self.nodes_left = self
                        .nodes_left
                        .checked_sub(1)
                        .ok_or(SessionError::Protocol("too many nodes in a descent"))?;
                    self.differences.push((*key, Some(item.clone())));
                }
            }
        }
        self.differences.extend(ours.map(|(absent, _)| (*absent, None)));
        Ok(())
    }

    fn compare_inner(
        &mut self,
        requested: &Prefix,
        prefix: &Prefix,
        children: &[Option<u64>; RADIX],
    ) -> Result<(), SessionError> {
        let ours = below(&self.trie.items, requested);
        // All of the responder's keys below `requested` begin with `prefix`, which may be longer.
        // So it lacks our keys that do not begin with it.
        let outside = ours.iter().filter(|(key, _)| !prefix.keys().contains(key));
        self.differences.extend(outside.map(|(absent, _)| (*absent, None)));
        let mut choice = 0;
        for (child, theirs) in children.iter().enumerate() {
            let Some(prefix) = prefix.child(child) else { continue };
            let ours = below(ours, &prefix);
            let Some(theirs) = theirs else {
                self.differences.extend(ours.iter().map(|(absent, _)| (*absent, None)));
                continue;
            };
            let differs = if ours.is_empty() {
                self.wants_unknown
            } else {
                self.trie.fingerprint(ours) != *theirs
            };
            if differs {
                choice |= 1 << child;
                self.nodes_left = self
                    .nodes_left
                    .checked_sub(1)
                    .ok_or(SessionError::Protocol("too many nodes in a descent"))?;
                self.next.push_back(prefix);
            }
        }
        self.choices.push(choice);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use super::*;
    use crate::wire::masked;
    use crate::{
        causality::VersionVector,
        id::AuthorId,
        wire::{Bits, LiveItem},
    };

    const SALT: u64 = 7;

    /// Runs a descent between two tries. Returns the differences, the number of bytes sent and the
    /// number of round trips.
    fn descend<I: TrieItem>(
        responder: Trie<I>,
        requester: Trie<I>,
        wants_unknown: bool,
    ) -> (Vec<(u128, Option<I>)>, usize, usize) {
        let (mut responder, mut requester) = (
            Responder::new(responder),
            Requester::new(requester, wants_unknown, 1 << 20),
        );
        let (mut bytes, mut rounds) = (0, 0);
        loop {
            rounds += 1;
            let next = loop {
                let mut out = Vec::new();
                let more = responder.write_nodes(2_000, &mut out).expect("nodes were requested");
                bytes += out.len();
                let next = requester
                    .on_nodes(&mut NodeReader::new(&out), more, 30)
                    .expect("well formed");
                if !more {
                    break next;
                }
                assert_eq!(next, Next::Await);
            };
            match next {
                Next::Await => panic!("all nodes were sent"),
                Next::Done => return (requester.take_differences(), bytes, rounds),
                Next::Choose(payloads) => {
                    let last = payloads.len() - 1;
                    for (at, payload) in payloads.iter().enumerate() {
                        bytes += payload.len();
                        assert_eq!(responder.on_choices(payload, at < last), Ok(false));
                    }
                }
            }
        }
    }

    fn next_random(state: &mut u64) -> u64 {
        *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        *state >> 20
    }

    #[test]
    fn a_descent_finds_the_differences_of_two_vectors() {
        let mut state = 3;
        for (count, differing) in [(0, 0), (0, 1), (1, 0), (40, 3), (2_000, 0), (2_000, 5), (2_000, 900)] {
            let author = |state: &mut u64| u128::from(next_random(state)) << 64 | u128::from(next_random(state));
            let ours: BTreeMap<u128, u64> = (0..count).map(|n| (author(&mut state), n + 1)).collect();
            let mut theirs = ours.clone();
            for at in 0..differing {
                match (
                    at % 3,
                    theirs
                        .keys()
                        .nth((next_random(&mut state) % (count + 1)) as usize)
                        .copied(),
                ) {
                    (0, Some(key)) => drop(theirs.insert(key, 1 << 30)),
                    (1, Some(key)) => drop(theirs.remove(&key)),
                    _ => drop(theirs.insert(author(&mut state), 9)),
                }
            }
            let trie = |map: &BTreeMap<u128, u64>| Trie {
                salt: SALT,
                items: map.iter().map(|(key, n)| (*key, *n)).collect(),
            };
            let (found, bytes, rounds) = descend(trie(&theirs), trie(&ours), true);
            let mut reconciled = ours.clone();
            for (key, item) in found {
                match item {
                    Some(n) => drop(reconciled.insert(key, n)),
                    None => drop(reconciled.remove(&key)),
                }
            }
            assert_eq!(reconciled, theirs);
            assert!(rounds <= 4, "{rounds} rounds");
            if differing == 0 {
                assert!(bytes < 1_100, "{bytes} bytes for equal vectors of {count}");
            }
        }
    }

    #[test]
    fn a_descent_finds_only_blocks_with_different_live_dots() {
        let mut state = 5;
        let blocks: Vec<(u128, Bits)> = (0..5_000_u128)
            .map(|block| (block, core::array::from_fn(|_| next_random(&mut state) | 1)))
            .collect();
        let (mut responder, mut requester) = (blocks.clone(), blocks);
        // Dots removed at the responder must be found. Dots removed at the requester, or unknown to
        // it, need not be.
        for at in [17, 1_800, 4_999] {
            responder[at].1[2] &= !1;
        }
        let gone = responder.remove(2_500).0;
        requester[77].1[0] &= !1;
        requester.remove(3_000);
        let trie = |items: &Vec<(u128, Bits)>| Trie {
            salt: SALT,
            items: items
                .iter()
                .map(|(block, bits)| (block << 1, LiveItem::Dots(*bits)))
                .collect(),
        };
        let (found, bytes, rounds) = descend(trie(&responder), trie(&requester), false);
        let found: Vec<_> = found.into_iter().map(|(key, item)| (key >> 1, item)).collect();
        let of = |key: u128, items: &[(u128, Bits)]| {
            let item = items.iter().find(|(other, _)| *other == key);
            item.map(|(_, bits)| LiveItem::Dots(*bits))
        };
        for (key, item) in &found {
            assert_eq!(*item, of(*key, &responder));
            assert!(of(*key, &requester).is_some());
        }
        let keys: Vec<u128> = found.iter().map(|(key, _)| *key).collect();
        assert!(
            [17, 1_800, 4_999, gone, 77].iter().all(|key| keys.contains(key)),
            "{keys:?}"
        );
        assert_eq!(keys.len(), 5);
        assert!(bytes < 4_000 && rounds <= 5, "{bytes} bytes, {rounds} rounds");
    }

    #[test]
    fn a_descent_finds_blocks_with_different_event_fingerprints() {
        let fingerprints = |at: u64| (0..256).map(|n| at << 8 | n).collect::<Vec<u64>>();
        let items = (0..300_u64).flat_map(|at| {
            let half = u128::from(at) << 1;
            [
                (half << 1, LiveItem::Dots([u64::MAX; 4])),
                (half << 1 | 1, LiveItem::Fingerprints(fingerprints(at))),
            ]
        });
        let items: Vec<(u128, LiveItem)> = items.collect();
        let mut other = items.clone();
        let LiveItem::Fingerprints(forged) = &mut other[2 * 200 + 1].1 else {
            panic!("prints follow dots")
        };
        forged[9] ^= 1;
        let trie = |items: &[(u128, LiveItem)]| Trie {
            salt: SALT,
            items: items.to_vec(),
        };
        let (found, bytes, _) = descend(trie(&other), trie(&items), false);
        assert_eq!(found, [(200 << 2 | 1, Some(other[2 * 200 + 1].1.clone()))]);
        assert!(bytes < 4_000, "{bytes} bytes");
    }

    #[test]
    fn rejects_choices_and_nodes_that_violate_the_protocol() {
        let vector: VersionVector = (0..200_u8).map(|at| (AuthorId([at; 16]), 1)).collect();
        let trie = || Trie::of_vector(SALT, &vector);
        let mut responder = Responder::new(trie());
        assert!(responder.on_choices(&[1, 0], false).is_err(), "no node was sent yet");
        let mut nodes = Vec::new();
        assert_eq!(responder.write_nodes(10_000, &mut nodes), Some(false));
        assert_eq!(responder.write_nodes(10_000, &mut nodes), None);
        assert!(
            responder.clone().on_choices(&[1, 0, 1, 0], false).is_err(),
            "only one node was sent"
        );
        assert!(
            responder.clone().on_choices(&[0, 0x80], false).is_err(),
            "no author has this prefix"
        );
        assert_eq!(responder.clone().on_choices(&[], false), Ok(true));
        assert_eq!(responder.on_choices(&[0, 0], false), Ok(true));

        let requester = |trie| Requester::new(trie, true, 3);
        let empty = Trie::of_vector(SALT, &VersionVector::new());
        let read = |requester: &mut Requester<u64>, bytes: &[u8], more| {
            requester.on_nodes(&mut NodeReader::new(bytes), more, 100)
        };
        assert!(
            read(&mut requester(empty.clone()), &nodes, false).is_err(),
            "more nodes than allowed"
        );
        assert!(read(&mut requester(trie()), &[], false).is_err(), "the root is missing");
        assert!(
            read(&mut requester(trie()), &[nodes.clone(), nodes.clone()].concat(), true).is_err(),
            "sent twice"
        );
        assert_eq!(read(&mut requester(trie()), &nodes, false), Ok(Next::Done));
    }

    #[test]
    fn masking_clears_the_dots_above_the_limit() {
        let full = [u64::MAX; 4];
        assert_eq!(masked(&full, 0, 256, 0), [0; 4]);
        assert_eq!(masked(&full, 0, 256, 1), [1, 0, 0, 0]);
        assert_eq!(masked(&full, 1, 256, 256 + 70), [u64::MAX, 63, 0, 0]);
        assert_eq!(masked(&full, 1, 256, 512), full);
        assert_eq!(masked(&full, 1, 256, 200), [0; 4]);
    }
}
