//! Backups: a snapshot, and the bytes of its files (PROTOCOL.md, "Backups").

use std::{
    fs::File,
    io::{self, Read, Seek as _, SeekFrom},
    ops::Range,
    path::Path,
};

use futures::TryStreamExt as _;
use gossipstore_core::files::Reference;
use gossipstore_net::{FileWriter, Handle, StoreError};

use crate::{Result, files, json, output::Output, terminal};

/// The beginning of a backup with files. One without any is only the snapshot.
const MAGIC: [u8; 16] = *b"GossipStore full";

/// A backup that is being read.
pub(crate) struct Backup {
    source: File,
    snapshot: Range<u64>,
    /// Each file with its name and the offset of its bytes.
    files: Vec<(Reference, String, u64)>,
}

impl Backup {
    pub(crate) fn open(path: &Path) -> Result<Self> {
        let opened = File::open(path).and_then(Self::read);
        Ok(opened.map_err(|error| format!("cannot read {}: {error}", path.display()))?)
    }

    fn read(mut source: File) -> io::Result<Self> {
        let size = source.metadata()?.len();
        let mut files = Vec::new();
        if read_array(&mut source).ok() != Some(MAGIC) {
            return Ok(Self {
                source,
                snapshot: 0..size,
                files,
            });
        }
        let damaged = || io::Error::other("the backup is damaged or incomplete");
        let count = u32::from_le_bytes(read_array(&mut source)?);
        let length = u64::from_le_bytes(read_array(&mut source)?);
        let start = source.stream_position()?;
        let snapshot = start..start + length.min(size);
        source.seek(SeekFrom::Start(snapshot.end))?;
        for _ in 0..count {
            let mut value = vec![0; u16::from_le_bytes(read_array(&mut source).map_err(|_| damaged())?).into()];
            source.read_exact(&mut value).map_err(|_| damaged())?;
            let is_intact = read_array(&mut source).ok() == Some(checksum_of(&value));
            let file = Reference::parse(&value).filter(|_| is_intact).ok_or_else(damaged)?;
            files.push((file, name_of(&value), source.stream_position()?));
            source.seek_relative(file.size as i64)?;
        }
        (source.stream_position()? == size)
            .then_some(Self {
                source,
                snapshot,
                files,
            })
            .ok_or_else(damaged)
    }

    pub(crate) fn snapshot(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; (self.snapshot.end - self.snapshot.start) as usize];
        self.source.seek(SeekFrom::Start(self.snapshot.start))?;
        self.source.read_exact(&mut bytes).map(|()| bytes)
    }

    /// Stores the files that this device lacks. Call it before the snapshot is applied, and again
    /// afterwards: a file without a reference may have been deleted to make room.
    pub(crate) async fn add_files(&mut self, store: &Handle) -> Result<()> {
        for (file, name, offset) in self.files.iter().filter(|(file, ..)| !store.files().has_all(file)) {
            self.source.seek(SeekFrom::Start(*offset))?;
            let added = files::copy_in((&self.source).take(file.size), FileWriter::of(store.files(), file));
            added
                .await
                .map_err(|error| format!("cannot store the file {name} of the backup: {error}"))?;
        }
        Ok(())
    }
}

/// Writes a backup.
pub(crate) async fn export(store: &Handle, path: &Path, has_files: bool, skips_missing: bool) -> Result<()> {
    let exported = store.export_with_files().await?;
    let (mut included, mut waits) = (Vec::new(), true);
    for value in exported.files.iter().filter(|_| has_files) {
        let Some(file) = Reference::parse(value) else { continue };
        // The number of files comes first, so each is fetched before anything is written.
        let is_checked = skips_missing && !store.files().has_all(&file);
        match files::chunks(store, file, waits).try_any(async |_| !is_checked).await {
            Ok(_) => included.push((value, file)),
            Err(StoreError::FileUnavailable) if skips_missing => {
                terminal::warn(format!("the file {} is left out: nobody has it", name_of(value)));
                waits = false;
            }
            Err(error) => {
                return Err(format!(
                    "cannot read the file {} (--skip-missing-files): {error}",
                    name_of(value)
                )
                .into());
            }
        }
    }
    let mut output = Output::create(path)?;
    if !included.is_empty() {
        output.write(&MAGIC)?;
        output.write(&(included.len() as u32).to_le_bytes())?;
        output.write(&(exported.snapshot.len() as u64).to_le_bytes())?;
    }
    output.write(&exported.snapshot)?;
    for (value, file) in included {
        output.write(&(value.len() as u16).to_le_bytes())?;
        output.write(value)?;
        output.write(&checksum_of(value))?;
        files::copy_out(store, file, &mut output).await?;
    }
    output.finish()
}

/// Returns the FNV-1a hash of a reference. Nothing else would show that its key is damaged.
fn checksum_of(reference: &[u8]) -> [u8; 4] {
    let step = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x100_0193);
    reference.iter().fold(0x811c_9dc5, step).to_le_bytes()
}

fn name_of(reference: &[u8]) -> String {
    json::decode(reference)["$file"]["name"].to_string()
}

fn read_array<const N: usize>(source: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    source.read_exact(&mut bytes).map(|()| bytes)
}
