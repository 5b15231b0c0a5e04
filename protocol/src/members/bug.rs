//! Deliberate bugs of the log, which the simulation must find (mutation testing).

/// A deliberate bug. Only a build with the feature `mutations` can have one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LogBug {
    /// An admin's operation is valid although its remover had not seen it.
    UnseenActCounts,
    /// A lower admin ends the appointment of a higher one.
    LowerEndsHigher,
    /// The higher of two concurrent roles wins.
    HigherRoleWins,
    /// An operation counts although some that it lists are missing.
    SeenNotRequired,
    /// Invalid operations are stored.
    InvalidStored,
    /// An invitation outlives its admin.
    InvitationOutlivesAdmin,
    /// An invitation stays open for a removed member who came by it.
    InvitationStaysOpen,
    /// Closing an invitation has no effect on joins.
    CloseIgnored,
    /// Closing an invitation lists more joins than it has uses.
    SurplusListed,
    /// A lower admin closes an invitation for admins.
    LowerClosesAdminInvitation,
    /// Every join is let in, whoever sends it.
    NewcomersUnchecked,
    /// A join is let in by an operation that is valid only with it.
    JoinListsItself,
    /// The packs that an operation lists do not become valid.
    PacksIgnored,
    /// The packs that a former writer lists stay valid.
    AnybodyListsPacks,
    /// Signatures are not verified.
    SignatureUnchecked,
    /// A relay serves a reader as a writer.
    RelayTakesReaders,
}

/// The deliberate bug of a log, if it has one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bugs(#[cfg(feature = "mutations")] pub(super) Option<LogBug>);

impl Bugs {
    #[cfg(feature = "mutations")]
    pub(crate) fn has(self, bug: LogBug) -> bool {
        self.0 == Some(bug)
    }

    #[cfg(not(feature = "mutations"))]
    pub(crate) fn has(self, _: LogBug) -> bool {
        false
    }
}
