//! A file that is written so that a failure leaves the previous one intact.

use std::{
    fs::File,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use tempfile::{NamedTempFile, TempPath};

use crate::Result;

pub(crate) struct Output {
    path: PathBuf,
    file: File,
    /// `None` for a device, such as /dev/stdout, which must not be replaced.
    temporary: Option<TempPath>,
}

impl Output {
    pub(crate) fn create(path: &Path) -> Result<Self> {
        // A link to a file stays, and the file is replaced. /dev/stdout may be such a link, too.
        let is_device = path.starts_with("/dev") || path.starts_with("/proc");
        let target = path.canonicalize().ok().filter(|target| target.is_file() && !is_device);
        let path = target.as_deref().unwrap_or(path);
        let opened = if path.symlink_metadata().is_ok_and(|metadata| !metadata.is_file()) {
            File::create(path).map(|file| (file, None))
        } else {
            // A new file under a random name, which only its owner can read. An existing one could
            // be another user's link.
            let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
            let created = NamedTempFile::new_in(folder.unwrap_or(Path::new(".")));
            created
                .map(NamedTempFile::into_parts)
                .map(|(file, path)| (file, Some(path)))
        };
        let (file, temporary) = described(path, opened)?;
        Ok(Self {
            path: path.into(),
            file,
            temporary,
        })
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<()> {
        described(&self.path, self.file.write_all(bytes))
    }

    pub(crate) fn finish(self) -> Result<()> {
        let Some(temporary) = self.temporary else { return Ok(()) };
        described(
            &self.path,
            self.file.sync_all().and_then(|()| Ok(temporary.persist(&self.path)?)),
        )
    }
}

fn described<T>(path: &Path, result: io::Result<T>) -> Result<T> {
    Ok(result.map_err(|error| io::Error::new(error.kind(), format!("cannot write {}: {error}", path.display())))?)
}
