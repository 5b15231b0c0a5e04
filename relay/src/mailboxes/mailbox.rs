//! One mailbox: a folder with a file for each pack, and one for each unfinished upload.
//!
//! The folder is the only state, and each request reads it anew. A new pack appears under its final
//! name only when all its bytes are on the disk, and the packs that it replaces disappear after
//! that. So the folder is valid whenever the relay is killed.

use std::{
    collections::HashSet,
    fs::{self, File, FileTimes, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use gossipstore_relay_protocol::mailbox::{ListDigest, Listing, Locator, PACKS_MAX, PackId, Part};

use super::{
    files::Files,
    logs::LOG_FILE,
    pack::{self, Pack, PackFile},
    refusal::Refusal,
    sizes::{BLOCK_BYTES, size_on_disk},
};
use crate::folder;

/// Time for which a replaced pack can still be read, by members that have just read the list.
const REPLACED_RETENTION: Duration = Duration::from_secs(10 * 60);

/// Time after which an upload without new parts is deleted. Until then, a member's next visit
/// resumes it.
const UPLOAD_RETENTION: Duration = Duration::from_secs(24 * 60 * 60);

/// Maximum number of unfinished uploads. The oldest one makes room for a new one. Members upload
/// one pack at a time, and most packs in a single request.
const UPLOADS_MAX: usize = 16;

/// Ends the name of a file that contains the first parts of a pack.
const UPLOAD_SUFFIX: &str = ".upload";

/// The file with the name of the store in the cluster.
const LOCATOR_FILE: &str = "locator";

/// A new locator counts as so many bytes of its address's quota: about 2,000 stores a day. It takes
/// memory at several relays.
const LOCATOR_COST: u64 = 1024 * 1024;

/// The content of a mailbox's folder.
#[derive(Debug)]
pub(super) struct Mailbox {
    folder: PathBuf,
    /// The listed packs, oldest first.
    packs: Vec<Pack>,
    /// The replaced packs that can still be read, oldest first.
    replaced: Vec<Pack>,
    /// The unfinished uploads, the one with the latest part last.
    uploads: Vec<Upload>,
    locator: Option<Locator>,
    /// The length of the membership log in bytes, or 0.
    pub(super) log_length: u64,
}

#[derive(Debug)]
struct Upload {
    id: PackId,
    length: u64,
    modified: SystemTime,
}

impl Mailbox {
    /// Reads a folder. A missing folder is an empty mailbox. Deletes files that nobody needs any
    /// more.
    pub(super) fn open(folder: PathBuf, now: SystemTime) -> io::Result<Self> {
        let mut mailbox = Self {
            folder,
            packs: Vec::new(),
            replaced: Vec::new(),
            uploads: Vec::new(),
            locator: None,
            log_length: 0,
        };
        let files = match fs::read_dir(&mailbox.folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(mailbox),
            files => files?,
        };
        for file in files {
            let file = file?;
            let metadata = file.metadata()?;
            let modified = metadata.modified()?;
            let age = now.duration_since(modified).unwrap_or_default();
            let name = file.file_name();
            let name = name.to_str().unwrap_or_default();
            if let Some(pack) = Pack::from_file(name, metadata.len(), modified) {
                match pack.is_replaced {
                    false => mailbox.packs.push(pack),
                    true if age < REPLACED_RETENTION => mailbox.replaced.push(pack),
                    true => fs::remove_file(file.path())?,
                }
            } else if name == LOG_FILE {
                mailbox.log_length = metadata.len();
            } else if name == LOCATOR_FILE {
                mailbox.locator = fs::read(file.path())?.try_into().ok().map(Locator);
            } else if name.ends_with(UPLOAD_SUFFIX) {
                match upload_id(name) {
                    Some(id) if age < UPLOAD_RETENTION => mailbox.uploads.push(Upload {
                        id,
                        length: metadata.len(),
                        modified,
                    }),
                    _ => fs::remove_file(file.path())?,
                }
            }
        }
        mailbox.packs.sort_by_key(|pack| pack.position);
        mailbox.replaced.sort_by_key(|pack| pack.position);
        mailbox.uploads.sort_by_key(|upload| upload.modified);
        Ok(mailbox)
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the name of the store in the cluster, if a member has sent it.
    pub(super) fn locator(&self) -> Option<Locator> {
        self.locator
    }

    /// Stores the name of the store in the cluster. `admit` is the same as for [`Self::put`].
    pub(super) fn set_locator(
        &mut self,
        locator: Locator,
        admit: impl FnOnce(u64, u64) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        if self.locator != Some(locator) {
            admit(BLOCK_BYTES, LOCATOR_COST)?;
            folder::create(&self.folder)?;
            fs::write(self.folder.join(LOCATOR_FILE), locator.0)?;
            self.locator = Some(locator);
        }
        Ok(())
    }

    /// Returns the listed packs, oldest first.
    pub(super) fn packs(&self) -> &[Pack] {
        &self.packs
    }

    pub(super) fn digest(&self) -> ListDigest {
        self.packs.iter().map(|pack| pack.id).collect()
    }

    /// Returns the room that the mailbox takes on the disk without its files, in bytes.
    pub(super) fn size(&self) -> u64 {
        let packs = self.packs.iter().chain(&self.replaced).map(|pack| pack.length);
        let uploads = self.uploads.iter().map(|upload| upload.length);
        match packs
            .chain(uploads)
            .chain([self.log_length])
            .chain(self.locator.map(|_| BLOCK_BYTES))
            .map(size_on_disk)
            .sum()
        {
            0_u64 => 0,
            files => files + BLOCK_BYTES,
        }
    }

    /// Opens a pack that is listed, or was until a few minutes ago.
    pub(super) fn read(&self, id: PackId) -> Result<PackFile, Refusal> {
        let pack = self.find(id).ok_or(Refusal::NoSuchPack)?;
        Ok(pack.open(&self.folder)?)
    }

    /// Stores a part of a pack, and lists the pack with its last part. `admit` gets the size of the
    /// mailbox with the part, and the number of new bytes, and may refuse them. Returns how many
    /// bytes of the pack are stored.
    pub(super) fn put(
        &mut self,
        part: &Part<'_>,
        admit: impl FnOnce(u64, u64) -> Result<(), Refusal>,
    ) -> Result<u64, Refusal> {
        if let Some(pack) = self.find(part.id) {
            // The client repeats a request whose answer was lost.
            return Ok(pack.open(&self.folder)?.length);
        }
        let stored = self.upload(part.id).map_or(0, |upload| upload.length);
        let end = part.offset.saturating_add(part.bytes.len() as u64);
        let replaced = match &part.listing {
            Some(listing) => self.check(listing)?,
            None if end <= stored => return Ok(stored),
            None => HashSet::new(),
        };
        let new = match part.bytes {
            _ if end == stored => &[],
            bytes if part.offset == stored => bytes,
            _ => return Err(Refusal::Gap { stored }),
        };
        let length = match &part.listing {
            Some(listing) => pack::file_length(end, listing.summary.len()),
            None => end,
        };
        let folder_bytes = if self.size() == 0 { BLOCK_BYTES } else { 0 };
        let added = size_on_disk(length) - size_on_disk(stored) + folder_bytes;
        // Uploads and listed packs are limited separately, so that a full mailbox can be merged.
        let others: u64 = if part.listing.is_some() {
            self.packs
                .iter()
                .filter(|pack| !replaced.contains(&pack.id))
                .map(|pack| size_on_disk(pack.length))
                .sum()
        } else {
            self.uploads
                .iter()
                .filter(|upload| upload.id != part.id)
                .map(|upload| size_on_disk(upload.length))
                .sum()
        };
        // A full mailbox still takes a new key pack, which is longer by what the log has grown.
        let may_be_keys = part.listing.as_ref().is_some_and(|listing| listing.parent.is_none()) && !replaced.is_empty();
        let allowance = if may_be_keys {
            2 * size_on_disk(self.log_length)
        } else {
            0
        };
        if let Err(refusal) = admit((others + size_on_disk(length)).saturating_sub(allowance), added) {
            // The rest would be refused, too.
            if let Some(index) = self.uploads.iter().position(|upload| upload.id == part.id) {
                self.remove_upload(index)?;
            }
            return Err(refusal);
        }
        self.append(part, new, length)?;
        self.replace(&replaced);
        Ok(end)
    }

    /// Deletes the oldest replaced packs, if they are too many or take more than `bytes_max`. A
    /// member that still wants one reads the list again.
    pub(super) fn trim_replaced(&mut self, bytes_max: u64) {
        let mut bytes = 0;
        let kept = self.replaced.iter().rev().take(PACKS_MAX).take_while(|pack| {
            bytes += size_on_disk(pack.length);
            bytes <= bytes_max
        });
        let surplus = self.replaced.len() - kept.count();
        for pack in self.replaced.drain(..surplus) {
            // If this fails, the file is deleted when it is old enough.
            let _ = fs::remove_file(self.folder.join(pack.file_name()));
        }
    }

    /// Deletes the packs and the files. The log stays, or a removed member could bring back an
    /// older one.
    pub(super) fn erase(&mut self) -> io::Result<()> {
        // The newest go first, so that the parent of a listed pack is always listed.
        while let Some(pack) = self.packs.pop().or_else(|| self.replaced.pop()) {
            fs::remove_file(self.folder.join(pack.file_name()))?;
        }
        while !self.uploads.is_empty() {
            self.remove_upload(0)?;
        }
        Files::of(&self.folder).erase()?;
        folder::sync(&self.folder)
    }

    /// Deletes the mailbox. Renames the folder first, so that a part of the packs never looks like
    /// the whole mailbox.
    pub(super) fn delete(self) -> io::Result<()> {
        let erased = self.folder.with_extension(ERASED_EXTENSION);
        match fs::rename(&self.folder, &erased) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            renamed => renamed?,
        }
        erased.parent().map_or(Ok(()), folder::sync)?;
        fs::remove_dir_all(erased)
    }

    fn find(&self, id: PackId) -> Option<&Pack> {
        self.packs.iter().chain(&self.replaced).find(|pack| pack.id == id)
    }

    fn upload(&self, id: PackId) -> Option<&Upload> {
        self.uploads.iter().find(|upload| upload.id == id)
    }

    /// Checks the rules for a new pack. They guarantee that the parent of each listed pack is
    /// listed, too. Returns the listed packs that the new one replaces.
    fn check(&self, listing: &Listing<'_>) -> Result<HashSet<PackId>, Refusal> {
        let is_listed = |id: &PackId| self.packs.iter().any(|pack| pack.id == *id);
        let replaced = listing.replaces.iter().copied().filter(is_listed);
        let replaced = replaced.collect::<HashSet<_>>();
        let mut remaining = self.packs.iter().filter(|pack| !replaced.contains(&pack.id));
        if listing.parent.is_some_and(|parent| !is_listed(&parent)) {
            return Err(Refusal::Conflict("the new pack's parent is not listed"));
        }
        if listing.parent.is_some_and(|parent| replaced.contains(&parent)) {
            return Err(Refusal::Conflict("the new pack replaces its own parent"));
        }
        if remaining.any(|pack| pack.parent.is_some_and(|parent| replaced.contains(&parent))) {
            return Err(Refusal::Conflict("another pack builds on a replaced one"));
        }
        if self.packs.len() - replaced.len() >= PACKS_MAX {
            return Err(Refusal::TooManyPacks);
        }
        Ok(replaced)
    }

    /// Appends bytes to the upload of a pack. If it is the last part, lists the pack: afterwards it
    /// is on the disk. If anything fails, deletes the upload, whose end may be damaged.
    fn append(&mut self, part: &Part<'_>, new: &[u8], length: u64) -> io::Result<()> {
        let upload = self.folder.join(upload_name(part.id));
        let last = self.packs.iter().chain(&self.replaced).map(|pack| pack.position).max();
        let pack = part.listing.as_ref().map(|listing| Pack {
            position: last.map_or(0, |last| last + 1),
            id: part.id,
            parent: listing.parent,
            is_replaced: false,
            length,
            modified: SystemTime::now(),
        });
        let path = pack.as_ref().map(|pack| self.folder.join(pack.file_name()));
        let written = (|| {
            self.make_room_for(part.id)?;
            folder::create(&self.folder)?;
            let mut file = OpenOptions::new().create(true).append(true).open(&upload)?;
            file.write_all(new)?;
            if let (Some(listing), Some(path)) = (&part.listing, &path) {
                pack::finish(&mut file, listing.summary)?;
                file.sync_all()?;
                fs::rename(&upload, path)?;
                self.sync()?;
            } else {
                // The length must not count bytes that a crash of the machine can lose.
                file.sync_data()?;
            }
            Ok(())
        })();
        if written.is_err() {
            // Only one of them exists. The caller reports the first error.
            let _ = fs::remove_file(&upload);
            let _ = path.map(fs::remove_file);
            return written;
        }
        self.uploads.retain(|upload| upload.id != part.id);
        match pack {
            Some(pack) => self.packs.push(pack),
            None => self.uploads.push(Upload {
                id: part.id,
                length,
                modified: SystemTime::now(),
            }),
        }
        Ok(())
    }

    /// Deletes the oldest upload if there are too many.
    fn make_room_for(&mut self, id: PackId) -> io::Result<()> {
        if self.upload(id).is_none() && self.uploads.len() >= UPLOADS_MAX {
            self.remove_upload(0)?;
        }
        Ok(())
    }

    fn remove_upload(&mut self, index: usize) -> io::Result<()> {
        fs::remove_file(self.folder.join(upload_name(self.uploads.remove(index).id)))
    }

    /// Makes a new file survive a crash of the machine. Its folder may be new as well, and so may
    /// be the folders above.
    fn sync(&self) -> io::Result<()> {
        let folders = if self.packs.is_empty() { 4 } else { 1 };
        self.folder.ancestors().take(folders).try_for_each(folder::sync)
    }

    /// Takes packs off the list. The newest go first, so that the parent of a listed pack is always
    /// listed. The new pack is stored already: if this fails, the list has some superfluous packs,
    /// and the next merge replaces them.
    fn replace(&mut self, ids: &HashSet<PackId>) {
        let replaced = self.packs.extract_if(.., |pack| ids.contains(&pack.id));
        let replaced = replaced.collect::<Vec<_>>();
        for pack in replaced.into_iter().rev() {
            let before = self.folder.join(pack.file_name());
            let pack = Pack {
                is_replaced: true,
                modified: SystemTime::now(),
                ..pack
            };
            let now = FileTimes::new().set_modified(pack.modified);
            let renamed = File::options()
                .write(true)
                .open(&before)
                .and_then(|file| file.set_times(now))
                .and_then(|()| fs::rename(before, self.folder.join(pack.file_name())));
            if let Err(error) = renamed {
                tracing::warn!(%error, "cannot take a replaced pack off the list");
                return;
            }
            self.replaced.push(pack);
        }
        self.replaced.sort_by_key(|pack| pack.position);
    }
}

/// Extension of the folder of a mailbox that is being deleted.
pub(super) const ERASED_EXTENSION: &str = "erased";

fn upload_name(id: PackId) -> String {
    format!("{id}{UPLOAD_SUFFIX}")
}

/// Reverses [`upload_name`].
fn upload_id(name: &str) -> Option<PackId> {
    let id = u128::from_str_radix(name.get(..32)?, 16).ok()?;
    let id = PackId(id.to_be_bytes());
    (upload_name(id) == name).then_some(id)
}
