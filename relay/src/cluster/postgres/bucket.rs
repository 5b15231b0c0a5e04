//! The large objects of mailboxes, in a bucket of an S3-compatible service. They have the same
//! paths as in a folder. The database knows which objects there should be.

use std::{
    collections::HashSet,
    io::{self, Read},
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime},
};

use bytes::{Buf as _, Bytes};
use futures::{StreamExt as _, TryStreamExt as _, stream, stream::BoxStream};
use object_store::{
    ClientConfigKey, Error, GetOptions, ObjectStore as _, ObjectStoreExt as _, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey},
    path::Path,
};
use tokio::{
    runtime::Handle,
    sync::{Semaphore, SemaphorePermit},
};

use crate::storage::{Name, ObjectId};

/// Time for one operation with its retries. Members wait longer for an answer than this.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(20);
const RETRIES_MAX: usize = 3;

/// The upload of an object gets that time again for so many bytes.
const BYTES_PER_TIMEOUT: usize = 1024 * 1024;

/// Time for a download, which is only as fast as the member that reads it.
const DOWNLOAD_TIMEOUT: &str = "10m";

/// How many downloads are streamed at once. One that its member does not read holds up to 1 MiB of
/// buffers. Further ones are requested in slices.
const STREAMS_MAX: usize = 64;
const SLICE_BYTES: u64 = 128 * 1024;

/// How many uploads, and how many requests for downloads, are under way at once, and how long
/// another one waits for its turn.
const CALLS_MAX: usize = 24;
const TURN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(super) struct Bucket {
    store: AmazonS3,
    prefix: Path,
    streams: Arc<Semaphore>,
    puts: Arc<Bulkhead>,
    gets: Arc<Bulkhead>,
    runtime: Handle,
}

/// Limits the calls that wait for the bucket. Each holds a thread, and a bucket that hangs must
/// leave some to the requests that do not need it. Each also needs a connection with its buffers.
#[derive(Debug)]
struct Bulkhead {
    permits: Semaphore,
    /// Whether the last call has found no permit in time. Further ones then do not wait.
    is_jammed: AtomicBool,
}

impl Bucket {
    /// Reads the settings. It does not connect yet.
    pub(super) fn new(url: &str) -> io::Result<Self> {
        let path = url
            .strip_prefix("s3://")
            .ok_or_else(|| io::Error::other("the URL must begin with s3://"))?;
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        let retry = RetryConfig {
            max_retries: RETRIES_MAX,
            retry_timeout: OPERATION_TIMEOUT,
            ..RetryConfig::default()
        };
        let builder = AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(retry);
        let endpoints = ["AWS_ENDPOINT", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"].map(std::env::var);
        let is_plain = endpoints.iter().flatten().any(|url| url.starts_with("http://"));
        let builder = builder.with_allow_http(is_plain);
        let builder = builder.with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), DOWNLOAD_TIMEOUT);
        Ok(Self {
            store: builder.build().map_err(io::Error::other)?,
            prefix: Path::parse(prefix).map_err(io::Error::other)?,
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            puts: Bulkhead::new(),
            gets: Bulkhead::new(),
            runtime: Handle::current(),
        })
    }

    /// Writes a short object beside the mailboxes.
    pub(super) async fn write_mark(&self, name: &str, text: &str) -> io::Result<()> {
        let written = self.write(&self.prefix.clone().join(name), text.into()).await;
        written.map_err(with_remedy)
    }

    pub(super) async fn read_mark(&self, name: &str) -> io::Result<Option<Bytes>> {
        let read = async { self.store.get(&self.prefix.clone().join(name)).await?.bytes().await };
        within(OPERATION_TIMEOUT, read)
            .await
            .and_then(found)
            .map_err(with_remedy)
    }

    /// Returns whether an object beside the mailboxes has a name with this prefix, and is older.
    pub(super) async fn has_mark_before(&self, prefix: &str, time: SystemTime) -> io::Result<bool> {
        let listed = within(OPERATION_TIMEOUT, self.store.list_with_delimiter(Some(&self.prefix))).await?;
        let objects = listed.map_err(|error| with_remedy(io::Error::other(error)))?.objects;
        let is_mark = |path: &Path| path.filename().is_some_and(|name| name.starts_with(prefix));
        Ok(objects
            .iter()
            .any(|object| is_mark(&object.location) && SystemTime::from(object.last_modified) < time))
    }

    /// Checks that the credentials may write and delete. The object is this process's own, because
    /// R2 takes only one write a second to a key.
    pub(super) async fn check_writing(&self, id: i64) -> io::Result<()> {
        let name = format!("probe-{id:016x}");
        self.write_mark(&name, "").await?;
        let deleted = within(OPERATION_TIMEOUT, self.store.delete(&self.prefix.clone().join(name))).await?;
        deleted
            .map_err(|error| io::Error::other(format!("the bucket refuses a delete; grant s3:DeleteObject ({error})")))
    }

    /// Checks that the bucket says so if it lacks an object. Otherwise, no loss would be repaired.
    pub(super) async fn check_missing(&self) -> io::Result<()> {
        let path = self.prefix.clone().join("never-written");
        let read = within(OPERATION_TIMEOUT, self.store.get(&path)).await?;
        found(read).map(drop).map_err(|error| {
            io::Error::other(format!(
                "the bucket does not answer NoSuchKey for an object that it lacks; grant s3:ListBucket ({error})"
            ))
        })
    }

    pub(super) async fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()> {
        let _permit = self.puts.enter().await?;
        self.write(&self.path(name, id), bytes).await
    }

    /// Opens a part of an object. `None` if the object does not exist. Blocks, as the reader does.
    pub(super) fn open(&self, name: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>> {
        let mut download = Download {
            store: self.store.clone(),
            path: self.path(name, id),
            rest: range,
            chunks: stream::empty().boxed(),
            chunk: Bytes::new(),
            streams: Arc::clone(&self.streams),
            gets: Arc::clone(&self.gets),
            runtime: self.runtime.clone(),
        };
        Ok(download.request()?.then(|| Box::new(download) as _))
    }

    pub(super) async fn delete(&self, objects: &[(Name, ObjectId)]) -> io::Result<()> {
        let paths = Vec::from_iter(objects.iter().map(|(name, id)| Ok(self.path(*name, *id))));
        let mut deleted = self.store.delete_stream(stream::iter(paths).boxed());
        while let Some(result) = within(OPERATION_TIMEOUT, deleted.next()).await? {
            found(result)?;
        }
        Ok(())
    }

    /// Returns the objects of a mailbox.
    pub(super) async fn list(&self, name: Name) -> io::Result<HashSet<ObjectId>> {
        let _permit = self.gets.enter().await?;
        let mut listing = self.store.list(Some(&self.folder(name)));
        let mut ids = HashSet::new();
        while let Some(object) = within(OPERATION_TIMEOUT, listing.try_next())
            .await?
            .map_err(io::Error::other)?
        {
            ids.extend(object.location.filename().and_then(ObjectId::parse));
        }
        Ok(ids)
    }

    fn folder(&self, name: Name) -> Path {
        let [outer, inner] = name.segments();
        self.prefix.clone().join(outer).join(inner)
    }

    fn path(&self, name: Name, id: ObjectId) -> Path {
        self.folder(name).join(id.to_string())
    }

    async fn write(&self, path: &Path, bytes: Vec<u8>) -> io::Result<()> {
        let timeout = OPERATION_TIMEOUT * (1 + bytes.len() / BYTES_PER_TIMEOUT) as u32;
        let written = within(timeout, self.store.put(path, bytes.into())).await?;
        written.map(drop).map_err(io::Error::other)
    }
}

impl Bulkhead {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            permits: Semaphore::new(CALLS_MAX),
            is_jammed: false.into(),
        })
    }

    async fn enter(&self) -> io::Result<SemaphorePermit<'_>> {
        let permit = match self.is_jammed.load(Ordering::Relaxed) {
            true => self.permits.try_acquire().ok(),
            false => within(TURN_TIMEOUT, self.permits.acquire())
                .await
                .ok()
                .and_then(Result::ok),
        };
        self.is_jammed.store(permit.is_none(), Ordering::Relaxed);
        permit.ok_or_else(|| io::Error::new(io::ErrorKind::NotConnected, "too many calls wait for the bucket"))
    }
}

/// A part of an object.
struct Download {
    store: AmazonS3,
    path: Path,
    /// The bytes that have not been requested yet.
    rest: Range<u64>,
    chunks: BoxStream<'static, object_store::Result<Bytes>>,
    chunk: Bytes,
    streams: Arc<Semaphore>,
    gets: Arc<Bulkhead>,
    runtime: Handle,
}

impl Download {
    /// Requests the next bytes, and returns whether the object exists. With a free permit, it
    /// requests all remaining bytes as a stream, which holds the permit until it is dropped.
    /// Without one, it reads only the next `SLICE_BYTES` into memory.
    fn request(&mut self) -> io::Result<bool> {
        let _turn = self.runtime.block_on(self.gets.enter())?;
        let Range { start, end } = self.rest;
        let permit = Arc::clone(&self.streams).try_acquire_owned().ok();
        self.rest.start = if permit.is_some() {
            end
        } else {
            end.min(start + SLICE_BYTES)
        };
        let options = GetOptions::new().with_range(Some(start..self.rest.start));
        let chunks = run::<object_store::Result<_>>(&self.runtime, async {
            let object = self.store.get_opts(&self.path, options).await?;
            Ok(match permit {
                Some(permit) => object.into_stream().inspect(move |_| _ = &permit).boxed(),
                // A copy, because the bytes may be a part of the connection's buffer.
                None => stream::iter([Ok(Bytes::copy_from_slice(&object.bytes().await?))]).boxed(),
            })
        });
        match chunks? {
            // The object is too short.
            Err(error) if error.to_string().contains("<Code>InvalidRange</Code>") => Ok(false),
            chunks => Ok(found(chunks)?.map(|chunks| self.chunks = chunks).is_some()),
        }
    }
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match run(&self.runtime, self.chunks.try_next())?.map_err(io::Error::other)? {
                Some(chunk) => self.chunk = chunk,
                None if self.rest.is_empty() || !self.request()? => return Ok(0),
                None => {}
            }
        }
        (&mut self.chunk).reader().read(buffer)
    }
}

fn run<T>(runtime: &Handle, operation: impl Future<Output = T>) -> io::Result<T> {
    runtime.block_on(within(OPERATION_TIMEOUT, operation))
}

async fn within<T>(timeout: Duration, operation: impl Future<Output = T>) -> io::Result<T> {
    let timed = tokio::time::timeout(timeout, operation).await;
    timed.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the bucket does not answer"))
}

/// A gateway that is being replaced and an unknown bucket answer 404 too, and their objects exist.
fn found<T>(result: object_store::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(Error::NotFound { source, .. }) if source.to_string().contains("<Code>NoSuchKey</Code>") => Ok(None),
        result => result.map(Some).map_err(io::Error::other),
    }
}

fn with_remedy(error: io::Error) -> io::Error {
    io::Error::other(format!(
        "{error}; check --bucket, and AWS_ENDPOINT_URL, AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
    ))
}
