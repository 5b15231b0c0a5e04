//! How a store wants to use the network.

use std::sync::Arc;

use crate::options::{IceServer, Token};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Settings {
    /// Whether the application has switched the network off.
    pub(crate) is_disconnected: bool,
    pub(crate) needs_token: bool,
    /// See [`Options::is_log_only`](crate::Options::is_log_only).
    pub(crate) is_log_only: bool,
    pub(crate) token: Option<Token>,
    /// See [`Handle::set_ice_servers`](crate::Handle::set_ice_servers).
    pub(crate) ice: Option<Arc<[IceServer]>>,
    /// How often a caller has reported a change of the network.
    pub(crate) network_changes: u64,
}

impl Settings {
    /// Returns whether the relays may be used.
    pub(crate) fn is_online(&self) -> bool {
        !self.is_disconnected && (self.token.is_some() || !self.needs_token)
    }
}
