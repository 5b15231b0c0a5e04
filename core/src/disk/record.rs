//! Transactions, record keys, and the checksum at the end of each record.
//!
//! Here, to *seal* a payload only means to append its checksum, and to *unseal* a record means to
//! check and remove it. Nothing is encrypted: `RecordCipher` does that in a separate layer.

use alloc::vec::Vec;

use super::{DiskError, PAGE_KIND};
use crate::{
    files::FileId,
    id::{AuthorId, Dot},
    ordered::OrderedMap,
    wire::WireError,
};

/// The number of the first commit on a disk.
pub(super) const FIRST_COMMIT: u64 = 1;

/// The first key after the state record.
pub const STATE_END: &[u8] = &[0, 0];
/// The first key after the commits.
pub const JOURNAL_END: &[u8] = &[2];
/// The first key after the pages. An opening needs no record from here on.
pub const PAGES_END: &[u8] = &[PAGE_KIND + 1];
/// The first key after the large values. The parts of files follow.
pub const BODIES_END: &[u8] = &[5];

/// Changes that a storage executes as a whole or not at all. The storage reports success once they
/// survive a crash.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Transaction {
    /// The new record of each key, or `None` to delete the record.
    pub changes: OrderedMap<Vec<u8>, Option<Vec<u8>>>,
    /// Fencing: a key that must not have a record. If it has one, another process has taken the
    /// replica over, and the storage must not execute any part of the transaction.
    pub guard: Option<Vec<u8>>,
}

impl Transaction {
    /// Returns whether the transaction changes nothing.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Adds the changes of the next transaction, and drops its guard. The guard of this one is
    /// enough: neither is on the disk yet, so a process that takes over would put its fence under
    /// the earlier of the two commit numbers.
    pub fn merge(&mut self, next: Self) {
        // The empty transaction that probes a lost connection has no guard.
        self.guard = self.guard.take().or(next.guard);
        self.changes.extend(next.changes);
    }

    /// Returns the size of the written keys and records, in bytes.
    pub fn bytes(&self) -> usize {
        let bytes = |(key, record): (&Vec<u8>, &Option<Vec<u8>>)| key.len() + record.as_ref().map_or(0, Vec::len);
        self.changes.iter().map(bytes).sum()
    }

    /// Returns the upper end of the range in which [`Self::outcome`] needs the last record: the key
    /// of the last possible commit.
    pub fn last_commit_key() -> Vec<u8> {
        Key::Commit(u64::MAX).bytes()
    }

    /// Finds out whether the transaction was executed, if the storage did not report it. `last` is
    /// the last record up to [`Self::last_commit_key`].
    ///
    /// Checking whether there is a record under the guard's key would not be enough. Another
    /// process may have taken the disk over since, and may have truncated this transaction's
    /// commits from the journal. The fence of that process stays on the disk. So the last commit or
    /// fence on the disk decides:
    ///
    /// * It is before the guard: no other process has written, and the transaction can be retried.
    /// * It equals a commit of this transaction: the transaction was executed.
    /// * Otherwise another process has written it.
    pub fn outcome(&self, last: Option<(&[u8], &[u8])>) -> Outcome {
        let Some((key, record)) = last.filter(|(key, _)| self.guard.as_deref().is_some_and(|guard| *key >= guard))
        else {
            return Outcome::NotCommitted;
        };
        // No other process writes an equal record: a commit contains the dots of its events, and
        // each author belongs to one process.
        match self.changes.get(key) {
            Some(Some(ours)) if ours == record => Outcome::Committed,
            _ => Outcome::Fenced,
        }
    }

    /// Executes the transaction on a map of records. Returns `false`, and changes nothing, if the
    /// guard forbids it.
    pub fn apply(self, records: &mut OrderedMap<Vec<u8>, Vec<u8>>) -> bool {
        if self.guard.is_some_and(|guard| records.contains_key(&guard)) {
            return false;
        }
        for (key, change) in self.changes {
            match change {
                Some(record) => records.insert(key, record),
                None => records.remove(&key),
            };
        }
        true
    }

    pub(super) fn put(&mut self, key: Key<'_>, payload: Vec<u8>) {
        self.put_sealed(key, key.seal(payload));
    }

    pub(super) fn put_sealed(&mut self, key: Key<'_>, record: Vec<u8>) {
        self.changes.insert(key.bytes(), Some(record));
    }

    pub(super) fn delete(&mut self, key: Key<'_>) {
        self.changes.insert(key.bytes(), None);
    }
}

/// The outcome of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// The transaction was executed.
    Committed,
    /// The transaction was not executed and can be retried.
    NotCommitted,
    /// Another process has taken the replica over.
    Fenced,
}

/// The key of a record, which names the kind of its contents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Key<'a> {
    State,
    Membership,
    Preview,
    Clock,
    Catalog(u8),
    Roster,
    SyncPoints,
    Backlog,
    PreviewPatch,
    Commit(u64),
    Ring(u64),
    Page(&'a str),
    Body(Dot),
    Part(FileId, u32),
    List(&'a str),
}

impl<'a> Key<'a> {
    pub(super) fn bytes(self) -> Vec<u8> {
        let mut bytes = Vec::from([self.kind()]);
        match self {
            Key::State => {}
            Key::Membership => bytes.push(0),
            Key::Preview => bytes.push(1),
            Key::Clock => bytes.push(2),
            Key::Catalog(number) => bytes.extend([3, number]),
            Key::Roster => bytes.push(4),
            Key::SyncPoints => bytes.push(5),
            Key::Backlog => bytes.push(6),
            Key::PreviewPatch => bytes.push(7),
            Key::Part(id, part) => {
                bytes.extend(id.0);
                bytes.extend(part.to_be_bytes());
            }
            Key::Commit(number) | Key::Ring(number) => bytes.extend(number.to_be_bytes()),
            Key::Page(text) | Key::List(text) => bytes.extend(text.as_bytes()),
            Key::Body(dot) => {
                bytes.extend(dot.author.0);
                bytes.extend(dot.n.to_be_bytes());
            }
        }
        bytes
    }

    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, DiskError> {
        let (kind, rest) = bytes.split_first().ok_or(DiskError::Key)?;
        let number = || <[u8; 8]>::try_from(rest).map(u64::from_be_bytes);
        let key = match kind {
            0 if rest.is_empty() => Some(Key::State),
            0 if *rest == [0] => Some(Key::Membership),
            0 if *rest == [1] => Some(Key::Preview),
            0 if *rest == [2] => Some(Key::Clock),
            0 if rest.len() == 2 && rest[0] == 3 => Some(Key::Catalog(rest[1])),
            0 if *rest == [4] => Some(Key::Roster),
            0 if *rest == [5] => Some(Key::SyncPoints),
            0 if *rest == [6] => Some(Key::Backlog),
            0 if *rest == [7] => Some(Key::PreviewPatch),
            1 => number().ok().map(Key::Commit),
            2 => number().ok().map(Key::Ring),
            &PAGE_KIND => core::str::from_utf8(rest).ok().map(Key::Page),
            4 => rest.split_first_chunk().and_then(|(author, n)| {
                let n = u64::from_be_bytes(n.try_into().ok()?);
                Some(Key::Body(Dot::new(AuthorId(*author), n)))
            }),
            5 => rest
                .split_first_chunk()
                .and_then(|(id, part)| Some(Key::Part(FileId(*id), u32::from_be_bytes(part.try_into().ok()?)))),
            6 => core::str::from_utf8(rest).ok().map(Key::List),
            _ => None,
        };
        key.ok_or(DiskError::Key)
    }

    /// Returns the record for a payload under this key: the payload and its checksum.
    pub(super) fn seal(self, payload: Vec<u8>) -> Vec<u8> {
        seal(&self.bytes(), payload)
    }

    fn kind(self) -> u8 {
        match self {
            Key::State
            | Key::Membership
            | Key::Preview
            | Key::Clock
            | Key::Catalog(_)
            | Key::Roster
            | Key::SyncPoints
            | Key::Backlog
            | Key::PreviewPatch => 0,
            Key::Commit(_) => 1,
            Key::Ring(_) => 2,
            Key::Page(_) => PAGE_KIND,
            Key::Body(_) => 4,
            Key::Part(..) => 5,
            Key::List(_) => 6,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Key::State => "state",
            Key::Membership => "membership",
            Key::Preview | Key::PreviewPatch => "preview",
            Key::Roster => "roster",
            Key::SyncPoints => "sync points",
            Key::Backlog => "backlog",
            Key::List(_) => "list",
            Key::Commit(_) => "commit",
            Key::Ring(_) => "ring",
            Key::Page(_) => "page",
            Key::Body(_) => "body",
            Key::Clock => "clock",
            Key::Catalog(_) => "catalog",
            Key::Part(..) => "part",
        }
    }

    pub(super) fn damaged(self, error: WireError) -> DiskError {
        DiskError::Damaged {
            kind: self.name(),
            error: Some(error),
        }
    }
}

/// The length of a checksum, in bytes. It is the beginning of a BLAKE3 hash of key and payload, and
/// detects records that are damaged or under the wrong key. It need not resist forgery: disks fail,
/// but they do not forge.
pub const CHECKSUM_BYTES: usize = 8;

fn checksum(key: &[u8], payload: &[u8]) -> [u8; CHECKSUM_BYTES] {
    let mut hasher = blake3::Hasher::new();
    hasher
        .update(&(key.len() as u64).to_le_bytes())
        .update(key)
        .update(payload);
    let mut checksum = [0; CHECKSUM_BYTES];
    checksum.copy_from_slice(&hasher.finalize().as_bytes()[..CHECKSUM_BYTES]);
    checksum
}

fn seal(key: &[u8], mut payload: Vec<u8>) -> Vec<u8> {
    let checksum = checksum(key, &payload);
    payload.extend(checksum);
    payload
}

/// Returns the payload of a record after checking its checksum.
pub(super) fn unseal<'a>(key: &[u8], record: &'a [u8], kind: &'static str) -> Result<&'a [u8], DiskError> {
    record
        .split_last_chunk()
        .filter(|(payload, found)| checksum(key, payload) == **found)
        .map(|(payload, _)| payload)
        .ok_or(DiskError::Damaged { kind, error: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_parsed_back_and_sort_by_kind_and_number() {
        let dot = |author, n| Dot::new(AuthorId([author; 16]), n);
        let keys = [
            Key::State,
            Key::Membership,
            Key::Clock,
            Key::Catalog(0),
            Key::Catalog(63),
            Key::Commit(1),
            Key::Commit(255),
            Key::Commit(256),
            Key::Ring(0),
            Key::Ring(u64::MAX),
            Key::Page(""),
            Key::Page("a"),
            Key::Page("a\0"),
            Key::Page("aa"),
            Key::Page("ä"),
            Key::Body(dot(0, 1)),
            Key::Body(dot(0, 1 << 40)),
            Key::Body(dot(1, 0)),
            Key::Part(FileId([0; 16]), 255),
            Key::Part(FileId([0; 16]), 256),
        ];
        let bytes = keys.map(Key::bytes);
        assert!(bytes.is_sorted());
        for (key, bytes) in keys.iter().zip(&bytes) {
            assert_eq!(Key::parse(bytes), Ok(*key));
        }
        for bad in [
            &[][..],
            &[0, 3],
            &[0, 0, 0],
            &[1, 0],
            &[2, 0, 0, 0, 0, 0, 0, 0, 0, 0],
            &[3, 0xff],
            &[4; 20],
            &[9],
        ] {
            assert_eq!(Key::parse(bad), Err(DiskError::Key), "{bad:?}");
        }
    }

    #[test]
    fn the_last_commit_reveals_the_outcome_of_a_transaction() {
        let commit = |number: u64, payload: &[u8]| {
            let mut transaction = Transaction::default();
            transaction.put(Key::Commit(number), payload.to_vec());
            transaction.guard = Some(Key::Commit(number).bytes());
            transaction
        };
        let outcome = |transaction: &Transaction, records: &OrderedMap<Vec<u8>, Vec<u8>>| {
            let last = records.range(..=Transaction::last_commit_key()).next_back();
            transaction.outcome(last.map(|(key, record)| (&key[..], &record[..])))
        };
        let mut records = OrderedMap::from([(Key::State.bytes(), Vec::new()), (Key::Page("").bytes(), Vec::new())]);
        let mut long = commit(7, b"first");
        long.merge(commit(8, b"second"));
        let maintenance = Transaction {
            guard: Some(Key::Commit(7).bytes()),
            ..Transaction::default()
        };
        for before in [None, Some(commit(6, b"before"))] {
            if let Some(before) = before {
                assert!(before.apply(&mut records));
            }
            assert_eq!(
                (outcome(&long, &records), outcome(&maintenance, &records)),
                (Outcome::NotCommitted, Outcome::NotCommitted)
            );
        }
        let mut fenced = records.clone();
        assert!(long.clone().apply(&mut records));
        assert_eq!(
            (outcome(&long, &records), outcome(&maintenance, &records)),
            (Outcome::Committed, Outcome::Fenced)
        );
        // Another process takes the disk over, before the transaction or after it, and truncates
        // the journal up to there.
        assert!(commit(7, b"").apply(&mut fenced));
        assert_eq!(outcome(&long, &fenced), Outcome::Fenced);
        assert!(commit(9, b"").apply(&mut records));
        records.retain(|key, _| !matches!(Key::parse(key), Ok(Key::Commit(..=8))));
        assert_eq!(outcome(&long, &records), Outcome::Fenced);
        assert_eq!(outcome(&Transaction::default(), &records), Outcome::NotCommitted);
    }

    #[test]
    fn rejects_damaged_and_misplaced_records() {
        let record = seal(&[1], Vec::from([7; 20]));
        assert_eq!(unseal(&[1], &record, "page"), Ok(&[7; 20][..]));
        let damaged = Err(DiskError::Damaged {
            kind: "page",
            error: None,
        });
        assert_eq!(unseal(&[2], &record, "page"), damaged);
        for at in 0..record.len() {
            let mut other = record.clone();
            other[at] ^= 1;
            assert_eq!(unseal(&[1], &other, "page"), damaged);
            assert_eq!(unseal(&[1], &record[..at], "page"), damaged);
        }
    }
}
