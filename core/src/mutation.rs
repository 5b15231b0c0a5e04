//! Deliberate bugs, put into the engine to prove that the tests would find them (mutation testing).
//!
//! Each is a mistake that is easily made in a replicated store. A build without the feature
//! `mutations` contains none of them: `Mutated::is` is then constant and the compiler removes the
//! branches.

use gossipstore_relay_protocol::members::LogBug;

/// A deliberate bug.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mutation {
    /// Events of a session become visible before its END.
    VisibleBeforeEnd,
    /// A transaction is applied although earlier ones of its author are missing. The version vector
    /// then covers events that the replica never received.
    VectorOverGaps,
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
    /// A write that waits for a merge supersedes the winners after that merge.
    WinnersReadLate,
    /// A peer may bring any number of authors.
    AuthorsUnlimited,
    /// A session may make the frontier longer than a replica accepts when it is opened.
    TipsUnlimited,
    /// An update of a field replaces values that its caller was not shown.
    UnshownReplaced,
    /// Merge events drop the heads of a row like other siblings.
    HeadsDropped,
    /// Of concurrent inserts of a row, only the winner is read.
    OnlyWinningHead,
    /// A deleted row is shown if an update was concurrent with the delete.
    RowWithoutHead,
    /// Deleting a row removes only its heads.
    DeleteLeavesFields,
    /// An insert writes a head although the row exists.
    InsertOverRow,
    /// Removing a field leaves no marker, so its initial value shows again.
    NoFieldMarker,
    /// Removing an item leaves no marker.
    NoItemMarker,
    /// A removal wins over a concurrent value.
    RemovalWins,
    /// Setting a field leaves its items.
    AssignmentKeepsItems,
    /// Setting a field removes its subtotals.
    AssignmentRemovesSubtotals,
    /// The copies of a subtotal are added up.
    SubtotalCopiesAdded,
    /// An undo removes entries of other replicas that have the same value.
    UndoRemovesOthers,
    /// A change with a value that can be evicted does not move its row in an index.
    EvictedRowKeepsPosition,
    /// An index ignores the defaults of its columns.
    DefaultsNotIndexed,
    /// The copy of a member allows the eviction of a file.
    MemberAllowsEviction,
    /// The files of siblings that do not win count as garbage.
    SiblingFilesIgnored,
    /// A member that lacks events of a mailbox tells it which files are garbage.
    GarbageNamedWhileBehind,
    /// Expired entries are dropped without an event.
    ExpiredWithoutEvent,
    /// The own clock alone decides when expired entries are deleted.
    OneClockDeletes,
    /// The difference to the relay's clock is forgotten when a replica is opened again.
    ClockDifferenceForgotten,
    /// Expiry deletes all entries of a key, also a renewal.
    ExpiredByKey,
    /// An undo puts an entry back without its expiry.
    UndoDropsExpiry,
    /// A restore removes entries that were written while it ran.
    RestoreRemovesConcurrent,
    /// A bug of the membership log.
    OfLog(LogBug),
    /// The log in a key pack is not merged.
    KeyPackLogIgnored,
    /// Sessions bring events from a reader.
    ReaderIsSource,
    /// The transactions that a reader gossips are applied.
    ReaderGossipApplied,
    /// A writer may gossip under the author id of another member.
    ForeignAuthorGossiped,
    /// The signature of gossip is not verified.
    GossipUnverified,
    /// Gossip is forwarded although it has overtaken a change of the log.
    GossipOvertakesLog,
    /// A removed member stays linked.
    RemovedStaysLinked,
    /// A reader never reloads after a removal.
    ReaderNeverReloads,
    /// A reader does not reload if its vector equals that of a writer.
    ReaderKeepsLies,
    /// Stages and pending transactions survive a removal.
    StageSurvivesRemoval,
    /// The vector of a reader makes a writer give up its author id.
    ReaderRenewsAuthor,
    /// An admin's device closes the invitations that have ended, without being asked.
    DeviceClosesInvitations,
    /// An admin's device writes roles for newcomers, without being asked.
    DeviceConfirmsJoins,
    /// The pack of a former writer is read.
    FormerWritersPackRead,
    /// The hash of a pack is not checked.
    PackHashUnchecked,
    /// A recorded session is merged although events of its bundles are not staged.
    BundlesNotRequired,
    /// A recorded session makes staged events of other sources visible.
    UnbundledEventsResumed,
    /// A reader downloads the bundles whose events it has.
    KnownBundlesRead,
    /// The stage of a long transfer is in memory only.
    StageNotStored,
    /// A session grants credit before the disk has the received bytes.
    CreditBeforeDisk,
    /// A long upload begins anew after its parent was merged.
    UploadNeedsItsParent,
    /// The list of a mailbox is in memory only.
    ListNotStored,
    /// A sync point stays after one of its entries was removed.
    SyncPointOutlivesEntry,
    /// A session ends at a sync point that has lost an entry since the session began.
    LostSyncPointSent,
    /// The pack key stays after a removal.
    NoRotation,
    /// The pack key stays after an invitation has expired.
    ExpiryKeepsKey,
    /// An upload resumes with its old key after a removal.
    UploadOutlivesRemoval,
    /// A new key pack drops the keys that are in use.
    OldKeysDropped,
    /// A pack is listed although its key pack was replaced, and its key may be gone.
    KeyPackNotRequired,
    /// A pack whose key this device lacks is replaced.
    LockedPackReplaced,
    /// A removal does not list the packs whose keys this device lacks.
    LockedPackUnlisted,
    /// A pack or an export that is made during a step names dots that readers do not see.
    InvisibleDotsNamed,
    /// A mailbox counts as saved although it lacks files.
    SavedWithoutFiles,
    /// A mailbox gets only the files that are on the device.
    FilesNotCopied,
    /// A member that gets damaged bytes of a file does not tell the relay.
    DamagedFileUnreported,
    /// The ten minutes of a file without a reference count from its last use.
    GarbageAgedByUse,
    /// A device never deletes a file without a reference.
    GarbageKept,
    /// A device evicts a file that no mailbox has confirmed.
    UnconfirmedFileEvicted,
    /// A file without a copy does not count as pending.
    UnsentFilesIgnored,
    /// The pack of a removed writer is replaced, although only it has the events of others.
    StrandedPackReplaced,
    /// A pack of a few new events replaces the packs of other members.
    ForeignPacksRepeated,
    /// An admin does not announce a removal to the mailboxes.
    RemovalWithoutNotice,
    /// A restore replaces the subtotals of a row by those of the backup.
    RestoreCopiesSubtotals,
    /// A restore ignores that events of its backup have yet to arrive.
    RestoreBeforeMerge,
    /// An increment is undone although its field was set since.
    UndoIgnoresAssignment,
    /// Each entry of a row expires by itself.
    RowExpiresInPart,
    /// The files of a former writer count as being on their way.
    FormerWriterKeepsSaving,
    /// A refusal ends the wait for the first sync.
    ArrivedWhenRefused,
    /// Entries stay hidden when a clock that was ahead is corrected.
    ClockKeepsJump,
    /// A lock-out does not read the mailboxes first.
    LockOutWithoutReading,
    /// A device of an account gets only the present generation of a store's keys.
    OldSeedsDropped,
    /// A note that a lock-out has not seen is not written again.
    NoteNotRepeated,
    /// Only the device that has signed a rekey offers it again.
    RekeyNotRepeated,
    /// The generation of a rekey counts up, and ignores the clock.
    GenerationIsCounter,
    /// The generation of a rekey has no random bits.
    GenerationNotRandom,
}

impl Mutation {
    /// The deliberate bugs of replication.
    pub const OF_REPLICATION: [Self; 19] = [
        Self::VisibleBeforeEnd,
        Self::VectorOverGaps,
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
        Self::WinnersReadLate,
        Self::AuthorsUnlimited,
        Self::TipsUnlimited,
        Self::SyncPointOutlivesEntry,
        Self::LostSyncPointSent,
    ];

    /// The deliberate bugs of rows, undo and indexes.
    pub const OF_ROWS: [Self; 15] = [
        Self::UnshownReplaced,
        Self::HeadsDropped,
        Self::OnlyWinningHead,
        Self::RowWithoutHead,
        Self::DeleteLeavesFields,
        Self::InsertOverRow,
        Self::NoFieldMarker,
        Self::NoItemMarker,
        Self::RemovalWins,
        Self::AssignmentKeepsItems,
        Self::AssignmentRemovesSubtotals,
        Self::SubtotalCopiesAdded,
        Self::UndoRemovesOthers,
        Self::EvictedRowKeepsPosition,
        Self::DefaultsNotIndexed,
    ];

    /// The deliberate bugs of expiry.
    pub const OF_EXPIRY: [Self; 5] = [
        Self::ExpiredWithoutEvent,
        Self::OneClockDeletes,
        Self::ClockDifferenceForgotten,
        Self::ExpiredByKey,
        Self::UndoDropsExpiry,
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

    /// Returns the selected bug.
    #[cfg(feature = "mutations")]
    pub fn get(self) -> Option<Mutation> {
        self.mutation
    }

    /// Returns whether this is the selected bug.
    #[cfg(feature = "mutations")]
    pub fn is(self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    /// Returns `false`, because this build has no deliberate bugs.
    #[cfg(not(feature = "mutations"))]
    pub fn is(self, _: Mutation) -> bool {
        false
    }
}
