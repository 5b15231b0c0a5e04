//! A new pack, from its plan to its signed header.

use alloc::{sync::Arc, vec::Vec};

use crate::{
    causality::VersionVector,
    mailbox::{
        PackId,
        header::{Contents, Header, PackBytes},
        key_pack::PackKey,
        summary::{Counts, Summary},
    },
    membership::{Identity, Keys, PackHash},
    pack::{PackCipher, PackRoot, Recorded, Recorder},
    replica::Replica,
    store::Store,
};

/// A new pack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Upload {
    /// The pack's id.
    pub id: PackId,
    /// The pack that it builds on. `None` for a snapshot.
    pub parent: Option<PackId>,
    /// The packs that it replaces.
    pub replaces: Vec<PackId>,
    /// How many of its entries lack their values; see [`Self::count_lost_values`].
    pub lost_values: u64,
    pub(super) since: Arc<VersionVector>,
    /// The damaged packs that stay.
    pub(super) reports: Vec<PackId>,
    /// See `Summary::recent`.
    pub(super) recent: Counts,
    pub(super) parent_hash: PackHash,
    pub(super) key: PackKey,
}

/// A pack that is recorded and signed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sealed {
    /// The vector that a replica has after it has read the pack.
    pub vector: VersionVector,
    /// The summary of its [`Listing`](crate::mailbox::Listing).
    pub header: Vec<u8>,
    /// Its length and hash.
    pub root: PackRoot,
    pub(super) text_length: u64,
    pub(super) signer: Identity,
}

impl Upload {
    /// Starts to record the pack from the store of a replica.
    pub fn record(&self, replica: &Replica) -> Recorder {
        let cipher = PackCipher::new(&self.key.0, &self.id.0);
        Recorder::new(
            Some(cipher),
            Arc::clone(&self.since),
            replica.store(),
            replica.config().bundle_bytes,
        )
    }

    /// Counts the entries that the pack is going to have without their values. Call it before each
    /// step of the recording.
    pub fn count_lost_values(&mut self, store: &Store) {
        let missing = store.missing_between(&self.since, store.vector());
        self.lost_values = self.lost_values.max(missing.len() as u64);
    }

    /// Signs the recorded pack.
    pub fn seal(&self, recorded: Recorded, keys: &Keys, store: Identity) -> Sealed {
        let Recorded {
            mut vector,
            root,
            text_length,
            ..
        } = recorded;
        // A resumed upload may have got a later parent.
        vector.merge(&self.since);
        let summary = Summary {
            index_length: root.index_length,
            text_length,
            lost_values: self.lost_values,
            reports: self.reports.clone(),
            recent: self.recent.clone(),
            counts: vector.beyond(&self.since).collect(),
        };
        let header = Header {
            signer: keys.identity(),
            key: self.key.id(),
            parent: self.parent_hash,
            bytes: PackBytes {
                length: root.length,
                hash: root.hash,
            },
            contents: Contents::Events(&summary.seal(&self.key, self.id)),
        }
        .sign(self.id, self.parent, keys, store);
        Sealed {
            vector,
            header,
            root,
            text_length,
            signer: keys.identity(),
        }
    }
}
