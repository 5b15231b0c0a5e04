//! Whole requests: at several processes on one storage, in the queues of one process, and at a
//! damaged mailbox.

use std::{
    fs,
    sync::{
        Arc, RwLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use futures::{FutureExt as _, future::join_all};
use gossipstore_core::{
    mailbox::{AnswerHash, ListHead, ListQuery, Listing, LogOffer, NewSummary, read_list},
    membership::{Body, Draft, Enrollment, Keys, Membership, OperationId, Secret, Statement, Table, Value},
    sim::seeds,
};
use gossipstore_relay_protocol::mailbox::{AccessKey, Action, FileId, PackId, Part, Request};

use super::{DAY, Fixture, SUBJECT_BYTES, TODAY};
use crate::{
    Identity, MailboxOptions, SimulatedMailboxes, TokenKeys, TokenOptions,
    admission::Accounts,
    mailboxes::{Mailboxes, Payer, Refusal, access::Threads, quota::Growth, simulated::complete},
    source::Source,
    storage::{Name, memory::Memory},
};

const FILE: FileId = FileId([1; 16]);

/// Longer than the bytes that may lie in an index.
const PART: [u8; 5_000] = [7; 5_000];

pub(super) struct Owner(pub(super) Keys);

impl Owner {
    pub(super) fn new() -> Self {
        Self(Membership::of_owner(Secret::new([1; 32]), "list").keys())
    }

    pub(super) fn sign(&self, action: Action<'_>, time: u64) -> Vec<u8> {
        let request = Request {
            access: AccessKey([1; 32]),
            store: self.0.identity(),
            signer: self.0.identity(),
            time,
            action,
        };
        request.encode(&self.0.pair.signing)
    }

    fn offer(&self, operations: &[u8]) -> Vec<u8> {
        let ids = Vec::new();
        self.sign(
            Action::List(ListQuery::default(), Some(LogOffer { ids, operations })),
            TODAY,
        )
    }

    pub(super) fn create(&self) -> Vec<u8> {
        self.offer(self.0.join(None, self.0.identity()).bytes())
    }

    /// Offers a policy that makes the log longer, and an object of its own.
    fn extend_log(&self, round: u8) -> Vec<u8> {
        let mut table = Table::default();
        for member in 1..300 + u128::from(round) {
            let enrollment = Enrollment::uninvited(OperationId(member.to_be_bytes()));
            table.insert(Statement::new(enrollment, Value::Removed));
        }
        let policy = Draft::new(self.0.identity(), Body::Policy(table, Vec::new()));
        self.offer(policy.sign(&self.0.pair.signing, self.0.identity()).bytes())
    }

    /// Uploads a pack that replaces the previous one.
    fn put(&self, number: u8, time: u64) -> Vec<u8> {
        let listing = Listing {
            parent: None,
            key_pack: None,
            replaces: vec![PackId([number - 1; 16])],
            summary: NewSummary::of(&PART),
        };
        let part = Part {
            id: PackId([number; 16]),
            offset: 0,
            listing: Some(listing),
            bytes: &PART,
        };
        self.sign(Action::Put(part), time)
    }

    fn list(&self, time: u64) -> Vec<u8> {
        let query = ListQuery {
            included_bytes_max: PART.len() as u64,
            ..ListQuery::default()
        };
        self.sign(Action::List(query, None), time)
    }

    /// Appends to the file, which replaces its only object.
    fn append(&self, round: u8) -> Vec<u8> {
        let write = Action::Write {
            id: FILE,
            offset: u64::from(round) * PART.len() as u64,
            total: 1 << 20,
            bytes: &PART,
        };
        self.sign(write, TODAY)
    }
}

#[test]
fn a_reader_sees_no_damage_while_other_processes_replace_the_objects_that_it_reads() {
    let owner = Owner::new();
    let (id, offset, length) = (FILE, 0, PART.len());
    let reads = [
        Action::Read { id, offset, length },
        Action::Verify { id, offset, length },
    ];
    let [read, verify] = reads.map(|action| owner.sign(action, TODAY));
    let (create, list) = (owner.create(), owner.list(TODAY));
    let changes = [0, 1, 2].map(|round| {
        [
            owner.extend_log(round),
            owner.append(round),
            owner.put(round + 2, TODAY),
        ]
    });
    // No replaced pack stays.
    let options = MailboxOptions {
        mailbox_bytes: 12 * 1024 - 1,
        ..MailboxOptions::new("".into())
    };
    let prepared = SimulatedMailboxes::new(MailboxOptions::new("".into()), Identity::from_seed([1; 32]));
    for request in [&create].into_iter().chain(&changes[0]) {
        prepared.respond(request, TODAY).unwrap();
    }
    for seed in seeds(150) {
        // New processes have no log in their cache.
        let relay = prepared.restarted(&options);
        let content = |process, request: &[u8]| {
            let answer = relay.respond_at(process, "", request, TODAY).unwrap();
            AnswerHash::new(request)
                .verify(answer, &relay.descriptor().key)
                .unwrap()
        };
        relay.together(blake3::hash(&seed.to_le_bytes()), 3, |process| match process {
            0 => changes[1..]
                .iter()
                .flatten()
                .for_each(|change| drop(content(0, change))),
            1 if seed % 3 == 0 => relay.sweep_at(1, TODAY),
            _ => {
                for _ in 0..3 {
                    assert!(content(process, &read) == PART, "seed {seed}");
                    content(process, &verify);
                    let list = content(process, &list);
                    let items = read_list(ListHead::split(&list).unwrap().1).unwrap();
                    let [Some(pack)] = &Vec::from_iter(items.into_iter().map(|item| item.whole()))[..] else {
                        panic!("seed {seed}: not one pack");
                    };
                    assert!(pack.summary == PART && pack.pack == Some(&PART), "seed {seed}");
                }
            }
        });
    }
}

#[tokio::test]
async fn three_thousand_readers_share_their_fetches_and_hold_up_no_upload() {
    const READERS: usize = 3_000;
    let owner = Owner::new();
    let (calls, gate) = (Arc::new(AtomicUsize::new(0)), Arc::new(RwLock::new(())));
    let (begun, has_begun) = std::sync::mpsc::channel();
    let held_call = Arc::new(AtomicUsize::new(usize::MAX));
    let before_call = {
        let (calls, gate, held_call) = (Arc::clone(&calls), Arc::clone(&gate), Arc::clone(&held_call));
        move || {
            if calls.fetch_add(1, Ordering::SeqCst) == held_call.load(Ordering::SeqCst) {
                begun.send(()).unwrap();
                drop(gate.read());
            }
        }
    };
    let storage = Arc::new(Memory {
        contents: Arc::default(),
        before_call: Box::new(before_call),
    });
    let (options, identity) = (MailboxOptions::new("".into()), Identity::from_seed([1; 32]));
    let mailboxes = Mailboxes::new(options, storage, &identity, Arc::default(), Threads::new(), TODAY)
        .map(Arc::new)
        .unwrap();
    let respond = |request, now| {
        let payer = Payer {
            source: Source::subject(""),
            account: None,
            is_guest: false,
        };
        mailboxes.respond(request, payer, now).map(Result::unwrap)
    };
    respond(owner.create(), TODAY).await;

    // A day later, a visit has to be recorded. The first fetch hangs.
    let now = TODAY + DAY;
    let list = owner.list(now);
    let mut readers = Vec::from_iter((0..READERS).map(|_| Box::pin(respond(list.clone(), now))));
    let closed = gate.write();
    held_call.store(calls.load(Ordering::SeqCst), Ordering::SeqCst);
    for reader in &mut readers {
        assert!(tokio::task::coop::unconstrained(reader).now_or_never().is_none());
    }
    has_begun.recv_timeout(Duration::from_mins(1)).unwrap();
    respond(owner.put(2, now), now).await;

    let before = calls.load(Ordering::SeqCst);
    drop(closed);
    let replies = join_all(readers).await;
    assert!(replies.iter().all(|reply| reply.first.len() > 2 * PART.len()));
    // Each reads the two objects of the pack.
    let index_calls = calls.load(Ordering::SeqCst) - before - 2 * READERS;
    assert!(index_calls < READERS / 10, "{index_calls}");
}

/// Returns a relay with the owner's mailbox, whose log is an object of its own.
fn with_long_log(owner: &Owner) -> Fixture {
    let mut fixture = Fixture::new();
    fixture.name = Name::of(&AccessKey([1; 32]), owner.0.identity());
    for request in [owner.create(), owner.extend_log(0)] {
        respond(&fixture, request).unwrap();
    }
    fixture
}

fn respond(fixture: &Fixture, request: Vec<u8>) -> Result<(), Refusal> {
    let payer = Payer {
        source: Source::subject(""),
        account: None,
        is_guest: false,
    };
    complete(fixture.mailboxes.respond(request, payer, fixture.now)).map(drop)
}

fn lose_log(fixture: &mut Fixture) -> Vec<u8> {
    let path = fixture.path(fixture.objects()[0]);
    let log = fs::read(&path).unwrap();
    fs::remove_file(path).unwrap();
    fixture.restart(fixture.now);
    log
}

#[test]
fn a_stranger_can_replace_a_damaged_log_only_by_the_same_until_a_week_has_passed() {
    let owner = Owner::new();
    let mut fixture = with_long_log(&owner);
    let offer = |fixture: &Fixture, operations: &[u8]| {
        let offer = owner.offer(operations);
        let stranger = Membership::of_owner(Secret::new([2; 32]), "list").keys();
        respond(
            fixture,
            Request::decode(&offer).unwrap().0.encode(&stranger.pair.signing),
        )
    };
    let older = owner.0.join(None, owner.0.identity());
    let log = lose_log(&mut fixture);
    assert!(matches!(offer(&fixture, older.bytes()), Err(Refusal::Damaged)));
    offer(&fixture, &log).unwrap();
    fixture.run_days(5);
    lose_log(&mut fixture);
    assert!(matches!(offer(&fixture, older.bytes()), Err(Refusal::Damaged)));
    fixture.run_days(6);
    assert!(offer(&fixture, older.bytes()).is_err());
    fixture.run_days(1);
    offer(&fixture, older.bytes()).unwrap();
}

#[test]
fn a_writer_of_a_damaged_log_replaces_it_at_once() {
    let owner = Owner::new();
    let mut fixture = with_long_log(&owner);
    lose_log(&mut fixture);
    respond(&fixture, owner.create()).unwrap();
    respond(&fixture, owner.put(2, TODAY)).unwrap();
}

#[test]
fn a_member_that_only_reads_keeps_its_mailbox() {
    let owner = Owner::new();
    let mut fixture = with_long_log(&owner);
    for _ in 0..2 {
        fixture.run_days(60);
        respond(&fixture, owner.list(fixture.now)).unwrap();
    }
    assert_eq!(fixture.objects().len(), 1);
}

#[test]
fn a_lost_index_is_reported_when_a_member_makes_a_new_one() {
    let owner = Owner::new();
    let fixture = with_long_log(&owner);
    assert!(fixture.has_metric("damaged_mailboxes_total 0"));
    fs::remove_file(fixture.path("index")).unwrap();
    respond(&fixture, owner.create()).unwrap();
    assert!(fixture.has_metric("damaged_mailboxes_total 1"));
}

#[test]
fn an_address_whose_writes_have_cost_too_much_can_still_read_and_holds_up_no_other() {
    let owner = Owner::new();
    let fixture = with_long_log(&owner);
    let payer = |name| Payer {
        source: Source::subject(name),
        account: None,
        is_guest: false,
    };
    fixture.mailboxes.quota.charge_puts(17 << 30, &payer(""));
    assert!(matches!(respond(&fixture, owner.append(0)), Err(Refusal::OverQuota)));
    respond(&fixture, owner.list(TODAY)).unwrap();
    complete(fixture.mailboxes.respond(owner.append(0), payer("other"), TODAY)).unwrap();
}

/// Returns a sender with a token.
fn subject() -> Payer {
    let accounts = Accounts::new(&TokenOptions::new(TokenKeys::Secrets(Vec::new()), "app".into()));
    Payer {
        source: Source::subject(""),
        account: Some(accounts.open(&"ann".into(), Instant::now())),
        is_guest: false,
    }
}

#[test]
fn the_full_quota_of_a_subject_keeps_no_removal_out() {
    let fixture = Fixture::new();
    let quota = &fixture.mailboxes.quota;
    let refused = quota.admit(Growth::of(SUBJECT_BYTES + 1), &subject());
    assert!(matches!(refused, Err(Refusal::SubjectFull { .. })));
    quota.admit_revocation(SUBJECT_BYTES + 1, &subject()).unwrap();
    assert!(quota.admit_revocation(10 * SUBJECT_BYTES, &subject()).is_err());
}

#[test]
fn a_file_takes_the_room_of_its_subjects_garbage() {
    let owner = Owner::new();
    let mut fixture = Fixture::new();
    fixture.name = Name::of(&AccessKey([1; 32]), owner.0.identity());
    let respond = |request| complete(fixture.mailboxes.respond(request, subject(), TODAY)).map(drop);
    respond(owner.create()).unwrap();
    let write = |id| {
        let bytes = &[0; SUBJECT_BYTES as usize * 2 / 3];
        let write = Action::Write {
            id: FileId([id; 16]),
            offset: 0,
            total: bytes.len() as u64,
            bytes,
        };
        respond(owner.sign(write, TODAY))
    };
    write(1).unwrap();
    assert!(matches!(write(2), Err(Refusal::SubjectFull { .. })));
    fixture.update(|mailbox| mailbox.name_files(&[], true).unwrap());
    write(2).unwrap();
}

#[test]
fn an_admin_adopts_a_mailbox_from_before_tokens() {
    let (owner, fixture) = (Owner::new(), Fixture::new());
    let relay = SimulatedMailboxes::new(MailboxOptions::new("".into()), Identity::from_seed([1; 32]));
    relay.respond(&owner.create(), TODAY).unwrap();
    let (log, _) = relay.inspect(&AccessKey([1; 32]), owner.0.identity());
    fixture.write(FILE, 0, &[1]).unwrap();
    fixture.update(|mailbox| mailbox.record_member(owner.0.identity(), "ann", &log));
    assert_eq!(fixture.open().index().creator, "ann");
}

#[test]
fn an_outdated_relay_erases_nothing() {
    let owner = Owner::new();
    let relay = SimulatedMailboxes::new(MailboxOptions::new("".into()), Identity::from_seed([1; 32]));
    let mut table = Table::default();
    table.insert(Statement::new(Enrollment::default(), Value::NeedsNewerVersion));
    let policy = Draft::new(owner.0.identity(), Body::Policy(table, Vec::new()));
    let policy = policy.sign(&owner.0.pair.signing, owner.0.identity());
    relay.respond(&owner.create(), TODAY).unwrap();
    relay.respond(&owner.offer(policy.bytes()), TODAY).unwrap();
    let erased = relay.respond(&owner.sign(Action::Erase(Default::default()), TODAY), TODAY);
    assert_eq!(erased.unwrap_err().0, 501);
}
