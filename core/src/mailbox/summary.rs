//! The encrypted part of a pack's header.
//!
//! ```text
//! summary = salt (8), length, sealed facts, sealed counts
//! facts   = version (1), length of the index, length before compression, number of lost values,
//!           count, count x id of a damaged pack (16), recent counts
//! counts  = to the end: author (16), n
//! ```

use alloc::vec::Vec;

use super::{PACKS_MAX, PackId, key_pack::PackKey, released};
use crate::{
    id::AuthorId,
    pack::PackCipher,
    wire::{
        WireError,
        bytes::{Reader, Writer as _},
    },
};

/// The version of the summary and of its pack. Before a device uploads another one, the membership
/// log has to say that the store needs a newer version: a device of ddb4f455 replaces it otherwise.
pub const VERSION: u8 = 2;

/// The nonces of the two sealed parts.
const FACTS: u64 = 0;
const COUNTS: u64 = 1;

/// The last event of some authors.
pub(super) type Counts = Vec<(AuthorId, u64)>;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Summary {
    pub(super) index_length: u64,
    pub(super) text_length: u64,
    /// How many of the entries are in the pack without their values.
    pub(super) lost_values: u64,
    /// The damaged packs that stay.
    pub(super) reports: Vec<PackId>,
    /// A few of many `counts`: those that have changed last. With them, a member that has seen the
    /// replaced packs can compute the others.
    pub(super) recent: Counts,
    /// The counts beyond the parent's vector.
    pub(super) counts: Counts,
}

/// A summary whose counts are not read.
pub(super) struct OpenedFacts<'a> {
    pub(super) summary: Summary,
    pub(super) sealed_counts: &'a [u8],
    cipher: PackCipher,
}

impl Summary {
    pub(super) fn seal(&self, key: &PackKey, id: PackId) -> Vec<u8> {
        let mut facts = Vec::from([VERSION]);
        facts.varint(self.index_length);
        facts.varint(self.text_length);
        facts.varint(self.lost_values);
        facts.varint(self.reports.len() as u64);
        self.reports.iter().for_each(|id| facts.put(&id.0));
        facts.put(&encode(&self.recent));
        seal_parts(facts, encode(&self.counts), key, id)
    }

    pub(super) fn open(sealed: &[u8], key: &PackKey, id: PackId) -> Result<Self, WireError> {
        let OpenedFacts {
            summary,
            sealed_counts,
            cipher,
        } = OpenedFacts::new(sealed, key, id)?;
        let counts = cipher
            .open(COUNTS, sealed_counts)
            .ok_or(WireError::OutOfRange("sealed counts"))?;
        let counts = decode(&counts)?;
        Ok(Self { counts, ..summary })
    }
}

impl<'a> OpenedFacts<'a> {
    pub(super) fn new(sealed: &'a [u8], key: &PackKey, id: PackId) -> Result<Self, WireError> {
        let mut outer = Reader::new(sealed);
        let cipher = cipher(key, id, outer.take(8)?);
        let length = outer.length("facts", sealed.len())?;
        let facts = cipher
            .open(FACTS, outer.take(length)?)
            .ok_or(WireError::OutOfRange("sealed facts"))?;
        let mut reader = Reader::new(&facts);
        match reader.byte()? {
            VERSION => {}
            other => return Err(WireError::Version(other)),
        }
        let lengths = [reader.varint()?, reader.varint()?];
        let rest = reader.rest();
        let summary = read_facts(lengths, rest).or_else(|_| read_facts(lengths, &released::with_lost_values(rest)))?;
        Ok(Self {
            summary,
            sealed_counts: outer.rest(),
            cipher,
        })
    }

    /// Returns the bytes that these counts would have in the summary.
    pub(super) fn seal_counts(&self, counts: &Counts) -> Vec<u8> {
        self.cipher.seal(COUNTS, encode(counts))
    }
}

pub(super) fn seal_parts(facts: Vec<u8>, counts: Vec<u8>, key: &PackKey, id: PackId) -> Vec<u8> {
    // The nonces are fixed, and a resumed upload may get another summary under the same pack id. So
    // the cipher's key also depends on a salt, which is a keyed hash of the plaintext.
    let texts = [&id.0[..], blake3::hash(&facts).as_bytes(), &counts].concat();
    let mut out = blake3::keyed_hash(&key.0, &texts).as_bytes()[..8].to_vec();
    let cipher = cipher(key, id, &out);
    let facts = cipher.seal(FACTS, facts);
    out.varint(facts.len() as u64);
    [out, facts, cipher.seal(COUNTS, counts)].concat()
}

fn read_facts([index_length, text_length]: [u64; 2], rest: &[u8]) -> Result<Summary, WireError> {
    let mut reader = Reader::new(rest);
    Ok(Summary {
        index_length,
        text_length,
        lost_values: reader.varint()?,
        reports: (0..reader.length("reports", PACKS_MAX)?)
            .map(|_| reader.array().map(PackId))
            .collect::<Result<_, _>>()?,
        recent: decode(reader.rest())?,
        counts: Counts::new(),
    })
}

fn cipher(key: &PackKey, id: PackId, salt: &[u8]) -> PackCipher {
    PackCipher::new(&key.0, &[&id.0, salt].concat())
}

fn encode(counts: &Counts) -> Vec<u8> {
    let mut out = Vec::new();
    for (author, n) in counts {
        out.put(&author.0);
        out.varint(*n);
    }
    out
}

fn decode(bytes: &[u8]) -> Result<Counts, WireError> {
    let mut reader = Reader::new(bytes);
    let mut counts = Counts::new();
    while !reader.is_empty() {
        counts.push((AuthorId(reader.array()?), reader.varint()?));
    }
    Ok(counts)
}

#[cfg(test)]
mod tests {
    use alloc::{format, vec};

    use super::*;

    const ID: PackId = PackId([2; 16]);

    fn key() -> PackKey {
        PackKey([1; 32].into())
    }

    fn summary() -> Summary {
        Summary {
            index_length: 300,
            text_length: 70_000,
            lost_values: 0,
            reports: vec![PackId([3; 16])],
            recent: vec![(AuthorId([4; 16]), 5)],
            counts: vec![(AuthorId([4; 16]), 5), (AuthorId([6; 16]), 700)],
        }
    }

    #[test]
    fn matches_the_golden_vector() {
        let sealed = Summary {
            lost_values: 9,
            ..summary()
        }
        .seal(&key(), ID);
        let path = format!("{}/tests/vectors/summary-{VERSION}.hex", env!("CARGO_MANIFEST_DIR"));
        let recorded = std::fs::read_to_string(&path).unwrap_or_default();
        assert_eq!(base16ct::lower::encode_string(&sealed), recorded.trim(), "{path}");
    }

    #[test]
    fn reads_the_layout_without_lost_values() {
        for (reports, recent) in [(0, 0), (1, 0), (0, 1), (1, 1)] {
            let mut summary = summary();
            summary.reports.truncate(reports);
            summary.recent.truncate(recent);
            let mut facts = vec![VERSION];
            for number in [summary.index_length, summary.text_length, reports as u64] {
                facts.varint(number);
            }
            summary.reports.iter().for_each(|id| facts.put(&id.0));
            facts.put(&encode(&summary.recent));
            let sealed = seal_parts(facts, encode(&summary.counts), &key(), ID);
            assert_eq!(Summary::open(&sealed, &key(), ID), Ok(summary));
        }
    }
}
