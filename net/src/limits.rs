//! Limits that several modules share.

/// The greatest number of links of an endpoint, including those that other devices dialled. Each
/// costs memory for its streams. A refused member finds others.
pub(crate) const LINKS_MAX: usize = 128;

/// The greatest number of stores on one endpoint. Around midnight each has two registrations, and a
/// relay allows 512. Further stores share another endpoint.
pub(crate) const STORES_MAX: usize = 256;
