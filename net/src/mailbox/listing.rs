//! The first step of each visit: merges the logs, reads the key packs, and evaluates the list.

use std::{ops::Range, time::Duration};

use gossipstore_core::{
    mailbox::{
        Action, Defect, FileId, KnownList, ListHead, ListQuery, Listed, PART_BYTES_MAX, PackId, Packs, Retirement,
    },
    wire::WireError,
};

use super::{
    client::Client,
    log_exchange::{ROUNDS_MAX, Round},
    sync_error::SyncError,
};

/// The longest pack whose bytes the relay sends with the list, which saves a request. The first
/// limit is for a device without a known list, which probably needs every pack. The second is low,
/// because a device may have the events already. With a linked writer that is likely, so it is 0.
const FIRST_INCLUDED_BYTES_MAX: u64 = 64 * 1024;
const INCLUDED_BYTES_MAX: u64 = 1024;

/// The most suspect packs that one visit reports. A former writer may have left hundreds.
const REPORTS_MAX: usize = 4;

/// The pause after which a pack is read again whose damage the relay has not confirmed. It doubles
/// each time, because such a pack has mostly been uploaded so.
const FIRST_DAMAGE_PAUSE: Duration = Duration::from_mins(1);
const DAMAGE_PAUSE_MAX: Duration = Duration::from_hours(24);

impl Client {
    /// Returns the list. Packs that were damaged in the previous one stay marked for a while.
    pub(super) async fn list(&self, previous: Option<Packs>) -> Result<Packs, SyncError> {
        let previous = previous.filter(|packs| !self.retries_damaged(packs));
        let is_current = |packs: &&Packs| self.store.read_roster(|roster, _| packs.is_of(roster.log()));
        let mut known = self.known_list().await;
        let is_first = known.names().is_empty();
        let mut abridges = !is_first;
        self.visits().log.begin_visit();
        for _ in 0..ROUNDS_MAX {
            let query = ListQuery {
                known: known.names(),
                abridges,
                included_bytes_max: match self.store.has_writers() {
                    _ if is_first => FIRST_INCLUDED_BYTES_MAX,
                    true => 0,
                    false => INCLUDED_BYTES_MAX,
                },
                ..ListQuery::default()
            };
            let signer = self.signer();
            let Round { answer, is_last } = self.exchange(query).await?;
            let (head, list) = ListHead::split(&answer).map_err(WireError::from)?;
            self.visits().tag = head.tag;
            self.visits().listed_files = head.files;
            if head.files != self.visits().files {
                self.doubt_files();
            }
            let is_denied = head.is_denied;
            let mut list = known.decode_next(list)?;
            // The logs still differ, or the request was denied for a reason that has just ended. A
            // list with whole headers is kept, so that the next answer need not repeat them.
            if !is_last {
                if !abridges && !is_denied {
                    known = list;
                }
                continue;
            }
            self.visits().has_merged_logs = true;
            if is_denied && self.visits().log.lacks_room() {
                return Err(SyncError::NoRoomForLog);
            } else if is_denied {
                return Err(SyncError::Denied(self.store.read_roster(|roster, _| roster.access())));
            }
            // Only once, because an older device that is online replaces them again.
            if head.has_recallable && !self.visits().has_recalled {
                self.request(Action::Recall, 0).await?;
                self.visits().has_recalled = true;
                continue;
            }
            self.read_key_packs(&mut list).await?;
            if !self.complete(&mut list, &known) {
                known = list;
                abridges = false;
                continue;
            }
            let listed = list.listed();
            let mut packs = match previous.as_ref().filter(is_current) {
                Some(previous) if previous.is_list(&listed) => previous.clone(),
                _ => self.evaluate(&listed, previous.as_ref())?,
            };
            packs.set_damage(&head, &listed);
            let has_lost_packs = listed.iter().any(Listed::is_lost);
            self.visits().has_lost_packs = has_lost_packs;
            self.visits().has_recalled &= has_lost_packs || head.has_recallable;
            self.update_known_list(|known| *known = list.filter(&|listed| !packs.is_suspect(listed.id)));
            self.report_suspects(&packs, &list).await?;
            if self.is_writer() {
                packs.set_notices(head.under_notice, signer);
            }
            return Ok(packs);
        }
        Err(SyncError::LogUnsettled)
    }

    /// Returns the list by its headers alone, also for a member that has left. That shows which
    /// packs are valid, and downloads no key pack, of which a thief may have uploaded many.
    pub(super) async fn list_headers(&self) -> Result<Packs, SyncError> {
        self.merge_logs(None).await?;
        let known = self.known_list().await;
        let query = ListQuery {
            known: known.names(),
            is_for_rekey: true,
            ..ListQuery::default()
        };
        let answer = self.request(Action::List(query, None), 0).await?;
        let (head, items) = ListHead::split(&answer).map_err(WireError::from)?;
        let (log, access) = self
            .store
            .read_roster(|roster, _| (roster.log().clone(), roster.access()));
        if head.is_denied && log.role(&self.signer()).is_some() {
            return Err(SyncError::Denied(access));
        }
        let list = known.decode_next(items)?;
        Ok(Packs::new(&list.listed(), &self.visits().keyring, &log))
    }

    /// Asks the relay to compare the header and a range of a pack with its checksums.
    pub(super) async fn verify(&self, id: PackId, range: Range<u64>) -> Result<(), SyncError> {
        for offset in (range.start..range.end.max(range.start + 1)).step_by(PART_BYTES_MAX) {
            let (id, length) = (FileId(id.0), PART_BYTES_MAX);
            self.request(Action::Verify { id, offset, length }, 0).await?;
        }
        Ok(())
    }

    /// Returns whether the pause after a failed read has ended, and then begins the next one.
    fn retries_damaged(&self, packs: &Packs) -> bool {
        let is_damaged = self.store.read(|replica| packs.defect(replica.vector())) == Some(Defect::Damaged);
        let now = self.store.now();
        let visits = &mut *self.visits();
        let pause = match visits.damage_pause.take().filter(|_| is_damaged) {
            Some((end, pause)) if end <= now => (2 * pause).min(DAMAGE_PAUSE_MAX),
            running => {
                let first = is_damaged.then_some((now + FIRST_DAMAGE_PAUSE, FIRST_DAMAGE_PAUSE));
                visits.damage_pause = running.or(first);
                return false;
            }
        };
        visits.damage_pause = Some((now + pause, pause));
        visits.has_recalled = false;
        visits.keyring.forget_damaged();
        true
    }

    /// Asks the relay to compare each invalid header or key pack with its checksums. If it finds
    /// damage, members with a stored copy learn of it, and replace the pack. An item is reported
    /// only once while it stays suspect.
    async fn report_suspects(&self, packs: &Packs, list: &KnownList) -> Result<(), SyncError> {
        let mut suspects = list.listed();
        suspects.retain(|listed| packs.is_suspect(listed.id));
        let mut reported = self.visits().suspects.clone();
        reported.retain(|id| suspects.iter().any(|listed| listed.id == *id));
        suspects.retain(|listed| !reported.contains(&listed.id));
        for listed in suspects.iter().take(REPORTS_MAX) {
            reported.push(listed.id);
            // Of a pack with events, only the header can be the cause.
            let checked_bytes = listed.pack.map_or(0, <[u8]>::len);
            self.verify(listed.id, 0..checked_bytes as u64).await?;
        }
        self.visits().suspects = reported;
        Ok(())
    }

    async fn read_key_packs(&self, list: &mut KnownList) -> Result<(), SyncError> {
        let before = list.clone();
        let items = before.listed();
        loop {
            let Some(listed) = self.visits().keyring.next_to_read(&items) else {
                return Ok(());
            };
            let length = listed.pack.map_or(listed.length, |bytes| bytes.len() as u64);
            let bytes = self.download(listed.id, listed.pack, 0..length).await?;
            let own = self.store.read_roster(|roster, _| roster.decryption_keys());
            // The lock keeps other visits from using the keys before the log is merged.
            let keyring = &mut self.visits().keyring;
            let operations = keyring.read(listed, &bytes, &own);
            if self
                .store
                .update_roster(|roster, now| roster.merge(&operations, now))?
                .is_err()
            {
                keyring.reject(listed.id);
            }
            list.set_bytes(listed.id, bytes);
        }
    }

    fn complete(&self, list: &mut KnownList, previous: &KnownList) -> bool {
        let keyring = &self.visits().keyring;
        self.store
            .read_with_roster(|replica, roster, _| list.complete(previous, replica.vector(), keyring, roster.log()))
    }

    fn evaluate(&self, list: &[Listed<'_>], previous: Option<&Packs>) -> Result<Packs, SyncError> {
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
        let mut packs = Packs::new(list, keyring, &log);
        previous
            .into_iter()
            .flat_map(Packs::damaged)
            .for_each(|id| packs.mark_damaged(id));
        packs.set_retirement(self.store.read(|replica| Retirement::of(&log, replica, seconds)));
        packs.choose_key(&log, seconds);
        Ok(packs)
    }
}
