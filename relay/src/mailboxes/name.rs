//! The name of a mailbox on the disk.

use std::path::{Path, PathBuf};

use gossipstore_relay_protocol::{mailbox::AccessKey, members::Identity};

/// Number of hexadecimal digits that name the outer folder. 256 outer folders keep each folder
/// small enough for all file systems.
const OUTER_DIGITS: usize = 2;

/// The BLAKE3 hash of the access key and the id of the store. With the hash alone, nobody can open
/// the mailbox, so a copy of the disk does not reveal the keys.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Name(blake3::Hash);

impl Name {
    pub(super) fn of(key: &AccessKey, store: Identity) -> Self {
        Self(blake3::keyed_hash(&key.0, &store.0))
    }

    /// Returns the mailbox's folder below the folder of all mailboxes.
    pub(super) fn folder(&self, root: &Path) -> PathBuf {
        let hex = self.0.to_hex();
        let (outer, inner) = hex.split_at(OUTER_DIGITS);
        root.join(outer).join(inner)
    }

    /// Reverses [`Self::folder`]. Returns `None` for a folder that is no mailbox.
    pub(super) fn from_folder(folder: &Path) -> Option<Self> {
        let inner = folder.file_name()?.to_str()?;
        let outer = folder.parent()?.file_name()?.to_str()?;
        let hex = format!("{outer}{inner}");
        let hash = blake3::Hash::from_hex(&hex).ok()?;
        (outer.len() == OUTER_DIGITS && hash.to_hex().as_str() == hex).then_some(Self(hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_have_names_without_the_key() {
        let key = AccessKey([7; 32]);
        let name = Name::of(&key, Identity::default());
        let folder = name.folder(Path::new("mailboxes"));
        assert_eq!(Name::from_folder(&folder), Some(name));
        assert!(!folder.to_str().unwrap().contains("0707"));
        for other in [
            folder.with_extension("erased"),
            folder.parent().unwrap().to_owned(),
            folder.join("x"),
        ] {
            assert_eq!(Name::from_folder(&other), None, "{other:?}");
        }
    }
}
