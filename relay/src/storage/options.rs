//! The options that say where a relay keeps its mailboxes.

use std::{fmt, net::SocketAddr, path::PathBuf};

/// Where a relay keeps its mailboxes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Storage {
    /// The subfolder `mailboxes` of this folder. Two processes cannot use the same one.
    Folder(PathBuf),
    /// A database and a bucket. All processes that use them form one relay. It needs the feature
    /// `cluster`.
    Cluster(ClusterOptions),
}

/// The settings of one process of a cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct ClusterOptions {
    /// The URL of PostgreSQL 14 or later, such as `postgresql://user:password@host/name`.
    pub database: String,
    /// A URL such as `s3://bucket/prefix`. The variables `AWS_*` of the environment give the
    /// endpoint and the credentials.
    pub bucket: String,
    /// The TCP address at which the other processes reach this one. Port 0 selects a free port.
    pub listen: SocketAddr,
}

impl fmt::Display for Storage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(data) => data.display().fmt(f),
            Self::Cluster(cluster) => write!(f, "the database and {}", cluster.bucket),
        }
    }
}

/// Leaves out the database, whose URL may have a password.
impl fmt::Debug for ClusterOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterOptions")
            .field("bucket", &self.bucket)
            .field("listen", &self.listen)
            .finish_non_exhaustive()
    }
}
