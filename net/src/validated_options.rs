//! The options after validation.

use gossipstore_core::{
    cache::Limits, disk::StoredMembership, id::StoreId, replica::Config, roster::Roster, time::Timestamp,
};

use crate::{
    error::{OpenError, damaged, system_error},
    options::{FileLimit, IceServer, Options},
    status::RelayStatus,
    transport::{address, address::RelayAddress},
};

/// Valid options, with the random seed for the replica.
pub(crate) struct ValidatedOptions {
    pub(crate) name: String,
    pub(crate) roster: Roster,
    pub(crate) relays: Vec<RelayAddress>,
    pub(crate) ice: Option<Vec<IceServer>>,
    /// The id written into the stored data, so that it is not mistaken for another store's.
    pub(crate) disk_id: StoreId,
    pub(crate) cache: Limits,
    pub(crate) files: FileLimit,
    pub(crate) is_disconnected: bool,
    pub(crate) needs_token: bool,
    pub(crate) is_log_only: bool,
    bundle_bytes: Option<usize>,
    seed: [u8; 32],
}

/// The least number of bytes of values that one session may bring, however small the cache is. With
/// a lower limit a catch-up would take very many sessions.
const SESSION_VALUE_BYTES_MIN: usize = 1024 * 1024;

/// The most bytes of values from the bundles of packs that the stage keeps in memory. Further
/// values are deferred: their keys are staged without them, and they are loaded afterwards.
const BUNDLED_VALUE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The most bytes and authors that a device takes into the store of an account, which a thief may
/// fill. The hints of a full list have less than half of these bytes.
const ACCOUNT_BYTES_MAX: usize = 4 * 1024 * 1024;
const ACCOUNT_AUTHORS_MAX: usize = 100_000;

impl ValidatedOptions {
    pub(crate) fn new(options: Options, stored: StoredMembership, now: Timestamp) -> Result<Self, OpenError> {
        let roster = Roster::open(stored.membership, &stored.roster, options.member_name, now);
        let mut roster = roster.map_err(|error| damaged(&error))?;
        let relays = address::parse(&roster.membership().relays)?;
        if let Some(delegation) = options.membership.as_ref().and_then(|given| given.delegation()) {
            roster.use_delegation(delegation, now);
        }
        if let Some(invitation) = &options.invitation {
            roster.use_ticket(&invitation.ticket, now);
        }
        Ok(Self {
            disk_id: StoreId::from_name(&options.name),
            name: options.name,
            roster,
            relays,
            ice: options.ice,
            cache: options.cache,
            files: options.files,
            is_disconnected: options.is_disconnected,
            needs_token: options.needs_token,
            is_log_only: options.is_log_only,
            bundle_bytes: options.bundle_bytes,
            seed: options
                .environment
                .random_bytes()
                .map_err(|error| system_error(&error))?,
        })
    }

    /// Replaces the seed that was drawn at random.
    pub(crate) fn seeded(self, seed: [u8; 32]) -> Self {
        Self { seed, ..self }
    }

    pub(crate) fn config(&self) -> Config {
        let config = Config::new(self.roster.membership().store, self.seed);
        // The values that a session brings are in memory in addition to the cache.
        let cache_bytes = usize::try_from(self.cache.max_bytes()).unwrap_or(usize::MAX);
        let is_account = self.roster.is_account();
        Config {
            capacity: is_account.then_some(ACCOUNT_BYTES_MAX),
            authors_max: if is_account {
                ACCOUNT_AUTHORS_MAX
            } else {
                config.authors_max
            },
            member: self.roster.me(),
            values: self.cache,
            bundle_bytes: self.bundle_bytes.unwrap_or(usize::MAX).clamp(1, config.bundle_bytes),
            value_bytes_max: cache_bytes.clamp(SESSION_VALUE_BYTES_MIN, config.value_bytes_max),
            ..config
        }
    }

    /// Like [`Self::config`], for a replica whose values can be evicted to a storage.
    pub(crate) fn stored_config(&self) -> Config {
        let config = self.config();
        Config {
            bundled_value_bytes_max: config.value_bytes_max.min(BUNDLED_VALUE_BYTES_MAX),
            saves_stage: true,
            ..config
        }
    }

    /// The status of the relays before any was reached.
    pub(crate) fn initial_relay_status(&self) -> Vec<RelayStatus> {
        self.relays
            .iter()
            .map(|relay| RelayStatus::connecting(&relay.text, relay.peer))
            .collect()
    }
}
