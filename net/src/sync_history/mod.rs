//! What a device remembers of its syncs: when it was last up to date, and which mailbox had all of
//! its data.
//!
//! Both records of this module lie among the lists of mailboxes, where versions that do not know
//! them ignore them. One that is absent or damaged reads as empty.
//!
//! ```text
//! sync = has left a relay (1), time of the last sync or 0, [confirmation]
//! confirmation = time, digest of the version vector (16), to the end: the relay's address
//! ```

mod import;

use std::time::Duration;

use gossipstore_core::{
    disk::{FileRecords, Transaction},
    files::Catalog,
    id::Digest,
    time::Timestamp,
    wire::bytes::{Reader, Writer as _},
};

pub(crate) use self::import::Imported;
use crate::{
    status::Confirmation,
    storage::{StorageError, StorageReader},
};

/// The shortest time between two writes of the record, unless the second one takes something back.
const WRITE_INTERVAL: Duration = Duration::from_mins(1);

/// The stored part of a [`SyncHistory`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct SyncRecord {
    pub(crate) synced_at: Option<Timestamp>,
    /// The last confirmation, and the digest of the events that the device had then.
    confirmed: Option<(Confirmation, Digest)>,
    /// Whether other relays have replaced one, and the disk may still count its confirmations.
    pub(crate) has_left_relay: bool,
}

#[derive(Debug, Default)]
pub(crate) struct SyncHistory {
    record: SyncRecord,
    /// The last time at which a mailbox or a writer had nothing that this device has not got.
    compared_at: Option<Timestamp>,
    /// Whether the replica of this opening has voided its confirmations.
    has_lost_copies: bool,
    is_dirty: bool,
    /// When the record may be written again.
    write_at: Timestamp,
}

impl SyncRecord {
    pub(crate) const NAME: &str = "sync";

    pub(crate) async fn load(reader: &dyn StorageReader) -> Result<Self, StorageError> {
        Ok(Self::decode(&load(reader, Self::NAME).await?).unwrap_or_default())
    }

    /// Returns the transaction that voids all confirmations, for a change of the relays.
    pub(crate) fn leave_relay(self) -> Transaction {
        let record = Self {
            confirmed: None,
            has_left_relay: true,
            ..self
        };
        let mut records = FileRecords::default();
        records.set_list(Self::NAME, record.encode());
        records.plan(&mut Catalog::default(), Timestamp::default()).0
    }

    /// Returns the last confirmation, if it holds for the present events and relays.
    pub(crate) fn confirmation(&self, events: impl FnOnce() -> Digest, relays: &[String]) -> Option<Confirmation> {
        let (confirmation, digest) = self.confirmed.as_ref()?;
        (relays.contains(&confirmation.relay) && *digest == events()).then(|| confirmation.clone())
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![self.has_left_relay.into()];
        bytes.varint(self.synced_at.unwrap_or_default().0);
        if let Some((Confirmation { relay, at }, digest)) = &self.confirmed {
            bytes.varint(*at);
            bytes.put(&digest.0);
            bytes.put(relay.as_bytes());
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let mut record = Self {
            has_left_relay: reader.byte().ok()? != 0,
            synced_at: Some(Timestamp(reader.varint().ok()?)).filter(|at| at.0 > 0),
            confirmed: None,
        };
        if !reader.is_empty() {
            let at = reader.varint().ok()?;
            let digest = Digest(reader.array().ok()?);
            let relay = str::from_utf8(reader.rest()).ok()?.into();
            record.confirmed = Some((Confirmation { relay, at }, digest));
        }
        Some(record)
    }
}

impl SyncHistory {
    pub(crate) fn new(record: SyncRecord) -> Self {
        Self {
            record,
            ..Self::default()
        }
    }

    pub(crate) fn record(&self) -> &SyncRecord {
        &self.record
    }

    pub(crate) fn is_dirty(&self) -> bool {
        self.is_dirty
    }

    /// Returns whether [`Self::on_relay_forgotten`] only waits for the disk.
    pub(crate) fn is_leaving_relay(&self) -> bool {
        self.record.has_left_relay && self.has_lost_copies
    }

    /// Notes that this device has got all that its mailboxes or a writer had at a time.
    pub(crate) fn on_compared(&mut self, at: Timestamp) {
        self.compared_at = self.compared_at.max(Some(at));
    }

    /// Notes that all that has arrived is visible. Returns whether the time of the sync has moved.
    pub(crate) fn on_complete(&mut self) -> bool {
        // A stored time may be later, if the clock was wrong then.
        let has_moved = self.compared_at.is_some() && self.compared_at != self.record.synced_at;
        if has_moved {
            self.record.synced_at = self.compared_at;
            self.is_dirty = true;
        }
        has_moved
    }

    /// Takes the list that a relay has sent at a time. `events` is the digest of this device's
    /// events, and `has_all` whether the list has them.
    pub(crate) fn on_listed(&mut self, relay: &str, at: Timestamp, events: Digest, has_all: bool) {
        let known = self.record.confirmed.as_ref().filter(|(_, digest)| *digest == events);
        if has_all && known.is_none_or(|(known, _)| known.at < at.0) {
            let relay = relay.into();
            self.record.confirmed = Some((Confirmation { relay, at: at.0 }, events));
            self.is_dirty = true;
        } else if !has_all && known.is_some_and(|(known, _)| known.relay == relay) {
            self.revoke();
        }
    }

    /// Handles `Input::CopiesLost`.
    pub(crate) fn on_copies_lost(&mut self) {
        self.has_lost_copies = true;
        self.revoke();
    }

    /// Notes that the disk no longer counts the confirmations of former relays.
    pub(crate) fn on_relay_forgotten(&mut self) {
        self.record.has_left_relay = false;
        self.write_at_once();
    }

    /// Returns the bytes of the record, if they are to be written now.
    pub(crate) fn take_due(&mut self, now: Timestamp, is_closing: bool) -> Option<Vec<u8>> {
        (self.is_dirty && (is_closing || self.write_at <= now)).then(|| {
            self.is_dirty = false;
            self.write_at = now + WRITE_INTERVAL;
            self.record.encode()
        })
    }

    fn revoke(&mut self) {
        if self.record.confirmed.take().is_some() {
            self.write_at_once();
        }
    }

    fn write_at_once(&mut self) {
        self.is_dirty = true;
        self.write_at = Timestamp::default();
    }
}

/// Returns the bytes of a record, or none if it is absent or damaged.
async fn load(reader: &dyn StorageReader, name: &str) -> Result<Vec<u8>, StorageError> {
    let key = FileRecords::list_key(name);
    let found = reader.last(&key).await?.filter(|(found, _)| *found == key);
    let bytes = found
        .as_ref()
        .and_then(|(_, record)| FileRecords::read_list(name, record));
    Ok(bytes.unwrap_or_default().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const EVENTS: Digest = Digest([1; 16]);
    const START: Timestamp = Timestamp(1_000_000);

    fn confirmed() -> SyncHistory {
        let mut history = SyncHistory::default();
        history.on_listed("a", START, EVENTS, true);
        history.on_compared(START);
        history.on_complete();
        history
    }

    fn holder(history: &SyncHistory, events: Digest, relay: &str) -> Option<String> {
        Some(history.record.confirmation(|| events, &[relay.into()])?.relay)
    }

    #[test]
    fn a_confirmation_holds_for_its_events_and_its_relay() {
        let mut history = confirmed();
        assert_eq!(holder(&history, EVENTS, "a").as_deref(), Some("a"));
        assert_eq!(holder(&history, Digest([2; 16]), "a"), None);
        assert_eq!(holder(&history, EVENTS, "b"), None);
        history.on_listed("b", START, EVENTS, false);
        assert_eq!(holder(&history, EVENTS, "a").as_deref(), Some("a"));
        history.on_listed("a", START, EVENTS, false);
        assert_eq!(holder(&history, EVENTS, "a"), None);
    }

    #[test]
    fn writes_once_a_minute_at_the_end_and_after_a_loss() {
        let mut history = confirmed();
        let mut writes = 0;
        for second in 0..150 {
            let now = START + Duration::from_secs(second);
            history.on_compared(now);
            history.on_complete();
            writes += usize::from(history.take_due(now, false).is_some());
        }
        assert_eq!(writes, 3);
        assert!(history.take_due(START, true).is_some());
        assert!(history.take_due(START, true).is_none());
        history.on_copies_lost();
        assert!(history.take_due(START, false).is_some());
    }

    pub(super) fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    #[test]
    fn matches_the_golden_vector() {
        let record = confirmed().record;
        let bytes = record.encode();
        assert_eq!(hex(&bytes), include_str!("../../tests/vectors/sync-1.hex").trim());
        assert_eq!(SyncRecord::decode(&bytes), Some(record));
        assert_eq!(SyncRecord::decode(&bytes[..9]), None);
    }
}
