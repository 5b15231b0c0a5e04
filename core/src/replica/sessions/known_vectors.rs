//! Remembers the version vectors on which this replica and its peers agreed.
//!
//! A HELLO can then describe a vector by its differences from a known one, its *base* (PROTOCOL.md,
//! section 3).

use alloc::{collections::VecDeque, sync::Arc};

use crate::{
    causality::VersionVector,
    id::{Digest, Peer},
    ordered::OrderedMap,
};

/// How many authors the remembered vectors may name in total, in about 12 MB. The latest vector is
/// always kept.
const AUTHORS_MAX: usize = 256 * 1024;

/// How many vectors are remembered. Peers in one mesh agree on the same ones.
const VECTORS_MAX: usize = 32;

/// How many peers are remembered, including disconnected ones.
const PEERS_MAX: usize = 256;

/// For each peer, the last version vector that both sides held at the same time.
#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct KnownVectors {
    /// The vectors by digest, the one agreed on last at the end.
    vectors: VecDeque<(Digest, Arc<VersionVector>)>,
    /// How many authors `vectors` name in total.
    authors: usize,
    agreed: OrderedMap<Peer, Digest>,
}

impl KnownVectors {
    /// Records that a peer holds the same vector as this replica.
    pub(in crate::replica) fn insert(&mut self, peer: Peer, digest: Digest, vector: &Arc<VersionVector>) {
        if self.agreed.insert(peer, digest) == Some(digest) {
            return;
        }
        if let Some(index) = self.vectors.iter().position(|(other, _)| *other == digest) {
            if let Some(known) = self.vectors.remove(index) {
                self.vectors.push_back(known);
            }
        } else {
            self.authors += vector.len();
            self.vectors.push_back((digest, Arc::clone(vector)));
        }
        while self.vectors.len() > 1 && (self.vectors.len() > VECTORS_MAX || self.authors > AUTHORS_MAX) {
            if let Some((digest, vector)) = self.vectors.pop_front() {
                self.authors -= vector.len();
                self.agreed.retain(|_, agreed| *agreed != digest);
            }
        }
        while self.agreed.len() > PEERS_MAX {
            // Peer numbers rise, so the lowest belongs to the peer that came first.
            self.agreed.pop_first();
        }
    }

    /// Returns the vector with this digest, if any peer agreed on it.
    pub(super) fn get(&self, digest: &Digest) -> Option<&Arc<VersionVector>> {
        self.vectors
            .iter()
            .rev()
            .find(|(other, _)| other == digest)
            .map(|(_, vector)| vector)
    }

    /// Returns the last vector that both this replica and a peer held, with its digest.
    pub(super) fn agreed(&self, peer: Peer) -> Option<(Digest, &Arc<VersionVector>)> {
        let digest = *self.agreed.get(&peer)?;
        Some((digest, self.get(&digest)?))
    }
}
