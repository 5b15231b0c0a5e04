//! The frontier: the transactions that no other visible transaction depends on.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::{
    causality::{Tips, Txn, VersionVector},
    id::{Dot, TxnHash},
};

/// A tip of the frontier: a transaction that no other visible one depends on.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Tip {
    /// The dot of the transaction's last event.
    pub dot: Dot,
    /// The hash of the transaction.
    pub hash: TxnHash,
}

/// The visible transactions that no other one depends on, ordered by dot. A new transaction depends
/// on them, and through them on everything visible. A frontier has 1.2 tips on average, whereas a
/// version vector would name each author.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Frontier {
    tips: Tips,
}

impl Frontier {
    /// Returns a frontier of these tips. Two tips can have the same dot only if the author has
    /// equivocated. Then the greater hash is kept, so that all replicas that know both tips agree.
    pub fn new(tips: impl IntoIterator<Item = Tip>) -> Self {
        let mut tips: Vec<Tip> = tips.into_iter().collect();
        // The next step keeps the first tip of each dot, which has the highest hash.
        tips.sort_unstable_by_key(|tip| (tip.dot, Reverse(tip.hash)));
        tips.dedup_by_key(|tip| tip.dot);
        Self {
            tips: tips.into_iter().collect(),
        }
    }

    /// Returns the frontier of one transaction and everything that it depends on.
    pub fn at(last: Tip) -> Self {
        Self {
            tips: Tips::from([last]),
        }
    }

    /// Returns the tips, ordered by dot.
    pub fn tips(&self) -> &[Tip] {
        &self.tips
    }

    /// Iterates over the dots of the tips, in ascending order.
    pub fn dots(&self) -> impl Iterator<Item = Dot> {
        self.tips.iter().map(|tip| tip.dot)
    }

    /// Returns the hash of the tip with this dot, if it is one.
    pub fn hash_of(&self, dot: &Dot) -> Option<TxnHash> {
        let at = self.tips.binary_search_by_key(dot, |tip| tip.dot).ok()?;
        Some(self.tips[at].hash)
    }

    /// Returns a digest of the frontier, and thereby of everything visible: the first 8 bytes of
    /// BLAKE3 over the tips in order, each as author (16), n (8), hash (16).
    pub fn digest(&self) -> u64 {
        let mut bytes = Vec::with_capacity(size_of_val(self.tips()));
        for Tip { dot, hash } in &self.tips {
            bytes.extend_from_slice(&dot.author.0);
            bytes.extend_from_slice(&dot.n.to_le_bytes());
            bytes.extend_from_slice(&hash.0);
        }
        let mut first = [0; 8];
        first.copy_from_slice(&blake3::derive_key("gossipstore 1 frontier", &bytes)[..8]);
        u64::from_le_bytes(first)
    }

    /// Whether a transaction depends on at least one tip, so that it replaces that tip.
    pub fn is_continued_by(&self, txn: &Txn) -> bool {
        let previous = Dot::new(txn.author, txn.first - 1);
        let mut predecessors = txn.deps.iter().map(|tip| tip.dot).chain([previous]);
        predecessors.any(|dot| self.hash_of(&dot).is_some())
    }

    /// Adds a transaction whose dependencies are visible, and removes the tips that it depends on.
    ///
    /// These are exactly the previous transaction of the same author, and the tips that `deps`
    /// names. A tip has no visible successor. So it can be in the past of the new transaction only
    /// if the transaction names it directly.
    pub fn advance(&mut self, last: Tip, deps: &[Tip]) {
        // Both lists may be long. Sorting one of them avoids quadratic time.
        let mut sorted_deps: Vec<Dot> = Vec::new();
        if self.tips.len() > 1 && deps.len() > 1 {
            sorted_deps.extend(deps.iter().map(|tip| tip.dot));
            sorted_deps.sort_unstable();
        }
        let is_dependency = |dot: &Dot| {
            if sorted_deps.is_empty() {
                deps.iter().any(|tip| tip.dot == *dot)
            } else {
                sorted_deps.binary_search(dot).is_ok()
            }
        };
        let kept = self
            .tips
            .iter()
            .filter(|tip| tip.dot.author != last.dot.author && !is_dependency(&tip.dot));
        if kept.clone().next().is_none() {
            // The usual case: a transaction depends on all tips that its author knows.
            *self = Self::at(last);
        } else {
            *self = Self::new(kept.copied().chain([last]));
        }
    }

    /// Adds the tips of another replica with an equal vector. The two frontiers differ only if a
    /// member has lied to one of the replicas. A surplus tip does no harm: the next own transaction
    /// depends on all tips, and so replaces it.
    pub fn union_with(&mut self, other: &Self) {
        *self = Self::new(self.tips.iter().chain(&other.tips).copied());
    }

    /// Makes this the frontier of the union of two sets of events. Each set is given by its vector
    /// and frontier, and must contain all dependencies of its events.
    ///
    /// A tip of one set is dropped exactly if the other set covers it and does not have it as a
    /// tip: then a transaction of the other set depends on it. See PROTOCOL.md, section 3, Why this
    /// is right.
    pub fn merge(&mut self, vector: &VersionVector, other: &Self, other_vector: &VersionVector) {
        let kept = |tips: &[Tip], counterpart: &Self, covered: &VersionVector| -> Vec<Tip> {
            tips.iter()
                .filter(|tip| !covered.covers(&tip.dot) || counterpart.hash_of(&tip.dot).is_some())
                .copied()
                .collect()
        };
        let mut tips = kept(&self.tips, other, other_vector);
        tips.extend(kept(&other.tips, self, vector));
        *self = Self::new(tips);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::AuthorId;

    fn dot(author: u8, n: u64) -> Dot {
        Dot::new(AuthorId([author; 16]), n)
    }

    /// Returns the tip of a transaction with this hash.
    fn tip_with_hash(author: u8, n: u64, hash: u8) -> Tip {
        Tip {
            dot: dot(author, n),
            hash: TxnHash([hash; 16]),
        }
    }

    fn tip(author: u8, n: u64) -> Tip {
        tip_with_hash(author, n, author)
    }

    fn vector(pairs: &[(u8, u64)]) -> VersionVector {
        pairs.iter().map(|(author, n)| (AuthorId([*author; 16]), *n)).collect()
    }

    #[test]
    fn uniting_frontiers_in_either_order_gives_all_tips() {
        let (one, other) = (
            Frontier::new([tip(1, 4), tip_with_hash(2, 1, 5)]),
            Frontier::new([tip_with_hash(2, 1, 7), tip(3, 2)]),
        );
        let united = [(&one, &other), (&other, &one)].map(|(one, other)| {
            let mut one = one.clone();
            one.union_with(other);
            one.tips().to_vec()
        });
        assert_eq!(united[0], [tip(1, 4), tip_with_hash(2, 1, 7), tip(3, 2)]);
        assert_eq!(united[0], united[1]);
    }

    #[test]
    fn a_transaction_replaces_its_dependencies_and_keeps_concurrent_tips() {
        let mut frontier = Frontier::new([tip(1, 4), tip(2, 1)]);
        frontier.advance(tip(3, 2), &[tip(1, 4)]);
        assert_eq!(frontier.tips(), [tip(2, 1), tip(3, 2)]);
        frontier.advance(tip(3, 3), &[tip(2, 1), tip(3, 2)]);
        assert_eq!(frontier.tips(), [tip(3, 3)]);
    }

    #[test]
    fn merging_keeps_the_tips_of_the_union() {
        // Here, 1.2 depends on nothing but 1.1. There, 2.1 depends on 1.1, and 3.1 is independent.
        let mut ours = Frontier::new([tip(1, 2)]);
        let theirs = Frontier::new([tip(2, 1), tip(3, 1)]);
        ours.merge(&vector(&[(1, 2)]), &theirs, &vector(&[(1, 1), (2, 1), (3, 1)]));
        assert_eq!(ours.tips(), [tip(1, 2), tip(2, 1), tip(3, 1)]);

        // A replica that has only applied 1.1 learns that 2.1 follows it.
        let mut behind = Frontier::new([tip(1, 1)]);
        behind.merge(&vector(&[(1, 1)]), &theirs, &vector(&[(1, 1), (2, 1), (3, 1)]));
        assert_eq!(behind.tips(), [tip(2, 1), tip(3, 1)]);
    }

    #[test]
    fn replicas_agree_on_one_of_two_tips_with_the_same_dot() {
        let (one, other) = (tip_with_hash(1, 2, 3), tip_with_hash(1, 2, 4));
        let vector = vector(&[(1, 2)]);
        for (ours, theirs) in [(one, other), (other, one)] {
            let mut merged = Frontier::at(ours);
            merged.merge(&vector, &Frontier::at(theirs), &vector);
            assert_eq!(merged, Frontier::at(other));
            assert_eq!(merged.hash_of(&other.dot), Some(other.hash));
        }
        assert_ne!(Frontier::at(one).digest(), Frontier::at(other).digest());
        assert_ne!(Frontier::default().digest(), Frontier::at(one).digest());
    }
}
