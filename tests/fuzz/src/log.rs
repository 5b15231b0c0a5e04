//! The membership log: operations that four members sign with any contents, and the bytes of peers
//! and relays that carry it.

use std::sync::LazyLock;

use gossipstore_core::{
    id::Peer,
    mailbox::{Keyring, ListHead, Packs, Request, read_list},
    membership::{
        Act, Body, Draft, Keys, Log, Membership, Names, Role, Secret, Sender, Target, Terms, read_operations,
    },
    mutation::Mutated,
    roster::{Envelope, Roster},
    time::Timestamp,
    wire::Message,
};

use crate::tape::Tape;

/// Signing takes time, so a script has at most this many operations.
const OPERATIONS_MAX: usize = 24;

/// The first is the owner. Each invitation has the keys of one of them.
static MEMBERS: LazyLock<[Keys; 4]> =
    LazyLock::new(|| [0, 1, 2, 3].map(|seed| Keys::of_member(&Secret::new([seed; 32]), None)));

/// Plays the input as a script of operations, and as the messages of a peer and a relay.
pub fn run(input: &[u8]) {
    play_operations(&mut Tape::new(input));
    play_messages(input);
}

fn play_operations(tape: &mut Tape<'_>) {
    let owner = MEMBERS[0].identity();
    let mut made = Vec::from(MEMBERS.each_ref().map(|keys| keys.key_operation(owner)));
    let mut log = Log::new(owner)
        .merge(&made, Sender::Unknown, 0)
        .expect("a valid key")
        .expect("the owner's key");
    while !tape.is_empty() && made.len() < OPERATIONS_MAX {
        let [signer, other] = [(); 2].map(|()| &MEMBERS[tape.below(4)]);
        let [appointment, named] = [(); 2].map(|()| made[tape.below(made.len())].id);
        let (act, role) = (
            Act {
                appointment,
                number: tape.byte().into(),
            },
            Role::from_byte(tape.byte() % 4),
        );
        let mut draft = match tape.below(3) {
            0 => {
                let terms = Terms {
                    role: role.unwrap_or(Role::Reader),
                    uses: role.map_or(0, |_| 1),
                    expires: 2,
                };
                Draft::new(signer.identity(), Body::Invite(act, terms, other.pair.public))
            }
            1 => Draft::new(other.identity(), Body::Join(named)),
            _ => {
                let target = Target {
                    member: other.identity(),
                    role,
                    name: named,
                };
                Draft::new(signer.identity(), Body::Change(act, Some(target), vec![named]))
            }
        };
        draft.seen = made
            .iter()
            .rev()
            .take(8)
            .map(|operation| operation.id)
            .filter(|_| tape.byte() > 64)
            .collect();
        draft.seen.sort();
        draft.seen.dedup();
        let operation = draft.sign(&signer.pair.signing, owner);
        assert_eq!(
            read_operations(operation.bytes()).as_deref(),
            Ok(std::slice::from_ref(&operation))
        );
        made.push(operation);
        let sender = [Sender::Trusted, Sender::Unknown, Sender::Peer(signer.credential())][tape.below(3)];
        log = log
            .merge(&made, sender, tape.below(4) as u64)
            .expect("valid signatures")
            .unwrap_or(log);
        assert_eq!(log.role(&owner), Some(Role::Admin), "the owner stays");
    }
    let copy = Log::new(owner)
        .merge(log.operations(), Sender::Trusted, 0)
        .expect("valid signatures");
    let copy = copy.expect("the owner's key");
    assert_eq!(
        (copy.digest(Names::Included), copy.members()),
        (log.digest(Names::Included), log.members()),
        "a copy means the same"
    );
}

fn play_messages(input: &[u8]) {
    let (now, peer) = (Timestamp::default(), Peer(1));
    let mut roster = Roster::open(Membership::of_owner(Secret::new([0; 32])), &[], None, now).expect("no record");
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
    if let Ok(list) = ListHead::split(input).and_then(|(_, list)| read_list(list)) {
        let mut keyring = Keyring::default();
        while let Some(listed) = keyring.next_to_read(&list) {
            keyring.read(listed, listed.pack.unwrap_or_default(), &roster.decryption_keys());
        }
        Packs::new(&list, &keyring, roster.log(), Mutated::default()).choose_key(roster.log(), 0);
    }
}
