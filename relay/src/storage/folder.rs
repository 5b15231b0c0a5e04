//! Mailboxes in a folder of this machine: a folder for each, with a file for each object.

use std::{
    collections::HashSet,
    fs::{self, File, TryLockError},
    io::{self, Read, Seek as _, SeekFrom, Write as _},
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
};

use super::{Catalog, EMPTY_INDEX_BYTES_MAX, Found, Listing, Name, ObjectId, Objects, Room, Summary, Version, is_full};
use crate::folder;

/// The name of the index beside the objects of its mailbox.
const INDEX: &str = "index";

/// The name of the relay's record, beside the outer folders.
const RECORD: &str = "relay";

/// An object costs two syncs and a block of the disk, so most packs stay in the index.
const INLINE_BYTES_MAX: usize = 128 * 1024;

/// An index is written under this name first, so that a crash leaves the old one.
const NEW_INDEX: &str = "index.new";
const NEW_RECORD: &str = "relay.new";

/// The part of the disk that stays free for other programs, and the most that this can be.
const FREE_SPACE_DIVISOR: u64 = 10;
const FREE_BYTES_MAX: u64 = 1024 * 1024 * 1024;
#[cfg(unix)]
const FREE_INODES_MAX: u64 = 100_000;

/// The folder of all mailboxes. A lock keeps other relays out, so an index needs no versions.
#[derive(Debug)]
pub(crate) struct Folder {
    root: PathBuf,
    lock: File,
    /// The mailboxes whose new index may be visible, but is not durable yet.
    unsynced: Mutex<HashSet<Name>>,
    synced: Condvar,
}

impl Folder {
    /// Opens the mailboxes in the data folder of a relay.
    pub(crate) fn open(data: &Path) -> io::Result<Self> {
        let root = data.join("mailboxes");
        folder::create(&root)?;
        let lock = File::options()
            .create(true)
            .write(true)
            .truncate(false)
            .open(root.join("lock"))?;
        // Some file systems do not support locks. The relay starts nevertheless.
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                "another relay uses this folder",
            ));
        }
        Ok(Self {
            root,
            lock,
            unsynced: Mutex::default(),
            synced: Condvar::new(),
        })
    }

    /// Like [`Self::open`], but creates nothing.
    pub(crate) fn open_existing(data: &Path) -> io::Result<Self> {
        match data.join("mailboxes").is_dir() {
            true => Self::open(data),
            false => Err(io::Error::other("there is no folder `mailboxes`; check --data")),
        }
    }

    fn unsynced(&self) -> MutexGuard<'_, HashSet<Name>> {
        self.unsynced.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn path(&self, name: Name) -> PathBuf {
        let [outer, inner] = name.segments();
        self.root.join(outer).join(inner)
    }

    /// Writes a file of a mailbox, and syncs its contents. Returns the mailbox's folder. The caller
    /// must sync that folder too, or a crash of the machine can lose the file's directory entry.
    fn write(&self, name: Name, file: &str, bytes: &[u8]) -> io::Result<PathBuf> {
        let mailbox = self.path(name);
        // The directory entries of the mailbox's folder and of its parents must be durable, too.
        // That the folder exists does not prove it: the relay may have been killed before the sync.
        // An index does, because it is written only after this step.
        if !mailbox.join(INDEX).exists() {
            folder::create(&mailbox)?;
            mailbox.ancestors().skip(1).take(3).try_for_each(folder::sync)?;
        }
        write_file(&mailbox.join(file), bytes).map(|()| mailbox)
    }
}

impl Objects for Folder {
    fn read_index(&self, name: Name) -> io::Result<Option<(Vec<u8>, Version)>> {
        let bytes = found(fs::read(self.path(name).join(INDEX)))?;
        // A device takes an answer for a confirmation, so it must not show a state that a crash of
        // the machine could still undo.
        drop(self.synced.wait_while(self.unsynced(), |names| names.contains(&name)));
        Ok(bytes.map(|bytes| (bytes, Version(0))))
    }

    fn swap_index(&self, name: Name, _: Option<&Version>, bytes: Vec<u8>, _: &Summary) -> io::Result<Version> {
        let bytes = bytes.repeat(2);
        let mailbox = match self.write(name, NEW_INDEX, &bytes) {
            // A deletion has to work on a full disk. Its empty index fits the block of the old one.
            // A crash can damage only a mailbox that was to be deleted.
            Err(error) if is_full(&error) && bytes.len() as u64 <= EMPTY_INDEX_BYTES_MAX => {
                let mut index = File::options()
                    .write(true)
                    .open(self.path(name).join(INDEX))
                    .or(Err(error))?;
                index.write_all(&bytes)?;
                index.set_len(bytes.len() as u64)?;
                return index.sync_all().map(|()| Version(0));
            }
            written => written?,
        };
        self.unsynced().insert(name);
        let swapped = fs::rename(mailbox.join(NEW_INDEX), mailbox.join(INDEX)).and_then(|()| folder::sync(&mailbox));
        self.unsynced().remove(&name);
        self.synced.notify_all();
        swapped.map(|()| Version(0))
    }

    fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()> {
        folder::sync(&self.write(name, &id.to_string(), &bytes)?)
    }

    fn open(&self, name: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>> {
        let Some(mut file) = found(File::open(self.path(name).join(id.to_string())))? else {
            return Ok(None);
        };
        file.seek(SeekFrom::Start(range.start))?;
        Ok(Some(Box::new(file.take(range.end - range.start))))
    }

    fn delete(&self, name: Name, ids: &[ObjectId]) -> io::Result<()> {
        let mailbox = self.path(name);
        ids.iter()
            .try_for_each(|id| found(fs::remove_file(mailbox.join(id.to_string()))).map(drop))
    }

    fn objects(&self, name: Name) -> io::Result<Vec<ObjectId>> {
        let files = names_in(&self.path(name))?;
        Ok(files.iter().filter_map(|file| ObjectId::parse(file)).collect())
    }

    fn retire(&self, name: Name, _: &Version) -> io::Result<()> {
        found(fs::remove_dir_all(self.path(name))).map(drop)
    }

    fn read_record(&self) -> io::Result<Option<Vec<u8>>> {
        found(fs::read(self.root.join(RECORD)))
    }

    fn write_record(&self, bytes: Vec<u8>) -> io::Result<()> {
        folder::create(&self.root)?;
        write_file(&self.root.join(NEW_RECORD), &bytes)?;
        fs::rename(self.root.join(NEW_RECORD), self.root.join(RECORD))?;
        folder::sync(&self.root)
    }

    fn room(&self) -> io::Result<Option<Room>> {
        let disk = fs4::statvfs(&self.root)?;
        let reserve = (disk.total_space() / FREE_SPACE_DIVISOR).min(FREE_BYTES_MAX);
        let available = has_inodes(&self.root)?.then(|| disk.available_space());
        Ok(Some(Room::new(available, reserve, disk.total_space())))
    }

    fn inline_bytes_max(&self) -> usize {
        INLINE_BYTES_MAX
    }

    fn catalog(self: Arc<Self>) -> Catalog {
        Catalog::Listing(self)
    }

    fn close(&self) {
        // If this fails, the lock ends with the process.
        let _ = self.lock.unlock();
    }
}

impl Listing for Folder {
    fn first_bytes(&self) -> io::Result<Vec<u8>> {
        let folders = names_in(&self.root)?;
        Ok(folders.iter().filter_map(|outer| parse_first_byte(outer)).collect())
    }

    fn list(&self, first_byte: u8) -> io::Result<Vec<Found>> {
        let outer = names_in(&self.root.join(format!("{first_byte:02x}")))?;
        let names = outer.iter().filter_map(|inner| Name::parse(first_byte, inner));
        Ok(names.map(|name| (name, self.objects(name))).collect())
    }
}

/// Returns the byte that an outer folder stands for.
fn parse_first_byte(outer: &str) -> Option<u8> {
    let byte = u8::from_str_radix(outer, 16).ok()?;
    (format!("{byte:02x}") == outer).then_some(byte)
}

/// Writes a file, and syncs its contents.
fn write_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let written = File::create(path).and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()));
    if written.is_err() {
        // A full disk gets the room back. The caller reports the first error.
        let _ = fs::remove_file(path);
    }
    written
}

fn names_in(folder: &Path) -> io::Result<Vec<String>> {
    let entries = found(fs::read_dir(folder))?.into_iter().flatten();
    entries
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .collect()
}

/// Turns the error of a missing file into `None`.
fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Returns whether enough inodes stay free. Tiny mailboxes use them up before the bytes.
#[cfg(unix)]
fn has_inodes(folder: &Path) -> io::Result<bool> {
    let disk = rustix::fs::statvfs(folder)?;
    Ok(disk.f_favail >= reserved_inodes(disk.f_files))
}

/// Returns how many inodes stay free. File systems without a fixed number of them report 0.
#[cfg(unix)]
fn reserved_inodes(total: u64) -> u64 {
    (total / FREE_SPACE_DIVISOR).min(FREE_INODES_MAX)
}

#[cfg(not(unix))]
fn has_inodes(_: &Path) -> io::Result<bool> {
    Ok(true)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_tenth_of_the_inodes_stays_free_up_to_a_limit() {
        assert_eq!([0, 65_536, 1 << 30].map(reserved_inodes), [0, 6_553, 100_000]);
    }
}
