//! Mailboxes: encrypted copies of stores, for members who are never online together.
//!
//! A member sends each request over HTTP. `gossipstore_relay_protocol::mailbox` defines the
//! messages. The relay cannot read a pack. It ensures that each request is signed by a member with
//! the role for it, and that the parent of each listed pack is listed, so that members can read
//! everything that the relay has acknowledged.
//!
//! All mailboxes lie in one folder: `mailbox` is a folder inside it, `pack` a file in that, `logs`
//! another, `files` a folder beside the packs, and `sweep` deletes expired data. `sizes` tells how
//! much is stored.

mod files;
mod list;
mod locks;
mod logs;
mod mailbox;
mod name;
mod pack;
mod refusal;
mod reply;
mod sizes;
mod sweep;

use std::{
    fs::{File, TryLockError},
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use gossipstore_relay_protocol::{
    mailbox::{Action, FileId, Request, RequestSignature},
    members::{Log, Role},
};
use libp2p::PeerId;
use tokio::sync::Semaphore;

use self::{
    files::{Files, GARBAGE_RETENTION},
    locks::Locks,
    logs::Logs,
    mailbox::Mailbox,
    name::Name,
    pack::PackFile,
    reply::Content,
    sizes::Sizes,
};
pub(crate) use self::{
    refusal::Refusal,
    reply::{Remainder, Reply},
};
use crate::{
    cluster::Cluster, folder, metrics::Metrics, site_buckets::SiteBuckets, source::Source, token_bucket::Rate,
};

const GIB: u64 = 1024 * 1024 * 1024;

/// Bytes that one address may store: 2 GiB at once, then 2 GiB a day. 400 people in one building
/// can upload a store of 5 MB each.
const QUOTA: Rate = Rate {
    burst: 2 * GIB,
    per_second: 2 * GIB / (24 * 60 * 60),
};

/// Maximum number of requests that use the disk at the same time. More threads do not make a disk
/// faster.
const DISK_TASKS_MAX: u32 = 64;

/// Microseconds of processor time for the membership logs that one address offers: 20 s at once,
/// then a tenth of a core. The longest log takes about a second.
const MERGE_TIME: Rate = Rate {
    burst: 20_000_000,
    per_second: 100_000,
};

/// The part of the disk that stays free for other programs, and the most that this can be.
const FREE_SPACE_DIVISOR: u64 = 10;
const FREE_BYTES_MAX: u64 = GIB;
#[cfg(unix)]
const FREE_INODES_MAX: u64 = 100_000;

/// The options for the mailboxes of a relay.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MailboxOptions {
    /// The folder with the data of the relay. Mailboxes lie in its subfolder `mailboxes`. Two
    /// relays cannot use the same folder.
    pub data: PathBuf,
    /// Maximum size of one mailbox without its files, in bytes.
    pub mailbox_bytes: u64,
    /// Maximum size of the files of one mailbox, in bytes.
    pub files_bytes: u64,
    /// Maximum size of all mailboxes, in bytes.
    pub total_bytes: u64,
    /// Time after which a mailbox that nobody has read is deleted.
    pub retention: Duration,
}

impl MailboxOptions {
    /// Returns the default limits for mailboxes in a folder.
    pub fn new(data: PathBuf) -> Self {
        const MIB: u64 = 1024 * 1024;
        Self {
            data,
            // Enough for a store of half this size whose entries are all overwritten.
            mailbox_bytes: 512 * MIB,
            files_bytes: 2 * GIB,
            total_bytes: 16 * 1024 * MIB,
            retention: Duration::from_secs(90 * 24 * 60 * 60),
        }
    }
}

/// All mailboxes of a relay.
#[derive(Clone, Debug)]
pub(crate) struct Mailboxes(Arc<Shared>);

/// The state that all requests share.
#[derive(Debug)]
struct Shared {
    root: PathBuf,
    /// The relay's peer id.
    peer: Vec<u8>,
    options: MailboxOptions,
    cluster: Option<Cluster>,
    locks: Locks,
    logs: Logs,
    sizes: Sizes,
    quota: SiteBuckets,
    merge_time: SiteBuckets,
    metrics: Arc<Metrics>,
    /// Closed when the relay stops.
    disk: Arc<Semaphore>,
    /// Locked against other relays.
    lock: File,
}

/// A request that is being answered.
struct Visit<'a> {
    name: Name,
    request: Request<'a>,
    signature: RequestSignature,
    source: Source,
    now: SystemTime,
}

impl Visit<'_> {
    /// Returns the time in seconds since 1970.
    fn seconds(&self) -> u64 {
        self.now
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs()
    }

    /// Verifies the signature, and returns the role of the signer.
    fn role(&self, log: &Log) -> Option<Role> {
        log.role_for(&self.request, &self.signature, self.seconds())
    }
}

impl Mailboxes {
    /// Opens the mailboxes in a folder. Measures them in the background.
    ///
    /// # Errors
    /// Returns an error if the folder cannot be written, or if another relay uses it.
    pub(crate) fn open(
        options: MailboxOptions,
        peer: PeerId,
        cluster: Option<Cluster>,
        metrics: Arc<Metrics>,
    ) -> io::Result<Self> {
        let root = options.data.join("mailboxes");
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
        let shared = Arc::new(Shared {
            root,
            peer: peer.to_bytes(),
            cluster,
            options,
            locks: Locks::default(),
            logs: Logs::default(),
            merge_time: SiteBuckets::new(MERGE_TIME),
            sizes: Sizes::default(),
            quota: SiteBuckets::new(QUOTA),
            metrics,
            disk: Arc::new(Semaphore::new(DISK_TASKS_MAX as usize)),
            lock,
        });
        tokio::spawn(sweep::run(Arc::downgrade(&shared)));
        Ok(Self(shared))
    }

    /// Answers a request. Requests to one mailbox run one after the other.
    pub(crate) async fn respond(&self, request: Vec<u8>, source: Source) -> Result<Reply, Refusal> {
        let (
            Request {
                access, store, action, ..
            },
            _,
        ) = Request::decode(&request)?;
        let name = Name::of(&access, store);
        let Action::Locate(locator) = action else {
            return self.respond_from_disk(name, request, source).await;
        };
        let cluster = self.0.cluster.as_ref().ok_or(Refusal::NoCluster)?;
        // Only a writer makes this relay serve a store, unless it is full. All are told where to
        // go.
        let is_provider = match self.respond_from_disk(name, request.clone(), source).await {
            Err(Refusal::OverQuota) => return Err(Refusal::OverQuota),
            stored => stored.is_ok(),
        };
        let relays = cluster.locate(locator, is_provider, source).await;
        let relays = relays.ok_or(Refusal::ClusterBusy)?;
        let lines = relays.iter().flat_map(|relay| format!("{relay}\n").into_bytes());
        Ok(Reply::new(&request, Content::short(lines.collect()))?)
    }

    async fn respond_from_disk(&self, name: Name, request: Vec<u8>, source: Source) -> Result<Reply, Refusal> {
        let shared = Arc::clone(&self.0);
        let lock = shared.locks.lock(name).await;
        let permit = Arc::clone(&shared.disk).acquire_owned().await;
        let permit = permit.map_err(|_| Refusal::Stopping)?;
        // The task runs to its end even if the client disconnects, and so it owns both.
        let result = tokio::task::spawn_blocking(move || {
            let _guards = (lock, permit);
            // The request borrows from its bytes, so it cannot be passed from outside.
            let (decoded, signature) = Request::decode(&request)?;
            let visit = Visit {
                name,
                request: decoded,
                signature,
                source,
                now: SystemTime::now(),
            };
            Ok(Reply::new(&request, shared.execute(&visit)?)?)
        });
        result.await.map_err(io::Error::other)?
    }

    /// Waits until the last write has ended, and gives up the folder. Later requests are refused.
    pub(crate) async fn close(&self) {
        // This succeeds: nothing else closes the semaphore.
        let _all = self.0.disk.acquire_many(DISK_TASKS_MAX).await;
        self.0.disk.close();
        // If this fails, the lock ends with the process.
        let _ = self.0.lock.unlock();
    }
}

impl Shared {
    /// Executes a request. The caller holds the mailbox's lock.
    fn execute(&self, visit: &Visit<'_>) -> Result<Content, Refusal> {
        let &Visit { name, source, .. } = visit;
        let (action, folder) = (&visit.request.action, name.folder(&self.root));
        let log = self.logs.read(name, &folder, visit.request.store)?;
        // LIST may bring the signer's membership, so it checks the role after the merge.
        let role = (!matches!(action, Action::List(..)))
            .then(|| visit.role(&log))
            .flatten();
        if let Some(required) = action.required_role().filter(|required| role < Some(*required)) {
            return Err(Refusal::NotAllowed(required));
        }
        let mut mailbox = Mailbox::open(folder, visit.now)?;
        self.sizes.set_packs(name, mailbox.size(), &self.metrics);
        match action {
            Action::List(known, offer) => self.list(visit, mailbox, log, *known, offer.as_ref()),
            Action::Files {
                all_of: Some(digest), ..
            } if *digest != mailbox.digest() => Err(Refusal::Conflict("the packs have changed")),
            Action::Files { ids, all_of } => {
                let mut reply = Vec::new();
                let files = Files::of(mailbox.folder());
                let lengths = match role >= Some(Role::Writer) {
                    true => files.name(ids, all_of.is_some())?,
                    false => files.lengths(ids)?,
                };
                lengths
                    .into_iter()
                    .for_each(|length| prost::encoding::encode_varint(length, &mut reply));
                Ok(Content::short(reply))
            }
            Action::Read { id, offset, length } => {
                let length = offset.saturating_add(*length as u64);
                let file = Files::of(mailbox.folder()).open(*id, length)?;
                let summary = 0;
                Ok(file.map_or_else(Content::default, |file| {
                    Content::pack(PackFile { file, length, summary }, *offset)
                }))
            }
            Action::Write {
                id,
                offset,
                total,
                bytes,
            } => {
                self.write_file(name, *id, *offset..*total, bytes, source)?;
                Ok(Content::default())
            }
            Action::Get { id, offset } => {
                let pack = mailbox.read(*id)?;
                match pack.length {
                    length if *offset > length => Err(Refusal::BeyondEnd { length }),
                    _ => Ok(Content::pack(pack, *offset)),
                }
            }
            Action::Put(part) => {
                let stored = mailbox.put(part, |size, new| self.admit(size, new, source));
                mailbox.trim_replaced(self.options.mailbox_bytes);
                self.sizes.set_packs(name, mailbox.size(), &self.metrics);
                let mut reply = Vec::new();
                prost::encoding::encode_varint(stored?, &mut reply);
                Ok(Content::short(reply))
            }
            Action::Locate(_) if role < Some(Role::Writer) => Err(Refusal::NotAllowed(Role::Writer)),
            Action::Locate(locator) => {
                mailbox.set_locator(*locator, |size, new| self.admit(size, new, source))?;
                self.sizes.set_packs(name, mailbox.size(), &self.metrics);
                Ok(Content::default())
            }
            Action::Erase => {
                mailbox.erase()?;
                self.sizes.set_packs(name, mailbox.size(), &self.metrics);
                self.sizes.set_files(name, 0, &self.metrics);
                Ok(Content::default())
            }
        }
    }

    /// Stores the first bytes of the rest of a file. If there is no room for that rest, garbage
    /// goes before its time.
    fn write_file(
        &self,
        name: Name,
        id: FileId,
        rest: Range<u64>,
        bytes: &[u8],
        source: Source,
    ) -> Result<(), Refusal> {
        let (files, max) = (Files::of(&name.folder(&self.root)), self.options.files_bytes);
        let mut size = self.files_size(name)?;
        let written = files.write(id, rest.start, bytes, |new| {
            let needed = if new > 0 {
                new.max(rest.end.saturating_sub(rest.start))
            } else {
                0
            };
            if size.saturating_add(needed) > max {
                size = files.collect_garbage(SystemTime::now())?;
            }
            if size.saturating_add(needed) > max {
                return Err(Refusal::FilesFull { max });
            }
            self.admit(0, new, source).map(|()| size += new)
        });
        self.sizes.set_files(name, size, &self.metrics);
        written
    }

    fn files_size(&self, name: Name) -> io::Result<u64> {
        let measure = || Files::of(&name.folder(&self.root)).collect_garbage(SystemTime::now() - GARBAGE_RETENTION);
        let size = self.sizes.files(name).map_or_else(measure, Ok)?;
        self.sizes.set_files(name, size, &self.metrics);
        Ok(size)
    }

    /// Checks all limits for new bytes. Requests that run at the same time may together exceed the
    /// limit for all mailboxes by a few MiB.
    fn admit(&self, mailbox: u64, new: u64, source: Source) -> Result<(), Refusal> {
        let max = self.options.mailbox_bytes;
        if mailbox > max {
            return Err(Refusal::MailboxFull { max });
        }
        if self.sizes.total().saturating_add(new) > self.options.total_bytes || !has_room(&self.options.data, new)? {
            return Err(Refusal::RelayFull);
        }
        self.charge(new, source)
    }

    /// Counts new bytes towards the quota of an address.
    fn charge(&self, new: u64, source: Source) -> Result<(), Refusal> {
        match self.quota.try_take(source, new, Instant::now()) {
            true => Ok(()),
            false => Err(Refusal::OverQuota),
        }
    }
}

/// Returns whether enough of the disk stays free after new bytes are stored.
fn has_room(folder: &Path, new: u64) -> io::Result<bool> {
    let disk = fs4::statvfs(folder)?;
    let reserve = (disk.total_space() / FREE_SPACE_DIVISOR).min(FREE_BYTES_MAX);
    Ok(disk.available_space() >= reserve.saturating_add(new) && has_inodes(folder)?)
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
