//! The status of a node, as applications show it to people: where the data is stored, which members
//! are linked, and the reasons for problems.
//!
//! The npm package declares its `Status` from these types, with their comments.

mod access;
mod reach;
mod refusals;
pub(crate) mod saving;

use gossipstore_core::{files::Catalog, sync::Progress};
use libp2p::PeerId;
use serde::Serialize;

pub(crate) use self::reach::Reach;
pub use self::{
    access::{Access, InvitationRefusal},
    refusals::Refusals,
};
use crate::member_list::MemberRole;

/// Where the data is stored, which members are connected, and why something does not work. All
/// fields describe the same moment.
#[derive(Clone, PartialEq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// Whether the work on this device is saved. `saved`: a mailbox or another writer's disk has
    /// all of it. `saving`: some is on the way. `checking`: the first contact will tell. `offline`:
    /// some is stored only here, and nobody who would store it can be reached. `blocked`: some is
    /// stored only here, and the disk or the mailboxes refuse it; see `storage.problem`,
    /// `mailboxes` and `files.problem`.
    pub sync: SyncState,
    /// Whether this device has created the store, or has ever completed a sync with a writer or a
    /// mailbox. Until then an empty result says nothing, and `sync` is never `saved`. Always true
    /// without relays.
    pub arrived: bool,
    /// When this device last had all that its mailboxes or a linked writer had, in milliseconds
    /// since 1970. Absent if it never has. It survives a reload. `sync` tells whether others have
    /// the writes of this device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub synced_at: Option<u64>,
    /// Whether a newer version was seen: a tab with a newer package has taken the store over, a
    /// row was written with an `upgrade` that this schema lacks, or an admin's device has stated
    /// that the store needs a newer version. In the last case nothing syncs, and writes stay on the
    /// device. Ask the user to reload.
    pub outdated: bool,
    /// Set from half of a limit on that the store can only grow towards: the `authors` of any
    /// store, or the `stores` in the list of an account.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional, type = "'authors' | 'stores'"))]
    pub near_limit: Option<&'static str>,
    /// Set during a first sync or a long catch-up, also after a reload without a network. The store
    /// then shows an earlier state: whole transactions, each with all that came before it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partial: Option<SyncProgress>,
    /// Whether this tab runs the engine (`leader`) or another tab of the browser profile does.
    pub tab: TabRole,
    /// The access of this device: the role of its member, or else `joining` (no relay or member has
    /// accepted it yet; writes stay here until then), `waiting` (for an admin), `refused` (its
    /// invitation lets nobody in), `left`, `removed` or `signed-out` (by another device of its
    /// account; writes stay here until it signs in again).
    pub access: Access,
    /// Why the last invitation was of no use. A member keeps its role then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invitation_refused: Option<InvitationRefusal>,
    /// Whether this device has lost the right to write, and holds own writes or files that the
    /// writers lack. It keeps them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional, type = "true"))]
    pub writes_rejected: bool,
    /// The best path to any member. `offline`: none can be reached. `connecting`: a relay is being
    /// tried. `mailbox`: no relay takes a WebSocket, but a mailbox answers, so changes take some
    /// seconds and nobody is seen as present. `relayed`: connected through a relay, or reachable at
    /// one. `direct`: connected to at least one member without a relay.
    pub network: Network,
    /// Whether the application has called `disconnect`, and not `reconnect` since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional, type = "true"))]
    pub disconnected: bool,
    /// The linked members, with which data is exchanged.
    pub peers: Vec<PeerStatus>,
    /// Where the data is stored.
    pub storage: StorageStatus,
    /// The relays, in the order in which they were given.
    pub relays: Vec<RelayStatus>,
    /// The encrypted copies at relays. They sync members that are never online together.
    /// Relays that are known to keep none are left out.
    pub mailboxes: Vec<MailboxStatus>,
    /// The files on this device.
    pub files: FilesStatus,
    /// The number of this device's writes, files and changes of roles that are not durable yet, or
    /// that no mailbox holds. Without a mailbox that has been read, the confirmation of another
    /// writer counts as well. At 0, the loss of this device loses none of its writes.
    pub pending: usize,
    /// How often each protective limit was reached since the leading tab opened the store.
    pub refused: Refusals,
    /// The last proof that the mailbox of a present relay had all events that are here now, also
    /// from an earlier opening.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmation: Option<Confirmation>,
}

/// A mailbox has listed all events of this device.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
pub struct Confirmation {
    /// The relay's address as it was given.
    pub relay: String,
    /// When, in milliseconds since 1970.
    pub at: u64,
}

/// Whether the writes of this device have a copy elsewhere.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum SyncState {
    /// Some are not confirmed, and the first contact with a relay or mailbox is in progress.
    Checking,
    /// A mailbox or another member has stored all of them.
    Saved,
    /// Some are on the way to a mailbox or a member.
    Saving,
    /// Some exist only here, and no mailbox or member can be reached.
    Offline,
    /// Some exist only here, and the disk or all reachable mailboxes refuse them.
    Blocked,
}

/// How far a first sync or a long catch-up has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
pub struct SyncProgress {
    /// The number of changes that have arrived, up to `expected`. Not all are visible yet.
    pub done: u64,
    /// The estimated number of all changes; at least 1.
    pub expected: u64,
}

impl From<Progress> for SyncProgress {
    fn from(Progress { done, expected }: Progress) -> Self {
        Self { done, expected }
    }
}

/// Whether this instance runs the replica or sends its calls to one that does.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum TabRole {
    /// It runs the replica.
    Leader,
    /// It sends its calls to the tab that runs the replica.
    Follower,
}

/// The best network path to any member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum Network {
    /// No member can be reached: there are no relays, or the last attempt to reach each of them
    /// failed. Stays `Offline` during retries, so that a status badge does not flicker.
    #[default]
    Offline,
    /// A relay is being tried for the first time since the start, or since it was last connected.
    Connecting,
    /// No relay is connected, but a mailbox answers, as behind a proxy that refuses WebSockets.
    Mailbox,
    /// Linked through a relay, or registered at a relay through which members can connect.
    Relayed,
    /// Linked with at least one member without a relay in between.
    Direct,
}

/// The network path to a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum PeerPath {
    /// Through a relay's circuit.
    Relayed,
    /// By WebRTC through a TURN server.
    Turn,
    /// Without a server in between.
    Direct,
}

/// A linked member.
#[derive(Clone, PartialEq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct PeerStatus {
    /// The libp2p peer id of the member's page or process. It is new whenever that connects after
    /// all its stores were closed.
    pub id: String,
    /// The id of the member, as in `by` of changes and presences. It has proved to be that member.
    pub by: String,
    /// Its role. Only writers and admins count as a copy of the data.
    pub role: MemberRole,
    /// Whether the data passes a relay, a TURN server or neither. A large transfer also passes the
    /// relay while that is faster.
    pub path: PeerPath,
    /// For a relayed path: why there is no direct connection, or that one is being tried.
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub relayed_because: Option<String>,
    /// The round-trip time of the last ping in milliseconds. Absent before the first answer.
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub rtt_ms: Option<f64>,
    /// Whether the answer to a ping is overdue. A new connection is being tried, and the present
    /// one is closed after some ten seconds.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional, type = "true"))]
    pub unresponsive: bool,
    /// Whether the member is known to hold the same data, and neither side has values to fetch.
    pub in_sync: bool,
    /// Whether it keeps the store only in memory. It then counts as no copy of the data, unless
    /// this device is in memory, too, and has no mailbox.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional, type = "true"))]
    pub in_memory: bool,
    /// Whether a write that it has counts as saved.
    #[serde(skip)]
    pub(crate) is_copy: bool,
    /// Bytes of session frames and gossip messages received over this link, without protocol
    /// overhead.
    pub bytes_in: u64,
    /// Bytes sent over this link, counted in the same way. A gossip message published here counts
    /// once for each linked peer.
    pub bytes_out: u64,
}

/// Where and how the data is stored.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct StorageStatus {
    /// Where the data is. `memory`: it is lost when the store is closed, unless a peer has it.
    /// `file`: a file or a directory, in a process on a server.
    pub kind: StorageKind,
    /// Whether the system has promised not to delete the data when disk space runs low.
    pub persisted: bool,
    /// Bytes of all keys and of their winning values.
    pub used_bytes: u64,
    /// The number of values that still have to be fetched from other members. Their keys are here,
    /// and reads of them wait. Absent if there are none.
    #[serde(skip_serializing_if = "is_zero")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub missing: usize,
    /// The number of writes that are visible but not durable yet. Absent if there are none.
    #[serde(skip_serializing_if = "is_zero")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub unsaved: usize,
    /// The storage quota in bytes, if the system reports one.
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub quota_bytes: Option<u64>,
    /// Why nothing can be stored at present, or why the data is in memory although that was not
    /// asked for; or that no tab can reach the stored data, in which case calls wait until one can.
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub problem: Option<String>,
    /// If the stored data was gone when the store was opened: the cause and the consequences.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost: Option<String>,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// The kind of storage.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum StorageKind {
    /// The memory of this process. The data ends with the process.
    Memory,
    /// The browser's IndexedDB.
    #[serde(rename = "indexeddb")]
    IndexedDb,
    /// A file.
    File,
}

/// The status of a relay.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct RelayStatus {
    /// The relay's address as it was given.
    pub address: String,
    /// The state of the WebSocket, which links need and mailboxes do not. `waiting`: an attempt
    /// failed, and another follows after a pause.
    pub state: RelayState,
    /// Whether the answer to a ping is overdue. A new connection is being tried, and the present
    /// one is closed after some ten seconds.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional, type = "true"))]
    pub unresponsive: bool,
    /// Why the last attempt failed, or which service the relay refuses.
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub error: Option<String>,
    /// Whether the relay does not admit this device, because of its token or the origin of its
    /// page. `error` names the remedy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional, type = "true"))]
    pub refused: bool,
    /// By how many milliseconds the relay's clock is ahead of this device's clock (negative:
    /// behind). Set only if they differ by more than 90 minutes, which means that one of the clocks
    /// is wrong. Members find each other anyway, but displayed times are wrong, and invitations may
    /// expire at the wrong time.
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub clock_ahead_ms: Option<i64>,
    /// The relay's peer id, if it is known.
    #[serde(skip)]
    pub(crate) peer: Option<PeerId>,
    /// The services that the relay announced with its last reservation.
    #[serde(skip)]
    pub(crate) services: Option<Services>,
}

impl RelayStatus {
    pub(crate) fn connecting(address: &str, peer: Option<PeerId>) -> Self {
        Self {
            address: address.into(),
            state: RelayState::Connecting,
            error: None,
            refused: false,
            unresponsive: false,
            clock_ahead_ms: None,
            peer,
            services: None,
        }
    }

    pub(crate) fn fail(&mut self, reason: &str) {
        self.state = RelayState::Waiting;
        self.error = Some(reason.into());
        self.refused = false;
    }
}

/// The services that a relay offers beside circuits and rendezvous (PROTOCOL.md, section 7).
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Services {
    /// The UDP port of its STUN server, or 0.
    #[prost(uint32, tag = "1")]
    pub(crate) stun_port: u32,
    #[prost(bool, tag = "2")]
    pub(crate) has_mailboxes: bool,
}

/// The files on this device.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct FilesStatus {
    /// The bytes of files that are stored here, also of those that were only read.
    pub bytes: u64,
    /// The number of files that were added or put back here, and have no copy yet.
    pub pending: usize,
    /// The size of these files in bytes.
    pub pending_bytes: u64,
    /// Whether the files of a mailbox have changed, and it has yet to confirm those of this device
    /// again. If it has lost some, they become `pending`.
    pub checking: bool,
    /// Why they get no copy, although the network works.
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub problem: Option<String>,
}

impl FilesStatus {
    /// Returns the status before it is known which files have a reference. All count, because a
    /// reference may have been written after the catalog last said that there is none.
    pub(crate) fn while_loading(catalog: &Catalog) -> Self {
        Self {
            bytes: catalog.bytes(),
            pending: catalog.unsent().count(),
            pending_bytes: catalog.unsent().map(|(_, size)| size).sum(),
            checking: false,
            problem: None,
        }
    }
}

/// The copy of the store at a relay.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub struct MailboxStatus {
    /// The relay's address as it was given.
    pub relay: String,
    /// `reading`: the copy has not been read yet. `saved`: it contains everything that is here, and
    /// the files of the other reachable mailboxes. `saving`: some writes or files are on the way.
    /// `waiting`: the relay cannot be reached or has refused a request; another attempt follows
    /// after a pause.
    pub state: MailboxState,
    /// The number of files that it lacks although it has all writes. If it is `saved`, then neither
    /// this device nor a reachable mailbox has them. Absent if there are none, and for readers.
    #[serde(skip_serializing_if = "is_zero")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub missing_files: usize,
    /// Whether it has writes of present members only in uploads of a removed one, which nobody
    /// reads. They return when a writer that has them visits, or an admin accepts these uploads.
    /// Absent if not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub has_stranded_writes: bool,
    /// Why the relay does not accept data at present.
    #[cfg_attr(target_arch = "wasm32", tsify(optional))]
    pub error: Option<String>,
    #[serde(skip)]
    pub(crate) reach: Reach,
}

/// Whether a copy at a relay is complete.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum MailboxState {
    /// The copy has not been read yet.
    Reading,
    /// It contains everything that is here.
    Saved,
    /// Some writes are not uploaded yet.
    Saving,
    /// The relay cannot be reached, or has refused a request. The node tries again.
    Waiting,
}

/// The state of the connection to a relay.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(target_arch = "wasm32", derive(tsify::Tsify))]
#[serde(rename_all = "camelCase")]
pub enum RelayState {
    /// The node is connecting to the relay or requesting a reservation.
    Connecting,
    /// The relay has granted a reservation, so members can connect through it.
    Connected,
    /// The last attempt failed. The node retries automatically.
    Waiting,
}

/// Returns the best path among those to the linked peers, or else the state of the relays and
/// their mailboxes.
pub(crate) fn network<'a>(
    is_disconnected: bool,
    paths: impl Iterator<Item = PeerPath>,
    relays: &'a [RelayStatus],
    mailboxes: &[MailboxStatus],
) -> Network {
    // The links of a disconnected store carry no data while they close.
    if is_disconnected {
        return Network::Offline;
    }
    let linked = paths.fold(Network::Offline, |best, path| match (best, path) {
        (Network::Direct, _) | (_, PeerPath::Direct) => Network::Direct,
        (_, PeerPath::Relayed | PeerPath::Turn) => Network::Relayed,
    });
    // `Connecting` is shown only for a relay whose last attempt did not fail, so that retries do
    // not make the status flicker.
    let is_connecting =
        |relay: &&'a RelayStatus| relay.state == RelayState::Connecting && relay.error.is_none() || relay.unresponsive;
    let is_being_tried = |mailbox: &MailboxStatus| mailbox.reach == Reach::Connecting && mailbox.error.is_none();
    if linked != Network::Offline {
        linked
    } else if relays
        .iter()
        .any(|relay| relay.state == RelayState::Connected && !relay.unresponsive)
    {
        Network::Relayed
    } else if relays.iter().find(is_connecting).is_some() {
        Network::Connecting
    } else if mailboxes.iter().any(|mailbox| mailbox.reach == Reach::Answering) {
        Network::Mailbox
    } else if mailboxes.iter().any(is_being_tried) {
        Network::Connecting
    } else {
        Network::Offline
    }
}

#[cfg(test)]
mod tests;
