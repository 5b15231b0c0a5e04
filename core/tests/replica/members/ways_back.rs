//! The links by which a member can come back: none for a group after a removal, and a new one after
//! it has left.

use gossipstore_core::membership::LoggedInvitation;

use super::*;

/// Returns the owner, the writer 1, and the ticket by which that has joined.
fn owner_and_writer() -> (Roster, Roster, Ticket) {
    let mut owner = owner();
    let ticket = invite(&mut owner, Role::Writer, 1);
    let writer = add(&mut owner, &ticket, 1);
    (owner, writer, ticket)
}

fn second_admin(owner: &mut Roster) -> Roster {
    let ticket = invite(owner, Role::Writer, 1);
    let mut admin = add(owner, &ticket, 2);
    admin.set_relay_witnesses(Some(Vec::new()), NOW);
    owner.apply(&Change::SetRole(id(2), Role::Admin), &[], NOW).unwrap();
    admin.merge(owner.log().operations(), NOW).unwrap();
    admin
}

/// Lets a member open a link, with the admin as the witness. Returns its access.
fn open_link(member: &mut Roster, admin: &mut Roster, ticket: &Ticket) -> Access {
    member.merge(admin.log().operations(), NOW).unwrap();
    member.use_ticket(ticket, NOW);
    admin.merge(member.application(), NOW).unwrap();
    member.merge(admin.log().operations(), NOW).unwrap();
    member.access()
}

fn leave(member: &mut Roster, admin: &mut Roster) {
    member.apply(&Change::Leave, &[], NOW).unwrap();
    admin.merge(member.log().operations(), NOW).unwrap();
}

fn is_open(roster: &Roster, ticket: &Ticket) -> bool {
    roster.log().invitation(&ticket.id()).is_some()
}

#[test]
fn a_removed_member_does_not_come_back_by_a_second_default_link() {
    let mut owner = owner();
    let first = owner.invite_by_default([1; 16], NOW).unwrap();
    let mut ben = add(&mut owner, &first, 1);
    (2..=6).for_each(|number| drop(add(&mut owner, &first, number)));
    let second = owner.invite_by_default([2; 16], NOW).unwrap();
    assert_ne!(first, second);
    add(&mut owner, &second, 7);
    owner.apply(&Change::Remove(vec![id(1)]), &[], NOW).unwrap();
    assert_eq!(open_link(&mut ben, &mut owner, &second), Access::Removed);
    assert_eq!(owner.log().members().len(), 7);
    let third = owner.invite_by_default([3; 16], NOW).unwrap();
    assert_eq!(open_link(&mut ben, &mut owner, &third), Access::Granted(Role::Writer));
}

#[test]
fn each_loss_of_a_right_ends_the_shared_links_that_would_give_it_back() {
    let own_link = owner_and_writer().2.id();
    for (change, keeps_writers, keeps_readers) in [
        (Change::Remove(vec![id(1)]), false, false),
        (Change::Purge(vec![id(1)]), false, false),
        (Change::Ban(own_link), false, false),
        (Change::SetRole(id(1), Role::Reader), false, true),
        (Change::SetRole(id(1), Role::Admin), true, true),
        (Change::Revoke(own_link), true, true),
    ] {
        let (mut owner, ..) = owner_and_writer();
        let mut admin = second_admin(&mut owner);
        let terms = [
            (Role::Writer, 2),
            (Role::Reader, 1_000),
            (Role::Writer, 1),
            (Role::Reader, 0),
        ];
        let links = [&mut owner, &mut admin].map(|by| terms.map(|(role, uses)| invite(by, role, uses)));
        owner.merge(admin.log().operations(), NOW).unwrap();
        owner.apply(&change, &[], NOW).unwrap();
        let open = links.map(|links| links.map(|link| is_open(&owner, &link)));
        assert_eq!(open, [[keeps_writers, keeps_readers, true, true]; 2], "{change:?}");
    }
}

#[test]
fn the_removal_of_a_member_that_has_left_ends_the_shared_links() {
    let (mut owner, mut ben, _) = owner_and_writer();
    let shared = invite(&mut owner, Role::Writer, 10);
    leave(&mut ben, &mut owner);
    owner.apply(&Change::Remove(vec![id(1)]), &[], NOW).unwrap();
    assert!(!is_open(&owner, &shared));
}

#[test]
fn declining_a_newcomer_ends_no_other_link() {
    let (mut owner, _, used_up) = owner_and_writer();
    let shared = invite(&mut owner, Role::Writer, 10);
    add(&mut owner, &used_up, 2);
    owner.apply(&Change::Remove(vec![id(2)]), &[], NOW).unwrap();
    assert!(is_open(&owner, &shared));
}

#[test]
fn the_links_of_a_hostile_admin_do_not_block_a_removal() {
    let (mut owner, ..) = owner_and_writer();
    let admin = second_admin(&mut owner);
    let terms = admin.default_terms(Role::Writer, NOW);
    for part in 0..2_u128 {
        let open = |number: u128| {
            let nonce = (part << 64 | number).to_be_bytes();
            let keys = admin.keys().ticket(nonce, terms).keys().public;
            Statement::open(&LoggedInvitation::new(admin.keys().identity(), nonce, terms, keys))
        };
        owner.merge(&[policy(admin.keys(), (0..1_800).map(open))], NOW).unwrap();
    }
    owner.merge(&[padding(owner.keys(), 1, 207 * 1024)], NOW).unwrap();
    assert!(owner.log().invitations().len() > 3_600);
    owner.apply(&Change::Remove(vec![id(1)]), &[], NOW).unwrap();
}

#[test]
fn the_lock_out_of_an_admin_ends_the_shared_links_of_other_admins() {
    let root = Root::new(&[1; 16]);
    let account = Roster::open(root.sign_in(&Log::default()), &[], None, NOW).unwrap();
    let head = EntryHead {
        name: "list".into(),
        added: 0,
        follows_account: true,
    };
    let mut owner = owner();
    let admin = second_admin(&mut owner);
    let links = [10, 1].map(|uses| invite(&mut owner, Role::Writer, uses));
    let note = Entry::seal(&head, admin.membership(), admin.keys(), account.keys(), &[2; 32]).unwrap();
    let entry = Entry::read(Note::open(&note, account.keys()).unwrap()).unwrap();
    let mut device = Roster::open(entry.membership(account.keys(), None), &[], None, NOW).unwrap();
    device.merge(owner.log().operations(), NOW).unwrap();
    let lock_out = Change::LockOut(root.authority(&entry, 1 << 32).unwrap());
    device.apply(&lock_out, &[], NOW).unwrap();
    assert_eq!(links.map(|link| is_open(&device, &link)), [false, true]);
}

#[test]
fn a_member_that_has_left_is_readmitted_with_the_role_of_its_new_link() {
    for (former, next) in [
        (Role::Writer, Role::Writer),
        (Role::Writer, Role::Reader),
        (Role::Admin, Role::Writer),
    ] {
        let (mut owner, mut ben, first) = owner_and_writer();
        owner.apply(&Change::SetRole(id(1), former), &[], NOW).unwrap();
        leave(&mut ben, &mut owner);
        assert_eq!(open_link(&mut ben, &mut owner, &first), Access::Left);
        assert_eq!(
            owner.apply(&Change::Readmit(id(1)), &[], NOW),
            Err(MemberError::NotPresent)
        );

        let links = [invite(&mut owner, next, 10), invite(&mut owner, Role::Writer, 10)];
        assert_eq!(open_link(&mut ben, &mut owner, &links[0]), Access::Joining);
        assert_eq!((owner.returning(), ben.returning()), (vec![id(1)], vec![]));
        owner.apply(&Change::Readmit(id(1)), &[], NOW).unwrap();
        ben.merge(owner.log().operations(), NOW).unwrap();
        assert_eq!(ben.access(), Access::Granted(next));
        assert!(links.iter().all(|link| is_open(&owner, link)) && !is_open(&owner, &first));
    }
}

#[test]
fn a_link_that_was_opened_before_a_leave_does_not_undo_it() {
    let (mut owner, mut ben, _) = owner_and_writer();
    ben.use_ticket(&invite(&mut owner, Role::Writer, 10), NOW);
    leave(&mut ben, &mut owner);
    assert_eq!((ben.access(), ben.application().len()), (Access::Left, 0));
}
