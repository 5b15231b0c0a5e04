//! Deliberate bugs, put into the engine to prove that the tests would find them (mutation testing).
//!
//! Each is a mistake that is easily made in a replicated store. A build without the feature
//! `mutations` contains none of them: `Mutated::is` is then constant and the compiler removes the
//! branches.

/// A deliberate bug.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mutation {
    /// A session merges the peer's version vector at its HELLO, before the events have arrived.
    ContextAtHello,
    /// Events of a session become visible before its END.
    VisibleBeforeEnd,
    /// A transaction is applied although earlier ones of its author are missing. The version vector
    /// then covers events that the replica never received.
    VectorOverGaps,
    /// Events that reach the sender during a session are not sent, but the END covers them.
    NoCatchUp,
    /// After a crash that lost writes, the replica continues to write under its former author id.
    AuthorResumed,
    /// A copied profile continues to write under the author id of the original.
    AuthorCloned,
    /// Evicting a value also removes its dot.
    DotEvicted,
    /// A value may be evicted before it is on the disk.
    ValueEvictedEarly,
    /// The record ring holds the records of deletes only, and a dead event without a record counts
    /// as having removed nothing.
    RingOfDeletes,
    /// An author without live entries is dropped from the version vector.
    AuthorForgotten,
    /// The idempotency log is lost when a replica is opened again.
    RequestForgotten,
    /// A write that another tab requested is gossiped before it is durable.
    GossipBeforeDurable,
    /// Two different events under one dot are left as they are.
    ForkUnresolved,
    /// Offline writes continue under an author id that other members know.
    AuthorKeptOffline,
    /// Replicas with equal version vectors count as in sync, even if their contents differ.
    ContentsIgnored,
    /// A put without a context removes all siblings, also those that plain reads never showed.
    HiddenSuperseded,
    /// A peer may bring any number of authors.
    AuthorsUnlimited,
    /// A session may make the frontier longer than a replica accepts when it is opened.
    TipsUnlimited,
}

impl Mutation {
    /// All deliberate bugs.
    pub const ALL: [Self; 18] = [
        Self::ContextAtHello,
        Self::VisibleBeforeEnd,
        Self::VectorOverGaps,
        Self::NoCatchUp,
        Self::AuthorResumed,
        Self::AuthorCloned,
        Self::DotEvicted,
        Self::ValueEvictedEarly,
        Self::RingOfDeletes,
        Self::AuthorForgotten,
        Self::RequestForgotten,
        Self::GossipBeforeDurable,
        Self::ForkUnresolved,
        Self::AuthorKeptOffline,
        Self::ContentsIgnored,
        Self::HiddenSuperseded,
        Self::AuthorsUnlimited,
        Self::TipsUnlimited,
    ];
}

/// The deliberate bug of a replica, if it has one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Mutated {
    #[cfg(feature = "mutations")]
    mutation: Option<Mutation>,
}

impl Mutated {
    /// Selects the deliberate bug.
    #[cfg(feature = "mutations")]
    pub fn new(mutation: Option<Mutation>) -> Self {
        Self { mutation }
    }

    #[cfg(feature = "mutations")]
    pub(crate) fn is(self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    #[cfg(not(feature = "mutations"))]
    pub(crate) fn is(self, _: Mutation) -> bool {
        false
    }
}
