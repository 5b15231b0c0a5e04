//! Two stores of one process that are linked without a relay.

use std::time::{Duration, Instant};

use gossipstore_net::{LocalConnection, Network};

use super::{
    presence::{presences, set_presence},
    support::Member,
};

pub(super) fn link(one: &Member, other: &Member) -> LocalConnection {
    let (connection, exchange) = one.handle.connect(&other.handle).unwrap();
    tokio::spawn(exchange);
    connection
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exchange_everything_while_they_are_linked() {
    let [ann, ben] = [(); 2].map(|()| Member::open("local", &[]));
    ann.put_many(0..500, "ann").await;
    ben.put("ben", "here").await;
    set_presence(&ann, 1, "Ann");
    let linked = link(&ann, &ben);
    ann.until_in_sync_with(1).await;
    ben.until_in_sync_with(1).await;
    assert_eq!((ann.len(), ben.len()), (501, 501));
    assert_eq!(ann.handle.status().network, Network::Direct);
    ben.until("Ann's presence", |ben| {
        presences(ben).get(&1).is_some_and(|name| name == "Ann")
    })
    .await;
    // By gossip, without a session.
    ann.put("live", "1").await;
    ben.until("the live write", |ben| ben.get("live").is_some()).await;
    // Digests follow by a timer of the replica. Nothing else would wake the node for 30 seconds.
    let start = Instant::now();
    ann.until_in_sync_with(1).await;
    ben.until_in_sync_with(1).await;
    assert!(start.elapsed() < Duration::from_secs(10), "{:?}", start.elapsed());

    linked.end();
    assert!(
        [&ann, &ben]
            .iter()
            .all(|member| member.handle.status().peers.is_empty())
    );
    ann.put("apart", "ann").await;
    ben.put("apart", "ben").await;
    assert_eq!(ann.siblings("apart").0, ["ann"]);
    link(&ben, &ann);
    ann.until_in_sync_with(1).await;
    ben.until_in_sync_with(1).await;
    assert_eq!(ann.siblings("apart").0, ["ann", "ben"]);
    assert_eq!(ann.digest(), ben.digest());

    ben.close().await;
    ann.until_status("no peer", |status| status.peers.is_empty()).await;
    ann.close().await;
}
