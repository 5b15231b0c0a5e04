//! Keeps the last list of a mailbox on the disk, so that the next opening asks only for changes.
//!
//! Long items change seldom, so they have a record of their own.
//!
//! ```text
//! long  = the relay's key (32), items
//! short = the relay's key (32), digest of the relay's log (16), items
//! ```
//!
//! A record counts only under its key. Otherwise a hostile relay could store false items under its
//! own key, and then pose as an honest one, whose answers would refer to them.

use futures::future::join;
use gossipstore_core::{
    mailbox::{KnownList, Listed},
    membership::LogDigest,
};

use super::client::{Client, StoredList};

/// The most bytes of an item in the short record.
const SHORT_BYTES_MAX: usize = 1024;

impl Client {
    /// Returns the packs that the relay need not send again.
    pub(super) async fn known_list(&self) -> KnownList {
        if self.visits().list.is_none() {
            let [long, short] = [0, 1].map(|record| {
                self.store
                    .with_files(|files, _, _| files.load_list(self.list_name(record)))
            });
            let (long, short) = join(long, short).await;
            let key = &self.relay.key.0;
            let [long, short] = [&long, &short].map(|record| record.strip_prefix(key).unwrap_or_default());
            let (log, short) = short.split_first_chunk().unzip();
            let known = KnownList::default().decode_next(&[long, short.unwrap_or_default()].concat());
            let known = known.unwrap_or_default();
            let visits = &mut *self.visits();
            log.iter().for_each(|log| visits.log.assume(LogDigest(**log)));
            visits.list.get_or_insert(StoredList {
                saved: split(&known).map(|items| items.names()),
                saved_log: LogDigest(log.copied().unwrap_or_default()),
                known,
            });
        }
        self.visits().list.get_or_insert_default().known.clone()
    }

    /// Changes the known packs, and stores them. If that fails, the next opening gets them again.
    pub(super) fn update_known_list(&self, update: impl FnOnce(&mut KnownList)) {
        update(&mut self.visits().list.get_or_insert_default().known);
        self.save_known_list();
    }

    fn save_known_list(&self) {
        let visits = &mut *self.visits();
        let list = visits.list.get_or_insert_default();
        let log = visits.log.digest().unwrap_or_default();
        let [long, short] = split(&list.known);
        let names = [long.names(), short.names()];
        let key = &self.relay.key.0[..];
        let save = |record, bytes| {
            self.store
                .with_files(|files, _, now| files.save_list(&self.list_name(record), bytes, now))
        };
        if names[0] != list.saved[0] {
            save(0, [key, &long.encode()].concat());
        }
        if names[1] != list.saved[1] || log != list.saved_log {
            save(1, [key, &log.0, &short.encode()].concat());
        }
        list.saved = names;
        list.saved_log = log;
    }

    fn list_name(&self, record: usize) -> String {
        format!("{record} {}", self.route.line.url)
    }
}

/// Returns the long and the short items.
fn split(list: &KnownList) -> [KnownList; 2] {
    let is_short = |item: &Listed<'_>| item.summary.len() + item.pack.map_or(0, <[u8]>::len) <= SHORT_BYTES_MAX;
    [list.filter(&|item| !is_short(item)), list.filter(&is_short)]
}
