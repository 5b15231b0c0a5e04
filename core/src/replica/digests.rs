//! Hashes and copies of the visible state. They are cached until it changes.

use alloc::sync::Arc;

use super::{Replica, VersionVector};
use crate::id::Digest;

impl Replica {
    /// The content digest: a hash of everything visible. It is sent along with the digest of the
    /// version vector. If the vectors are equal and the content digests differ, an audit compares
    /// the entries.
    pub(super) fn content_digest(&self) -> u64 {
        *self.content_digest.get_or_init(|| self.store.content_digest())
    }

    /// The digest of any version vector. It is cached for the replica's own, which is the usual
    /// case.
    pub(super) fn digest_of(&self, vector: &VersionVector) -> Digest {
        if vector == self.store.vector() {
            self.digest()
        } else {
            vector.digest()
        }
    }

    /// A shared copy of the current version vector.
    pub(super) fn snapshot(&self) -> Arc<VersionVector> {
        let snapshot = || Arc::new(self.store.vector().clone());
        Arc::clone(self.snapshot.get_or_init(snapshot))
    }

    pub(super) fn invalidate_digests(&mut self) {
        self.digest.take();
        self.content_digest.take();
        self.snapshot.take();
    }
}
