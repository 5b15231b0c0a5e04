//! Clusters of relay processes, with real members.

use std::{io::BufRead as _, time::Duration};

use gossipstore_core::{id::PresenceId, replica::Write};
use gossipstore_net::{
    Handle, MailboxState, Options, Secret, Status,
    mailbox::{NativeHttpClient, Referrals},
    open,
};
use tempfile::TempDir;

use super::RelayProcess;

const SECRET: &str = "the secret of the cluster in this test";

struct ClusterRelay {
    relay: RelayProcess,
    url: String,
    /// The address for `--peer`.
    peer: String,
    data: TempDir,
}

fn join(data: TempDir, secret: &str, other: Option<&ClusterRelay>, more: &[&str]) -> ClusterRelay {
    let mut arguments = vec!["--cluster-secret", secret, "--listen-cluster", "127.0.0.1:0"];
    arguments.extend(
        other
            .iter()
            .flat_map(|other| ["--peer", &other.peer])
            .chain(more.iter().copied()),
    );
    let mut relay = RelayProcess::with_data(data.path(), &arguments);
    let mut line = String::new();
    relay.output.read_line(&mut line).unwrap();
    let peer = line.trim().replace("cluster on port ", "127.0.0.1:");
    ClusterRelay {
        url: format!("ws://127.0.0.1:{}", relay.port()),
        relay,
        peer,
        data,
    }
}

/// Starts a relay for each folder. Each knows only the one before it.
fn start(folders: impl IntoIterator<Item = TempDir>) -> Vec<ClusterRelay> {
    let mut relays = Vec::new();
    for data in folders {
        let new = join(data, SECRET, relays.last(), &[]);
        new.relay
            .until("/metrics", &format!("cluster_peers {}\n", relays.len()));
        relays.push(new);
    }
    relays
}

fn folder() -> TempDir {
    tempfile::tempdir().unwrap()
}

fn member(relay: &ClusterRelay) -> Handle {
    member_with(relay, Referrals::new(["127.0.0.1"]))
}

fn member_with(relay: &ClusterRelay, referrals: Referrals) -> Handle {
    let (node, store) = open(
        Options::new("list")
            .secret(Secret::from_name("list"))
            .relays([&relay.url]),
    )
    .unwrap();
    tokio::spawn(node.run());
    tokio::spawn(store.mailboxes(NativeHttpClient::default(), referrals).run());
    store
}

async fn put(store: &Handle, key: &str) {
    store
        .transact(vec![Write::Put {
            key: key.into(),
            value: vec![1].into(),
            context: None,
        }])
        .await
        .unwrap();
}

async fn until(store: &Handle, condition: impl Fn(&Status) -> bool) {
    let mut events = store.events();
    let waited = tokio::time::timeout(Duration::from_secs(60), async {
        while !condition(&store.status()) {
            events.next().await.unwrap();
        }
    });
    waited.await.unwrap_or_else(|_| panic!("{:#?}", store.status()));
}

/// Waits until two or more copies are complete, none of them at `dead`. Returns their relays.
async fn until_saved(store: &Handle, dead: &str) -> Vec<String> {
    let is_saved = |status: &Status| {
        let mut running = status.mailboxes.iter().filter(|copy| copy.relay != dead);
        running.clone().count() >= 2 && running.all(|copy| copy.state == MailboxState::Saved)
    };
    until(store, is_saved).await;
    store.status().mailboxes.into_iter().map(|copy| copy.relay).collect()
}

#[tokio::test]
async fn members_of_different_relays_meet_and_go_on_when_a_relay_stops() {
    let mut relays = start([(); 5].map(|()| folder()));
    let [ann, ben] = [0, 4].map(|index| member(&relays[index]));
    until(&ann, |status| status.peers.len() == 1).await;
    until_saved(&ann, "").await;
    relays.remove(0).relay.stop("-TERM");
    put(&ann, "later").await;
    until(&ben, |status| {
        status.storage.used_bytes > 0 && status.peers.iter().any(|peer| peer.in_sync)
    })
    .await;
}

#[tokio::test]
async fn members_who_met_at_a_killed_relay_meet_again() {
    let mut relays = start([(); 3].map(|()| folder()));
    let [ann, ben] = [(); 2].map(|()| member(&relays[0]));
    for store in [&ann, &ben] {
        until(store, |status| status.peers.len() == 1).await;
        until_saved(store, "").await;
    }
    relays.remove(0).relay.stop("-KILL");
    // Only a link carries a presence.
    ann.set_presence(PresenceId(1), Some(vec![1].into())).unwrap();
    until(&ben, |_| ben.presences(0).present.contains(&PresenceId(1))).await;
}

#[tokio::test]
async fn a_member_follows_no_referral_to_a_host_that_it_does_not_allow() {
    let relays = start([(); 2].map(|()| folder()));
    for referrals in [Referrals::default(), Referrals::new(["*.example.org"])] {
        let store = member_with(&relays[0], referrals);
        until(&store, |status| {
            status.refused.referrals > 0 && status.mailboxes[0].state == MailboxState::Saved
        })
        .await;
        assert_eq!(store.status().relays.len(), 1);
    }
}

#[tokio::test]
async fn a_mailbox_survives_a_killed_relay_and_a_restart_of_all() {
    let mut relays = start([(); 5].map(|()| folder()));
    let ann = member(&relays[0]);
    put(&ann, "key").await;
    let copies = until_saved(&ann, "").await;
    ann.close().await;
    relays.remove(0).relay.stop("-KILL");

    let ben = member(relays.iter().find(|relay| !copies.contains(&relay.url)).unwrap());
    until_saved(&ben, "").await;
    assert!(ben.get("key").await.unwrap().is_some());
    ben.close().await;

    let folders: Vec<_> = relays.into_iter().map(|relay| relay.data).collect();
    let relays = start(folders.into_iter().chain([folder()]));
    let cleo = member(&relays[4]);
    until_saved(&cleo, "").await;
    assert!(cleo.get("key").await.unwrap().is_some());
}

#[tokio::test]
async fn a_member_replaces_the_copy_of_a_killed_relay() {
    let mut relays = start([(); 3].map(|()| folder()));
    let ann = member(&relays[0]);
    put(&ann, "key").await;
    let second = until_saved(&ann, "").await.remove(1);
    relays.retain(|relay| relay.url != second);
    until_saved(&ann, &second).await;
}

#[test]
fn a_relay_with_another_secret_cannot_join() {
    let first = join(folder(), SECRET, None, &[]);
    let mut stranger = join(folder(), &SECRET.to_uppercase(), Some(&first), &["-v"]);
    let mut log = std::io::BufReader::new(stranger.relay.child.stderr.as_mut().unwrap())
        .lines()
        .map(Result::unwrap);
    assert!(
        log.find(|line| line.contains("the cluster"))
            .unwrap()
            .contains("cannot reach")
    );
    assert!(first.relay.get("/metrics", "").contains("cluster_peers 0\n"));
}
