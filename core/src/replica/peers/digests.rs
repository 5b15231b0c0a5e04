//! Hashes and copies of the visible state. They are cached until it changes.

use alloc::sync::Arc;
use core::cell::OnceCell;

use crate::{
    id::Digest,
    replica::{Replica, VersionVector},
};

#[derive(Debug, Default)]
pub(in crate::replica) struct Digests {
    vector: OnceCell<Digest>,
    contents: OnceCell<u64>,
    snapshot: OnceCell<Arc<VersionVector>>,
}

impl Digests {
    /// Drops the content digest, which is not valid during the cleanup after a step.
    pub(in crate::replica) fn invalidate_contents(&mut self) {
        self.contents.take();
    }
}

impl Replica {
    /// The digest of the version vector. Honest replicas with equal digests hold the same entries.
    pub fn digest(&self) -> Digest {
        *self.digests.vector.get_or_init(|| self.store.vector().digest())
    }

    /// The content digest: a hash of everything visible. It is sent along with the digest of the
    /// version vector. If the vectors are equal and the content digests differ, an audit compares
    /// the entries.
    pub(in crate::replica) fn content_digest(&self) -> u64 {
        *self.digests.contents.get_or_init(|| self.store.content_digest())
    }

    /// The digest of any version vector. It is cached for the replica's own, which is the usual
    /// case.
    pub(in crate::replica) fn digest_of(&self, vector: &VersionVector) -> Digest {
        if vector == self.store.vector() {
            self.digest()
        } else {
            vector.digest()
        }
    }

    /// A shared copy of the current version vector.
    pub(in crate::replica) fn snapshot(&self) -> Arc<VersionVector> {
        let snapshot = || Arc::new(self.store.vector().clone());
        Arc::clone(self.digests.snapshot.get_or_init(snapshot))
    }

    pub(in crate::replica) fn invalidate_digests(&mut self) {
        self.digests = Digests::default();
    }
}
