//! Uploads packs: those with the events that a mailbox lacks, and merged ones.

use std::time::Duration;

use gossipstore_core::{
    budget::Budget,
    files::CHUNK_BYTES,
    id::MemberId,
    mailbox::{Action, Listing, NewSummary, PackId, Packs, Part, Retirement, Sealed, Spooled, Upload},
    pack::{Recorded, Recorder},
    replica::{Input, Replica, ValueState},
    roster::Roster,
    time::Timestamp,
};
use gossipstore_relay_protocol::admission;

use super::{
    client::Client,
    parts::{CHEAP_BYTES_MAX, read_stored},
    pipeline::Pipeline,
    sync_error::SyncError,
};
use crate::{files::FileWriter, options::Token, replica::cleanup, runtime::yield_now::YieldNow};

/// How long new events wait for the receipt of a cutoff. It follows its log within seconds, unless
/// the admin's device has left in between. Saving them matters more then.
const RECEIPT_DELAY_MAX: Duration = Duration::from_secs(15);

/// How many events are recorded before yielding: a few milliseconds of work.
const EVENTS_PER_STEP: usize = 4_000;

/// The longest request that a closing page can still send. Browsers allow 64 KiB for all requests
/// together.
const LAST_REQUEST_BYTES_MAX: usize = 60_000;

/// How many bytes of the newest packs such a request repeats; see [`Packs::plan_last`].
const REPEATED_BYTES_MAX: u64 = 8 * 1024;

/// A pack that the mailbox has listed.
pub(super) struct Uploaded {
    upload: Upload,
    sealed: Sealed,
}

impl Uploaded {
    pub(super) fn add_to(self, packs: &mut Packs) {
        packs.on_uploaded(self.upload, self.sealed);
    }
}

/// How a pack is uploaded.
#[derive(Clone, Copy)]
struct Mode {
    /// Whether it takes the place of all packs that it covers.
    is_merge: bool,
    /// Whether a long one goes to the disk first.
    may_spool: bool,
}

impl Client {
    /// Uploads the operations of the log, the key and the events that the mailbox lacks. Returns
    /// the new list.
    pub(super) async fn upload_missing(&self, mut packs: Packs) -> Result<Packs, SyncError> {
        if !self.has_log_of(&packs) {
            packs = self.read_missing(Some(packs)).await?;
        }
        if !self.is_writer() {
            return Ok(packs);
        }
        match self.upload_key_and_events(&mut packs).await {
            // The relay deletes them only together with storing the pack that they have kept out.
            Err(error) if error.is_mailbox_full() && self.give_up_stranded(&mut packs)? => {
                self.upload_key_and_events(&mut packs).await?;
                tracing::warn!("unusable packs of former writers have filled a mailbox, and were deleted");
            }
            uploaded => uploaded?,
        }
        Ok(packs)
    }

    fn give_up_stranded(&self, packs: &mut Packs) -> Result<bool, SyncError> {
        let is_covered = self.with_relay_log(|log, roster, _| log.is_covered(roster))?;
        Ok(is_covered && self.store.read(|replica| packs.give_up_stranded(replica.vector())))
    }

    async fn upload_key_and_events(&self, packs: &mut Packs) -> Result<(), SyncError> {
        self.rotate(packs).await?;
        self.await_receipts(packs)?;
        // With the receipt among the events, any writer can make the snapshot if this one leaves.
        self.upload_events(packs).await?;
        self.replace_retired(packs).await
    }

    /// Postpones new events while the deletes before a cutoff are on their way. A pack could
    /// otherwise have dead values under a key that newcomers get.
    fn await_receipts(&self, packs: &Packs) -> Result<(), SyncError> {
        let now = self.store.now();
        let is_behind = self.store.read(|replica| replica.is_behind_cutoff(now));
        let has_news = self.store.read(|replica| !packs.vector().dominates(replica.vector()));
        let until = &mut self.visits().receipt_awaited_until;
        *until = is_behind.then(|| until.unwrap_or(now + RECEIPT_DELAY_MAX));
        match has_news && until.is_some_and(|until| now < until) {
            true => Err(SyncError::Postponed),
            false => Ok(()),
        }
    }

    /// Replaces the packs under retired keys, if this member's invitations wait for that. Other
    /// members leave it to a merge.
    async fn replace_retired(&self, packs: &mut Packs) -> Result<(), SyncError> {
        let id = PackId(self.random_bytes()?);
        let plan = |replica: &Replica| packs.plan_retirement(id, replica.store());
        let Some(upload) = self
            .store
            .read(plan)
            .filter(|_| self.is_inviter() && self.has_values_of(packs))
        else {
            return Ok(());
        };
        let replaced = async {
            if let Some(uploaded) = self.resume(packs, true).await? {
                return Ok(uploaded);
            }
            let mode = |may_spool| Mode {
                is_merge: true,
                may_spool,
            };
            match self.upload(packs, upload.clone(), mode(true)).await {
                Err(SyncError::Spool) => self.upload(packs, upload, mode(false)).await,
                uploaded => uploaded,
            }
        };
        match replaced.await {
            Ok(uploaded) => uploaded.add_to(packs),
            // Small writes may still fit.
            Err(error) if error.is_full() => tracing::warn!(%error, "newcomers cannot read a mailbox"),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Returns whether this member has stated the last cutoff, or has an open invitation.
    fn is_inviter(&self) -> bool {
        self.store.read_roster(|roster, now| {
            let last = roster.log().cutoffs().max_by_key(|cutoff| cutoff.time);
            let mut invitations = roster.log().invitations().iter();
            last.is_some_and(|cutoff| MemberId(cutoff.admin) == roster.me())
                || invitations.any(|one| one.inviter == roster.keys().identity() && one.is_usable(roster.seconds(now)))
        })
    }

    async fn upload_events(&self, packs: &mut Packs) -> Result<(), SyncError> {
        if let Some(uploaded) = self.resume(packs, false).await? {
            uploaded.add_to(packs);
        }
        // If the relay has operations that this log lacks, a pack that seems void here may be by a
        // writer that this log does not know yet. The new pack must not replace any pack then.
        let is_covered = self.with_relay_log(|log, roster, _| log.is_covered(roster))?;
        let has_all_values = self.has_values_of(packs);
        let signer = self.signer();
        let (mut mode, mut is_full) = (
            Mode {
                is_merge: false,
                may_spool: true,
            },
            None,
        );
        loop {
            let id = PackId(self.random_bytes()?);
            let plan = |replica: &Replica| match mode.is_merge {
                true => packs.plan_shrink(id, replica.store()).filter(|_| has_all_values),
                false => packs.plan(id, replica.vector(), has_all_values && is_covered, signer),
            };
            let Some(upload) = self.store.read(plan) else {
                return is_full.map_or(Ok(()), Err);
            };
            match self.upload(packs, upload, mode).await {
                Ok(uploaded) => {
                    uploaded.add_to(packs);
                    return Ok(());
                }
                Err(SyncError::Spool) if mode.may_spool => mode.may_spool = false,
                // A full mailbox refuses even a pack of deletes. A snapshot leaves out the dead
                // entries and replaces the old packs, so it may fit.
                Err(error) if error.is_full() && !mode.is_merge => {
                    mode.is_merge = true;
                    is_full = Some(error);
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns whether the relay has all of the own log that it accepts, and the list is evaluated
    /// by that log.
    pub(super) fn has_log_of(&self, packs: &Packs) -> bool {
        let log = &self.visits().log;
        self.store
            .read_roster(|roster, _| packs.is_of(roster.log()) && !log.needs_exchange(roster))
    }

    /// Returns whether the packs have no value that the store misses. Only then may it replace
    /// them.
    fn has_values_of(&self, packs: &Packs) -> bool {
        !self.store.read(Replica::awaits_values) && self.next_to_search(packs).is_none()
    }

    /// Uploads a key pack, unless the mailbox has a current one.
    async fn rotate(&self, packs: &mut Packs) -> Result<(), SyncError> {
        let (log, seconds) = self
            .store
            .read_roster(|roster, now| (roster.log().clone(), roster.latest_seconds(now)));
        if !packs.is_of(&log) {
            return Err(SyncError::LogChanged);
        }
        let choose_key = |packs: &mut Packs| {
            packs.set_retirement(self.store.read(|replica| Retirement::of(&log, replica, seconds)));
            packs.choose_key(&log, seconds)
        };
        let mut has_key = choose_key(packs);
        // An invitation that was made offline could not delete them. With a full disk, they stay.
        if log.cutoffs().next().is_some() && (!has_key || packs.has_retired_packs()) {
            let _ = cleanup::delete_expired(&self.store).await;
            has_key = choose_key(packs);
        }
        if has_key {
            return Ok(());
        }
        let keys = self.store.read_roster(|roster, _| roster.keys().clone());
        let seed = self.random_bytes()?;
        let (mut rotation, mut yield_now) = (
            packs.rotate(PackId(self.random_bytes()?), &seed, &log, seconds),
            YieldNow::default(),
        );
        let (bytes, header) = loop {
            match rotation.step(&keys, &log) {
                Some(complete) => break complete,
                None => yield_now.wait().await,
            }
        };
        let listing = Listing {
            parent: None,
            key_pack: None,
            replaces: rotation.replaces.clone(),
            summary: NewSummary::of(&header),
        };
        self.put(rotation.id(), 0, &bytes, Some((listing, &header))).await?;
        packs.on_rotated(rotation, &mut self.visits().keyring);
        packs.choose_key(&log, seconds);
        Ok(())
    }

    /// Uploads a pack that takes the place of others, if one is waiting or due.
    pub(super) async fn merge(&self, packs: &Packs, is_busy: bool) -> Result<Option<Uploaded>, SyncError> {
        if let Some(uploaded) = self.resume(packs, true).await? {
            return Ok(Some(uploaded));
        } else if !self.has_values_of(packs) {
            return Ok(None);
        }
        let mut mode = Mode {
            is_merge: true,
            may_spool: true,
        };
        loop {
            let id = PackId(self.random_bytes()?);
            let Some(upload) = self
                .store
                .read(|replica| packs.plan_merge(id, replica.store(), is_busy))
            else {
                return Ok(None);
            };
            match self.upload(packs, upload, mode).await {
                Err(SyncError::Spool) if mode.may_spool => mode.may_spool = false,
                uploaded => return uploaded.map(Some),
            }
        }
    }

    async fn upload(&self, packs: &Packs, mut upload: Upload, mode: Mode) -> Result<Uploaded, SyncError> {
        let (mut recorder, losses) = self.store.read(|replica| {
            upload.count_lost_values(replica.store());
            (upload.record(replica), replica.store().loss_count())
        });
        // A pack without some values must not replace packs that were added after its plan, which
        // may have them. So it does not wait on the disk for a later visit.
        let may_spool = mode.may_spool && upload.lost_values == 0;
        let mut spool = FileWriter::new(self.files()).ok().filter(|_| may_spool);
        let step_bytes = self.store.read(|replica| replica.config().step_bytes());
        let has_new_losses = || self.store.read(|replica| replica.store().loss_count()) != losses;
        let mut yield_now = YieldNow::default();
        let mut length = 0;
        let recorded = loop {
            let step = |replica: &Replica, roster: &Roster, now| match packs.missing_values(replica) {
                // Nothing that was written after a removal is encrypted with an earlier key.
                _ if !packs.has_current_key(roster.log(), roster.latest_seconds(now)) => Err(SyncError::LogChanged),
                _ if mode.is_merge && replica.awaits_values() => Err(SyncError::Postponed),
                Some(_) if replica.is_fetching() => Err(SyncError::Postponed),
                Some(ValueState::Awaited) => Err(SyncError::ValuesAwaited),
                _ => {
                    upload.count_lost_values(replica.store());
                    Ok(recorder.step(replica.store(), &mut Budget::of(EVENTS_PER_STEP)))
                }
            };
            let recorded = self.store.read_with_roster(step)?;
            let missing = recorder.take_loads();
            if !missing.is_empty() {
                let loaded = self.store.load(missing).await.map_err(SyncError::Storage)?.into_iter();
                let values: Vec<_> = loaded.map(|(value_ref, value)| (value_ref.dot, value)).collect();
                let lost = values.iter().filter(|(_, value)| value.is_none()).cloned().collect();
                self.store.try_feed(Input::Loaded {
                    peer: None,
                    values: lost,
                })?;
                recorder.supply(values);
            }
            if recorder.buffered_bytes() >= step_bytes {
                let bytes = recorder.take();
                match &mut spool {
                    // The recording goes on only to find the other losses.
                    _ if has_new_losses() => {}
                    Some(spool) => spool.write(&bytes).await.map_err(|_| SyncError::Spool)?,
                    None => self.put(upload.id, length, &bytes, None).await?,
                }
                length += bytes.len() as u64;
            }
            match recorded {
                Some(recorded) => break recorded,
                None => yield_now.wait().await,
            }
        };
        if has_new_losses() || may_spool && upload.lost_values > 0 {
            return Err(SyncError::ValueLost);
        }
        self.wait_until_ungated().await?;
        let bytes = recorder.take();
        let Some(mut spool) = spool.filter(|_| length > 0) else {
            return self.finish(packs, upload, recorded, mode.is_merge, &bytes).await;
        };
        spool.write(&bytes).await.map_err(|_| SyncError::Spool)?;
        let file = spool.finish().await.map_err(|_| SyncError::Spool)?;
        let revocations = self.store.read_roster(|roster, now| {
            let (log, seconds) = (roster.log(), roster.latest_seconds(now));
            packs
                .has_current_key(log, seconds)
                .then(|| log.revocation_digest(seconds))
        });
        let spooled = Spooled::new(
            file,
            self.relay.peer_id(),
            mode.is_merge,
            &upload,
            recorded,
            revocations.ok_or(SyncError::LogChanged)?,
        );
        self.save_spooled(&spooled).await?;
        spool.keep();
        self.send_spooled(packs, &spooled, upload).await
    }

    /// Continues the upload of a pack that an earlier attempt has left on the disk.
    async fn resume(&self, packs: &Packs, is_merge: bool) -> Result<Option<Uploaded>, SyncError> {
        let Some(spooled) = self.spooled(is_merge) else {
            return Ok(None);
        };
        let resumed = self.store.read_with_roster(|replica, roster, now| {
            let revocations = roster.log().revocation_digest(roster.latest_seconds(now));
            packs.resume(&spooled, replica.vector(), revocations)
        });
        let Some(upload) = resumed else {
            return self.remove_spooled(&spooled).await.map(|()| None);
        };

        match self.send_spooled(packs, &spooled, upload).await {
            Err(SyncError::Spool) => Ok(None),
            uploaded => uploaded.map(Some),
        }
    }

    async fn send_spooled(&self, packs: &Packs, spooled: &Spooled, upload: Upload) -> Result<Uploaded, SyncError> {
        let sent = async {
            let (id, recorded) = (upload.id, &spooled.recorded);
            let mut offset = match self.prepare(packs, &upload, recorded, spooled.is_merge).await {
                Err(error) if error.is_full() => return Err(SyncError::NoRoomForPack(error.to_string())),
                stored => stored?,
            };
            let mut parts = Pipeline::default();
            loop {
                let end = (offset + 1).next_multiple_of(CHUNK_BYTES as u64).min(spooled.file.size);
                let bytes = end.saturating_sub(offset) as usize;
                if bytes > 0 && parts.has_room(&self.route.line, bytes, true) {
                    let send = async move {
                        let chunk = self
                            .read_spool(&spooled.file, (offset / CHUNK_BYTES as u64) as u32)
                            .await?;
                        self.put(id, offset, &chunk[chunk.len() - bytes..], None)
                            .await
                            .map(|()| Vec::new())
                    };
                    parts.push(bytes, Box::pin(send));
                    offset = end;
                } else if parts.next().await.transpose()?.is_none() {
                    break;
                }
            }
            self.finish(packs, upload, recorded.clone(), spooled.is_merge, &[])
                .await
        };
        let sent = sent.await;
        if !sent.as_ref().is_err_and(SyncError::is_resumable) {
            self.remove_spooled(spooled).await?;
        }
        sent
    }

    /// Uploads the last bytes of a pack, and has it listed.
    async fn finish(
        &self,
        packs: &Packs,
        mut upload: Upload,
        recorded: Recorded,
        is_merge: bool,
        mut bytes: &[u8],
    ) -> Result<Uploaded, SyncError> {
        let recorded_bytes = recorded.root.length;
        let mut offset = recorded_bytes - bytes.len() as u64;
        if self.visits().has_failed_upload[0] && bytes.len() > CHEAP_BYTES_MAX {
            self.prepare(packs, &upload, &recorded, is_merge).await?;
        }
        let (sealed, key_pack) = self.seal(packs, &mut upload, recorded, is_merge);
        // Members often add packs just after an invitation, and so keep those that its snapshot
        // was to replace. It is then listed beside them, and a short pack replaces them later.
        let must_stay = is_merge && packs.has_retired_packs() && recorded_bytes > CHEAP_BYTES_MAX as u64;
        if must_stay && !bytes.is_empty() {
            self.put(upload.id, offset, bytes, None).await?;
            offset = recorded_bytes;
            bytes = &[];
        }
        let put = async |upload: &Upload| {
            let listing = listing(upload, key_pack, &sealed.header);
            self.put(upload.id, offset, bytes, Some((listing, &sealed.header)))
                .await
        };
        match put(&upload).await {
            Err(error) if error.is_conflict() && must_stay => {
                upload.replaces.clear();
                put(&upload).await?;
            }
            listed => listed?,
        }
        Ok(Uploaded { upload, sealed })
    }

    /// Asks whether the relay would list a pack. Returns how many of its bytes are there.
    async fn prepare(
        &self,
        packs: &Packs,
        upload: &Upload,
        recorded: &Recorded,
        is_merge: bool,
    ) -> Result<u64, SyncError> {
        let mut upload = upload.clone();
        let (sealed, key_pack) = self.seal(packs, &mut upload, recorded.clone(), is_merge);
        let action = Action::Prepare {
            id: upload.id,
            length: recorded.root.length,
            listing: listing(&upload, key_pack, &sealed.header),
        };
        read_stored(&self.request(action, 0).await?)
    }

    /// Signs a pack for the latest list. Also returns its key pack.
    fn seal(&self, packs: &Packs, upload: &mut Upload, recorded: Recorded, is_merge: bool) -> (Sealed, Option<PackId>) {
        // Packs may have been added during a merge.
        let latest = self
            .visits()
            .packs
            .clone()
            .filter(|_| is_merge && upload.lost_values == 0);
        let latest = latest.as_deref().unwrap_or(packs);
        if is_merge {
            latest.update_replaced(upload, &recorded.vector);
        }
        let sealed = self
            .store
            .read_roster(|roster, _| upload.seal(recorded, roster.keys(), roster.log().store()));
        let key_pack = latest.key_pack_of(upload).or(packs.key_pack_of(upload));
        (sealed, key_pack)
    }

    /// Waits until the calls of other tabs whose writes may be in the pack are durable. After a
    /// crash, a tab repeats a call that was not stored. If the mailbox already had its write, the
    /// write would take effect twice.
    async fn wait_until_ungated(&self) -> Result<(), SyncError> {
        let gated = |replica: &Replica| replica.last_change().filter(|_| replica.is_output_gated());
        let Some(batch) = self.store.read(gated) else {
            return Ok(());
        };
        let is_ungated = |replica: &Replica| !replica.is_output_gated() || replica.has_persisted(batch);
        Ok(self.store.until_stored(is_ungated).await?)
    }

    /// Returns the request that uploads all missing events, if they fit one.
    pub(super) fn last_request(&self, packs: &Packs) -> Option<Vec<u8>> {
        [REPEATED_BYTES_MAX, 0].into_iter().find_map(|repeated_max| {
            let id = PackId(self.random_bytes().ok()?);
            let (upload, sealed, bytes) = self
                .store
                .read_with_roster(|replica, roster, now| record_last(packs, id, repeated_max, replica, roster, now))?;
            // A long header needs requests of its own.
            if sealed.header.len() > LAST_REQUEST_BYTES_MAX {
                return None;
            }
            let request = self.encode(Action::Put(Part {
                id: upload.id,
                offset: 0,
                listing: Some(listing(&upload, None, &sealed.header)),
                bytes: &bytes,
            }));
            let request = admission::with_token(self.store.settings().token.as_ref().map(Token::text), request);
            (request.len() <= LAST_REQUEST_BYTES_MAX).then_some(request)
        })
    }

    fn random_bytes<const N: usize>(&self) -> Result<[u8; N], SyncError> {
        self.store
            .environment()
            .random_bytes()
            .map_err(|_| SyncError::NoRandomness)
    }
}

fn record_last(
    packs: &Packs,
    id: PackId,
    repeated_max: u64,
    replica: &Replica,
    roster: &Roster,
    now: Timestamp,
) -> Option<(Upload, Sealed, Vec<u8>)> {
    let has_key = roster.is_writer() && packs.has_current_key(roster.log(), roster.latest_seconds(now));
    // Gated output has a write of another tab that is not durable, and must not be sent yet. That
    // tab is open, so a new leader will upload the missing events.
    if !has_key || replica.is_output_gated() || packs.missing_values(replica) == Some(ValueState::Awaited) {
        return None;
    }
    let mut upload = packs.plan_last(id, replica.vector(), repeated_max)?;
    upload.count_lost_values(replica.store());
    let mut recorder = upload.record(replica);
    let recorded = record_at_once(&mut recorder, replica)?;
    let sealed = upload.seal(recorded, roster.keys(), roster.log().store());
    Some((upload, sealed, recorder.take()))
}

/// Records a pack in one step. Returns `None` if it gets too long, or if a value is not in memory.
fn record_at_once(recorder: &mut Recorder, replica: &Replica) -> Option<Recorded> {
    loop {
        let recorded = recorder.step(replica.store(), &mut Budget::of(EVENTS_PER_STEP));
        if recorded.is_some() {
            return recorded;
        }
        if recorder.buffered_bytes() > LAST_REQUEST_BYTES_MAX || !recorder.take_loads().is_empty() {
            return None;
        }
    }
}

fn listing<'a>(upload: &Upload, key_pack: Option<PackId>, summary: &'a [u8]) -> Listing<'a> {
    Listing {
        parent: upload.parent,
        key_pack,
        replaces: upload.replaces.clone(),
        summary: NewSummary::of(summary),
    }
}
