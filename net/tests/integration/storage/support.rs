//! An open store on a given storage.

use gossipstore_core::replica::{Key, Write};
use gossipstore_net::{Handle, OpenError, Options, StoreError, open_stored, storage::Storage};
use tokio::task::JoinHandle;

/// An open store and its node.
pub(crate) struct TestStore {
    pub(crate) handle: Handle,
    pub(crate) node: JoinHandle<()>,
}

impl TestStore {
    pub(crate) async fn new(storage: impl Storage) -> Result<Self, OpenError> {
        Self::with(Options::new("kept"), storage).await
    }

    pub(crate) async fn with(options: Options, storage: impl Storage) -> Result<Self, OpenError> {
        let (node, handle) = open_stored(options, storage).await?;
        let node = tokio::spawn(node.run());
        Ok(Self { handle, node })
    }

    /// Ends the node without a shutdown, like a crash.
    pub(crate) async fn kill(self) {
        self.node.abort();
        assert!(self.node.await.is_err_and(|error| error.is_cancelled()));
    }

    pub(crate) async fn close(self) {
        self.handle.close().await;
        self.node.await.expect("the node does not panic");
    }

    pub(crate) async fn get(&self, key: &str) -> Option<Vec<u8>> {
        let value = self.handle.get(key).await.expect("the value can be read");
        value.map(|value| value.to_vec())
    }

    pub(crate) async fn set(&self, key: &str, value: &[u8]) -> Result<(), StoreError> {
        self.handle.transact(vec![put(key, value)]).await
    }
}

pub(crate) fn put(key: &str, value: &[u8]) -> Write {
    Write::Put {
        key: Key::from(key),
        value: value.into(),
        context: None,
    }
}
