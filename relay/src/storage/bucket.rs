//! Mailboxes in a bucket of an S3-compatible service, with the same paths as in a folder.
//!
//! An index is replaced by a conditional write (`If-Match`, `If-None-Match`). It is never deleted:
//! a deletion has no condition, so it could hit an index that another process has just written.

use std::{
    collections::HashMap,
    io::{self, Read},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use bytes::{Buf as _, Bytes};
use futures::{StreamExt as _, TryStreamExt as _, stream, stream::BoxStream};
use object_store::{
    ClientConfigKey, Error, GetOptions, ObjectStore as _, ObjectStoreExt as _, PutMode, RetryConfig, UpdateVersion,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey},
    path::Path,
};
use tokio::{runtime::Handle, sync::Semaphore};

use super::{
    EMPTY_INDEX_BYTES_MAX, Found, INDEX, Name, ObjectId, Objects, RECORD, SweepPlan, Version, parse_first_byte,
};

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

#[derive(Debug)]
pub(super) struct Bucket {
    store: AmazonS3,
    prefix: Path,
    streams: Arc<Semaphore>,
    runtime: Handle,
}

impl Bucket {
    /// Opens a bucket, and checks that it can be written and honours conditions.
    pub(super) fn open(url: &str) -> io::Result<Self> {
        let path = url
            .strip_prefix("s3://")
            .ok_or_else(|| io::Error::other("the URL must begin with s3://"))?;
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        // This fails if the process has chosen a provider already.
        let _ = rustls::crypto::ring::default_provider().install_default();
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
        let bucket = Self {
            store: builder.build().map_err(io::Error::other)?,
            prefix: Path::parse(prefix).map_err(io::Error::other)?,
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            runtime: Handle::current(),
        };
        bucket.probe()?;
        Ok(bucket)
    }

    /// Tests conditional writes on a temporary object. Creating it must succeed only once, and so
    /// must replacing one version of it. Otherwise two processes could overwrite each other's
    /// index.
    fn probe(&self) -> io::Result<()> {
        let path = self.prefix.clone().join(format!("probe-{}", ObjectId::random()?));
        let write = |expected, byte| self.swap(&path, expected, vec![byte]);
        let is_created = write(None, 1)?;
        let first = self.read(&path)?.map(|(_, version)| version);
        let outcomes = [
            is_created,
            write(None, 2)?,
            write(first.as_ref(), 3)?,
            write(first.as_ref(), 4)?,
        ];
        self.run(self.store.delete(&path))?.map_err(io::Error::other)?;
        match outcomes {
            [true, false, true, false] => Ok(()),
            _ => Err(io::Error::other(
                "the service ignores the conditions If-Match and If-None-Match of a write",
            )),
        }
    }

    fn folder(&self, name: Name) -> Path {
        let [outer, inner] = name.segments();
        self.prefix.clone().join(outer).join(inner)
    }

    fn path(&self, name: Name, file: &str) -> Path {
        self.folder(name).join(file)
    }

    fn write(&self, path: &Path, bytes: Vec<u8>) -> io::Result<()> {
        let timeout = OPERATION_TIMEOUT * (1 + bytes.len() / BYTES_PER_TIMEOUT) as u32;
        run_within(timeout, &self.runtime, self.store.put(path, bytes.into()))?
            .map(drop)
            .map_err(io::Error::other)
    }

    fn read(&self, path: &Path) -> io::Result<Option<(Vec<u8>, Version)>> {
        let read = self.run(async {
            let object = self.store.get(path).await?;
            let version = Version(object.meta.e_tag.clone().unwrap_or_default());
            Ok((object.bytes().await?.into(), version))
        });
        found(read?)
    }

    fn swap(&self, path: &Path, expected: Option<&Version>, bytes: Vec<u8>) -> io::Result<bool> {
        let update = |Version(tag): &Version| {
            PutMode::Update(UpdateVersion {
                e_tag: Some(tag.clone()),
                version: None,
            })
        };
        let mode = expected.map_or(PutMode::Create, update);
        match self.run(self.store.put_opts(path, bytes.into(), mode.into()))? {
            Ok(_) => Ok(true),
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => Ok(false),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    fn run<T>(&self, operation: impl Future<Output = T>) -> io::Result<T> {
        run(&self.runtime, operation)
    }
}

impl Objects for Bucket {
    fn read_index(&self, name: Name) -> io::Result<Option<(Vec<u8>, Version)>> {
        self.read(&self.path(name, INDEX))
    }

    fn swap_index(&self, name: Name, expected: Option<&Version>, bytes: Vec<u8>) -> io::Result<bool> {
        self.swap(&self.path(name, INDEX), expected, bytes)
    }

    fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()> {
        self.write(&self.path(name, &id.to_string()), bytes)
    }

    fn open(&self, name: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>> {
        let mut download = Download {
            store: self.store.clone(),
            path: self.path(name, &id.to_string()),
            rest: range,
            chunks: stream::empty().boxed(),
            chunk: Bytes::new(),
            streams: Arc::clone(&self.streams),
            runtime: self.runtime.clone(),
        };
        Ok(download.request()?.then(|| Box::new(download) as _))
    }

    fn delete(&self, name: Name, ids: &[ObjectId]) -> io::Result<()> {
        let paths: Vec<_> = ids.iter().map(|id| Ok(self.path(name, &id.to_string()))).collect();
        let mut deleted = self.store.delete_stream(stream::iter(paths).boxed());
        while let Some(result) = self.run(deleted.next())? {
            found(result)?;
        }
        Ok(())
    }

    fn objects(&self, name: Name) -> io::Result<Vec<ObjectId>> {
        let mut ids = Vec::new();
        let mut objects = self.store.list(Some(&self.folder(name)));
        while let Some(object) = self.run(objects.try_next())?.map_err(io::Error::other)? {
            ids.extend(object.location.filename().and_then(ObjectId::parse));
        }
        Ok(ids)
    }

    fn first_bytes(&self) -> io::Result<Vec<u8>> {
        let listed = self.run(self.store.list_with_delimiter(Some(&self.prefix)))?;
        let folders = listed.map_err(io::Error::other)?.common_prefixes;
        Ok(folders
            .iter()
            .filter_map(|outer| parse_first_byte(outer.filename()?))
            .collect())
    }

    fn list(&self, first_byte: u8) -> io::Result<Vec<Found>> {
        let outer = self.prefix.clone().join(format!("{first_byte:02x}"));
        let mut mailboxes = HashMap::<_, Vec<_>>::new();
        let mut objects = self.store.list(Some(&outer));
        while let Some(object) = self.run(objects.try_next())?.map_err(io::Error::other)? {
            let mut segments = object.location.as_ref().rsplit('/');
            let file = segments.next().unwrap_or_default();
            let name = segments.next().and_then(|inner| Name::parse(first_byte, inner));
            if let Some(name) = name.filter(|_| file != INDEX || object.size > EMPTY_INDEX_BYTES_MAX) {
                mailboxes.entry(name).or_default().extend(ObjectId::parse(file));
            }
        }
        Ok(mailboxes.into_iter().map(|(name, ids)| (name, Ok(ids))).collect())
    }

    fn retire(&self, _: Name) -> io::Result<()> {
        Ok(())
    }

    fn read_record(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.read(&self.prefix.clone().join(RECORD))?.map(|(bytes, _)| bytes))
    }

    fn write_record(&self, bytes: Vec<u8>) -> io::Result<()> {
        self.write(&self.prefix.clone().join(RECORD), bytes)
    }

    fn sweep_plan(&self) -> SweepPlan {
        // Each mailbox costs a request, which takes a round trip and is paid for.
        SweepPlan {
            interval: Duration::from_secs(24 * 60 * 60),
            threads: 16,
        }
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
    runtime: Handle,
}

impl Download {
    /// Requests the next bytes, and returns whether the object exists. With a free permit, it
    /// requests all remaining bytes as a stream, which holds the permit until it is dropped.
    /// Without one, it reads only the next `SLICE_BYTES` into memory.
    fn request(&mut self) -> io::Result<bool> {
        let Range { start, end } = self.rest;
        let permit = Arc::clone(&self.streams).try_acquire_owned().ok();
        self.rest.start = if permit.is_some() {
            end
        } else {
            end.min(start + SLICE_BYTES)
        };
        let options = GetOptions::new().with_range(Some(start..self.rest.start));
        let chunks = run(&self.runtime, async {
            let object = self.store.get_opts(&self.path, options).await?;
            Ok(match permit {
                Some(permit) => object.into_stream().inspect(move |_| _ = &permit).boxed(),
                // A copy, because the bytes may be a part of the connection's buffer.
                None => stream::iter([Ok(Bytes::copy_from_slice(&object.bytes().await?))]).boxed(),
            })
        });
        Ok(found(chunks?)?.map(|chunks| self.chunks = chunks).is_some())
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
    run_within(OPERATION_TIMEOUT, runtime, operation)
}

fn run_within<T>(timeout: Duration, runtime: &Handle, operation: impl Future<Output = T>) -> io::Result<T> {
    let timed = runtime.block_on(async { tokio::time::timeout(timeout, operation).await });
    timed.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the bucket does not answer"))
}

fn found<T>(result: object_store::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(Error::NotFound { .. }) => Ok(None),
        result => result.map(Some).map_err(io::Error::other),
    }
}
