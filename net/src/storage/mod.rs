//! The storage interface: the operations that the node requires.
//!
//! The replica's disk format (`gossipstore_core::disk`) only needs a map from byte keys to byte
//! records with atomic transactions. A storage need not know the format.

pub(crate) mod loading;
mod partial_query;
pub(crate) mod partial_store;
pub(crate) mod reads;
pub(crate) mod takeover;
pub(crate) mod writer;

#[cfg(any(test, feature = "contract"))]
pub mod contract;
mod labels;
mod memory;
#[cfg(not(target_arch = "wasm32"))]
mod redb;
mod sealed;

use std::{fmt, future::pending, sync::Arc};

use futures::TryFutureExt as _;
use gossipstore_core::disk::Transaction;
pub use memory::MemoryStorage;
pub use sealed::SealedStorage;

#[cfg(not(target_arch = "wasm32"))]
pub use self::redb::RedbStorage;
pub use crate::error::StorageError;
use crate::status::StorageKind;

/// A future of a storage operation. It makes progress without other futures being polled.
pub type Pending<T> = PendingFor<'static, T>;

/// A boxed future that may borrow. It is `Send` on platforms with threads.
#[cfg(not(target_arch = "wasm32"))]
pub type PendingFor<'a, T> = futures::future::BoxFuture<'a, T>;
/// A boxed future that may borrow. It is `Send` on platforms with threads.
#[cfg(target_arch = "wasm32")]
pub type PendingFor<'a, T> = futures::future::LocalBoxFuture<'a, T>;

/// A record: its key and its bytes.
pub type Record = (Vec<u8>, Vec<u8>);

/// About how many bytes of records [`Storage::read`] returns at a time: few enough to hold them in
/// memory twice, and enough to make the cost of each call negligible.
pub const READ_BYTES: usize = 1024 * 1024;

/// A storage for the records of one replica. No other process may write to the same records at the
/// same time.
pub trait Storage: fmt::Debug + MaybeSend + 'static {
    /// Returns the kind of storage, for the status.
    fn kind(&self) -> StorageKind;

    /// Returns about [`READ_BYTES`] of records in the order of their keys: after the key `after` or
    /// from the first, and before the key `end`. Returns none when there are no more.
    fn read(&mut self, after: Option<&[u8]>, end: &[u8]) -> Pending<Result<Vec<Record>, StorageError>>;

    /// Applies a transaction atomically. If a record already exists under its guard key, nothing is
    /// applied and the result is [`StorageError::Superseded`]. Resolves when the transaction
    /// survives a crash of the process and of the machine.
    ///
    /// The caller waits for the result before the next call. A transaction may have been applied in
    /// spite of an error, so the caller reads its outcome before it repeats it.
    fn write(&mut self, transaction: Arc<Transaction>) -> Pending<Result<(), StorageError>>;

    /// Returns a reader for single records, which works in parallel with all other operations. A
    /// storage with exclusive access stays open as long as one of its readers exists.
    fn reader(&self) -> Box<dyn StorageReader>;

    /// Resolves when the storage is lost while no operation is running: with
    /// [`StorageError::Gone`], or with [`StorageError::Disconnected`] if it could not connect
    /// again. After the latter the caller calls this method again.
    fn lost(&mut self) -> Pending<StorageError> {
        Box::pin(pending())
    }
}

/// Reads single records of a storage.
pub trait StorageReader: fmt::Debug + MaybeSend + MaybeSync + 'static {
    /// Returns the last record whose key is equal to or less than `upto`.
    fn last(&self, upto: &[u8]) -> Pending<Result<Option<Record>, StorageError>>;

    /// Returns [`Self::last`] of `first`, and then at most `count` of the following records whose
    /// keys are at most `upto`. All are from one moment. A storage whose reads are cheap need not
    /// read ahead.
    fn read_ahead(&self, first: &[u8], upto: &[u8], count: usize) -> Pending<Result<Vec<Record>, StorageError>> {
        let _ = (upto, count);
        Box::pin(self.last(first).map_ok(Vec::from_iter))
    }

    /// Returns [`Self::last`] of `first`, and then all following records whose keys are at most
    /// `upto`, or at least `count` of them. `None` if the storage cannot list them in their order.
    fn read_range(
        &self,
        first: &[u8],
        upto: &[u8],
        count: usize,
    ) -> Option<Pending<Result<Vec<Record>, StorageError>>> {
        let _ = (first, upto, count);
        None
    }
}

/// Implements [`StorageReader::read_range`] for a storage that is its own reader.
pub fn read_range_of(
    mut storage: impl Storage + StorageReader,
    first: &[u8],
    upto: &[u8],
    count: usize,
) -> Pending<Result<Vec<Record>, StorageError>> {
    let (mut after, end) = (first.to_vec(), [upto, &[0]].concat());
    Box::pin(async move {
        let mut records = Vec::from_iter(storage.last(&after).await?);
        while records.len() <= count {
            let next = storage.read(Some(&after), &end).await?;
            let Some((last, _)) = next.last() else { break };
            after.clone_from(last);
            records.extend(next);
        }
        Ok(records)
    })
}

cfg_select! {
    target_arch = "wasm32" => {
        /// `Send` on platforms with threads.
        pub trait MaybeSend {}
        impl<T> MaybeSend for T {}

        /// `Sync` on platforms with threads.
        pub trait MaybeSync {}
        impl<T> MaybeSync for T {}
    }
    _ => {
        pub use std::marker::{Send as MaybeSend, Sync as MaybeSync};
    }
}
