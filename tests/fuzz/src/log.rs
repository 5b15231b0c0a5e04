//! The membership log: operations that four members sign with any contents, and the bytes of peers
//! and relays that carry it.

use std::sync::{Arc, LazyLock};

use gossipstore_core::{
    id::{MemberId, Peer},
    mailbox::{Keyring, KnownList, ListHead, Packs, Request},
    membership::{
        Body, Draft, Enrollment, Keys, Log, LogError, LoggedInvitation, Membership, Names, Operation, Role, Secret,
        Statement, Table, Terms, Ticket, Value, read_operations,
    },
    roster::{Change, Envelope, Roster},
    time::Timestamp,
    wire::Message,
};

use crate::tape::Tape;

/// Signing takes time, so a script has at most this many operations.
const OPERATIONS_MAX: usize = 24;

/// The first is the owner. Each has one invitation.
static MEMBERS: LazyLock<[Keys; 4]> =
    LazyLock::new(|| [0, 1, 2, 3].map(|seed| Membership::of_owner(Secret::new([seed; 32]), "list").keys()));
static TICKETS: LazyLock<[Ticket; 4]> = LazyLock::new(|| MEMBERS.each_ref().map(|keys| keys.ticket([0; 16], TERMS)));

const TERMS: Terms = Terms {
    role: Role::Writer,
    uses: 2,
    expires: 2,
};

/// Plays the input as a script of operations, and as the messages of a peer and a relay.
pub fn run(input: &[u8]) {
    play_operations(&mut Tape::new(input));
    play_messages(input);
}

fn play_operations(tape: &mut Tape<'_>) {
    let store = MEMBERS[0].identity();
    let mut made = vec![MEMBERS[0].join(None, store)];
    let mut log = Log::decode(store, made[0].bytes()).expect("a valid join");
    while !tape.is_empty() && made.len() < OPERATIONS_MAX {
        let operation = sign_any(tape, &made, &log);
        assert_eq!(
            read_operations(operation.bytes()).as_deref(),
            Ok(std::slice::from_ref(&operation))
        );
        made.push(operation);
        match log.merge(&made[tape.below(made.len())..]) {
            Ok(merged) => log = merged.unwrap_or(log),
            Err(error) => assert_eq!(error, LogError::OwnerConflict),
        }
        assert_eq!(log.role(&log.owner()), Some(Role::Admin), "there is an owner");
        let copy = Log::decode(store, &log.encode(&[], Names::Included)).expect("valid bytes");
        assert_eq!(
            (copy.rights_digest(), copy.members()),
            (log.rights_digest(), log.members()),
            "a copy means the same"
        );
    }
    remove_all(&log);
}

/// After any operations of the others, the first owner can purge them while it is the owner.
fn remove_all(log: &Log) {
    let now = Timestamp::default();
    let mut owner =
        Roster::open(Membership::of_owner(Secret::new([0; 32]), "list"), &[], None, now).expect("no record");
    owner.merge(log.operations(), now).expect("valid signatures");
    if log.owner() == log.store() {
        let others = owner
            .log()
            .operations()
            .iter()
            .filter(|join| join.join().is_some() && join.draft.member != log.store());
        let change = Change::Purge(others.map(|join| MemberId::of(&join.draft.member)).collect());
        owner.apply(&change, &[], now).expect("the owner may do that");
        let copy = Log::decode(log.store(), &owner.log().encode(&[], Names::Included)).expect("valid bytes");
        assert_eq!(copy.members().len(), 1);
    }
}

fn sign_any(tape: &mut Tape<'_>, made: &[Arc<Operation>], log: &Log) -> Arc<Operation> {
    let store = log.store();
    let number = tape.below(4);
    let signer = MEMBERS[number].at(tape.below(3) as u64).unwrap();
    let body = match tape.below(5) {
        0 => {
            let mut table = Table::default();
            (0..tape.below(6)).for_each(|_| table.insert(any_statement(tape, number, made)));
            Body::Policy(table, Vec::new())
        }
        1 => {
            return signer
                .join(Some(&TICKETS[tape.below(4)]), store)
                .cosign(&MEMBERS[tape.below(4)].pair.signing, store);
        }
        2 => return signer.rekey(tape.below(2) == 1, &[], store).unwrap(),
        3 => {
            return signer
                .handover(any_enrollment(tape), made[tape.below(made.len())].id, log)
                .unwrap();
        }
        _ => Body::Leave(any_enrollment(tape).invitation),
    };
    Draft::new(signer.identity(), body).sign(&signer.pair.signing, store)
}

fn any_statement(tape: &mut Tape<'_>, signer: usize, made: &[Arc<Operation>]) -> Statement {
    let operation = &made[tape.below(made.len())];
    let subject = [operation.id, operation.draft.member][tape.below(2)];
    let enrollment = any_enrollment(tape);
    let other = MEMBERS[tape.below(4)].credential();
    match tape.below(14) {
        0 => Statement::open(&LoggedInvitation::new(
            MEMBERS[signer].identity(),
            [0; 16],
            TERMS,
            TICKETS[signer].keys().public,
        )),
        1 => Statement::new(Enrollment::new(enrollment.invitation, other.key.id()), Value::Witness),
        kind @ 2..4 => Statement::new(
            Enrollment::of_invitation(enrollment.invitation),
            [Value::Closed, Value::Banned][kind % 2],
        ),
        kind @ 4..6 => Statement::new(
            Enrollment::uninvited(other.id()),
            [Value::Key, Value::MutedKey][kind % 2],
        ),
        kind @ 6..8 => Statement::new(enrollment, [Value::Removed, Value::NeverAdmin][kind % 2]),
        12 => Statement {
            time: tape.below(3) as u64,
            ..Statement::new(Enrollment::uninvited(subject), Value::Tenure)
        },
        13 => Statement::new(Enrollment::uninvited(operation.credential().id()), Value::Key),
        kind => Statement {
            time: [0, 1, 2, u64::MAX][tape.below(4)],
            ..Statement::new(
                enrollment,
                [Value::Admin, Value::NoAdmin, Value::Writer, Value::Reader][kind % 4],
            )
        },
    }
}

fn any_enrollment(tape: &mut Tape<'_>) -> Enrollment {
    Enrollment::new(
        TICKETS.get(tape.below(5)).map(Ticket::id).unwrap_or_default(),
        MEMBERS[tape.below(4)].identity(),
    )
}

fn play_messages(input: &[u8]) {
    let (now, peer) = (Timestamp::default(), Peer(1));
    let mut roster =
        Roster::open(Membership::of_owner(Secret::new([0; 32]), "list"), &[], None, now).expect("no record");
    let _ = Roster::open(roster.membership().clone(), input, None, now);
    let _ = Request::decode(input);
    roster.connect(peer, MEMBERS[0].credential(), now);
    let mut tape = Tape::new(input);
    while !tape.is_empty() {
        let bytes = tape.bytes();
        if let Ok(message) = Message::parse(bytes) {
            roster.receive(peer, message, now);
        }
        if let Ok(envelope) = Envelope::parse(bytes) {
            let _ = roster.open_envelope(peer, &envelope, false);
        }
    }
    if let Ok((_, list)) = ListHead::split(input)
        && let Ok(mut known) = KnownList::default().decode_next(list)
    {
        let list = known.listed();
        let mut keyring = Keyring::default();
        while let Some(listed) = keyring.next_to_read(&list) {
            keyring.read(listed, listed.pack.unwrap_or_default(), &roster.decryption_keys());
        }
        Packs::new(&list, &keyring, roster.log()).choose_key(roster.log(), 0);
        known.complete(&known.clone(), &Default::default(), &keyring, roster.log());
    }
}
