//! The interface between the replica and its driver: inputs, outputs and commands.

use alloc::{boxed::Box, sync::Arc, vec::Vec};

use super::{CommandError, Operation, Outcome, Replay, StorageFailure, Write, WriteBatch};
use crate::{
    causality::{Context, Equivocation, Key, StoredValue, Value, ValueRef, VersionVector},
    id::{Dot, MemberId, Peer, PresenceHost, PresenceId},
    store::{Batch, BatchId, Change, RequestId},
    sync::SessionError,
    time::{Hlc, Timestamp},
    wire::{BundleContents, Gossip},
};

/// Identifies a command in its [`Output::Reply`]. Chosen by the driver.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct CommandId(pub u64);

/// A request to change the store. Each is answered by one [`Output::Reply`].
///
/// A command is executed before [`super::Replica::handle`] returns, unless it makes more than a
/// thousand writes or has to wait. A longer command is executed in slices. Between the slices,
/// callers still read the previous state, and later commands wait. While a long session is merged,
/// commands wait for the end of the merge. They then supersede the siblings that were visible when
/// the command arrived, and not those that the session brought.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Writes rows and keys, or undoes earlier batches, in one transaction. That becomes visible as
    /// a whole, here and on every replica.
    Write(Box<WriteBatch>),
    /// Deletes every key and row, in as few transactions as their maximum size allows: one for up
    /// to 65,536 keys.
    Clear,
    /// Makes an event that changes no key and depends on all others. It stays unconfirmed until a
    /// member or a mailbox has stored everything that is here.
    Join,
}

impl Command {
    /// Returns an [atomic](WriteBatch::atomic) batch that writes plain keys.
    pub fn write(writes: impl IntoIterator<Item = Write>) -> Self {
        Self::Write(WriteBatch::atomic(writes.into_iter().map(Operation::Key)).into())
    }
}

/// An input for [`super::Replica::handle`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Input {
    /// A command of a caller. [`Output::Reply`] answers it with the same id once the change is
    /// durable.
    Command {
        /// Returned in the reply.
        id: CommandId,
        /// The command to execute.
        command: Command,
    },
    /// A command with a request id, which makes retries idempotent. If this process dies without an
    /// answer, the caller sends the request again to the process that opens the stored data next.
    /// The request is executed only once. For that, nothing is sent to peers until the request is
    /// durable, whereas a plain [`Self::Command`] is gossiped at once.
    Request {
        /// Returned in the reply.
        id: CommandId,
        /// Identifies the request across retries. A caller may be at most
        /// [`REQUEST_WINDOW`](crate::store::REQUEST_WINDOW) numbers ahead of its oldest
        /// unanswered request, and must retry requests in their original order.
        request: RequestId,
        /// The command to execute.
        command: Command,
    },
    /// A peer is connected. Until `PeerDown`, frames are exchanged with it in order and without
    /// loss, and gossip reaches it. The replica opens a session.
    PeerUp {
        /// The number that the driver gives to the peer. Reuse it when the same peer reconnects:
        /// the replica remembers the last version vector that both agreed on, which makes the next
        /// session short.
        peer: Peer,
        /// The member that the peer has proved to be.
        member: MemberId,
        /// Whether it may write. Only writers are asked for events, and only they count as a copy.
        is_writer: bool,
    },
    /// Lets the replica prune rows on its own, because the membership log allows that.
    AllowPruning,
    /// Deletes the expired entries without the usual delay, if a relay has reported its time.
    DeleteExpired,
    /// Sets the rights of this device. A replica begins as a writer.
    SetRights(Rights),
    /// Sets the cutoffs of the present admins, each in seconds since 1970.
    SetCutoffs(Vec<(MemberId, u64)>),
    /// A member has lost the right to write. All events that have arrived and are not applied yet
    /// are dropped, because it may have sent them.
    WriterRemoved,
    /// Deletes all data, also own writes that have no copy, and begins as a new replica.
    Reset,
    /// Reports the events of a mailbox that is complete and was read just now. A reader compares
    /// itself with it as with a writer.
    MailboxRead {
        /// The version vector of the mailbox.
        vector: Arc<VersionVector>,
    },
    /// Hands the record of the roster to storage, before all later changes.
    StoreRoster(Vec<u8>),
    /// The connection to a peer is lost. The session in progress has no effect on the visible
    /// state.
    PeerDown {
        /// The number given in [`Self::PeerUp`].
        peer: Peer,
    },
    /// A frame arrived from a peer.
    Received {
        /// The sender.
        peer: Peer,
        /// One whole frame of at most [`crate::wire::FRAME_BYTES_MAX`] bytes. Longer ones are
        /// refused.
        frame: Vec<u8>,
    },
    /// Like [`Self::PeerDown`], but the peer closed the connection on purpose, for example because
    /// its tab was closed.
    PeerLeft {
        /// The peer that left.
        peer: Peer,
    },
    /// A part of a pack, a backup, or a stored stage. [`Event::Replayed`] answers it.
    Replay {
        /// Stands for the source: a number that no peer and no other unanswered replay has.
        peer: Peer,
        /// The events.
        replay: Box<Replay>,
    },
    /// Announces a long transfer from a mailbox: see [`super::Replica::backlog`].
    Backlog {
        /// The version vector of the mailbox.
        vector: Arc<VersionVector>,
    },
    /// The oldest [`Event::SaveBundle`] is durable, or cannot be stored.
    BundleSaved,
    /// Declines the long answers of members for a while, because their events are being replayed.
    DeclineBacklogs {
        /// The end of that time. It replaces that of an earlier input.
        until: Timestamp,
    },
    /// Reports the time of a relay. A replica deletes expired entries only after this input. The
    /// driver of a store without relays reports 0.
    RelayClock {
        /// By how many milliseconds the relay's clock is ahead of the device's. Negative: behind.
        ahead_ms: i64,
    },
    /// Reports that the device's clock is behind `now`, which never goes back. Entries expire by
    /// the device's clock.
    ClockSetBack {
        /// The whole difference in milliseconds.
        by_ms: u64,
    },
    /// Reports whether a mailbox accepts uploads. While one does, the replica is not offline.
    Mailbox {
        /// Whether at least one mailbox accepts uploads.
        is_reachable: bool,
    },
    /// Names all peers that confirm no own event by being in sync, because their data ends with
    /// their process.
    IgnoreCopies {
        /// The peers, which need not be connected yet.
        peers: Vec<Peer>,
    },
    /// Reports the events that a mailbox holds. The storage remembers which own events are among
    /// them, so that a later opening knows it without a network.
    Uploaded {
        /// The version vector of the mailbox.
        vector: Arc<VersionVector>,
    },
    /// The own events may have no copy any more: the mailboxes were erased, or this member was
    /// removed and cannot tell which of its packs have stayed.
    CopiesLost,
    /// Sends a peer the digests now and not after [`super::Config::digest_delay`], for a link that
    /// costs nothing.
    Compare {
        /// The peer.
        peer: Peer,
    },
    /// All frames that [`Output::Send`] produced for this peer have left, so the replica may
    /// produce more (backpressure). Send this input whenever the peer's queue runs empty after a
    /// `Send`.
    Drained {
        /// The peer whose queue is empty.
        peer: Peer,
    },
    /// A gossip message arrived.
    Gossiped {
        /// The peer that forwarded the message, which is not necessarily its author. `None` if it
        /// is not connected. A session with it may be opened to fetch missing events.
        peer: Option<Peer>,
        /// The decoded message. The driver refuses messages that cannot be decoded.
        message: Gossip,
    },
    /// A batch and all earlier ones are durable: they are on the disk and survive a crash.
    Persisted {
        /// The id of the last durable [`Output::Persist`].
        id: BatchId,
    },
    /// Storage fails at present. Pending batches are visible and perhaps gossiped, but not durable.
    ///
    /// The commands that wait for them fail. Later commands are refused before they change
    /// anything, until [`Input::Persisted`] or [`Input::StorageRecovered`] reports that storage
    /// works again. If the disk is full, commands that only delete are still accepted. Events of
    /// peers are still merged and handed out as batches.
    ///
    /// The driver must never store a later batch before an earlier one: the version vector on the
    /// disk would cover events that the disk does not hold.
    PersistFailed {
        /// The cause.
        failure: StorageFailure,
    },
    /// Storage works again, although no batch has become durable by that. Commands are accepted
    /// again.
    StorageRecovered,
    /// Completes the merge and the command in progress at once, and starts nothing. For a replica
    /// that gets no more ticks, if its storage waits for the end of the step.
    FinishStep,
    /// The values of these entries can be read from the disk. They may be evicted from memory.
    ValuesPersisted {
        /// The events that wrote the entries.
        dots: Vec<Dot>,
    },
    /// Values that were read from the disk: the answer to [`Output::Load`], or values that a reader
    /// has loaded for itself and shares.
    Loaded {
        /// The peer of the [`Output::Load`]. `None` if a reader has loaded the values.
        peer: Option<Peer>,
        /// The values by event. `None` means that the disk has lost the value, which is then
        /// fetched from a peer.
        values: Vec<(Dot, Option<Value>)>,
    },
    /// The answer to [`Output::Load`] if the disk could not be read. The peer gets the entries
    /// without their values, which do not count as lost here.
    LoadFailed {
        /// The peer of the [`Output::Load`].
        peer: Peer,
        /// The events that wrote the entries.
        dots: Vec<Dot>,
    },
    /// Values from a backup for entries that miss theirs. One with another hash is ignored.
    Repair {
        /// The values by event.
        values: Vec<(Dot, Value)>,
    },
    /// A mailbox has all entries whose values are awaited, and says that it lacks these values.
    ValuesNotFound,
    /// A reader waits for the values of these entries, which the disk does not hold. They are
    /// requested from peers before all others, while [`super::Replica::is_requested`] returns
    /// `true`. Has no effect without peers.
    AwaitValues {
        /// The events that wrote the entries.
        dots: Vec<Dot>,
    },
    /// A tab publishes its presence to all connected members, or withdraws it. There is no reply.
    /// The driver must refuse values longer than
    /// [`PRESENCE_BYTES_MAX`](crate::wire::PRESENCE_BYTES_MAX); the replica ignores them.
    SetPresence {
        /// The tab.
        id: PresenceId,
        /// The published value. `None` if the tab leaves.
        value: Option<Value>,
    },
    /// Presences that another replica of this store on this device knew a moment ago. They count
    /// for some seconds, until their own hosts renew them.
    RestorePresences {
        /// The tabs, their members, and the values that they published.
        presences: Vec<(PresenceId, MemberId, Value)>,
        /// The presence host that this replica replaces, if known. Presences that peers still
        /// report for it are ignored.
        former: Option<PresenceHost>,
    },
    /// Only hides entries that have [expired](super::Replica::has_expired), as every input does
    /// first.
    Expire,
    /// The time that [`super::Replica::poll_timeout`] returned has come.
    Tick,
}

impl Input {
    /// Returns [`Self::PeerUp`] for a writer whose id does not matter.
    pub fn writer_up(peer: Peer) -> Self {
        Self::PeerUp {
            peer,
            member: MemberId::default(),
            is_writer: true,
        }
    }
}

/// The rights of a device to the data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Rights {
    /// It writes, and answers sessions.
    #[default]
    Write,
    /// Commands that would write fail with [`CommandError::ReadOnly`].
    Read,
    /// They fail with [`CommandError::Removed`].
    Removed,
}

/// A task for the driver. Drain all outputs after each input.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(
    clippy::large_enum_variant,
    reason = "each write makes a batch, and a box would cost it an allocation"
)]
pub enum Output {
    /// Send a frame to a peer. Frames to one peer must stay in order.
    Send {
        /// The receiver.
        peer: Peer,
        /// One whole frame. The driver adds the delimiter.
        frame: Vec<u8>,
    },
    /// Gossip a message to all members. It may be lost.
    Broadcast {
        /// A message of at most [`super::Config::gossip_bytes_max`] bytes.
        message: Vec<u8>,
    },
    /// Store a batch atomically, then report [`Input::Persisted`]. Batches must be stored in the
    /// order of their ids. Several may share one disk transaction.
    Persist {
        /// Returned in [`Input::Persisted`].
        id: BatchId,
        /// The changes to store.
        batch: Batch,
    },
    /// Read these values from the disk and report [`Input::Loaded`]. The session with the peer
    /// continues after that.
    Load {
        /// Returned in [`Input::Loaded`].
        peer: Peer,
        /// The values to read.
        evicted: Vec<ValueRef>,
    },
    /// A notification for callers.
    Emit(Event),
    /// The answer to a command.
    Reply {
        /// The id of the command.
        id: CommandId,
        /// The outcome.
        result: Result<(), CommandError>,
    },
}

/// A notification about the replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// These keys have a new winner or other siblings. Keys of rows are listed for every new or
    /// removed entry. There is one event per transaction or session, so that changes which became
    /// visible together are reported together.
    Changed(Vec<Change>),
    /// A command is visible, and perhaps not durable yet. This precedes its reply, unless it fails
    /// or its request was executed before.
    Executed {
        /// The id of the command.
        id: CommandId,
        /// The result of the command.
        outcome: Outcome,
    },
    /// A session or a replay made progress. The numbers are those of the backlog, if there is one.
    Progress {
        /// The peer of the session.
        peer: Peer,
        /// The number of events received so far with their values.
        done: u64,
        /// The number of events that the session is expected to bring. For a session that fetches
        /// deferred values: the number of keys.
        expected: u64,
    },
    /// The [backlog](super::Replica::backlog) has begun, grown or ended.
    BacklogChanged,
    /// An [`Input::Replay`] has ended.
    Replayed {
        /// The number of the input.
        peer: Peer,
        /// Whether it has made events visible. After an error, it has not.
        result: Result<bool, SessionError>,
    },
    /// A session has staged the events of an encoded [`Bundle`](crate::wire::Bundle). If the next
    /// opening replays it, they need not be sent again. Answer with [`Input::BundleSaved`].
    SaveBundle(Vec<u8>, BundleContents),
    /// The events that were staged so far must not be replayed, unless they are visible.
    StageDiscarded,
    /// A session ended: all events of the peer, or of one of its sync points, are applied here.
    Received {
        /// The peer of the session.
        peer: Peer,
    },
    /// The result of [`super::Replica::in_sync`] for a peer may have changed.
    SyncChanged {
        /// The peer.
        peer: Peer,
    },
    /// Another replica has deleted updates that own edits of a document build on, and some are on
    /// the disk only. The driver reads them before it writes the next batch, and puts them back.
    UpdatesLost(super::LostUpdates),
    /// A key had more values than [`super::Config::values_max`] for some seconds. A merge event
    /// of this replica or another one has removed those of the lowest rank.
    SiblingsDropped {
        /// The key.
        key: Key,
        /// The number of removed siblings whose value no remaining sibling has.
        values: usize,
    },
    /// Equivocation: two different transactions or events exist under one dot, or a peer claims so.
    /// Only the first case of each author is reported. In the end, every replica removes the
    /// entries that differ under the dot.
    Forked(Equivocation),
    /// This reader holds nothing that a removed writer alone has given it.
    Agreed,
    /// This device has lost the right to write, and holds own writes that the writers lack. It
    /// keeps them.
    WritesRejected,
    /// A tab appeared, left or published another value. See [`super::Replica::presences`].
    PresenceChanged,
    /// A peer forwarded an invalid gossip message, which another member may have created. Nothing
    /// visible changed.
    GossipRefused {
        /// The peer that forwarded the message.
        peer: Peer,
        /// The reason.
        error: SessionError,
    },
    /// A session failed: the peer violated the protocol or stopped responding. Nothing visible
    /// changed.
    SessionFailed {
        /// The peer of the session.
        peer: Peer,
        /// The reason.
        error: SessionError,
    },
}

/// One of the concurrent values of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sibling {
    /// The value.
    pub value: StoredValue,
    /// The event that wrote it. Its author is one opening of a replica.
    pub dot: Dot,
    /// When it was written, by the writer's hybrid logical clock.
    pub time: Hlc,
}

/// The siblings of a key, with the context for a write that supersedes exactly these.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Siblings {
    /// The values, the winner first. Equal values are listed once.
    pub values: Vec<Sibling>,
    /// Pass this to [`Write::Put`] or [`Write::Delete`] to supersede exactly these siblings.
    pub context: Context,
}
