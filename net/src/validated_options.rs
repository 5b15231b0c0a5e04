//! The options after validation.

use gossipstore_core::{
    cache::Limits,
    disk::Membership,
    id::{ReplicaId, StoreId},
    membership::Invitation,
    replica::Config,
};

use crate::{
    error::{OpenError, system_error},
    options::{FileLimit, IceServer, Options},
    runtime::random::random_bytes,
    status::{RelayState, RelayStatus},
    transport::{address, address::RelayAddress},
};

/// Valid options, with the random seed for the replica.
pub(crate) struct ValidatedOptions {
    /// The invitation that others join the store with.
    pub(crate) invitation: Invitation,
    pub(crate) relays: Vec<RelayAddress>,
    pub(crate) ice: Option<Vec<IceServer>>,
    /// The id written into the stored data, so that it is not mistaken for another store's.
    pub(crate) disk_id: StoreId,
    pub(crate) replica: ReplicaId,
    pub(crate) cache: Limits,
    pub(crate) files: FileLimit,
    pub(crate) is_disconnected: bool,
    seed: [u8; 32],
}

/// The least number of bytes of values that one session may bring, however small the cache is. With
/// a lower limit a catch-up would take very many sessions.
const SESSION_VALUE_BYTES_MIN: usize = 1024 * 1024;

/// The most bytes of values that a pack brings at once. The others follow in a second pass.
const REPLAY_BYTES_MAX: usize = 16 * 1024 * 1024;

impl ValidatedOptions {
    pub(crate) fn new(options: Options, membership: Membership) -> Result<Self, OpenError> {
        let relays = address::parse(&membership.relays)?;
        Ok(Self {
            disk_id: StoreId::from_name(&options.name),
            replica: membership.replica,
            invitation: Invitation {
                name: options.name,
                secret: membership.secret,
                relays: membership.relays,
                expires: None,
            },
            relays,
            ice: options.ice,
            cache: options.cache,
            files: options.files,
            is_disconnected: options.is_disconnected,
            seed: random_bytes().map_err(|error| system_error(&error))?,
        })
    }

    /// Replaces all that was drawn at random.
    pub(crate) fn seeded(self, seed: [u8; 32]) -> Self {
        let replica = Config::new(self.disk_id, seed).replica;
        Self { replica, seed, ..self }
    }

    pub(crate) fn config(&self) -> Config {
        let config = Config::new(self.invitation.secret.store(), self.seed);
        // The values that a session brings are in memory in addition to the cache.
        let cache_bytes = usize::try_from(self.cache.max_bytes()).unwrap_or(usize::MAX);
        Config {
            replica: self.replica,
            values: self.cache,
            value_bytes_max: cache_bytes.clamp(SESSION_VALUE_BYTES_MIN, config.value_bytes_max),
            ..config
        }
    }

    /// Like [`Self::config`], for a replica whose values can be evicted to a storage.
    pub(crate) fn stored_config(&self) -> Config {
        let config = self.config();
        Config {
            replay_bytes_max: config.value_bytes_max.min(REPLAY_BYTES_MAX),
            ..config
        }
    }

    /// The status of the relays before any was reached.
    pub(crate) fn initial_relay_status(&self) -> Vec<RelayStatus> {
        let status = |address: &RelayAddress| RelayStatus {
            address: address.text.clone(),
            state: RelayState::Connecting,
            error: None,
            unresponsive: false,
            clock_ahead_ms: None,
            peer: address.peer,
            services: None,
        };
        self.relays.iter().map(status).collect()
    }
}
