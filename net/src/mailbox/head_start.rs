//! Reaches a mailbox while libp2p makes its first connection to the relay. That takes four round
//! trips, and one request tells all that a visit needs.

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use futures::FutureExt as _;

use super::{HttpClient, client::Relay, visitor::identify};
use crate::{
    replica::SharedReplica,
    status::{RelayState, RelayStatus},
    storage::Pending,
};

#[derive(Default)]
pub(super) enum HeadStart {
    #[default]
    NotBegun,
    Identifying(Pending<Option<Relay>>),
    Identified(Relay),
    /// The status of the relay decides from now on.
    Ended,
}

impl HeadStart {
    /// Returns the relay, while the first attempt of libp2p is under way.
    pub(super) fn relay(&mut self, status: &RelayStatus) -> Option<Relay> {
        match self {
            Self::NotBegun => {}
            _ if !is_first_attempt(status) => *self = Self::Ended,
            Self::Identified(relay) if status.peer.is_none_or(|peer| peer == relay.peer) => return Some(relay.clone()),
            _ => {}
        }
        None
    }

    /// Returns whether the relay has just answered.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        status: &RelayStatus,
        store: &Arc<SharedReplica>,
        http: &Arc<dyn HttpClient>,
    ) -> bool {
        if matches!(self, Self::NotBegun)
            && status.services.is_none()
            && is_first_attempt(status)
            && store.settings().is_online()
        {
            let identified = identify(Arc::clone(store), Arc::clone(http), status.address.clone());
            *self = Self::Identifying(Box::pin(identified.map(|answer| Some(answer.ok()?.0))));
        }
        if let Self::Identifying(answer) = self
            && let Poll::Ready(relay) = answer.poll_unpin(cx)
        {
            *self = relay.map_or(Self::Ended, Self::Identified);
            return true;
        }
        false
    }
}

fn is_first_attempt(status: &RelayStatus) -> bool {
    status.state == RelayState::Connecting && status.error.is_none()
}
