//! Writes made while members are disconnected are all kept when they connect again.

use super::support::{Member, RunningRelay, put};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_writes_become_the_same_siblings_on_both_members() {
    let relay = RunningRelay::start().await;
    let members = [(); 2].map(|()| Member::open("apart", &[&relay]));
    members[0].put("entry", "before").await;
    for member in &members {
        member.until("the entry", |member| member.get("entry").is_some()).await;
        member.until_in_sync_with(1).await;
    }

    let stopped = relay.stop().await;
    for (member, value) in members.iter().zip(["mine", "yours"]) {
        member
            .until_status("being apart", |status| status.peers.is_empty())
            .await;
        member.put("entry", value).await;
        assert_eq!(member.siblings("entry").0, [value]);
    }

    let _relay = stopped.start().await;
    for member in &members {
        member
            .until("both values", |member| member.siblings("entry").0 == ["mine", "yours"])
            .await;
    }
    assert_eq!(members[0].get("entry"), members[1].get("entry"), "the same winner");

    // Resolving the conflict on one member resolves it on both.
    let (_, context) = members[0].siblings("entry");
    members[0]
        .handle
        .transact(vec![put("entry", "ours", Some(context))])
        .await
        .unwrap();
    for member in &members {
        member
            .until("the choice", |member| member.siblings("entry").0 == ["ours"])
            .await;
        member.until_in_sync_with(1).await;
    }
}
