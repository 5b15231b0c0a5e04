//! Folders on all platforms.

use std::{fs, io, path::Path};

/// Creates a folder that only its owner can read, and those above it.
pub(crate) fn create(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// Makes the names in a folder survive a crash of the machine. Windows has no call for that.
pub(crate) fn sync(path: &Path) -> io::Result<()> {
    if cfg!(windows) {
        Ok(())
    } else {
        fs::File::open(path)?.sync_all()
    }
}
