//! The configuration of the transport.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The settings of a transport. The default contains no ICE servers, so it connects peers only
/// within a local network.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Config {
    /// Servers that tell a browser its public address (STUN), or that forward data when there is no
    /// direct path (TURN). None by default: the application must decide which third parties learn
    /// the addresses of users.
    pub ice_servers: Vec<IceServer>,
    /// Maximum duration of the handshake, from the dial or from the other side's first message
    /// until the connection is open. 20 seconds by default: ICE takes a few seconds on slow
    /// networks, and gives up after about 15.
    pub handshake_timeout: Duration,
}

/// A STUN or TURN server.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IceServer {
    /// The addresses of the server, such as `stun:stun.example.org:3478` or
    /// `turns:turn.example.org:443?transport=tcp`.
    pub urls: Vec<String>,
    /// The user name, for TURN servers only.
    pub username: Option<String>,
    /// The password, for TURN servers only.
    pub credential: Option<String>,
}

impl IceServer {
    pub(crate) fn is_turn(&self) -> bool {
        self.urls.iter().any(|url| url.starts_with("turn"))
    }
}

impl Config {
    /// Sets the ICE servers.
    pub fn with_ice_servers(mut self, servers: Vec<IceServer>) -> Self {
        self.ice_servers = servers;
        self
    }

    /// Sets the maximum duration of the handshake.
    pub fn with_handshake_timeout(mut self, timeout: Duration) -> Self {
        self.handshake_timeout = timeout;
        self
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            ice_servers: Vec::new(),
            handshake_timeout: Duration::from_secs(20),
        }
    }
}

/// The configuration that a transport shares with its behaviour.
#[derive(Clone, Debug)]
pub(crate) struct SharedConfig(Arc<Mutex<Config>>);

impl SharedConfig {
    pub(crate) fn new(config: Config) -> Self {
        Self(Arc::new(Mutex::new(config)))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Config> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
