//! Reads the keys that 9de12669 has written into the store of an account.
//!
//! ```text
//! name, hidden/, left/, title/, visited/   CBOR in place of text
//! rekey/<slot>/<generation>                today's rekey/<slot>
//! note/<generation>/<nonce>                a note for which the log had no room
//! ```

use gossipstore_core::{
    account::{Entry, Note, Slot, text_of_cbor_hint},
    replica::{Key, Scan},
};

use super::{
    Account,
    hints::{HIDDEN, LEFT, NAME, NOTE, REKEY, TITLE, VISITED, key_of},
};
use crate::replica::hint_cache::Hints;

/// The most notes that are taken from keys: about as many as fit into the log. A thief can write
/// such keys, and each entry costs a lock-out one more store.
const NOTES_MAX: usize = 512;

impl Account {
    /// Returns those of the stored hints that have an earlier form, in today's.
    pub(super) async fn converted_hints(&self, stored: &Hints, slots: &[Slot], generation: u64) -> Hints {
        // A name may be valid in both forms, and a time is not. Each release renews all times of
        // visits, and this one converts all hints with its first write.
        let mut visits = stored.iter().filter(|(key, _)| key.starts_with(VISITED)).peekable();
        let is_name_cbor = visits.peek().is_some() && visits.all(|(_, time)| text_of_cbor_hint(time).is_some());
        let mut converted = Hints::new();
        for (key, value) in stored.iter() {
            let may_be_cbor = [HIDDEN, LEFT, TITLE, VISITED]
                .iter()
                .any(|prefix| key.starts_with(prefix));
            if (may_be_cbor || key == NAME && is_name_cbor)
                && let Some(text) = text_of_cbor_hint(value)
            {
                converted.insert(key.clone(), text.as_bytes().into());
            }
        }
        for key in slots.iter().filter(|_| generation > 0).map(|slot| key_of(REKEY, *slot)) {
            if !stored.contains_key(&key)
                && let Some(rekey) = self.hint(&format!("{key}/{generation}")).await
            {
                converted.insert(key, rekey);
            }
        }
        converted
    }

    /// Keeps the entries in keys like other notes for which the log has no room.
    pub(super) async fn keep_notes_of_keys(&self) {
        let scan = Scan {
            prefix: NOTE,
            ..Scan::default()
        };
        let keys: Vec<Key> = self.handle.read(|replica| {
            replica
                .scan(&scan)
                .take(NOTES_MAX)
                .map(|item| item.key.into())
                .collect()
        });
        if keys.is_empty() {
            return;
        }
        let listed = self.entries();
        for key in keys {
            let Some(note) = self.hint(&key).await else { continue };
            let entry = Note::open(&note, &self.keys()).and_then(Entry::read);
            let has_room = self
                .store
                .read_roster(|roster, _| roster.lost_notes().len() < NOTES_MAX);
            if has_room && entry.is_some_and(|entry| !listed.contains_key(&entry.slot)) {
                // This fails only if the store has ended.
                let _ = self.store.update_roster(|roster, _| roster.keep_note(&note));
            }
        }
    }
}
