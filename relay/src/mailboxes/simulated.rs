//! The mailboxes of a relay in memory, without a server, threads or a clock.

use std::sync::Arc;

use gossipstore_relay_protocol::{
    mailbox::{AccessKey, Descriptor, FileId, PackId},
    members::{Identity, Log},
};

use super::{MailboxOptions, Payer, Refusal, Shared, blob, sweep::sweep_one};
use crate::{
    source::Source,
    storage::{Name, Objects as _, memory::Memory},
};

/// Mailboxes for a simulation, with the rules of a real relay. Times are seconds since 1970. A
/// clone is a relay that has started on a copy of the storage.
#[derive(Debug)]
pub struct SimulatedMailboxes {
    shared: Shared,
    storage: Arc<Memory>,
    identity: crate::Identity,
}

impl SimulatedMailboxes {
    /// Returns empty mailboxes. [`MailboxOptions::storage`] is not used.
    pub fn new(options: MailboxOptions, identity: crate::Identity) -> Self {
        let storage = Arc::<Memory>::default();
        let shared = Shared::new(options, storage.clone(), &identity, Arc::default());
        Self {
            shared,
            storage,
            identity,
        }
    }

    /// Returns the answer to a plain GET.
    pub fn descriptor(&self) -> Descriptor {
        self.shared.descriptor()
    }

    /// Answers the body of a request.
    ///
    /// # Errors
    /// Returns the HTTP status and the text of a refusal.
    pub fn respond(&self, request: &[u8], now: u64) -> Result<Vec<u8>, (u16, String)> {
        self.respond_to("", request, now)
    }

    /// Like [`Self::respond`], for a client with rate limits of its own.
    ///
    /// # Errors
    /// The same.
    pub fn respond_to(&self, client: &str, request: &[u8], now: u64) -> Result<Vec<u8>, (u16, String)> {
        let payer = Payer {
            source: Source::subject(client),
            subject: Arc::default(),
            is_guest: false,
        };
        let respond = || {
            let mut reply = self.shared.respond(request, &payer, now)?;
            let mut answer = reply.first.to_vec();
            while let Some(rest) = reply.rest {
                (reply.first, reply.rest) = rest.next()?;
                answer.extend_from_slice(&reply.first);
            }
            Ok(answer)
        };
        respond().map_err(|refusal: Refusal| (refusal.status().as_u16(), refusal.to_string()))
    }

    /// Deletes expired data, as a relay does regularly.
    pub fn sweep(&self, now: u64) {
        for (name, objects) in (0..=u8::MAX).flat_map(|byte| self.storage.list(byte)).flatten() {
            // Memory does not fail.
            let _ = self.shared.update(name, "", now, |mailbox| {
                Ok(sweep_one(&self.shared.options, mailbox, &objects)?)
            });
        }
    }

    /// Flips a bit in each stored object of a file, as a bad disk would.
    pub fn damage_file(&self, id: FileId) {
        let names = Vec::from_iter(self.storage.lock().indexes.keys().copied());
        for name in names {
            let file = self.shared.update(name, "", 0, |mailbox| Ok(mailbox.file(id)?));
            let damaged = Vec::from_iter(blob::objects(&file.unwrap_or_default()));
            for (_, object, bytes) in &mut self.storage.lock().objects {
                bytes[0] ^= u8::from(damaged.contains(object));
            }
        }
    }

    /// Returns the log of a mailbox, and the packs that it lists.
    pub fn inspect(&self, access: &AccessKey, store: Identity) -> (Arc<Log>, Vec<PackId>) {
        let found = self.shared.update(Name::of(access, store), "", 0, |mailbox| {
            let packs = mailbox.index().packs.iter().map(|pack| pack.pack_id()).collect();
            Ok((self.shared.logs.read(mailbox, store)?, packs))
        });
        found.unwrap_or_else(|_| (Log::new(store).into(), Vec::new()))
    }

    /// Replaces the log of a mailbox, for example by one with a deliberate bug.
    pub fn set_log(&self, access: &AccessKey, log: &Arc<Log>, now: u64) {
        // Memory does not fail.
        let _ = self.shared.update(Name::of(access, log.store()), "", now, |mailbox| {
            Ok(self.shared.logs.write(mailbox, log)?)
        });
    }

    /// Returns the number of writes to the storage. In a bucket, each is a PUT.
    pub fn storage_writes(&self) -> usize {
        self.storage.lock().writes
    }

    /// Returns whether there is no mailbox.
    pub fn is_empty(&self) -> bool {
        self.storage.lock().indexes.is_empty()
    }
}

impl Clone for SimulatedMailboxes {
    fn clone(&self) -> Self {
        let copy = Self::new(self.shared.options.clone(), self.identity.clone());
        copy.storage.lock().clone_from(&self.storage.lock());
        copy
    }
}
