use gossipstore_core::membership::Secret;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use super::*;

fn prover(store: u64) -> Prover {
    Secret::from_name(&store.to_string()).discovery("list").prover()
}

/// Returns the two ends of a link, each with these stores.
fn pair(stores: [&[u64]; 2]) -> [Channels; 2] {
    let ids = [PeerId::random(), PeerId::random()];
    [0, 1].map(|end| {
        let mut channels = Channels::new(&ids[end], &ids[1 - end]);
        stores[end]
            .iter()
            .for_each(|store| channels.add_store(StoreKey(*store), &prover(*store)));
        channels
    })
}

/// Delivers all frames. Returns those that are for stores.
fn settle(ends: &mut [Channels; 2]) -> Vec<(StoreKey, Vec<u8>)> {
    let mut delivered = Vec::new();
    while let Some((from, frame)) = (0..2).find_map(|from| Some((from, ends[from].next_frame()?))) {
        delivered.extend(ends[1 - from].receive(frame).unwrap());
    }
    delivered
}

#[test]
fn opens_channels_only_for_the_stores_that_both_ends_have() {
    let mut ends = pair([&[1, 2], &[2, 3]]);
    [1, 2].into_iter().for_each(|store| ends[0].open(StoreKey(store)));
    settle(&mut ends);
    assert_eq!(
        ends[0].events,
        [
            (StoreKey(1), ChannelEvent::Refused),
            (StoreKey(2), ChannelEvent::Opened)
        ]
    );
    assert_eq!(ends[1].events, [(StoreKey(2), ChannelEvent::Opened)]);
}

#[test]
fn sends_the_same_bytes_whatever_other_stores_it_has() {
    let ids = [PeerId::random(), PeerId::random()];
    let transcript = |stores: u64| {
        let mut ends = [0, 1].map(|end| Channels::new(&ids[end], &ids[1 - end]));
        (0..stores).for_each(|store| ends[0].add_store(StoreKey(store), &prover(store)));
        for store in [0, 99] {
            ends[1].add_store(StoreKey(store), &prover(store));
            ends[1].open(StoreKey(store));
            let open = ends[1].next_frame().unwrap();
            ends[0].receive(open).unwrap();
        }
        (1..stores).for_each(|store| ends[0].remove_store(StoreKey(store)));
        Vec::from_iter(std::iter::from_fn(|| ends[0].next_frame()))
    };
    assert_eq!(transcript(1), transcript(50));
}

#[test]
fn rejects_a_reflected_proof() {
    let [mut one, _] = pair([&[1], &[]]);
    one.open(StoreKey(1));
    let Some(ChannelControl::Open(id, proof)) = ChannelControl::decode(&one.next_frame().unwrap()[1..]) else {
        panic!("the first frame is OPEN");
    };
    one.receive(ChannelControl::Open(id + 1, proof).encode()).unwrap();
    assert_eq!((one.wrong_proofs, one.is_trusted()), (1, false));
    assert!(matches!(
        one.receive(ChannelControl::Accept(id, proof).encode()),
        Err(LinkError::NotAMember)
    ));
}

#[test]
fn a_frame_waits_for_one_frame_of_each_other_store() {
    let mut ends = pair([&[1, 2], &[1, 2]]);
    [1, 2].into_iter().for_each(|store| ends[0].open(StoreKey(store)));
    settle(&mut ends);
    (0..100).for_each(|_| ends[0].send(StoreKey(1), &[0; 1_000]));
    ends[0].send(StoreKey(2), b"small");
    assert_eq!(settle(&mut ends)[1], (StoreKey(2), b"small".into()));
}

#[test]
fn closes_only_the_channel_whose_frames_are_not_read() {
    let mut ends = pair([&[1, 2], &[1, 2]]);
    [1, 2].into_iter().for_each(|store| ends[0].open(StoreKey(store)));
    settle(&mut ends);
    (0..500).for_each(|_| ends[0].send(StoreKey(1), &[0; 50_000]));
    ends[0].send(StoreKey(2), b"small");
    assert_eq!(ends[0].events.back(), Some(&(StoreKey(1), ChannelEvent::Overflowed)));
    assert_eq!(settle(&mut ends), [(StoreKey(2), b"small".into())]);
}

#[test]
fn bounds_the_answers_to_a_peer_that_does_not_read_them() {
    let [mut one, other] = pair([&[1], &[]]);
    let open = |n: u64| ChannelControl::Open(other.next_id + 2 * n, [0; 32]).encode();
    assert_eq!(
        (0..).find(|n| one.receive(open(*n)).is_err()),
        Some(CONTROLS_MAX as u64)
    );
}

#[test]
fn both_ends_agree_on_the_channels_whatever_crosses_on_the_way() {
    for seed in 0..2_000 {
        let (mut ends, mut rng) = (pair([&[0, 1], &[0, 1]]), SmallRng::seed_from_u64(seed));
        let mut wires = [VecDeque::new(), VecDeque::new()];
        for _ in 0..60 {
            let (end, store) = (rng.random_range(0..2), StoreKey(rng.random_range(0..2)));
            match rng.random_range(0..8) {
                0 | 1 => ends[end].open(store),
                2 => ends[end].close(store),
                3 => ends[end].send(store, &[store.0 as u8]),
                4 | 5 => wires[end].extend(ends[end].next_frame()),
                _ => {
                    let delivered = wires[end]
                        .pop_front()
                        .and_then(|frame| ends[1 - end].receive(frame).unwrap());
                    assert!(
                        delivered.is_none_or(|(store, frame)| frame == [store.0 as u8]),
                        "seed {seed}"
                    );
                }
            }
        }
        for (from, wire) in wires.into_iter().enumerate() {
            wire.into_iter()
                .for_each(|frame| drop(ends[1 - from].receive(frame).unwrap()));
        }
        settle(&mut ends);
        assert_eq!(ends[0].ids, ends[1].ids, "seed {seed}");
        assert!(
            ends.iter()
                .flat_map(|end| end.channels.values())
                .all(|channel| channel.is_open),
            "seed {seed}"
        );
    }
}
