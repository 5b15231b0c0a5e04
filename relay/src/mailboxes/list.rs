//! Answers LIST: merges the membership logs, and shows the packs to members.

use std::{
    fs, io,
    path::Path,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use gossipstore_relay_protocol::{
    list::{ListHead, LogOffer},
    mailbox::ListDigest,
    members::{Log, LogError},
};

use super::{
    Shared, Visit, has_room,
    mailbox::Mailbox,
    refusal::Refusal,
    reply::Content,
    sizes::{BLOCK_BYTES, size_on_disk},
};
use crate::folder;

/// Interval at which the last visit of a mailbox is recorded, at most. So reading the list seldom
/// writes to the disk.
const VISIT_RECORD_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

impl Shared {
    pub(super) fn list(
        &self,
        visit: &Visit<'_>,
        mut mailbox: Mailbox,
        mut log: Arc<Log>,
        known: Option<ListDigest>,
        offer: Option<&LogOffer<'_>>,
    ) -> Result<Content, Refusal> {
        if let Some(offer) = offer.filter(|offer| !offer.operations.is_empty())
            && let Some(merged) = self.merge(visit, &log, offer.operations)?
        {
            log = Arc::new(merged);
            let start = Instant::now();
            self.store_log(visit, &mut mailbox, &log)?;
            self.merge_time
                .take(visit.source, start.elapsed().as_micros() as u64, start);
        }
        let is_member = visit.role(&log).is_some();
        if is_member {
            record_visit(mailbox.folder(), visit.now)?;
        }
        let operations = offer.map(|offer| log.encode(&offer.ids, is_member));
        let head = ListHead {
            is_unchanged: is_member && known == Some(mailbox.digest()),
            has_files: is_member && self.files_size(visit.name)? > 0,
            time: visit.seconds(),
            log: log.digest(is_member),
            denied_by: (!is_member).then_some(&self.peer),
            offer: operations.as_deref().map(|operations| LogOffer {
                ids: log.ids(is_member),
                operations,
            }),
        };
        let packs = if is_member && !head.is_unchanged {
            mailbox.packs()
        } else {
            &[]
        };
        Ok(Content::list(
            head.encode(),
            mailbox.folder().to_owned(),
            packs.to_vec(),
        ))
    }

    /// Returns the log with the offered operations, if they change it. Anybody may offer some, so
    /// the time for this is limited.
    fn merge(&self, visit: &Visit<'_>, log: &Log, offered: &[u8]) -> Result<Option<Log>, Refusal> {
        let start = Instant::now();
        if !self.merge_time.try_take(visit.source, 1, start) {
            return Err(Refusal::Busy);
        }
        let merged = log.merge_offer(&visit.request, &visit.signature, offered, visit.seconds());
        self.merge_time
            .take(visit.source, start.elapsed().as_micros() as u64, start);
        match merged {
            Err(LogError::Signature) => Err(Refusal::ForgedLog),
            // The member sees that its operations are missing, and may still read.
            Err(LogError::Full) => Ok(None),
            Ok(merged) => Ok(merged),
        }
    }

    fn store_log(&self, visit: &Visit<'_>, mailbox: &mut Mailbox, log: &Arc<Log>) -> Result<(), Refusal> {
        let length = (log.bytes() + blake3::OUT_LEN) as u64;
        let new = size_on_disk(length).saturating_sub(size_on_disk(mailbox.log_length));
        // The limit for all mailboxes must not keep a removal out.
        match mailbox.log_length {
            0 => self.admit(0, new + BLOCK_BYTES, visit.source)?,
            _ if new == 0 => {}
            _ if !has_room(&self.options.data, new)? => return Err(Refusal::RelayFull),
            _ => self.charge(new, visit.source)?,
        }
        self.logs.write(visit.name, mailbox.folder(), log)?;
        mailbox.log_length = length;
        self.sizes.set_packs(visit.name, mailbox.size(), &self.metrics);
        Ok(())
    }
}

/// Records a visit: the time at which the folder was modified. Each new pack changes it, too.
fn record_visit(path: &Path, now: SystemTime) -> io::Result<()> {
    let metadata = match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        metadata => metadata?,
    };
    if now.duration_since(metadata.modified()?).unwrap_or_default() >= VISIT_RECORD_INTERVAL {
        folder::touch(path)?;
    }
    Ok(())
}
