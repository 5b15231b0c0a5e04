//! The first step of each visit: merges the logs, reads the key packs, and evaluates the list.

use gossipstore_core::{
    mailbox::{Action, ListHead, Listed, LogOffer, PART_BYTES_MAX, Packs, read_list},
    membership::LogError,
    mutation::Mutation,
    wire::WireError,
};

use super::{client::Client, sync_error::SyncError};

/// How many requests one list may take. A newcomer needs one, and a long log one for each part.
const ROUNDS_MAX: usize = 6;

impl Client {
    /// Returns the list. Packs that were damaged in the previous one stay marked.
    pub(super) async fn list(&self, previous: Option<Packs>) -> Result<Packs, SyncError> {
        let is_current = |packs: &&Packs| self.store.read_roster(|roster, _| packs.is_of(roster.log()));
        self.visits().log.begin_visit();
        for _ in 0..ROUNDS_MAX {
            let offer = self.with_relay_log(|log, roster, _| log.offer(roster))?;
            let offer = offer.as_ref().map(|(ids, operations)| LogOffer {
                ids: ids.clone(),
                operations,
            });
            let known = previous.as_ref().filter(is_current).map(Packs::digest);
            let signer = self.signer();
            let response = self.request(Action::List(known, offer), 0).await?;
            let (head, list) = ListHead::split(&response).map_err(WireError::from)?;
            let has_time_changed = self.set_time(head.time);
            let needs_exchange = self.with_relay_log(|log, roster, now| {
                log.on_answer(&head, roster, now)?;
                Ok::<_, LogError>(log.needs_exchange(roster))
            })??;
            self.visits().has_files = head.has_files;
            let is_denied = head.denied_by.is_some();
            if needs_exchange || is_denied && (has_time_changed || signer != self.signer()) {
                continue;
            }
            self.visits().has_merged_logs = true;
            if is_denied && self.visits().log.lacks_room() {
                return Err(SyncError::NoRoomForLog);
            } else if is_denied {
                return Err(SyncError::Denied(self.store.read_roster(|roster, _| roster.access())));
            }
            let mut packs = match previous.as_ref().filter(is_current) {
                _ if !head.is_unchanged => {
                    self.evaluate(&read_list(list).map_err(WireError::from)?, previous.as_ref())
                        .await?
                }
                Some(previous) => previous.clone(),
                None => continue,
            };
            if self.is_writer() {
                packs.set_notices(head.under_notice, signer);
            }
            return Ok(packs);
        }
        Err(SyncError::LogUnsettled)
    }

    async fn evaluate(&self, list: &[Listed<'_>], previous: Option<&Packs>) -> Result<Packs, SyncError> {
        loop {
            let Some(listed) = self.visits().keyring.next_to_read(list) else {
                break;
            };
            let bytes = self.download_whole(listed).await?;
            let own = self.store.read_roster(|roster, _| roster.decryption_keys());
            // The lock keeps other visits from using the keys before the log is merged.
            let keyring = &mut self.visits().keyring;
            let operations = keyring.read(listed, &bytes, &own);
            if !self.store.mutated().is(Mutation::KeyPackLogIgnored)
                && self
                    .store
                    .update_roster(|roster, now| roster.merge(&operations, now))?
                    .is_err()
            {
                keyring.reject(listed.id);
            }
        }
        if let Some(access) = self
            .store
            .read_roster(|roster, _| (!roster.may_read()).then(|| roster.access()))
        {
            return Err(SyncError::Denied(access));
        }
        let keyring = &self.visits().keyring;
        let (log, seconds) = self
            .store
            .read_roster(|roster, now| (roster.log().clone(), roster.latest_seconds(now)));
        let mut packs = Packs::new(list, keyring, &log, self.store.mutated());
        previous
            .into_iter()
            .flat_map(Packs::damaged)
            .for_each(|id| packs.mark_damaged(id));
        packs.choose_key(&log, seconds);
        Ok(packs)
    }

    async fn download_whole(&self, listed: &Listed<'_>) -> Result<Vec<u8>, SyncError> {
        let mut bytes = listed.pack.unwrap_or_default().to_vec();
        while let Some(missing @ 1..) = listed.length.checked_sub(bytes.len() as u64) {
            let (id, offset, length) = (
                listed.id,
                bytes.len() as u64,
                missing.min(PART_BYTES_MAX as u64) as usize,
            );
            let part = self.request(Action::Get { id, offset }, length).await?;
            if part.len() != length {
                return Err(SyncError::WrongLength);
            }
            bytes.extend(part);
        }
        Ok(bytes)
    }
}
