use Fact::*;
use SyncState::*;

use super::*;
use crate::status::{PeerPath, Reach};

/// A difference from a writer that has arrived, is offline, and has nothing unsent.
#[derive(Clone, Copy, Debug)]
enum Fact {
    Uncopied,
    Undurable,
    RoleChange,
    File,
    RefusedFile,
    FailingDisk,
    Rejected,
    NotArrived,
    Own(Access),
    NoDisk,
    Connecting,
    /// A connected relay with a mailbox in this state.
    Mailbox(MailboxState),
    UnreachableMailbox,
    LatePing,
    Writer,
    Reader,
    /// These describe the member before them.
    Behind,
    Unresponsive,
    InMemory,
}

const FULL: Fact = Mailbox(MailboxState::Waiting);

const TABLE: &[(&[Fact], SyncState, usize)] = &[
    (&[], Saved, 0),
    (&[Uncopied], Offline, 1),
    (&[Uncopied, Undurable], Offline, 1),
    (&[Uncopied, RoleChange, File], Offline, 3),
    (&[Uncopied, Connecting], Checking, 1),
    (&[Undurable, FailingDisk], Blocked, 1),
    (&[Uncopied, Rejected, Writer, Behind], Blocked, 1),
    // Before the first sync.
    (&[NotArrived], Offline, 0),
    (&[NotArrived, Connecting], Checking, 0),
    (&[NotArrived, Connecting, Own(Access::Joining)], Checking, 0),
    (&[NotArrived, Connecting, Own(Access::Removed)], Offline, 0),
    // Mailboxes.
    (&[FULL], Saved, 0),
    (&[Uncopied, Mailbox(MailboxState::Reading)], Checking, 1),
    (&[Uncopied, Mailbox(MailboxState::Saving)], Saving, 1),
    (&[Uncopied, Mailbox(MailboxState::Saving), LatePing], Offline, 1),
    (&[Uncopied, FULL], Blocked, 1),
    (&[Uncopied, FULL, Mailbox(MailboxState::Saving)], Saving, 1),
    (&[Uncopied, UnreachableMailbox], Offline, 1),
    (&[Undurable, Mailbox(MailboxState::Saved)], Saving, 1),
    (&[Undurable, FailingDisk, Mailbox(MailboxState::Saved)], Blocked, 1),
    // Members.
    (&[Uncopied, Writer], Saved, 1),
    (&[Uncopied, FULL, Writer], Saved, 1),
    (&[Undurable, Writer], Saving, 1),
    (&[Uncopied, Writer, Behind], Saving, 1),
    (&[Uncopied, Writer, Behind, Unresponsive], Offline, 1),
    (&[Uncopied, Reader], Offline, 1),
    (&[Uncopied, Own(Access::Reader), Writer], Offline, 1),
    // Members in memory.
    (&[Uncopied, Writer, InMemory], Offline, 1),
    (&[Uncopied, FULL, Writer, InMemory], Blocked, 1),
    (&[Uncopied, FULL, Writer, InMemory, Writer], Saved, 1),
    (&[Uncopied, Mailbox(MailboxState::Saving), Writer, InMemory], Saving, 1),
    (&[Uncopied, NoDisk, Writer, InMemory], Saved, 1),
    (&[Uncopied, NoDisk, FULL, Writer, InMemory], Blocked, 1),
    (&[Uncopied, NoDisk, UnreachableMailbox, Writer, InMemory], Offline, 1),
    // Files.
    (&[File, Mailbox(MailboxState::Saved)], Saving, 1),
    (&[File, Writer], Offline, 1),
    (&[RefusedFile, Mailbox(MailboxState::Saved)], Blocked, 1),
];

#[test]
fn follows_the_table() {
    for (facts, sync, pending) in TABLE {
        assert_eq!(evaluate(facts), (*sync, *pending), "{facts:?}");
    }
}

#[test]
fn trusts_a_list_more_than_an_earlier_confirmation() {
    assert_eq!(copied([].into_iter(), 9), 9);
    assert_eq!(copied([0].into_iter(), 9), 0);
    assert_eq!(copied([3, 5].into_iter(), 0), 5);
}

fn evaluate(facts: &[Fact]) -> (SyncState, usize) {
    let no_files = FilesStatus::default();
    let mut storage = StorageKind::File;
    let mut reports = Reports {
        own: OwnWrites::default(),
        undurable: 0,
        access: Access::Writer,
        has_arrived: true,
        are_writes_rejected: false,
        network: Network::Offline,
        files: &no_files,
        peers: &[],
        relays: &[],
        mailboxes: &[],
    };
    let mut files = FilesStatus::default();
    let mut peers = Vec::new();
    let mut relays = Vec::new();
    let mut mailboxes = Vec::new();
    for fact in facts {
        let address = relays.len().to_string();
        match *fact {
            Uncopied => reports.own.uncopied += 1,
            Undurable => reports.undurable += 1,
            RoleChange => reports.own.has_unsent_change = true,
            File => files.pending += 1,
            RefusedFile => {
                files.pending += 1;
                files.problem = Some("too large".into());
            }
            FailingDisk => reports.own.is_storage_failing = true,
            Rejected => reports.are_writes_rejected = true,
            NotArrived => reports.has_arrived = false,
            Own(access) => reports.access = access,
            NoDisk => storage = StorageKind::Memory,
            Connecting => reports.network = Network::Connecting,
            Mailbox(state) => {
                reports.network = Network::Relayed;
                relays.push(RelayStatus {
                    state: RelayState::Connected,
                    ..RelayStatus::connecting(&address, None)
                });
                mailboxes.push(mailbox(address, state, Reach::Answering));
            }
            UnreachableMailbox => {
                let reach = Reach::Unreachable {
                    reason: "down".into(),
                    status: None,
                };
                mailboxes.push(mailbox(address, MailboxState::Waiting, reach));
            }
            LatePing => relays.last_mut().unwrap().unresponsive = true,
            Writer => peers.push(peer(MemberRole::Writer)),
            Reader => peers.push(peer(MemberRole::Reader)),
            Behind => peers.last_mut().unwrap().in_sync = false,
            InMemory => peers.last_mut().unwrap().is_copy = counts_memory(storage, !mailboxes.is_empty()),
            Unresponsive => peers.last_mut().unwrap().unresponsive = true,
        }
    }
    Reports {
        files: &files,
        peers: &peers,
        relays: &relays,
        mailboxes: &mailboxes,
        ..reports
    }
    .evaluate()
}

fn mailbox(relay: String, state: MailboxState, reach: Reach) -> MailboxStatus {
    MailboxStatus {
        relay,
        state,
        missing_files: 0,
        has_stranded_writes: false,
        error: None,
        reach,
    }
}

fn peer(role: MemberRole) -> PeerStatus {
    PeerStatus {
        id: String::new(),
        by: String::new(),
        role,
        path: PeerPath::Direct,
        relayed_because: None,
        rtt_ms: None,
        unresponsive: false,
        in_sync: true,
        in_memory: false,
        is_copy: true,
        bytes_in: 0,
        bytes_out: 0,
    }
}
