//! The relay's identity: the key pair from which the peer id at the end of its addresses is
//! derived.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use gossipstore_relay_protocol::members::SigningKey;
use libp2p::{PeerId, identity::Keypair};

/// An Ed25519 key pair. The file contains libp2p's protobuf encoding of the private key, 68 bytes.
#[derive(Clone, Debug)]
pub struct Identity {
    keypair: Keypair,
    /// Keeps the file locked while the identity is in use. Members cannot distinguish two relays
    /// with the same identity.
    _file: Option<Arc<File>>,
    origin: Origin,
}

#[derive(Clone, Debug)]
enum Origin {
    /// It existed before this process.
    Known,
    /// It was just generated, and perhaps stored in a file.
    New(Option<PathBuf>),
}

/// The reason why an identity file cannot be used. No existing file has been changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// The file exists but cannot be read.
    #[error("cannot read the identity file {path}: {error}")]
    Unreadable {
        /// Path of the identity file.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// The file does not contain a valid key.
    #[error(
        "the identity file {path} does not contain a libp2p key; restore a backup, or move it to get a new identity"
    )]
    NotAKey {
        /// Path of the identity file.
        path: PathBuf,
    },
    /// Another running relay uses the file.
    #[error("another relay uses the identity file {path}; choose a different file for each relay with --identity")]
    InUse {
        /// Path of the identity file.
        path: PathBuf,
    },
    /// The file of a cluster does not exist.
    #[error(
        "there is no identity file {path}, and a cluster never generates one; copy the relay's key there. For a \
         new relay, start once without --database"
    )]
    Missing {
        /// Path of the identity file.
        path: PathBuf,
    },
    /// The file does not exist and cannot be created.
    #[error("cannot create the identity file {path}: {error}; choose another path with --identity")]
    NotCreated {
        /// Path of the identity file.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
}

impl Identity {
    /// Returns a new identity that is not stored in a file.
    pub fn fresh() -> Self {
        Self {
            keypair: Keypair::generate_ed25519(),
            _file: None,
            origin: Origin::New(None),
        }
    }

    /// Reads the identity from a file. If the file does not exist, creates it with a new identity;
    /// only its owner can read it.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read or created, contains something else, or is in
    /// use by another relay.
    pub fn load_or_create(path: &Path) -> Result<Self, IdentityError> {
        let unreadable = |error| IdentityError::Unreadable {
            path: path.to_owned(),
            error,
        };
        let mut origin = Origin::Known;
        let mut file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Self::fresh().save(path).map_err(|error| IdentityError::NotCreated {
                    path: path.to_owned(),
                    error,
                })?;
                origin = Origin::New(Some(path.to_owned()));
                File::open(path)
            }
            opened => opened,
        }
        .map_err(unreadable)?;
        // Some file systems do not support locks. The relay starts nevertheless.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            return Err(IdentityError::InUse { path: path.to_owned() });
        }
        Ok(Self {
            keypair: read_key(&mut file, path)?,
            _file: Some(Arc::new(file)),
            origin,
        })
    }

    /// Reads the identity of a cluster from a file, which all its processes may use at once.
    ///
    /// # Errors
    /// Returns an error if the file is missing, cannot be read or contains something else.
    pub fn load(path: &Path) -> Result<Self, IdentityError> {
        let mut file = File::open(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => IdentityError::Missing { path: path.to_owned() },
            _ => IdentityError::Unreadable {
                path: path.to_owned(),
                error,
            },
        })?;
        Ok(Self {
            keypair: read_key(&mut file, path)?,
            _file: None,
            origin: Origin::Known,
        })
    }

    /// Returns whether the key was just generated.
    pub fn is_new(&self) -> bool {
        matches!(self.origin, Origin::New(_))
    }

    /// Removes the file of a key that was just generated, so that it cannot pass for the lost one.
    pub(crate) fn discard_if_new(&self) -> io::Result<()> {
        match &self.origin {
            Origin::New(Some(path)) => fs::remove_file(path),
            _ => Ok(()),
        }
    }

    /// Returns the peer id, by which other peers know the relay.
    pub fn peer_id(&self) -> PeerId {
        self.keypair.public().to_peer_id()
    }

    /// Returns the identity of a seed, for a simulation.
    pub fn from_seed(seed: [u8; 32]) -> Self {
        Self {
            keypair: Keypair::ed25519_from_bytes(seed).expect("any 32 bytes are a key"),
            _file: None,
            origin: Origin::Known,
        }
    }

    /// Returns the same key, to attest joins and to sign answers. Members know it from the peer id.
    pub(crate) fn signing_key(&self) -> SigningKey {
        let keypair = self
            .keypair
            .clone()
            .try_into_ed25519()
            .expect("each identity is an Ed25519 key");
        SigningKey::new(
            keypair
                .secret()
                .as_ref()
                .first_chunk()
                .expect("such a key has 32 bytes"),
        )
    }

    pub(crate) fn keypair(&self) -> &Keypair {
        &self.keypair
    }

    /// Writes the key to a temporary file and renames it, so that an incomplete key is never found
    /// under `path`.
    fn save(&self, path: &Path) -> io::Result<()> {
        let bytes = self
            .keypair
            .to_protobuf_encoding()
            .expect("an Ed25519 key can be encoded");
        let mut name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_owned();
        name.push(format!(".{}.new", std::process::id()));
        let temp_path = path.with_file_name(name);
        let written = create_private(&temp_path).and_then(|mut file| {
            file.write_all(&bytes)?;
            file.sync_all()?;
            fs::rename(&temp_path, path)?;
            crate::folder::sync(std::path::absolute(path)?.parent().unwrap_or(path))
        });
        if written.is_err() {
            // The caller reports the first error. A failure to remove the temporary file is not
            // worth a report.
            let _ = fs::remove_file(&temp_path);
        }
        written
    }
}

fn read_key(file: &mut File, path: &Path) -> Result<Keypair, IdentityError> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)
        .map_err(|error| IdentityError::Unreadable {
            path: path.to_owned(),
            error,
        })?;
    let keypair = Keypair::from_protobuf_encoding(&bytes)
        .ok()
        .filter(|keypair| keypair.clone().try_into_ed25519().is_ok());
    let keypair = keypair.ok_or_else(|| IdentityError::NotAKey { path: path.to_owned() })?;
    warn_if_others_can_read(file, path);
    Ok(keypair)
}

/// Warns if other users can read the file: with the key, they can impersonate the relay.
#[cfg(unix)]
fn warn_if_others_can_read(file: &File, path: &Path) {
    use std::os::unix::fs::PermissionsExt as _;

    let mode = file.metadata().map_or(0, |metadata| metadata.permissions().mode());
    if mode & 0o077 != 0 {
        let path = path.display();
        tracing::warn!(
            "other users can read the identity file {path} (mode {:o}); run: chmod 600 {path}",
            mode & 0o777
        );
    }
}

#[cfg(not(unix))]
fn warn_if_others_can_read(_: &File, _: &Path) {}

fn create_private(path: &Path) -> io::Result<File> {
    let mut options = fs::OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.open(path)
}
