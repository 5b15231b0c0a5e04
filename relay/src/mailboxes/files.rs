//! The files of one mailbox: a folder with the sealed bytes of each, which grow at their end.
//!
//! A file that members no longer name gets a suffix, and loses it when one names it again. Its time
//! of modification then tells when it is deleted.

use std::{
    collections::{HashMap, HashSet},
    fs::{self, File, OpenOptions},
    io::{self, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use gossipstore_relay_protocol::mailbox::FileId;

use super::{refusal::Refusal, sizes::size_on_disk};
use crate::folder;

/// How long a file stays after members have stopped naming it, if there is room.
pub(super) const GARBAGE_RETENTION: Duration = Duration::from_secs(24 * 60 * 60);

const GARBAGE_SUFFIX: &str = ".garbage";

/// Above this number of files, a request reads the folder once instead of asking for each file.
const LOOKUPS_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Files {
    folder: PathBuf,
}

/// A file in the folder.
struct Stored {
    id: FileId,
    is_garbage: bool,
    entry: fs::DirEntry,
}

impl Files {
    pub(super) fn of(mailbox: &Path) -> Self {
        Self {
            folder: mailbox.join("files"),
        }
    }

    /// Deletes the files that are garbage since `before`. Returns the room that the others take on
    /// the disk, in bytes.
    pub(super) fn collect_garbage(&self, before: SystemTime) -> io::Result<u64> {
        let mut size = 0;
        for file in self.all()? {
            let metadata = file.entry.metadata()?;
            if file.is_garbage && metadata.modified()? <= before {
                fs::remove_file(file.entry.path())?;
            } else {
                size += size_on_disk(metadata.len());
            }
        }
        Ok(size)
    }

    /// Keeps these files, and returns the length of each. With `is_complete`, all others become
    /// garbage.
    pub(super) fn name(&self, ids: &[FileId], is_complete: bool) -> io::Result<Vec<u64>> {
        if !is_complete && ids.len() <= LOOKUPS_MAX {
            return ids.iter().map(|id| self.keep(*id)).collect();
        }
        let named: HashSet<_> = ids.iter().collect();
        let mut lengths = HashMap::new();
        for file in self.all()? {
            if named.contains(&file.id) {
                lengths.insert(file.id, self.keep(file.id)?);
            } else if is_complete && !file.is_garbage {
                File::options()
                    .write(true)
                    .open(file.entry.path())?
                    .set_modified(SystemTime::now())?;
                fs::rename(file.entry.path(), self.path(file.id, true))?;
            }
        }
        Ok(ids.iter().map(|id| lengths.get(id).copied().unwrap_or(0)).collect())
    }

    /// Returns the length of each file, without changing anything. Garbage counts as missing.
    pub(super) fn lengths(&self, ids: &[FileId]) -> io::Result<Vec<u64>> {
        let stored: Option<HashSet<_>> = (ids.len() > LOOKUPS_MAX)
            .then(|| self.all())
            .transpose()?
            .map(|all| all.iter().map(|file| file.id).collect());
        let length = |id: &FileId| match stored.as_ref().is_none_or(|stored| stored.contains(id)) {
            true => self.length(*id),
            false => Ok(0),
        };
        ids.iter().map(length).collect()
    }

    /// Deletes all files.
    pub(super) fn erase(&self) -> io::Result<()> {
        found(fs::remove_dir_all(&self.folder)).map(drop)
    }

    /// Opens a file, if it has at least so many bytes.
    pub(super) fn open(&self, id: FileId, length: u64) -> io::Result<Option<File>> {
        for is_garbage in [false, true] {
            if let Some(file) = found(File::open(self.path(id, is_garbage)))? {
                return Ok((file.metadata()?.len() >= length).then_some(file));
            }
        }
        Ok(None)
    }

    /// Stores bytes durably. `admit` gets the room that they add, and may refuse them.
    pub(super) fn write(
        &self,
        id: FileId,
        offset: u64,
        bytes: &[u8],
        admit: impl FnOnce(u64) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let stored = self.keep(id)?;
        if offset > stored {
            return Err(Refusal::Gap { stored });
        } else if bytes.is_empty() {
            return Ok(());
        }
        admit(size_on_disk(stored.max(offset + bytes.len() as u64)) - size_on_disk(stored))?;
        let is_first = !self.folder.exists();
        folder::create(&self.folder)?;
        let mut file = OpenOptions::new()
            .create(true)
            .write(true)
            .truncate(false)
            .open(self.path(id, false))?;
        file.seek(SeekFrom::Start(offset))?;
        if let Err(error) = file.write_all(bytes).and_then(|()| file.sync_data()) {
            // The length tells members what is stored. The caller reports the first error.
            let _ = file.set_len(stored);
            return Err(error.into());
        }
        let new_folders = if is_first { 5 } else { usize::from(stored == 0) };
        Ok(self.folder.ancestors().take(new_folders).try_for_each(folder::sync)?)
    }

    /// Takes a file out of the garbage. Returns its length, or 0 if it is missing.
    fn keep(&self, id: FileId) -> io::Result<u64> {
        let path = self.path(id, false);
        if found(fs::rename(self.path(id, true), &path))?.is_some() {
            folder::sync(&self.folder)?;
        }
        self.length(id)
    }

    fn length(&self, id: FileId) -> io::Result<u64> {
        Ok(found(fs::metadata(self.path(id, false)))?.map_or(0, |metadata| metadata.len()))
    }

    fn all(&self) -> io::Result<Vec<Stored>> {
        let parse = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            let digits = name.strip_suffix(GARBAGE_SUFFIX).unwrap_or(&name);
            Some(Stored {
                id: FileId(u128::from_str_radix(digits, 16).ok()?.to_be_bytes()),
                is_garbage: digits != name,
                entry,
            })
        };
        let entries = found(fs::read_dir(&self.folder))?.into_iter().flatten();
        entries.filter_map(|entry| entry.map(parse).transpose()).collect()
    }

    fn path(&self, id: FileId, is_garbage: bool) -> PathBuf {
        let suffix = if is_garbage { GARBAGE_SUFFIX } else { "" };
        self.folder.join(format!("{:032x}{suffix}", u128::from_be_bytes(id.0)))
    }
}

/// Turns the error of a missing file into `None`.
fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDS: [FileId; 3] = [FileId([0; 16]), FileId([1; 16]), FileId([2; 16])];

    #[test]
    fn a_file_grows_without_gaps_and_is_read_only_where_it_is_whole() {
        let folder = tempfile::tempdir().unwrap();
        let files = Files::of(&folder.path().join("a/b/c"));
        let write = |offset, bytes| files.write(IDS[0], offset, bytes, |_| Ok(()));
        write(0, b"abc").unwrap();
        assert!(matches!(write(4, b"e"), Err(Refusal::Gap { stored: 3 })));
        write(2, b"cde").unwrap();
        let read = |length| {
            files
                .open(IDS[0], length)
                .unwrap()
                .map(|file| io::read_to_string(file).unwrap())
        };
        assert_eq!([read(5), read(6)], [Some("abcde".into()), None]);
        assert_eq!(files.name(&IDS, false).unwrap(), [5, 0, 0]);
    }

    #[test]
    fn a_file_that_is_no_longer_named_is_deleted_later_unless_it_is_named_again() {
        let folder = tempfile::tempdir().unwrap();
        let files = Files::of(&folder.path().join("a/b/c"));
        IDS.iter().for_each(|id| files.write(*id, 0, b"x", |_| Ok(())).unwrap());
        files.name(&IDS[..1], true).unwrap();
        assert_eq!(
            files.collect_garbage(SystemTime::now() - GARBAGE_RETENTION).unwrap(),
            3 * 4096
        );
        assert!(files.open(IDS[2], 1).unwrap().is_some());
        files.name(&IDS[1..2], false).unwrap();
        assert_eq!(files.collect_garbage(SystemTime::now()).unwrap(), 2 * 4096);
        assert_eq!(files.name(&IDS, false).unwrap(), [1, 1, 0]);
    }
}
