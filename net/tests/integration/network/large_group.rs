//! Many members of one store at once: 24, and 200 in the soak. Prints the cost of a write.

use std::{collections::HashMap, sync::atomic::Ordering, time::Instant};

use futures::future::join_all;

use super::{
    presence::{presences, set_presence},
    support::{Member, Proxy, RunningRelay},
};

const WRITES: usize = 10;

async fn until_settled(members: &[Member]) {
    for member in members {
        member
            .until_status("peers in sync", |status| {
                status.peers.len() >= 3 && status.peers.iter().all(|peer| peer.in_sync)
            })
            .await;
    }
}

async fn join(members: &mut Vec<Member>, count: usize, proxy: &Proxy) {
    while members.len() < count {
        let member = Member::open_at("large group", [proxy.address.clone()]);
        let expected = members.len().min(3);
        member
            .until_status("peers", |status| status.peers.len() >= expected)
            .await;
        members.push(member);
    }
}

/// Makes writes of 62 bytes, one after the other, and prints a row.
async fn write(members: &[Member], proxy: &Proxy, label: &str) {
    until_settled(members).await;
    let peers = || members.iter().map(|member| member.handle.status().peers);
    let received = || -> HashMap<_, _> {
        let links = peers()
            .enumerate()
            .flat_map(|(index, peers)| peers.into_iter().map(move |peer| (index, peer)));
        links.map(|(index, peer)| ((index, peer.id), peer.bytes_in)).collect()
    };
    let before = (received(), proxy.bytes.load(Ordering::Relaxed));
    let mut times = Vec::new();
    for writer in &members[..WRITES] {
        let (key, start) = (&format!("key/{:08}", writer.len()), Instant::now());
        writer.put(key, &"x".repeat(50)).await;
        let arrivals = members.iter().map(async |member| {
            member.until("the write", |member| member.get(key).is_some()).await;
            start.elapsed().as_millis()
        });
        times.extend(join_all(arrivals).await);
        until_settled(members).await;
    }
    times.sort();
    let (count, each) = (members.len(), times.len() as u64);
    let links = peers().map(|peers| peers.len()).max().unwrap();
    let added = |(link, bytes): (_, u64)| bytes.saturating_sub(before.0.get(&link).copied().unwrap_or_default());
    let payload = received().into_iter().map(added).sum::<u64>() / each;
    // Each byte crosses the proxy twice: to the relay, and from it.
    let wire = (proxy.bytes.load(Ordering::Relaxed) - before.1) / 2 / each;
    println!(
        "| {count}{label} | {links} | {} | {payload} | {wire} |",
        times[times.len() * 99 / 100]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_and_presences_reach_all_while_members_come_and_go() {
    come_and_go(24).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in the soak"]
async fn writes_and_presences_reach_all_of_200_members() {
    come_and_go(200).await;
}

async fn come_and_go(count: usize) {
    let relay = RunningRelay::start().await;
    let proxy = Proxy::start(&relay).await;
    let mut members = Vec::new();
    println!(
        "\n| real members | most links | 99 % have a write after, ms | bytes received by each | with the framing of circuits |"
    );
    println!("|---|---:|---:|---:|---:|");
    for count in [count / 2, count] {
        join(&mut members, count, &proxy).await;
        write(&members, &proxy, "").await;
    }
    join_all(members.drain(..count / 2).map(Member::kill)).await;
    write(&members, &proxy, ", after the others crashed at once").await;
    join(&mut members, count, &proxy).await;
    write(&members, &proxy, ", half of them new").await;
    for (id, member) in members.iter().enumerate() {
        set_presence(member, id as u64, "here");
    }
    for member in &members {
        member
            .until("all presences", |member| presences(member).len() == count)
            .await;
    }
}
