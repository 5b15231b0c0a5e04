//! The limits of the membership log, and attacks that need exact bytes. `net/tests/product` has the
//! simulation.

mod model_check;
mod ways_back;

use std::sync::{Arc, LazyLock};

use gossipstore_core::{
    account::{Entry, EntryHead, Note, Root},
    id::{MemberId, Peer, StoreId},
    mailbox::{ListHead, LogOffer},
    membership::{
        Body, Draft, Enrollment, Keys, Log, LogError, Membership, Names, OFFER_BYTES_MAX, Operation, OperationId,
        POLICY_BYTES_MAX, Purpose, Role, Secret, Statement, Table, Terms, Ticket, Value, WAITING_MAX, read_offer,
        read_operations,
    },
    replica::Rights,
    roster::{Access, Change, Envelope, MemberError, RelayLog, Roster, RosterOutput},
    time::Timestamp,
    wire::{LogFrame, Message, PartKind},
};

const NOW: Timestamp = Timestamp(1_000_000);
const HOUR_MS: i64 = 60 * 60 * 1_000;

static STORE: LazyLock<StoreId> = LazyLock::new(|| owner().membership().store);

fn owner() -> Roster {
    let mut owner = Roster::open(Membership::of_owner(Secret::new([0; 32]), "list"), &[], None, NOW).unwrap();
    owner.set_relay_witnesses(Some(Vec::new()), NOW);
    owner
}

fn keys(number: u32) -> Keys {
    Keys::of_member(&Secret::from_name(&number.to_string()), *STORE)
}

fn id(number: u32) -> MemberId {
    MemberId::of(&keys(number).identity())
}

fn invite(admin: &mut Roster, role: Role, uses: u32) -> Ticket {
    let terms = Terms {
        uses,
        ..admin.default_terms(role, NOW)
    };
    admin.invite(terms, admin.log().digest(Names::Omitted).0, NOW).unwrap()
}

fn join(ticket: &Ticket, number: u32) -> Arc<Operation> {
    keys(number).join(Some(ticket), OperationId(STORE.0))
}

fn newcomer(admin: &Roster, ticket: &Ticket, number: u32) -> Roster {
    let invitation = admin.invitation_for("list", ticket.clone());
    Roster::open(
        Membership::by_invitation(Secret::from_name(&number.to_string()), invitation),
        &[],
        None,
        NOW,
    )
    .unwrap()
}

fn add(admin: &mut Roster, ticket: &Ticket, number: u32) -> Roster {
    let mut member = newcomer(admin, ticket, number);
    admin.merge(member.application(), NOW).unwrap();
    member.merge(admin.log().operations(), NOW).unwrap();
    member
}

fn appoint(owner: &mut Roster, number: u32) -> Result<(), MemberError> {
    let ticket = invite(owner, Role::Writer, 1);
    add(owner, &ticket, number);
    owner.apply(&Change::SetRole(id(number), Role::Admin), &[], NOW)
}

/// Returns a policy of about so many bytes, which removes members that never were.
fn padding(signer: &Keys, number: u8, bytes: usize) -> Arc<Operation> {
    let enrollment = |member: u128| Enrollment::new(OperationId([number; 16]), OperationId(member.to_be_bytes()));
    policy(
        signer,
        (1..bytes as u128 / 17).map(|member| Statement::new(enrollment(member), Value::Removed)),
    )
}

fn policy(signer: &Keys, statements: impl IntoIterator<Item = Statement>) -> Arc<Operation> {
    let mut table = Table::default();
    statements.into_iter().for_each(|statement| table.insert(statement));
    Draft::new(signer.identity(), Body::Policy(table, Vec::new())).sign(&signer.pair.signing, OperationId(STORE.0))
}

/// Gives a device the answer of a relay to its next offer. Returns the length of that offer.
fn exchange(device: &mut Roster, known: &mut RelayLog, relay: &mut Log) -> usize {
    let (ids, offered) = known.offer(device).unwrap();
    if let Some(merged) = relay.merge(&read_operations(&offered).unwrap()).unwrap() {
        *relay = merged;
    }
    let operations = &relay.encode(&ids, Names::Included);
    let head = ListHead {
        withheld_bytes: 0,
        awaits_restore: false,
        has_recallable: false,
        under_notice: Vec::new(),
        files: Default::default(),
        tag: 0,
        lacks_room: false,
        time: 0,
        log: relay.digest(Names::Included),
        is_denied: false,
        offer: Some(LogOffer {
            ids: relay.ids(Names::Included),
            operations,
        }),
    };
    known.on_answer(&head, device, NOW).unwrap();
    offered.len()
}

fn name(roster: &Roster, keys: &Keys, counter: u64) -> Arc<Operation> {
    Draft::new(keys.identity(), Body::Name(counter, Vec::new())).sign(&keys.pair.signing, roster.log().store())
}

/// Lets a linked member push `count` names. Returns how many of them have changed the log.
fn push_names(device: &mut Roster, member: u32, count: u64) -> usize {
    let changes_log = |counter: &u64| {
        let before = device.log().digest(Names::Included);
        let name = name(device, &keys(member), *counter);
        let frame = LogFrame::Part(PartKind::Push, name.bytes(), false);
        device.receive(Peer(member.into()), Message::Log(frame), NOW);
        device.log().digest(Names::Included) != before
    };
    (0..count).filter(changes_log).count()
}

#[test]
fn one_request_takes_no_more_enrollments_than_uses_and_a_ban_leaves_17_bytes() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 1);
    let joins = Vec::from_iter((0..100).map(|number| join(&ticket, number)));
    owner.merge(&joins, NOW).unwrap();
    assert_eq!(
        (owner.log().members().len(), owner.log().waiting().count()),
        (2, WAITING_MAX)
    );
    owner.apply(&Change::Ban(ticket.id()), &[], NOW).unwrap();
    owner.merge(&joins, NOW).unwrap();
    // The owner's join, an empty policy, and one statement.
    assert_eq!(owner.log().bytes(), 210 + 115 + 17);
}

#[test]
fn no_changed_byte_of_an_attested_join_gives_an_enrollment() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 1);
    let log = owner.log();
    let attested = join(&ticket, 1).cosign(&owner.keys().pair.signing, log.store());
    let members = |bytes: &[u8]| Some(log.merge(&read_operations(bytes).ok()?).ok()??.members().len());
    assert_eq!(members(attested.bytes()), Some(2));
    for at in 0..attested.bytes().len() {
        let mut changed = attested.bytes().to_vec();
        changed[at] ^= 1;
        assert_eq!(members(&changed), None, "byte {at}");
    }
}

#[test]
fn an_admin_fills_only_its_own_room_and_its_removal_frees_that() {
    let mut owner = owner();
    appoint(&mut owner, 1).unwrap();
    owner
        .merge(
            &Vec::from_iter((1..5).map(|number| padding(&keys(1), number, POLICY_BYTES_MAX))),
            NOW,
        )
        .unwrap();
    assert_eq!(owner.log().bytes() / POLICY_BYTES_MAX, 2);
    appoint(&mut owner, 2).unwrap();
    let policies = [1, 2].map(|number| padding(&keys(2), number, POLICY_BYTES_MAX));
    owner.merge(&policies, NOW).unwrap();

    // The log reaches a relay in parts.
    let mut known = RelayLog::default();
    let mut relay = Log::new(owner.log().store());
    for _ in 0..3 {
        assert!(exchange(&mut owner, &mut known, &mut relay) <= OFFER_BYTES_MAX);
    }
    assert!(known.is_level(&owner));

    owner.apply(&Change::Purge(vec![id(2)]), &[], NOW).unwrap();
    owner.apply(&Change::Remove(vec![id(1)]), &[], NOW).unwrap();
    assert!(owner.log().bytes() < 1_200, "{}", owner.log().bytes());
}

#[test]
fn the_statements_of_a_policy_are_decoded_only_after_its_signer_and_its_signature_were_checked() {
    let owner = owner();
    // An open invitation needs its terms. So the error shows whether the statements were decoded.
    let merge = |signer: &Keys, is_signed: bool| {
        let key = &signer.pair.signing;
        let mut bytes = [&[2][..], &owner.keys().identity().0, &key.public().0, &[1, 0, 0]].concat();
        let signature = key.sign(Purpose::Operation, owner.log().store(), &bytes).0;
        bytes.extend(if is_signed { signature } else { [0; 64] });
        owner
            .log()
            .merge(&read_offer(&bytes).unwrap())
            .map(|merged| merged.is_some())
    };
    assert_eq!(merge(&keys(1), true), Ok(false));
    assert_eq!(merge(owner.keys(), false), Err(LogError::Signature));
    assert_eq!(merge(owner.keys(), true), Err(LogError::Malformed));
}

#[test]
fn a_link_that_has_expired_by_the_own_clock_is_refused() {
    let mut owner = owner();
    let now = Timestamp(10 * HOUR_MS as u64);
    owner.set_relay_clock(-2 * HOUR_MS, now);
    let terms = Terms {
        expires: owner.seconds(now) + 60 * 60,
        ..owner.default_terms(Role::Writer, now)
    };
    assert_eq!(
        owner.invite(terms, [1; 16], now),
        Err(MemberError::ClockAhead { minutes: 120 })
    );
}

#[test]
fn a_full_policy_still_takes_removals_and_a_rekey_makes_room() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 2);
    owner.merge(&[join(&ticket, 1), join(&ticket, 2)], NOW).unwrap();
    let old = Arc::clone(owner.log());
    owner.merge(&[padding(owner.keys(), 1, 215 * 1024)], NOW).unwrap();
    assert_eq!(owner.invite_by_default([1; 16], NOW), Err(MemberError::LogFull));
    owner.apply(&Change::Remove(vec![id(1)]), &[], NOW).unwrap();
    owner.apply(&Change::Rekey(0), &[], NOW).unwrap();
    owner.invite_by_default([1; 16], NOW).unwrap();
    owner.merge(old.operations(), NOW).unwrap();
    assert_eq!(
        [1, 2].map(|number| owner.log().role(&keys(number).identity())),
        [None, Some(Role::Writer)]
    );
}

#[test]
fn trimming_closes_only_a_link_whose_removals_it_forgets() {
    let mut owner = owner();
    let [kept, closed] = [(); 2].map(|()| invite(&mut owner, Role::Writer, 1));
    owner.merge(&[join(&kept, 1), join(&closed, 2)], NOW).unwrap();
    appoint(&mut owner, 3).unwrap();
    let statements = [
        Statement::new(join(&kept, 1).enrollment(), Value::Reader),
        Statement::new(join(&closed, 4).enrollment(), Value::Removed),
    ];
    let made_up = padding(&keys(3), 1, 200 * 1024);
    let statements = statements
        .into_iter()
        .chain(made_up.table().statements().iter().cloned());
    owner.merge(&[policy(&keys(3), statements)], NOW).unwrap();
    owner.apply(&Change::Remove(vec![id(3)]), &[], NOW).unwrap();
    let states = [kept, closed].map(|ticket| owner.log().table().state(ticket.id()));
    assert_eq!(states, [Some(Value::Open), Some(Value::Closed)]);
}

#[test]
fn the_owner_appoints_at_most_8_admins() {
    let mut owner = owner();
    (0..8).for_each(|number| appoint(&mut owner, number).unwrap());
    assert_eq!(appoint(&mut owner, 8), Err(MemberError::TooManyAdmins));
}

#[test]
fn a_store_has_up_to_1000_members_and_further_newcomers_wait() {
    let mut owner = owner();
    let tickets = [(); 2].map(|()| invite(&mut owner, Role::Writer, 1_000));
    let joins = Vec::from_iter((1..1_000).map(|number| join(&tickets[0], number)));
    for joins in joins.chunks(WAITING_MAX) {
        owner.merge(joins, NOW).unwrap();
    }
    assert_eq!((owner.log().members().len(), owner.log().waiting().count()), (1_000, 0));
    owner.merge(&[join(&tickets[1], 1_000)], NOW).unwrap();
    assert_eq!((owner.log().members().len(), owner.log().waiting().count()), (1_000, 1));
    let acceptance = Change::SetRole(id(1_000), Role::Reader);
    assert_eq!(owner.apply(&acceptance, &[], NOW), Err(MemberError::TooManyMembers));
}

#[test]
fn a_former_owner_captures_neither_a_member_nor_a_newcomer() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 9);
    add(&mut owner, &ticket, 1);
    let mut member = add(&mut owner, &ticket, 2);
    let mut former = self::owner();
    former.merge(owner.log().operations(), NOW).unwrap();
    owner.apply(&Change::HandOver(id(1)), &[], NOW).unwrap();
    former.apply(&Change::HandOver(id(2)), &[], NOW).unwrap();
    member.merge(owner.log().operations(), NOW).unwrap();
    assert_eq!(
        member.merge(former.log().operations(), NOW),
        Err(LogError::OwnerConflict)
    );
    assert!(member.has_owner_conflict());
    let mut newcomer = newcomer(&owner, &ticket, 3);
    newcomer.merge(former.log().operations(), NOW).unwrap();
    newcomer.merge(owner.log().operations(), NOW).unwrap();
    assert_eq!(
        [&member, &newcomer].map(|device| device.log().owner()),
        [keys(1).identity(); 2]
    );
}

#[test]
fn a_relay_with_a_wrong_clock_does_not_lengthen_an_invitation() {
    let mut owner = owner();
    let terms = owner.default_terms(Role::Writer, NOW);
    owner.set_relay_clock(HOUR_MS, NOW);
    assert_eq!(owner.default_terms(Role::Writer, NOW), terms);
    let ticket = invite(&mut owner, Role::Writer, 1);
    owner.set_relay_clock(-HOUR_MS, NOW);
    owner
        .merge(&[join(&ticket, 1)], Timestamp(terms.expires * 1_000))
        .unwrap();
    assert_eq!(owner.log().members().len(), 1);
}

#[test]
fn a_new_invitation_works_for_a_member_that_has_not_heard_of_its_removal() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 1);
    let mut ben = add(&mut owner, &ticket, 1);
    owner.apply(&Change::Remove(vec![id(1)]), &[], NOW).unwrap();
    ben.use_ticket(&invite(&mut owner, Role::Writer, 1), NOW);
    // A writer that has not heard of it either.
    ben.on_log_copied(NOW);
    ben.merge(owner.log().operations(), NOW).unwrap();
    assert_eq!(ben.access(), Access::Joining);
    owner.merge(ben.application(), NOW).unwrap();
    ben.merge(owner.log().operations(), NOW).unwrap();
    assert_eq!(ben.access(), Access::Granted(Role::Writer));
}

#[test]
fn a_newcomer_keeps_a_waiting_link_with_a_higher_role() {
    for uses in [0, 1] {
        let mut owner = owner();
        let ticket = invite(&mut owner, Role::Writer, 1);
        let mut ben = newcomer(&owner, &ticket, 1);
        ben.use_ticket(&invite(&mut owner, Role::Reader, uses), NOW);
        owner.merge(ben.application(), NOW).unwrap();
        ben.merge(owner.log().operations(), NOW).unwrap();
        assert_eq!(ben.access(), Access::Granted(Role::Writer), "uses: {uses}");
    }
}

#[test]
fn each_member_has_its_own_allowance_of_names() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Reader, 3);
    for number in 1..=3 {
        owner.merge(&[join(&ticket, number)], NOW).unwrap();
        owner.connect(Peer(number.into()), keys(number).credential(), NOW);
    }
    for number in 1..=3 {
        assert_eq!(push_names(&mut owner, number, 30), 20);
    }
}

#[test]
fn a_flood_of_names_changes_a_log_seldom_and_holds_up_no_visit() {
    let (mut owner, reader) = (owner(), keys(1));
    let invitation = invite(&mut owner, Role::Reader, 1);
    owner.merge(&[join(&invitation, 1)], NOW).unwrap();
    owner.connect(Peer(1), reader.credential(), NOW);
    assert_eq!(push_names(&mut owner, 1, 100), 20);

    // The relay has another name at each answer.
    let mut known = RelayLog::default();
    let mut relay = owner.log().merge(&[name(&owner, &reader, 200)]).unwrap().unwrap();
    exchange(&mut owner, &mut known, &mut relay);
    assert!(!known.needs_exchange(&owner));
}

#[test]
fn removed_admins_leave_no_hidden_enrollment_behind() {
    let mut owner = owner();
    let hidden = join(&Ticket::new(Role::Writer, false, owner.log().owner(), [1; 16]), 1);
    // The first statement looks like a demotion, as long as the second counts.
    for (number, value) in [(1, Value::Reader), (2, Value::Writer)] {
        appoint(&mut owner, number).unwrap();
        owner
            .merge(
                &[policy(&keys(number), [Statement::new(hidden.enrollment(), value)])],
                NOW,
            )
            .unwrap();
    }
    for number in [1, 2] {
        owner.apply(&Change::Remove(vec![id(number)]), &[], NOW).unwrap();
    }
    owner.merge(&[hidden], NOW).unwrap();
    assert_eq!(owner.log().members().len(), 1);
}

#[test]
fn a_malformed_log_of_a_relay_is_not_called_a_wrong_signature() {
    let head = ListHead {
        withheld_bytes: 0,
        awaits_restore: false,
        has_recallable: false,
        under_notice: Vec::new(),
        files: Default::default(),
        tag: 0,
        lacks_room: false,
        time: 0,
        log: Default::default(),
        is_denied: false,
        offer: Some(LogOffer {
            ids: Vec::new(),
            operations: b"junk",
        }),
    };
    let merged = RelayLog::default().on_answer(&head, &mut owner(), NOW);
    assert_eq!(merged, Err(LogError::Malformed));
}

#[test]
fn an_admin_whose_removal_is_pending_cannot_be_demoted() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 2);
    let mut admin = add(&mut owner, &ticket, 1);
    add(&mut owner, &ticket, 2);
    owner.apply(&Change::SetRole(id(1), Role::Admin), &[], NOW).unwrap();
    admin.merge(owner.log().operations(), NOW).unwrap();
    admin.apply(&Change::Remove(vec![id(2)]), &[], NOW).unwrap();
    owner.apply(&Change::SetRole(id(2), Role::Admin), &[], NOW).unwrap();
    owner.merge(admin.log().operations(), NOW).unwrap();
    let demoted = owner.preview(&Change::SetRole(id(2), Role::Writer), NOW);
    assert_eq!(demoted, Err(MemberError::RemovalPending));
}

#[test]
fn a_removed_owner_does_not_return_by_a_hidden_enrollment() {
    let mut former = owner();
    let ticket = invite(&mut former, Role::Writer, 1);
    let mut successor = add(&mut former, &ticket, 1);
    let store = former.log().store();
    let hidden = former
        .keys()
        .join(Some(&Ticket::new(Role::Writer, false, store, [1; 16])), store);
    former
        .merge(
            &[policy(
                former.keys(),
                [Statement::new(hidden.enrollment(), Value::Admin)],
            )],
            NOW,
        )
        .unwrap();
    former.apply(&Change::HandOver(id(1)), &[], NOW).unwrap();
    successor.merge(former.log().operations(), NOW).unwrap();
    for change in [Change::Remove(vec![former.me()]), Change::Rekey(0)] {
        successor.apply(&change, &[], NOW).unwrap();
        successor
            .merge(&[former.log().operations(), &[Arc::clone(&hidden)]].concat(), NOW)
            .unwrap();
        assert_eq!(successor.log().members().len(), 1);
    }
}

#[test]
fn a_late_removal_is_reported_in_each_tenure_and_counts_in_no_later_one() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 9);
    let [mut admin, ..] = [1, 2, 3, 4].map(|number| add(&mut owner, &ticket, number));
    let mut late = Vec::new();
    for number in [2, 3, 4] {
        owner.apply(&Change::SetRole(id(1), Role::Admin), &[], NOW).unwrap();
        owner.merge(&late, NOW).unwrap();
        assert_eq!(owner.log().members().len(), 5);
        admin.merge(owner.log().operations(), NOW).unwrap();
        if number == 4 {
            admin.apply(&Change::Rekey(0), &[], NOW).unwrap();
        }
        admin.apply(&Change::Remove(vec![id(number)]), &[], NOW).unwrap();
        assert_eq!(admin.log().members().len(), 4);
        owner.apply(&Change::SetRole(id(1), Role::Writer), &[], NOW).unwrap();
        late = admin.log().operations().to_vec();
        owner.merge(&late, NOW).unwrap();
        let log = owner.log();
        assert_eq!(log.undone_policies(log.find_member(&id(number).0).unwrap()).count(), 1);
        owner.apply(&Change::KeepReturned, &[], NOW).unwrap();
    }
}

#[test]
fn a_former_admin_causes_no_new_report_by_another_rekey() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 3);
    let [mut admin, ..] = [1, 2, 3].map(|number| add(&mut owner, &ticket, number));
    owner.apply(&Change::SetRole(id(1), Role::Admin), &[], NOW).unwrap();
    admin.merge(owner.log().operations(), NOW).unwrap();
    owner.apply(&Change::SetRole(id(1), Role::Writer), &[], NOW).unwrap();
    for (number, reports) in [(2, 1), (3, 0)] {
        admin.apply(&Change::Rekey(0), &[], NOW).unwrap();
        admin.apply(&Change::Remove(vec![id(number)]), &[], NOW).unwrap();
        owner.merge(admin.log().operations(), NOW).unwrap();
        let log = owner.log();
        assert_eq!(
            log.undone_policies(log.find_member(&id(number).0).unwrap()).count(),
            reports
        );
        owner.apply(&Change::KeepReturned, &[], NOW).unwrap();
    }
}

#[test]
fn a_device_that_is_signed_out_writes_only_if_its_member_may() {
    let root = Root::new(&[1; 16]);
    let account = Roster::open(root.sign_in(&Log::default()), &[], None, NOW).unwrap();
    let head = EntryHead {
        name: "list".into(),
        added: 0,
        follows_account: true,
    };
    for (role, rights) in [(Role::Reader, Rights::Read), (Role::Writer, Rights::Write)] {
        let mut owner = owner();
        let ticket = invite(&mut owner, role, 1);
        let member = add(&mut owner, &ticket, 1);
        let note = Entry::seal(&head, member.membership(), member.keys(), account.keys(), &[2; 32]).unwrap();
        let entry = Entry::read(Note::open(&note, account.keys()).unwrap()).unwrap();
        let [mut kept, mut stolen] = [(); 2].map(|()| {
            let mut device = Roster::open(entry.membership(account.keys(), None), &[], None, NOW).unwrap();
            device.merge(owner.log().operations(), NOW).unwrap();
            device
        });
        let lock_out = Change::LockOut(root.authority(&entry, 1 << 32).unwrap());
        kept.apply(&lock_out, &[], NOW).unwrap();
        stolen.merge(kept.log().operations(), NOW).unwrap();
        assert_eq!((stolen.access(), stolen.rights()), (Access::SignedOut, rights));
    }
}

#[test]
fn a_removed_admin_leaves_no_statement_that_nobody_can_replace() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 1);
    add(&mut owner, &ticket, 1);
    appoint(&mut owner, 2).unwrap();
    let for_ever = Statement {
        time: u64::MAX,
        ..Statement::new(join(&ticket, 1).enrollment(), Value::Reader)
    };
    owner.merge(&[policy(&keys(2), [for_ever])], NOW).unwrap();
    owner.apply(&Change::Remove(vec![id(2)]), &[], NOW).unwrap();
    assert_eq!(owner.log().role(&keys(1).identity()), Some(Role::Reader));
    owner.apply(&Change::SetRole(id(1), Role::Writer), &[], NOW).unwrap();
    assert_eq!(owner.log().role(&keys(1).identity()), Some(Role::Writer));
}

#[test]
fn a_purge_takes_the_guests_of_a_former_admin() {
    for ending in [Change::SetRole(id(1), Role::Reader), Change::Remove(vec![id(1)])] {
        let mut owner = owner();
        let ticket = invite(&mut owner, Role::Writer, 1);
        let mut admin = add(&mut owner, &ticket, 1);
        owner.apply(&Change::SetRole(id(1), Role::Admin), &[], NOW).unwrap();
        admin.merge(owner.log().operations(), NOW).unwrap();
        let ticket = invite(&mut admin, Role::Writer, 1);
        add(&mut admin, &ticket, 2);
        owner.merge(admin.log().operations(), NOW).unwrap();
        owner.apply(&ending, &[], NOW).unwrap();
        assert_eq!(owner.log().role(&keys(2).identity()), Some(Role::Writer));
        owner.apply(&Change::Purge(vec![id(1)]), &[], NOW).unwrap();
        assert_eq!(owner.log().members().len(), 1);
    }
}

#[test]
fn a_later_device_does_not_rename_its_member() {
    let open = |number: u64| {
        let now = Timestamp(NOW.0 + 1_000 * number);
        Roster::open(owner().membership().clone(), &[], Some(number.to_string()), now).unwrap()
    };
    let mut first = open(0);
    (1..10).for_each(|number| first.merge(open(number).log().operations(), NOW).unwrap());
    assert_eq!(first.name_of(&first.log().members()[0]).unwrap(), "0");
}

#[test]
fn handing_back_revives_no_late_appointment() {
    let [mut laptop, mut phone] = [owner(), owner()];
    let ticket = invite(&mut laptop, Role::Writer, 2);
    let [mut successor, _] = [1, 2].map(|number| add(&mut laptop, &ticket, number));
    phone.merge(laptop.log().operations(), NOW).unwrap();
    phone.apply(&Change::SetRole(id(2), Role::Admin), &[], NOW).unwrap();
    laptop.apply(&Change::HandOver(id(1)), &[], NOW).unwrap();
    successor.merge(laptop.log().operations(), NOW).unwrap();
    successor.apply(&Change::HandOver(laptop.me()), &[], NOW).unwrap();
    phone.merge(successor.log().operations(), NOW).unwrap();
    phone.apply(&Change::Remove(vec![id(1)]), &[], NOW).unwrap();
    assert_eq!(
        [1, 2].map(|number| phone.log().role(&keys(number).identity())),
        [None, Some(Role::Writer)]
    );
}

#[test]
fn an_accomplice_cannot_block_the_removal_of_an_admin() {
    let mut owner = owner();
    for (admin, value) in [(1, Value::Removed), (2, Value::Writer)] {
        appoint(&mut owner, admin).unwrap();
        for number in [1, 2] {
            let padding = padding(&keys(admin), number, POLICY_BYTES_MAX);
            let statements = padding
                .table()
                .statements()
                .iter()
                .map(|statement| Statement::new(statement.enrollment, value));
            owner.merge(&[policy(&keys(admin), statements)], NOW).unwrap();
        }
    }
    owner.apply(&Change::Remove(vec![id(1)]), &[], NOW).unwrap();
    appoint(&mut owner, 3).unwrap();
}

/// `core/tests/vectors/later-version.hex` is an offer that a later version could send: an operation
/// of kind 7, and a policy that removes member 1 and needs a newer version.
#[test]
fn takes_a_removal_from_a_later_version_and_knows_that_it_is_outdated() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 2);
    add(&mut owner, &ticket, 1);
    let mut member = add(&mut owner, &ticket, 2);
    let sample = include_str!("../../vectors/later-version.hex").trim().as_bytes();
    let digits = sample.chunks(2).map(|digits| str::from_utf8(digits).unwrap());
    let offer = Vec::from_iter(digits.map(|digits| u8::from_str_radix(digits, 16).unwrap()));
    for roster in [&mut member, &mut owner] {
        roster.merge(&read_offer(&offer).unwrap(), NOW).unwrap();
        assert!(roster.log().needs_newer_version() && roster.is_writer());
        assert!(roster.log().find_member(&id(1).0).is_none());
    }
    owner.apply(&Change::Remove(vec![id(2)]), &[], NOW).unwrap();
    assert!(owner.log().needs_newer_version());
    owner.apply(&Change::Rekey(1), &[], NOW).unwrap();
    assert!(!owner.log().needs_newer_version() && owner.log().members().len() == 1);
}

/// A peer of 9de12669 cannot read the probe, and so never reports roles. One of ddb4f455 does.
#[test]
fn authorizes_a_peer_of_an_earlier_release_only_after_it_has_read_the_probe() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 1);
    let member = add(&mut owner, &ticket, 1);
    let (peer, log) = (Peer(1), member.log());
    let digests = [log.decisions_digest().0, log.digest(Names::Included).0].concat();
    let log_frame = |roles: [u8; 2]| [&[32, 0][..], &digests, &roles].concat();
    let exchange = |owner: &mut Roster, frame: &[u8]| {
        owner.receive(peer, Message::parse(frame).unwrap(), NOW);
        let outputs = std::iter::from_fn(|| owner.poll_output());
        Vec::from_iter(outputs.filter_map(|output| match output {
            RosterOutput::Send(_, frame) => Some(frame),
            _ => None,
        }))
    };
    owner.connect(peer, member.keys().credential(), NOW);

    // The logs are equal, and the peer must not learn that.
    let [sent] = &exchange(&mut owner, &log_frame([0, 0]))[..] else {
        panic!("one LOG")
    };
    assert!(sent[2..18] != digests[..16] && sent[18..34] != digests[16..]);
    assert_eq!(Role::from_byte(sent[34]), None);

    let mut ids = Vec::new();
    OperationId::write_all(&log.ids(Names::Included), &mut ids);
    let [answer] = &exchange(&mut owner, &PartKind::Ids.frames(&ids)[0])[..] else {
        panic!("one answer")
    };
    assert_eq!((answer[2], read_offer(&answer[2..]).unwrap().len()), (255, 0));
    assert_eq!(owner.peer_role(peer), None);

    let sent = exchange(&mut owner, &log_frame([Role::Writer as u8, Role::Admin as u8]));
    assert_eq!(
        (owner.peer_role(peer), &sent[0][2..34]),
        (Some(Role::Writer), &digests[..])
    );
}

#[test]
fn gossip_of_a_linked_member_is_verified_before_it_is_forwarded() {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 1);
    let mut member = add(&mut owner, &ticket, 1);
    let peer = Peer(1);
    let greetings = [owner.greeting(), member.greeting()];
    owner.connect(peer, member.keys().credential(), NOW);
    member.connect(peer, owner.keys().credential(), NOW);
    member.receive(peer, Message::parse(&greetings[0]).unwrap(), NOW);
    owner.receive(peer, Message::parse(&greetings[1]).unwrap(), NOW);
    let deliver = |from: &mut Roster, to: &mut Roster| {
        while let Some(output) = from.poll_output() {
            if let RosterOutput::Send(_, frame) = output {
                to.receive(peer, Message::parse(&frame).unwrap(), NOW);
            }
        }
    };
    for _ in 0..4 {
        deliver(&mut owner, &mut member);
        deliver(&mut member, &mut owner);
    }

    let forged = Envelope::sign([], id(1), &keys(2).pair.signing, owner.log().store());
    let is_opened = |is_forwarded| {
        owner
            .open_envelope(peer, &Envelope::parse(&forged).unwrap(), is_forwarded)
            .is_ok()
    };
    assert_eq!([false, true].map(is_opened), [true, false]);
}
