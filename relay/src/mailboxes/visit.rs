//! Executes one request on its mailbox.

use std::{ops::Range, sync::Arc, time::Instant};

use gossipstore_relay_protocol::{
    list::{ListHead, LogOffer},
    mailbox::{Action, FileId, FilesDigest, ListQuery, PackId, Part, Request, RequestSignature},
    members::{Log, LogError, Names, Operation, PublicKey, Role, UNANNOUNCED_BYTES_MAX, read_offer},
};

use super::{
    Mailboxes,
    blob::{self, BLOCK_BYTES, in_blocks},
    index::Damaged,
    logs::Logs,
    mailbox::Mailbox,
    quota::{Growth, Payer},
    refusal::Refusal,
    reply::Content,
};
use crate::token_bucket::Rate;

/// Microseconds of processor time for the membership logs that one address offers: 20 s at once,
/// then a tenth of a core. The longest log takes about a second.
pub(super) const MERGE_TIME: Rate = Rate {
    burst: 20_000_000,
    per_second: 100_000,
};

/// A request that is being answered.
pub(super) struct Visit<'a> {
    pub(super) mailboxes: &'a Mailboxes,
    pub(super) request: &'a Request<'a>,
    pub(super) signature: &'a RequestSignature,
    pub(super) payer: &'a Payer,
    /// The time in seconds since 1970.
    pub(super) now: u64,
}

/// Returns whether an action usually leaves its mailbox as it is.
pub(super) fn only_reads(action: &Action<'_>) -> bool {
    match action {
        Action::List(_, offer) => offer.as_ref().is_none_or(|offer| offer.operations.is_empty()),
        Action::Get { .. } | Action::Read { .. } | Action::Prepare { .. } | Action::Verify { .. } => true,
        Action::Files { all_of, .. } => all_of.is_none(),
        Action::Put(_) | Action::Write { .. } | Action::Notice(_) | Action::Erase(_) | Action::Recall => false,
    }
}

impl Visit<'_> {
    pub(super) fn execute(&self, mailbox: &mut Mailbox) -> Result<Content, Refusal> {
        if mailbox.index().is_taken_down {
            return Err(Refusal::TakenDown);
        }
        let (action, quota) = (&self.request.action, &self.mailboxes.quota);
        let stored = self.read_log(mailbox)?;
        let is_damaged = stored.is_err();
        // No member offers its log to a process that has it in the cache.
        if let Ok(log) = &stored
            && blob::has_damage(&mailbox.index().log)
        {
            self.mailboxes.logs.write(mailbox, log)?;
        }
        // An index of an earlier format lacks them.
        if let Ok(log) = &stored
            && !only_reads(action)
            && mailbox.index().admin_keys.is_empty()
        {
            mailbox.remember_writers(log);
        }
        // A damaged log admits nobody, and members offer theirs.
        let log = stored.unwrap_or_else(|_| Arc::new(Log::new(self.request.store)));
        // LIST may bring the signer's membership, so it checks the role after the merge.
        let role = (!matches!(action, Action::List(..)))
            .then(|| self.authenticate(mailbox, &log))
            .flatten();
        if let Some(required) = action.required_role().filter(|required| role < Some(*required)) {
            return Err(Refusal::NotAllowed(required));
        }
        // This relay may have skipped an operation that takes the signer's right.
        if log.needs_newer_version()
            && action.required_role() >= Some(Role::Writer)
            && !matches!(action, Action::Notice(_))
        {
            return Err(Refusal::NeedsNewerVersion);
        }
        match action {
            Action::List(query, offer) => self.list(mailbox, log, is_damaged, query, offer.as_ref()),
            Action::Files {
                all_of: Some(digest), ..
            }
            | Action::Erase(digest)
                if *digest != mailbox.index().digest() =>
            {
                Err(Refusal::Conflict("the packs have changed"))
            }
            Action::Files { ids, all_of } => {
                // The packs that are set aside may need files that the writer does not know.
                let stored = match role >= Some(Role::Writer) {
                    true => mailbox.name_files(ids, all_of.is_some() && mailbox.index().set_aside.is_empty())?,
                    false => mailbox.file_lengths(ids)?,
                };
                Ok(Content::numbers(
                    [mailbox.index().files_digest().0].into_iter().chain(stored),
                ))
            }
            Action::Read { id, offset, length } => {
                let range = *offset..offset.saturating_add(*length as u64);
                let mut file = mailbox.file(*id)?;
                // The operator may have restored a damaged object in the range.
                if blob::has_damage(&file) {
                    file = mailbox.verify_file(*id, range.clone())?;
                }
                Ok(match blob::has_all(&file, range.clone()) {
                    true => Content::range(&mailbox.blobs, &file, range),
                    false => Content::default(),
                })
            }
            Action::Verify { id, offset, length } => {
                let range = *offset..offset.saturating_add(*length as u64);
                mailbox.verify_pack(PackId(id.0), range.clone())?;
                mailbox.verify_file(*id, range)?;
                Ok(Content::default())
            }
            Action::Write {
                id,
                offset,
                total,
                bytes,
            } => Ok(Content::numbers([self.write_file(
                mailbox,
                *id,
                *offset..*total,
                bytes,
            )?])),
            Action::Get {
                id,
                offset,
                length: wanted,
            } => {
                let pack = mailbox.pack(*id).ok_or(Refusal::NoSuchPack)?;
                if pack.is_damaged() {
                    return Err(Refusal::Conflict("the pack is damaged"));
                }
                let data = &pack.data;
                let length = blob::length(data);
                let count = length.checked_sub(*offset).ok_or(Refusal::BeyondEnd { length })?;
                Ok(Content::range(
                    &mailbox.blobs,
                    data,
                    *offset..offset + count.min(*wanted as u64),
                ))
            }
            Action::Put(part) => {
                let part = self.permitted(mailbox, part.clone());
                let stored = mailbox.put(&part, |growth| quota.admit(growth, self.payer));
                mailbox.trim(self.mailboxes.options.mailbox_bytes, self.now);
                Ok(Content::numbers([stored?]))
            }
            Action::Prepare { id, length, listing } => {
                let last = Part {
                    id: *id,
                    offset: *length,
                    listing: Some(listing.clone()),
                    bytes: &[],
                };
                let last = self.permitted(mailbox, last);
                Ok(Content::numbers([
                    mailbox.prepare(&last, |growth| quota.check(growth, self.payer))?
                ]))
            }
            Action::Notice(writers) => {
                mailbox.give_notice(writers, &log);
                Ok(Content::default())
            }
            Action::Recall => {
                mailbox.recall();
                Ok(Content::default())
            }
            Action::Erase(_) => {
                mailbox.erase()?;
                Ok(Content::default())
            }
        }
    }

    /// Returns a part without the replacements that its signer may not make.
    ///
    /// An admin may have announced this writer's removal (PROTOCOL.md, "Notices"). Its new packs
    /// will then become void, so they must not replace the older packs, which can be the only copy
    /// of other members' events. The writer may not know of the notice yet, so its pack is still
    /// added.
    fn permitted<'a>(&self, mailbox: &Mailbox, mut part: Part<'a>) -> Part<'a> {
        if let Some(listing) = &mut part.listing
            && !mailbox.may_replace(self.request.signer, &listing.replaces)
        {
            listing.replaces.clear();
        }
        part
    }

    /// Verifies the signature, and returns the role of the signer. Records its subject.
    fn authenticate(&self, mailbox: &mut Mailbox, log: &Log) -> Option<Role> {
        let role = log.role_for(self.request, self.signature, self.now)?;
        mailbox.record_member(self.request.signer, self.payer.subject(), log);
        Some(role)
    }

    /// Stores `bytes` of a file. `rest` runs from their offset to the end of the whole file, and
    /// all of it must fit. If it does not, all garbage of the mailbox is deleted at once, and the
    /// write is tried again.
    fn write_file(&self, mailbox: &mut Mailbox, id: FileId, rest: Range<u64>, bytes: &[u8]) -> Result<u64, Refusal> {
        let size_before = mailbox.files_size();
        let admit = |size: u64, added: u64| {
            let needed = if added > 0 {
                added.max(rest.end.saturating_sub(rest.start))
            } else {
                0
            };
            let credit = size_before - size;
            self.check_room(size, needed, credit)?;
            self.mailboxes.quota.admit(
                Growth {
                    credit,
                    ..Growth::of(added)
                },
                self.payer,
            )
        };
        match mailbox.write_file(id, rest.start, bytes, admit) {
            Err(Refusal::FilesFull { .. } | Refusal::TooManyFiles { .. } | Refusal::SubjectFull { .. }) => {
                mailbox.collect_garbage(u64::MAX)?;
                mailbox.write_file(id, rest.start, bytes, admit)
            }
            result => result,
        }
    }

    /// Checks that files of `size` bytes may grow by `needed`, after a request has freed `credit`.
    fn check_room(&self, size: u64, needed: u64, credit: u64) -> Result<(), Refusal> {
        let max = self.mailboxes.options.files_bytes;
        if size.saturating_add(needed) > max {
            return Err(Refusal::FilesFull { max });
        }
        let growth = Growth {
            credit,
            ..Growth::of(needed)
        };
        self.mailboxes.quota.check(growth, self.payer)
    }

    /// Merges the membership logs, and shows the packs to members.
    fn list(
        &self,
        mailbox: &mut Mailbox,
        mut log: Arc<Log>,
        is_damaged: bool,
        query: &ListQuery,
        offer: Option<&LogOffer<'_>>,
    ) -> Result<Content, Refusal> {
        let offered = offer.map_or(&[][..], |offer| offer.operations);
        let lacks_room = !offered.is_empty() && !self.take_offer(mailbox, &mut log, is_damaged, offered)?;
        if lacks_room {
            self.mailboxes.metrics.refusals.count("log_full");
        }
        let is_member = self.authenticate(mailbox, &log).is_some();
        if is_member {
            mailbox.note_visit();
            mailbox.look_for_restored_packs(query.known.is_empty())?;
        }
        let (merge_time, source) = (&self.mailboxes.merge_time, self.payer.source);
        // Anybody can ask for a long log and have it withheld, so the copy is charged, too.
        if log.bytes() > UNANNOUNCED_BYTES_MAX && offer.is_some() && !merge_time.try_take(source, 1, Instant::now()) {
            return Err(Refusal::Busy);
        }
        let mut operations = offer.map(|offer| log.encode(&offer.ids, Names::visible_to(is_member)));
        // Copying takes about a microsecond for 1,000 bytes.
        merge_time.take(
            source,
            operations.as_ref().map_or(0, Vec::len) as u64 / 1_000,
            Instant::now(),
        );
        let withheld = operations
            .as_mut()
            .filter(|operations| query.refuses_long_log && operations.len() > UNANNOUNCED_BYTES_MAX);
        let withheld_bytes = withheld.map_or(0, |operations| std::mem::take(operations).len());
        let head = ListHead {
            files: if is_member {
                mailbox.index().files_digest()
            } else {
                FilesDigest::default()
            },
            tag: self
                .mailboxes
                .changes
                .tag(mailbox.blobs.name, mailbox.index(), is_member, self.now),
            under_notice: if is_member {
                mailbox.writers_under_notice()
            } else {
                Vec::new()
            },
            lacks_room,
            withheld_bytes,
            awaits_restore: is_member && mailbox.awaits_restore(),
            has_recallable: is_member && mailbox.has_recallable(),
            time: self.now,
            log: log.digest(Names::visible_to(is_member)),
            is_denied: !is_member,
            offer: operations.as_deref().map(|operations| LogOffer {
                ids: log.ids(Names::visible_to(is_member)),
                operations,
            }),
        };
        // A member that has left may not read packs. But its rekey must list the valid ones, so it
        // gets their headers.
        let asks_for_headers = query.is_for_rekey && query.included_bytes_max == 0;
        let packs = if is_member || asks_for_headers && log.is_by_leaver(self.request, self.signature, self.now) {
            mailbox.index().packs.clone()
        } else {
            Vec::new()
        };
        Ok(Content::list(
            head.encode(),
            mailbox.blobs.clone(),
            packs,
            query.clone(),
        ))
    }

    /// Merges and stores offered operations. Returns whether there was room for all. If not, the
    /// request is still answered, so that members can read.
    fn take_offer(
        &self,
        mailbox: &mut Mailbox,
        log: &mut Arc<Log>,
        is_damaged: bool,
        offered: &[u8],
    ) -> Result<bool, Refusal> {
        let mut offered = read_offer(offered).map_err(Refusal::MalformedLog)?;
        for is_complete in [true, false] {
            let Some(merged) = self.merge(log, &offered)?.map(Arc::new) else {
                return Ok(is_complete);
            };
            if is_damaged && !self.may_replace_lost_log(mailbox, &merged) {
                return Err(Refusal::Damaged);
            }
            match self.admit_log(mailbox, log, &merged) {
                Ok(()) => {
                    if merged.has_locked_out(log) {
                        // They hold only hints, which a thief may have written.
                        mailbox.erase()?;
                    }
                    self.mailboxes.logs.write(mailbox, &merged)?;
                    mailbox.end_notices(log, &merged);
                    *log = merged;
                    return Ok(is_complete);
                }
                // The offer may contain a removal together with joins and names that exceed the
                // quota. The removal must still be stored, so the second round tries only the
                // decisions: policies, rekeys, handovers and leaves.
                Err(Refusal::SubjectFull { .. } | Refusal::RelayFull | Refusal::LowDisk) if log.bytes() > 0 => {
                    offered.retain(|operation| merged.is_decision(operation));
                }
                Err(refusal) => return Err(refusal),
            }
        }
        Ok(false)
    }

    fn may_replace_lost_log(&self, mailbox: &mut Mailbox, log: &Log) -> bool {
        let is_signed = log.role_for(self.request, self.signature, self.now) >= Some(Role::Writer);
        is_signed && mailbox.trusts_log_of(self.request.signer, log)
            || Logs::is_named(mailbox, log)
            || mailbox.gives_up_log(self.mailboxes.clock.at(self.now).earliest)
    }

    /// Returns the log of a mailbox. Anybody can ask for long logs that are not cached, so loading
    /// counts against the same time as merging.
    fn read_log(&self, mailbox: &Mailbox) -> Result<Result<Arc<Log>, Damaged>, Refusal> {
        let Mailboxes { logs, merge_time, .. } = self.mailboxes;
        let needs_loading = logs.needs_loading(mailbox);
        let now = Instant::now();
        if needs_loading && !merge_time.try_take(self.payer.source, 1, now) {
            return Err(Refusal::Busy);
        }
        let log = logs.read(mailbox, self.request.store)?;
        if needs_loading {
            // The clock would also count the wait for the storage. Evaluating takes about a
            // microsecond for 100 bytes.
            merge_time.take(self.payer.source, blob::length(&mailbox.index().log) / 100, now);
        }
        Ok(log)
    }

    /// Returns the log with the offered operations, if they change it. Anybody may offer some, so
    /// the time for this is limited.
    fn merge(&self, log: &Log, offered: &[Arc<Operation>]) -> Result<Option<Log>, Refusal> {
        let (merge_time, source, start) = (&self.mailboxes.merge_time, self.payer.source, Instant::now());
        if !merge_time.try_take(source, 1, start) {
            return Err(Refusal::Busy);
        }
        let merged = log.merge_as_witness(
            offered,
            &self.mailboxes.key,
            Some(PublicKey(self.request.access.0)),
            self.now,
        );
        // A changed log is written as a whole, which takes about a microsecond for 100 bytes.
        let written = merged.iter().flatten().map(|log| log.bytes() as u64 / 100).sum::<u64>();
        merge_time.take(source, start.elapsed().as_micros() as u64 + written, start);
        match merged {
            Err(LogError::Signature | LogError::Malformed) => Err(Refusal::ForgedLog),
            // The member finds the conflict in the answer, and reports it.
            Err(LogError::OwnerConflict) => Ok(None),
            Ok(merged) => Ok(merged),
        }
    }

    fn admit_log(&self, mailbox: &Mailbox, before: &Log, log: &Log) -> Result<(), Refusal> {
        let quota = &self.mailboxes.quota;
        let stored = blob::length(&mailbox.index().log);
        let added = in_blocks(log.bytes() as u64).saturating_sub(in_blocks(stored));
        match stored {
            0 => quota.admit(Growth::of(added + BLOCK_BYTES), self.payer),
            _ if added == 0 => Ok(()),
            _ if log.has_revoked(before) => quota.admit_revocation(added, self.payer),
            _ => quota.admit(Growth::of(added), self.payer),
        }
    }
}
