//! Roles, invitations and removal, with real relays and with clients that ignore the rules.

use std::time::Duration;

use gossipstore_core::{
    id::MemberId,
    mailbox::{Action, FileId, ListHead, ListQuery, LogOffer, PackId, read_list},
    membership::{DecryptionKeys, Log, Names, Role},
    replica::CommandError,
    wire::Gossip,
};
use gossipstore_net::{
    Access, ChangeOptions, Invitation, InvitationRefusal, InviteOptions, MemberRole, MembersError, Membership, Options,
    RemoveOptions, RevokeOptions, Secret, Status, StoreError, SyncState, open_stored, storage::MemoryStorage,
};

use super::{
    hostile_peer::{HostilePeer, fake_presence, txn},
    mailbox::{spawn_sync, start, until_saved},
    mailbox_faults::{put_whole, request},
    presence::presences,
    support::{Member, RunningRelay, put},
};

/// A member whose store can be closed and opened again.
struct Person {
    options: Options,
    disk: MemoryStorage,
}

impl Person {
    fn owner(relay: &RunningRelay) -> Self {
        let options = Options::new("mailbox")
            .secret(Secret::from_name("mailbox"))
            .relays([&relay.address]);
        Self {
            options,
            disk: MemoryStorage::default(),
        }
    }

    fn invited(invitation: &Invitation, name: &str) -> Self {
        let options = Options::join(invitation.clone()).member_name(Some(name.into()));
        Self {
            options,
            disk: MemoryStorage::default(),
        }
    }

    async fn open(&self) -> Member {
        let member = Member::run(open_stored(self.options.clone(), self.disk.clone()).await.unwrap());
        spawn_sync(&member);
        member
    }

    /// Opens the store, reads the mailbox, does something, uploads, and leaves.
    async fn visit<T>(&self, act: impl AsyncFnOnce(&Member) -> T) -> T {
        let member = self.open().await;
        until_saved(&member).await;
        let result = act(&member).await;
        until_saved(&member).await;
        member
            .until_status("the files", |status| status.files.pending == 0)
            .await;
        assert_eq!(member.handle.status().peers, [], "nobody is online together");
        member.close().await;
        result
    }

    async fn invite(&self, options: InviteOptions) -> Invitation {
        self.visit(async |admin| admin.invite(options).await).await
    }

    async fn join(&self) -> Membership {
        self.visit(async |member| member.handle.membership()).await
    }

    async fn remove(&self, member: &Membership) {
        let id = MemberId::of(&member.keys().identity());
        self.visit(async |admin| {
            admin
                .handle
                .members()
                .remove(vec![id], RemoveOptions::default())
                .await
                .unwrap()
        })
        .await;
    }
}

impl Member {
    async fn invite(&self, options: InviteOptions) -> Invitation {
        Invitation::decode(&self.handle.members().invite(options).await.unwrap()).unwrap()
    }

    async fn until_access(&self, access: Access) {
        self.until_status(&format!("{access:?}"), |status| status.access == access)
            .await;
    }
}

fn once(role: MemberRole) -> InviteOptions {
    InviteOptions {
        role: Some(role),
        uses: Some(1),
        ..InviteOptions::default()
    }
}

/// Offers operations to the relay. Returns its log.
async fn exchange(relay: &RunningRelay, member: &Membership, operations: &[u8]) -> Log {
    let offer = LogOffer {
        ids: Vec::new(),
        operations,
    };
    let answer = request(relay, member, Action::List(ListQuery::default(), Some(offer)))
        .await
        .unwrap();
    Log::decode(
        member.first_owner(),
        ListHead::split(&answer).unwrap().0.offer.unwrap().operations,
    )
    .unwrap()
}

/// Tries all that changes a mailbox, and makes itself an admin. Nothing may change.
async fn assert_cannot_change(relay: &RunningRelay, member: &Membership) {
    let (before, id, keys) = (relay.files(), FileId([1; 16]), member.keys());
    for action in [
        put_whole(PackId([1; 16]), b"pack", b"header"),
        Action::Write {
            id,
            offset: 0,
            total: 4,
            bytes: b"file",
        },
        Action::Files {
            ids: Vec::new(),
            all_of: Some(Default::default()),
        },
        Action::Erase(Default::default()),
    ] {
        assert_eq!(request(relay, member, action).await, Err(403));
    }
    let log = exchange(relay, member, &[]).await;
    let mut edit = log.edit(keys.identity(), 1);
    edit.set_role(&keys.identity(), Role::Admin);
    let promotion = edit.finish(&[]).unwrap();
    exchange(relay, member, promotion.sign(&keys.pair.signing, log.store()).bytes()).await;
    assert!(relay.files() == before, "the mailbox has changed");
}

#[tokio::test]
async fn a_reader_cannot_write_erase_or_fill_a_mailbox() {
    let relay = start().await;
    let owner = Person::owner(&relay);
    owner.visit(async |owner| owner.put("key", "value").await).await;
    let reader = Person::invited(&owner.invite(once(MemberRole::Reader)).await, "Rosalind Reader");
    let refused = reader.visit(async |reader| {
        assert_eq!(reader.get("key").as_deref(), Some("value"));
        reader.handle.transact(vec![put("key", "other", None)]).await
    });
    assert_eq!(refused.await, Err(StoreError::from(CommandError::ReadOnly)));
    assert_cannot_change(&relay, &reader.join().await).await;
    let has_name = |file: &Vec<u8>| file.windows(8).any(|bytes| bytes == b"Rosalind");
    assert!(!relay.files().values().any(has_name));
}

#[tokio::test]
async fn only_an_admin_erases_a_mailbox() {
    let relay = start().await;
    let writer = Person::invited(&Person::owner(&relay).invite(once(MemberRole::Writer)).await, "Wim");
    assert_eq!(
        request(&relay, &writer.join().await, Action::Erase(Default::default())).await,
        Err(403)
    );
}

#[tokio::test]
async fn a_removed_member_keeps_its_writes_and_reads_nothing_new_even_with_the_help_of_the_relay() {
    let relay = start().await;
    let owner = Person::owner(&relay);
    let ben = Person::invited(&owner.invite(InviteOptions::default()).await, "Ben");
    let membership = ben.join().await;
    ben.visit(async |ben| ben.put("ben's", "value").await).await;
    owner.remove(&membership).await;
    let file = owner
        .visit(async |owner| owner.add_file("photo", b"after the removal").await)
        .await;

    let removed = ben.open().await;
    removed.until_access(Access::Removed).await;
    let refused = removed.handle.transact(vec![put("late", "value", None)]).await;
    assert_eq!(refused, Err(StoreError::from(CommandError::Removed)));
    assert_eq!((removed.len(), removed.get("ben's").as_deref()), (1, Some("value")));
    removed.close().await;
    assert_cannot_change(&relay, &membership).await;
    let read = Action::Read {
        id: file.id(),
        offset: 0,
        length: 10,
    };
    assert_eq!(request(&relay, &membership, read).await, Err(403));

    // A hostile relay hands over everything. No key pack opens, with the member's key or the
    // invitation's.
    let answer = request(
        &relay,
        &Membership::of_owner(Secret::from_name("mailbox"), "mailbox"),
        Action::List(
            ListQuery {
                included_bytes_max: 4_096,
                ..ListQuery::default()
            },
            None,
        ),
    )
    .await
    .unwrap();
    let list = read_list(ListHead::split(&answer).unwrap().1).unwrap();
    let list = Vec::from_iter(list.into_iter().map(|item| item.whole().unwrap()));
    let own = DecryptionKeys {
        member: Some(membership.keys()),
        tickets: vec![membership.ticket.clone().unwrap()],
    };
    let mut keyring = gossipstore_core::mailbox::Keyring::default();
    assert!(keyring.next_to_read(&list).is_some());
    while let Some(listed) = keyring.next_to_read(&list) {
        assert_eq!(keyring.read(listed, listed.pack.unwrap(), &own), []);
    }

    let newcomer = Person::invited(&owner.invite(InviteOptions::default()).await, "Cat");
    let seen = newcomer
        .visit(async |cat| (cat.get("ben's"), cat.read_file(file).await.unwrap()))
        .await;
    assert_eq!(seen, (Some("value".into()), b"after the removal".into()));
}

#[tokio::test]
async fn an_invitation_that_has_ended_lets_nobody_in() {
    let relay = start().await;
    let owner = Person::owner(&relay);
    owner.visit(async |owner| owner.put("key", "value").await).await;
    let revoked = owner.invite(InviteOptions::default()).await;
    let revoke = async |owner: &Member| {
        let members = owner.handle.members();
        members
            .revoke(&members.list().invitations[0].id, RevokeOptions::default())
            .await
            .unwrap();
    };
    owner.visit(revoke).await;
    let used = owner.invite(once(MemberRole::Writer)).await;
    let expired = owner
        .invite(InviteOptions {
            ttl: Some(Duration::from_secs(2)),
            ..InviteOptions::default()
        })
        .await;
    let expires = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() + 3;
    Person::invited(&used, "First").join().await;
    tokio::time::sleep(Duration::from_secs(expires).saturating_sub(std::time::UNIX_EPOCH.elapsed().unwrap())).await;

    for (invitation, refusal) in [
        (revoked, InvitationRefusal::Revoked),
        (used, InvitationRefusal::UsedUp),
        (expired, InvitationRefusal::Expired),
    ] {
        let late = Person::invited(&invitation, "Late").open().await;
        late.until_access(if refusal == InvitationRefusal::Revoked {
            Access::Refused
        } else {
            Access::Waiting
        })
        .await;
        assert_eq!(
            (late.handle.status().invitation_refused, late.len()),
            (Some(refusal), 0)
        );

        // A modified client attests its own join.
        let member = late.handle.membership();
        late.close().await;
        let keys = member.keys();
        let join = keys
            .join(Some(&invitation.ticket), member.first_owner())
            .cosign(&keys.pair.signing, member.first_owner());
        assert_eq!(
            exchange(&relay, &member, join.bytes()).await.role(&keys.identity()),
            None
        );
    }
}

#[tokio::test]
async fn a_member_who_was_away_for_five_removals_continues() {
    let relay = start().await;
    let owner = Person::owner(&relay);
    let away = Person::invited(&owner.invite(once(MemberRole::Writer)).await, "Ann");
    away.visit(async |ann| ann.put("before", "value").await).await;
    for number in 0..5 {
        let guest = Person::invited(&owner.invite(once(MemberRole::Writer)).await, "Guest");
        guest
            .visit(async |guest| guest.put(&format!("guest {number}"), &"x".repeat(3_000)).await)
            .await;
        owner.remove(&guest.join().await).await;
    }
    away.visit(async |ann| {
        assert_eq!(ann.len(), 6);
        ann.put("after", "value").await;
    })
    .await;
    assert_eq!(owner.visit(async |owner| owner.len()).await, 7);
}

#[tokio::test]
async fn a_removal_waits_for_a_mailbox_unless_it_is_forced() {
    let relay = start().await;
    let owner = Person::owner(&relay);
    let ben = Person::invited(&owner.invite(once(MemberRole::Writer)).await, "Ben")
        .join()
        .await;
    let (owner, id) = (owner.open().await, MemberId::of(&ben.keys().identity()));
    until_saved(&owner).await;
    relay.stop().await;
    let members = owner.handle.members();
    let refused = members.remove(vec![id], RemoveOptions::default()).await;
    assert!(
        matches!(
            refused,
            Err(MembersError::MailboxUnreachable {
                option: Some("force"),
                ..
            })
        ),
        "{refused:?}"
    );
    members
        .remove(
            vec![id],
            RemoveOptions {
                purge: false,
                force: true,
            },
        )
        .await
        .unwrap();
    assert_eq!(owner.handle.status().pending, 1);
}

#[tokio::test]
async fn a_removed_member_does_not_count_on_an_upload_that_came_too_late() {
    let relay = start().await;
    let owner = Person::owner(&relay);
    let writer = Person::invited(&owner.invite(once(MemberRole::Writer)).await, "Ben");
    let id = MemberId::of(&writer.join().await.keys().identity());
    owner.visit(async |member| member.put("early", "value").await).await;
    let offline = Member::run(open_stored(owner.options.clone(), owner.disk.clone()).await.unwrap());
    offline
        .handle
        .members()
        .remove(
            vec![id],
            RemoveOptions {
                purge: false,
                force: true,
            },
        )
        .await
        .unwrap();
    offline.close().await;
    writer.visit(async |member| member.put("late", "value").await).await;
    owner.join().await;
    for _ in 0..2 {
        let removed = writer.open().await;
        let is_blocked = |status: &Status| status.access == Access::Removed && status.sync == SyncState::Blocked;
        removed.until_status("the removal", is_blocked).await;
        assert_eq!(removed.handle.status().pending, 1);
        removed.close().await;
    }
}

#[tokio::test]
async fn a_visitor_reads_without_joining_and_without_a_connection() {
    let relay = start().await;
    let owner = Person::owner(&relay);
    let file = owner.visit(async |owner| owner.add_file("photo", b"bytes").await).await;
    let link = owner
        .invite(InviteOptions {
            is_public: true,
            ..InviteOptions::default()
        })
        .await;
    let (owner, visitor) = (owner.open().await, Person::invited(&link, "Visitor").open().await);
    visitor.until("the entry", |visitor| visitor.len() == 1).await;
    assert_eq!(visitor.read_file(file).await.unwrap(), b"bytes");
    let status = visitor.handle.status();
    assert_eq!(
        (
            status.access,
            status.peers.len(),
            visitor.handle.members().list().members.len()
        ),
        (Access::Reader, 0, 1)
    );
    assert_eq!(owner.handle.status().peers, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_a_link_a_reader_cannot_write_or_pose_as_another_and_a_removed_member_is_cut_off() {
    let relay = RunningRelay::start_for_strangers().await;
    let (friend, victim) = (Member::open("links", &[&relay]), Member::open("links", &[&relay]));
    let (reader, _) = Member::subscribed_with(Options::join(victim.invite(once(MemberRole::Reader)).await));
    reader.until_access(Access::Reader).await;
    let (membership, id) = (reader.handle.membership(), reader.handle.me());
    reader.until_in_sync_with(2).await;
    reader.close().await;
    victim.until_in_sync_with(1).await;

    let mut hostile = HostilePeer::attack_as(membership, &relay, &friend).await;
    hostile.roles = [Role::Reader, Role::Admin];
    let _stream = hostile.open_stream_as_member().await;
    victim
        .until_status("the reader", |status| status.peers.len() == 2)
        .await;
    let mut forged = txn(hostile.author(1), 1, "forged", b"value");
    hostile.gossip(&Gossip::encode(&forged, 48 * 1024)).await;
    forged.author.0[8..].copy_from_slice(&victim.handle.me().0);
    hostile
        .gossip_as(victim.handle.me(), &Gossip::encode(&forged, 48 * 1024))
        .await;
    hostile
        .gossip(&Gossip::encode_presences([fake_presence(1)], 48 * 1024).remove(0))
        .await;
    friend
        .until("the presence", |friend| presences(friend).contains_key(&1))
        .await;
    assert_eq!(friend.handle.presences(0).changed[0].1, id);
    assert_eq!(
        (victim.len(), friend.len(), victim.handle.status().refused.messages),
        (0, 0, 2)
    );

    victim
        .handle
        .members()
        .remove(vec![id], RemoveOptions::default())
        .await
        .unwrap();
    assert_eq!(victim.handle.status().peers.len(), 1);
    victim.put("secret", "value").await;
    friend.until("the write", |friend| friend.len() == 1).await;
    hostile.until_rejected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn linked_devices_follow_a_rekey() {
    let relay = RunningRelay::start().await;
    let [laptop, phone] = [(); 2].map(|()| Member::open("rekey", &[&relay]));
    laptop.until_in_sync_with(1).await;
    laptop.handle.members().compact(ChangeOptions::default()).await.unwrap();
    laptop.put("after", "value").await;
    phone.until("the write", |phone| phone.len() == 1).await;
    assert_eq!(phone.handle.status().refused.unauthenticated, 0);
}

#[tokio::test]
async fn a_relay_attests_no_join_in_a_mailbox_that_no_admin_reads() {
    let relay = start().await;
    let invitation = Person::owner(&relay).invite(once(MemberRole::Writer)).await;
    let member = Membership::by_invitation(Secret::new([2; 32]), invitation.clone());
    let elsewhere = Membership {
        discovery: member.secret().unwrap().discovery("other"),
        ..member.clone()
    };
    let mut offer = exchange(&relay, &member, &[]).await.encode(&[], Names::Omitted);
    offer.extend(
        member
            .keys()
            .join(Some(&invitation.ticket), member.first_owner())
            .bytes(),
    );
    assert_eq!(exchange(&relay, &elsewhere, &offer).await.members().len(), 1);
    assert_eq!(exchange(&relay, &member, &offer).await.members().len(), 2);
}
