//! The packs that a mailbox has listed before. A device stores them and names them in its requests,
//! so that an answer has only the changes (PROTOCOL.md, "Lists").

use alloc::{sync::Arc, vec::Vec};

use super::{
    Keyring, ListItem, Listed, PACKS_MAX, PackId, PackName,
    header::{Contents, Header},
    read_list,
    summary::{Counts, OpenedFacts, Summary},
};
use crate::{causality::VersionVector, membership::Log, wire::WireError};

/// The items of a list, oldest first. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct KnownList(Vec<Arc<Item>>);

#[derive(Clone, Debug)]
struct Item {
    id: PackId,
    parent: Option<PackId>,
    length: u64,
    header: Vec<u8>,
    /// Whether `header` lacks its end.
    is_abridged: bool,
    /// Whether the relay has lost bytes of a pack that this device has seen intact.
    is_lost: bool,
    bytes: Option<Vec<u8>>,
}

impl KnownList {
    /// Returns the names for a request.
    pub fn names(&self) -> Vec<PackName> {
        self.0.iter().map(|item| PackName::of(item.id, item.parent)).collect()
    }

    /// Returns the list in the answer to a request with [`Self::names`]. An empty list also decodes
    /// the result of [`Self::encode`].
    ///
    /// A damaged pack keeps the header that is known here, and a key pack its bytes. With them, a
    /// writer can tell that it has all of that pack, and so may replace it.
    ///
    /// # Errors
    /// If the bytes are malformed.
    pub fn decode_next(&self, bytes: &[u8]) -> Result<Self, WireError> {
        let resolve = |item| match item {
            ListItem::Known(at) => {
                let known = self.0.get(at).ok_or(WireError::OutOfRange("known pack"))?;
                Ok(known.with_loss(false))
            }
            ListItem::Whole(listed) if let Some(known) = self.find(&listed).filter(|_| listed.is_lost()) => {
                Ok(known.with_loss(true))
            }
            ListItem::Whole(listed) => Ok(Item::new(&listed, false)),
            ListItem::Abridged(listed) => Ok(Item::new(&listed, true)),
        };
        read_list(bytes)?
            .into_iter()
            .map(resolve)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Encodes the items.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.0.iter().for_each(|item| item.intact().write(&mut out));
        out
    }

    /// Returns the items.
    pub fn listed(&self) -> Vec<Listed<'_>> {
        self.0.iter().map(|item| item.listed()).collect()
    }

    /// Returns the items that pass a test, without the bytes of any but key packs. It drops a
    /// damaged pack that was never seen intact: a relay would not send its length again.
    #[must_use]
    pub fn filter(&self, keep: &dyn Fn(&Listed<'_>) -> bool) -> Self {
        let is_kept = |item: &&Arc<Item>| item.length > 0 && keep(&item.intact());
        let kept = self.0.iter().filter(is_kept);
        let strip = |item: &Arc<Item>| match item.bytes.is_some() && item.sealed_summary().is_some() {
            true => Arc::new(Item {
                bytes: None,
                header: item.header.clone(),
                ..**item
            }),
            false => Arc::clone(item),
        };
        Self(kept.map(strip).collect())
    }

    /// Adds a pack that this device has uploaded, and removes those that it replaces.
    pub fn push(&mut self, listed: &Listed<'_>, replaces: &[PackId]) {
        self.0
            .retain(|item| item.id != listed.id && !replaces.contains(&item.id));
        self.0.truncate(PACKS_MAX - 1);
        self.0.push(Item::new(listed, false));
    }

    /// Keeps the bytes of a key pack that was downloaded.
    pub fn set_bytes(&mut self, id: PackId, bytes: Vec<u8>) {
        if let Some(item) = self.0.iter_mut().find(|item| item.id == id) {
            Arc::make_mut(item).bytes = Some(bytes);
        }
    }

    /// Restores the abridged headers, of which the relay has sent only the first bytes. The missing
    /// end holds the sealed counts of the pack's version vector. Two guesses for that vector are
    /// tried: the union of the previous list, and the replica's vector `own`.
    ///
    /// Removes the items that cannot be restored, and returns `false` if there are any.
    pub fn complete(&mut self, previous: &Self, own: &VersionVector, keyring: &Keyring, log: &Log) -> bool {
        let count = self.0.len();
        if self.0.iter().any(|item| item.is_abridged) {
            let held = union(previous.0.iter(), keyring);
            for at in 0..count {
                let item = &self.0[at];
                let mut parent = item.parent;
                let lineage = self.0[..at].iter().rev().filter(|older| {
                    let is_next = parent == Some(older.id);
                    parent = if is_next { older.parent } else { parent };
                    is_next
                });
                if item.is_abridged {
                    let since = union(lineage, keyring);
                    let whole = [&held, own]
                        .into_iter()
                        .find_map(|guess| item.complete(guess, &since, keyring, log));
                    self.0[at] = whole.unwrap_or_else(|| Arc::clone(item));
                }
            }
        }
        self.0.retain(|item| !item.is_abridged);
        self.0.len() == count
    }

    fn find(&self, listed: &Listed<'_>) -> Option<&Arc<Item>> {
        let is_same = |item: &&Arc<Item>| item.id == listed.id && item.parent == listed.parent;
        self.0.iter().find(is_same)
    }
}

impl Item {
    fn new(listed: &Listed<'_>, is_abridged: bool) -> Arc<Self> {
        Arc::new(Self {
            id: listed.id,
            parent: listed.parent,
            length: listed.length,
            header: listed.summary.into(),
            is_abridged,
            is_lost: false,
            bytes: listed.pack.map(Into::into),
        })
    }

    fn with_loss(self: &Arc<Self>, is_lost: bool) -> Arc<Self> {
        let mut item = Arc::clone(self);
        if item.is_lost != is_lost {
            Arc::make_mut(&mut item).is_lost = is_lost;
        }
        item
    }

    /// Returns the item as the relay lists it at present.
    fn listed(&self) -> Listed<'_> {
        Listed {
            length: if self.is_lost { 0 } else { self.length },
            ..self.intact()
        }
    }

    fn intact(&self) -> Listed<'_> {
        Listed {
            id: self.id,
            parent: self.parent,
            length: self.length,
            summary: &self.header,
            pack: self.bytes.as_deref(),
        }
    }

    fn sealed_summary(&self) -> Option<(Header<'_>, &[u8])> {
        let header = Header::parse(&self.header).ok()?;
        let Contents::Events(sealed) = header.contents else {
            return None;
        };
        Some((header, sealed))
    }

    fn counts(&self, keyring: &Keyring) -> Option<Counts> {
        let (header, sealed) = self.sealed_summary()?;
        Some(Summary::open(sealed, keyring.key(&header.key)?, self.id).ok()?.counts)
    }

    /// Returns the item with its whole header, if `guess` is the pack's vector apart from the
    /// recent counts in its summary. `since` is the vector of its parent.
    ///
    /// Sealing is deterministic, so a right guess gives the original bytes, and the signature fits.
    /// A wrong guess uses the same key and nonce for another text, so it must never be stored or
    /// sent.
    fn complete(
        &self,
        guess: &VersionVector,
        since: &VersionVector,
        keyring: &Keyring,
        log: &Log,
    ) -> Option<Arc<Self>> {
        let (header, sealed) = self.sealed_summary()?;
        let facts = OpenedFacts::new(sealed, keyring.key(&header.key)?, self.id).ok()?;
        let mut vector = guess.clone();
        facts
            .summary
            .recent
            .iter()
            .for_each(|(author, n)| vector.set(*author, *n));
        let start = &self.header[..self.header.len() - facts.sealed_counts.len()];
        let summary = &[start, &facts.seal_counts(&vector.beyond(since).collect())].concat();
        let is_right = summary.starts_with(&self.header) && header.is_signed(summary, self.id, self.parent, log, None);
        is_right.then(|| {
            Self::new(
                &Listed {
                    summary,
                    ..self.listed()
                },
                false,
            )
        })
    }
}

fn union<'a>(items: impl Iterator<Item = &'a Arc<Item>>, keyring: &Keyring) -> VersionVector {
    let mut vector = VersionVector::new();
    items
        .filter_map(|item| item.counts(keyring))
        .for_each(|counts| vector.advance_all(&counts));
    vector
}
