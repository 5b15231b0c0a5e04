//! Gives a store a driver at an endpoint whenever it is to be online.

use std::{
    sync::Arc,
    task::{Context, Poll, ready},
};

use futures::{FutureExt as _, channel::oneshot};

use crate::{endpoint::Endpoints, options::IceServer, replica::SharedReplica, transport::address::RelayAddress};

#[derive(Debug)]
pub(super) struct Attachment {
    pub(super) endpoints: Endpoints,
    /// The relays of the options. Without any, the store needs no endpoint.
    relays: Vec<RelayAddress>,
    ice: Option<Vec<IceServer>>,
    /// Resolves when the driver has ended. It does that by itself, when the store goes offline.
    driver: Option<oneshot::Receiver<()>>,
}

impl Attachment {
    pub(super) fn new(relays: Vec<RelayAddress>, ice: Option<Vec<IceServer>>) -> Self {
        Self {
            endpoints: Endpoints::default(),
            relays,
            ice,
            driver: None,
        }
    }

    /// Starts a driver if one is needed.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, replica: &Arc<SharedReplica>) {
        while !self.relays.is_empty()
            && self.poll_detached(cx).is_ready()
            && replica.settings().is_online()
            && !replica.phase().is_closing()
        {
            match self.endpoints.attach(replica, &self.relays, &self.ice) {
                Ok(driver) => self.driver = Some(driver),
                Err(error) => {
                    let reason = format!("the network cannot be set up: {error}");
                    replica.with_relays(|relays| relays.update_sockets(|socket| socket.fail(&reason)));
                    self.relays.clear();
                }
            }
        }
    }

    /// Ready while there is no driver.
    pub(super) fn poll_detached(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(driver) = &mut self.driver {
            // The sender is dropped at the end.
            let _ = ready!(driver.poll_unpin(cx));
            self.driver = None;
        }
        Poll::Ready(())
    }
}
