//! The file of a pack.
//!
//! ```text
//! name     = position (16 digits), "-", id (32 digits), "-",
//!            parent's id (32 digits; zeros: none), [".replaced"]
//! content  = the pack, its summary, length of the summary (4 bytes), "gsm1"
//! ```
//!
//! All digits are hexadecimal, and the length is big endian.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::Path,
    time::SystemTime,
};

use gossipstore_relay_protocol::mailbox::{PackId, SUMMARY_BYTES_MAX};

/// Ends each file, and names the version of the format.
const MAGIC: &[u8; 4] = b"gsm1";

/// Length of the summary's length and of [`MAGIC`], in bytes.
const FOOTER_BYTES: usize = 8;

/// Ends the name of a file whose pack has been replaced by another.
const REPLACED_SUFFIX: &str = ".replaced";

/// A file with a complete pack.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Pack {
    /// Orders the packs of a mailbox.
    pub(super) position: u64,
    pub(super) id: PackId,
    /// `None` for a snapshot.
    pub(super) parent: Option<PackId>,
    /// Whether another pack has replaced this one. It is not listed any more.
    pub(super) is_replaced: bool,
    /// Length of the file in bytes.
    pub(super) length: u64,
    /// The time at which the pack was stored or replaced.
    pub(super) modified: SystemTime,
}

/// The open file of a pack.
#[derive(Debug)]
pub(super) struct PackFile {
    pub(super) file: File,
    /// Length of the pack in bytes, without the summary.
    pub(super) length: u64,
    /// Length of the summary in bytes.
    pub(super) summary: usize,
}

impl Pack {
    pub(super) fn file_name(&self) -> String {
        let parent = self.parent.map_or(0, |PackId(id)| u128::from_be_bytes(id));
        let end = if self.is_replaced { REPLACED_SUFFIX } else { "" };
        format!("{:016x}-{}-{parent:032x}{end}", self.position, self.id)
    }

    /// Reverses [`Self::file_name`]. Returns `None` for any other name.
    pub(super) fn from_file(name: &str, length: u64, modified: SystemTime) -> Option<Self> {
        let listed = name.strip_suffix(REPLACED_SUFFIX);
        let mut parts = listed.unwrap_or(name).split('-');
        let position = u64::from_str_radix(parts.next()?, 16).ok()?;
        let id = u128::from_str_radix(parts.next()?, 16).ok()?;
        let parent = u128::from_str_radix(parts.next()?, 16).ok()?;
        let pack = Self {
            position,
            id: PackId(id.to_be_bytes()),
            parent: (parent != 0).then_some(PackId(parent.to_be_bytes())),
            is_replaced: listed.is_some(),
            length,
            modified,
        };
        (pack.file_name() == name).then_some(pack)
    }

    pub(super) fn open(&self, folder: &Path) -> io::Result<PackFile> {
        match File::open(folder.join(self.file_name())) {
            // Another request has replaced the pack in the meantime.
            Err(error) if error.kind() == io::ErrorKind::NotFound && !self.is_replaced => {
                let replaced = Self {
                    is_replaced: true,
                    ..self.clone()
                };
                replaced.open(folder)
            }
            opened => PackFile::new(opened?),
        }
    }
}

/// Appends the summary and the footer to the bytes of a pack.
pub(super) fn finish(file: &mut File, summary: &[u8]) -> io::Result<()> {
    let length = u32::try_from(summary.len()).map_err(io::Error::other)?;
    file.write_all(&[summary, &length.to_be_bytes(), MAGIC].concat())
}

/// Returns the length of a file with a pack and a summary of these lengths.
pub(super) fn file_length(pack: u64, summary: usize) -> u64 {
    pack.saturating_add((summary + FOOTER_BYTES) as u64)
}

impl PackFile {
    /// A damaged file counts as an empty pack without a summary. Members replace such a pack.
    fn new(mut file: File) -> io::Result<Self> {
        let footer = file.metadata()?.len().saturating_sub(FOOTER_BYTES as u64);
        let mut bytes = [0; FOOTER_BYTES];
        if footer > 0 {
            file.seek(SeekFrom::Start(footer))?;
            file.read_exact(&mut bytes)?;
        }
        let [a, b, c, d, magic @ ..] = bytes;
        let summary = u32::from_be_bytes([a, b, c, d]) as usize;
        Ok(match footer.checked_sub(summary as u64) {
            Some(length) if magic == *MAGIC && summary <= SUMMARY_BYTES_MAX => Self { file, length, summary },
            _ => Self {
                file,
                length: 0,
                summary: 0,
            },
        })
    }

    /// Reads `count` bytes from an offset.
    pub(super) fn read(&mut self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; count];
        self.file.seek(SeekFrom::Start(offset))?;
        self.file.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_round_trip() {
        for (parent, is_replaced) in [(None, false), (Some(PackId([2; 16])), true)] {
            let pack = Pack {
                position: 300,
                id: PackId([1; 16]),
                parent,
                is_replaced,
                length: 5,
                modified: SystemTime::UNIX_EPOCH,
            };
            let name = pack.file_name();
            assert_eq!(Pack::from_file(&name, 5, pack.modified), Some(pack.clone()));
            for invalid in [
                &name[1..],
                &name.to_uppercase(),
                "",
                &format!("{name}-"),
                &format!("+{}", &name[1..]),
            ] {
                assert_eq!(Pack::from_file(invalid, 5, pack.modified), None, "{invalid}");
            }
        }
    }

    #[test]
    fn damaged_files_count_as_empty_packs() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("pack");
        let open = |bytes: &[u8]| {
            std::fs::write(&path, bytes).unwrap();
            PackFile::new(File::open(&path).unwrap())
        };
        let complete = b"packsummary\0\0\0\x07gsm1";
        assert_eq!(open(complete).unwrap().length, 4);
        for invalid in [
            &complete[..complete.len() - 1],
            b"",
            b"pack\0\0\0\x07gsm1",
            b"\xff\xff\xff\xffgsm1",
        ] {
            let PackFile { length, summary, .. } = open(invalid).unwrap();
            assert_eq!((length, summary), (0, 0), "{}", invalid.escape_ascii());
        }
    }
}
