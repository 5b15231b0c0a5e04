//! Hostile peers: their data does no damage, they are disconnected, and members continue to
//! exchange data.

use std::time::Duration;

use futures::AsyncWriteExt as _;
use gossipstore_core::{
    id::{AuthorId, Digest, Dot, PresenceHost},
    membership::{Membership, Secret},
    sync::SessionError,
    wire::{FRAME_BYTES_MAX, Frame, Gossip},
};
use gossipstore_net::{Endpoints, NodeEvent, Refusals, SimulatedSystem};

#[cfg(target_os = "linux")]
use super::member_process::MemberProcess;
use super::{
    hostile_peer::{CLOSE, HostileEvent, HostilePeer, SYNC, fake_presence, frame, hello, send, txn},
    presence::{presences, set_presence},
    support::{Member, RunningRelay, TIMEOUT, virtual_clock, with_running_clock},
};

/// After this time a member disconnects a peer that has not authenticated.
const TRUST_TIMEOUT: Duration = Duration::from_secs(15);

/// Starts a relay and two members that are in sync.
async fn two_members(store: &str) -> (RunningRelay, Member, Member) {
    two_members_with(store, |relay| Member::open(store, &[relay])).await
}

/// Runs a test with [`two_members`], of which the victim has a running virtual clock.
async fn with_victims_clock(store: &str, test: impl AsyncFnOnce(&SimulatedSystem, RunningRelay, Member, Member)) {
    let clock = virtual_clock();
    with_running_clock(&clock, async {
        let open_victim = |relay: &RunningRelay| Member::open_with_clock(store, &relay.address, &clock);
        let (relay, friend, victim) = two_members_with(store, open_victim).await;
        test(&clock, relay, friend, victim).await;
    })
    .await;
}

async fn two_members_with(
    store: &str,
    open_victim: impl FnOnce(&RunningRelay) -> Member,
) -> (RunningRelay, Member, Member) {
    let relay = RunningRelay::start_for_strangers().await;
    let (friend, victim) = (Member::open(store, &[&relay]), open_victim(&relay));
    friend.put("before", "value").await;
    victim.until("the value", |member| member.get("before").is_some()).await;
    victim.until_in_sync_with(1).await;
    (relay, friend, victim)
}

/// Checks that the two members are still in sync, have only their own data, and exchange new
/// writes.
async fn assert_healthy(friend: &Member, victim: &Member) {
    assert_eq!((friend.len(), victim.len()), (1, 1));
    victim.put("after", "value").await;
    friend.until("the value", |member| member.get("after").is_some()).await;
    friend.until_in_sync_with(1).await;
    victim.until_in_sync_with(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_after_a_frame_with_an_invalid_length() {
    for length in [FRAME_BYTES_MAX as u32 + 10, u32::MAX] {
        let store = &format!("length {length}");
        let (relay, friend, victim) = two_members(store).await;
        let mut hostile = HostilePeer::attack(store, &relay, &friend).await;
        let mut stream = hostile.open_stream_as_member().await;
        stream.write_all(&frame(length, &[])).await.unwrap();
        stream.flush().await.unwrap();
        hostile.until(HostileEvent::Disconnected).await;
        assert_eq!(
            victim.handle.status().refused,
            Refusals {
                frames: 1,
                ..Refusals::default()
            }
        );
        assert_healthy(&friend, &victim).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_after_a_second_stream() {
    let (relay, friend, victim) = two_members("second stream").await;
    let mut hostile = HostilePeer::attack("second stream", &relay, &friend).await;
    let _first = hostile.open_stream_as_member().await;
    // The connection may already be closed when this call returns, so its result does not matter.
    let _second = hostile.control.open_stream(hostile.victim, SYNC).await;
    hostile.until(HostileEvent::Disconnected).await;
    assert_eq!(
        victim.handle.status().refused,
        Refusals {
            streams: 1,
            ..Refusals::default()
        }
    );
    assert_healthy(&friend, &victim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_after_a_truncated_frame() {
    let (relay, friend, victim) = two_members("cut").await;
    let mut hostile = HostilePeer::attack("cut", &relay, &friend).await;
    let mut stream = hostile.open_stream_as_member().await;
    stream.write_all(&frame(1_000, b"only the beginning")).await.unwrap();
    stream.close().await.unwrap();
    hostile.until(HostileEvent::Disconnected).await;
    assert_healthy(&friend, &victim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_after_an_acknowledgement_of_data_never_sent() {
    let store = "overdrawn";
    let (relay, friend, victim) = two_members(store).await;
    let (mut hostile, mut stream) = HostilePeer::join(store, &relay, &friend, &victim).await;
    let mut ack_streams = hostile.ack_streams.recv().await.expect("the victim's stream");
    ack_streams.write_all(&[255]).await.unwrap();
    ack_streams.flush().await.unwrap();
    for hello in hello(&hostile, 1, [(AuthorId([7; 16]), 1)]) {
        send(&mut stream, &hello).await;
    }
    hostile.until(HostileEvent::Disconnected).await;
    let refused = victim.handle.status().refused;
    assert_eq!(
        refused,
        Refusals {
            frames: 1,
            ..Refusals::default()
        }
    );
    assert_healthy(&friend, &victim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_invalid_frames_and_disconnects_after_several() {
    let (relay, friend, victim) = two_members("garbage").await;
    let mut events = victim.handle.events();
    let mut hostile = HostilePeer::attack("garbage", &relay, &friend).await;
    let mut stream = hostile.open_stream_as_member().await;
    for length in 0..200_u32 {
        // Frames of unknown kinds, and frames of known kinds with invalid contents.
        let bytes = (0..length)
            .map(|index| (index * 37 + length * 11) as u8)
            .collect::<Vec<_>>();
        if stream.write_all(&frame(length, &bytes)).await.is_err() {
            break;
        }
    }
    // An error means that the victim has already disconnected, which the next line waits for.
    let _ = stream.flush().await;
    hostile.until(HostileEvent::Disconnected).await;
    let failed = async {
        loop {
            if let NodeEvent::SessionFailed { error, .. } = events.next().await.expect("the node is running") {
                return error;
            }
        }
    };
    assert!(matches!(
        tokio::time::timeout(TIMEOUT, failed).await.unwrap(),
        SessionError::Wire(_)
    ));
    assert!(victim.handle.status().refused.frames >= 8);
    assert_healthy(&friend, &victim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_after_invalid_gossip_and_forwards_none_of_it() {
    let (relay, friend, victim) = two_members("gossip").await;
    let friend_before = friend.handle.status().peers[0].bytes_in;
    let (mut hostile, _stream) = HostilePeer::join("gossip", &relay, &friend, &victim).await;
    for index in 0..100_u8 {
        hostile.gossip(&vec![index; 10_000]).await;
    }
    hostile.until(HostileEvent::Disconnected).await;
    assert!(victim.handle.status().refused.messages >= 8);
    assert_healthy(&friend, &victim).await;
    let forwarded = friend.handle.status().peers[0].bytes_in - friend_before;
    assert!(forwarded < 10_000, "{forwarded} bytes were forwarded");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwards_gossip_to_members_that_are_not_linked_to_its_author() {
    let (relay, friend, victim) = two_members("forwarded").await;
    let (mut hostile, _stream) = HostilePeer::join("forwarded", &relay, &friend, &victim).await;
    // No session brings a presence.
    hostile
        .gossip(&Gossip::encode_presences([fake_presence(1)], 48 * 1024).remove(0))
        .await;
    friend
        .until("the presence", |friend| presences(friend).contains_key(&1))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pauses_reading_from_a_member_that_floods_frames() {
    let relay = RunningRelay::start_for_strangers().await;
    let friend = Member::open("flood", &[&relay]);
    let system = virtual_clock();
    let victim = Member::open_with_clock("flood", &relay.address, &system);
    let (_hostile, mut stream) =
        with_running_clock(&system, HostilePeer::join("flood", &relay, &friend, &victim)).await;

    // A valid frame, which members send after each change.
    let digest = Frame::Digest(Digest([7; 16]), 7).encode();
    // The burst is 4,000 frames.
    let flood = frame(digest.len() as u32, &digest).repeat(4_300);
    // The victim's clock stands still, so even the slowest machine reads faster than the limit.
    stream.write_all(&flood).await.unwrap();
    send(&mut stream, &Frame::present(PresenceHost(7), [fake_presence(1)])[0]).await;
    let has_read_all = |victim: &Member| presences(victim).contains_key(&1);
    victim
        .until_status("a pause", |status| status.refused.throttled > 0)
        .await;
    // Without the pause, the victim would read the rest of the flood between these writes.
    for count in 1..=20 {
        friend.put(&format!("key {count}"), "value").await;
        victim.until("the value", |victim| victim.len() == count).await;
    }
    assert!(!has_read_all(&victim));

    with_running_clock(&system, victim.until("the presence behind the flood", has_read_all)).await;
    assert_eq!(
        victim.handle.status().peers.len(),
        2,
        "a flood of frames does not end the connection"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_a_peer_that_stays_silent() {
    with_victims_clock("idle", async |clock, relay, friend, victim| {
        let mut hostile = HostilePeer::attack("idle", &relay, &friend).await;
        clock.advance(TRUST_TIMEOUT);
        hostile.until(HostileEvent::Disconnected).await;
        assert_healthy(&friend, &victim).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_a_peer_without_the_store_secret() {
    with_victims_clock("members only", async |clock, relay, friend, victim| {
        let mut stranger = HostilePeer::attack("the secret of another store", &relay, &friend).await;
        let stream = stranger.open_stream_as_member().await;
        // Gossip goes to members only.
        set_presence(&victim, 1, "here");
        friend
            .until("the presence", |friend| presences(friend).contains_key(&1))
            .await;
        clock.advance(TRUST_TIMEOUT);
        stranger.until_rejected().await;
        drop(stream);
        assert_eq!(
            victim.handle.status().refused,
            Refusals {
                unauthenticated: 1,
                ..Refusals::default()
            }
        );
        assert_healthy(&friend, &victim).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tells_a_member_of_one_store_nothing_about_another() {
    let relay = RunningRelay::start_for_strangers().await;
    let devices = [Endpoints::default(), Endpoints::default()];
    let [[friend, victim], [_private_friend, private]] = ["common", "private"].map(|store| {
        devices
            .each_ref()
            .map(|device| Member::open_on(device, store, &relay.address))
    });
    private.until_in_sync_with(1).await;
    let (mut hostile, mut stream) = HostilePeer::join("common", &relay, &friend, &victim).await;
    private.put("secret", "value").await;
    private.until_in_sync_with(1).await;

    // Without the secret, a store that is open looks like one that is not.
    for (id, store) in [(3, "a guess"), (5, "another guess")] {
        let proof = hostile.prove(&Membership::of_owner(Secret::from_name(store), store));
        assert_eq!(hostile.open_channel(&mut stream, id, &proof).await, (CLOSE, Vec::new()));
    }
    // Frames for channels that it has not opened reach no store.
    for channel in 2..8 {
        stream.write_all(&[3, channel, 0xff, 0xff]).await.unwrap();
    }
    assert_eq!(hostile.open_channel(&mut stream, 7, &[0; 32]).await.0, CLOSE);
    let status = private.handle.status();
    assert_eq!((status.peers.len(), status.refused), (1, Refusals::default()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_a_replayed_handshake() {
    with_victims_clock("replayed", async |clock, relay, friend, victim| {
        let mut member = HostilePeer::attack("replayed", &relay, &friend).await;
        let stream = member.open_stream_as_member().await;
        let (theirs, own) = (member.their_proof.clone().try_into().unwrap(), member.own_proof);
        victim
            .until_status("the member", |status| status.peers.len() == 2)
            .await;
        drop((stream, member));
        victim
            .until_status("the member's end", |status| status.peers.len() == 1)
            .await;

        // An attacker has recorded both proofs, that of the victim and that of the member.
        for recorded in [theirs, own] {
            let mut stranger = HostilePeer::attack("nothing", &relay, &friend).await;
            let mut stream = stranger.open_stream().await;
            assert_eq!(stranger.open_channel(&mut stream, 1, &recorded).await.0, CLOSE);
            clock.advance(TRUST_TIMEOUT);
            stranger.until_rejected().await;
        }
        assert_eq!(victim.handle.status().refused.unauthenticated, 2);
        assert_healthy(&friend, &victim).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_with_missing_dependencies_do_not_block_others() {
    let (relay, friend, victim) = two_members("early").await;
    let (mut hostile, _stream) = HostilePeer::join("early", &relay, &friend, &victim).await;
    // Send until the limit is reached, however fast this machine is.
    let mut n = 0_u32;
    while victim.handle.status().refused.transactions == 0 {
        for _ in 0..1_000 {
            let pending_txn = txn(hostile.author(n), 2, "invented", &[7; 1_000]);
            hostile.gossip(&Gossip::encode(&pending_txn, 48 * 1024)).await;
            n += 1;
        }
        let key = format!("meanwhile {n}");
        friend.put(&key, "value").await;
        victim.until("the value", |member| member.get(&key).is_some()).await;
    }
    victim.put("after", "value").await;
    friend.until("the value", |member| member.get("after").is_some()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bounds_a_flood_of_invented_presences_and_removes_them_after_disconnecting() {
    let (relay, friend, victim) = two_members("crowded").await;
    set_presence(&friend, 1, "friend");
    victim.until("the friend", |victim| presences(victim).len() == 1).await;
    let (mut hostile, _stream) = HostilePeer::join("crowded", &relay, &friend, &victim).await;
    // Send until both limits are reached, however fast this machine is.
    let mut n = 0_u32;
    let refused = || victim.handle.status().refused;
    while refused().rate_limited == 0 || refused().presences == 0 {
        for _ in 0..5_000 {
            let message = Gossip::encode_presences([fake_presence(1_000 + u64::from(n))], 48 * 1024).remove(0);
            hostile.gossip(&message).await;
            n += 1;
        }
        let key = format!("meanwhile {n}");
        friend.put(&key, "value").await;
        victim.until("the value", |member| member.get(&key).is_some()).await;
    }
    assert_eq!((presences(&victim).len(), &*presences(&victim)[&1]), (256, "friend"));
    assert_eq!(
        victim.handle.status().peers.len(),
        2,
        "a flood of presences does not end the connection"
    );
    drop(hostile);
    set_presence(&friend, 1, "still here");
    for member in [&victim, &friend] {
        let has_expired = |member: &Member| presences(member).into_iter().eq([(1, "still here".to_owned())]);
        member.until("the end of it", has_expired).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_an_equivocation_and_converges() {
    let (relay, friend, victim) = two_members("forked").await;
    let events = [&friend, &victim].map(|member| member.handle.events());
    let (mut hostile, _stream) = HostilePeer::join("forked", &relay, &friend, &victim).await;
    for n in 0..2 {
        let one_of_two = txn(hostile.author(0), 1, &format!("key {n}"), b"value");
        hostile.gossip(&Gossip::encode(&one_of_two, 48 * 1024)).await;
    }
    for mut events in events {
        let reported = async {
            loop {
                if let NodeEvent::Forked(fork) = events.next().await.expect("the node is running") {
                    return fork;
                }
            }
        };
        let fork = tokio::time::timeout(TIMEOUT, reported)
            .await
            .expect("the equivocation is reported");
        assert_eq!(fork.dot, Dot::new(hostile.author(0), 1));
    }
    victim.put("after", "value").await;
    friend.until("the value", |member| member.get("after").is_some()).await;
    friend.until_in_sync_with(1).await;
    let values = |member: &Member| [0, 1].map(|n| member.get(&format!("key {n}")));
    friend
        .until("the same", |member| values(member) == values(&victim))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_frame_does_not_block_other_members() {
    let (relay, friend, victim) = two_members("slow").await;
    let (_hostile, mut stream) = HostilePeer::join("slow", &relay, &friend, &victim).await;
    for (n, byte) in frame(FRAME_BYTES_MAX as u32, &[1; 20]).into_iter().enumerate() {
        stream.write_all(&[byte]).await.unwrap();
        stream.flush().await.unwrap();
        let key = format!("meanwhile {n}");
        friend.put(&key, "value").await;
        victim.until("the value", |member| member.get(&key).is_some()).await;
    }
}

/// How many bytes the memory use of a member may grow.
#[cfg(target_os = "linux")]
const GROWTH_MAX: usize = 64 * 1024 * 1024;

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_memory_use_under_floods_of_all_kinds() {
    let relay = RunningRelay::start_for_strangers().await;
    let friend = Member::open("flooded", &[&relay]);
    friend.put("before", "value").await;
    let mut victim = MemberProcess::open("flooded", &relay).await;
    victim.request("keys 1").await;
    let (mut hostile, mut stream) = HostilePeer::join_without_waiting("flooded", &relay, &friend).await;
    victim.request("peers 2").await;
    let before = victim.request("memory").await;
    // Waiting transactions with 20 MB in all, presences of the same size, and 55 MB of version
    // vectors that are all different.
    for n in 0..5_000_u32 {
        let pending_txn = txn(hostile.author(n), 2, "invented", &[7; 4_000]);
        hostile.gossip(&Gossip::encode(&pending_txn, 48 * 1024)).await;
        let message = Gossip::encode_presences([fake_presence(u64::from(n))], 48 * 1024).remove(0);
        hostile.gossip(&message).await;
        if n % 100 == 0 {
            friend.put(&format!("meanwhile {n}"), "value").await;
        }
    }
    let many = Frame::present(PresenceHost(7), (0..15).map(|n| fake_presence(10_000 + n)));
    for frame_of_many in many.iter().cycle().take(200) {
        stream
            .write_all(&frame(frame_of_many.len() as u32, frame_of_many))
            .await
            .unwrap();
    }
    for n in 0..800_u32 {
        let counts = (0..3_000_u32).map(|index| {
            let mut author = [9; 16];
            author[..8].copy_from_slice(&[n.to_be_bytes(), index.to_be_bytes()].concat());
            (AuthorId(author), 1 << 40)
        });
        for hello in hello(&hostile, n as u16, counts) {
            stream.write_all(&frame(hello.len() as u32, &hello)).await.unwrap();
        }
    }
    stream.flush().await.unwrap();
    victim.request("keys 51").await;
    victim.request("put").await;
    friend.until("the value", |member| member.get("after").is_some()).await;
    drop((hostile, stream));
    victim.request("peers 1").await;
    let grown = victim.request("memory").await - before;
    println!("grown by {} KiB", grown / 1024);
    assert!(grown < GROWTH_MAX, "grown by {grown} bytes");
    victim.end().await;
}
