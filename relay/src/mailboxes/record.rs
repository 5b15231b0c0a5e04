//! The record by which a storage remembers its relay: the key, and the state of the clock.

use std::io;

use prost::Message;

use super::index;
use crate::{
    identity::Identity,
    storage::{Catalog, Objects},
};

/// All times are seconds since 1970. `clock` explains them.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Record {
    /// The relay's peer id.
    #[prost(string, tag = "1")]
    pub(super) owner: String,
    /// A time that has certainly passed.
    #[prost(uint64, tag = "2")]
    pub(super) confirmed: u64,
    /// The last reading of the machine's clock.
    #[prost(uint64, tag = "3")]
    pub(super) reading: u64,
    /// The first reading after the last jump of that clock.
    #[prost(uint64, tag = "4")]
    pub(super) steady_since: u64,
}

/// The reason why a relay cannot use a storage.
#[derive(Debug)]
pub(crate) enum ClaimError {
    Storage(io::Error),
    /// With the peer id of that key, if it is known.
    OtherKey(Option<String>),
}

/// Returns the record of a storage, or a new one. Blocks.
///
/// The name of a mailbox depends on the relay's key. With another key, members would find none of
/// the old mailboxes, and these would still count against each quota.
pub(super) fn claim(
    storage: &dyn Objects,
    catalog: &Catalog,
    identity: &Identity,
    now: u64,
) -> Result<Record, ClaimError> {
    let owner = identity.peer_id().to_string();
    let other = match storage.read_record()?.and_then(|bytes| index::decode::<Record>(&bytes)) {
        Some(record) if record.owner == owner => return Ok(record),
        record => record.map(|record| record.owner),
    };
    let has_mailboxes = has_mailboxes(catalog)?;
    if has_mailboxes && (other.is_some() || identity.is_new()) {
        return Err(ClaimError::OtherKey(other));
    }
    Ok(Record {
        owner,
        // If mailboxes have lost their record, nothing shows whether the clock is right.
        confirmed: if has_mailboxes { 0 } else { now },
        reading: now,
        steady_since: now,
    })
}

fn has_mailboxes(catalog: &Catalog) -> io::Result<bool> {
    match catalog {
        Catalog::Listing(listing) => {
            for first_byte in listing.first_bytes()? {
                if !listing.list(first_byte)?.is_empty() {
                    return Ok(true);
                }
            }
            Ok(false)
        }
        Catalog::Queries(queries) => Ok(queries.usage("")?.1.mailboxes > 0),
    }
}

impl From<io::Error> for ClaimError {
    fn from(error: io::Error) -> Self {
        Self::Storage(error)
    }
}
